"""Finds out which evidence a chosen bound lacks; `search/vacuity/facts.py` has the rule.

An attempt may take steps that no run can. So a fact is inside a bound only if a real run reaches it
without leaving the bound.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.run_sizes import Ceiling, RunSizes, exceeded
from happysim.search.state_sets.sizes import Quantity
from happysim.search.vacuity.facts import Lack, lacks_of
from happysim.search.vacuity.probe import Probe
from happysim.spec.evidence_rule import Facts, Handler
from happysim.spec.property import Property
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.spec.witness import is_companion
from happysim.worlds.world import World

Limits = Mapping[Quantity, int]


class Need(NamedTuple):
    """The higher `limits` that admit a run to missing evidence; see also `is_essential`."""

    limits: Limits
    is_essential: bool


def is_essential(lack: Lack) -> bool:
    """Return whether `lack` is of a witness or a message, and not of a timer or an action."""
    return not isinstance(lack.fact, Handler) or lack.fact.is_of_message


class BoundEvidence:
    """The facts that runs of `search` have reached, with the sizes along those runs.

    Attributes:
        ceilings: The quantities that seem to stop growing.
        work: The work of its own runs.
    """

    def __init__(self, search: CheckedSearch, graph: LocalGraph) -> None:
        self._search = search
        self._graph = graph
        self.ceilings: dict[Quantity, Ceiling] = {}
        self._contested: list[Property] = []
        self._has_probed = False
        self.work = 0
        self._sizes: defaultdict[Handler | Property, list[Limits]] = defaultdict(list)
        self._probed: list[Limits] = []

    def probe(self) -> list[Property]:
        """Make a few runs without a bound, unless that was done. Return `Probe.contested`."""
        if self._has_probed:
            return []
        self._has_probed = True
        search = self._search
        probe = Probe(search.scenario, search.properties, search.bounds.within)
        probe.run()
        sizes = RunSizes(self._graph)
        self._add_probe(probe, sizes)
        self._contested = probe.contested
        self.ceilings = sizes.ceilings(probe.whole_runs)
        return probe.contested

    def probe_within(self, limits: Limits, properties: Collection[Property]) -> None:
        """Make a few runs within `limits`, to look for the evidence that `properties` lack."""
        missing = {lack.fact for prop in properties for lack in self.lacks(prop, limits)}
        if not missing or limits in self._probed:
            return
        self._probed.append(limits)
        search = self._search
        sizes = RunSizes(self._graph)
        companions = [prop for prop in (*search.properties, *self._contested) if prop in missing]
        probe = Probe(search.scenario, companions, search.bounds.within, seed=len(self._probed))
        probe.keep_only(partial(sizes.is_within, limits))
        probe.run(lambda facts: missing <= facts.handlers | facts.witnesses)
        self._add_probe(probe, sizes)

    def _add_probe(self, probe: Probe, sizes: RunSizes) -> None:
        self.work += probe.work
        for fact, run in probe.runs_to.items():
            self._sizes[fact].append(sizes.largest(run))

    def add_run(self, prop: Property, verdict: Verdict) -> None:
        """Record the run with which `verdict` has decided `prop`."""
        if isinstance(verdict, Holds | Broken) and verdict.schedule is not None:
            start = self._search.starts[verdict.start]
            run = list(accumulate(verdict.schedule, World.step, initial=start))
            self._sizes[prop].append(RunSizes(self._graph).largest(run))

    def is_inside(self, fact: Handler | Property, limits: Limits) -> bool:
        """Return whether a known run reaches `fact` within `limits`."""
        return not all(exceeded(sizes, limits) for sizes in self._sizes.get(fact, ()))

    def lacks(self, prop: Property, limits: Limits) -> list[Lack]:
        """Return the evidence for `prop` that only runs beyond `limits` have reached."""
        inside = [fact for fact in self._sizes if self.is_inside(fact, limits)]
        return lacks_of(prop, _as_facts(inside), _as_facts(self._sizes))

    def needed(self, properties: Collection[Property], limits: Limits, work_max: float) -> Need:
        """Return the higher `limits` that admit the nearest run to evidence that they lack.

        A random run makes more grow than it must. So until its `work` is `work_max`, it looks for
        a run that needs no higher limit, or only one.
        """
        if self.work < work_max:
            self.probe_within(limits, properties)
        for quantity, size in self._nearest(properties, limits).limits.items():
            if self.work < work_max and len(self._nearest(properties, limits).limits) > 1:
                self.probe_within({**limits, quantity: size}, properties)
        return self._nearest(properties, limits)

    def _nearest(self, properties: Iterable[Property], limits: Limits) -> Need:
        lacks = [lack for prop in properties for lack in self.lacks(prop, limits)]
        essential = list(filter(is_essential, lacks))
        runs = (sizes for lack in essential or lacks for sizes in self._sizes[lack.fact])
        needs = (exceeded(sizes, limits) for sizes in runs)
        nearest = min(needs, key=lambda sizes: (len(sizes), sum(sizes.values())), default={})
        return Need(nearest, bool(essential))


def _as_facts(reached: Collection[Handler | Property]) -> Facts:
    goals = (fact for fact in reached if isinstance(fact, Property))
    return Facts(
        handlers=frozenset(fact for fact in reached if isinstance(fact, Handler)),
        witnesses=frozenset(filter(is_companion, goals)),
    )
