"""The runs that take turns for a liveness property or a monitor, with or without its graph."""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import cached_property
from typing import Any

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.model.note import info
from happysim.search.liveness.graph import ASKED, HOT
from happysim.search.liveness.probe_limit import ProbeLimit
from happysim.search.liveness.stuck_search import StuckSearch
from happysim.search.liveness.temporal_search import TemporalSearch
from happysim.search.runs import work as prices
from happysim.search.runs.side_jobs import SideJobs
from happysim.search.runs.walk import RandomStrategy
from happysim.search.turn_loop import TurnLoop, Turns, turn_of
from happysim.spec.policy import LivenessSearch
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import after_runs
from happysim.spec.verdict import Unknown
from happysim.spec.witness import in_runs

# With `guided()`, the work of the search for dead states for each step of a random run.
_WORK_PER_STEP = 200


class RandomLassos:
    """A `Sampler` of random runs that look for a fair cycle. Its unit of work is a step.

    The runs are counted in `search` too.
    """

    summary, outlook, notes = "", "", tuple[str, ...]()

    def __init__(self, search: TemporalSearch, policy: RandomStrategy) -> None:
        self.search = search
        self.policy = policy
        self.found = search.found
        self.runs = self.work = self.budget_work = 0

    def advance(self, work: int) -> Iterator[None]:
        """See `Sampler`. Steps beyond `work` are not charged to the next turn."""
        surcharges = self.search.tables.surcharges
        while self.work < work:
            charged = surcharges.total
            steps = self.search.random_run(self.policy, needs_proof=True)
            self.runs += 1
            self.work = min(work, self.work + steps + 1)
            self.budget_work += prices.BUDGET_LASSO_STEP * (steps + 1) + surcharges.total - charged
            yield


class DeadStateRuns:
    """The `Sampler` of a `StuckSearch` for the `guided()` `policy`. Its findings go to `search`."""

    outlook, notes = "", tuple[str, ...]()

    def __init__(self, search: TemporalSearch, policy: Any) -> None:
        self.search = search
        self.found = search.found
        # From now on, local states are not numbered in the order of the graph.
        search.tables.states_in_order = [range(len(each)) for each in search.tables.states]
        bounds = replace(search.bounds, history=search.history)
        limit = ProbeLimit(bounds.budget)
        self.stuck = StuckSearch(search.scenario, search.prop, bounds, policy.seed, limit)
        self.jobs = SideJobs(search, self.stuck.bounds, policy)

    @property
    def runs(self) -> int:
        """See `Sampler`."""
        return self.stuck.runs

    @property
    def budget_work(self) -> int:
        """See `Sampler`."""
        return prices.BUDGET_STUCK * self.stuck.work

    @property
    def summary(self) -> str:
        """See `Sampler`."""
        return self.stuck.summary

    def advance(self, work: int) -> Iterator[None]:
        """See `Sampler`."""
        stuck, search = self.stuck, self.search
        # After such a cycle the graph cannot show that the property holds, so it is worth less.
        while (stuck.work if search.has_untimely_cycle else stuck.worn_work) < work:
            if stuck.is_saturated:
                return
            for start, found in stuck.run_beside(self.jobs):
                search.note_finding(start, found)
            search.suspect(stuck.suspicion)
            search.marks_in_runs |= stuck.seen_marks
            yield


class TemporalTurns(TurnLoop):
    """The turns for the one property of `search`, as the strategy's `how` asks for them."""

    def __init__(self, search: TemporalSearch, how: LivenessSearch) -> None:
        super().__init__(search, search.progress)
        self.search = search
        self.how = how
        name = search.prop.name
        self.limitations = [info(f"{name} was searched {each}") for each in how.limitations]
        is_guided = how.monitors is not None and not search.tables.has_programs
        self.seeks_dead_states = is_guided and search.prop.is_of_liveness

    @cached_property
    def dead_states(self) -> DeadStateRuns:
        """The search for dead states. It joins the turns when it is first used."""
        runs = DeadStateRuns(self.search, self.how.monitors)
        self.cleanup.callback(runs.jobs.close)
        self.participants.append(runs)
        return runs

    @property
    def reported_runs(self) -> int:
        """The runs that a verdict lists. Of the search for dead states, it lists the timed ones."""
        runs = 0
        for participant in self.participants:
            if isinstance(participant, DeadStateRuns):
                runs += participant.stuck.probes
            else:
                runs += participant.runs
        return runs

    @contextmanager
    def searching(self) -> Iterator[None]:
        with self.search.setting_uses_up(), super().searching():
            yield

    def undecided(self) -> list[Property]:
        return [] if self.search.found else [self.search.prop]

    def announceable(self) -> list[Property]:
        return []  # The search ends with its first finding.

    def counts(self) -> Exploration:
        return self.search.exploration


class RunsOnly(TemporalTurns):
    """The turns of a random strategy: its runs, and with `guided()` the search for dead states."""

    def turns(self) -> Turns:
        done = self.search.exploration
        dead_states = self.dead_states if self.seeks_dead_states else None
        while self._has_runs_left():
            yield
            steps = self.search.random_run(self.how.runs, needs_proof=False)
            done.steps += steps
            done.depth = max(done.depth, steps + 1)
            done.worlds = done.steps + self.search.runs
            if dead_states is not None:
                runs = dead_states.advance(_WORK_PER_STEP * done.steps)
                yield from turn_of(runs, self.wants_runs)
            if done.worlds >= (self.bounds.max_worlds or math.inf):
                self.stop("worlds")

    @property
    def _timed_runs(self) -> int:
        """The runs of the search for dead states, if they count as runs of the strategy."""
        return self.runs if getattr(self.how.monitors, "counts_timed_runs", False) else 0

    def wants_runs(self) -> bool:
        return super().wants_runs() and self._timed_runs < self.how.runs.runs

    def _has_runs_left(self) -> bool:
        return self.wants_runs() and self.search.runs < self.how.runs.runs

    def conclude(self) -> Report:
        search = self.search
        stopped = search.exploration.stopped = "done" if search.found else self.stopped or "runs"
        result = f"no violation in {count_of(search.runs, 'random run')}"
        if self.participants:
            result += f" and {self.dead_states.summary}"
        runs = max(search.runs, self._timed_runs)
        search.note_size(runs, Unit.RUNS)
        verdict = Unknown(search.prop, reason=after_runs(result, stopped, runs=runs))
        marks = search.marks_in_runs if stopped == "runs" else ASKED | HOT
        warnings = search.never_waited(marks, in_runs(runs))
        return replace(search.conclude(verdict, *warnings, *self.limitations), runs=runs)
