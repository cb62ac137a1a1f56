"""A breadth-first search that alternates with the solver.

A problem that is hard for the solver may have a shallow counterexample or few states, and one that
is too large to search may have a quick proof. So the two alternate with growing budgets, and
together take little longer than the faster one. Budgets are counted in states and in z3's resource
units, so that the result is the same on every machine.
"""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Any

from happysim.content.plain_text import count_of
from happysim.search.explore import explore
from happysim.search.schedule import follow_under, initial_world
from happysim.search.strategies.bfs import bfs
from happysim.smt.runs.answer import Answer
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import UNTIMED
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict, without_doubts

# The state budgets before and after the solver's first turn, and the overall limit, at which the
# search needs 600 MiB.
FEW_WORLDS, MANY_WORLDS, _WORLDS_MAX = 30_000, 1_000_000, 16_000_000


class BoundedSearch:
    """A breadth-first search for one property, repeated with more states until `deadline`.

    No run of at most `excluded` steps violates (or reaches) the property. `verdict` is set if the
    search visited every state without finding such a run.
    """

    def __init__(
        self, scenario: Scenario, prop: Property, bounds: Bounds, deadline: float, *, idle: bool
    ) -> None:
        self.scenario, self.prop = _without_bounds(scenario), prop
        self.bounds, self.deadline = bounds, deadline
        self.worlds = 0
        self.excluded = -1
        self.verdict: Verdict | None = None
        self._found: Answer | None = None
        # The search has finished, or is disabled.
        self._is_over = idle

    def find(self, worlds: int) -> Answer | None:
        """Search up to `worlds` states for the shortest run that violates or reaches the property.

        Returns None if it has found none. Raises `KeyboardInterrupt` if the search was interrupted:
        like z3, it catches Ctrl-C itself.
        """
        worlds = min(worlds, _WORLDS_MAX)
        seconds = self.deadline - time.perf_counter()
        if not self._is_over and worlds > self.worlds and seconds > 0:
            self.worlds = worlds
            self._search(worlds, seconds)
        return self._found

    def _search(self, worlds: int, seconds: float) -> None:
        limits: dict[str, Any] = {
            "within": self.bounds.within,
            "max_depth": self.bounds.max_depth,
            "max_worlds": worlds,
            "seconds": seconds,
            "beyond_bound": False,
        }
        # Every search reports whether a handler raises.
        checked = () if self.prop.sort is Sort.NO_RAISE else (self.prop,)
        report = explore(self.scenario, *checked, by=bfs(), past_exceptions=False, **limits)
        if report.stopped == "interrupt":
            raise KeyboardInterrupt
        verdicts = (each for prop, each in report.verdicts.items() if prop.sort is self.prop.sort)
        found = replace(without_doubts(next(verdicts)), of=self.prop)
        self._is_over = report.stopped != "worlds"
        # The deepest level, and the steps that lead to it, may be incomplete.
        self.excluded = report.depth - 2
        if isinstance(found, (Broken, Holds)) and found.schedule is not None:
            world = initial_world(self.scenario, found.start)
            run = follow_under(UNTIMED, world, found.schedule, self.prop)
            note = f"found by a search of {count_of(report.worlds, 'state')}, breadth-first"
            self._found = Answer(run, shortest=True, note=note, start=found.start)
            self._is_over = True
        elif not isinstance(found, Unknown):
            self.verdict = found


def _without_bounds(scenario: Scenario) -> Scenario:
    """Return a copy of `scenario` without its declared bounds, because the prover has its own."""

    def made(**arguments: Any) -> Any:
        return scenario.function(**arguments)

    made.__qualname__ = scenario.function.__qualname__
    return Scenario(made, scenario.arguments, scenario.loose, pasts=scenario.pasts)
