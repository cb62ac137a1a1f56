"""An episode: a series of guided runs with one archive, determined by the seed and its number."""

from __future__ import annotations

import gc
import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from happysim.kernel.switch import kernel
from happysim.model.choice import Choice
from happysim.sandbox.watchdog import budget_left
from happysim.search.checked_search import CheckedSearch
from happysim.search.coverage import handlers_run
from happysim.search.guided.bursts import GuidedRuns
from happysim.search.guided.checker import GuidedChecker, Novelty
from happysim.search.guided.model import Model, Patience
from happysim.search.property_checker import PropertyChecker
from happysim.search.runs.walk import seed_words
from happysim.spec.determinism.hidden_state import check_hidden_state
from happysim.spec.property import Property
from happysim.spec.scenario import Bounds, Scenario
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# An episode ends after this many handler calls and evaluations, each of which takes about 1.5 KiB,
# or after this many steps. Starting a new archive also escapes from one that began badly.
_FACTS_MAX, _STEPS_MAX = 140_000, 4_000_000
# The work of a handler call and of an evaluation; that of a step is 1.
_CALL, _CHECK = 4, 2
# Steps beyond `_STEPS_PER_CALL` for each handler call count as `_STALE_STEP` units of work. They
# are cheap, but they suggest that an exhaustive search will end, so it should get the time.
_STEPS_PER_CALL, _STALE_STEP = 12, 256
_NO_LIMIT = 1 << 62


class Limits(NamedTuple):
    """Limits on guided runs: their total steps, their number, and a streak with no new state."""

    steps: int = _NO_LIMIT
    runs: int = _NO_LIMIT
    quiet_runs: int = _NO_LIMIT


@dataclass
class Tally:
    """The totals of some guided runs. The last `quiet_runs` of them archived no new state.

    `work` estimates their cost, in the units of `Sampler.advance`.
    """

    runs: int = 0
    steps: int = 0
    work: int = 0
    depth: int = 0
    quiet_runs: int = 0

    def __add__(self, later: Tally) -> Tally:
        return Tally(
            self.runs + later.runs,
            self.steps + later.steps,
            self.work + later.work,
            max(self.depth, later.depth),
            later.quiet_runs if later.runs else self.quiet_runs,
        )


class Hit(NamedTuple):
    """A run that violated or reached a property: its number, its initial state and its steps."""

    run: int
    start: int
    schedule: tuple[Choice, ...]
    reason: str


@dataclass
class Result:
    """The counts and findings of a series of guided runs. `hits` is keyed by property index.

    If `restart` is set, the caller raises that exception to restart the whole search.
    """

    limits: Limits
    tally: Tally = field(default_factory=Tally)
    hits: dict[int, Hit] = field(default_factory=dict)
    handlers: dict[str, bool] = field(default_factory=dict, compare=False)
    is_cut_short: bool = False
    restart: type[BaseException] | None = None

    def agrees_with(self, other: Result) -> bool:
        """Return whether this result and `other` can come from the same series of runs."""
        is_comparable = self.limits == other.limits and not (
            self.is_cut_short or other.is_cut_short
        )
        return self == other or not is_comparable


class Episode:
    """A series of guided runs for `search` that share one archive of states to restart from.

    `property_checker` must not be in use elsewhere.
    """

    def __init__(
        self,
        search: CheckedSearch,
        property_checker: PropertyChecker,
        plan: Plan,
        number: int,
        limits: Limits,
    ) -> None:
        self.search, self.result = search, Result(limits)
        self.is_over = False
        native, stream = getattr(kernel(), "GuidedRuns", None), f"episode {number}"
        with search.setting_uses_up():
            starts = list(search.starts.values())
            checker = GuidedChecker(property_checker, plan.novelty)
            self.model = Model(starts, checker, search.needs_all_steps, plan.patience)
            self.runs: GuidedRuns = (
                native(self.model, seed_words(plan.seed), stream)
                if native
                else GuidedRuns(self.model, plan.seed, stream)
            )
        self._counts = self.runs.counts()

    def run(self) -> None:
        """Make the next run."""
        tally, limits = self.result.tally, self.result.limits
        with self.search.setting_uses_up():
            depth = self.runs.run(limits.steps)
        if depth < 0:
            self.is_over = True
            return
        before, now = self._counts, self.runs.counts()
        steps, calls, checks, _ = self._counts = now
        stale = max(0, steps - _STEPS_PER_CALL * calls)
        tally.work = max(tally.work, steps + _STALE_STEP * stale + _CALL * calls + _CHECK * checks)
        tally.runs, tally.steps, tally.depth = tally.runs + 1, steps, max(tally.depth, depth)
        tally.quiet_runs = tally.quiet_runs + 1 if now[1:] == before[1:] else 0
        if len(self.model.found) > len(self.result.hits):
            self._note_hits()
        self.is_over = (
            self.model.is_done
            or calls + checks >= _FACTS_MAX
            or tally.steps >= min(_STEPS_MAX, limits.steps)
            or tally.runs >= limits.runs
            or tally.quiet_runs >= limits.quiet_runs
        )

    def _note_hits(self) -> None:
        property_checker = self.model.checker.property_checker
        for index, prop in enumerate(property_checker.properties):
            if prop in self.model.found and index not in self.result.hits:
                run, reason = self.result.tally.runs, property_checker.findings[prop].reason
                self.result.hits[index] = Hit(run, *self.model.found[prop], reason)

    def finish(self, deadline: float, tick: Callable[[Tally], None]) -> Result:
        """Make runs until this series ends or `time.perf_counter()` reaches `deadline`.

        Call `tick` with the totals after each run, and return the result.
        """
        while not self.is_over and time.perf_counter() < deadline:
            self.run()
            tick(self.result.tally)
        self.result.is_cut_short = not self.is_over
        return self.audited()

    def audited(self) -> Result:
        """Return the runs' result, or raise if a handler or a property kept state between calls."""
        check_hidden_state(self.search.scenario, self.search.tables)
        self.model.checker.property_checker.check_stateless()
        self.result.handlers = handlers_run(self.search.tables)
        return self.result


@dataclass(frozen=True)
class Plan:
    """The inputs that determine all runs of a guided search. It can be sent to workers.

    Each episode (series of runs) has its own cache of states and steps, which is freed with it,
    unless `shares_tables`.
    """

    scenario: Scenario
    properties: Sequence[Property]
    bounds: Bounds
    seed: int
    novelty: Novelty | None
    shares_tables: bool
    patience: Patience | None = None

    def episode(self, number: int, limits: Limits) -> Episode:
        """Return the episode (series of guided runs) with this `number`, before its first run."""
        # Tables are cyclic, and collections are rare during a search.
        gc.collect()
        scenario = self.scenario if self.shares_tables else self.scenario.with_new_tables()
        search = CheckedSearch(scenario, self.properties, self.bounds)
        return Episode(search, search.checker, self, number, limits)

    def result(self, first: int, limits: Limits, offset: int) -> Result:
        """Make the runs of the episode `first + offset` in the time that the watchdog has left."""
        seconds = budget_left().seconds
        deadline = math.inf if seconds is None else time.perf_counter() + seconds
        return guarded(
            lambda: self.episode(first + offset, limits).finish(deadline, ignore), limits
        )


def guarded(make: Callable[[], Result], limits: Limits) -> Result:
    """Return `make()`, or a `Result` with `restart` set if it raised to restart the search.

    A worker can then send that request back like any other result.
    """
    try:
        return make()
    except (HistoryNotKept, IgnoredNotUsedUp) as error:
        return Result(limits, restart=type(error))


def ignore(_: Any) -> None:
    """Do nothing."""
