"""Passes a program's log records to their handlers.

A line for a terminal or a file is not written, but it is still filtered and formatted, under its
handler's lock. That calls the user's code, which may change an object, wait for a lock or raise.
"""

from __future__ import annotations

import logging
import os
import sys
import traceback
from collections.abc import Callable
from functools import partial
from logging.handlers import BufferingHandler
from tempfile import TemporaryFile
from typing import Any

from happysim.model.latency import NS_PER_S
from happysim.programs.fidelity.system import EMPTY_LOG, SKIPPED_EMIT
from happysim.programs.frames import is_in_logger, logged_stack
from happysim.programs.shims.captures import TIMES_OF_RECORDS, add_listener
from happysim.programs.shims.older_handlers import writes_only_to_stream
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.debugger import PROMPT
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.log_text import only_to_show
from happysim.sandbox.output import writes_out
from happysim.sandbox.ownership import Owner, owner_of_file

_NS_PER_MS = 10**6
# These may show whether a log file has grown or rotated. `path_calls.py` rejects the usual ways.
_INSPECTORS_OF_FILES = frozenset(
    {"tell", "fstat", "listdir", "scandir", "iterdir", "glob", "rglob"}
)


def _log(sandbox: ProgramSandbox, real: Any, logger: Any, record: Any) -> None:
    """Log `record`, unless the run is being torn down."""
    if sandbox.loop.aborted_by or sandbox.loop.is_over:  # Its threads end by an exception of ours.
        return
    if PROMPT.tap is not None and PROMPT.tap.is_extra(logger, record):
        only_to_show(partial(real, logger, record))
        return
    error = record.exc_info and record.exc_info[1]
    if error and record.levelno >= logging.ERROR and logger.name != "asyncio":
        sandbox.loop.logged.append(logged_stack(str(record.msg), error, sandbox.loop))
    if not sandbox.listeners and logger.name == "asyncio" and _is_made_by_loop(record):
        return  # A counterexample shows these; see `Loop.logged`.
    _stamp(sandbox, record)
    real(logger, record)


def _stamp(sandbox: ProgramSandbox, record: logging.LogRecord) -> None:
    """Give `record` the run's time and ids, unless it is only written out.

    It may become a part of a state, so it must be the same in each run.
    """
    if not TIMES_OF_RECORDS.isdisjoint(sandbox.loop.words) and is_in_logger():
        elapsed_ns = sandbox.elapsed_ns(sys._getframe())
    elif sandbox.listeners or sandbox.output.is_muted:
        elapsed_ns = 0
    else:
        return
    wall_ns = sandbox.wall_start_ns + elapsed_ns
    record.created = sandbox.in_seconds(wall_ns, is_wall=True)
    record.msecs = wall_ns % NS_PER_S // _NS_PER_MS
    record.relativeCreated = elapsed_ns / _NS_PER_MS
    record.process = sandbox.pid()
    record.thread = sandbox.loop.threads.ident


def _is_made_by_loop(record: logging.LogRecord) -> bool:
    return owner_of_file(record.pathname) in (Owner.PYTHON, Owner.ENGINE)


def _handle(sandbox: ProgramSandbox, real: Any, handler: Any, record: Any) -> Any:
    """Emulate `Handler.handle`."""
    if isinstance(handler, BufferingHandler) and handler not in sandbox.listeners:
        sandbox.patches.follow_items(handler.buffer)  # It is older than the run.
        add_listener(sandbox, handler)
        _stamp(sandbox, record)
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
    """Take the lock of `handler` for this run only, because a thread may pause while it formats.

    Inside `logging` itself, the same call would take the real lock; see `threads/locks.py`.
    """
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
    """Handle `record` for the effects of that, but do not write it."""
    config = sandbox.loop.config
    if isinstance(handler, logging.FileHandler):
        _note_file(sandbox, handler)
    emitter = config.ownership.of_module(type(handler).emit.__module__)
    if emitter is not Owner.USER or not isinstance(handler, logging.StreamHandler):
        _only_format(sandbox, handler, record)
    elif sandboxed(None, writes_only_to_stream, handler, config.ownership):
        _emit_to_nowhere(sandbox, handler, record)
    else:
        config.notes.gaps.add(SKIPPED_EMIT.note(type(handler).__name__))
        _only_format(sandbox, handler, record)
    sandbox.output.take(record)


def _note_file(sandbox: ProgramSandbox, handler: logging.FileHandler) -> None:
    """Record that the file of `handler` lacks a record, so that no result depends on that."""
    notes = sandbox.loop.config.notes
    path = sandboxed(None, os.path.realpath, handler.baseFilename)
    notes.log_files.add(path)
    if handler.stream is None:
        notes.unopened_log_files.add(path)
    if path != os.devnull and not _INSPECTORS_OF_FILES.isdisjoint(sandbox.loop.words):
        notes.gaps.add(EMPTY_LOG.note())


def _emit_to_nowhere(sandbox: ProgramSandbox, handler: Any, record: logging.LogRecord) -> None:
    """Call the user's `emit`, which may also count or raise, with a file that nothing reads."""
    sandbox.patches.follow(handler, "stream")
    stream = handler.stream
    # It is a real file, because `emit` may sync it.
    with sandboxed(None, partial(TemporaryFile, "w", encoding="utf-8")) as nowhere:
        handler.stream = nowhere
        try:
            handler.emit(record)
        finally:
            handler.stream = stream


def _only_format(
    sandbox: ProgramSandbox, handler: logging.Handler, record: logging.LogRecord
) -> None:
    # In a test, pytest's handler keeps each record alive, and raises if it cannot format one.
    is_of_test = sandbox.loop.config.is_test and type(handler).__name__ == "LogCaptureHandler"
    if is_of_test:
        sandbox.kept_records.append(record)
    try:
        _format(handler, record)
    except Exception:  # Other handlers only print the error, as a counterexample does.
        if is_of_test:
            handler.handleError(record)


def _format(handler: logging.Handler, record: logging.LogRecord) -> None:
    """Format `record`, but not the lines of its traceback, which are slow and have no effects."""
    if not record.exc_info or record.exc_text:
        handler.format(record)
        return
    record.exc_text = "".join(traceback.format_exception_only(record.exc_info[1]))
    try:
        handler.format(record)
    finally:
        record.exc_text = None


SHIMS: dict[str, Callable[..., Any]] = {
    "logging:Handler.acquire": _acquire_handler,
    "logging:Handler.handle": _handle,
    "logging:Handler.release": _release_handler,
    "logging:Logger.handle": _log,
}
