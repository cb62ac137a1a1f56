"""The scenarios that are simulated in virtual time, with faults that a nemesis injects.

Each public function builds the `Case` of a row of `scenarios.py`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from dataclasses import replace
from itertools import product
from math import inf
from typing import Any

from happysim.model.faults import Faults
from happysim.model.latency import exponential
from happysim.model.link import Link
from happysim.sim.faults import Fault
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Degrade, Echo, Partition
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import Randomly, at, randomly
from happysim.sim.overtime import DefaultCalm
from happysim.spec.liveness.properties import eventually_always
from happysim.spec.property_decorators import eventually
from happysim.suites.implementations.busy_reset import BusyReset
from happysim.suites.implementations.clients import Client, Pause
from happysim.suites.implementations.leader_faults import AtLeader
from happysim.suites.implementations.long_runs import Load
from happysim.suites.implementations.options import Style
from happysim.suites.implementations.subject import Subject
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.environment import Plan, TimeScale, churn, lan
from happysim.suites.protocols.stuck import Goal
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

# The quick runs of nodes, and the steps after which no long run begins.
_RUNS, _OUTAGE_STEPS = 4, 14_000
# The runs of a store or a lock, whose bugs show only if one of a few calls meets them.
_STORE_RUNS = 10
# The runs of timed nodes, which have few other scenarios.
_TIMED_RUNS = 32
# In timeouts: how long a simulation injects faults, and how long progress may then take.
_FAULTY, _CALM = 30, 300
# The fault-free period of a long run, in lengths of its faulty one. Overtime may follow.
_LONG_CALM = 8
# The periods for programs, whose steps cost more, and the most runs and steps of a scenario. A goal
# that is missed gets overtime, so it needs no long fault-free period.
_SHORT_FAULTY, _SHORT_CALM, _SHORT_RUNS, _SHORT_STEPS = 8, 32, 20, 2_000
# The steps of a scenario whose faults last. Its runs vary more, and must wait for new leaders.
_LASTING_STEPS = 4_000
# The most runs and steps of `reconnections`. Few resets delay a message for long enough.
_RECONNECTION_RUNS = 200
_RECONNECTION_STEPS = 40_000
# Its clients rest after so many calls, because some never end.
_BURST_CALLS = 8
# The timeouts of a run without faults.
_STEADY = 40
# The timeouts from the first calls until a cluster has worked, unless it starts slowly.
_START = 3


def _resets(subject: Subject, timeouts: float) -> list[Plan]:
    """Return the plan of a reset every so many `timeouts`, if the network has connections."""
    if not subject.env.has_connections:
        return []
    return [randomly(BusyReset(), every=timeouts * subject.timeout, at_work=True, in_turn=True)]


def _losses(subject: Subject) -> list[Plan]:
    """Return the plan of a lossy link, if neither a search nor a cut makes the user's `drops`."""
    declared, timeout = subject.env.declared, subject.timeout
    if declared is None or not declared.loses or declared.faults.blocks_links:
        return []
    if subject.style not in (Style.TIMED_NODES, Style.TIMED_PROGRAMS):
        return []
    lossy = Link(exponential(timeout / 100), loss=0.5)
    return [randomly(Degrade(lossy), every=2 * timeout, lasting=2 * timeout)]


def can_heal(subject: Subject) -> bool:
    """Return whether the user's faults let partitions and cuts end, as a simulation's do.

    Crashes do not matter, because it injects none that could not be followed by a restart.
    """
    faults = subject.kinds_of_fault
    return bool((faults.heals or not faults.partitions) and (faults.mends or not faults.cuts))


def random_faults(subject: Subject, name: str) -> Case:
    """Return long runs of nodes, with crashes, partitions and one-way cuts."""
    tested, timeout, sizes = subject.tested, subject.timeout, subject.env.sizes(3, 5)
    scale = TimeScale(2 * timeout, timeout / 100, _FAULTY * timeout, _CALM * timeout)
    one_way = randomly(Partition(one_way=True), every=10 * timeout, lasting=4 * timeout)
    plans = [*churn(scale), one_way, *subject.env.pauses(scale.until), *_resets(subject, 1)]
    plans += _losses(subject)
    network, faults = lan(scale.latency, tested.network), subject.kinds_of_fault

    def make(size: int = sizes[0]) -> World:
        return tested.world(size, subject.spec.retrying(size), True, network, faults)

    is_timed = subject.style is not Style.NODES
    runs = _STORE_RUNS if subject.spec.load and not subject.spec.proposing(1) else _RUNS
    runs, calm = (_TIMED_RUNS, DefaultCalm(scale.calm)) if is_timed else (runs, None)
    by = subject.environment_of_faults.simulated(runs, scale.until, plans, calm, {"size": sizes})
    progress = checks_of(eventually, **subject.goals) if is_timed and can_heal(subject) else {}
    return Case(name, make, subject.safety | progress, by)


def reconnections(subject: Subject, name: str) -> Case:
    """Return runs with many resets. Clients hardly pause, so new work overtakes late messages."""
    timeout = subject.timeout
    crashes = randomly(Crash(), every=4 * timeout, lasting=timeout / 100, at_work=True)
    plans = [*_resets(subject, 0.1), crashes]
    clients = [replace(client, pause=_in_bursts) for client in subject.spec.retrying(subject.size)]
    by: Any = subject.environment_of_faults.simulated(
        _RECONNECTION_RUNS, _SHORT_FAULTY * timeout, plans
    )
    by = replace(by, steps_max=subject.env.runs(_RECONNECTION_STEPS))
    return _in_step(subject, name, clients, subject.safety, by, _START)


def _in_bursts(calls: int, operation: Any, retries: int) -> Pause:
    is_between_bursts = calls > 0 and calls % _BURST_CALLS == 0
    return (0.25, 1) if retries or is_between_bursts else (0, 0.02)


# -- short runs ----------------------------------------------------------------------------------


def short_random_faults(subject: Subject, name: str) -> Case:
    """Return short runs with crashes, partitions and one-way cuts."""
    return _short(subject, name, subject.safety, _churn(subject))


def power_losses(subject: Subject, name: str) -> Case:
    """Return runs in which all servers crash at once.

    A majority that forgets shows a missing sync, without a lucky interleaving.
    """
    timeout = subject.timeout
    outages = product([timeout * n for n in (2, 5, 9, 13)], server_names(subject.size))
    return _short(subject, name, subject.safety, [at(t, Crash(n), timeout / 4) for t, n in outages])


def recovery(subject: Subject, name: str) -> Case:
    """Return runs whose faults all end, after which every goal must be reached."""
    return _short(subject, name, checks_of(eventually, **subject.goals), _churn(subject), "all")


def new_leader(subject: Subject, name: str) -> Case:
    """Return runs in which the leader is deposed once. Then all must follow one leader again."""
    plans = [_at_leader(subject, 3, each, 4) for each in depositions(subject)[:1]]
    checks = checks_of(eventually, followers_agree=subject.goals["followers_agree"])
    return _short(subject, name, checks, plans, "all")


def _churn(subject: Subject) -> list[Plan]:
    timeout, until = subject.timeout, _SHORT_FAULTY * subject.timeout
    one_way = randomly(Partition(one_way=True), every=until, lasting=2 * timeout)
    scale = TimeScale(2 * timeout, 0, until, _SHORT_CALM * timeout)
    return [
        *churn(scale),
        one_way,
        *subject.environment_of_faults.pauses(until),
        *_resets(subject, 1),
        *_losses(subject),
    ]


def _short(
    subject: Subject,
    name: str,
    checks: Mapping[str, Check],
    plans: list[Plan],
    core: str = "",
    faulty: int = _SHORT_FAULTY,
) -> Case:
    """Return simulations. With a `core` to heal, a fault-free period follows `faulty` timeouts."""
    env, faults = subject.environment_of_faults, subject.kinds_of_fault
    until, calm = faulty * subject.timeout, DefaultCalm(_SHORT_CALM * subject.timeout)
    busy = subject.spec.retrying(subject.size)
    clients = [replace(each, faulty_timeouts=faulty) for each in busy] if core else busy
    by: Any = env.simulated(_SHORT_RUNS, until * (1 if core else 2), plans)
    by = replace(by, calm=calm, core=core) if core else by
    by = by.within_steps(env.runs(_SHORT_STEPS))
    if core:
        # Its clients make their first calls in the first half of the faults.
        return _in_step(subject, name, clients, checks, by, faulty / 2 + _START)

    def make(exact_sleeps: bool = False) -> World:
        polls = 0 if exact_sleeps else subject.poll_seconds
        return subject.tested.lan_world(clients, faults, polls)

    return Case(name, make, checks, by, startup=subject.startup(clients))


def _in_step(
    subject: Subject,
    name: str,
    clients: Sequence[Client],
    checks: Mapping[str, Check],
    by: Any,
    expected: float,
    is_up: Goal | None = None,
) -> Case:
    """Return runs whose `clients` must keep in step with the faults of `by`.

    If a cluster of programs is not up after `expected` timeouts, both wait for it.
    """
    faults, startup = subject.kinds_of_fault, subject.startup(clients, is_up)

    def make(start: float = 0.0) -> World:
        return subject.tested.lan_world([replace(each, start=start) for each in clients], faults)

    by = replace(by, expected_start=expected * subject.timeout) if startup and clients else by
    return Case(name, make, checks, by, startup=startup)


# -- faults that last ----------------------------------------------------------------------------


def permanent_crashes(subject: Subject, name: str) -> Case:
    """Return runs in which a minority stays down.

    It is usually the leader that crashes. In some runs a server does before there is one.
    """
    crash, down = Crash(down_max=subject.lasting_crashes), range(subject.lasting_crashes)
    plans = [_at_leader(subject, 0.5, crash, rank=n, probability=0.2 / (n + 1)) for n in (0, 1)]
    plans += [_at_leader(subject, 7 if n > 0 else 5, crash) for n in down]
    return _lasting(subject, name, plans)


def permanent_cuts(subject: Subject, name: str) -> Case:
    """Return runs in which the leader cannot hear, or cannot reach, up to two others for good."""
    cut = _at_leader(subject, 5, Partition(one_way=True), links=subject.lasting_cuts)
    return _lasting(subject, name, [cut])


def depositions(subject: Subject) -> list[Fault]:
    """Return up to two faults that depose a leader and then end, within the user's budgets."""
    if can_heal(subject) and subject.environment_of_faults.allows(Partition()):
        return [Partition()] * 2
    given = subject.tested.options.get("faults") or Faults(crashes=2)
    return [Crash()] * int(min(2, given.crashes, given.restarts or 0)) if given.down_max else []


def leader_changes(subject: Subject, name: str) -> Case:
    """Return runs in which leaders are deposed in turn. The last crashes for good, if it may."""
    faults = depositions(subject)
    plans = [_at_leader(subject, 3 + 4 * n, each, 3, rank=n) for n, each in enumerate(faults)]
    end = 3 + 4 * len(faults)
    plans += [_at_leader(subject, end, Crash(), rank=2)] if subject.lasting_crashes else []
    case = _lasting(subject, name, plans, end + 1)
    return replace(case, checks={**subject.safety, **case.checks})


def _at_leader(subject: Subject, start: float, fault: Fault, length: float = 0, **how: Any) -> Plan:
    """Return the plan of an `AtLeader`. Its `start` and `length` are in timeouts; 0 is for good."""
    crashable = subject.kinds_of_fault.crashable if isinstance(fault, Crash) else ()
    servers = tuple(crashable or server_names(subject.size))
    aimed = AtLeader(fault, servers, subject.spec.leaders, **how)
    return at(start * subject.timeout, aimed, length * subject.timeout or None)


def _lasting(subject: Subject, name: str, plans: list[Plan], faulty: int = _SHORT_FAULTY) -> Case:
    """Return runs that must make progress after `faulty` timeouts, though nothing is healed."""
    checks = checks_of(eventually, never_stuck=subject.goals["never_stuck"])
    case = _short(subject, name, checks, [], "all", faulty)
    by: Any = case.by
    by = by.within_steps(subject.env.runs(_LASTING_STEPS))
    return replace(case, by=replace(by, faults=tuple(plans), core=""))


# -- runs that go on while all is well -----------------------------------------------------------


def steady_state(subject: Subject, name: str) -> Case:
    """Return one run without faults, in which there is no reason to repeat or to elect."""
    clients, until = subject.spec.retrying(subject.size), _STEADY * subject.timeout
    calm = DefaultCalm(_SHORT_CALM * subject.timeout)
    by: Any = subject.environment_of_faults.simulated(1, until, [], calm)
    checks = dict(subject.spec.steady)
    if not can_heal(subject):
        checks.pop("never_stuck", None)  # Its only member would hide that no recovery is checked.
    case = _in_step(subject, name, clients, checks, by, _START)
    return replace(case, sometimes=subject.spec.signs)


def stable_after_faults(subject: Subject, name: str) -> Case:
    """Return runs whose faults all end, after which the lasting goals must stay true."""
    faults = enumerate(depositions(subject))
    plans = [_at_leader(subject, 2 + 3 * n, each, 2, rank=n) for n, each in faults]
    return _staying(subject, _short(subject, name, {}, [*plans, *_churn(subject)], "all"))


def stable_after_crashes(subject: Subject, name: str) -> Case:
    """Likewise for runs in which a minority stays down."""
    return _staying(subject, permanent_crashes(subject, name))


def _staying(subject: Subject, case: Case) -> Case:
    """Return `case` with the lasting goals. Their runs never end early, so they get more steps."""
    by: Any = case.by
    steps = _LASTING_STEPS * (1 if subject.tested.has_programs else 4)
    checks = checks_of(eventually_always, **subject.spec.lasting)
    return replace(case, checks=checks, by=by.within_steps(subject.env.runs(steps)))


# -- runs with many requests ---------------------------------------------------------------------


def long_run(subject: Subject, name: str) -> Case:
    """Return one run with many requests, without faults."""
    assert subject.spec.load
    healthy = copy(subject)
    healthy.kinds_of_fault = subject.faults(Faults())
    return _long(healthy, name, subject.spec.load(False), [], needs_of_leaders(subject))


def long_outages(subject: Subject, name: str) -> Case:
    """Return runs with many requests, in which servers fall far behind, and then lose power."""
    assert subject.spec.load
    load, timeout = subject.spec.load(True), subject.timeout
    names = server_names(subject.size) if subject.env.faults is None else ()
    power_loss = [at(0.8 * load.faulty * timeout, Crash(each), timeout / 4) for each in names]
    needs = needs_of_leaders(subject) or _needs_of_outages(subject)
    return _long(subject, name, load, [*_outages(subject, load.faulty), *power_loss], needs)


def dead_holder(subject: Subject, name: str) -> Case:
    """Return runs in which clients die with the lock.

    Faults are rare, because a restart may end a hold that would never have expired.
    """
    deaths = subject.spec.deaths
    assert deaths
    plans = [] if _needs_of_outages(subject) else [*_outages(subject, 4 * deaths.faulty)]
    return _long(subject, name, deaths, plans)


def late_retries(subject: Subject, name: str) -> Case:
    """Return runs in which replies are lost, and restarts or new leaders precede the retries."""
    load, timeout, faults = subject.spec.retries, subject.timeout, subject.env.faults
    assert load
    crashes = inf if faults is None else min(faults.crashes, faults.restarts or 0)
    if faults is None or min(crashes, faults.down_max) >= subject.size:
        outages = product((4, 8, 19), server_names(subject.size))
        plans = [at(start * timeout, Crash(server), timeout / 4) for start, server in outages]
    else:
        starts = (4, 19)[: int(min(crashes, 2))] if faults.down_max else ()
        plans = [_at_leader(subject, start, Crash(), 0.25) for start in starts]
    if subject.minority and Partition() in depositions(subject):
        plans += [_at_leader(subject, 11 + 4 * n, Partition(), 3, rank=n) for n in (0, 1)]
    needs = needs_of_leaders(subject) or _needs_of_outages(subject)
    case = _long(subject, name, load, plans, needs if load.goals else "")
    by: Any = case.by
    return replace(case, by=replace(by, steps_max=by.steps_max // 3))


def needs_of_leaders(subject: Subject) -> str:
    """Return what the user must change for a leader to last until a server has caught up.

    No message resets an election timeout of `connect`.
    """
    is_lacking = subject.tested.has_several_timeouts and subject.size > 1
    return "one tick= in place of several timeouts=" if is_lacking else ""


def _needs_of_outages(subject: Subject) -> str:
    """Likewise for progress after an outage. It loses messages, which need not be survived."""
    faults = subject.kinds_of_fault
    if (faults.drops or faults.resets) and faults.all_can_end:
        return ""
    return f"faults= with {subject.losses}, all of which end"


def _outages(subject: Subject, timeouts: float) -> Iterator[Plan]:
    """Yield faults that leave a majority at work, so that a server falls far behind."""
    timeout, given = subject.timeout, subject.env.faults
    # A server without a disk may have to recover before the next one crashes.
    until, crashes = timeouts * timeout, inf if given is None else given.crashes
    yield Randomly(Crash(), until / 4, until / 8, at_work=True, times_max=crashes)
    yield Randomly(Partition(), until / 6, until / 4, in_turn=True)
    yield Randomly(Degrade(Link(exponential(timeout / 8))), until / 2, until / 4)
    yield Randomly(Echo(), until / 2, until / 6)
    yield Randomly(LoseUnsynced(), timeout, until)
    yield from subject.environment_of_faults.pauses(until)
    # A partition of `tcp()` loses messages only by a reset, so several fall into each.
    yield from _resets(subject, timeouts / 20)


def _long(subject: Subject, name: str, load: Load, plans: Sequence[Plan], needs: str = "") -> Case:
    """Return runs of `load`. Its goals are left out if they have `needs`."""
    env = subject.environment_of_faults
    checks = {key: each for key, each in load.safety.items() if not isinstance(each, str)}
    if needs:
        subject.left_out[f"progress in {name}"] = needs
    else:
        checks |= checks_of(eventually, **load.goals)
    until, runs = load.faulty * subject.timeout, load.runs if plans else 1
    steps = env.runs(_OUTAGE_STEPS // (4 if subject.tested.has_programs else 1))
    by: Any = env.simulated(runs, until, plans, DefaultCalm(_LONG_CALM * until))
    by = replace(by, steps_max=steps)
    return _in_step(subject, name, load.clients, checks, by, _START, load.is_up)
