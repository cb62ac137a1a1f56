"""The notes of a verdict as data: assumptions, warnings, and what was not explored."""

from happysim.model.note import Note, NoteKind

__all__ = ["Note", "NoteKind"]
