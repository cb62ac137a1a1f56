"""An episode: a series of guided runs with one archive, determined by the seed and its number."""

from __future__ import annotations

import gc
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from happysim.kernel.contract import Numbers
from happysim.kernel.switch import kernel
from happysim.model.choice import Choice
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.caps import Cap
from happysim.search.guided.checker import GuidedChecker, Novelty
from happysim.search.guided.flooding import FloodingRuns
from happysim.search.guided.model import PLAIN, STYLES, Model, Patience
from happysim.search.guided.new_kinds import NewKinds, Streak
from happysim.search.guided.redeliveries import RedeliveryRuns
from happysim.search.guided.runs import GuidedRuns
from happysim.search.liveness.monitor_state import MonitorState
from happysim.search.property_checker import PropertyChecker
from happysim.search.runs.walk import seed_words
from happysim.search.runs.work import CHECK, GUIDED_CALL, GUIDED_STEP, SECOND, call_work
from happysim.search.schedule import follow_under
from happysim.search.stages.coverage import handlers_run
from happysim.search.vacuity.observed_runs import ObservedRuns, is_observed
from happysim.search.vacuity.reached import Path, Reached, Recorder
from happysim.spec import gate
from happysim.spec.convergence.answers import Answers
from happysim.spec.evidence import Seen
from happysim.spec.property import Property
from happysim.spec.run_rules import UNTIMED
from happysim.spec.scenario import Bounds, Scenario

# An episode ends after this many handler calls and evaluations, each of which takes about 1.5 KiB,
# or after this many steps. Starting a new archive also escapes from one that began badly.
_FACTS_MAX, _STEPS_MAX = 140_000, 4_000_000
# Grown states take more memory, so a starved episode also ends once it has read this many values.
_VALUES_MAX = 2_000_000
# A flooding episode ends after its number times this much work. Its runs are independent, and
# find a bug soon or not at all.
_FLOODING_WORK = SECOND // 2
# Steps beyond this many for each handler call are stale: they seldom reach a new local state.
_STEPS_PER_CALL = 8
# One in this many episodes takes every tick, and tells clock readings apart.
_EXACT_EVERY = 4
# Runs are starved if their local states are on average this many times as large as the largest
# initial one. Consensus protocols, whose writes take many steps, mostly stay below that.
_STARVED_GROWTH = 3
# An initial state counts as at least this many values, because a call's overhead outweighs fewer.
_INITIAL_SIZE_MIN = 16
# They must also have read this many values, which takes about half a second. Most bugs need less,
# and the first runs vary widely.
_STARVED_VALUES = 100_000
_NO_LIMIT = 1 << 62


class Limits(NamedTuple):
    """Limits on guided runs: their total steps, their number, and a streak with no new state."""

    steps: int = _NO_LIMIT
    runs: int = _NO_LIMIT
    quiet_runs: int = _NO_LIMIT


class Hit(NamedTuple):
    """A run that violated or reached a property: its initial state and its steps.

    It `is_guess` if the episode has skipped ticks; see `idle_ticks.py`.
    """

    start: int
    schedule: tuple[Choice, ...]
    is_guess: bool


class Run(NamedTuple):
    """What one guided run adds to a `Tally`, and its new `hits`, each with its property's index.

    `quiet_runs` and `streak` are None for a flooding or a capped run, which cannot say that nothing
    is new.
    """

    steps: int
    stale_steps: int
    work: int
    depth: int
    quiet_runs: int | None
    hits: tuple[tuple[int, Hit], ...]
    seen: Seen | None = None
    # What the budget counts beside `work`; see `worlds/tables/surcharges.py`.
    surcharge: int = 0
    # The total size of the local states on which it called handlers.
    values_read: int = 0
    answers: Answers | None = None
    streak: Streak | None = None


@dataclass
class Tally:
    """The totals of some guided runs. `work` estimates their cost; see `search/runs/work.py`.

    `quiet_runs` is the number of runs in a row that found nothing new, in the last run's episode.
    `streak` is that of the longest episode, because each one first finds the known states again.
    """

    runs: int = 0
    steps: int = 0
    stale_steps: int = 0
    work: int = 0
    depth: int = 0
    quiet_runs: int = 0
    surcharge: int = 0
    streak: Streak = field(default_factory=Streak)

    def add(self, run: Run) -> None:
        """Count `run`."""
        self.runs += 1
        self.steps += run.steps
        self.stale_steps += run.stale_steps
        self.work += run.work
        self.surcharge += run.surcharge
        self.depth = max(self.depth, run.depth)
        self.quiet_runs = self.quiet_runs if run.quiet_runs is None else run.quiet_runs
        if run.streak is not None and run.streak.runs > self.streak.runs:
            self.streak = run.streak

    def has_reached(self, limits: Limits) -> bool:
        """Return whether these runs have used up one of the `limits`."""
        steps, runs, quiet_runs = limits
        return self.steps >= steps or self.runs >= runs or self.quiet_runs >= quiet_runs


@dataclass
class Result:
    """The counts and findings of a series of guided runs. `hits` is keyed by property index."""

    tally: Tally = field(default_factory=Tally)
    hits: dict[int, Hit] = field(default_factory=dict)


class Episode:
    """A series of guided runs for `search` that share one archive of states to restart from.

    `property_checker` must not be in use elsewhere. The episode ends early after `work_max`. Its
    runs are recorded in `reached`.
    """

    def __init__(
        self,
        search: CheckedSearch,
        property_checker: PropertyChecker,
        plan: Plan,
        number: int,
        limits: Limits,
        style: int = PLAIN,
        reached: Reached | None = None,
    ) -> None:
        first = next(iter(search.starts.values()))
        self._recorder = None if reached is None else Recorder(reached, first)
        self.search, self.result, self.limits = search, Result(), limits
        self.is_over, self._observed = False, ObservedRuns.of(search)
        native, stream = getattr(kernel(), "GuidedRuns", None), f"episode {number}"
        with search.setting_uses_up():
            starts = list(search.starts.values())
            checker = GuidedChecker(property_checker, plan.novelty, plan.monitors, self._recorder)
            cap = None if plan.growth is None else Cap(starts, plan.growth)
            self.model = Model(
                starts, checker, search.needs_all_steps, plan.patience, style, cap, plan.admits
            )
            if plan.may_guess and number % _EXACT_EVERY < _EXACT_EVERY - 1:
                self.model.ignore_clocks()
            setup = self.model.setup
            self._new_kinds = NewKinds(self.model.values, setup.has_crashes)
            self.model.new_kinds = self._new_kinds
            kind: type[GuidedRuns] = GuidedRuns
            if setup.redelivers:
                kind = RedeliveryRuns
            elif setup.floods:
                kind = FloodingRuns
            self.runs: GuidedRuns = (
                native(self.model, seed_words(plan.seed), stream)
                if native
                else kind(self.model, plan.seed, stream)
            )
        self.work_max = _FLOODING_WORK * number if setup.floods else _NO_LIMIT
        self._counts, self._call_work = self.runs.counts(), int(GUIDED_CALL * call_work(search))
        self._initial_size = max(
            search.tables.surcharges.state_size(slot, world.state_number(slot))
            for world in starts
            for slot in range(setup.slots)
        )

    @property
    def start(self) -> int:
        """The index of the last run's initial state among those of the search."""
        return self.model.start_indexes[self.runs.start()]

    @property
    def is_starved(self) -> bool:
        """Whether the runs have spent most of their time on fields that have grown large."""
        _, calls, _, _ = self._counts
        ordinary = max(self._initial_size, _INITIAL_SIZE_MIN) * calls
        return self.model.values_read > max(_STARVED_GROWTH * ordinary, _STARVED_VALUES)

    def run(self) -> Run | None:
        """Make the next run, and return its counts, or None if there is none to make."""
        tally, tables = self.result.tally, self.search.tables
        charged = tables.surcharges.total
        evaluations = tables.surcharges.evaluations
        values_read = self.model.values_read
        # `setting_uses_up`, inlined because most runs are only a few steps long.
        uses_up, tables.uses_up = tables.uses_up, self.search.uses_up
        try:
            depth = self.runs.run(self.limits.steps)
            for prop in self.model.checker.last_divergences():
                self._note_divergence(prop)
        finally:
            tables.uses_up = uses_up
        if depth < 0:
            self.is_over = True
            return None
        before, now = self._counts, self.runs.counts()
        steps, calls, checks, _ = self._counts = now
        calls += self.model.idle_ticks.calls if self.model.idle_ticks else 0
        quiet_runs = tally.quiet_runs + 1 if now[1:] == before[1:] else 0
        streak = self._new_kinds.end_run(now[3] - before[3])
        tables.surcharges.add_checks(checks - before[2], evaluations)
        run = Run(
            steps - tally.steps,
            max(0, steps - _STEPS_PER_CALL * calls - tally.stale_steps),
            GUIDED_STEP * steps + self._call_work * calls + CHECK * checks - tally.work,
            depth,
            None if self.model.setup.floods else quiet_runs,
            self._new_hits() if len(self.model.found) > len(self.result.hits) else (),
            self._seen(),
            tables.surcharges.total - charged,
            self.model.values_read - values_read,
            self.model.checker.convergence.new_answers(),
            None if self.model.setup.floods else streak,
        )
        tally.add(run)
        if self._recorder is not None:
            self._recorder.add_run(self.runs.steps(), self._path_of, run.work)
        is_full = calls + checks >= _FACTS_MAX or steps >= _STEPS_MAX or tally.work > self.work_max
        is_done = bool(self.result.hits) and self.model.is_done
        is_large = self.model.values_read >= _VALUES_MAX and self.is_starved
        self.is_over = is_done or is_full or is_large or tally.has_reached(self.limits)
        return run

    def _path_of(self, steps: Sequence[int]) -> Path:
        return Path(self.start, self.model.schedule(steps))

    def _note_divergence(self, prop: Property) -> None:
        """Record the last run for `prop`, unless it has turned back from the state that failed."""
        model = self.model
        start = self.start
        schedule = model.schedule(self.runs.steps())
        run = follow_under(UNTIMED, model.starts[start], schedule, prop, skip_missing=True)
        if run.wrong is not None:
            model.checker.property_checker.add_findings(0, {prop: run.wrong})
            model.found[prop] = start, run.schedule

    def _seen(self) -> Seen | None:
        if self._observed is None or not is_observed(self.result.tally.runs):
            return None
        steps = [*map(self.model.steps.__getitem__, self.runs.steps())]
        return self._observed.after(self.model.starts[self.start], steps)

    def _new_hits(self) -> tuple[tuple[int, Hit], ...]:
        hits = tuple(
            (index, Hit(*self.model.found[prop], bool(self.model.repeats)))
            for index, prop in enumerate(self.model.checker.property_checker.properties)
            if prop in self.model.found and index not in self.result.hits
        )
        self.result.hits.update(hits)
        return hits

    def audit(self) -> dict[str, bool]:
        """Return whether each handler has run. Raise if one of them, or a property, kept state."""
        gate.audit(self.search.scenario, self.search.tables, [self.model.checker.property_checker])
        return handlers_run(self.search.tables)


@dataclass(frozen=True)
class Plan:
    """The inputs that determine all runs of a guided search. It can be sent to workers.

    Each episode (series of runs) has its own cache of states and steps, which is freed with it,
    unless `shares_tables`. `monitors` is as for `GuidedChecker`. With `may_guess`, the caller
    replays each `Hit` before it trusts it. If `growth` is given, the runs have that `Cap`. If
    `admits` is given, a process enters only local states for which `admits(slot, state)` is true.
    """

    scenario: Scenario
    properties: Sequence[Property]
    bounds: Bounds
    seed: int
    novelty: Novelty | None
    shares_tables: bool
    patience: Patience | None = None
    monitors: Mapping[Numbers, MonitorState] = field(default_factory=dict)
    may_guess: bool = False
    growth: int | None = None
    admits: Callable[[int, int], bool] | None = None

    def episode(self, number: int, limits: Limits) -> Episode:
        """Return the episode (series of guided runs) with this `number`, before its first run.

        Episodes have each of `STYLES` in turn.
        """
        if number > 2:  # An episode has ended. Its tables are cyclic, and collections are rare.
            gc.collect()
        scenario = self.scenario if self.shares_tables else self.scenario.with_new_tables()
        search = CheckedSearch(scenario, self.properties, self.bounds)
        return Episode(search, search.checker, self, number, limits, number % len(STYLES))
