"""Searches for a property that reads the time, by engines whose states have none.

Often the time only says when a condition is due, as in `world.now_seconds > 60 or is_safe(world)`.
So an engine that has declined such a property tries again with the property's clock stopped: once
at the start, and once long after it. That proves nothing. A violation is only a candidate, and
counts if the closest timed run violates the property at its real times, maybe after a wait.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace

from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.model.latency import NS_PER_S
from happysim.search.checked_search import CheckedSearch
from happysim.search.timing.plans import Follower, timed_like
from happysim.search.timing.searches import Search
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.witness import is_companion
from happysim.worlds.stopped_clock import clock_stopped_at

# After a candidate, a run waits for 1, 2, 4... seconds, which comes to about a year.
_WAITS = [NS_PER_S << doublings for doublings in range(26)]
_STOPPED_TIMES = 0, _WAITS[-1]
# After so many false candidates, a property is taken to need its real times.
_CANDIDATES_MAX = 8

Engine = Callable[[CheckedSearch], Search]


def with_stopped_clocks(plain: Search, engine: Engine) -> list[Search]:
    """Return the searches for the `time_readers` of `plain`. `engine` makes another like it."""
    return [StoppedClock(plain, engine, now) for now in _STOPPED_TIMES]


class StoppedClock(Search):
    """The search by `engine` for the `time_readers` of `plain`, which see the time `now`."""

    name = "a search that stopped the property's clock, and then given times"

    def __init__(self, plain: Search, engine: Engine, now: int) -> None:
        super().__init__(plain.search)
        self.share = plain.share / len(_STOPPED_TIMES)
        self._plain = plain
        self._engine = engine
        self._now = now
        self._inner: Search | None = None
        self._budget_work = 0
        self._false_candidates = Counter[Property]()
        self._tried = set[tuple[Property, str, tuple[Choice, ...]]]()

    @property
    def budget_work(self) -> int:
        """See `Search`."""
        return self._budget_work

    def can_check(self, properties: Sequence[Property]) -> bool:
        """See `Search`."""
        return bool(self._plain.time_readers and self._wanted(properties))

    def _wanted(self, properties: Sequence[Property]) -> list[Property]:
        readers = [prop for prop in properties if prop in self._plain.time_readers]
        return [
            prop
            for prop in readers
            if not (prop in self.declined or prop.is_of_liveness or is_companion(prop))
            if prop.sort is not Sort.NO_RAISE
        ]

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        wanted = self._wanted(properties)
        inner = self._inner_for(wanted)
        work = inner.work
        budget_work = inner.budget_work
        runs = inner.runs
        steps = inner.explored.steps
        with clock_stopped_at(self._now):
            inner.advance([*wanted, inner.search.properties[-1]])
        self.work += inner.work - work
        self._budget_work += inner.budget_work - budget_work
        self.runs += inner.runs - runs
        steps = self.explored.steps + inner.explored.steps - steps
        self.explored = replace(self.explored, worlds=steps, steps=steps)
        self.handlers |= inner.handlers
        self.share = inner.share / len(_STOPPED_TIMES)
        for prop, start, schedule in inner.new_hits():
            self._give_times(inner, prop, start, schedule)
        for prop in wanted:
            if prop in inner.proved or not inner.can_check([prop]):
                self.declined[prop] = ""

    def _inner_for(self, wanted: list[Property]) -> Search:
        """Return the engine's search, which starts again if another property has read the time."""
        if self._inner is None or not {*wanted} <= {*self._inner.search.properties}:
            search = self.search
            bounds = replace(search.bounds_left(), history=search.history or search.bounds.history)
            self._inner = self._engine(CheckedSearch(search.scenario, wanted, bounds))
        return self._inner

    def _give_times(
        self, inner: Search, found: Property, start: str, candidate: tuple[Choice, ...]
    ) -> None:
        """Add a hit if a timed run like `candidate` decides the property `found` of `inner`."""
        prop = self.search.properties[-1] if found.sort is Sort.NO_RAISE else found
        if (prop, start, candidate) in self._tried:
            self.declined[prop] = ""
            return
        self._tried.add((prop, start, candidate))
        rules = RunRules(RunKind.TIMED, self.search.bounds.within)
        follower = Follower(self.search.starts[start], prop, rules)
        schedule = timed_like(follower, candidate)
        if not schedule and self._now:
            end = (candidate[-1].at or 0) if candidate else 0
            waits = [Choice(Kind.WAIT, at=end + wait) for wait in _WAITS]
            schedule = timed_like(follower, [*candidate, *waits])
        if schedule:
            self._hits.append((prop, start, schedule))
            return
        inner.reject(found)
        self._false_candidates[prop] += 1
        if self._false_candidates[prop] >= _CANDIDATES_MAX:
            self.declined[prop] = ""

    def reject(self, prop: Property) -> None:
        """See `Search`."""
        self.declined[prop] = ""

    def declines(self, error: HappysimError, is_about_time: bool) -> bool:
        """See `Search`. A property may raise only because no run shows its state at that time."""
        inner = self._inner
        assert inner is not None
        asked = inner.search.properties
        if isinstance(error, PropertyError):
            asked = [error.of] if error.of in asked else asked
        elif not inner.declines(error, is_about_time):
            return False
        self.declined |= dict.fromkeys(asked, "")
        return True
