"""Why a sample within the default budget is not a proof, and what the user can do about that."""

from __future__ import annotations

import enum
from typing import NamedTuple

from happysim.model.note import Note, NoteKind
from happysim.spec.bounded_proof import BoundedProof


class Growing(NamedTuple):
    """The parts of a scenario's state that seem to grow forever.

    Attributes:
        text: A clause that names them, such as "`term` keeps growing", or "" if there are none.
        bound: Small limits for all of them, if they have sizes. Nothing is proved within it yet.
        text_without_calls: Like `text`, without the open calls and the runs that wait.
    """

    text: str = ""
    bound: BoundedProof | None = None
    text_without_calls: str = ""


class UnprovedRetries(NamedTuple):
    """The `Note.detail` that says why there is no proof for any number of retries.

    Attributes:
        obstacle: That reason as a clause, or "" if the search for such a proof has not finished.
    """

    obstacle: str

    @property
    def note(self) -> Note:
        """The note on a verdict."""
        reason = self.obstacle or "its search has not finished"
        text = f"there is no proof for any number of retries, because {reason}"
        return Note(NoteKind.INFO, text, detail=self)


def no_proof_for_all_values(obstacle: str, of: str = "counters") -> Note:
    """Return the note that there is no such proof, because of `obstacle` if there is one."""
    reason = obstacle or "its search has not finished"
    return Note(NoteKind.INFO, f"there is no proof for all values of its {of}, because {reason}")


class Remedy(enum.StrEnum):
    """What the user of a sample can do."""

    LIMIT_GROWTH = "limit growth"
    LIMIT_OR_RANK = "limit or rank"
    LIMIT_RESENDS = "limit resends"
    EXEMPT_UPDATES = "exempt updates"
    SHRINK = "shrink"
    LIFT_BUDGET = "lift budget"
    MORE_RUNS = "more runs"


# `{prefix}` stands for the start of an option.
_ADVICE = {
    Remedy.LIMIT_GROWTH: "for a proof, limit that in the model",
    Remedy.LIMIT_OR_RANK: (
        "for a proof, limit that in the model, which may hide a livelock; if it is a term or a "
        "ballot, give the property view=by_rank(...) instead"
    ),
    Remedy.LIMIT_RESENDS: "for a proof, let the sender give up after a few attempts",
    Remedy.EXEMPT_UPDATES: (
        "for a proof, let it hold during an update, as while a lock is held; if it must hold even "
        "then, pass preemptions=1 to program"
    ),
    Remedy.SHRINK: "for a proof, use fewer nodes, faults or operations",
    Remedy.LIFT_BUDGET: "{prefix}budget=none lets it finish",
    Remedy.MORE_RUNS: "{prefix}for=10m makes more runs",
}


class MissingProof(NamedTuple):
    """The `cause` for which a sample is not a proof, as a clause, and its `remedy`."""

    cause: str
    remedy: Remedy

    def line(self, prefix: str = "--", offer: str = "") -> str:
        """Say both. `prefix` starts an option, and the `offer` of a bound replaces the remedy."""
        advice = _ADVICE[self.remedy].format(prefix=prefix)
        if offer and self.remedy is Remedy.LIFT_BUDGET:
            advice = f"{advice}; or else, {offer}"
        elif offer:
            advice = offer
        return f"no proof, because {self.cause}; {advice}"
