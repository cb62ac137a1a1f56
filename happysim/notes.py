"""The notes of a verdict as data: assumptions, warnings, and what was not explored."""

from happysim.model.note import Note, NoteKind
from happysim.spec.evidence import Evidence

__all__ = ["Evidence", "Note", "NoteKind"]
