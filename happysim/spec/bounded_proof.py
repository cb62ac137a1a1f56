"""A proof under a bound that the search has chosen itself, as a note on an `Unknown` verdict."""

from __future__ import annotations

from typing import Any, NamedTuple

from happysim.content.plain_text import count_of
from happysim.model.note import Note, NoteKind
from happysim.spec.verdict import Verdict

# The `Note.detail` that says why no bound is offered as a hint.
NO_PROOF = "no proof"
# The steps of a path that are not names of attributes.
ITEMS = "[items]"
VALUES = "[values]"


class Limit(NamedTuple):
    """The largest `size` that a bound allows for the integers at `path` in one `node`.

    Attributes:
        path: A field, and then the attributes, `ITEMS` and `VALUES` that lead into it.
        field: That path in words, such as "`log[...].term` of Server".
        is_length: Whether it limits the lengths of the values there instead.
        is_signed: Whether it limits absolute values.
        named_tuples: The name and the fields of each class of named tuples along `path`.
    """

    node: str
    path: tuple[str, ...]
    field: str
    size: int
    is_length: bool = False
    is_signed: bool = False
    named_tuples: tuple[tuple[str, tuple[str, ...]], ...] = ()

    def reached_text(self, size: int) -> str:
        """Say that the field reaches `size`."""
        if self.is_length:
            return f"{self.field} reaches {count_of(size, 'item')}"
        if self.is_signed:
            return f"{self.field} reaches an absolute value of {size:,}"
        return f"{self.field} reaches {size:,}"


class _Fields(NamedTuple):
    text: str
    condition: str
    beyond: tuple[str, ...] = ()


class BoundedProof(_Fields):
    """The `Note.detail` that says which runs were all explored: those within some limits.

    Attributes:
        text: The limits in words, such as "every `term` is at most 4".
        condition: The same as a Python expression of `world`, for `within=`.
        beyond: The names of the scenario's properties that need a run beyond the limits.
        limits: The limits as data, for each node whose class does not change. It is not an item
            of the tuple, which users may unpack into three names.
        single_steps: For the engine: the names of the limited fields that cannot grow twice.
    """

    limits: tuple[Limit, ...] = ()
    single_steps: tuple[str, ...] = ()

    def with_limits(self, limits: tuple[Limit, ...]) -> BoundedProof:
        """For the engine: return the same proof with `limits`."""
        proof = BoundedProof(*self)
        proof.limits = limits
        return proof

    def changed(self, **fields: Any) -> BoundedProof:
        """For the engine: like `_replace`, but keep the other attributes."""
        proof = BoundedProof(*self._replace(**fields))
        vars(proof).update(vars(self))
        return proof

    @property
    def note(self) -> Note:
        """The note on a verdict."""
        return Note(NoteKind.INFO, f"proved while {self.text}", detail=self)


def no_proof(text: str, brief: str) -> Note:
    """Return the note that says why no bound is offered. `brief` is shown without -v."""
    return Note(NoteKind.INFO, text, brief, detail=NO_PROOF)


def bounded_proof_of(verdict: Verdict) -> BoundedProof | None:
    """Return the bound under which the `Unknown` `verdict` was proved, if it has one.

    If that bound excludes a timer, an action or a part of a finite field, its `text` ends by
    naming them.
    """
    details = (note.detail for note in verdict.notes if verdict.unknown)
    return next((each for each in details if isinstance(each, BoundedProof)), None)
