"""Keeps captured logs, output and warnings private to one run.

Otherwise a test would see what other runs wrote. Lines that only go to a terminal or a file are not
part of the state; see `programs/output.py`.
"""

from __future__ import annotations

import copy
import io
import logging
import sys
import warnings
from collections.abc import Callable
from typing import Any

from happysim.model.note import assumption
from happysim.programs.frames import is_aside, logged_stack
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.shims.time_and_random import ProgramSandbox as Around
from happysim.sandbox.virtual_system import WALL_START

_STAMP = {"created": WALL_START, "msecs": 0, "relativeCreated": 0, "process": 0, "thread": 0}
_UNTOLD = ("lock", "formatter")
_INSTEAD = {
    "CaptureFixture": ("uses capsys or capfd", "contextlib.redirect_stdout(io.StringIO())"),
    "WarningsRecorder": ("uses recwarn", "pytest.warns(...)"),
}


def take_over(around: Around, fixture: Any) -> None:
    """Give the run a private `caplog`. Raises `ProgramError` for other capture fixtures."""
    if refused := _INSTEAD.get(type(fixture).__name__):
        around.loop.reject(
            f"{refused[0]}, which would mix the output of all runs", f"write `with {refused[1]}`"
        )
    handler = fixture.handler
    _own(around, handler, "stream", "level", "filters")
    _listen(around, handler)


def heard(around: Around) -> list[Any]:
    """Return the state of the handlers that store the run's log records."""
    return [
        (type(each), {name: held for name, held in vars(each).items() if name not in _UNTOLD})
        for each in around.listeners
    ]


def _own(around: Around, owner: Any, *names: str) -> None:
    for name in names:
        if around.patches.follow(owner, name):
            setattr(owner, name, copy.copy(getattr(owner, name)))


def _listen(around: Around, handler: logging.Handler) -> None:
    if handler not in around.listeners:
        around.listeners.append(handler)
        around.loop.note(
            assumption("all captured log records have the same timestamp", "one timestamp in logs")
        )


def _is_called_by_author() -> bool:
    """Return whether the user or `caplog` is calling. Other logging setup is meant to persist."""
    # Skip the frames of the shim and its wrapper.
    module = sys._getframe(3).f_globals.get("__name__")
    return (is_isolated(module) or module == "_pytest.logging") and not is_aside()


def _log(around: Around, real: Any, logger: Any, record: Any) -> None:
    """Log `record`, unless the run is discarded, or is a replay that captures no logs."""
    if around.loop.aborted_by or around.loop.is_over:  # Its threads end by an exception of ours.
        return
    error = record.exc_info and record.exc_info[1]
    if error and record.levelno >= logging.ERROR and logger.name != "asyncio":
        around.loop.logged.append(logged_stack(str(record.msg), error, around.loop))
    if around.listeners:
        vars(record).update(_STAMP)
    elif logger.name == "asyncio":  # A counterexample shows these; see `Loop.logged`.
        return
    if around.listeners or not around.is_replayed:
        real(logger, record)


def _handle(around: Around, real: Any, handler: Any, record: Any) -> Any:
    if handler not in around.listeners and around.output.takes(handler, record):
        return True
    if not around.listeners or handler in around.listeners:
        return real(handler, record)
    # Pass a copy, because formatting modifies the record.
    return not around.is_replayed and real(handler, copy.copy(record))


def _set_level(around: Around, real: Any, logger: Any, level: Any) -> None:
    if _is_called_by_author():
        around.patches.follow(logger, "level")
    real(logger, level)


def _add_handler(around: Around, real: Any, logger: Any, hdlr: Any) -> None:
    if _is_called_by_author():
        _own(around, logger, "handlers")
        kind, stream = type(hdlr), getattr(hdlr, "stream", None)
        is_own = is_isolated(kind.__module__) and stream is None
        if is_own or isinstance(stream, io.StringIO) or vars(hdlr).keys() & {"buffer", "queue"}:
            _listen(around, hdlr)
    real(logger, hdlr)


def _redirect(around: Around, real: Any, redirection: Any) -> Any:
    around.patches.follow(sys, redirection._stream)
    return real(redirection)


def _catch_warnings(around: Around, real: Any, catcher: Any) -> Any:
    for name in ("filters", "showwarning", "_showwarnmsg_impl"):
        around.patches.follow(warnings, name)
    return real(catcher)


SHIMS: dict[str, Callable[..., Any]] = {
    "contextlib:_RedirectStream.__enter__": _redirect,
    "logging:Handler.handle": _handle,
    "logging:Logger.addHandler": _add_handler,
    "logging:Logger.handle": _log,
    "logging:Logger.setLevel": _set_level,
    "warnings:catch_warnings.__enter__": _catch_warnings,
}
