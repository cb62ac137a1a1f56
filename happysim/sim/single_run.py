"""Executes one simulated run from its configuration: its seed, faults and duration."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import filterfalse
from typing import Any

from happysim.content.garbage_collection import no_collection
from happysim.content.prng import Random
from happysim.errors import HandlerRaised
from happysim.model.choice import Choice
from happysim.model.clock import is_clock_start
from happysim.model.latency import uniform_latency
from happysim.model.link import Link
from happysim.sandbox.watchdog import interruptible
from happysim.sim.declared_faults import split_among
from happysim.sim.error_counterexample import broken_by, noted_errors
from happysim.sim.liveness import draw_core, heal_core, unmet_after
from happysim.sim.long_timers import DefaultUntil, outlast_timers
from happysim.sim.loss_recording import LossRecordingSimulation
from happysim.sim.nemesis import At, Randomly
from happysim.sim.replay.fault_events import ends_of, in_force
from happysim.sim.runtime.client import EndlessRetries, LiveClient
from happysim.sim.runtime.disk import Disk
from happysim.sim.runtime.event_queue import NS, ns_of, seconds_text
from happysim.sim.simulation import Simulation
from happysim.spec.evidence import RunObserver
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Course
from happysim.worlds.world import World

Plans = tuple[At | Randomly, ...]
# A run of a check ends once a client has made so many retries in a row without a pause.
_RETRIES_MAX = 10_000


@dataclass(frozen=True)
class Knobs:
    """The configuration of one run. `description` is empty unless a swarm drew it.

    `held_back_max` is the most seconds by which another run of its kind may delay any message.
    """

    seed: int
    until: float
    faults: Plans = ()
    calm: float | None = None
    core: str = "quorum"
    link: Callable[[Link], Link] | None = None
    disks: Disk | None = None
    arguments: tuple[tuple[str, Any], ...] = ()
    description: str = ""
    held_back_max: float = 0.0
    # False if the run loses messages without a declared fault, which only safety must survive.
    checks_liveness: bool = True
    # Makes the simulation. An adversary's injects its own faults, and ends them itself.
    simulation: Callable[..., LossRecordingSimulation] = LossRecordingSimulation
    # The plans that allow those faults.
    allowed: Plans = ()
    # Whether the fault-free period runs to its end. Otherwise it serves only `eventually` goals.
    has_whole_calm: bool = False
    # Those of `faults` that may crash only the nodes that the world declares `crashable`.
    declared_crashes: tuple[Randomly, ...] = ()

    def faults_in(self, world: World) -> Plans:
        """Return the plans for a run from `world`."""
        crashable = world.tables.declared.faults.crashable
        if not 0 < len(crashable) < len(world.tables.nodes):
            return self.faults
        plans: list[At | Randomly] = []
        for plan in self.faults:
            if isinstance(plan, Randomly) and any(plan is each for each in self.declared_crashes):
                plans += split_among(plan, crashable)
            else:
                plans.append(plan)
        return tuple(plans)


def start_of(scenario: Scenario, number: int) -> tuple[str, World]:
    """Return the name and the world of the initial state to use for run or seed `number`.

    Consecutive numbers cycle through the scenario's initial states.
    """
    worlds: Mapping[str, World] = scenario.given_worlds
    names = list(worlds)
    name = names[number % len(names)]
    return name, worlds[name]


def run_once(  # noqa: PLR0913 - the options are keywords
    world: World,
    properties: Sequence[Property],
    knobs: Knobs,
    *,
    trace: bool = False,
    is_limited: bool = False,
    may_be_cut: bool = True,
    observer: RunObserver | None = None,
    observes_code: bool = False,
) -> tuple[LossRecordingSimulation, list[tuple[Property, str]]]:
    """Make one run with `knobs`. Return it, and its violated properties with their messages.

    With `trace`, the run is recorded, including lost messages. If `is_limited`, it raises
    `OutOfBudget` once a budget of the search is used up. If it `may_be_cut`, endless retries end it
    early: its `cut_short` then says why, and its liveness properties are undecided. If it
    `observes_code`, the guard against hidden state sees which functions its handlers call.
    """
    simulation = _simulation(world, properties, knobs, trace)
    simulation.observer = observer
    if observes_code:
        for live in simulation.nodes:
            live.code_observer = live.process.site.observer
    clients = [each for each in simulation.processes.values() if isinstance(each, LiveClient)]
    patience = 0.0 if is_limited else math.inf
    uncollected = no_collection(world.tables.has_programs)
    with uncollected, interruptible(patience, lambda: _progress_text(simulation)):
        try:
            if may_be_cut:
                for each in clients:
                    each.retries_max = _RETRIES_MAX
            try:
                unmet = _run(simulation, properties, knobs)
            except EndlessRetries as why:
                unmet, simulation.cut_short = [], f"at {simulation.now / NS:.3g} s, because {why}"
            for each in clients:
                each.retries_max = math.inf  # Overtime has its own limit.
            simulation.finish()
            return simulation, unmet if simulation.broken is None else [simulation.broken]
        except noted_errors(simulation) as error:
            return simulation, [broken_by(error, simulation, properties)]


def _simulation(
    world: World, properties: Sequence[Property], knobs: Knobs, trace: bool
) -> LossRecordingSimulation:
    return knobs.simulation(
        world,
        seed=knobs.seed,
        properties=properties,
        faults=knobs.faults_in(world),
        link=knobs.link,
        disks=knobs.disks,
        trace=trace,
    )


def course_of(
    simulation: LossRecordingSimulation, prop: Property, world: World, knobs: Knobs, declared: Plans
) -> Course:
    """Return how the run that violated `prop` would have continued, for shrinking and replay.

    `declared` are the faults that the user gave. The others were drawn by a swarm, so shrinking
    need not keep them right after a node's step (`at_work`).
    """
    drawn = *knobs.faults_in(world)[len(declared) :], *knobs.allowed
    course = partial(
        Course,
        plans=(*declared, *(replace(e, at_work=False) for e in drawn if isinstance(e, Randomly))),
        links=tuple(_links(world, knobs)),
        arrivals=simulation.unseen_arrivals(),
        drawn_faults=tuple(each.fault for each in drawn if isinstance(each, At)),
    )
    until, broken_at = max(simulation.faults_until, ns_of(knobs.until)), simulation.now
    if prop.sort is Sort.EVENTUALLY:
        deadline = max(until + ns_of(knobs.calm or 0.0), simulation.now)
        return course(deadline, calm=until, has_overtime=False)
    begun = in_force(filterfalse(is_clock_start, simulation.schedule))
    ends: tuple[Choice, ...] = ()
    if begun and simulation.has_planned_ends:
        # Repeat the run to learn when the active faults end. Most of them end soon.
        with suppress(HandlerRaised, *noted_errors(simulation)):
            further = _simulation(world, (), knobs, trace=True).run(broken_at / NS)
            seen, seconds = len(simulation.schedule), 1.0
            while further.now < until and len(ends) < len(begun):
                further.run(min(seconds, (until - further.now) / NS))
                seconds *= 2  # Reading the schedule takes as long as the whole run so far.
                ends = ends_of(begun, further.schedule[seen:])
    ends = (*ends, *simulation.coming())
    healed_at = until if broken_at > until and knobs.calm is not None else None
    return course(max(until, broken_at), ends, healed_at=healed_at)


def _links(world: World, knobs: Knobs) -> Iterator[tuple[Link, Link]]:
    """Yield each link that `world` declares, with the link that runs like `knobs` make of it."""
    network = world.tables.topology
    for declared in dict.fromkeys(filter(None, (network.default, *network.links.values()))):
        link = declared if knobs.link is None else knobs.link(declared)
        if knobs.held_back_max:
            link = link.with_(reorder=1.0, reorder_by=uniform_latency(0, knobs.held_back_max))
        yield declared, link


def _progress_text(simulation: Simulation) -> str:
    """Describe the run's progress, or the node that keeps its time from advancing."""
    livelock = next((each.livelock_text for each in simulation.nodes if each.livelock_text), "")
    return livelock or f"a run was at {seconds_text(simulation.now)} s"


def _run(
    simulation: LossRecordingSimulation, properties: Sequence[Property], knobs: Knobs
) -> list[tuple[Property, str]]:
    """Run both phases, and return the unmet liveness properties with their messages."""
    simulation.run_with_faults(knobs.until)
    if isinstance(knobs.until, DefaultUntil):
        simulation.faults_until = outlast_timers(simulation)
    liveness = [each for each in properties if each.sort is Sort.EVENTUALLY]
    unmet = []
    if (liveness or knobs.has_whole_calm) and knobs.checks_liveness and simulation.broken is None:
        if knobs.calm is not None and knobs.core:
            random = Random(knobs.seed, "core")
            simulation.use_declared_links()
            heal_core(simulation, draw_core(simulation, random, knobs.core))
        if knobs.has_whole_calm:
            simulation.run(knobs.calm or 0.0)
        else:
            unmet = unmet_after(simulation, liveness, knobs.calm or 0.0)
    return unmet
