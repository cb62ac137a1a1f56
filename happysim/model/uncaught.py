"""An exception that has ended a thread or a task of a program, while the program went on."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from types import ModuleType
from typing import Any
from weakref import WeakValueDictionary

from happysim.model.note import LIKELY_BUG, SET_ASIDE, Note, NoteKind
from happysim.sandbox.internal_errors import entries_of, instruction_at
from happysim.sandbox.ownership import is_installed

# What a correct program gets if its peer has crashed, is cut off, or hangs up.
_OF_FAULTS = ConnectionError, EOFError, TimeoutError
# No code raises these on purpose, or because of a fault. A subclass may be deliberate.
_TYPOS = (NameError, UnboundLocalError)
# These are usually bugs too, but some code expects them.
LIKELY_BUGS = (
    *_TYPOS,
    AttributeError,
    ImportError,
    IndexError,
    KeyError,
    ModuleNotFoundError,
    RecursionError,
    TypeError,
    ZeroDivisionError,
)


def set_aside(text: str, error: BaseException | None = None) -> Note:
    """Return the note `text` on an exception that is not a violation. It is shown without -v."""
    if error is not None and is_accident(error):
        return Note(NoteKind.INFO, text, detail=LIKELY_BUG)
    return Note(NoteKind.INFO, text, detail=SET_ASIDE)


def is_typo(error: BaseException) -> bool:
    """Return whether `error` can only be a bug."""
    is_of_module = type(error) is AttributeError and isinstance(error.obj, ModuleType)
    return is_of_module or type(error) in _TYPOS


def is_accident(error: BaseException) -> bool:
    """Return whether `error` is a likely bug that the user's code has not raised on purpose."""
    return type(error) in LIKELY_BUGS and not _is_deliberate(error)


def is_of_fault(error: BaseException) -> bool:
    """Return whether `error` is that of a broken connection, or a library's wrapper for one."""
    if is_accident(error):
        return False
    chain: list[BaseException] = []
    link: BaseException | None = error
    while link is not None and link not in chain:
        chain.append(link)
        link = link.__cause__ or link.__context__
    return any(isinstance(link, _OF_FAULTS) for link in chain)


def _is_deliberate(error: BaseException) -> bool:
    """Return whether `error` comes from a `raise` statement in the user's code."""
    entries = list(entries_of(error))
    if not entries or is_installed(entries[-1].tb_frame.f_code.co_filename):
        return False
    return instruction_at(entries[-1]) == "RAISE_VARARGS"


class Fate(enum.Enum):
    """What became of such an exception. The value says so in a message."""

    THREAD = "ended a thread"
    TASK = "ended a task or callback that was never awaited"
    # Python would not log it yet, because the program still has the task.
    HELD = "ended a task that was never awaited"
    # `cancel()` on a task that has failed keeps Python from logging its exception.
    CANCELLED = "ended a task that was then cancelled, and never awaited"
    # The same, if the program may have meant to discard the result, as after a race.
    DISCARDED = "ended a task whose result was discarded by cancel()"
    # The program's own hook or handler has got it, or its code has called `call_exception_handler`.
    REPORTED = "ended a task or a thread, and was only reported"
    JOB = "ended an executor's job whose result was never read"
    # The program has read another job of the same `as_completed`, or `wait` for the first.
    LOST = "ended an executor's job that had lost a race"
    GATHERED = "ended a gather() that was never awaited"
    # The `submit=` of a suite has raised it: by accident, or perhaps to refuse the request.
    SUBMIT = "was raised by submit="
    REFUSED = "was raised by submit=, perhaps on purpose"


@dataclass(frozen=True)
class Uncaught:
    """The exceptions of the class `name` from one `place`, with the `traceback` of one of them."""

    name: str
    place: str
    fate: Fate
    traceback: str = field(default="", compare=False)

    def __str__(self) -> str:
        return f"{self.name}{self.place and f' ({self.place})'} {self.fate.value}"


class _CurrentRun:
    """Collects such exceptions. A process makes one run at a time.

    `holding` has, by its name, the event loop of each program that holds a failed task or job.
    `steps` counts the steps of all programs, to measure for how long one has been held.
    """

    def __init__(self) -> None:
        self.found: dict[Uncaught, None] = {}
        self.holding: WeakValueDictionary[str, Any] = WeakValueDictionary()
        self.steps = 0
        self._tail_start = 0

    def begin(self) -> None:
        """Forget what earlier runs, and the paused programs of a search, have left."""
        self.found.clear()
        self.holding.clear()
        self.begin_tail()

    def begin_tail(self) -> None:
        """Note that the last part of the run, in which only daemons go on, starts no earlier."""
        self._tail_start = self.steps

    def note_held(self) -> None:
        """Record what programs have held unread for half of the tail. Call it as a run ends.

        A run may end at any moment, so a program may be about to read a more recent failure.
        """
        for loop in [*self.holding.values()]:
            loop.note_held((self._tail_start + self.steps + 1) // 2)

    def take(self) -> frozenset[Uncaught]:
        """Return those since `begin`."""
        found = frozenset(self.found)
        self.begin()
        return found


UNCAUGHT = _CurrentRun()
