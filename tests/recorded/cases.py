"""The cases of tests/test_recorded_runs.py. Each has a file of its name in `runs/`.

A case has a fixed seed, by default that of its strategy, and no limit in seconds. It should take
less than two CPU seconds.
"""

from __future__ import annotations

from benchmarks.models.correct import heartbeats, programs, window
from benchmarks.planted import deep_bugs, public_bugs, stuck_bugs, timed_bugs
from benchmarks.planted.drawing_bugs import programs as drawing_programs
from happysim import (
    Faults,
    bfs,
    delays,
    guided,
    pct,
    portfolio,
    replay,
    simulated,
    uniform,
)
from happysim.proofs import state_sets
from tests.models import (
    bad_clocks,
    bad_links,
    faults,
    leases,
    livelocks,
    resending,
    stalls,
    timed_liveness,
)
from tests.models.broken import bad_nodes as broken_nodes
from tests.models.broken import livelocks as broken_livelocks
from tests.recorded.models import (
    answer,
    invariant,
    race,
    recovery,
    shallow_heartbeats,
    slow_recovery,
    stall,
)
from tests.recorded.transcripts import (
    as_written,
    drawn,
    edited,
    graphed,
    half_fixed,
    replayed_on,
    searched,
    shrunk,
    shrunk_trace,
    trace_replayed_on,
)

# The native kernel has its own guided runs, so these cases are run on both kernels.
GUIDED = {
    "capped_cockroach": lambda: searched(
        public_bugs.CORRECT["cockroach.trusts_failed_replay"], guided(), max_worlds=3000
    ),
    "guided_viewstamped": lambda: searched(
        deep_bugs.CORRECT["vr.longest_log"], guided(), max_worlds=1500
    ),
    "guided_crdt": lambda: searched(
        deep_bugs.CORRECT["crdt.ignores_gaps"], guided(), max_worlds=700
    ),
    "guided_adopted_raft": lambda: searched(
        public_bugs.CORRECT["adopted_raft_members.campaigns_before_applying"],
        guided(),
        max_worlds=600,
    ),
    "guided_monitor": lambda: searched(
        deep_bugs.CORRECT["fencing.token_not_synced"], guided(), max_worlds=1500
    ),
}

# Correct protocols that run to their limit, so that each draw and each price shows in the counts.
_SEARCHES = {
    "budget_heartbeats": lambda: searched(heartbeats.counts_grow, work=250_000),
    "budget_monitor": lambda: searched(heartbeats.never_forgets, work=250_000),
    "budget_one_node": lambda: searched(
        public_bugs.CORRECT["one_node_elasticsearch.reindexes_below_checkpoint"], work=100_000
    ),
    "budget_shards": lambda: searched(deep_bugs.CORRECT["shards.late_discard"], work=250_000),
    "budget_window": lambda: searched(window.acked_has_arrived, work=400_000),
    "delays_kafka": lambda: searched(
        deep_bugs.CORRECT["kafka.ignores_proposed_isr"], delays(runs=8, steps=60)
    ),
    "pct_kafka": lambda: searched(
        deep_bugs.CORRECT["kafka.ignores_proposed_isr"], pct(runs=8, steps=60)
    ),
    "state_sets_bug": lambda: drawn(
        invariant(
            resending.writer_and_disk,
            resending.confirmed_is_stored,
            most=2,
            disk=resending.OverwritingDisk,
        ),
        state_sets(),
        max_worlds=2000,
    ),
    "state_sets_commit": lambda: searched(
        deep_bugs.CORRECT["e3pc.forgets_election"], state_sets(), max_worlds=300
    ),
    "state_sets_votes": lambda: searched(
        faults.at_most_one_is_elected, state_sets(), max_worlds=500
    ),
}

_LIVENESS = {
    "live_viewstamped": lambda: searched(
        stuck_bugs.CORRECT["vr.client_trusts_any_pong"], work=200_000
    ),
    "live_leases": lambda: searched(stuck_bugs.CORRECT["leases.leader_is_not_live"], work=150_000),
    "live_heartbeats": lambda: searched(heartbeats.is_heard, work=150_000),
    "live_pct": lambda: searched(livelocks.one_commits, pct(runs=10, steps=40)),
    "live_uniform": lambda: searched(
        stuck_bugs.CORRECT["quic.credit_not_retransmitted"], uniform(runs=6, steps=40)
    ),
    "live_outbidding": lambda: shrunk(
        as_written(broken_livelocks.outbidding), uniform(runs=30), effort=3000
    ),
    "lasso_graph": lambda: shrunk(as_written(broken_livelocks.split_vote), max_worlds=3000),
    "lasso_split_vote": lambda: shrunk(
        as_written(broken_livelocks.split_vote), uniform(runs=30), effort=3000
    ),
    "lasso_token": lambda: shrunk(as_written(broken_livelocks.token_lost), max_worlds=3000),
    "recovery_token": lambda: shrunk(
        as_written(broken_livelocks.token_lost_for_good), max_worlds=3000
    ),
    "recovery_zookeeper": lambda: searched(
        recovery(stuck_bugs.BUGS["zookeeper.orphan_lock_node"], 60), max_worlds=60
    ),
    "stall_detection": lambda: searched(stall(stalls.detection, stalls.trusts), max_worlds=300),
    "stall_rivals": lambda: drawn(stall(stalls.rivals, stalls.both_win), work=70_000),
    "stuck_quic": lambda: shrunk(
        stuck_bugs.BUGS["quic.credit_not_retransmitted"], guided(), candidates=30, max_worlds=2000
    ),
    "count_heap": lambda: searched(slow_recovery("Heap"), replay([])),
    "count_money": lambda: searched(slow_recovery("Money"), replay([])),
    "count_window": lambda: searched(slow_recovery("Window"), replay([])),
}

_TIMED = {
    "timed_shedlock": lambda: searched(
        timed_bugs.CORRECT["shedlock.compares_clocks_of_two_nodes"], work=100_000
    ),
    "timed_guided": lambda: searched(
        timed_bugs.CORRECT["redisson.dead_watchdog_stays_registered"], guided(), max_worlds=1000
    ),
    "timed_bug_kubernetes": lambda: shrunk(
        timed_bugs.BUGS["kubernetes.renewal_outlasts_deadline"], effort=1500, work=100_000
    ),
    "timed_bug_shedlock": lambda: shrunk(
        timed_bugs.BUGS["shedlock.compares_clocks_of_two_nodes"], effort=1500, work=100_000
    ),
    "timed_bug_drift": lambda: shrunk(
        leases.one_holder.over(leases.lease, drift=0.2), uniform(runs=100), effort=3000
    ),
    "timed_live_lending": lambda: searched(timed_liveness.is_granted, max_worlds=600),
    "timed_live_election": lambda: searched(timed_liveness.has_leader, max_worlds=600),
    "timed_stuck_lending": lambda: shrunk(
        timed_liveness.is_granted.over(timed_liveness.lending, forgets=True),
        candidates=5,
        max_worlds=200,
    ),
    "zones_clock": lambda: shrunk(
        leases.one_holder.over(leases.clock_lease, skew=2.0), max_worlds=500
    ),
    "zones_drift": lambda: drawn(
        leases.one_holder.over(leases.lease, drift=0.2), bfs(), max_worlds=1000
    ),
    "zones_lease": lambda: searched(leases.one_holder, bfs(), max_worlds=1000),
    "zones_pause": lambda: drawn(
        leases.one_holder.over(leases.lease, pause=3), bfs(), max_worlds=1000
    ),
}

_PROGRAMS = {
    "tasks_batches": lambda: shrunk(
        race("batches", fixed=False),
        portfolio(seed=3, workers=1),
        candidates=15,
        effort=300,
        work=60_000,
    ),
    "threads_lazy_client": lambda: shrunk(
        race("lazy-client", fixed=False), effort=300, work=60_000
    ),
    "threads_seqlock": lambda: searched(race("seqlock", fixed=True), work=100_000),
    "threads_delays": lambda: searched(race("transfers", fixed=True), delays(runs=4)),
    "threads_pct": lambda: searched(race("transfers", fixed=True), pct(runs=4)),
    "cluster_pings": lambda: searched(programs.pings_arrive, work=40_000),
    "cluster_election": lambda: searched(programs.one_leader, work=40_000),
    "cluster_election_timed": lambda: searched(programs.one_leader_when_timed, work=40_000),
    "cluster_asking": lambda: shrunk(
        answer(tries=1, faults=Faults(crashes=1)), candidates=10, work=40_000
    ),
    "cluster_asking_live": lambda: searched(
        answer(tries=100, faults=Faults(crashes=1, partitions=1)), work=40_000
    ),
    "cluster_stale_cache": lambda: shrunk(
        drawing_programs.nothing_is_wrong.over(drawing_programs.running, bug="stale_cache"),
        simulated(runs=20, until=8),
        candidates=15,
    ),
}

_SHRINKING_AND_GRAPHS = {
    "shrink_fencing": lambda: shrunk(
        deep_bugs.BUGS["fencing.fences_only_writes"], guided(seed=12), effort=3000, max_worlds=3000
    ),
    "shrink_crdt": lambda: shrunk(
        deep_bugs.BUGS["crdt.ignores_gaps"], guided(), effort=3000, max_worlds=2500
    ),
    "shrink_saved_clocks": lambda: shrunk_trace(
        "bad_nodes/a_read_is_stale_by_another_clock", candidates=200
    ),
    "shrink_simulated_clock_jump": lambda: shrunk(
        as_written(broken_nodes.a_write_is_lost_to_the_past), candidates=60
    ),
    "graph_resending": lambda: graphed(
        invariant(resending.writer_and_disk, resending.confirmed_is_stored), states=30
    ),
    "graph_depth": lambda: graphed(heartbeats.counts_grow.over(shallow_heartbeats), states=60),
    "graph_token": lambda: graphed(as_written(broken_livelocks.token_lost_for_good), states=40),
}

_REPLAYS = {
    "edit_deadlock": lambda: edited("deadlock", "split a sleep", fixed=True),
    "edit_lost_update": lambda: edited("lost update", "add a hop"),
    "edit_monitor": lambda: edited("monitor", "rename a node"),
    "edit_no_retry": lambda: edited("no retry", "add a field", fixed=True),
    "edit_no_retry_timed": lambda: edited("no retry, timed", "change delays and values"),
    "edit_not_durable_timed": lambda: edited("not durable, timed", fixed=True),
    "edit_double_booking": lambda: edited("double booking", "add a task"),
    "fixed_pause": lambda: trace_replayed_on(
        bad_clocks.no_read_is_stale, "bad_nodes/a_read_is_stale_after_a_pause", share=0.1
    ),
    "fixed_mute_leader": lambda: trace_replayed_on(
        bad_links.no_two_lead_for_long, "bad_links/a_mute_leader_keeps_leading", share=0.1
    ),
    "fixed_torn_entry": lambda: trace_replayed_on(
        faults.a_trusted_copy_holds_what_it_acknowledged,
        "faults/a_torn_entry_is_accepted",
        share=0.1,
    ),
    "fixed_backing_off": lambda: trace_replayed_on(
        livelocks.one_commits, "livelocks/backing_off_in_step", share=0.1
    ),
    "fixed_overtaken": lambda: trace_replayed_on(
        livelocks.a_waiter_gets_the_lock, "livelocks/overtaken", share=0.1
    ),
    "fixed_lease": lambda: replayed_on(
        leases.one_holder,
        leases.one_holder.over(leases.lease, from_grant=True),
        0.03,
        max_worlds=5000,
    ),
    "half_fix_lost_vote": lambda: half_fixed("raft/vote_lost_in_a_crash: for_followers", share=0.2),
    "whole_fix_dropped_command": lambda: half_fixed(
        "raft/command_dropped: in_term_0", share=0.2, is_whole=True
    ),
    "whole_fix_double_vote": lambda: half_fixed(
        "raft/same_term_double_vote: on_one_server", share=0.2, is_whole=True
    ),
}

CASES = GUIDED | _SEARCHES | _LIVENESS | _TIMED | _PROGRAMS | _SHRINKING_AND_GRAPHS | _REPLAYS
