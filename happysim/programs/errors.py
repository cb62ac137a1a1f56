"""The errors of a program under test."""

from __future__ import annotations

from happysim.errors import HappysimError
from happysim.sandbox import error_marks


class ProgramError(HappysimError):
    """A program does something that cannot be checked, such as a call that is not emulated.

    This is not a bug in the program. The message names the call and an alternative.
    """


class Discarded(BaseException):
    """Unwinds the code of a run that is over. In any other run, it shows a failure of isolation."""


class StartAgain(HappysimError):
    """Internal signal that a run has to be discarded, and repeated from its start."""


class Stuck(Exception):
    """A deadlock: a program is blocked, and no timer, message or thread can wake it.

    `run_programs` raises it. A search or a simulation reports it as a violation of
    `no_handler_raises` or `no_deadlock` instead. It is not a `HappysimError`.
    """

    __module__ = "builtins"  # so that a traceback shows its name alone

    def __init__(self, place: str, waits: str = "") -> None:
        text = f"{waits or 'it waits'}, and nothing else can happen"
        super().__init__(f"deadlock: {text}")
        error_marks.WAITS.put(self, text)
        # The location of the wait, because no code of the program has raised this.
        error_marks.PLACE.put(self, place)


def is_assertion(error: BaseException | None) -> bool:
    """Return True if `error` is a failed `assert` or pytest check, or a group with one."""
    if isinstance(error, BaseExceptionGroup):
        return any(map(is_assertion, error.exceptions))
    return isinstance(error, AssertionError) or (error is not None and "pytrace" in vars(error))
