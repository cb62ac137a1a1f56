"""Finds a margin with a search over zones, for runs that `timed_encoding.py` cannot encode.

The search allows every value of the parameter that beats the best threshold so far. A linear
program gives the exact threshold of each path that violates the property, and a better one starts
the search over. The threshold is proved once a search ends without a violation.

Each timer and message takes its own value of the parameter and of its clock's rate. If that alone
lets a path violate the property, a range is halved, and both halves are searched.
"""

from __future__ import annotations

import time
from collections import deque
from dataclasses import replace
from fractions import Fraction
from functools import cache
from math import inf, lcm
from typing import Any

from happysim.errors import NoClock, ProtocolError
from happysim.model.declared import Declared
from happysim.model.latency import NS_PER_S
from happysim.model.timing import Timing, exact
from happysim.search.zones.checks import Checks
from happysim.search.zones.graph import Counts, ZoneGraph
from happysim.search.zones.limits import EARLIER, LATER, Delay, Latency, Limits, Range, Span
from happysim.search.zones.steps import Steps
from happysim.search.zones.times import Constraints, constraints_of, drifting_nodes
from happysim.smt.errors import TooLargeError
from happysim.smt.solver import Effort
from happysim.smt.timed.timed_encoding import NotTimedError
from happysim.smt.timed.timing_terms import Parameter, TimingTerms, delay_of
from happysim.spec import gate
from happysim.spec.determinism.hidden_state import record_hidden_state
from happysim.spec.property import Property, no_handler_raises
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Broken
from happysim.step.crash_points import ANYTHING
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# An open bound is closed this much further in, relative to its denominator. To tell the two apart,
# a run would have to last about that many times longer than the grid of the other bounds.
_TINY = Fraction(1, 2**128)
# The most searches for one threshold, and the most paths that each tries.
_SEARCHES, _PATHS = 64, 8
# The range of the parameter under the key "", and that of each node's second. None is unbounded.
_Box = dict[str, tuple[Fraction, Any]]


def extreme(
    z3: Any, rules: list[Any], value: Any, safe: str, seconds: float
) -> Fraction | float | None:
    """Return the least `value` under `rules`, or with `safe="above"` the greatest, or else None."""
    optimize = z3.Optimize()
    optimize.add(*rules)
    goal = (optimize.minimize if safe == "below" else optimize.maximize)(value)
    found = Effort().check(optimize, seconds)
    if isinstance(found, str):
        raise NotTimedError(found)
    if not found:
        return None
    text = str(goal.value())
    # Only the drift has a strict bound, which is the end of its range.
    return inf if "oo" in text or "epsilon" in text else Fraction(text)


class _ExactLimits(Limits):
    """The durations for all values in `box`, in a unit so small that none is rounded."""

    def __init__(self, declared: Declared, parameter: Parameter, box: _Box) -> None:
        super().__init__(declared, box)
        self.timing, self.parameter = declared.timing or Timing(), parameter
        given = self.timing.latency, *self.timing.links.values(), *self.timing.timers.values()
        ends = [exact(e, "") for each in (*given, *box.values()) for e in each if e is not None]
        self.unit = NS_PER_S * lcm(*(each.denominator for each in ends)) ** 2 * _TINY.denominator

    def _ticks(self, seconds: Fraction | None, rate: Fraction | int = 1) -> float:
        return inf if seconds is None else int(seconds * rate * self.unit)

    def _is_open(self, source: str, target: str) -> bool:
        return self.parameter.kind == "latency" and (source, target) not in self.timing.links

    def __missing__(self, span: Span) -> Range:
        if isinstance(span, Latency) and span.end == "last" and self._is_open(*span[:2]):
            return self._ticks(self.rates[""][0]), self._ticks(self.rates[""][1])
        return super().__missing__(span)

    def ends(self, source: str, target: str) -> tuple[bool, bool]:
        has_first, has_last = super().ends(source, target)
        return has_first, has_last or self._is_open(source, target)

    def latency(self, source: str, target: str) -> Range:
        low, high = self.timing.latency_of(source, target)
        return self._ticks(low), self._ticks(
            self.rates[""][1] if self._is_open(source, target) else high
        )

    def pause(self) -> float:
        return self._ticks(Fraction(self.declared.pause_max_ns, NS_PER_S))

    def delay(self, span: Delay) -> Range:
        low, high = delay_of(self.timing, span.timer, (span.low, span.high))
        if self.parameter.covers(span.timer, self.timing):
            low, high = self.rates[""]
        least, most = self.rates.get(span.node, (1, 1))
        return self._ticks(low, least), self._ticks(high, most)


class ZoneMargin:
    """Finds the `best` threshold of `parameter` for `prop`, with its untimed counterexample."""

    def __init__(
        self, z3: Any, prop: Property, parameter: Parameter, safe: str, declared: Declared
    ) -> None:
        self.z3, self.prop, self.parameter, self.safe = z3, prop, parameter, safe
        self.declared, self.timing = declared, declared.timing or Timing()
        self.scenario = prop.scenario.afresh()
        self.nodes = [*next(iter(self.scenario.worlds.values())).node_classes]
        self.least = exact(self.timing.latency[0] if parameter.kind == "latency" else 0, "")
        self.best: tuple[Fraction | float, Broken] | None = None
        # Those of its last search.
        self._checks: Checks | None = None

    def run(self, bounds: Bounds, states_max: int, deadline: float) -> bool:
        """Improve `best` until it is proved. Return whether `bounds.within` excluded a state."""
        self.counts, self.states_max, self.deadline = Counts(), states_max, deadline
        if bounds.within is not None:
            bounds = replace(bounds, constrained=frozenset({ANYTHING}))
        while not self.best or self.best[0] != (self.least if self.safe == "below" else inf):
            try:
                if self._is_proved(bounds):
                    break
            except IgnoredNotUsedUp:
                bounds = replace(bounds, all_crashes=True)
            except HistoryNotKept:
                bounds = replace(bounds, history=True)
            except NoClock:
                raise NotTimedError("a handler reads the clock") from None
            except ProtocolError as error:
                raise NotTimedError(f"a handler fails: {error}") from None
        return self.counts.was_cut

    def covered(self) -> gate.Covered:
        """Return what `run` has covered."""
        assert self._checks is not None
        return gate.Covered(
            scenario=self.scenario,
            tables=self._checks.tables,
            evaluators=self._checks.evaluators,
            has_start=self.counts.states > 0,
            has_raised=False,  # `run` does not return in that case.
        )

    def _whole(self) -> _Box:
        """Return the values that would beat `best`, and the rates that they allow."""
        kind, low, high = self.parameter.kind, self.least, None
        edge = Fraction(self.best[0]) if self.best else Fraction(1) if kind == "drift" else None
        if edge is not None and (self.safe == "below" or kind == "drift"):
            high = edge - _TINY / edge.denominator
        elif edge is not None:
            low = edge + _TINY / edge.denominator
        box: _Box = {"": (low, high)}
        for name in self.nodes:
            is_open = kind == "drift" and name not in self.timing.drifts
            drift = box[""][1] if is_open else self.timing.drift_of(name)
            box[name] = 1 - drift, 1 + drift
        return box

    def _is_proved(self, bounds: Bounds) -> bool:
        """Return True if nothing beats `best`, and False once it is improved."""
        raises = no_handler_raises(self.scenario)
        checks = self._checks = Checks(self.scenario, [self.prop, raises], bounds, self.declared)
        record_hidden_state(self.scenario, checks.tables, [self.prop])
        boxes, best, has_raised = deque([self._whole()]), self.best, False
        self.counts.was_cut = False
        for _ in range(_SEARCHES):
            box, paths = boxes.popleft(), list[Constraints]()
            limits = _ExactLimits(self.declared, self.parameter, box)
            graph = ZoneGraph(
                Steps(checks.tables, limits, checks.sees_messages), checks, self.counts
            )
            for violations in graph.explore():
                if checks.declined or self.counts.states > self.states_max:
                    raise TooLargeError(checks.declined.get(self.prop, "there are too many states"))
                if time.perf_counter() > self.deadline:
                    raise TooLargeError("the time ran out")
                for prop, reason, visit in violations:
                    has_raised |= prop is raises
                    if prop is self.prop:
                        paths.append(constraints_of(visit.path()))
                        broken = Broken(
                            prop,
                            reason=reason,
                            start=visit.start,
                            within=bounds.within,
                            run_kind=RunKind.UNTIMED,
                        )
                        self._try(paths[-1], broken)
                if self.best is not best:
                    return False
                if len(paths) >= _PATHS:
                    break
            boxes += self._halves(box, paths[0]) if paths else ()
            if not boxes and has_raised:
                raise NotTimedError("a handler may raise, so its steps are unknown")
            if not boxes:
                return True
        raise NotTimedError("it may be violated if clocks or delays vary within a run")

    def _halves(self, box: _Box, path: Constraints) -> list[_Box]:
        def width(name: str) -> Fraction:
            low, high = box[name]
            return Fraction(1) if high is None else (high - low) / (high or 1)

        names = drifting_nodes(path, {name: box[name] for name in self.nodes})
        name = max(
            [*names, ""] if self.parameter.kind != "drift" or not names else names, key=width
        )
        low, high = box[name]
        middle = 2 * low + 1 if high is None else (low + high) / 2
        return [{**box, name: (low, middle)}, {**box, name: (middle, high)}]

    def _try(self, path: Constraints, broken: Broken) -> None:
        """Make the exact threshold of `path` the best, if it is better."""
        z3, terms = self.z3, TimingTerms(self.z3, self.nodes, self.timing, self.parameter)
        tick, point = z3.Real("tick"), cache(lambda number: z3.Real(f"t{number}"))
        rules = [point(i) - point(j) <= most * tick for i, j, most in path.bounds]
        for i, j, span in path.spans:
            low, high = self._range(terms, span)
            rules += [] if low is None else [point(i) - point(j) >= low]
            rules += [] if high is None else [point(i) - point(j) <= high]
        rules += [terms.open >= terms.number(self.least), *(rule for rule, _ in terms.rules)]
        seconds, sign = self.deadline - time.perf_counter(), 1 if self.safe == "below" else -1
        # A strict bound is a tick away. The threshold is the limit for ever smaller ticks.
        if not extreme(z3, [*rules, tick >= 0, tick <= 1], tick, "above", seconds):
            return
        value = extreme(z3, [*rules, tick == 0], terms.open, self.safe, seconds)
        if value is not None and (self.best is None or sign * value < sign * self.best[0]):
            delays = [span for _, _, span in path.spans if isinstance(span, Delay)]
            for node in filter(self.timing.drift_of, self.nodes):
                timers = [each.timer for each in delays if each.node == node]
                if self.parameter.timers_beside(timers, self.timing):
                    raise NotTimedError(f"{node} has other timers on a clock that drifts")
            self.best = value, replace(broken, schedule=tuple(each for each, _ in path.steps))

    def _range(self, terms: TimingTerms, span: Span) -> tuple[Any, Any]:
        if isinstance(span, Delay):
            return terms.timer(span.node, span.timer, (span.low, span.high))[:2]
        if isinstance(span, Latency):
            low, high, _ = terms.latency(span.source, span.target)
            return {"first": (low, None), "last": (high, high), "by": (None, high)}[span.end]
        longest = terms.number(Fraction(self.declared.pause_max_ns, NS_PER_S))
        return {LATER: (0, None), EARLIER: (None, 0)}.get(span, (0, longest))
