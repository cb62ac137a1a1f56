"""The table of the scenarios of `server_lock`."""

from collections.abc import Callable, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import partial
from typing import Any

from happysim.model.faults import Faults
from happysim.suites.server_lock.contenders import Turn
from happysim.suites.server_lock.planned_run import Action, Opening, Packet
from happysim.suites.server_lock.rules import NAMES, Rule, Rules, acquiring
from happysim.worlds.world import World

# The seconds that stand in for a lease if there is none.
UNIT = 2
# The shortest sleep of a program beside a server, in seconds.
_BRIEF = 0.001
# The part of a lease that a long hold takes. A server may round a lease down, or count it in ticks.
_LONG_HOLD = 0.7
# The fewest steps of a scenario if a server is a program, whose timers may fire many times a lease.
_PROGRAM_STEPS = 1200
# The steps of a scenario that has only planned runs. They end sooner, unless a waiter polls often.
_PLANNED_STEPS = 2000
# The most packets of an acquire or a release that get a run each. One that polls has no last one.
_PACKETS = 12
# The seconds for which the lock is left alone: more than a year, which is the longest usual expiry.
_IDLE = 400 * 24 * 3600
# The leases of a shorter wait before that. A server's or a client's timers may use up a run's steps
# in the long one.
_IDLE_LEASES = 25


@dataclass(frozen=True)
class Row:
    """A scenario of `server_lock`.

    Attributes:
        name: Its name, which also selects its random runs.
        steps: The steps of all its runs, or the states of its search, in a quick suite.
        checks: Its invariants.
        plan: The turns of each contender. Of workers, only their number counts.
        spans: The sleeps of the timer, whose end is that of a run.
        needs: What the user must pass to get this scenario, or "" if that is given.
        latency: The most seconds that a request takes, unless its server has a latency of its own.
        latency_min: The seconds that are added to each packet of a world with a server program.
        follows_first: Whether the other contenders' times count from the first one's last grant.
        long_hold: The seconds of the first contender's hold, if that takes most of its lease.
        within: Whether a run is still worth its steps.
        openings: The plans of its first runs. Random runs follow.
        runs: If not 0, the most runs in a quick suite.
        is_early: Whether it is checked before the others, because its runs are mostly planned.
    """

    name: str
    steps: int
    checks: Sequence[Rule]
    plan: Sequence[Sequence[Turn]]
    spans: Sequence[float]
    faults: Faults = field(default_factory=Faults)
    _: KW_ONLY
    needs: str = ""
    latency: float = 0.0
    latency_min: float = 0.0
    follows_first: bool = False
    long_hold: float = 0.0
    within: Callable[[World], bool] | None = None
    openings: Sequence[Opening] = ()
    runs: int = 0
    is_early: bool = False
    exhaustive: bool = False


def _beat(unit: float) -> float:
    """Return the seconds of a usual hold: so far below a lease that a waiter seldom polls."""
    return min(unit / 8, 0.25)


@dataclass(frozen=True, kw_only=True)
class Options:
    """The facts about a lock that decide its scenarios.

    Attributes:
        is_lock: Whether it has functions that acquire and release, and not workers.
        expiry: See `server_lock`.
        pauses: See `server_lock`.
        partitions: See `server_lock`.
        startup: The seconds that its servers may take to start.
        has_postgres: Whether one of them is PostgreSQL.
    """

    is_lock: bool
    expiry: float | None
    pauses: bool
    partitions: bool
    startup: float
    has_postgres: bool


def rows(rules: Rules, options: Options) -> list[Row]:
    """Return all scenarios."""
    return [*_planned_rows(rules, options), *_sampled_rows(rules, options)]


def _planned_rows(rules: Rules, options: Options) -> list[Row]:
    """Return the scenarios that make only their planned runs in a quick suite."""
    unit = options.expiry or UNIT
    beat = _beat(unit)
    once = [(0.0, beat, 0.0)]
    # Workers may need a majority of themselves, and a few periods to elect one.
    count = 2 if options.is_lock else 3
    election = unit if options.is_lock else 3 * unit
    deadline = [options.startup + election, rules.patience, beat]
    tokens = [rules.monotonic] if rules.has_token else []
    safety = [rules.exclusive, *tokens]

    cut = Opening(Action.CUT_OFF, rules.holders, until=rules.has_successor)
    kill = Opening(Action.KILL, rules.holders, until=rules.has_successor)
    pause = Opening(Action.PAUSE, rules.holders, until=rules.has_successor)
    restart = Opening(Action.KILL, rules.holders)
    # The server has renewed the lease, and the holder hears so only when that has ended too.
    cuts = [cut] if options.is_lock else [cut, replace(cut, at=Packet.REPLY)]

    # Only a worker says itself whether it still holds the lock.
    after_cut = [*tokens] if options.is_lock else [*safety]
    # PostgreSQL keeps the locks of a silent session until TCP keepalive, which is not emulated.
    if not options.has_postgres:
        after_cut.append(rules.succeeds)
    cut_needs = ""
    if not options.partitions:
        cut_needs = "partitions=True"
    elif not options.expiry:
        cut_needs = "expiry="
    elif not after_cut:
        cut_needs = "token="

    after_kill = [*safety]
    # A lock without a lease may stay with a dead holder by design. `dead_holder` reports that, and
    # a user who accepts it should not have to leave out this scenario too.
    if options.expiry:
        after_kill.append(rules.succeeds)

    def planned(name: str, checks: list[Rule], openings: list[Opening], **fields: Any) -> Row:
        fields = {"plan": [once] * count, "spans": deadline, "is_early": True, **fields}
        return Row(name, _PLANNED_STEPS, checks, openings=openings, runs=len(openings), **fields)

    healthy = planned("simultaneous_start", safety, [Opening()], plan=[once] * 2)
    if not options.is_lock:
        spans = [unit, election + rules.patience, beat]
        checks = [*safety, rules.elects]
        elect = Opening(until=rules.was_held)
        healthy = replace(
            healthy, checks=checks, openings=[elect], spans=spans, within=rules.can_read_workers
        )
    return [
        healthy,
        planned(
            "cut_off_holder",
            after_cut,
            cuts,
            faults=Faults(partitions=1, splits=tuple((name,) for name in NAMES[:count])),
            needs=cut_needs,
            # A holder that counts its lease from its request then stops before the lease ends.
            latency_min=min(2 * _BRIEF, beat / 16),
            within=rules.hits_holder,
        ),
        planned(
            "killed_holder",
            after_kill,
            [kill, restart],
            faults=Faults(crashes=1, crashable=NAMES[:count]),
            within=rules.hits_holder,
        ),
        planned(
            "paused_holder",
            [rules.unique if rules.has_token else rules.exclusive],
            [pause],
            faults=Faults(pauses=1, pause_max=3 * unit),
            needs="" if options.pauses else "pauses=True",
        ),
    ]


def _sampled_rows(rules: Rules, options: Options) -> list[Row]:
    """Return the scenarios with random runs, and the one that is searched."""
    is_lock = options.is_lock
    expiry = options.expiry
    unit, patience = expiry or UNIT, rules.patience
    beat = _beat(unit)
    once, waiter, latecomer = ([(wait, beat, 0.0)] for wait in (0, beat / 2, 0.6 * patience))
    twice, brief = [once * 2] * 2, [(0.0, _BRIEF, 0.0)]
    waiting, late = [once, waiter] if is_lock else [once] * 3, [once, latecomer, latecomer]
    deadline = [0 if is_lock else 3 * unit, patience, beat]
    usual = deadline if is_lock else [4 * unit]
    death = Faults(crashes=1, restarts=0, crashable=NAMES[:1] if is_lock else NAMES)
    crash, stall = Faults(crashes=1, crashable=NAMES[:2]), Faults(pauses=1, pause_max=3 * unit)

    kill = Opening(Action.KILL, rules.holders)
    kill_in_acquire = Opening(Action.KILL, acquiring, at=Packet.REPLY, packets=_PACKETS)
    slow_release = Opening(
        Action.DELAY,
        rules.releasing,
        at=Packet.REQUEST,
        packets=_PACKETS,
        until=rules.has_successor,
    )
    lost_reply = Opening(Action.DROP, lambda _: NAMES[:1], at=Packet.REPLY, packets=2)
    # Each scenario with a fault has an opening, because its first run would otherwise have none.
    pause = Opening(
        Action.PAUSE, lambda _: NAMES[:1], at=Packet.REQUEST, packets=4, until=rules.has_successor
    )
    restart = Opening(Action.KILL, rules.holders, at=Packet.REPLY)

    of_lock, of_worker = ("", "worker= and holds=") if is_lock else ("acquire= and release=", "")
    of_lease = of_lock or ("" if expiry else "expiry=")
    of_pauses = "" if options.pauses else "pauses=True"

    unique = [rules.unique] if rules.has_token else []
    safety = [rules.exclusive, rules.monotonic] if rules.has_token else [rules.exclusive]
    after_loss = [rules.exclusive, *unique]
    if is_lock:
        after_loss.append(rules.recovers)
    elif not expiry:  # A lock that ends with its connection is lost before its worker can know.
        after_loss = unique
    progress = [*safety, rules.replaces]

    def faultless(name: str, steps: int, plan: list[list[Turn]], **fields: Any) -> Row:
        """Return a scenario that allows `patience` for each turn, or for the first leader."""
        if is_lock:
            spans = [0, *[patience] * sum(map(len, plan)), beat]
            return Row(name, steps, [*safety, rules.takes_turns], plan, spans, **fields)
        spans, checks = [4 * unit, patience, beat], [*safety, rules.elects]
        return Row(name, steps, checks, plan, spans, within=rules.awaits_leader, **fields)

    def released(at: float, second: float) -> list[list[Turn]]:
        """Return a plan in which c1 releases `at` a time at which c2 may hold; then c3 comes."""
        return [[(0, beat, at - beat)], [(second, 3 * beat, 0)], [(at + beat, beat, 0)]]

    too_late = released(2 * unit + 1 + beat, 2 * unit + 1)
    on_time = released(unit - beat / 8, unit)
    long = _LONG_HOLD * expiry if expiry else 1.25 * patience
    # c2 waits for the whole hold. c3 comes at its end, because a waiter may miss a lapse.
    outwaited = [[(0.0, long, 0.0)], [(beat, beat, 0.0)], [(long - beat / 4, beat, 0.0)]]
    arrivals = 0.0, min(_IDLE_LEASES * unit, _IDLE / 2), _IDLE
    left_alone = [[(wait, beat, 0.0)] for wait in arrivals]
    staged = partial(Row, checks=safety, spans=usual, needs=of_lease, follows_first=True)
    # So that `brief` holds overlap with requests. It takes 128 of those to use up a lease.
    latency = beat / 16
    least = min(2 * _BRIEF, latency)
    dead_holder = Row("dead_holder", 1500, progress, waiting, deadline, death)
    if is_lock:
        dead_holder = replace(dead_holder, openings=[kill, kill_in_acquire], runs=30)
    else:
        dead_holder = replace(
            dead_holder, steps=1100, openings=[kill], within=rules.is_worth_running
        )
    return [
        faultless("two_clients", 1200, [brief] * 2, latency=least, exhaustive=True, needs=of_lock),
        Row(
            "pauses",
            1200,
            unique or [rules.exclusive],
            twice,
            usual,
            stall,
            needs=of_pauses,
            openings=[pause],
        ),
        faultless("contention", 600, twice),
        faultless("overlapping_requests", 1000, [brief * 2, brief, brief], latency=latency),
        staged(
            "long_hold", 600, plan=outwaited, spans=[long, *usual], needs=of_lock, long_hold=long
        ),
        staged("late_release", 200, plan=too_late, openings=[Opening()], runs=3, is_early=True),
        # With some latency, the lease can lapse between two requests of a release.
        staged(
            "release_at_expiry",
            600,
            plan=on_time,
            latency=beat / 4,
            openings=[slow_release],
            runs=_PACKETS,
            is_early=True,
        ),
        staged(
            "idle_lock",
            _PLANNED_STEPS,
            checks=[rules.monotonic],
            plan=left_alone,
            spans=[_IDLE, *usual],
            needs=of_lock or ("" if rules.has_token else "token="),
            openings=[Opening()],
            runs=1,
            is_early=True,
        ),
        Row(
            "dead_holder_latecomers",
            800,
            progress,
            late,
            deadline,
            death,
            needs=of_lock,
            openings=[replace(kill, slow=NAMES[2], packets=6)],
            runs=24,
        ),
        dead_holder,
        Row("restarts", 1100, safety, twice, usual, crash, needs=of_worker, openings=[restart]),
        Row("lost_replies", 1200, after_loss, twice, usual, Faults(drops=1), openings=[lost_reply]),
    ]


def for_programs(row: Row, rules: Rules, *, is_lock: bool, expiry: float | None) -> Row:
    """Return the scenario `row` for a world in which a server is an ordinary program."""
    unit = expiry or UNIT
    row = replace(row, steps=max(row.steps, _PROGRAM_STEPS))
    if is_lock and not row.exhaustive:
        # The server's timers would use up the steps.
        own = row.within or (lambda _: True)
        row = replace(row, within=lambda world: rules.has_contenders(world) and own(world))
    if row.long_hold:
        # A grant that has waited for the server to start would be too late to rely on.
        first, *others = row.plan
        row = replace(row, plan=[[(0, _BRIEF, 0.0), *first], *others])
    if row.faults.drops:
        # A drop breaks a connection, and many servers then free its lock on purpose. No holder can
        # know that at once. So a worker hears of it before another can get the lock.
        row = replace(row, latency_min=2 * _BRIEF)
    if row.faults.drops and is_lock:
        # A contender does not listen, so only c1 loses packets, and its holds end in that time.
        first = [(0, _BRIEF, 0.0), (_beat(unit), _BRIEF, 0.0)]
        plan = [first, [(_BRIEF, unit / 3, 0.0)]]
        row = replace(row, plan=plan, faults=replace(row.faults, droppable=NAMES[:1]))
    return row
