"""Passes a program's log records to their handlers.

A line for a terminal or a file is not written, but its filters run and its message is formatted.
Both call the user's code, which may change an object, wait for a lock or raise.
"""

from __future__ import annotations

import copy
import logging
import os
from collections.abc import Callable
from typing import Any

from happysim.programs.frames import callers, logged_stack, scheduled_message
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.output import writes_out
from happysim.sandbox.virtual_system import WALL_START

# A record that becomes part of a state must be the same in each run.
_STAMP = {"created": WALL_START, "msecs": 0, "relativeCreated": 0, "process": 0, "thread": 0}


def _log(sandbox: ProgramSandbox, real: Any, logger: Any, record: Any) -> None:
    """Log `record`, unless the run is being torn down."""
    if sandbox.loop.aborted_by or sandbox.loop.is_over:  # Its threads end by an exception of ours.
        return
    error = record.exc_info and record.exc_info[1]
    if error and record.levelno >= logging.ERROR and logger.name != "asyncio":
        sandbox.loop.logged.append(logged_stack(str(record.msg), error, sandbox.loop))
    if sandbox.listeners:
        vars(record).update(_STAMP)
    elif logger.name == "asyncio":  # A counterexample shows these; see `Loop.logged`.
        return
    real(logger, record)


def _handle(sandbox: ProgramSandbox, real: Any, handler: Any, record: Any) -> Any:
    """Pass the log `record` to `handler`.

    A library's handler may send it away, so that one gets no record of a replayed step again.
    """
    if handler in sandbox.listeners:
        return real(handler, record)
    if writes_out(handler):
        return _write(sandbox, handler, record)
    if sandbox.is_replayed and _is_called_by_logger():
        return False
    return real(handler, _unshared(sandbox, record))


def _is_called_by_logger() -> bool:
    return any(frame.f_code is logging.Logger.callHandlers.__code__ for frame in callers())


def _unshared(sandbox: ProgramSandbox, record: logging.LogRecord) -> logging.LogRecord:
    """Return `record`, or a copy if the program stores it, because a handler modifies it."""
    return copy.copy(record) if sandbox.listeners else record


def _write(sandbox: ProgramSandbox, handler: logging.Handler, record: logging.LogRecord) -> Any:
    """Emulate `Handler.handle` for a `handler` that writes `record` out."""
    accepted = handler.filter(record)
    if not accepted:
        return accepted
    if isinstance(accepted, logging.LogRecord):
        record = accepted
    if handler.filters or record not in sandbox.formatted_records:
        _format(sandbox, handler, record)
    if sandbox.output.is_muted:
        sandbox.output.take(record)
        if isinstance(handler, logging.FileHandler):
            path = sandboxed(None, os.path.realpath, handler.baseFilename)
            sandbox.loop.config.notes.log_files.add(path)
    elif not sandbox.is_replayed:
        _emit(handler, _unshared(sandbox, record))
    return accepted


def _format(sandbox: ProgramSandbox, handler: logging.Handler, record: logging.LogRecord) -> None:
    """Format the message of `record` for its effects. An error fails a test, as in plain pytest."""
    if sandbox.output.is_muted:  # The thread may pause in there, with the record on its stack.
        vars(record).update(_STAMP)
    try:
        scheduled_message(record)
    except Exception:
        if sandbox.loop.config.is_test and type(handler).__name__ == "LogCaptureHandler":
            raise
        return  # Other handlers only print the error, and so does a counterexample.
    sandbox.formatted_records.add(record)


def _emit(handler: logging.Handler, record: logging.LogRecord) -> None:
    handler.acquire()
    try:
        handler.emit(record)
    finally:
        handler.release()


SHIMS: dict[str, Callable[..., Any]] = {
    "logging:Handler.handle": _handle,
    "logging:Logger.handle": _log,
}
