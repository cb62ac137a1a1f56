"""Separates bugs of happysim from bugs of the code that it checks.

Each place that turns an exception into a violation calls `raise_if_internal` first. An exception is
ours if our code raised it by accident, and the arguments of the user's call do not explain it.
`programs/internal_errors.py` has stricter rules for the emulation of programs.
"""

from __future__ import annotations

import dis
import os
from collections.abc import Iterator
from pathlib import Path
from types import TracebackType

from happysim.errors import HappysimError, InternalError
from happysim.sandbox import error_marks
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.panics import is_panic

_PACKAGE = Path(__file__).parents[1]


def _paths(*names: str) -> tuple[str, ...]:
    return tuple(f"{_PACKAGE / name}{'' if name.endswith('.py') else os.sep}" for name in names)


# The engine's own bookkeeping. Other modules work on the user's data, like a container or a proxy.
_BOOKKEEPING = _paths(
    *("invariants", "search", "sim", "step", "worlds", "model/site.py", "model/host.py"),
    *("model/host_arguments.py", "model/host_hooks.py", "model/picks.py", "model/readings.py"),
    *("model/waiting/calling.py", "model/waiting/gathering.py", "model/waiting/scheduler.py"),
    "model/waiting/task_list.py",
)
# This code asserts on behalf of a program, or raises its exceptions again.
_OF_PROGRAMS = _paths("front", "programs")
# Bytecode instructions that raise on purpose, pass arguments on, or receive an exception from a
# future.
DELIBERATE = frozenset(
    {"RAISE_VARARGS", "RERAISE", "CALL_FUNCTION_EX"}
    | {"SEND", "YIELD_VALUE", "RESUME", "CLEANUP_THROW"}
)
# These methods raise to say that an attribute or a key is missing.
PROBES = frozenset({"__getattr__", "__getattribute__", "__getitem__", "__delitem__", "__get__"})


def raise_if_internal(error: BaseException) -> None:
    """Raise `InternalError` if `error`, or the error that it wraps, is a bug of happysim."""
    seen: list[BaseException] = []
    each: BaseException | None = error
    while each is not None and not any(each is known for known in seen):
        if isinstance(each, InternalError):
            raise each
        if (place := _accident(each, is_wrapped=bool(seen))) is not None:
            code = place.tb_frame.f_code
            raise InternalError(
                f"happysim raised {type(each).__name__}{f': {each}' if str(each) else ''} "
                f"({Path(code.co_filename).name}, line {place.tb_lineno}, in {code.co_name}). This "
                "is a bug in happysim, not in the code that it checks: please report it"
            ) from each
        seen.append(each)
        each = each.__cause__


def instruction_at(trace: TracebackType) -> str:
    """Return the name of the bytecode instruction at which the frame of `trace` raised."""
    names = (dis.opname[each] for each in trace.tb_frame.f_code.co_code[trace.tb_lasti :: -2])
    # The frame of a compiled extension may have no instructions.
    return next((name for name in names if name != "CACHE"), "")


def _accident(error: BaseException, is_wrapped: bool) -> TracebackType | None:
    """Return the frame in which happysim raised `error` by accident, or None if it did not."""
    if isinstance(error, HappysimError | MemoryError | RecursionError):
        return None
    if not (isinstance(error, Exception) or is_panic(error)) or error_marks.PLACE.is_on(error):
        return None
    ours: list[TracebackType] = []
    is_called = False
    for trace in entries_of(error):
        owner = owner_of_file(trace.tb_frame.f_code.co_filename)
        if owner is Owner.ENGINE:
            ours.append(trace)
        elif owner not in (Owner.PYTHON, Owner.GENERATED):
            ours, is_called = [], True
    # If our code has wrapped an error that it raised itself, it expected that error.
    if not ours or (is_wrapped and not is_called):
        return None
    last, code = ours[-1], ours[-1].tb_frame.f_code
    if isinstance(error, AssertionError | NameError):
        is_ours = last.tb_next is None and not code.co_filename.startswith(_OF_PROGRAMS)
    elif instruction_at(last) in DELIBERATE or not code.co_filename.startswith(_BOOKKEEPING):
        is_ours = False
    elif is_called:
        is_ours = code.co_name not in PROBES and not _is_misuse(error, ours)
    else:
        # A standard invariant wraps the errors of its accessors, so all others are its own.
        files = (each.tb_frame.f_code.co_filename for each in ours)
        is_ours = any(each.startswith(_paths("invariants")) for each in files)
        is_ours = is_ours or not _is_misuse(error, ours)
    return last if is_ours else None


def _is_misuse(error: BaseException, ours: list[TracebackType]) -> bool:
    """Return whether a wrong argument can explain `error`. `ours` begins at the called function."""
    frame = ours[0].tb_frame
    count = frame.f_code.co_argcount + frame.f_code.co_kwonlyargcount
    given = [frame.f_locals.get(name) for name in frame.f_code.co_varnames[:count]]
    if isinstance(error, KeyError):
        keys = error.args[:1]
        return any(key is each or _is_same_atom(key, each) for key in keys for each in given)
    if isinstance(error, IndexError):
        return any(type(each) is int for each in given)
    if isinstance(error, AttributeError):
        is_given = any(error.obj is each for each in given[1:])
        return is_given or not _is_engine_object(error.obj)
    return isinstance(error, TypeError | ValueError | OverflowError)


def _is_same_atom(one: object, other: object) -> bool:
    return type(one) is type(other) and type(one) in (int, str) and one == other


def _is_engine_object(value: object) -> bool:
    return value is None or type(value).__module__.startswith("happysim.")


def entries_of(error: BaseException) -> Iterator[TracebackType]:
    """Yield the entries of the traceback of `error`. It was raised in the last one."""
    trace = error.__traceback__
    while trace is not None:
        yield trace
        trace = trace.tb_next
