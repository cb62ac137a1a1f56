"""Describes an exception that escaped from a handler or a program, which counts as a violation."""

from __future__ import annotations

import enum
import os
import re
import traceback
from collections.abc import Iterable
from contextvars import ContextVar
from types import FrameType
from typing import NamedTuple

from happysim.errors import HandlerPassedBadArgument, HandlerRaised
from happysim.model.exception_texts import class_and_message
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file

# Python 3.11 is slow to look up a member of an enum.
_USER = Owner.USER
# At most this many exceptions of a chain, and of a group, are shown.
_CAUSES_MAX = 5
# Whether a formatter of this file is in a traceback depends on pytest's terminal.
_PYTEST_LOGS = f"_pytest{os.sep}logging.py"


class AfterRaise(enum.Enum):
    """What follows an exception in a handler or a program. One in a client script ends the run.

    With `CRASH`, the step that raises has no effect but to consume its event and to crash its node,
    free of any budget. A real process can always crash there, before the handler has done anything.
    `FREEZE` is the same, except that properties still see the node's last fields. It serves only
    to confirm a violation; see `flaw_past_exception`.
    """

    END = "end"
    CRASH = "crash"
    FREEZE = "freeze"


class Tolerated(enum.Flag):
    """The errors after which a run goes on, because it did in the release that saved its trace."""

    NOTHING = 0
    # They end a task, a thread or a job of a program, and nothing retrieves them.
    UNCAUGHT_EXCEPTIONS = enum.auto()
    CAUGHT_ASSERTIONS = enum.auto()


# The setting of the process that is taking a step of programs, which several scenarios may share.
AFTER_RAISE = ContextVar("AFTER_RAISE", default=AfterRaise.END)


class Line(NamedTuple):
    """One frame of a stack. `is_own` is true if it runs the user's code."""

    file: str
    number: int
    function: str
    is_own: bool


class Stack(NamedTuple):
    """A traceback, or the await chain of a blocked task or thread. `lines` are outermost first.

    `ending` is the exception, or what is waited for. `causes` are chained and grouped exceptions.
    """

    title: str
    lines: tuple[Line, ...]
    ending: str = ""
    causes: tuple[Stack, ...] = ()
    is_blocked: bool = False


class Details(NamedTuple):
    """Details of a program's state that are displayed, but never saved or compared.

    `names` pairs the text of a task with its name. `ready` are the tasks that run in the event
    loop's next iteration.
    """

    names: tuple[tuple[str, str], ...] = ()
    ready: tuple[str, ...] = ()
    logged: tuple[Stack, ...] = ()


class Place(str):
    """The text of the location of a failure, with the `stacks` that explain it.

    The stacks name lines of Python and of libraries, so they are displayed, but never saved or
    compared. `line` is the one that the text names, if that is known. `assertion` is the text
    of a program's failed `assert`, whose frame is gone by the time that it is reported.
    """

    assertion = ""
    stacks: tuple[Stack, ...] = ()
    line: Line | None = None

    @classmethod
    def of(cls, text: str, stacks: Iterable[Stack], line: Line | None = None) -> Place:
        made = cls(text)
        made.stacks = tuple(stacks)
        made.line = line
        return made


class Livelock(str):
    """The `message` of a `Raised` for a program that keeps running, but can never terminate."""

    __slots__ = ()


class Raised(NamedTuple):
    """An exception that escaped from a handler or a program, or a deadlock of a program.

    `message` is the exception's class and text or, for a deadlock, what the program waits for.
    `where` is its location in the user's code.
    """

    handler: str
    message: str
    where: str
    is_deadlock: bool = False

    def __str__(self) -> str:
        if isinstance(self.message, Livelock):
            return f"livelock: {self.handler} {self.message} ({self.where})"
        if self.is_deadlock:
            return f"deadlock: {self.handler} is blocked: {self.message} ({self.where})"
        return f"{self.handler} raised {self.message} ({self.where})"

    @property
    def deadlock_text(self) -> str:
        """For a deadlock or a livelock: its description, without the program and the place."""
        if isinstance(self.message, Livelock):
            return f"livelock: it {self.message}"
        return f"deadlock: {self.message}"

    @property
    def line(self) -> Line | None:
        """The line that has raised, if that is known."""
        return self.where.line if isinstance(self.where, Place) else None

    @property
    def library_line(self) -> Line | None:
        """The innermost line of an installed package below `line`, which may be under test too."""
        stacks = self.where.stacks if isinstance(self.where, Place) else ()
        if not stacks or self.line is None:
            return None
        for line in reversed(stacks[0].lines):
            if line.file == self.line.file:
                break
            if owner_of_file(line.file) is Owner.LIBRARY and not line.file.endswith(_PYTEST_LOGS):
                return line
        return None

    @property
    def cause(self) -> tuple[str, Line] | None:
        """The class and the user's line of the innermost exception that this one wraps, if any.

        Of a group, the first member counts.
        """
        stacks = self.where.stacks if isinstance(self.where, Place) else ()
        found = None
        while stacks and stacks[0].causes:
            stacks = stacks[0].causes
            name = re.split(r"[:\s]", stacks[0].ending)[0].rpartition(".")[2]
            own_lines = [line for line in stacks[0].lines if line.is_own]
            # A timeout cancels its task wherever that happens to wait.
            if own_lines and name != "CancelledError":
                found = name, own_lines[-1]
        return found

    def error(self, message: str) -> HandlerRaised:
        """Return the error with `message` for a step that was taken by hand."""
        return HandlerRaised(message)

    @property
    def reason(self) -> RaisedReason:
        """This failure as the `reason` of a `Broken` verdict."""
        made = RaisedReason(self)
        made.raised = self
        return made


class Misused(Raised):
    """A happysim usage error that ended a handler. Its message already includes the location."""

    __slots__ = ()

    def __str__(self) -> str:
        return self.message


class RaisedByArgument(Raised):
    """A `BadArgument` that ended a handler or a script."""

    __slots__ = ()

    def error(self, message: str) -> HandlerRaised:
        """Return the error with `message` for a step that was taken by hand."""
        return HandlerPassedBadArgument(message)


class RaisedReason(str):
    """The text of a `Raised`, with its fields at hand so that no code has to parse the text."""

    raised: Raised


def lines_of(outer_first: Iterable[tuple[FrameType, int]], owners: Ownership) -> tuple[Line, ...]:
    """Convert (frame, line number) pairs to `Line` records, leaving out happysim's own frames."""
    return tuple(
        Line(frame.f_code.co_filename, number, frame.f_code.co_qualname, owner is _USER)
        for frame, number in outer_first
        if (owner := owners.of_frame(frame)) is not Owner.ENGINE
    )


def error_stack(title: str, error: BaseException, ownership: Ownership) -> Stack:
    """Return the traceback of `error`, with its causes and the members of its group."""
    seen: set[int] = set()

    def stack(title: str, error: BaseException, depth: int) -> Stack:
        seen.add(id(error))
        members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
        related = [("which contains", each) for each in members[:_CAUSES_MAX]]
        if error.__cause__ is not None:
            related.append(("caused by", error.__cause__))
        elif error.__context__ is not None and not error.__suppress_context__:
            related.append(("while handling", error.__context__))
        causes = (stack(*each, depth - 1) for each in related if depth and id(each[1]) not in seen)
        lines = lines_of(traceback.walk_tb(error.__traceback__), ownership)
        return Stack(title, lines, class_and_message(error), tuple(causes))

    return stack(title, error, _CAUSES_MAX)


def assertion_at(place: str) -> str:
    """Return the text of the program's assertion that has failed at `place`, or ""."""
    return place.assertion if isinstance(place, Place) else ""


def raised_in(reason: str | None) -> Raised | None:
    """Return the exception that `reason` describes, or None if it is any other text."""
    return reason.raised if isinstance(reason, RaisedReason) else None


def stacks_of(reason: str | None) -> tuple[Stack, ...]:
    """Return the tracebacks and await chains behind `reason`, if it describes a `Raised`."""
    raised = raised_in(reason)
    return raised.where.stacks if raised and isinstance(raised.where, Place) else ()


def is_deadlock(reason: str | None) -> bool:
    """Return whether `reason` reports a program that is blocked forever."""
    raised = raised_in(reason)
    return raised is not None and raised.is_deadlock
