"""Reports the other failures that have turned up while one was shrunk."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice

from happysim.content.plain_text import count_of, unescaped
from happysim.content.styled_text import clip
from happysim.model.note import info
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.validation import flaw_of_shrunk
from happysim.spec.verdict import Broken

# The most other failures to report. Each costs a replay, and lines of the report.
_OTHERS_MAX = 2
# The most characters of a reason, so that its note takes about two lines.
_REASON_MAX = 140
# The `detail` of such a note.
_OTHER_FAILURE = "other failure"


def with_other_failures(shrunk: Broken, failure: SameFailure) -> Broken:
    """Return `shrunk` with a note for each valid counterexample that `failure` has rejected."""
    if any(note.detail == _OTHER_FAILURE for note in shrunk.notes):
        return shrunk  # An earlier stage has probably found the same ones.
    for other in islice(failure.others(), _OTHERS_MAX):
        if flaw_of_shrunk(other) is None:
            steps = count_of(len(other.schedule), "step")
            first_line = unescaped(other.reason.partition("\n")[0])
            reason = clip(first_line, _REASON_MAX, "...") or "no message"
            note = info(
                f"shrinking found another failure, in {steps}: {reason}", detail=_OTHER_FAILURE
            )
            shrunk = replace(shrunk, notes=(*shrunk.notes, note))
    return shrunk
