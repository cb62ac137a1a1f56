"""`SendLog`: what a process was seen to send, and why. It shows the calls that a history lacks."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import IntEnum, auto
from typing import NamedTuple

# The cause of what a plain `on_start`, timer or action sends.
UNASKED = ""


def cause_in(method: str) -> str:
    """Return the cause of what `method` sends, if it waits and no message has begun it."""
    return f"{method}()"


class Place(IntEnum):
    """Where a message is in the history. Each send hashes one, and an `int` does that fastest."""

    OPERATION = auto()
    """It is a client's call, and so an operation by itself."""
    BRACKET = auto()
    """It was sent between `host.invoke` and `host.complete`, by a node whose handlers wait."""
    NONE = auto()
    """It is in no operation, or its node has only plain handlers and cannot know."""


class Sent(NamedTuple):
    """A class of `message` that has gone `to` a process.

    `cause` is the sender of the message that was being handled, or else `UNASKED` or a `cause_in`.
    """

    cause: str
    to: str
    message: type
    place: Place
    is_call: bool = False
    has_timeout: bool = False


@dataclass
class SendLog:
    """The messages of one process. Answers to calls, and the posts of scripts, are left out.

    Attributes:
        sent: Each kind of send, once.
        started: For each `host.start`, its cause and the cause of what the new task sends.
        is_simulated: Whether a simulation adds to it too, which makes each send slower.
    """

    sent: set[Sent] = field(default_factory=set)
    started: set[tuple[str, str]] = field(default_factory=set)
    is_simulated: bool = False
