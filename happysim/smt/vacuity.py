"""Vacuity detection for the proofs of `smt()` and `induction()`, which visit no states.

A short breadth-first search shows what does happen: the witnesses that it reaches, the faults that
it injects and the handlers that run. If it ends, it also shows what never does. Otherwise z3 is
asked for the other witnesses, and a fault or a handler is reported if no local state graph has it.
Those graphs contain every run, so no doubt is false. A note lists what remains undecided.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from happysim.model.choice import BUDGETS, OF_NETWORK, Kind
from happysim.model.faults import DISK_BUDGETS, budget_text
from happysim.model.note import Note, NoteKind, info, kind_of
from happysim.search.jobs import run_job
from happysim.search.liveness.dispatch import Job
from happysim.search.stages.coverage import handlers_run
from happysim.search.strategies.bfs import bfs
from happysim.search.vacuity.witnesses import Witnesses
from happysim.smt.local.closure import Closure
from happysim.smt.runs.bounded_search import FEW_WORLDS
from happysim.smt.runs.smt_prover import SmtProver
from happysim.smt.verdicts import verdict_of
from happysim.spec.evidence_rule import impossible_disk_fault, never_injected
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import INTERRUPTED
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Holds, Unknown, placeholder
from happysim.worlds.tables.rows import PAID
from happysim.worlds.tables.tables import Tables

if TYPE_CHECKING:
    from happysim.smt.prove import Smt

# The limit on states of the first search, in which most scenarios do all that they can do.
_FIRST_WORLDS = 500
# The limit on the solver's work for each witness, in z3's resource units.
_EFFORT = 30_000_000


def with_vacuity_checked(report: Report, scenario: Scenario, bounds: Bounds, policy: Smt) -> Report:
    """Return `report` with the notes and doubts that a search would give on its proofs.

    `scenario` is the prover's copy, which has its cached steps. `policy` has the prover's limits.
    """
    verdicts = report.verdicts
    has_raised = any(p.sort is Sort.NO_RAISE and each.broken for p, each in verdicts.items())
    proofs = [
        verdict
        for prop, verdict in verdicts.items()
        if isinstance(verdict, Holds) and prop.sort in (Sort.ALWAYS, Sort.STEP_ALWAYS)
    ]
    if has_raised or report.stopped or not proofs:
        return report
    began = time.perf_counter()
    # The watchdog ends the whole check at `bounds.seconds`, and must not cost it its proofs.
    seconds = policy.seconds if bounds.seconds is None else (bounds.seconds - report.seconds) / 2
    try:
        checked = _VacuityCheck(proofs, scenario, bounds, policy, began + seconds).applied(report)
    except KeyboardInterrupt:
        checked = replace(report, stopped="interrupt")
    return replace(checked, seconds=report.seconds + time.perf_counter() - began)


class _VacuityCheck:
    """Finds out what the runs of a scenario exercise, until `deadline`."""

    def __init__(
        self,
        proofs: Sequence[Holds],
        scenario: Scenario,
        bounds: Bounds,
        policy: Smt,
        deadline: float,
    ) -> None:
        self.properties, self.deadline = [each.of for each in proofs], deadline
        # If a pass rests on an exhaustive search, such a search is known to end.
        self.worlds_max = FEW_WORLDS if all(each.proved for each in proofs) else None
        self.bounds = Bounds(max_depth=bounds.max_depth, within=bounds.within, by=bfs())
        # It has its own tables, because the prover's also have steps that no run takes.
        self.searched = scenario.afresh()
        self.witnesses = Witnesses(self.searched, self.properties, self.bounds)
        effort = min(policy.effort or _EFFORT, _EFFORT)
        policy = replace(policy, least="", effort=effort, search=False)
        self.prover = SmtProver(policy, scenario, self.bounds)

    @property
    def _seconds_left(self) -> float:
        return max(1e-9, self.deadline - time.perf_counter())

    def applied(self, report: Report) -> Report:
        """Return `report` with the warnings, and with the handlers that are known to run or not."""
        search = self._search(_FIRST_WORLDS)
        if search.stopped and self._lacks_something(search):
            search = self._search(self.worlds_max)
        verdicts = {each: search[each] for each in self.witnesses.companions}
        handlers = handlers_run(self.searched.tables)
        warnings = [each for each in search.warnings if kind_of(each) is NoteKind.VACUOUS]
        searched = ""
        if search.stopped:
            for companion in [each for each in verdicts if search[each].unknown]:
                if (is_reachable := self._is_reachable(companion)) is None:
                    searched = " in the states that were searched"
                elif is_reachable:
                    verdicts[companion] = placeholder(companion)
        if not search.complete and self.bounds.max_depth is None:
            handlers, notes = self._unseen_steps(handlers)
            warnings += notes
        elif not search.complete:
            handlers = {name: True for name, has_run in handlers.items() if has_run}
        extended = replace(
            report,
            verdicts={**report.verdicts, **verdicts},
            warnings=(*report.warnings, *warnings),
            handlers=handlers,
            complete=search.complete or self.bounds.max_depth is None,
        )
        return replace(self.witnesses.applied(extended, searched), complete=report.complete)

    def _search(self, worlds_max: int | None) -> Report:
        bounds = replace(self.bounds, max_worlds=worlds_max, seconds=self._seconds_left)
        job = Job([*self.properties, *self.witnesses.companions], bounds)
        report = run_job(self.searched, job, None)
        if report.stopped == "interrupt":
            raise KeyboardInterrupt
        return report

    def _lacks_something(self, search: Report) -> bool:
        """Return whether `search` has missed a witness, a handler or a fault."""
        tables = self.searched.tables
        has_witnesses = all(search[each].holds for each in self.witnesses.companions)
        has_handlers = all(handlers_run(tables).values())
        return not (has_witnesses and has_handlers) or bool(_unused_budgets(tables))

    def _is_reachable(self, companion: Property) -> bool | None:
        """Return whether a run within the bounds reaches `companion`; None if z3 cannot decide."""
        never = replace(companion, sort=Sort.ALWAYS, function=lambda w: not companion.function(w))
        self.prover.bounds = replace(self.bounds, seconds=self._seconds_left)
        verdict = verdict_of("smt()", never, self.prover)
        if isinstance(verdict, Unknown) and verdict.reason is INTERRUPTED:
            raise KeyboardInterrupt
        return None if verdict.unknown else verdict.broken

    def _unseen_steps(self, seen: dict[str, bool]) -> tuple[dict[str, bool], list[Note]]:
        """Look in the local state graphs for the handlers and faults that the search has missed.

        `seen` says which handlers ran in the search. Return those that are decided, and the notes.
        """
        unused = _unused_budgets(self.searched.tables)
        idle = [name for name, has_run in seen.items() if not has_run]
        closures = self.prover.all_closures(self.deadline) if unused or idle else None
        notes = []
        if closures is not None:
            may_run = handlers_run(self.prover.scenario.tables)
            idle = [name for name in idle if may_run[name]]
            for name in [each for each in unused if not _may_inject(each, closures)]:
                notes.append(self._note_on_impossible(name, unused.pop(name)))
        if missed := [*idle, *(budget_text(*each) for each in unused.items())]:
            notes.append(info(f"it was not determined whether a run exercises {', '.join(missed)}"))
        return {name: has_run for name, has_run in seen.items() if name not in idle}, notes

    def _note_on_impossible(self, budget: str, size: float) -> Note:
        """Return the note or the doubt that a complete search gives on a fault that no run has."""
        tables = self.searched.tables
        if budget not in DISK_BUDGETS or is_of_suite(self.searched):
            return never_injected(budget, size)
        base = DISK_BUDGETS[budget]
        if not getattr(tables.faults, base) or base in _unused_budgets(tables):
            return never_injected(budget, size)
        return impossible_disk_fault(budget, size, is_bounded=self.bounds.within is not None)


def _unused_budgets(tables: Tables) -> dict[str, float]:
    """Return by name the fault budgets that no search over `tables` has used."""
    budgets = enumerate(zip(BUDGETS, tables.faults.budgets, strict=True))
    was_paid = tables.fault_budgets.was_paid
    return {name: size for at, (name, size) in budgets if size and not was_paid(at)}


def _may_inject(budget: str, closures: Sequence[Closure]) -> bool:
    """Return whether a run in one of `closures` may use the fault budget of that name."""
    if BUDGETS[budget] in (Kind.DROP, Kind.DUPLICATE):
        return any(closure.envelopes() for closure in closures)
    if BUDGETS[budget] in OF_NETWORK:
        return True
    if any(closure.only_errors() for closure in closures):
        return True  # Some steps are unknown.
    # The graphs have no edge for a fault that changes nothing, but the tables have its step.
    return any(
        budget in PAID.get(fault.cost, ())
        for closure in closures
        for slot, states in enumerate(closure.space)
        for state in states
        for fault in closure.tables.own_effects(slot, state)[1]
    )
