"""Finds out which evidence a chosen bound lacks; `search/vacuity/facts.py` has the rule.

An attempt may take steps that no run can. So a fact is inside a bound only if a real run reaches it
without leaving the bound.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from functools import cache, cached_property
from typing import NamedTuple

from happysim.errors import HandlerRaised, ScheduleError
from happysim.model.choice import Choice
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.work import MEASURED_STEP
from happysim.search.state_sets.finite_fields import finite_size_above
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.run_sizes import Ceiling, RunSizes, exceeded
from happysim.search.state_sets.sizes import Quantity
from happysim.search.vacuity.facts import Lack, Rivalry, as_facts, lacks_of
from happysim.search.vacuity.reached import Path, Reached
from happysim.search.vacuity.rivalries import causes_of_last_step
from happysim.search.vacuity.sample import SAMPLE_WORK, sample
from happysim.spec.evidence_rule import Handler
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.spec.witness import is_companion
from happysim.worlds.world import World

Limits = Mapping[Quantity, int]
Fact = Handler | Property | Rivalry


class Need(NamedTuple):
    """The higher `limits` that admit a run to missing evidence; see also `is_essential`."""

    limits: Limits
    is_essential: bool


def is_essential(lack: Lack) -> bool:
    """Return whether `lack` is of anything but a timer or an action that never ran."""
    return not isinstance(lack.fact, Handler) or lack.fact.is_of_message


class BoundEvidence:
    """The facts that runs of `search` have reached, with the sizes along those runs.

    `reached` has the runs that the check makes anyway.

    Attributes:
        ceilings: The quantities that seem to stop growing.
        work: The work of its samples and replays.
    """

    def __init__(self, search: CheckedSearch, graph: LocalGraph, reached: Reached) -> None:
        self._search = search
        self._reached = reached
        self._run_sizes = RunSizes(graph)
        self.ceilings: dict[Quantity, Ceiling] = {}
        self.work = 0
        self._has_begun = False
        self._paths_measured = 0
        self._sizes: defaultdict[Fact, list[Limits]] = defaultdict(list)
        # By the name of a property: the handlers that lead to its witness.
        self._causes: dict[str, list[Handler]] = {}
        self._measured_rivalries: set[tuple[Rivalry, Path]] = set()
        self._sampled: list[tuple[Limits, int]] = []
        self._finite_sizes: dict[tuple[Quantity, int], int | None] = {}
        # Guided runs share most of their steps.
        self._steps: dict[tuple[object, Choice], World] = {}

    @cached_property
    def _scenario(self) -> Scenario:
        """The scenario with a cache of its own, so that no other search is changed."""
        return self._search.scenario.with_new_tables()

    def update(self) -> list[Property]:
        """Measure the new runs of the check, and return the new ones of `Reached.contested`."""
        reached = self._reached
        if not self._has_begun:
            self._has_begun = True
            work_before = reached.work
            sample(reached, self._scenario, self._search.properties, self._search.bounds.within)
            self.work += reached.work - work_before
            runs = [*filter(None, map(self._replayed, reached.varied_runs))]
            self.ceilings = self._run_sizes.ceilings(runs)
        new = reached.paths[self._paths_measured :]
        self._paths_measured = len(reached.paths)
        self._measure(new)
        self._measure_rivalries(reached)
        return [companion for companion in reached.contested if companion in dict(new)]

    def sample_within(
        self, limits: Limits, properties: Collection[Property], work: int = SAMPLE_WORK
    ) -> None:
        """Make runs within `limits`, to look for the evidence that `properties` lack."""
        missing = {lack.fact for prop in properties for lack in self.lacks(prop, limits)}
        if not missing or (limits, work) in self._sampled:
            return
        self._sampled.append((limits, work))
        companions = (*self._search.properties, *self._reached.contested)
        start = next(iter(self._scenario.worlds.values()))

        @cache
        def admits(slot: int, state: int) -> bool:
            return not exceeded(self._run_sizes.of_state(start, slot, state), limits)

        inside = Reached()
        if any(isinstance(fact, Rivalry) for fact in missing):
            inside.contests_of_runs = self._reached.contests_of_runs
        sample(
            inside,
            self._scenario,
            [companion for companion in companions if companion in missing],
            self._search.bounds.within,
            work=work,
            seed=len(self._sampled),
            admits=admits,
            until=missing,
        )
        self.work += inside.work
        self._reached.error = self._reached.error or inside.error
        self._measure(inside.paths)
        self._measure_rivalries(inside)

    def add_run(self, prop: Property, verdict: Verdict) -> None:
        """Record the run with which `verdict` has decided `prop`."""
        if isinstance(verdict, Holds | Broken) and verdict.schedule is not None:
            start = [*self._search.starts].index(verdict.start)
            self._measure([(prop, Path(start, verdict.schedule))])

    def _measure(self, paths: Iterable[tuple[Fact, Path]]) -> None:
        for fact, path in paths:
            if run := self._replayed(path):
                self._sizes[fact].append(self._run_sizes.largest(run))
                if isinstance(fact, Property) and is_companion(fact):
                    self._causes.setdefault(fact.name, causes_of_last_step(run, path.schedule))

    def _rivalries_of(self, prop: Property) -> list[Rivalry]:
        """Return the facts that would show a contest of `prop` in one run."""
        rivalries = []
        for owner, contest in self._reached.contests_of_runs:
            if owner.name != prop.name:
                continue
            if contest.is_won_in_turns:
                rivalries.append(Rivalry(contest))
                continue
            for handler in self._causes.get(prop.name, ()):
                rivalries += [Rivalry(handler), Rivalry(handler, is_of_senders=True)]
        return list(dict.fromkeys(rivalries))

    def _measure_rivalries(self, reached: Reached) -> None:
        """Measure the new runs of `reached` to the rivalries that some property needs."""
        owners = [prop for prop, _ in self._reached.contests_of_runs]
        wanted = {rivalry for prop in owners for rivalry in self._rivalries_of(prop)}
        for found in reached.rivalries:
            if found[0] in wanted and found not in self._measured_rivalries:
                self._measured_rivalries.add(found)
                self._measure([found])

    def _replayed(self, path: Path) -> list[World] | None:
        """Return the states of `path`, or None if it was a wrong guess; see `idle_ticks.py`."""
        run = [[*self._scenario.worlds.values()][path.start]]
        with self._scenario.tables.using_up(True):
            for choice in path.schedule:
                key = run[-1].numbers, choice
                if key not in self._steps:
                    self.work += MEASURED_STEP
                    try:
                        self._steps[key] = run[-1].step(choice)
                    except (ScheduleError, HandlerRaised):
                        return None
                run.append(self._steps[key])
        return run

    def is_inside(self, fact: Fact, limits: Limits) -> bool:
        """Return whether a known run reaches `fact` within `limits`."""
        return not all(exceeded(sizes, limits) for sizes in self._sizes.get(fact, ()))

    def lacks(self, prop: Property, limits: Limits) -> list[Lack]:
        """Return the evidence for `prop` that only runs beyond `limits` have reached."""
        inside = [fact for fact in self._sizes if self.is_inside(fact, limits)]
        lacks = lacks_of(prop, as_facts(inside), as_facts(self._sizes))
        for rivalry in self._rivalries_of(prop):
            if rivalry in self._sizes and rivalry not in inside:
                lacks.append(Lack(rivalry, rivalry.lack))
        return sorted(lacks, key=lambda lack: not is_essential(lack))

    def finite_sizes_above(self, limits: Limits) -> dict[Quantity, int]:
        """Return the sizes above `limits` at which quantities seem to stop growing in the runs."""
        sizes = {}
        for quantity, limit in limits.items():
            if (quantity, limit) not in self._finite_sizes:
                to_values = self._reached.values.runs_of((quantity.kind, quantity.path[0]))
                runs = [
                    *filter(None, map(self._replayed, [*self._reached.varied_runs, *to_values]))
                ]
                size = finite_size_above(limit, quantity, runs, self._run_sizes, self._search)
                self._finite_sizes[quantity, limit] = size
            if (size := self._finite_sizes[quantity, limit]) is not None:
                sizes[quantity] = size
        return sizes

    def needed(self, properties: Collection[Property], limits: Limits, work_max: float) -> Need:
        """Return the higher `limits` that admit the nearest run to evidence that they lack.

        A random run makes more grow than it must. So until its `work` is `work_max`, it looks for
        a run that needs no higher limit, or only one.
        """
        if self.work < work_max:
            self.sample_within(limits, properties)
        for quantity, size in self._nearest(properties, limits).limits.items():
            if self.work < work_max and len(self._nearest(properties, limits).limits) > 1:
                self.sample_within({**limits, quantity: size}, properties)
        return self._nearest(properties, limits)

    def _nearest(self, properties: Iterable[Property], limits: Limits) -> Need:
        lacks = [lack for prop in properties for lack in self.lacks(prop, limits)]
        essential = list(filter(is_essential, lacks))
        runs = (sizes for lack in essential or lacks for sizes in self._sizes[lack.fact])
        needs = (exceeded(sizes, limits) for sizes in runs)
        nearest = min(needs, key=lambda sizes: (len(sizes), sum(sizes.values())), default={})
        return Need(nearest, bool(essential))
