"""The portfolio for programs: the search widens step by step, from the simplest runs to all.

Most states differ only in the value of a draw, or in how two events overlap, and most bugs need
neither. So each round has a full search, narrowed searches without these, and random runs. Local
steps are computed once for all of them, so little is lost if nothing is found. Only a full search
gives `Holds`.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial

from happysim.model.note import NoteKind, info, kind_of
from happysim.model.program_control import Variety
from happysim.sandbox.watchdog import ended_by_the_watch
from happysim.search.judge import is_decided
from happysim.search.judged_search import JudgedSearch, Progress
from happysim.search.programs.sampling import EARLY, Samples
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.strategies.bfs import Bfs
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Unknown, Verdict
from happysim.step.process import NodeProcess

# The states of the full search, those of the narrowest, and the work of all random runs so far.
_ROUNDS = ((128, 512, 1024), (1024, 2048, 4096), (4096, 8192, 16_384))
# Further rounds grow by this factor, for as long as a narrowed search goes on.
_GROWTH = 3
# Most states of a cluster combine known local states, unless draws keep making new ones. So its
# narrowest search can visit so many times more states in the same time.
_CLUSTER_FACTOR = 8
# To one world without overlaps there are about so many in all. Where that makes few, all are
# searched up to what was found, so that it is known to be shortest.
_ALL_TO_ONE, _PROOF_WORLDS = 7, 1024
_NO_TIME = 1e-9
# Seconds by which a random run may overrun the time.
_PATIENCE = 0.5
_SAMPLE_STEPS = 200
_DECIDED = "the search ended when every other property was decided"
_NO_SHORTER = "found by the portfolio, and shortest among the runs in which {}"
_RUNS_WITHOUT = {
    Variety.VALUES: "each draw and clock read has one value",
    Variety.OVERLAPS: "nothing overlaps",
}


@dataclass
class _Narrowed:
    """A search `without` some kinds of outcomes. `left_out` are those that it has come across."""

    without: frozenset[Variety]
    scenario: Scenario | None = None
    left_out: set[Variety] = field(default_factory=set)
    is_over: bool = False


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
        self.is_cluster = bool(self.programs[1:]) or any(e.kind.happysim_members for e in nodes)
        self.began, self.misses = time.perf_counter(), self.tables.misses
        self.runs, self.told = 0, set[Property]()
        self.narrowest = _Narrowed(frozenset(Variety))
        self.wider = _Narrowed(frozenset({Variety.OVERLAPS}))

    def report(self) -> Report | None:
        """None where something is left to the search that follows."""
        for worlds, narrow_worlds, work in self._rounds():
            if worlds >= (self.bounds.max_worlds or worlds + 1):
                break
            report = self._search(worlds)
            if report.stopped != "worlds" or self._is_decided:
                return report
            if self._is_narrowing_over:
                continue
            if worlds > _PROOF_WORLDS:
                self._tell()
            last = report
            for level, budget in self._levels(worlds, narrow_worlds):
                last = self._search_narrowed(level, budget)
                if last.stopped == "interrupt":
                    return report.stopped_by("interrupt")
                if self._is_decided:  # Only its counts: what holds in it says nothing.
                    report = replace(report, worlds=last.worlds, steps=last.steps, depth=last.depth)
                    break
            try:
                with ended_by_the_watch(_PATIENCE):
                    self._sample(worlds)
                    self._run(work)
            except KeyboardInterrupt:
                return report.stopped_by("interrupt")
            if self._is_decided:
                is_proof_cheap = last.worlds * _ALL_TO_ONE <= _PROOF_WORLDS
                return self._search(_PROOF_WORLDS) if is_proof_cheap else report
        self._tell()
        return None

    def _rounds(self) -> Iterator[tuple[int, ...]]:
        yield from _ROUNDS
        budgets: tuple[int, ...] = _ROUNDS[-1]
        while not self._is_narrowing_over and self.narrowest.left_out:
            yield (budgets := tuple(_GROWTH * each for each in budgets))

    @property
    def _has_wider(self) -> bool:
        """False while the wider search would repeat the narrowest or the full one."""
        return self.narrowest.left_out == self.narrowest.without and not self.wider.is_over

    @property
    def _is_narrowing_over(self) -> bool:
        return self.narrowest.is_over and not self._has_wider

    @property
    def _is_narrowest_cheap(self) -> bool:
        return self.is_cluster and Variety.VALUES in self.narrowest.left_out

    def _levels(self, worlds: int, narrow_worlds: int) -> Iterator[tuple[_Narrowed, int]]:
        """Yield the narrowed searches of a round, each with its budget of states."""
        if not self.narrowest.is_over and not self._is_narrowest_cheap:
            yield self.narrowest, narrow_worlds
        if not self.narrowest.is_over and self._is_narrowest_cheap:
            yield self.narrowest, _CLUSTER_FACTOR * narrow_worlds
        if self._has_wider:
            yield self.wider, narrow_worlds if self.narrowest.is_over else worlds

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

    def _bfs(self, scenario: Scenario, worlds: int) -> tuple[Report, dict[Property, Verdict]]:
        """Return the report of a search, and its verdicts that have a schedule."""
        bounds = replace(self.left(), max_worlds=min(worlds, self.bounds.max_worlds or worlds))
        report = Bfs().explore(scenario, self.properties, bounds, self.progress)
        verdicts = report.verdicts.items()
        return report, {p: v for p, v in verdicts if getattr(v, "schedule", None) is not None}

    def _search(self, worlds: int) -> Report:
        report, found = self._bfs(self.scenario, worlds)
        self.found |= found
        return report

    def _search_narrowed(self, level: _Narrowed, worlds: int) -> Report:
        assert self.tables.programs is not None
        level.scenario = level.scenario or self.scenario.with_new_tables()
        with self.tables.programs.narrowed(level.without) as left_out:
            report, found = self._bfs(level.scenario, worlds)
        level.left_out |= left_out
        level.is_over = report.stopped != "worlds"
        runs = " and ".join(text for each, text in _RUNS_WITHOUT.items() if each in level.left_out)
        for prop, verdict in found.items():
            key, own = prop, verdict
            if prop.scenario is level.scenario:  # Nobody else may use its incomplete tables.
                key = no_handler_raises(self.scenario)
                own = replace(own, of=key)
            if isinstance(own, Broken) and runs:
                own = replace(own, shortest=False, notes=(info(_NO_SHORTER.format(runs)),))
            if not getattr(self.found.get(key), "shortest", False):
                self.found[key] = own
        return report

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
        if kind_of(self.tables.gap) is not NoteKind.SAMPLED or self.bounds.samples == 0:
            return
        samples = self._samples
        while samples.steps < steps and not self._is_decided and self.left().seconds != _NO_TIME:
            if samples.take(_SAMPLE_STEPS, self.left().seconds) == "interrupt":
                raise KeyboardInterrupt
            self.found = samples.found | self.found

    def _tell(self) -> None:
        """What is found already, before a long search for the rest."""
        if self.tell is not None:
            for prop in [each for each in self.found if each not in self.told]:
                self.told.add(prop)
                self.tell(prop, partial(self.found.__getitem__, prop))
