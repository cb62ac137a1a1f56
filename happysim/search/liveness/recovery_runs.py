"""The search for dead states for `recovers`, which is an invariant to all other searches."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from happysim.kernel.contract import Exploration
from happysim.model.note import info, sampled
from happysim.search.checked_search import CheckedSearch
from happysim.search.liveness.probe_limit import ProbeLimit
from happysim.search.liveness.stuck_search import StuckSearch
from happysim.search.liveness.walk import Lasso
from happysim.search.property_checker import Finding
from happysim.search.runs.work import BUDGET_STUCK
from happysim.search.schedule import follow_under
from happysim.spec.liveness.recovery_search import RecoverySearch, recoveries_in
from happysim.spec.liveness.stall import maybe_stuck
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.run_rules import UNTIMED
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict, found_after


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
        goal = recovery.as_liveness()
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
    """Return `report` without the claims that fail if an undecided state of `recovers` is dead."""
    verdicts = dict(report.verdicts)
    warnings = list(report.warnings)
    for prop, verdict in report.verdicts.items():
        for recovery in recoveries_in(prop):
            if reason := recovery.why_undecided(report.scenario.tables):
                verdicts[prop] = _qualified(verdicts[prop], reason, recovery, report)
            if (suspicion := recovery.suspicion(report.scenario.tables)) and not verdict.broken:
                warnings.append(suspicion.note_on(prop))
    return replace(report, verdicts=verdicts, warnings=tuple(warnings))


def _qualified(verdict: Verdict, reason: str, recovery: RecoverySearch, report: Report) -> Verdict:
    """Return `verdict` of `report`, whose `recovery` has left states undecided for `reason`."""
    prop = verdict.of
    if isinstance(verdict, Broken):
        return replace(verdict, shortest=verdict.shortest and not verdict.schedule)
    note = maybe_stuck(prop, reason, "let a run reach the goal from each state")
    if recovery.is_capped(report.scenario.tables):  # That depends on the machine.
        note = info(reason)
    if isinstance(verdict, Holds):
        is_settled = not note.is_doubt or note.waiver in report.allows
        verdict = Unknown(prop, reason=sampled(reason) if is_settled else reason)
    return replace(verdict, notes=(*verdict.notes, note))
