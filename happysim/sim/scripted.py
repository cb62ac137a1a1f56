"""Strict replay: executes a timed schedule exactly, each choice at its time.

The schedule replaces all randomness: it decides when messages arrive and timers fire, and gives the
requests, actions, faults and choices of handlers. Links, seeds and policies are ignored. The
schedule must be possible:

1. Its times do not decrease.
2. Each choice is enabled, as in a search. In addition, a paused or busy node takes no step, and no
   message arrives across a cut or a clog.
3. A timer fires no earlier than its deadline on its node's clock, and no pending timer is overdue
   before the end. The same holds for client timeouts.

Message latency is not checked. Use `realise` to find times within latency bounds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any

from happysim.content.garbage_collection import no_collection
from happysim.content.prng import Random
from happysim.errors import ScheduleError
from happysim.model import fault_steps as steps
from happysim.model.choice import FAULT_KINDS, OF_MESSAGES, Choice, Kind
from happysim.model.clock import Clock
from happysim.model.host import OF_OBJECT
from happysim.sim.given_times import Seconds, Span, clocks_of, span_of
from happysim.sim.replay.replayer import Replayer
from happysim.sim.replay.scripted_client import ScriptedClient
from happysim.sim.replay.scripted_cluster import ScriptedCluster
from happysim.sim.replay.scripted_node import Impossible, ScriptedNode
from happysim.sim.replay.scripted_route import ScriptedRoute
from happysim.sim.replay.scripted_steps import NODE_STEPS, check_free
from happysim.sim.runtime.cluster import Process
from happysim.sim.runtime.disk import Disk
from happysim.sim.runtime.event_queue import seconds_text
from happysim.sim.runtime.node import LiveNode
from happysim.sim.simulation import Simulation
from happysim.sim.single_run import start_of
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario, scenario_of
from happysim.worlds.program_forms import in_form
from happysim.worlds.world import World

# How many choices an error lists.
_LISTED_MAX = 20


def replay_in_time(
    scenario: Scenario | World | Callable[..., Any],
    schedule: Iterable[Choice],
    *properties: Property,
    rates: Mapping[str, Seconds] | None = None,
    offsets: Mapping[str, Seconds] | None = None,
    timers: Mapping[str, tuple[Seconds, Seconds | None]] | None = None,
    complete: bool = True,
) -> Simulation:
    """Replay a timed schedule exactly, each step at its time `Choice.at`, and return the run.

    Timed schedules come from `Simulation(trace=True)`, `realise`, verdicts and timed traces. A
    recorded run is reproduced with the same fields, timers, histories and schedule. The replay ends
    at the first violation (see `broken`) or at the end of the schedule, where `eventually` is
    checked.

    Each step must be possible: its message was sent and is not held back, its node is up and not
    busy, its timer is due by the node's clock, and no other timer or client timeout is overdue.
    Link latencies are ignored, so a message may take any time.

    `Simulation.schedule` omits lost messages, so a run that became quiescent through a loss is not
    `quiescent` here. The schedule of a verdict includes them.

    Args:
        scenario: A `World`, or a function that returns one. Of several initial states, the first is
            used.
        schedule: The steps, in order of time.
        properties: The properties to check.
        rates: By node, the seconds that its clock advances per second.
        offsets: By node, the seconds that its clock shows at the start. A schedule can set both
            too: `clock h starts by 0.5 s drifting -1/100`.
        timers: By timer name, a `(minimum, maximum)` delay in seconds that overrides the handler's.
        complete: Pass False if the schedule may omit deliveries that change nothing, as a saved
            trace may. These can reset timers, so no timer then counts as overdue.

    Raises:
        ScheduleError: If a step has no time or is not possible. The message says why, and lists the
            possible steps.
        ScenarioError: If a name or a number is invalid.
    """
    world = in_form(start_of(scenario_of(scenario), 0)[1])
    spans = {name: span_of(name, each) for name, each in (timers or {}).items()}
    choices = tuple(schedule)
    clocks = clocks_of(world, choices, rates or {}, offsets or {})
    return ScriptedSimulation(world, choices, properties, clocks, spans, complete).follow()


class ScriptedSimulation(Replayer):
    """A simulation that follows a timed schedule."""

    _cluster_class = ScriptedCluster
    cluster: ScriptedCluster

    def __init__(
        self,
        world: World,
        schedule: Sequence[Choice],
        properties: Sequence[Property],
        clocks: Mapping[str, Clock],
        spans: Mapping[str, Span],
        complete: bool,
    ) -> None:
        self._script, self._spans, self._clocks = schedule, spans, clocks
        self._properties, self._complete = properties, complete
        self._drives_object_clocks = any(OF_OBJECT in each.reading for each in schedule)
        super().__init__(world, properties=properties, trace=True)

    def _prepare(self, disks: Any, faults: Any) -> None:
        """Give every node a disk, so that the schedule can inject disk faults."""
        for live in self.nodes:
            assert isinstance(live, ScriptedNode)
            live.mount(Disk(), Random(0))
            live.timers.clock = self._clocks.get(live.name)
            live.timers.may_be_late = not self._complete
        declared, spans = self.cluster.declared, dict[str, Span]()
        if declared.timing:
            for name in declared.timing.all_timers:
                low, high = declared.delay_ns(name, 0, 0)
                spans[name] = low, None if high == inf else int(high)
        for each in self.processes.values():
            if isinstance(each, ScriptedNode):
                each.timers.spans = {**spans, **self._spans}
            elif isinstance(each, ScriptedClient):
                each.spans = spans

    def _clock_starts(self) -> Iterable[Choice]:
        """Return nothing, because `_prepare` has set the clocks and the schedule has the steps."""
        return ()

    # -- running ---------------------------------------------------------------------------------

    def follow(self) -> ScriptedSimulation:
        """Execute the schedule up to the first violation, and run the end-of-run checks."""
        with no_collection(self.initial_world.tables.has_programs):
            for number, wanted in enumerate(self._script, 1):
                if self.broken is not None:
                    break
                self._execute(number, wanted)
        return self.finish()

    def finish(self) -> ScriptedSimulation:
        """Run the end-of-run checks, including the `eventually` properties."""
        super().finish()
        for prop in self._properties:
            if prop.sort is Sort.EVENTUALLY and self.broken is None:
                said = prop.judge(self.world)  # type: ignore[arg-type]
                self.broken = None if said is None else (prop, said)
        return self

    def _execute(self, number: int, wanted: Choice) -> None:
        if wanted.at is None:
            raise ScheduleError(
                f"step {number}, {wanted}, has no time: give it one, as replace(choice, at=...) "
                "in nanoseconds, or let `realise` find times for the whole schedule"
            )
        where = f"step {number} at {seconds_text(wanted.at)} s, {wanted}"
        if wanted.at < self.now:
            raise ScheduleError(f"{where}: the time is already {self.seconds} s")
        try:
            self.execute(wanted)
        except Impossible as error:
            raise ScheduleError(f"{where}, cannot happen: {error}{self._possible()}") from None
        except ScheduleError as error:
            raise ScheduleError(f"{where}, {error}") from None

    def execute(self, wanted: Choice) -> None:
        """Take the step `wanted` at its time.

        Raises `Impossible` if it cannot happen, and `ScheduleError` if it happens differently.
        """
        queue = self.event_queue
        if wanted.kind is Kind.WAIT:
            queue.on_wait = None  # It is checked at its own time, and not just before.
        queue.run_until(wanted.at or 0)
        self._check_due(wanted.at or 0)
        if queue.stopped:
            self._update_broken()
            return
        if wanted.kind is Kind.WAIT:
            self.note(Kind.WAIT, "")
        elif wanted.crashing:
            self._do_and_crash(wanted)
        else:
            self._do(wanted)
        self._update_broken()
        made = self.recorder.last() if self.recorder is not None else None
        has_timing = self.initial_world.tables.declared.timing is not None
        if made is not None and (has_timing or not wanted.reading):
            made = replace(made, reading=wanted.reading)
        if made is not None and wanted.drawing:  # It may have spelled a value differently.
            made = replace(made, drawing=wanted.drawing)
        if made is not None:  # A simulation has no budgets, so all its drops are alike.
            made = replace(made, in_outage=wanted.in_outage)
        if made != wanted:
            raise ScheduleError(f"happened differently: {made}")

    def _check_due(self, now: int) -> None:
        for live in self.processes.values():
            assert isinstance(live, ScriptedNode | ScriptedClient)
            due = live.overdue(now)
            if due:
                raise Impossible(due)

    def _possible(self) -> str:
        """List the steps that are possible now, for an error message."""
        found = list(self.cluster.choices())
        lines = [f"\n    {choice}" for choice in found[:_LISTED_MAX]] or ["\n    (nothing)"]
        more = len(found) - _LISTED_MAX
        lines += [f"\n    and {more} more"] if more > 0 else []
        return "\n  possible steps:" + "".join(lines)

    # -- one choice ------------------------------------------------------------------------------

    def _do_and_crash(self, wanted: Choice) -> None:
        live = self._process(wanted.node)
        if not isinstance(live, ScriptedNode):
            raise Impossible(f"{wanted.node} is a client script")
        self.watch(live, partial(self.crash_at, crashing=wanted.crashing))
        try:
            self._do(wanted)
        finally:
            self.watch(live, None)

    def _do(self, wanted: Choice) -> None:
        kind, client = wanted.kind, self.processes.get(wanted.node)
        if kind in OF_MESSAGES:
            self._apply_to_message(wanted)
        elif kind in FAULT_KINDS:
            self._prepare_fault(wanted)
            self.apply(wanted)
        elif kind is Kind.INVOKE:
            client = self._process(wanted.node)
            if isinstance(client, ScriptedClient) and client.is_choosing:
                client.choose_as(wanted.choosing)
            asked = client.request_text if isinstance(client, ScriptedClient) else ""
            if not isinstance(client, ScriptedClient) or asked != wanted.what:
                raise Impossible(f"{wanted.node} asks for {asked or 'nothing'} now")
            client.ask()
        elif kind is Kind.FIRE and isinstance(client, ScriptedClient):
            client.fire(wanted.what)
        elif kind is Kind.ACT and isinstance(client, ScriptedClient):
            client.choose_as(wanted.choosing)
            if client.next_picks:
                raise Impossible(f"with these choices it asks for {client.request_text}")
        else:
            NODE_STEPS[kind](self._expecting(wanted), wanted.what)

    def _expecting(self, wanted: Choice) -> ScriptedNode:
        """Return the node that takes the step `wanted`, after giving it the recorded draws."""
        live = self._process(wanted.node)
        if not isinstance(live, ScriptedNode):
            raise Impossible(f"{wanted.node} is a client script")
        live.host.expect(wanted)
        return live

    def _process(self, name: str) -> Process:
        if name not in self.processes:
            raise Impossible(
                f"there is no {name!r} in this world; it has {', '.join(self.processes)}"
            )
        return self.processes[name]

    def _apply_to_message(self, wanted: Choice) -> None:
        """Deliver, drop or duplicate a message, as the schedule's choice `wanted` says."""
        live = self._process(wanted.node)
        self._process(wanted.source)
        route = self.route(wanted.source, wanted.node)
        assert isinstance(route, ScriptedRoute)
        pending = route.find(wanted.what)
        if pending is None and wanted.kind is Kind.DROP and not route.ordered:
            # Its delivery had no effect, so an untimed replay still has it in flight.
            pending = route.arrived.get(wanted.what)
        if pending is None:
            raise Impossible(f"no such message is in flight from {wanted.source} to {wanted.node}")
        if route.ordered and pending is not (head := route.head_for(pending)):
            raise Impossible(f"{head.text} must be delivered first")
        if wanted.kind is not Kind.DELIVER:
            if live.sockets is not None:
                raise Impossible("a connection of a tcp() network has no holes and no copies")
            change = route.drop if wanted.kind is Kind.DROP else route.copy
            change(pending)
            assert self.recorder is not None
            self.recorder.lost_or_copied(wanted.kind, route, pending.message, pending.operation)
            self.after_fault()
            return
        if pending.lost or pending.held:
            raise Impossible("it is lost" if pending.lost else "a clog or a cut holds it back")
        if self.cluster.are_partitioned(wanted.source, wanted.node):
            raise Impossible("a partition holds it back")
        if isinstance(live, ScriptedNode):
            check_free(live)
            live.host.expect(wanted)
        route.deliver(pending)

    # -- faults ----------------------------------------------------------------------------------

    def _prepare_fault(self, wanted: Choice) -> None:
        """Check the names in the fault `wanted`, and set up its node or its link."""
        fault = wanted.fault
        if wanted.node or wanted.kind in (Kind.CRASH, Kind.RESTART):
            self._expecting(wanted)
        elif isinstance(fault, steps.Clog | steps.Release):
            self._process(fault.source)
            self._process(fault.target)
        elif wanted.link and self.cluster.declared.timing and self.initial_world.tables.faults.cuts:
            # A cut of the budget holds messages back, as in a search.
            self.route(*wanted.link).is_reliable = True

    def _set_partition(self, sides: steps.Sides) -> None:
        cluster = self.cluster
        if cluster.sides:
            cluster.cuts.remove(steps.Partition(cluster.sides).text)
        cluster.sides = sides
        if sides:
            cluster.cuts.append(steps.Partition(sides).text)

    def _set_echo(self, step: steps.Echo) -> None:
        self.record(step)  # Each copy is a step of the schedule.

    def _set_slow_disk(self, live: LiveNode, is_slow: bool) -> None:
        assert isinstance(live, ScriptedNode)
        live.timers.may_be_late |= is_slow
