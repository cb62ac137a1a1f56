"""The properties and traces that only `make soak` checks, because each takes about a second.

They are listed here because `make check` imports their files without pytest. `make test` keeps the
other scenarios of each protocol, and catches every buggy variant.
"""

import pytest

# By module of `properties`. A scenario's properties share its search, so they go together.
SCENARIOS = {
    "chain.craq": "reads_down_the_chain",
    "chain.partial_sends": "many_chains",
    "chain.safety": "the_head_returns the_only_full_server_fails",
    "chain.simulation": "a_link_is_cut",
    "clients.retries": "a_node_counts_up",
    "crdt.safety": "a_store_restarts by_digests",
    "election.safety": "elections_and_a_crash first_days",
    "lock.partial_sends": "lock_at_random",
    "lock.safety": "a_new_leader a_nested_hold random_faults",
    "lock.single_server": "two_locks_and_renewals messages_are_duplicated_forever",
    "multi_leader.safety": "two_writes_and_a_loss a_writer_has_read_elsewhere a_leader_restarts",
    "multi_paxos.regressions": "a_ballot_is_overtaken",
    "multi_paxos.safety": "gap in_order overtaken successor",
    "paxos.safety": "acceptor_crashes one_proposer partial_broadcast",
    "primary_backup.leader_churn": "many_views",
    "primary_backup.partial_sends": "failover",
    "primary_backup.safety": "a_message_is_lost failover three_servers",
    "raft.elections": "leader_and_follower_lose_touch two_rivals",
    "raft.membership": "the_leader_leaves two_changes",
    "raft.regressions": "a_log_is_overwritten a_raft_server_leads_again",
    "raft.safety": "cluster_of_one elections_and_a_crash in_order random_faults",
    "raft.simulation": "leases_of_a_clock_that_is_behind",
    "raft.snapshots": "late_snapshots left_behind",
    "raft.transfer": "late_orders",
    "swim.safety": "a_start_while_cut_off back_from_the_dead four_at_the_start one_prober",
}
# By the name of their property, whose bug `make test` finds by a search.
TRACES = {
    "a_bridge_votes_on_both_sides",
    "a_lease_outlasts_its_chain",
    "a_mute_leader_keeps_leading",
    "a_read_by_lease_is_stale",
    "a_read_by_lease_misses_a_write",
    "a_version_falls_back",
    "both_sides_of_a_partition_lead",
    "no_leader_is_elected_simulated",
}


def is_slow(item: pytest.Item) -> bool:
    """Return whether `item` checks one of the `SCENARIOS` or replays one of the `TRACES`."""
    if item.path.suffix == ".trace":
        return item.path.stem.partition("--")[0] in TRACES
    file = item.nodeid.partition("::")[0]
    if file == "properties/main_invariants.py":
        return True  # `make check` runs it on every push.
    if not (file.startswith("properties/") and hasattr(item, "prop")) or item.prop.must_break:
        return False
    module = file.removeprefix("properties/").removesuffix(".py").replace("/", ".")
    return item.prop.scenario.name.rpartition(":")[2] in SCENARIOS.get(module, "").split()
