"""The rule of evidence: a pass is compared with the facts that were expected of it.

The expected facts are the declared faults, the witnesses of the properties, and whatever runs have
reached beyond a bound. Engines only collect `Facts`. A lack is a doubt if no run at all
has the fact, and otherwise a plain note. A fault that was never injected is a plain note, unless it
is a disk fault that a complete search has never found possible.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Set
from dataclasses import dataclass
from typing import NamedTuple

from happysim.model.choice import BUDGETS
from happysim.model.faults import Faults, budget_text
from happysim.model.note import (
    EXCLUDED_HANDLERS,
    UNREACHED_WITNESS,
    Note,
    doubt,
    hint,
    info,
    vacuous,
)
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.suite import TAKES_ALLOWS, invariant_of, is_of_built_in_suite, is_of_suite
from happysim.spec.witness import Missing, witness_of

REACH_IT = "correct the property, or let the scenario reach a state in which it checks something"
# What a disk fault needs, by its budget.
_NEEDED_FOR = {
    "tears": "a write to a durable list, or to several durable fields",
    "lies": "a sync that changes the disk",
    "stales": "a sync that changes the disk",
    "rots": "a durable field",
    "fills": "a call of host.sync() by a node that may crash",
    "misdirects": "a synced write to a durable list that has other elements",
}


class Handler(NamedTuple):
    """A handler of messages, timers or actions. Its `title` is as in `Report.handlers`."""

    title: str
    is_of_message: bool


@dataclass(frozen=True)
class Facts:
    """What has happened in some runs, or inside a bound.

    Attributes:
        handlers: The handlers that ran.
        faults: The names of the fault budgets that were used.
        witnesses: The companions that were reached. Each has the name of its property.
    """

    handlers: frozenset[Handler] = frozenset()
    faults: Set[str] = frozenset()
    witnesses: Set[Property] = frozenset()

    @property
    def has_message(self) -> bool:
        """Whether a message was handled."""
        return any(handler.is_of_message for handler in self.handlers)


def evidence_notes(
    reached: Facts, expected: Facts, scope: str = "", declared: Faults | None = None
) -> list[Note]:
    """Return the notes on the `expected` facts that a check has not `reached`.

    `scope` qualifies "never", as in " within depth 3". `declared` has the expected faults' budgets.
    """
    notes = [*_on_witnesses(reached, expected, scope)]
    for name, size in zip(BUDGETS, declared.budgets if declared else (), strict=False):
        if size and name in expected.faults - reached.faults:
            notes.append(never_injected(name, size, scope))
    notes += _on_handlers(reached, expected, scope)
    return [*dict.fromkeys(notes)]


def nothing_to_check(name: str, lack: str, scope: str = "", detail: object = None) -> Note:
    """Return the note that the property `name` could not have failed, because of `lack`."""
    return vacuous(f"{name} is vacuous: {lack}{scope}", lack, name, detail)


def vacuity_doubt(note: Note, prop: Property, answer: str = REACH_IT) -> Note:
    """Return as a doubt the `note` that `prop` could not have failed.

    It stays a note in a built-in suite, whose other scenarios may test the invariant; see
    `search/vacuity/required.py`.
    """
    if is_of_built_in_suite(prop.scenario):
        return note
    return doubt(note, answer, waiver=f"vacuous:{_lasting_name(prop)}")


def _lasting_name(prop: Property) -> str:
    """Return the name that commands and pytest give to `prop`, also if `check` was called."""
    if is_of_suite(prop.scenario):
        return invariant_of(prop.name).rpartition(".")[2]
    variables = getattr(sys.modules.get(prop.module), "__dict__", {})
    for name, value in variables.items():
        if value is prop:
            return str(name)
    return invariant_of(prop.name)


def doubt_in(scenario: Scenario, note: Note, answer: str, waiver: str) -> Note:
    """Return `note` as a doubt, with its `waiver` if the user of `scenario` can write that."""
    if not is_of_suite(scenario):
        return doubt(note, answer, waiver=waiver)
    if TAKES_ALLOWS.of(scenario.function):
        return doubt(note, answer, waiver=waiver, place="the suite")
    return doubt(note, answer)


def doubt_on(prop: Property, note: Note, answer: str, word: str) -> Note:
    """Return `note` as a doubt whose waiver is `word`, a colon and the name of `prop`.

    In a built-in suite, that is the name of its invariant.
    """
    name = prop.name
    if is_of_suite(prop.scenario):
        name = invariant_of(name).rpartition(".")[2]
    return doubt_in(prop.scenario, note, answer, f"{word}:{name}")


def never_injected(budget: str, size: float, scope: str = "") -> Note:
    """Return the note that no run has used the fault budget of that name and `size`."""
    lack = f"{budget_text(budget, size)} was never injected"
    return vacuous(lack + scope, lack)


def impossible_fault(budget: str, size: float, scope: str = "", need: str = "") -> Note:
    """Return the note that no run can have the disk fault with this `budget` and `size`.

    `need` says what is missing, if that is not what a node needs.
    """
    need = need or _NEEDED_FOR.get(budget, "a durable field that changes")
    lack = never_injected(budget, size).text
    return vacuous(f"{lack}{scope}, because it needs {need}", lack)


def impossible_disk_fault(budget: str, size: float, is_bounded: bool = False) -> Note:
    """Return `impossible_fault` as a doubt. If it `is_bounded`, it is on the runs in the bound."""
    scope = " within the bound" if is_bounded else ""
    answer = "widen the bound, or remove it from Faults" if is_bounded else "remove it from Faults"
    return doubt(impossible_fault(budget, size, scope), answer, waiver=f"unused:{budget}")


def _on_witnesses(reached: Facts, expected: Facts, scope: str) -> Iterator[Note]:
    for companion in expected.witnesses:
        if companion in reached.witnesses:
            continue
        witness = witness_of(companion)
        missing = Missing(witness.name) if witness.name else None
        if witness.is_optional:
            text = f"other scenarios must test this invariant, because {witness.lack}"
            yield hint(text, witness.lack, companion.name, missing)
        else:
            own_scope = scope if witness.is_inferred else ""
            yield nothing_to_check(
                companion.name, witness.lack, own_scope, missing or UNREACHED_WITNESS
            )


def _on_handlers(reached: Facts, expected: Facts, scope: str) -> Iterator[Note]:
    excluded = expected.handlers - reached.handlers
    if not excluded:
        return
    titles = ", ".join(sorted({handler.title for handler in excluded}))
    if expected.has_message and not reached.has_message:
        lack = "no message is handled"
        note = vacuous(f"{lack}{scope}, but runs beyond it reach {titles}", lack)
        yield doubt(note, "widen the bound", waiver="no-messages")
    else:
        yield info(f"{titles} never ran{scope}, only beyond it", detail=EXCLUDED_HANDLERS)
