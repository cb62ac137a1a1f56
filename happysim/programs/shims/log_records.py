"""Passes a program's log records to their handlers.

A line for a terminal or a file is not written, but it is still filtered and formatted, under its
handler's lock. That calls the user's code, which may change an object, wait for a lock or raise.
"""

from __future__ import annotations

import copy
import logging
import os
from collections.abc import Callable
from typing import Any

from happysim.programs.frames import logged_stack
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.output import writes_out
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.virtual_system import WALL_START

# A record may become a part of a state, so it must be the same in each run.
_STAMP = {"created": WALL_START, "msecs": 0, "relativeCreated": 0}


def _log(sandbox: ProgramSandbox, real: Any, logger: Any, record: Any) -> None:
    """Log `record`, unless the run is being torn down."""
    if sandbox.loop.aborted_by or sandbox.loop.is_over:  # Its threads end by an exception of ours.
        return
    error = record.exc_info and record.exc_info[1]
    if error and record.levelno >= logging.ERROR and logger.name != "asyncio":
        sandbox.loop.logged.append(logged_stack(str(record.msg), error, sandbox.loop))
    if not sandbox.listeners and logger.name == "asyncio" and _is_made_by_loop(record):
        return  # A counterexample shows these; see `Loop.logged`.
    if sandbox.listeners or sandbox.output.is_muted:
        vars(record).update(_STAMP, process=sandbox.pid(), thread=sandbox.loop.threads.ident)
    real(logger, record)


def _is_made_by_loop(record: logging.LogRecord) -> bool:
    return owner_of_file(record.pathname) in (Owner.PYTHON, Owner.ENGINE)


def _handle(sandbox: ProgramSandbox, real: Any, handler: Any, record: Any) -> Any:
    """Emulate `Handler.handle`."""
    if sandbox.listeners and handler not in sandbox.listeners:
        record = copy.copy(record)  # Formatting modifies it, and it is a part of the state.
    accepted = handler.filter(record)
    if not accepted:
        return accepted
    if isinstance(accepted, logging.LogRecord):
        record = accepted
    handler.acquire()
    try:
        if _is_discarded(sandbox, handler):
            _discard(sandbox, handler, record)
        else:
            handler.emit(record)
    finally:
        handler.release()
    return accepted


def _acquire_handler(sandbox: ProgramSandbox, real: Any, handler: Any) -> None:
    """Take the run's own lock of `handler`, because a thread may pause while it formats."""
    if handler.lock:
        handler.lock.acquire()


def _release_handler(sandbox: ProgramSandbox, real: Any, handler: Any) -> None:
    if handler.lock:
        handler.lock.release()


def _is_discarded(sandbox: ProgramSandbox, handler: logging.Handler) -> bool:
    """Return whether `handler` must not emit records in the current step."""
    if handler in sandbox.listeners:
        return False
    if writes_out(handler):
        return sandbox.is_replayed or sandbox.output.is_muted
    # A library's handler may send a record away, and has had those of a replayed step.
    owner = sandbox.loop.config.ownership.of_module(type(handler).__module__)
    return sandbox.is_replayed and owner is Owner.LIBRARY


def _discard(sandbox: ProgramSandbox, handler: logging.Handler, record: logging.LogRecord) -> None:
    """Format `record` for the effects of that, but do not write it."""
    # In a test, pytest's handler keeps each record alive, and raises if it cannot format one.
    is_of_test = sandbox.loop.config.is_test and type(handler).__name__ == "LogCaptureHandler"
    if is_of_test:
        sandbox.kept_records.append(record)
    try:
        handler.format(record)
    except Exception:  # Other handlers only print the error, as a counterexample does.
        if is_of_test:
            handler.handleError(record)
    sandbox.output.take(record)
    if isinstance(handler, logging.FileHandler):
        path = sandboxed(None, os.path.realpath, handler.baseFilename)
        sandbox.loop.config.notes.log_files.add(path)


SHIMS: dict[str, Callable[..., Any]] = {
    "logging:Handler.acquire": _acquire_handler,
    "logging:Handler.handle": _handle,
    "logging:Handler.release": _release_handler,
    "logging:Logger.handle": _log,
}
