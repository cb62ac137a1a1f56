"""The table of built-in properties, networks, faults, timings and strategies."""

from functools import partial

from happysim import (
    Faults,
    Link,
    Timing,
    bfs,
    causal,
    constant,
    delays,
    dfs,
    duplicating,
    eventual_synchrony,
    faults,
    guided,
    ordered,
    patient,
    pct,
    portfolio,
    simulated,
    smt,
    state_sets,
    strongly_fair,
    swarm,
    tcp,
    uniform,
    unordered,
    weakly_fair,
)
from happysim.faults import Atlas, at, byzantine, randomly, unlimited
from tests.styles.designs import bank, database, detector, duel, election, lease, store, tickets
from tests.styles.rows import Row

# The arguments that make a design wrong, or right.
ACKS_EARLY = {"bug": "acks early"}
SKIPS = {"bug": "skips a copy"}
TAKES_OLD = {"bug": "takes old values"}
REORDERS = {"bug": "acks early, takes old values"}
RESENDS = {"resend": 1}
VOTES_TWICE = {"bug": "votes twice"}
ONE_VOTE_WINS = {"quorum": 1}
ONE_VOTER = {"voters": "a", "quorum": 1}
TWO_VOTERS = {"voters": "ab", "quorum": 1}
FORGETS = {"bug": "forgets"}
NEVER_SYNCS = {"bug": "never syncs"}
MIRRORED = {"mirrored": True}
IMPATIENT = {"patience": 1}
HOLDS_LOCK = {"holds_lock": True}
DURABLE_QUEUE = {"network": unordered(loses=False)}

# The reasons of violations.
STALE = r"(?s)not linearizable.*[Rr]ead\(\) -> [01]"
NEVER = "the goal is never reached"
REUSED = r"client got token \d twice"
TWO_WINNERS = "two winners"
TWO_HOLDERS = "both hold the lock"
ALARM = "a false alarm"

# -- properties -----------------------------------------------------------------------------------

PROPERTIES = [
    Row("always", election.one_winner, TWO_WINNERS, VOTES_TWICE, given=ONE_VOTER),
    Row("step_always", election.votes_stay, "a vote has changed", VOTES_TWICE, given=ONE_VOTER),
    Row("together", election.is_sound, "a winner has no vote", VOTES_TWICE, given=ONE_VOTER),
    Row("Past", election.votes_once, "a has voted twice", VOTES_TWICE, given=ONE_VOTER),
    Row("monotonic", election.votes_never_fall, "log of a fell", VOTES_TWICE, given=ONE_VOTER),
    Row("refines", election.is_a_throne, "not a step of the", VOTES_TWICE, given=ONE_VOTER),
    Row("single_leader_per_term", election.one_leader, "both elected", ONE_VOTE_WINS),
    Row("mutual_exclusion", election.one_holder, TWO_HOLDERS, ONE_VOTE_WINS),
    Row("agreement", election.one_decision, "p decided .*, but q decided", ONE_VOTE_WINS),
    Row("logs_agree", election.one_log, "p committed 'p', but q committed 'q'", ONE_VOTE_WINS),
    Row("committed_on_quorum", election.is_on_a_quorum, "quorum", ONE_VOTE_WINS),
    Row("linearizable", store.is_linearizable, STALE, ACKS_EARLY),
    Row("consistent", store.reads_its_writes, "violates read your writes", ACKS_EARLY),
    Row("isolated Calls", database.is_serializable, "serializable", {"second": "b"}),
    Row("quiescent", store.agrees_at_rest, "the replicas differ", REORDERS),
    Row("converges", store.agrees, "primary ends with 2, but backup with 1", SKIPS),
    Row("reachable", store.can_catch_up, r"none of the \d+ states", SKIPS),
    Row("eventually", store.catches_up, NEVER, SKIPS),
    Row("eventually_always", store.stays_caught_up, "does not stay true", REORDERS),
    Row("leads_to", store.follows, NEVER, SKIPS),
    Row("recovers", store.can_always_catch_up, "no fault-free run from here", SKIPS),
    Row("monitor", store.owes_no_copy, "hot, from step", SKIPS),
    Row("no_deadlock", bank.never_hangs, "deadlock", HOLDS_LOCK),
    Row(
        "every_call_is_answered",
        bank.is_answered,
        "c[ab] waits for an answer",
        HOLDS_LOCK,
        given={"has_heartbeat": True},
    ),
    Row("by_rank", duel.decides, NEVER, {"both_retry": True}, how={"max_worlds": 5000}),
]

# -- networks, and the faults of a search ---------------------------------------------------------

ONE_DROP = {"faults": Faults(drops=1, droppable=["primary", "backup"])}

NETWORKS = [
    Row(
        "Faults.drops Faults.droppable patient",
        store.is_answered.assuming(patient("replicate")),
        "client waits for an answer",
        correct=RESENDS,
        fault=ONE_DROP,
    ),
    Row(
        "eventual_synchrony",
        store.catches_up.assuming(eventual_synchrony()),
        NEVER,
        correct=RESENDS,
        fault=ONE_DROP,
        how={"max_worlds": 2000},
        is_sampled=True,
    ),
    Row(
        "Faults.duplicates",
        store.is_linearizable,
        STALE,
        TAKES_OLD,
        fault={"faults": Faults(duplicates=1)},
    ),
    Row(
        "duplicating",
        store.is_linearizable,
        STALE,
        TAKES_OLD,
        fault={"network": duplicating()},
        how={"by": uniform(runs=200, steps=50)},
        is_sampled=True,
        is_slow=True,
    ),
    Row(
        "ordered unordered",
        store.agrees_at_rest,
        "the replicas differ",
        broken={"network": unordered()},
        correct={"network": ordered()},
        given=REORDERS,
    ),
    Row(
        "causal",
        store.is_linearizable,
        STALE,
        broken=SKIPS,
        correct=ACKS_EARLY,
        given={"network": causal()},
    ),
    Row(
        "tcp Faults.resets",
        election.somebody_wins,
        NEVER,
        broken=ONE_VOTER,
        correct=TWO_VOTERS,
        given={"network": tcp()},
        fault={"faults": Faults(resets=1)},
    ),
    Row(
        "Faults.partitions Faults.heals Faults.splits weakly_fair",
        store.catches_up.assuming(weakly_fair("heal")),
        NEVER,
        broken={"faults": Faults(partitions=1, heals=0, splits=[["backup"]])},
        correct={"faults": Faults(partitions=1, splits=[["backup"]])},
        given=DURABLE_QUEUE,
    ),
    Row(
        "Faults.cuts Faults.mends strongly_fair",
        store.catches_up.assuming(strongly_fair("mend")),
        NEVER,
        broken={"faults": Faults(cuts=1, mends=0)},
        correct={"faults": Faults(cuts=1)},
        given=DURABLE_QUEUE,
    ),
]


def one_crash(node="server", **options):
    return {"faults": Faults(crashes=1, crashable=[node], **options)}


def disk_row(broken=None, count=2, **options):
    """Return a row in which a crash makes the server reuse a token, but only with `options`."""
    return Row(
        " ".join(f"Faults.{option}" for option in options),
        tickets.tokens_rise,
        REUSED,
        broken=broken or {},
        correct={} if broken else MIRRORED,
        given={"count": count, **one_crash()},
        fault=one_crash(**options),
    )


CRASHES = [
    Row(
        "fencing_monotonic Faults.crashes Faults.crashable",
        tickets.tokens_rise,
        REUSED,
        FORGETS,
        fault=one_crash(),
    ),
    Row(
        "unlimited",
        tickets.tokens_rise,
        REUSED,
        FORGETS,
        fault={"faults": Faults(crashes=unlimited, crashable=["server"])},
    ),
    Row(
        "Faults.down_max Faults.restarts",
        election.somebody_wins,
        NEVER,
        broken={"faults": Faults(crashes=2, restarts=0, crashable=["a", "b"])},
        correct={"faults": Faults(crashes=2, restarts=0, crashable=["a", "b"], down_max=1)},
        given=TWO_VOTERS,
    ),
    Row(
        "Faults.partial_sends Faults.start_crashes",
        store.has_all_at_rest,
        "the backup lacks a write",
        ACKS_EARLY,
        given=one_crash("primary") | DURABLE_QUEUE,
        fault=one_crash("primary", partial_sends=1, start_crashes=False),
    ),
    disk_row(NEVER_SYNCS, unsynced_loss=True),
    disk_row(NEVER_SYNCS, tears=1),
    disk_row({"bug": "ignores a full disk"}, fills=1, frees=1, unsynced_loss=True),
    disk_row(lies=1),
    disk_row(wipes=1),
    disk_row(stales=1),
    disk_row(restores=1),
    disk_row(rots=1),
    disk_row(count=4, misdirects=1),
    Row(
        "Faults.atlas Atlas",
        tickets.tokens_rise,
        REUSED,
        broken={"faults": Faults(crashes=2, wipes=2, crashable=["server", "mirror"])},
        correct={
            "faults": Faults(
                crashes=2, wipes=2, crashable=["server", "mirror"], atlas=Atlas(1, by="node")
            )
        },
        given=MIRRORED,
    ),
    Row("Faults.upgrades", tickets.tokens_rise_across_versions, REUSED, {"migrates": False}),
    Row(
        "Faults.ignores_unknown",
        tickets.tokens_rise_across_versions,
        REUSED,
        broken={"migrates": False},
        given={"ignores_unknown": True},
    ),
]


def byzantine_row(**options):
    """Return a row in which a lying voter breaks a quorum of two in three, but not of three."""
    return Row(
        " ".join(f"byzantine.{option}" for option in options),
        election.one_winner,
        TWO_WINNERS,
        correct={"quorum": 3},
        fault={"corrupt": partial(byzantine, **options)},
    )


def granted(vote, to):
    return True if isinstance(vote, bool) else election.Vote(True)


BYZANTINE = [
    byzantine_row(traitor=True, other_states=4),
    byzantine_row(equivocates=1),
    byzantine_row(mutate=granted, equivocates=1),
    byzantine_row(forges=1),
    Row(
        "byzantine.silent byzantine",
        election.somebody_wins,
        NEVER,
        broken=ONE_VOTER,
        correct=TWO_VOTERS,
        fault={"corrupt": partial(byzantine, silent=1)},
    ),
]

# -- timings --------------------------------------------------------------------------------------


def lease_row(names, **fault):
    """Return a row in which `fault` breaks a trust of 9 s in a lease of 10 s, but not of 5 s."""
    return Row(
        names, lease.one_holder, TWO_HOLDERS, correct={"trust": 5}, fault=fault, is_slow=True
    )


def timed_detector_row(names, **options):
    """Return a row in which the `options` of a timing mislead an impatient failure detector."""
    return Row(
        names,
        detector.no_false_alarm,
        ALARM,
        IMPATIENT,
        given={"timing": Timing(latency=(0, 0.1), loses=False)},
        fault={"timing": Timing(latency=(0, 0.1), loses=False, **options)},
        how={"by": guided(runs=20)},
        is_sampled=True,
        is_slow=True,
    )


TIMINGS = [
    Row(
        "Timing Timing.latency",
        store.is_linearizable,
        STALE,
        broken={"bug": "expires"},
        given={"timing": Timing(latency=(0, 1))},
    ),
    lease_row("Timing.drift", timing=Timing((0, 2), drift=0.2)),
    lease_row("Timing.drifts", timing=Timing((0, 2), drifts={"server": 0.2})),
    lease_row("Timing.timers", timing=Timing((0, 2), timers={"expire": (6, 7)})),
    lease_row(
        "Faults.pauses Faults.pause_max", faults=Faults(pauses=1, pause_max=2, crashable=["a"])
    ),
    timed_detector_row("Timing.links Timing.loses", links={("worker", "detector"): (0, 3)}),
    timed_detector_row("Timing.offset", offset=(0, 3)),
]

# -- the faults of a simulation -------------------------------------------------------------------


def simulated_row(names, prop, reason, schedule, runs=1, **arguments):
    """Return a row whose broken design fails only with the faults of `schedule`."""
    return Row(
        names,
        prop,
        reason,
        how={"by": simulated(runs=runs, until=8, faults=schedule)},
        control={"by": simulated(until=8)},
        is_sampled=True,
        is_slow=runs > 1,
        **arguments,
    )


def outage_row(fault):
    """Return a row in which `fault` misleads an impatient failure detector."""
    schedule = [at(1.5, fault, lasting=3)]
    name = type(fault).__name__
    return simulated_row(name, detector.no_false_alarm, ALARM, schedule, broken=IMPATIENT)


def simulated_disk_row(fault, broken=None, needs_crash=False, **declared):
    """Return a row in which `fault` makes the server reuse a token."""
    schedule = [at(2.5, fault, lasting=0.2)]
    if needs_crash:
        schedule = [at(0, fault), at(2.5, faults.Crash("server"), lasting=0.2)]
    return simulated_row(
        type(fault).__name__,
        tickets.tokens_rise,
        REUSED,
        schedule,
        runs=20,
        broken=broken or {},
        correct={} if broken else MIRRORED,
        given={"count": 5, "timeout": 0.5},
        fault=one_crash(**declared),
    )


SIMULATED = [
    outage_row(faults.Crash("worker")),
    outage_row(faults.Pause("worker")),
    outage_row(faults.Slow("worker", 2)),
    outage_row(faults.SlowDisk("worker", 2)),
    outage_row(faults.FillDisk("worker")),
    outage_row(faults.Skew("worker", 3)),
    outage_row(faults.Drift("worker", 0.9)),
    outage_row(faults.Jump("worker", 3)),
    outage_row(faults.FreezeClock("worker")),
    outage_row(faults.Partition(["worker"], ["detector"])),
    outage_row(faults.Bridge("x", ["worker", "y"], ["detector", "z"])),
    outage_row(faults.Ring(("worker", "x", "detector", "y", "z"))),
    outage_row(faults.Clog("worker", "detector")),
    outage_row(faults.Degrade(Link(constant(0.001), loss=1), "worker", "detector")),
    simulated_row(
        "Swizzle simulated at",
        detector.no_false_alarm,
        ALARM,
        [at(1.5, faults.Swizzle(("worker", "detector"), every=1), lasting=3)],
        runs=10,
        broken=IMPATIENT,
    ),
    simulated_row(
        "Echo randomly",
        store.agrees_at_rest,
        "the replicas differ",
        [at(0, faults.Echo(), lasting=1), randomly(faults.Echo(), every=0.5, lasting=1)],
        runs=20,
        broken=TAKES_OLD,
    ),
    simulated_row(
        "Reset",
        election.somebody_wins,
        "still unmet",
        [at(0.0001, faults.Reset("a", "p")), at(0.0001, faults.Reset("a", "q"))],
        runs=40,
        broken=ONE_VOTER,
        correct=TWO_VOTERS,
        given={"network": tcp()},
        fault={"faults": Faults(resets=2)},
    ),
    simulated_disk_row(
        faults.LoseUnsynced("server"), NEVER_SYNCS, needs_crash=True, unsynced_loss=True
    ),
    simulated_disk_row(faults.TearWrites("server"), NEVER_SYNCS, needs_crash=True, tears=1),
    simulated_disk_row(faults.LyingSync("server"), needs_crash=True, lies=1),
    simulated_disk_row(faults.Wipe("server"), wipes=1),
    simulated_disk_row(faults.RollBack("server"), stales=1),
    simulated_disk_row(faults.Restore("server"), restores=1),
    simulated_disk_row(faults.Rot("server"), rots=1),
    simulated_disk_row(faults.Misdirect("server"), misdirects=1),
]

# -- strategies -----------------------------------------------------------------------------------


def strategy_row(names, by, is_sampled=False):
    how = {"by": by}
    return Row(names, store.is_linearizable, STALE, ACKS_EARLY, how=how, is_sampled=is_sampled)


STRATEGIES = [
    strategy_row("portfolio check", portfolio()),
    strategy_row("bfs", bfs()),
    strategy_row("dfs", dfs()),
    strategy_row("uniform", uniform(runs=100), is_sampled=True),
    strategy_row("pct", pct(runs=200), is_sampled=True),
    strategy_row("delays", delays(runs=200), is_sampled=True),
    strategy_row("guided", guided(runs=100), is_sampled=True),
    Row("state_sets", election.one_winner, TWO_WINNERS, ONE_VOTE_WINS, how={"by": state_sets()}),
    Row("smt", election.one_winner, TWO_WINNERS, VOTES_TWICE, given=ONE_VOTER, how={"by": smt()}),
    Row(
        "World.symmetric",
        election.one_winner,
        TWO_WINNERS,
        ONE_VOTE_WINS,
        given={"symmetric": [["a", "b", "c"]]},
    ),
    Row(
        "swarm",
        tickets.tokens_rise,
        REUSED,
        FORGETS,
        given={"count": 8, "timeout": 0.5},
        how={"by": swarm(runs=200, until=10)},
        is_sampled=True,
        is_slow=True,
    ),
]

ROWS = [*PROPERTIES, *NETWORKS, *CRASHES, *BYZANTINE, *TIMINGS, *SIMULATED, *STRATEGIES]
