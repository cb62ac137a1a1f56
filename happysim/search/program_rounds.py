"""How the portfolio begins where there are programs, whose worlds cost a thousand times as much.

Most of their worlds lie in the middle of what an event has set off, and are there only so that
another may overlap it; most mistakes need none of them. So each round has a search of all worlds,
one without these, and random runs. A step is computed once for all of them and for the search that
follows, so little is lost where nothing is found. Nothing holds but by a search of all worlds.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property, partial

from happysim.model.unexplored import Sampled
from happysim.sandbox.watchdog import ended_by_the_watch
from happysim.search.bfs import Bfs
from happysim.search.judge import is_decided
from happysim.search.judged_search import JudgedSearch, Progress
from happysim.search.mixed_runs import MixedRuns
from happysim.search.sampling import EARLY, Samples
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Unknown, Verdict
from happysim.step.process import NodeProcess
from happysim.worlds.world import World

# Worlds of the search of all, worlds of that without overlaps, and the work of all runs so far.
_ROUNDS = ((128, 512, 1024), (1024, 2048, 4096), (4096, 8192, 16_384))
# To one world without overlaps there are about so many in all. Where that makes few, all are
# searched up to what was found, so that it is known to be shortest.
_ALL_TO_ONE, _PROOF_WORLDS = 7, 1024
_NO_TIME = 1e-9
# Seconds by which a random run may overrun the time.
_PATIENCE = 0.5
_SAMPLE_STEPS = 200
_DECIDED = "the search ended when every other property was decided"
_NO_SHORTER = "found by the portfolio, and shortest among the runs in which nothing overlaps"


class ProgramRounds:
    """`found` is what the rounds have broken or reached."""

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Progress | None,
        seed: int,
    ) -> None:
        self.scenario, self.properties, self.bounds, self.seed = scenario, properties, bounds, seed
        # Without its `found`: a search would call shortest what is so only within its bound.
        self.progress = progress and partial(progress)
        self.tell = getattr(progress, "found", None)
        self.found: dict[Property, Verdict] = {}
        self.tables = next(iter(scenario.worlds.values())).tables
        nodes = [each for each in self.tables.processes if isinstance(each, NodeProcess)]
        self.programs = [each.name for each in nodes if each.kind.happysim_goes_on]
        self.began, self.misses = time.perf_counter(), self.tables.misses
        self.runs, self.has_left_out = 0, False

    def report(self) -> Report | None:
        """None where something is left to the search that follows."""
        is_exhausted = False
        for worlds, calm_worlds, work in _ROUNDS:
            if worlds >= (self.bounds.max_worlds or worlds + 1):
                break
            report = self._search(worlds, is_calm=False)
            if report.stopped != "worlds" or self._is_decided:
                return report
            if is_exhausted:
                continue
            if self.found and worlds > _PROOF_WORLDS:
                break  # It is time to tell of that.
            calm = self._search(calm_worlds, is_calm=True)
            is_exhausted = calm.stopped is None
            if calm.stopped == "interrupt":
                return calm
            if self._is_decided:  # Its measure alone: what holds without overlaps says nothing.
                report = replace(report, worlds=calm.worlds, steps=calm.steps, depth=calm.depth)
            try:
                with ended_by_the_watch(_PATIENCE):
                    self._sample(worlds)
                    self._run(work)
            except KeyboardInterrupt:
                return report.stopped_by("interrupt")
            if self._is_decided:
                is_proof_cheap = calm.worlds * _ALL_TO_ONE <= _PROOF_WORLDS
                return self._search(_PROOF_WORLDS, is_calm=False) if is_proof_cheap else report
        self._tell()
        return None

    def joined(self, report: Report) -> Report:
        """The last report, with what was found before it."""
        verdicts = dict(report.verdicts)
        # Each search has its own property for this.
        raised = [each for prop, each in self.found.items() if prop.sort is Sort.NO_RAISE]
        for prop, verdict in verdicts.items():
            if raised and prop.sort is Sort.NO_RAISE:
                self.found.setdefault(prop, replace(raised[0], of=prop))
            if prop in self.found and getattr(verdict, "schedule", None) is None:
                verdicts[prop] = self.found[prop]
            elif self._is_decided and report.stopped == "worlds" and prop not in self.found:
                verdicts[prop] = Unknown(prop, reason=_DECIDED)
        return replace(
            report,
            verdicts=verdicts,
            stopped="done" if self._is_decided and report.stopped == "worlds" else report.stopped,
            seconds=time.perf_counter() - self.began,
            handler_calls=self.tables.misses - self.misses,
            runs=report.runs + self.runs,
            held_fixed=self.tables.held_fixed,
        )

    def left(self) -> Bounds:
        """The bounds, with the time that is left."""
        seconds, lasted = self.bounds.seconds, time.perf_counter() - self.began
        return replace(self.bounds, seconds=seconds and max(_NO_TIME, seconds - lasted))

    @property
    def _is_decided(self) -> bool:
        return is_decided(self.properties, self.found, self.tables)

    def _is_calm(self, world: World) -> bool:
        if world[self.programs[0]].happysim_is_stepwise:
            self.has_left_out = True
            return False
        return self.bounds.within is None or self.bounds.within(world)

    def _search(self, worlds: int, is_calm: bool) -> Report:
        bounds = replace(self.left(), max_worlds=min(worlds, self.bounds.max_worlds or worlds))
        if is_calm:
            bounds = replace(bounds, within=self._is_calm)
        report = Bfs().explore(self.scenario, self.properties, bounds, self.progress)
        verdicts = dict(report.verdicts)
        for prop, verdict in verdicts.items():
            if getattr(verdict, "schedule", None) is None:
                continue
            if is_calm and isinstance(verdict, Broken):
                own = replace(verdict, within=self.bounds.within)
                if self.has_left_out:
                    own = replace(own, shortest=False, notes=(_NO_SHORTER,))
                known = self.found.get(prop, own)
                verdicts[prop] = known if getattr(known, "shortest", False) else own
            self.found[prop] = verdicts[prop]
        return replace(report, verdicts=verdicts)

    @cached_property
    def _mixed(self) -> MixedRuns:
        bounds = replace(self.bounds, max_worlds=None)
        return MixedRuns(JudgedSearch(self.scenario, self.properties, bounds), self.seed)

    def _run(self, work: int) -> None:
        while not self._is_decided and self.left().seconds != _NO_TIME:
            if (mixed := self._mixed).work >= work:
                return
            mixed.run()
            self.runs = mixed.runs
            for prop, verdict in mixed.found.items():
                self.found.setdefault(prop, verdict)

    @cached_property
    def _samples(self) -> Samples:
        made = Samples(self.scenario, self.properties, self.bounds, EARLY)
        made.is_searched = False
        return made

    def _sample(self, steps: int) -> None:
        """Try other values of large draws now, because the search may never end."""
        if not isinstance(self.tables.gap, Sampled) or self.bounds.samples == 0:
            return
        samples = self._samples
        while samples.steps < steps and not self._is_decided and self.left().seconds != _NO_TIME:
            if samples.take(_SAMPLE_STEPS, self.left().seconds) == "interrupt":
                raise KeyboardInterrupt
            self.found = samples.found | self.found

    def _tell(self) -> None:
        """What is found already, before a long search for the rest."""
        if self.tell is not None:
            for prop in self.found:
                self.tell(prop, partial(self.found.__getitem__, prop))
