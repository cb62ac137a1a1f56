"""`ProgramThread`: one thread of a program, and what it is waiting for."""

from __future__ import annotations

import enum
import threading
from collections.abc import Callable
from contextvars import Context
from functools import partial
from types import FrameType
from typing import Any

from happysim.programs.threads.strand import Strand
from happysim.sandbox.stacks import variables_of

# Added to the number of a thread for `threading.get_ident()`. The main thread keeps its real one.
_FIRST_IDENT = 1000
# The variables in which the workers of `concurrent.futures`, anyio and aiosqlite keep their job.
_JOB_NAMES = ("func", "function", "fn", "task")


class Wait(enum.Enum):
    """Why a thread is paused, which decides whether waking up takes virtual time."""

    # It was preempted, or waits for a mutex or another thread's end: no time.
    TURN = enum.auto()
    LOCK = enum.auto()
    # It starts, waits for a notification or an item, or hands a result to the loop: a delay.
    SIGNAL = enum.auto()


class ProgramThread:
    """The scheduler's record of one thread of a program, which runs `body`.

    The main thread has the `number` 0. `face` is the `threading.Thread` object that the program
    sees.
    """

    # Its stack is hashed by `fingerprint.py`.
    happysim_unhashed = (
        *("strand", "wake", "timer", "traced", "is_inside_line", "is_at_operator", "last_operator"),
        *("context", "handled", "last_step"),
    )

    # While it is paused: whether it can go on, and why it waits.
    is_ready: Callable[[], object] | None = None
    why = Wait.TURN
    text = ""
    # The keys of its pending events, or 0: that of its waking up, and that of its timeout.
    wake = timer = 0
    # True while it has done nothing that another thread could see since it woke up.
    is_fresh = False
    # True if its next call into the event loop counts as the result of a job, and may be delayed.
    owes_delay = False
    # How often it was preempted since it last blocked.
    preempted = 0
    # Counts down to a `submit` after which it needs no switch; see `reductions.jobs_of_map`.
    submits_left = 0
    # Whether its last wait has timed out.
    has_timed_out = False
    # The loop that it has passed to `asyncio.set_event_loop`.
    event_loop: Any = None
    has_set_loop: bool = False
    # Identifies the last step in which it ran; empty during that step.
    last_step = ""
    # Saved when it pauses: the frame that was preempted between lines, its context variables, and
    # the exception that it is handling.
    traced: FrameType | None = None
    context: Context | None = None
    handled: BaseException | None = None
    # Whether the frame `traced` is paused inside a line, and not before one.
    is_inside_line = False
    # Whether that is before an operator, and not after a call.
    is_at_operator = False
    # The `id` of the frame and the offset of the operator in this line that last had a point.
    last_operator: tuple[int, int] | None = None

    def __init__(self, number: int, face: threading.Thread, body: Callable[[], None]) -> None:
        self.number, self.face = number, face
        self.strand = Strand(body)

    @property
    def ident(self) -> int:
        return ident_of(self.number)

    @property
    def title(self) -> str:
        return f"thread {self.number}" if self.number else "the main thread"

    @property
    def is_idle(self) -> bool:
        """True for a worker of a `ThreadPoolExecutor` that has no job."""
        if not is_pooled(self.face) or self.is_ready is None or self.is_ready():
            return False
        return not any(_is_job(each) for each in self.strand.frames())


def is_pooled(face: threading.Thread) -> bool:
    """Return whether the thread `face` is a worker of a `ThreadPoolExecutor`."""
    return getattr(vars(face).get("_target"), "__module__", None) == "concurrent.futures.thread"


def ident_of(number: int) -> int:
    """Return the value of `threading.get_ident()` in the program's thread with `number`."""
    return _FIRST_IDENT + number if number else threading.main_thread().ident or 0


def without_address(text: str) -> str:
    """Replace the main thread's identifier in `text`, because it differs between processes.

    Django names its savepoints after it.
    """
    return text.replace(str(ident_of(0)), str(_FIRST_IDENT))


def job_name(frames: list[FrameType]) -> str:
    """Return the name of the function that a worker with the stack `frames` runs, or ""."""
    for frame in reversed(frames):
        held = variables_of(frame)
        if _is_job(frame):
            held = vars(held["self"]) if held else {}
        for value in (held[name] for name in _JOB_NAMES if name in held):
            if name := _name_of(value[0] if type(value) is tuple and value else value):
                return name
    return ""


def _is_job(frame: FrameType) -> bool:
    return frame.f_code.co_qualname == "_WorkItem.run"


def _name_of(function: Any) -> str:
    while isinstance(function, partial):
        is_wrapped = type(getattr(function.func, "__self__", None)) is Context
        function = function.args[0] if is_wrapped else function.func
    return str(getattr(function, "__name__", "")) if callable(function) else ""
