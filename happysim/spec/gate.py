"""The gate: the only code that turns what an engine has covered into a proof.

An engine returns a failing run, or says in a `Covered` what it has searched. The gate then performs
the same duties for every engine:

- Handlers have changed no state outside their fields.
- Handlers that wait take the same steps as their real coroutines.
- Properties depend only on the states that they are given.
- Some initial state is inside `within`, and no handler has raised.
- Every value of each random draw, and every fault, was tried.

Later stages add notes to the report. Some of those are doubts; see `model.note.doubt`. The gate
also has the last word: `decided` withholds each proof that has a doubt, and `passes` is the one
rule by which the front ends turn a verdict green.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from happysim.model.note import (
    LostJob,
    Note,
    NoteKind,
    UnfinishedReplay,
    answered,
    as_notes,
    joined,
    kind_of,
)
from happysim.spec.budget import budget_sample_of
from happysim.spec.determinism.hidden_state import check_hidden_state, check_unwatched_state
from happysim.spec.partial_samples import partial_sample_of
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import HANDLER_RAISED, INTERRUPTED, NO_START
from happysim.spec.suite import PROOF_LEFT_OUT
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict, without_doubts
from happysim.worlds.tables.tables import Tables


class Evaluator(Protocol):
    """Something that has called the user's properties, and has cached their results."""

    def check_stateless(self) -> None:
        """Repeat some of the calls. Raise `PropertyError` if a result differs."""


class Subsumes(enum.Enum):
    """The faults that an engine covers without a step for each.

    A large cluster has too many partitions and partial broadcasts to list, so the tables sample
    them. That prevents a proof unless the engine covers them in another way.
    """

    NOTHING = enum.auto()
    # A delay covers each partition.
    PARTITIONS = enum.auto()
    # It lets any message be lost, which also covers each partial broadcast.
    LOSSES = enum.auto()


@dataclass(frozen=True, kw_only=True)
class Covered:
    """What an engine has searched to the end, without finding a run.

    Attributes:
        scenario: The scenario that was searched.
        tables: The tables in which the engine has computed its steps.
        evaluators: All that have called the properties or the state constraint.
        has_start: Whether an initial state is inside the state constraint.
        has_raised: Whether a handler has raised, which leaves the states after that unexplored.
        subsumes: See `Subsumes`.
        bounds: The bounds that have cut states off, or "".
        collisions: The risk that two states were taken for one, or "".
        reduction: See `Holds`.
        assumed: See `Holds`.
        covers: See `Holds`.
        is_by_solver: Whether a solver has covered the states, without visiting them.
        unreached: The reason to give for a `reachable` property that no state satisfies.
        notes: The engine's notes on a proof.
    """

    scenario: Scenario
    tables: Tables
    evaluators: Sequence[Evaluator]
    has_start: bool
    has_raised: bool
    subsumes: Subsumes = Subsumes.NOTHING
    bounds: str = ""
    collisions: str = ""
    reduction: str = ""
    assumed: str = ""
    covers: str = ""
    is_by_solver: bool = False
    unreached: str = "no reachable state satisfies it"
    notes: tuple[Note, ...] = ()


def audit(
    scenario: Scenario,
    tables: Tables,
    evaluators: Iterable[Evaluator] = (),
    *,
    is_interrupted: bool = False,
) -> None:
    """Raise an error if the cached steps in `tables` or the results of `evaluators` may be wrong.

    A sample needs this as much as a proof. If the search `is_interrupted`, no user code is called.
    """
    check_hidden_state(scenario, tables)
    if is_interrupted:
        return
    check_unwatched_state(scenario, tables)
    tables.confirm_steps()
    for evaluator in evaluators:
        evaluator.check_stateless()


def objection_to(covered: Covered) -> str:
    """Return why `covered` proves nothing, or "" if it is a proof. May raise as `audit` does."""
    audit(covered.scenario, covered.tables, covered.evaluators)
    if covered.has_raised:
        return HANDLER_RAISED
    if gap := covered.tables.gap or covered.tables.crash_gap or _untried_faults(covered):
        return gap
    if (hidden := covered.tables.hidden_state) is not None and hidden.gap:
        return hidden.gap
    assumed = covered.tables.assumptions
    if gap := joined(note for note in assumed if kind_of(note) is NoteKind.SAMPLED):
        return gap
    if not covered.has_start:
        return NO_START
    return ""


def _untried_faults(covered: Covered) -> str:
    if covered.subsumes is Subsumes.LOSSES:
        return ""
    if covered.subsumes is Subsumes.PARTITIONS:
        return covered.tables.broadcast_gap
    return covered.tables.fault_gap


def verdicts_on(properties: Sequence[Property], covered: Covered) -> dict[Property, Verdict]:
    """Return the verdict on each of `properties`, which no state of `covered` violates or meets."""
    if not properties:
        return {}
    if objection := objection_to(covered):
        return {prop: Unknown(prop, reason=objection) for prop in properties}
    return {prop: _proof(prop, covered) for prop in properties}


def verdict_on(prop: Property, covered: Covered) -> Verdict:
    """Return the verdict on `prop`; see `verdicts_on`."""
    return verdicts_on([prop], covered)[prop]


def _proof(prop: Property, covered: Covered) -> Verdict:
    within = " and ".join(filter(None, [covered.bounds, covered.collisions]))
    if prop.sort is not Sort.REACHABLE:
        return Holds(
            prop,
            bounds=within,
            proved=covered.is_by_solver,
            reduction=covered.reduction,
            assumed=covered.assumed,
            covers=covered.covers,
            notes=covered.notes,
        )
    if covered.bounds:
        return Unknown(prop, reason=f"not reached within {within}")
    if within:
        return Broken(prop, reason=f"{covered.unreached}, within {within}")
    return Broken(prop, reason=covered.unreached)


def notes_on_steps(tables: Tables) -> tuple[Note, ...]:
    """Return what the steps in `tables` have assumed, and their warnings."""
    return as_notes((*tables.held_fixed, *tables.assumptions), NoteKind.ASSUMPTION)


def without_proofs(report: Report) -> Report:
    """Return `report` without its proofs, because some code has caught an interrupt and gone on."""
    unknown = {
        prop: Unknown(prop, reason=INTERRUPTED)
        for prop, verdict in report.verdicts.items()
        if not verdict.unknown and verdict.schedule is None
    }
    if not unknown:
        return report
    verdicts = {**report.verdicts, **unknown}
    return replace(report, verdicts=verdicts, complete=False, stopped="interrupt")


def decided(report: Report) -> Report:
    """Return `report` with `Unknown` for each proof that has a doubt.

    Call it again after a doubt is added or removed.
    """
    verdicts = {prop: verdict_in(report, prop) for prop in report.verdicts}
    return replace(report, verdicts=verdicts)


def verdict_in(report: Report, prop: Property) -> Verdict:
    """Return the verdict of `report` on `prop`, given the doubts that concern it."""
    verdict = without_doubts(report[prop])
    if verdict.broken or prop.must_break:
        return verdict
    if any(note.waiver for note in verdict.notes):
        notes = tuple(answered(note, report.allows) for note in verdict.notes)
        verdict = replace(verdict, notes=notes)
    of_report = report.notes_on(prop)
    if verdict.holds and prop.sort is Sort.REACHABLE:
        # A run has reached the goal, whatever other runs were left out.
        of_report = tuple(note for note in of_report if note.subject)
    return with_doubts(verdict, (*verdict.notes, *of_report))


def with_doubts(verdict: Verdict, notes: Iterable[Note]) -> Verdict:
    """Return `verdict`, which is no pass if one of `notes` is a doubt."""
    doubts = tuple(dict.fromkeys(note for note in notes if note.is_doubt))
    if not doubts or verdict.broken:
        return verdict
    if isinstance(verdict, Unknown):
        return replace(verdict, doubts=doubts)
    assert isinstance(verdict, Holds)
    reason = "; ".join(doubts)
    return Unknown(verdict.of, reason, doubts=doubts, withheld=verdict, notes=verdict.notes)


def passes(report: Report, prop: Property) -> bool:
    """Return whether `report` has a proof of `prop`, or a sample that counts as a pass."""
    verdict = verdict_in(report, prop)
    if not isinstance(verdict, Unknown):
        return verdict.holds
    if verdict.doubts or report.stopped == "interrupt" or _has_checked_nothing(verdict, report):
        return False
    if any(isinstance(note.detail, LostJob | UnfinishedReplay) for note in verdict.notes):
        return False
    if prop.scenario.bounds.unknown_passes and prop.sort is not Sort.REACHABLE:
        return True
    return budget_sample_of(verdict) is not None


def _has_checked_nothing(sample: Unknown, report: Report) -> bool:
    if any(note.detail == PROOF_LEFT_OUT for note in sample.notes):
        return False
    part = partial_sample_of(sample)
    return not (report.worlds or report.runs) or (part is not None and part.is_empty)
