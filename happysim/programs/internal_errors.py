"""Distinguishes a bug of happysim from a bug of the program that it checks.

A shim raises on purpose by a `raise` statement, or by passing the program's arguments on to the
real function. Any other `TypeError`, `KeyError` or the like from its own frames is an internal
error.
"""

from __future__ import annotations

import asyncio
import traceback
from pathlib import Path
from types import CodeType

from happysim.errors import HappysimError, InternalError
from happysim.programs.errors import Discarded, ProgramError
from happysim.sandbox import error_marks
from happysim.sandbox.internal_errors import DELIBERATE, PROBES, entries_of, instruction_at
from happysim.sandbox.ownership import is_installed

_PACKAGE = Path(__file__).parents[1]
_FOLDERS = tuple(f"{_PACKAGE / each}{Path('/')}" for each in ("programs", "sandbox"))
INTERNAL_ERROR_TYPES = frozenset(
    {TypeError, AttributeError, KeyError, IndexError, NameError, UnboundLocalError, AssertionError}
)
# A function with one of these names may call a base class, or ask a future for its exception.
_DELEGATING = frozenset({"super", "result", "real", "real_write"})


def is_ours(code: CodeType) -> bool:
    """Return whether `code` is happysim's emulation: in its `programs` or `sandbox` package."""
    return code.co_filename.startswith(_FOLDERS)


def own_error(error: BaseException | None) -> BaseException | None:
    """Return the internal error of happysim that is `error`, caused it, or is in its group.

    Return None if there is none.
    """
    found = [error]
    for each in found:
        if each is None:
            continue
        if isinstance(each, Discarded) or is_internal_error(each) or _is_missing_from_shim(each):
            return each
        inner = each.exceptions if isinstance(each, BaseExceptionGroup) else ()
        for other in (each.__cause__, *inner, None if each.__suppress_context__ else _seen(each)):
            if all(other is not known for known in found):
                found.append(other)
    return None


def _seen(error: BaseException) -> BaseException | None:
    """Return `error.__context__`, or None if happysim's emulation caught that exception."""
    trace = error.__context__ and error.__context__.__traceback__
    return error.__context__ if trace and not is_ours(trace.tb_frame.f_code) else None


def is_internal_error(error: BaseException) -> bool:
    """Return whether happysim's emulation has raised `error` unintentionally."""
    *_, trace = None, *entries_of(error)
    if (
        type(error) not in INTERNAL_ERROR_TYPES
        or trace is None
        or not is_ours(trace.tb_frame.f_code)
    ):
        return False
    code = trace.tb_frame.f_code
    instruction = instruction_at(trace)
    if type(error) is AssertionError and instruction == "RAISE_VARARGS":
        return True
    names = {*code.co_names, *code.co_varnames, *code.co_freevars}
    if "CALL" in instruction and _DELEGATING & names:
        return False
    return instruction not in DELIBERATE and code.co_name not in PROBES


def _is_missing_from_shim(error: BaseException) -> bool:
    *_, trace = None, *entries_of(error)
    if type(error) is AttributeError:
        # Tasks, futures and the loop inherit all that the real ones have.
        is_complete = issubclass(type(error.obj), asyncio.Future | asyncio.BaseEventLoop)
        return _is_shim(error.obj) and not is_complete
    if type(error) is not NotImplementedError or trace is None:
        return False
    return _is_shim(trace.tb_frame.f_locals.get("self"))


def _is_shim(value: object) -> bool:
    return str(type(value).__module__).startswith("happysim.programs.")


class EmulationError(ProgramError, InternalError):
    """The emulation has raised by accident. No property that reads the program is to blame."""


def rejection(name: str, error: BaseException) -> ProgramError:
    """Return the error that ends the check of program `name`, because happysim raised `error`."""
    frames = traceback.extract_tb(error.__traceback__)
    if isinstance(error, Discarded):
        last = next((each for each in frames[::-1] if not is_installed(each.filename)), frames[-1])
        return ProgramError(
            f"program {name} cannot be isolated: it waits on an object of an earlier run "
            f"({Path(last.filename).name}, line {last.lineno}, in {last.name}), which was kept "
            "where all runs share it, such as in the standard library; keep it in a global of yours"
        )
    last = frames[-1]
    made = EmulationError(
        f"program {name} cannot be checked: happysim's emulation raised {type(error).__name__}: "
        f"{error} ({Path(last.filename).name}, line {last.lineno}, in {last.name}). Unless the "
        "call has invalid arguments, this is a bug in happysim: please report it"
    )
    made.__cause__ = error
    return made


class own_errors_rejected:
    """A context that turns each exception that no program has raised into a `ProgramError`.

    It surrounds a scheduler, whose own bugs must not be reported as bugs of the program `name`.
    """

    def __init__(self, name: str) -> None:
        self._name = name

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if not isinstance(error, Exception | Discarded) or isinstance(error, HappysimError):
            return
        if not error_marks.PLACE.is_on(error):
            raise rejection(self._name, error)
