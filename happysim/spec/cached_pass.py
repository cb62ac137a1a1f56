"""The note on a verdict that comes from an earlier pytest session with the same code."""

from __future__ import annotations

from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.model.note import Note, info
from happysim.spec.verdict import Verdict


class CachedPass(NamedTuple):
    """The `Note.detail` of a cached verdict. All its top-ups together have made `new_runs`."""

    new_runs: int

    @property
    def note(self) -> Note:
        """The note on a verdict."""
        text = "cached, because its code has not changed"
        if self.new_runs:
            text += f"; {count_of(self.new_runs, 'new run')} since its search"
        return info(text, detail=self)


def cached_pass_of(verdict: Verdict) -> CachedPass | None:
    """Return the details of `verdict` if it is cached."""
    details = (note.detail for note in verdict.notes)
    return next((detail for detail in details if isinstance(detail, CachedPass)), None)
