"""The search for dead states for `recovers`, which is an invariant to all other searches."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.search.checked_search import CheckedSearch
from happysim.search.liveness.probe_limit import ProbeLimit
from happysim.search.liveness.stuck_search import StuckSearch
from happysim.search.liveness.walk import Lasso
from happysim.search.property_checker import Finding
from happysim.search.runs.work import BUDGET_STUCK
from happysim.search.schedule import follow_under
from happysim.spec.liveness.fairness import Liveness, eventual_synchrony
from happysim.spec.liveness.recovery_search import RecoverySearch, recoveries_in
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.run_rules import UNTIMED
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Holds, Unknown, Verdict, found_after


class RecoveryRuns:
    """A `Sampler` that proposes dead states for `prop`, of which `recovery` is the search.

    The property itself decides, because an untimed run may recover although no timed one does.
    """

    outlook, notes = "", tuple[str, ...]()

    def __init__(
        self, search: CheckedSearch, prop: Property, recovery: RecoverySearch, seed: int
    ) -> None:
        self.search, self.prop = search, prop
        self.found, self.handlers = dict[Property, Verdict](), dict[str, bool]()
        liveness = replace(Liveness.of(eventual_synchrony()), when=lambda world: True)
        goal = replace(recovery.goal, sort=Sort.EVENTUALLY, liveness=liveness)
        bounds = replace(search.bounds, history=search.history)
        limit = ProbeLimit(bounds.budget)
        # A checkpoint replays the steps of the search's tables, so these runs have their own.
        self._stuck = StuckSearch(search.scenario.with_new_tables(), goal, bounds, seed, limit)

    @property
    def runs(self) -> int:
        """See `Sampler`."""
        return self._stuck.runs

    @property
    def budget_work(self) -> int:
        """See `Sampler`."""
        return BUDGET_STUCK * self._stuck.work

    @property
    def summary(self) -> str:
        """See `Sampler`."""
        return self._stuck.summary

    def advance(self, work: int) -> Iterator[None]:
        """See `Sampler`."""
        stuck, search = self._stuck, self.search
        while stuck.worn_work < work and not (self.found or stuck.is_saturated):
            for start, found in stuck.run():
                prop = self.prop if isinstance(found, Lasso) else search.properties[-1]
                with search.tables.using_up(True):
                    run = follow_under(
                        UNTIMED, search.starts[start], found.schedule, prop, skip_missing=True
                    )
                if run.wrong is not None:
                    finding = Finding(0, run.wrong)
                    verdict = search.verdict(prop, finding, run.schedule, start)
                    self.found[prop] = found_after(verdict, stuck.runs, Unit.RUNS)
            yield

    def report(self) -> Report:
        """See `ReportingSampler`."""
        return self.search.report(Exploration(worlds=self._stuck.probes, stopped="done"), {})


def with_undecided_recoveries(report: Report) -> Report:
    """Return `report` with `Unknown` for each `recovers` that passed only because it gave up."""
    verdicts, warnings = dict(report.verdicts), list(report.warnings)
    for prop, verdict in report.verdicts.items():
        if verdict.broken:
            continue
        for each in recoveries_in(prop):
            if suspicion := each.suspicion(report.scenario.tables):
                warnings.append(suspicion.warning(prop.name))
            if isinstance(verdict, Holds) and (count := each.undecided(report.scenario.tables)):
                reason = (
                    f"from {count_of(count, 'state')}, no run to the goal was found "
                    f"within calm_worlds={each.worlds_max}; raise that limit"
                )
                if raised := each.raised(report.scenario.tables):
                    reason = f"a run that may lead to the goal ends because {raised}"
                verdicts[prop] = Unknown(prop, reason=reason)
    return replace(report, verdicts=verdicts, warnings=tuple(warnings))
