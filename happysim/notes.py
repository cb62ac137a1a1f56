"""The notes of a verdict as data: assumptions, warnings, and what was not explored."""

from happysim.model.note import Note, NoteKind
from happysim.spec.evidence import Evidence
from happysim.spec.report import JobTotals

__all__ = ["Evidence", "JobTotals", "Note", "NoteKind"]
