"""Tries a small bound on what keeps growing, for a `quiescent` property that is only sampled.

The search over sets of states offers the bounds that it has finished. It cannot check a `quiescent`
property, which a breadth-first search may still prove within a bound. So the condition is
compiled as if the user had pasted it, and is offered only if that check ends in `Holds`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from happysim.model.note import NoteKind
from happysim.runner.worker_searches import Search
from happysim.search.explore import explore
from happysim.search.vacuity.reached import Reached
from happysim.spec.bounded_proof import NO_PROOF, BoundedProof, bounded_proof_of
from happysim.spec.budget import Budget, FinalBudget, Outlook, Reserve
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Verdict
from happysim.worlds.world import World

# The part of the budget that the trial gets.
_PART = 1 / 8


def reserve_for_trial(search: Search, budget: Budget) -> None:
    """Let `search` leave a part of its `budget` to the trial, if that may follow."""

    def is_needed(undecided: Sequence[Property]) -> bool:
        return _suits_trial(search, undecided)

    if any(prop.sort is Sort.QUIESCENT for prop in search.properties):
        budget.reserves["bound"] = Reserve(_PART, is_needed)


def with_tried_bound(report: Report, search: Search, budget: Budget) -> Report:
    """Return `report` with a proof within the bound of `budget`, if a short search gives one."""
    bound = budget.growing.bound
    if bound is None or not _is_worth_trying(report, search, budget):
        return report
    properties = [prop for prop in search.properties if prop.must_break or not report[prop].broken]
    options = {
        **search.options,
        "within": _compiled(bound.condition, search),
        "budget": FinalBudget(
            _PART * budget.seconds,
            on_pause=budget.on_pause,
            cpu_seconds=2 * _PART * budget.cap_seconds,
        ),
        "beyond_bound": False,
    }
    trial = explore(search.scenario.with_new_tables(), *properties, by=search.policy, **options)
    if trial.stopped == "interrupt":
        return report.stopped_by("interrupt")
    verdicts = {**report.verdicts, **_new_violations(report, trial)}
    if _shows_as_much(trial, report, properties):
        for prop in report.undecided:
            verdicts[prop] = _with_proof(report[prop], bound)
    return replace(report, verdicts=verdicts)


def _suits_trial(search: Search, undecided: Sequence[Property]) -> bool:
    if search.is_of_suite or search.scenario.tables.declared.timing:
        return False
    # The search over sets of states has tried the small bounds for the sorts that it can check.
    if not any(prop.sort is Sort.QUIESCENT for prop in undecided):
        return False
    # A bound may hide a livelock. Only the prover checks that its bound has room for a contest.
    if any(prop.sort.is_of_runs for prop in search.properties):
        return False
    return not Reached(search.properties).open_contests


def _is_worth_trying(report: Report, search: Search, budget: Budget) -> bool:
    if report.stopped != "budget" or report.has_hung or report.has_failure:
        return False
    if budget.is_capped or budget.earlier_work or not _suits_trial(search, report.undecided):
        return False
    undecided = [report[prop] for prop in report.undecided]
    if not all(map(bounded_proof_of, undecided)):
        return budget.outlook is not Outlook.ENDLESS  # Or messages would pile up in the bound too.
    return any(note.detail == NO_PROOF for verdict in undecided for note in verdict.notes)


def _compiled(condition: str, search: Search) -> Callable[[World], bool]:
    names = dict(getattr(search.scenario.function, "__globals__", {}))
    within: Callable[[World], bool] = eval(f"lambda world: {condition}", names)
    return within


def _new_violations(report: Report, trial: Report) -> dict[Property, Verdict]:
    """Return the counterexamples that only the `trial` has. They are real without its bound too."""
    found: dict[Property, Verdict] = {}
    for prop, verdict in trial.verdicts.items():
        is_new = prop in report.undecided or prop.sort is Sort.NO_RAISE
        if is_new and isinstance(verdict, Broken) and verdict.schedule is not None:
            found[prop] = replace(verdict, within=report.scenario.bounds.assuming, shortest=False)
    return found


def _shows_as_much(trial: Report, report: Report, properties: list[Property]) -> bool:
    """Return whether all `properties` pass the `trial`, with the evidence that `report` has."""
    if not all(trial[prop].broken if prop.must_break else trial[prop].holds for prop in properties):
        return False
    if any(has_run and not trial.handlers.get(name) for name, has_run in report.handlers.items()):
        return False
    new = [note for note in trial.notes if note not in report.notes]
    return not any(note.is_caveat or note.kind is NoteKind.VACUOUS for note in new)


def _with_proof(verdict: Verdict, bound: BoundedProof) -> Verdict:
    """Return `verdict` with a proof within `bound`, in place of one that could not be offered."""
    notes = (note for note in verdict.notes if not isinstance(note.detail, BoundedProof))
    return replace(verdict, notes=(*(n for n in notes if n.detail != NO_PROOF), bound.note))
