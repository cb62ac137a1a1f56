"""The scenarios whose runs are openings, and their search strategy."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import ClassVar

from happysim.model.declared import Declared
from happysim.model.latency import NS_PER_S, constant
from happysim.model.link import Link
from happysim.model.network import unordered
from happysim.sim.adversary.healthy_run import probe_of
from happysim.sim.adversary.steered_run import OutOfSteps, PromptRun, SteeredRun
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Clog, Partition
from happysim.sim.faults.node import Crash, Pause
from happysim.sim.nemesis import Randomly, at
from happysim.sim.overtime import DefaultCalm
from happysim.sim.simulated_strategy import Simulated
from happysim.sim.single_run import Knobs
from happysim.spec.property_decorators import eventually
from happysim.spec.scenario import Scenario
from happysim.spec.suite import EXACT_SLEEPS, may_oversleep
from happysim.suites.implementations.openings.allowed_faults import AllowedFaults, Forbidden
from happysim.suites.implementations.openings.cluster import Cluster
from happysim.suites.implementations.openings.steps import NoSuccessor, Restart
from happysim.suites.implementations.openings.table import FAILOVERS, OPENINGS, Opening
from happysim.suites.implementations.subject import Subject
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.suite import Case
from happysim.worlds.world import World

# How often a quick suite of programs makes each opening, because timers decide whether it goes as
# planned. Nodes get it once, because thousands of other runs follow.
_PROGRAM_ROUNDS = 2
# The steps after which a quick suite begins no further opening, and the most steps of one.
_STEPS = 4_000
_FAILOVER_STEPS = 1_000
_RUN_STEPS = 6_000
# The timeouts within which a leader is due after a failover. Overtime follows.
_CALM = 32
# Polls oversleep only if they get so many times as long, because a violation must then be found
# again with exact sleeps.
_OVERSLEEP_GAIN = 4


@dataclass(frozen=True)
class InTurn(Simulated):
    """Makes each of the `kinds` of run in turn, from the first, whatever the seed is."""

    kinds: Sequence[Knobs] = field(default=(), repr=False, compare=False)
    # Whether the other properties get no further runs, which would delay the report for minutes.
    ends_after_violation: bool = field(default=False, repr=False)

    comes_first: ClassVar[bool] = True

    def drawer(self, scenario: Scenario) -> Callable[[int], Knobs]:
        """See `Simulated`."""
        if may_oversleep(scenario):
            probe = probe_of(scenario)
            if probe.has_overslept and probe.scales[0] * _OVERSLEEP_GAIN > probe.poll:
                return partial(self._knobs, ((EXACT_SLEEPS, True),))
        return partial(self._knobs, ())

    def _knobs(self, arguments: tuple[tuple[str, bool], ...], number: int) -> Knobs:
        # The seed says which kind it is, so that a series of one run repeats any run by its seed.
        count = len(self.kinds)
        seed = self.seed_of(number)
        if self.runs > 1:
            seed = seed * count + number % count
        return replace(self.kinds[seed % count], seed=seed, arguments=arguments)


def possible(subject: Subject, table: Sequence[Opening] = OPENINGS) -> list[Opening]:
    """Return the openings of `table` that suit `subject`, and that its faults allow."""
    names = server_names(subject.size)
    orders = [(*names[first:], *names[:first]) for first in range(subject.size)]
    return [
        opening
        for opening in table
        if opening.when(subject) and any(_is_allowed(subject, opening, order) for order in orders)
    ]


def _is_allowed(subject: Subject, opening: Opening, servers: Sequence[str]) -> bool:
    allowed = AllowedFaults(subject)
    try:
        for step in opening.steps:
            step.faults(allowed, servers)
    except Forbidden:
        return False
    return True


def openings(subject: Subject, name: str) -> Case:
    """Return the runs of `OPENINGS`, which check safety."""
    service = subject.spec.service

    def make(exact_sleeps: bool = False) -> World:
        polls = 0 if exact_sleeps else subject.poll_seconds
        return subject.tested.lan_world(service.clients, subject.kinds_of_fault, polls)

    by = _in_turn(subject, possible(subject), _STEPS)
    checks = service.safety or subject.safety
    return Case(name, make, checks, by, startup=subject.startup(service.clients))


def failovers(subject: Subject, name: str) -> Case:
    """Return the runs of `FAILOVERS`, after which there must be a leader."""
    make = partial(subject.tested.lan_world, (), subject.kinds_of_fault, 0)
    calm = DefaultCalm(_CALM * subject.timeout)
    by = _in_turn(subject, possible(subject, FAILOVERS), _FAILOVER_STEPS, calm)
    return Case(name, make, checks_of(eventually, never_stuck=subject.goals["never_stuck"]), by)


def _in_turn(
    subject: Subject, table: Sequence[Opening], steps: int, calm: float | None = None
) -> InTurn:
    rounds = _PROGRAM_ROUNDS if subject.tested.has_programs else 1
    return InTurn(
        seed=1,
        runs=subject.env.runs(rounds * len(table)),
        calm=calm,
        workers=1,
        ends_after_violation=subject.tested.has_programs,
        steps_max=subject.env.runs(steps),
        kinds=tuple(_knobs_of(subject, opening, calm) for opening in table),
    )


def _knobs_of(subject: Subject, opening: Opening, calm: float | None) -> Knobs:
    faults = subject.kinds_of_fault
    has_restart = any(isinstance(step, Restart) for step in opening.steps)
    forgetful = server_names(subject.size) if has_restart and faults.unsynced_loss else ()
    run_class = SteeredRun if forgetful or opening.has_races else PromptRun
    pause_max_ns = Declared(faults, unordered()).pause_max_ns
    # These are only limits, for the validation and the shrinker.
    kinds = Partition(), Partition(one_way=True), Clog(), Crash(down_max=faults.down_max), Pause()
    return Knobs(
        seed=0,
        until=subject.timeout,
        faults=tuple(at(0, LoseUnsynced(server)) for server in forgetful),
        calm=calm,
        core="",
        link=_with_mean_latency if opening.keeps_order else None,
        description=opening.name,
        simulation=partial(run_class, partial(_steer, subject, opening), _RUN_STEPS),
        allowed=tuple(Randomly(kind, 1, lasting_max_ns=pause_max_ns) for kind in kinds),
    )


def _with_mean_latency(link: Link) -> Link:
    return link.with_(latency=constant(link.latency.mean_ns / NS_PER_S))


def _steer(subject: Subject, opening: Opening, run: SteeredRun) -> None:
    cluster = Cluster(subject, run)
    allowed = AllowedFaults(subject)
    # The user's faults may spare the very server that has become the leader.
    with suppress(Forbidden, NoSuccessor, OutOfSteps):
        for step in opening.steps:
            step.take(cluster, step.faults(allowed, cluster.servers))
    cluster.end(cluster.outages)
