"""The reason of an `Unknown` verdict whose search was stopped early."""

from __future__ import annotations

from dataclasses import dataclass

# By the value of `Report.stopped`.
STOPPED = {
    "worlds": "the state budget ran out",
    "seconds": "the time ran out",
    "memory": "the memory budget ran out",
    "disk full": "the disk is full",
    "disk": "a file could not be written or read",
    "interrupt": "interrupted",
}


@dataclass(frozen=True)
class Stop:
    """A key of `STOPPED`, the text `before` and `after` its words, and `advice` for the user."""

    cause: str
    before: str = ""
    after: str = ""
    advice: str = ""

    @property
    def reason(self) -> StopReason:
        """The reason of the verdict."""
        made = StopReason(f"{self.before}{STOPPED[self.cause]}{self.after}{self.advice}")
        made.stop = self
        return made


class StopReason(str):
    """The text of a `Stop`, with its fields at hand so that no code has to parse the text."""

    stop: Stop


INTERRUPTED = Stop("interrupt").reason


def stop_in(reason: str) -> Stop | None:
    """Return the stop that `reason` describes, or None if it is any other text."""
    return reason.stop if isinstance(reason, StopReason) else None


def after_runs(result: str, cause: str | None, more: str = "") -> str:
    """Return the `result` of random runs, then `cause` if that stopped them early, then `more`."""
    return Stop(cause, f"{result}; ", more).reason if cause in STOPPED else result + more
