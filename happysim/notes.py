"""The notes of a verdict as data: assumptions, warnings, and what was not explored."""

from happysim.model.note import Note, NoteKind
from happysim.spec.evidence import Evidence
from happysim.spec.report import JobOutcome, JobTotals

__all__ = ["Evidence", "JobOutcome", "JobTotals", "Note", "NoteKind"]
