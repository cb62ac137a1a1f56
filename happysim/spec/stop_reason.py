"""The reason of an `Unknown` verdict whose search was stopped early."""

from __future__ import annotations

from dataclasses import dataclass

from happysim.model.note import Note, NoteKind

# By the value of `Report.stopped`.
STOPPED = {
    "worlds": "the state budget ran out",
    "budget": "the budget ran out",
    "seconds": "the time ran out",
    "memory": "the memory budget ran out",
    "worker": "a worker process died",
    "disk full": "the disk is full",
    "disk": "a file could not be written or read",
    "interrupt": "interrupted",
}


@dataclass(frozen=True)
class Stop:
    """Why a search stopped early. `cause`, such as "seconds", is a key of `STOPPED`.

    The message is `before`, the text for `cause`, `after`, and then `advice` for the user.
    `runs` counts the complete random runs, if the search makes some that its `Report` omits.
    `obstacle` is the cause for which no search could have given a proof, if `after` names one.
    """

    cause: str
    before: str = ""
    after: str = ""
    advice: str = ""
    runs: int | None = None
    obstacle: str = ""

    @property
    def reason(self) -> Note:
        """The reason of the verdict. Its `detail` is this stop."""
        text = f"{self.before}{STOPPED[self.cause]}{self.after}{self.advice}"
        return Note(NoteKind.STOPPED, text, STOPPED[self.cause], detail=self)


INTERRUPTED = Stop("interrupt").reason
OTHERS_DECIDED = "the search ended when every other property was decided"
NO_START = "no initial state satisfies the constraint `within`"
HANDLER_RAISED = "a handler raised, so some states were not explored"


def stop_in(reason: str) -> Stop | None:
    """Return the stop that `reason` describes, or None if it is any other text."""
    is_stop = isinstance(reason, Note) and reason.kind is NoteKind.STOPPED
    return getattr(reason, "detail", None) if is_stop else None


def after_runs(result: str, cause: str | None, more: str = "", runs: int | None = None) -> str:
    """Return the reason of an `Unknown` verdict after random runs.

    It consists of `result`, the text for `cause` if the runs stopped early, and `more`. `runs` is
    as for `Stop`.
    """
    if cause not in STOPPED:
        return result + more
    return Stop(cause, f"{result}; ", more, runs=runs).reason
