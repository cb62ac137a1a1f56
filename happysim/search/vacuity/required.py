"""What follows if a suite's scenario lacks the evidence that an invariant needs, such as a commit.

The scenario gets more work. If that does not help, its member keeps the note of its `Witness`.
If all members of the invariant have one, each gets a doubt.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from happysim.content.prng import Random
from happysim.model.note import Note, NoteKind, as_notes, info
from happysim.sandbox.watchdog import cause_of
from happysim.spec import gate
from happysim.spec.evidence import Evidence
from happysim.spec.evidence_rule import doubt_in, nothing_to_check
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Turn
from happysim.spec.suite import invariant_of
from happysim.spec.witness import PEERS, WORK, DefaultWork, Missing

# A scenario gets up to this many times its work in addition.
_MORE = 3
_CAUSE = "the servers never do that, an accessor is wrong, or timeout= is too short for them"


def missing_in(report: Report, prop: Property | None = None) -> list[Note]:
    """Return the notes of `report` that required evidence is missing, for `prop` if given."""
    notes = as_notes(report.warnings, NoteKind.WARNING)
    missing = (each for each in notes if isinstance(each.detail, Missing))
    return [each for each in missing if prop is None or each.concerns(prop.name)]


def is_vacuous(report: Report) -> bool:
    """Return whether `report` lacks evidence that is required of its own scenario."""
    return any(note.kind is NoteKind.VACUOUS for note in missing_in(report))


def with_work_required(report: Report) -> Report:
    """Return `report` with a note on each goal, if its cluster did nothing in any observed run.

    Its faults have then struck before the start, so that a recovery shows little.
    """
    names, evidence = WORK.of(report.scenario.function), report.evidence
    if not (names and evidence and evidence.runs) or any(map(evidence.counts.get, names)):
        return report
    names = [name for name in names if name in evidence.counts]  # The others are incidental.
    lack = f"there were no {' or '.join(names)} before the faults ended"
    warnings = [
        nothing_to_check(e.name, lack, "; is timeout= too short?", Missing(names[0]))
        for e, verdict in report.verdicts.items()
        if e.is_of_liveness and verdict.unknown and cause_of(report.stopped) != "interrupt"
    ]
    return replace(report, warnings=(*warnings, *report.warnings))


def with_more_work(
    report: Report, search: Callable[[Bounds], Report], bounds: Bounds, began: float
) -> Report:
    """Extend the `report` of `search`, which `began`, with other seeds while evidence is missing.

    Only a limit that a suite has set may be exceeded. A search of states starts over, only once.
    """
    by, most, can = bounds.by, bounds.max_worlds, capabilities(bounds.by)
    if not isinstance(getattr(by, "runs", None) or most, DefaultWork) or not hasattr(by, "seed"):
        return report
    has_runs = can.is_sampling or can.is_simulated
    for number in range(_MORE if has_runs else 1):
        is_broken = any(each.broken for each in report.verdicts.values())
        if is_broken or report.stopped not in ("runs", "worlds") or not is_vacuous(report):
            break
        if isinstance(most, DefaultWork):
            states: int | None = most if has_runs else _MORE * most
        else:
            states = most and most - report.worlds
        seconds = bounds.seconds and bounds.seconds - (time.perf_counter() - began)
        if any(each is not None and each <= 0 for each in (states, seconds)):
            break
        seed = Random(by.seed, f"more work {number}").below(1 << 31)
        more = search(
            replace(bounds, by=replace(by, seed=seed), max_worlds=states, seconds=seconds)
        )
        report = _joined(report, more, isinstance(bounds.seconds, Turn))
    return report


def _joined(first: Report, more: Report, is_turn: bool) -> Report:
    """Return the report on two searches, of which the `first` has found no violation."""
    before, after = missing_in(first), missing_in(more)
    note = info("the search went on with other seeds, because evidence was missing")
    verdicts = {
        prop: replace(each, notes=(*dict.fromkeys((*each.notes, note)),))
        for prop, each in first.verdicts.items()
    }
    verdicts |= {prop: each for prop, each in more.verdicts.items() if not each.unknown}
    is_stopped = more.stopped == "interrupt" or (is_turn and more.stopped == "seconds")
    evidence = (first.evidence or Evidence()) + (more.evidence or Evidence())
    missing = [each for each in before if each in after or more.stopped == "interrupt"]
    warnings = [e for e in (*first.warnings, *more.warnings) if e not in (*before, *after)]
    counts: dict[str, Any] = {
        name: getattr(first, name) + getattr(more, name)
        for name in ("worlds", "steps", "runs", "seconds", "handler_calls", "evaluations")
    }
    return replace(
        first,
        verdicts=verdicts,
        stopped=more.stopped if is_stopped else first.stopped,
        warnings=(*missing, *dict.fromkeys(warnings)),
        held_fixed=(*dict.fromkeys((*first.held_fixed, *more.held_fixed)),),
        evidence=evidence,
        **counts,
    )


def peers_of(prop: Property) -> set[str] | None:
    """Return the names of the scenarios in which the suite of `prop` checks its invariant."""
    by_invariant = PEERS.of(prop.scenario.function)
    return by_invariant.get(invariant_of(prop.name).rpartition(".")[2])


def with_inconclusive(reports: Sequence[Report]) -> list[Report]:
    """Return `reports` with a doubt on each invariant of which all members lack evidence."""
    lacking: dict[int, dict[str, tuple[int, Property]]] = defaultdict(dict)
    for at, report in enumerate(reports):
        for prop in report.verdicts:
            if missing_in(report, prop) and peers_of(prop):
                lacking[id(peers_of(prop))][prop.scenario.function.__name__] = at, prop
    changed = [*reports]
    for members in lacking.values():
        if any(not members.keys() >= (peers_of(prop) or set()) for _, prop in members.values()):
            continue
        cause = _likely_cause([reports[at] for at, _ in members.values()])
        for at, prop in members.values():
            lack = missing_in(reports[at], prop)[0].brief
            note = nothing_to_check(prop.name, lack, ", in any scenario")
            name = invariant_of(prop.name).rpartition(".")[2]
            note = doubt_in(prop.scenario, note, f"likely cause: {cause}", f"vacuous:{name}")
            changed[at] = gate.decided(changed[at].with_warnings([note]))
    return changed


def _likely_cause(reports: Sequence[Report]) -> str:
    evidence = sum((each.evidence for each in reports if each.evidence), Evidence())
    if evidence.uncaught:
        return str(evidence.uncaught[0])
    if any(each.stopped in ("seconds", "memory") for each in reports):
        return "the time or memory limit ended the runs too early"
    return _CAUSE
