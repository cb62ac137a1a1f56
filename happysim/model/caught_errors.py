"""Finds the errors of happysim, failed assertions and typos that a handler or a script has caught.

Each such exception is added to the `ErrorLog` of the running step when it is created, so a step
without one costs nothing. When the step ends, the first entry of the exception's traceback is the
last frame that it has reached, which is the one that caught it.

A function may catch an error if it names its class, as in `except NoClock`.
"""

from __future__ import annotations

import sys
from builtins import id  # A check for determinism replaces the builtin.
from collections.abc import Callable, Iterator
from dis import opmap
from traceback import walk_stack
from types import FrameType, FunctionType, ModuleType
from typing import Any, NamedTuple, Protocol, TypeVar, cast

from happysim.errors import DiskFull, HappysimError, NothingToChoose
from happysim.model.caught_assertions import (
    ASSERTION_WATCHERS,
    CAUGHT_ADVICE,
    Fate,
    fate_of,
    watch_assertions,
)
from happysim.model.caught_name_errors import TYPO_ADVICE, is_hidden_typo, watch_name_errors
from happysim.model.raised import Tolerated
from happysim.model.site import Site
from happysim.sandbox import error_marks
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file

_F = TypeVar("_F", bound=Callable[..., object])
# After so many exceptions in one step, a loop may be retrying a call that can never succeed.
_RETRIES_MAX = 100
# Naming one of these does not show that the code expects a particular error.
_TOO_GENERAL = (HappysimError, Exception, BaseException, object)
_OWNERSHIP = Ownership()
# By the `id` of the code of each function that runs a step: its variable that is a `Runner`.
_RUNNERS: dict[int, str] = {}


class Unwind(BaseException):
    """Ends a step whose code has caught an error and goes on to cause more."""


class LoggedError(NamedTuple):
    """An `error` of a step.

    `where` names its handler, if that is not the one that began the step. `is_returned` says that
    `host.gather` has made it a result.
    """

    error: BaseException
    where: str = ""
    is_returned: bool = False


ErrorLog = tuple[LoggedError, ...]


class Runner(Protocol):
    """A host or a running script."""

    def _log_error(self, error: BaseException, is_returned: bool = False) -> None: ...


def runs_step(variable: str) -> Callable[[_F], _F]:
    """Mark a function whose `variable` is the `Runner` of the user's code that it calls."""

    def mark(function: _F) -> _F:
        _RUNNERS[id(cast(FunctionType, function).__code__)] = variable
        return function

    return mark


def log_error(error: BaseException) -> None:
    """For the engine: give `error` to the `Runner` of this thread's step, if there is one."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and id(frame.f_code) not in _RUNNERS:
        frame = frame.f_back
    if frame is not None:
        runner: Runner | None = frame.f_locals.get(_RUNNERS[id(frame.f_code)])
        if runner is not None:
            runner._log_error(error)


HappysimError.on_creation = log_error
ASSERTION_WATCHERS.append(log_error)


def watch_caught_errors() -> None:
    """From now on, also log the failed assertions and the `NameError`s of each step."""
    watch_assertions()
    watch_name_errors(log_error)


def logged(log: ErrorLog, entry: LoggedError) -> ErrorLog:
    """Return `log` with `entry`. End the step if it seems to retry an error forever."""
    if len(log) % _RETRIES_MAX == _RETRIES_MAX - 1:
        for earlier in reversed(log):
            trace = earlier.error.__traceback__
            if trace and isinstance(earlier.error, HappysimError) and _is_hidden(earlier):
                _unwind(trace.tb_frame)
                break
    return (*log, entry)


def _unwind(catcher: FrameType) -> None:
    """Raise `Unwind`: at the next line of `catcher` if that still runs, and otherwise now.

    That line is outside the body of its `try`, so not even a bare `except` catches this.
    """
    if not any(frame is catcher for frame, _ in walk_stack(sys._getframe())):
        raise Unwind
    outer = sys.gettrace()
    profile = sys.getprofile()

    def resume_tracing(frame: FrameType, event: str, argument: object) -> None:
        sys.setprofile(profile)
        sys.settrace(outer)

    def trace(frame: FrameType, event: str, argument: object) -> Any:
        if frame is not catcher:
            return None
        # An exception at this instruction would leave the error marked as being handled.
        if event == "line" and frame.f_code.co_code[frame.f_lasti] != opmap["PUSH_EXC_INFO"]:
            if outer is not None and (profile is None or callable(profile)):
                sys.setprofile(resume_tracing)
            raise Unwind  # Python then stops tracing.
        if event == "return":
            sys.settrace(outer)
        return trace

    catcher.f_trace = trace
    sys.settrace(trace)


def has_hidden(log: ErrorLog) -> bool:
    """Return whether `caught_errors` may find something in `log`."""
    return any(map(_is_hidden, log))


def caught_errors(log: ErrorLog, site: Site | None) -> Iterator[BaseException]:
    """Yield the exceptions in `log` that the code of the process at `site` has hidden.

    Raises `InternalError` for a bug of happysim.
    """
    for entry in log:
        error = entry.error
        if not _is_hidden(entry):
            continue
        raise_if_internal(error)
        if isinstance(error, AssertionError | NameError):
            if site is None or Tolerated.CAUGHT_ASSERTIONS in site.tolerated:
                continue
            if isinstance(error, AssertionError) and fate_of(error, _OWNERSHIP) is Fate.EXPECTED:
                continue
            advice = TYPO_ADVICE if isinstance(error, NameError) else CAUGHT_ADVICE
            error_marks.ADVICE.put(error, advice)
            if entry.where:
                error_marks.WHERE.put(error, entry.where)
        yield error


def _is_hidden(entry: LoggedError) -> bool:
    """Return whether code other than happysim's has caught the error, and does not expect it."""
    trace = entry.error.__traceback__
    if trace is None:  # It was never raised.
        return False
    if isinstance(entry.error, DiskFull):  # That is meant to be caught.
        return False
    if isinstance(entry.error, NameError):
        return is_hidden_typo(entry.error, _OWNERSHIP)
    if entry.is_returned:
        return True
    catcher = trace.tb_frame
    if owner_of_file(catcher.f_code.co_filename) is Owner.ENGINE:
        return False
    # The native kernel catches this without a frame, so the last frame is one that it has ended.
    if isinstance(entry.error, NothingToChoose) and catcher.f_lasti == trace.tb_lasti:
        return False
    # `fate_of` knows more ways to expect an assertion.
    return isinstance(entry.error, AssertionError) or not _names_class(catcher, entry.error)


def _names_class(frame: FrameType, error: BaseException) -> bool:
    """Return whether the function of `frame` refers to the class of `error`, or to a base of it."""
    names = frame.f_code.co_names
    values = [frame.f_globals.get(name, frame.f_builtins.get(name)) for name in names]
    values += locals_of(frame).values()
    has_module = any(_is_our_module(value) for value in values)
    for kind in type(error).__mro__:
        if kind in _TOO_GENERAL:
            continue
        if any(value is kind for value in values) or (has_module and kind.__name__ in names):
            return True
    return False


def _is_our_module(value: object) -> bool:
    return type(value) is ModuleType and value.__name__.partition(".")[0] == "happysim"
