"""Compares a ready-made invariant with its witness on one design.

A design is the source of a module with these names:

- `scenario`, whose states are few and finite;
- `witness`, the claim by hand: an invariant, or a `LastingAgreement`;
- `FORMS`, the ways in which a user might state that claim with the ready-made invariant. Each is a
  function that returns one property, or one for each group of nodes.
"""

from __future__ import annotations

import enum
import importlib.util
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

from happysim import Property, PropertyError, World, always, bfs, check, explore
from happysim.errors import (
    HandlerRaised,
    ProtocolError,
    ScenarioError,
    ScheduleError,
)
from tests.invariants.witnesses.replicas import LastingAgreement

# A design with more states is taken to have infinitely many.
_MOST_STATES = 1_000
# A ready-made invariant adds its own record to each state, and may need more of them.
_MOST_CHECKED_STATES = 20 * _MOST_STATES

Form = Callable[[], Property | list[Property]]


class Answer(enum.Enum):
    """What the ready-made invariant says in one form."""

    HOLDS = "holds"
    BROKEN = "broken"
    UNKNOWN = "unknown"
    ERROR = "error"


class Outcome(enum.Enum):
    """How the answers of all forms compare with the witness."""

    AGREED = "agreed"
    NOT_PASSED = "not passed"  # Each form has a doubt or an error.
    SILENT_PASS = "silent passes"
    ACCUSATION = "accusations"


@dataclass(frozen=True)
class Comparison:
    source: str
    is_broken: bool
    answers: dict[str, Answer]

    @property
    def outcome(self) -> Outcome:
        answers = set(self.answers.values())
        if self.is_broken and Answer.HOLDS in answers:
            return Outcome.SILENT_PASS
        if not self.is_broken and Answer.BROKEN in answers:
            return Outcome.ACCUSATION
        if answers <= {Answer.UNKNOWN, Answer.ERROR}:
            return Outcome.NOT_PASSED
        return Outcome.AGREED

    @property
    def disagrees(self) -> bool:
        return self.outcome in (Outcome.SILENT_PASS, Outcome.ACCUSATION)

    def __str__(self) -> str:
        lines = [f"# the witness: {'broken' if self.is_broken else 'holds'}"]
        lines += [f"# the form {form!r}: {answer.value}" for form, answer in self.answers.items()]
        return "\n".join([*lines, self.source])


def compare(source: str, *, must_break: bool | None = None) -> Comparison | None:
    """Check the design `source` by its witness, and in each of its forms.

    Return None if it raises or has too many states, or if its witness contradicts `must_break`.
    """
    with imported(source) as design:
        is_broken = _is_broken(design)
        if is_broken is None or must_break not in (None, is_broken):
            return None
        answers = {name: _answer(form) for name, form in design.FORMS.items()}
    return Comparison(source, is_broken, answers)


@contextmanager
def imported(source: str) -> Iterator[ModuleType]:
    """Import `source` from a file, because handlers that wait are compiled from theirs."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "witnessed_design.py")
        path.write_text(source, encoding="utf-8")
        spec = importlib.util.spec_from_file_location(path.stem, path)
        module = importlib.util.module_from_spec(spec)
        sys.modules[spec.name] = module
        try:
            spec.loader.exec_module(module)
            yield module
        finally:
            del sys.modules[spec.name]


def _is_broken(design: ModuleType) -> bool | None:
    """Return whether the witness is violated, or None if `design` raises or has too many states."""
    try:
        if isinstance(design.witness, LastingAgreement):
            return design.witness.is_violated(design.scenario(), _MOST_STATES)
        return _is_invariant_violated(design)
    except (HandlerRaised, ProtocolError, ScheduleError):
        return None  # It may also misuse its host, or be unable to take the scenario's first steps.


def _is_invariant_violated(design: ModuleType) -> bool | None:
    witness = always(design.scenario)(design.witness)

    @always(design.scenario)
    def keeps_the_search_going(world: World) -> bool:
        return True

    report = explore(
        design.scenario,
        witness,
        keeps_the_search_going,
        by=bfs(),
        max_worlds=_MOST_STATES,
        past_exceptions=False,
    )
    others = [verdict for prop, verdict in report.verdicts.items() if prop is not witness]
    if not report.complete or any(verdict.broken for verdict in others):
        return None
    return report[witness].broken


def _answer(form: Form) -> Answer:
    try:
        stated = form()
        properties = stated if isinstance(stated, list) else [stated]
        verdicts = [check(prop, max_worlds=_MOST_CHECKED_STATES, workers=1) for prop in properties]
    except (PropertyError, ProtocolError, ScenarioError):
        return Answer.ERROR
    if any(verdict.broken for verdict in verdicts):
        return Answer.BROKEN
    if all(verdict.holds for verdict in verdicts):
        return Answer.HOLDS
    return Answer.UNKNOWN
