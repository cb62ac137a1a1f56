"""A proof under a bound that the search has chosen itself, as a note on an `Unknown` verdict."""

from __future__ import annotations

from typing import NamedTuple

from happysim.model.note import Note, NoteKind
from happysim.spec.verdict import Verdict

# The `Note.detail` that says why no bound is offered as a hint.
NO_PROOF = "no proof"


class BoundedProof(NamedTuple):
    """The `Note.detail` that says which runs were all explored: those within some limits.

    Attributes:
        text: The limits in words, such as "every `term` is at most 4".
        condition: The same as a Python expression of `world`, for `within=`.
        beyond: The names of the scenario's properties that need a run beyond the limits.
    """

    text: str
    condition: str
    beyond: tuple[str, ...] = ()

    @property
    def note(self) -> Note:
        """The note on a verdict."""
        return Note(NoteKind.INFO, f"proved while {self.text}", detail=self)


def no_proof(text: str, brief: str) -> Note:
    """Return the note that says why no bound is offered. `brief` is shown without -v."""
    return Note(NoteKind.INFO, text, brief, detail=NO_PROOF)


def bounded_proof_of(verdict: Verdict) -> BoundedProof | None:
    """Return the bound under which the `Unknown` `verdict` was proved, if it has one.

    If that bound excludes a timer or an action, its `text` ends by naming them.
    """
    details = (note.detail for note in verdict.notes if verdict.unknown)
    return next((each for each in details if isinstance(each, BoundedProof)), None)
