"""An exception that escaped from a handler or a program: a violation, not an error of ours."""

from __future__ import annotations

from typing import NamedTuple


class Raised(NamedTuple):
    """`message` is the exception's class and text, and `where` its place in the user's code."""

    handler: str
    message: str
    where: str
    is_deadlock: bool = False

    def __str__(self) -> str:
        return f"{self.handler} raised {self.message} ({self.where})"

    @property
    def reason(self) -> RaisedReason:
        """The reason of the verdict."""
        made = RaisedReason(self)
        made.raised = self
        return made


class Misused(Raised):
    """An error of ours that ended a handler. Its message already says where."""

    __slots__ = ()

    def __str__(self) -> str:
        return self.message


class RaisedReason(str):
    """The text of a `Raised`, with its fields at hand so that no code has to parse the text."""

    raised: Raised


def raised_in(reason: str | None) -> Raised | None:
    """Return the exception that `reason` describes, or None if it is any other text."""
    return reason.raised if isinstance(reason, RaisedReason) else None


def is_deadlock(reason: str | None) -> bool:
    """Return whether `reason` reports a program that is blocked forever."""
    raised = raised_in(reason)
    return raised is not None and raised.is_deadlock


def site_of(reason: str | None) -> str | None:
    """Return which failure `reason` is, so that a shrinker keeps it and does not find another.

    That is the handler that raised, or the whole message for an error of ours. It is None if
    `reason` describes no exception, or was read from a file.
    """
    raised = raised_in(reason)
    return None if raised is None else raised.handler or raised.message
