"""Overtime: a simulation goes on after a fault-free period whose length the user did not choose.

That period may be shorter than the protocol's timeouts. So a missed goal is a violation only if the
run also misses it for several times its longest timer and each declared duration (`durations.py`),
and is not counting towards a limit (`branch_distances.py`). Checks, replays and the shrinker all
decide that here. A period that the user gave is a deadline, and has no overtime.
"""

from __future__ import annotations

from collections.abc import Hashable
from contextlib import nullcontext
from typing import Any, NamedTuple

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import HandlerRaised
from happysim.model.external_control import raise_if_external
from happysim.model.program_node import ProgramNode
from happysim.model.timer import name_of
from happysim.sim.error_counterexample import noted_errors
from happysim.sim.liveness import unmet_after
from happysim.sim.long_timers import PROGRAM_STEP
from happysim.sim.runtime.event_queue import NS
from happysim.sim.simulation import Simulation
from happysim.spec.liveness.branch_distances import Distances
from happysim.spec.liveness.counting import CENTURY
from happysim.spec.liveness.durations import OUTLASTS, longest_declared
from happysim.spec.property import Property
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Course

# The `detail` of the warning that a goal has stayed undecided.
MAY_BE_STUCK = "may be stuck"
# A stuck run has lasted this many times its longest timer, and is watched for half as long again.
_ROUNDS = 8
# The handler calls that it takes at least, because it may need luck, and at most.
_CALLS_MIN, _CALLS_MAX = 10_000, 100_000
# It may take this many times the most calls to outlast a declared duration.
_MORE_IF_DECLARED = 5
# An adopted object is copied in each step, and may keep a result for each retry of a client. So if
# such objects have grown by this many values, and the history by this many events, only this part
# of those calls is made. An object that grows by itself may be counting, and gets them all.
_GROWTH_MAX, _EVENTS_MIN, _PART_IF_GROWN = 2_000, 200, 0.1
# The most handler calls whose conditions are watched.
_WATCHED_MAX = 10_000
# The default fault-free period of releases whose traces do not say who has chosen theirs.
_OLD_DEFAULT_NS = 30 * NS
# The modules whose events are left over from the time of the faults.
_OF_FAULTS = ("happysim.sim.nemesis", "happysim.sim.faults")


class DefaultCalm(float):
    """The seconds of a fault-free period that the user did not choose."""

    __slots__ = ()


class Overtime(NamedTuple):
    """What became of the goals that a run had missed. Those in neither list were reached.

    `stuck` need `seconds` without faults to show that. For the `undecided`, `why` is a sentence.
    For the `stuck`, it is an ending for their reasons that says how long the run has waited.
    """

    stuck: list[Property]
    undecided: list[Property]
    seconds: float = 0.0
    why: str = ""


def overtime(simulation: Simulation, goals: list[Property], calm: float) -> Overtime:
    """Continue `simulation`, which has missed `goals` in `calm` seconds, until that is decided."""
    run = _Run(simulation, goals, calm)
    errors: tuple[type[Exception], ...] = (HandlerRaised, *noted_errors(simulation))
    try:
        if run.goes_on(_CALLS_MIN) and run.outlasts_durations():
            # Not after `is_counting`, whose length depends on the version of Python.
            waited = run.waited_text()
            if not run.is_counting() and run.is_long:
                return Overtime(run.goals, [], _ROUNDS * run.longest, waited)
        run.goes_on(_CALLS_MAX // 2)
    except errors as error:
        raise_if_external(error)
        run.why = "a handler raised after that"
    if simulation.broken is not None:
        run.why = f"{simulation.broken[0].name} was violated after that"
    return Overtime([], run.goals, why=f"also {run.seconds:,.0f} s after the faults; but {run.why}")


def has_overtime(course: Course, prop: Property) -> bool:
    """Return whether a run that misses the goal `prop` until the end of `course` goes on.

    An older trace gets overtime if its fault-free period can be a default one.
    """
    if course.has_overtime is not None or course.calm is None:
        return bool(course.has_overtime)
    period, given = course.until - course.calm, getattr(prop.scenario.bounds.by, "calm", None)
    if isinstance(given, DefaultCalm):
        return is_of_suite(prop.scenario) or period >= _OLD_DEFAULT_NS
    if given is None and prop.scenario.tables.declared.programs:
        return period >= _OLD_DEFAULT_NS
    return given is None and period == _OLD_DEFAULT_NS


def reason_after_overtime(
    simulation: Simulation, goal: Property, calm: float, reason: str
) -> str | None:
    """Continue a repeated run unrecorded. Return its full `reason` if it is stuck, or else None."""
    simulation.recorder = None
    result = overtime(simulation, [goal], calm)
    return reason + result.why if result.stuck else None


class _Run:
    def __init__(self, simulation: Simulation, goals: list[Property], calm: float) -> None:
        self.simulation, self.goals = simulation, goals
        self._began, self._handled = simulation.now - round(calm * NS), simulation.handled
        # The seconds of the longest timer, and of the longest sleep or timeout of a program.
        self.longest = self._sleep = 0.0
        self._calm = calm
        self._note_timers()
        self.why = ""
        self._first_size, self._first_events = self._size(), simulation.cluster.history.version

    def _size(self) -> int:
        return sum(_adopted_values(each.fields()) for each in self.simulation.nodes)

    @property
    def seconds(self) -> float:
        return (self.simulation.now - self._began) / NS

    @property
    def calls(self) -> int:
        weight = PROGRAM_STEP if self.simulation.initial_world.tables.has_programs else 1
        return weight * (self.simulation.handled - self._handled)

    @property
    def is_long(self) -> bool:
        """Whether the run has outlasted its timers."""
        return self._is_over or self.seconds >= _ROUNDS * self.longest

    @property
    def _is_over(self) -> bool:
        return self.simulation.event_queue.next_at is None or self.seconds > CENTURY

    def goes_on(self, calls: int) -> bool:
        """Run for `calls` handler calls and until `is_long`. Return whether a goal stays unmet."""
        while not self._is_over and not (self.is_long and self._has_made(calls)):
            if 2 * self.calls > _CALLS_MAX:
                self.why = self.why or f"it has a timer or a message that takes {self.longest:g} s"
                return False
            if not self._misses(max(self.seconds, self._until_next)):
                return False
        return True

    def outlasts_durations(self) -> bool:
        """Run for longer than each declared duration. Return whether a goal then stays unmet.

        A program's sleep is skipped if it is out of reach, because many sleep for hours only to
        stay alive. `waited_text` then says so.
        """
        declared = longest_declared(self.simulation.initial_world.tables, self.goals[0].scenario)
        for seconds in (declared, self._sleep):
            while not self._has_outlasted(seconds) and self._can_outlast(seconds):
                # A lasting goal must hold for as long as the run has lasted.
                stays = any(each.liveness.stays for each in self.goals)
                if not self._misses(max(self.seconds / (1 if stays else 8), self._until_next)):
                    return False
        if not self._has_outlasted(declared):
            self.why = f"it may be waiting for a declared duration of {declared:g} s"
        return self._has_outlasted(declared)

    def _has_outlasted(self, seconds: float) -> bool:
        return self._is_over or self.seconds >= OUTLASTS * seconds

    def _can_outlast(self, seconds: float) -> bool:
        calls_max = _MORE_IF_DECLARED * _CALLS_MAX
        return self.calls * OUTLASTS * seconds <= calls_max * max(0, self.seconds - self._calm)

    def waited_text(self) -> str:
        """Return the ending of a reason that says how long the run has waited, or ""."""
        if self._is_over or self.seconds <= self._calm:
            return ""
        text = f"; the run waited {self.seconds:,.{0 if self.seconds >= 10 else 3}f} s in all"
        if self.seconds < self._sleep:
            text += f", but not for a program's timer of {self._sleep:g} s"
        return text

    def _has_made(self, calls: int) -> bool:
        if calls * _PART_IF_GROWN <= self.calls < calls:
            events = self.simulation.cluster.history.version - self._first_events
            return events > _EVENTS_MIN and self._size() > self._first_size + _GROWTH_MAX
        return self.calls >= calls

    def is_counting(self) -> bool:
        """Watch the run. Return False if it stays stuck, and no condition is getting closer."""
        distances, began, calls = Distances(), self.seconds, self.calls
        while not self._is_over:
            spent = self.seconds - began
            is_enough = spent >= _ROUNDS * self.longest / 2 and self.calls > calls + 500
            if is_enough and distances.is_quiet(spent):
                break
            if self.calls > calls + _WATCHED_MAX:
                self.why = f"it may only be counting towards the limit in {distances.place}"
                return not distances.is_quiet(spent)
            seconds = max(spent / 2, began / 64, self._until_next)
            if not self._misses(seconds, distances, began):
                return True
        self.why = f"it has a timer or a message that takes {self.longest:g} s"
        return False

    @property
    def _until_next(self) -> float:
        return ((self.simulation.event_queue.next_at or 0) - self.simulation.now + 1) / NS

    def _misses(self, seconds: float, distances: Distances | None = None, began: float = 0) -> bool:
        """Run for `seconds`, and return whether any goal is still missed."""
        simulation = self.simulation

        def note_step() -> None:
            if distances is not None and (entry := simulation.event_queue.queue.first()):
                distances.begin_step(tuple(map(_kind_of, entry[2:])), self.seconds - began)

        with distances.watching() if distances else nullcontext():
            # A lasting goal must hold for as long as the run has lasted, not in a short stretch.
            asked = [e for e in self.goals if distances is None or not e.liveness.stays]
            end = simulation.now + round(seconds * NS)
            unmet = [each for each, _ in unmet_after(simulation, asked, seconds, note_step)]
            goals = [each for each in self.goals if each in unmet or each not in asked]
            while goals and (simulation.event_queue.next_at or end + 1) <= end:
                note_step()
                if not simulation.step():
                    break
        if simulation.broken is not None:
            return False
        self.goals = goals
        self._note_timers()
        return bool(goals)

    def _note_timers(self) -> None:
        simulation = self.simulation
        delays = [each.host.longest_delay for each in simulation.nodes]
        for due, _, run, *_ in simulation.event_queue.queue.entries():
            if not getattr(run, "__module__", "").startswith(_OF_FAULTS):
                delays.append(due - simulation.now)
        self.longest = max(self.longest, max(delays, default=0) / NS)
        # The node of a program has a timer only for its next event.
        for live in simulation.nodes:
            if isinstance(live.node, ProgramNode) and live.is_up:
                self._sleep = max(self._sleep, max(live.node.happysim_delays(), default=0) / NS)


def _adopted_values(frozen: object, is_inside: bool = False) -> int:
    """Return the number of values in the adopted objects of `frozen`."""
    if isinstance(frozen, Snapshot):
        return _adopted_values(frozen.tree, True)
    parts = frozen if isinstance(frozen, tuple | frozenset) else ()
    return is_inside + sum(_adopted_values(each, is_inside) for each in parts)


def _kind_of(part: Any) -> Hashable:
    """Return what the events of one kind have in common in this `part` of their queue entry."""
    if isinstance(part, str):
        return name_of(part)
    owner = getattr(part, "__self__", part)
    return id(owner) if type(owner).__module__.startswith("happysim.sim.") else id(type(part))
