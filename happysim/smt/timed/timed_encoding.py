"""Encodes all runs of the local state graphs with a real time for each step.

Each logical time of `runs/encoding.py` is paired with a real time that is consistent with it.

- A message arrives within its latency of a step that sent it.
- A process carries the earliest and latest due time of each pending timer. The timer fires between
  the two. While it is pending, neither a step of the process nor the end of the run comes after the
  latest.

For acyclic graphs this is exact, apart from the over-approximations of `runs/encoding.py`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from fractions import Fraction
from typing import Any, NamedTuple

from happysim.errors import HappysimError
from happysim.model.choice import Kind
from happysim.smt.local.closure import RAISED, Closure, Edge
from happysim.smt.local.strong_components import components
from happysim.smt.runs.encoding import Encoding, ModelStep, PossibleStep
from happysim.smt.timed.timing_terms import TimingTerms
from happysim.step.script_process import ScriptProcess
from happysim.worlds.schedule_steps import (
    ScheduleStart,
    delays_of,
    outcome_of,
    script_delays,
    timers_reset_by,
)
from happysim.worlds.step_lookup import event_of

Delays = dict[str, tuple[Any, Any]]


class NotTimedError(Exception):
    """The local state graphs cannot be encoded with real times. The message says why."""


class _Moment(NamedTuple):
    """When a step happens, as z3 terms: its position in the order of steps, and its real time.

    The time never decreases along that order.
    """

    order: Any
    time: Any


class TimedEncoding(Encoding):
    """The z3 formula for the runs of acyclic local state graphs, with latencies and timers.

    Raises `NotTimedError` if a graph has a cycle, or a step that only changes timers.
    """

    def __init__(self, closure: Closure, terms: TimingTerms, start: ScheduleStart) -> None:
        check_acyclic(closure)
        check_no_timer_only_steps(closure)
        self.terms, self.start = terms, start
        self._paired: set[int] = set()
        super().__init__(closure, layers=1, clock="integers", simple=False, z3=terms.z3)
        self.delays = [
            [_delays(closure, slot, arc.edge) for arc in graph.arcs]
            for slot, graph in enumerate(self.graphs)
        ]
        self.end = self.z3.Real("end")
        for step in self.steps:
            self.solver.add(self.z3.Implies(step.taken, step.at.time <= self.end))
        self._latencies()
        for slot in range(len(self.graphs)):
            self._timers(slot, [step for step in self.steps if step.slot == slot])
        for rule, _ in terms.rules:
            self.solver.add(rule)

    # -- moments ---------------------------------------------------------------------------------

    def _constant(self, value: int) -> Any:
        return _Moment(self.z3.IntVal(value), self.z3.RealVal(value))

    def _variable(self, name: str) -> Any:
        return _Moment(self.z3.Int(name), self.z3.Real(f"time {name}"))

    def before(self, one: Any, other: Any) -> Any:
        return self.z3.And(one.order < other.order, one.time <= other.time)

    def _no_later(self, one: Any, other: Any) -> Any:
        return self.z3.And(one.order <= other.order, one.time <= other.time)

    def was_before(self, one: Any, other: Any) -> Any:
        z3 = self.z3
        tied = z3.And(one.time == other.time, one.order < other.order)
        return z3.Or(one.time < other.time, tied)

    # -- messages --------------------------------------------------------------------------------

    def _latencies(self) -> None:
        """Require each message to arrive within its latency of some step that sent it."""
        for step in self.steps:
            if step.arc.edge.receives >= 0:
                ways = [way for _, _, way in self._copies(step)]
                self.solver.add(self.z3.Implies(step.taken, self.z3.Or(ways)))

    def _copies(self, step: PossibleStep) -> Iterator[tuple[int, float, Any]]:
        """Yield `(sender, copies, condition)` for each possible send of what `step` receives.

        `sender` is an index in `steps`, or -1 for a message in flight initially. `condition` says
        that it sent the message at a time that fits the latency.
        """
        z3, names, number = self.z3, self.closure.tables.names, step.arc.edge.receives
        envelope = self.closure.tables.envelopes.values[number]
        low, high, _ = self.terms.latency(names[envelope.source], names[envelope.target])
        for at, sender in enumerate(self.steps):
            sent = sender.arc.edge.sends.count(number)
            if not sent:
                continue
            way = [sender.taken, self.before(sender.at, step.at)]
            way.append(step.at.time - sender.at.time >= low)
            # A loop may be repeated later, so its latency has no upper bound.
            if high is not None and not sender.arc.is_loop:
                way.append(step.at.time - sender.at.time <= high)
            yield at, math.inf if sender.arc.is_loop else sent, z3.And(way)
        if number in self.closure.in_flight:
            way = [step.at.time >= low] if self.start.is_fresh else []
            if high is not None:
                way.append(step.at.time <= high)
            yield -1, self.closure.in_flight[number], z3.And(way)

    def pair_copies(self, envelope: int) -> bool:
        """Require each receipt of message number `envelope` to use a distinct sent copy.

        Returns whether that added constraints. Without this, two receipts may both use the later of
        two steps that sent one copy each.
        """
        copies_are_free = self.closure.tables.network.kind == "duplicating"
        if envelope in self._paired or envelope in self._received_once or copies_are_free:
            return False
        self.count_copies(envelope)
        self._paired.add(envelope)
        z3 = self.z3
        received: dict[int, list[Any]] = {}
        most: dict[int, float] = {}
        for number, step in enumerate(self.steps):
            if step.arc.edge.receives != envelope:
                continue
            ways = []
            for sender, sent, way in self._copies(step):
                is_it = z3.Bool(f"p{envelope}.{number}.{sender}")
                self.solver.add(z3.Implies(is_it, z3.And(step.taken, way)))
                received.setdefault(sender, []).append(z3.If(is_it, 1, 0))
                most[sender] = sent
                ways.append(is_it)
            self.solver.add(z3.Implies(step.taken, z3.Or(ways)))
        more = [
            z3.Sum(each) - int(most[at]) for at, each in received.items() if most[at] < math.inf
        ]
        copied = self.extra.get(envelope, z3.IntVal(0))
        self.solver.add(z3.Sum([z3.If(each > 0, each, 0) for each in more]) <= copied)
        return True

    # -- timers ----------------------------------------------------------------------------------

    def _timers(self, slot: int, steps: list[PossibleStep]) -> None:
        """Encode the due times of the timers of process `slot`, and that none is overdue."""
        z3, add = self.z3, self.solver.add
        name = self.closure.tables.names[slot]
        due: list[dict[str, tuple[Any, Any]]] = []
        for copy, vertex in enumerate(self.graphs[slot].vertex):
            labels = {e: f"{slot}.{copy} {e}" for e in _timers_of(self.closure, slot, vertex)}
            due.append({e: (z3.Real(f"due {at}"), z3.Real(f"by {at}")) for e, at in labels.items()})
            for _, latest in due[copy].values():
                add(z3.Implies(self.finals[slot][copy], self.end <= latest))
        self._first_timers(slot, due[0])
        for step, delays in zip(steps, self.delays[slot], strict=True):
            arc, choice = step.arc, step.arc.edge.choice
            fired = choice.what if choice.kind is Kind.FIRE else None
            if arc.is_loop:
                if delays or fired is not None:
                    raise NotTimedError(
                        f"{choice} changes only the timers of {name}; count such steps in a field"
                    )
                continue
            for timer, (earliest, latest) in due[arc.source].items():
                add(z3.Implies(step.taken, step.at.time <= latest))
                if timer == fired:
                    add(z3.Implies(step.taken, step.at.time >= earliest))
            if arc.target == RAISED:
                continue
            for timer, (earliest, latest) in due[arc.target].items():
                if timer in delays:
                    least, most, _ = self.terms.timer(name, timer, delays[timer])
                    rules = [earliest == step.at.time + least]
                    rules += [] if most is None else [latest == step.at.time + most]
                elif timer in due[arc.source]:
                    was = due[arc.source][timer]
                    rules = [earliest == was[0], latest == was[1]]
                else:
                    continue
                add(z3.Implies(step.taken, z3.And(rules)))

    def _first_timers(self, slot: int, due: dict[str, tuple[Any, Any]]) -> None:
        """Constrain the `due` times of the timers that are pending in the initial state."""
        name = self.closure.tables.names[slot]
        for timer, seconds in self.start.timers.get(name, {}).items():
            if seconds is None:
                continue
            earliest, latest = due[timer]
            least, most, _ = self.terms.timer(name, timer, seconds)
            # If the initial state is in mid-run, the timer may have been set long ago.
            self.solver.add(earliest == least if self.start.is_fresh else earliest <= least)
            if most is not None:
                self.solver.add(latest == most if self.start.is_fresh else latest <= most)

    # -- models ----------------------------------------------------------------------------------

    def _steps_of(self, model: Any) -> list[ModelStep]:
        moments = []
        for step in self.steps:
            if self.z3.is_true(model.eval(step.taken, model_completion=True)):
                time = Fraction(str(model.eval(step.at.time, model_completion=True)))
                order = model.eval(step.at.order, model_completion=True).as_long()
                moments.append((time, order, step.slot, step.arc.edge))
        moments.sort(key=lambda each: (*each[:3], str(each[3].choice)))
        return [
            ModelStep(float(rank), slot, edge) for rank, (_, _, slot, edge) in enumerate(moments)
        ]


def check_acyclic(closure: Closure) -> None:
    """Raise `NotTimedError` if a process can return to an earlier local state."""
    for graph in closure.graphs:
        component = components(graph)
        if len(set(component)) != len(component):
            raise NotTimedError(
                f"{graph.name} may return to an earlier local state; bound the repetitions with "
                "within=..."
            )


def check_no_timer_only_steps(closure: Closure) -> None:
    """Raise `NotTimedError` if a step only changes timers, because the graphs omit such steps."""
    tables = closure.tables
    sent = closure.envelopes()
    for slot, graph in enumerate(closure.graphs):
        mine = [each for each in sent if tables.envelopes.values[each].target == slot]
        for number, vertex in enumerate(graph.vertices):
            timers = _timers_of(closure, slot, number)
            if not timers:
                continue
            for effect in tables.own_effects(slot, vertex.state)[0]:
                if effect.state == vertex.state and not effect.own and not effect.sends:
                    raise NotTimedError(
                        f"{effect.choice} changes only the timers of {graph.name}; count such "
                        "steps in a field"
                    )
            for envelope in mine:
                if closure.copies_max and vertex.copies_received(envelope) >= closure.copies_max(
                    envelope
                ):
                    continue
                for _, timer in timers_reset_by(tables, slot, vertex.state, envelope):
                    of = tables.envelopes.values[envelope]
                    raise NotTimedError(
                        f"{of.text} resets timer {timer} of {graph.name} and changes nothing "
                        "else; count such steps in a field"
                    )


def _timers_of(closure: Closure, slot: int, vertex: int) -> tuple[str, ...]:
    process = closure.tables.processes[slot]
    value = _state(closure, slot, vertex)
    if isinstance(process, ScriptProcess):
        return tuple(script_delays(process, value))
    return value.timers  # type: ignore[no-any-return]


def _state(closure: Closure, slot: int, vertex: int) -> Any:
    return closure.tables.states[slot].values[closure.graphs[slot].vertices[vertex].state]


def _delays(closure: Closure, slot: int, edge: Edge) -> Delays:
    """Return the timers that step `edge` of process `slot` sets, with their ranges of seconds."""
    tables, process = closure.tables, closure.tables.processes[slot]
    if edge.target == RAISED or edge.choice.is_crash:
        return {}
    if isinstance(process, ScriptProcess):
        return script_delays(process, _state(closure, slot, edge.target))
    envelope = None if edge.receives < 0 else tables.envelopes.values[edge.receives]
    try:
        state = _state(closure, slot, edge.source)
        outcomes = process.run(state, event_of(process, state, edge.choice, envelope))
    except HappysimError as error:
        raise NotTimedError(str(error)) from None
    return delays_of(outcome_of(outcomes, edge.choice))
