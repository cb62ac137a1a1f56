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
    """Return the note `text` on an exception that is not a violation. It is shown without -v.

    It is a warning if `error` can only be a bug.
    """
    is_of_module = type(error) is AttributeError and isinstance(error.obj, ModuleType)
    if is_of_module or type(error) in _TYPOS:
        return Note(NoteKind.UNHANDLED, text, detail=SET_ASIDE)
    if error is not None and type(error) in LIKELY_BUGS and not _is_deliberate(error):
        return Note(NoteKind.INFO, text, detail=LIKELY_BUG)
    return Note(NoteKind.INFO, text, detail=SET_ASIDE)


def _is_deliberate(error: BaseException) -> bool:
    """Return whether `error` comes from a `raise` statement in the user's code."""
    entries = list(entries_of(error))
    if not entries or is_installed(entries[-1].tb_frame.f_code.co_filename):
        return False
    return instruction_at(entries[-1]) == "RAISE_VARARGS"


class Fate(enum.Enum):
    """What became of such an exception. The value says so in a warning."""

    THREAD = "ended a thread"
    TASK = "ended a task or callback that was never awaited"
    # Python would not log it yet, because the program still has the task.
    HELD = "ended a task that was never awaited"
    JOB = "ended an executor's job whose result was never read"
    AWAITED = "was awaited"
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


@dataclass(frozen=True)
class Answered:
    """The `submit=` of the program `server` has returned, or has refused a request."""

    server: str


@dataclass(frozen=True)
class NotReady:
    """The `submit=` of `server` has raised `uncaught` before its first answer since its start.

    That is a bug only if the server never answers, because it may still have been starting.
    """

    server: str
    uncaught: Uncaught


Record = Uncaught | Answered | NotReady


class _CurrentRun:
    """Collects such exceptions. A process makes one run at a time.

    `holding` has, by its name, the event loop of each program that holds a failed task or job.
    `so_far` outlasts the runs, for a progress line: it has the last fate by class and place.
    """

    def __init__(self) -> None:
        self.found: dict[Record, None] = {}
        self.holding: WeakValueDictionary[str, Any] = WeakValueDictionary()
        self.so_far: dict[tuple[str, str], Uncaught] = {}

    def see(self, uncaught: Uncaught) -> None:
        """Add `uncaught` to `so_far`. A task that is held for now may be awaited, as before."""
        key = uncaught.name, uncaught.place
        if uncaught.fate is not Fate.HELD or key not in self.so_far:
            self.so_far[key] = uncaught

    def fatal_so_far(self) -> list[Uncaught]:
        """Return those of `so_far` that nothing has caught. Another thread may be adding one."""
        caught = Fate.AWAITED, Fate.SUBMIT, Fate.REFUSED
        return [each for each in self.so_far.copy().values() if each.fate not in caught]

    def take(self) -> frozenset[Record]:
        """Return those since the last call. Call it before a run, and while its programs exist."""
        for loop in [*self.holding.values()]:
            loop.note_held()
        found = frozenset(self.found)
        self.found.clear()
        self.holding.clear()
        return found


UNCAUGHT = _CurrentRun()
