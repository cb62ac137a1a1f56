"""Keeps captured logs, output and warnings private to one run.

Otherwise a test would see what other runs wrote. Lines that only go to a terminal or a file are not
part of the state; see `log_records.py`.
"""

from __future__ import annotations

import copy
import io
import logging
import sys
import threading
import warnings
from collections.abc import Callable
from functools import partial
from typing import Any

from happysim.model.note import assumption
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.shims.log_setup import is_called_by_user
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import here
from happysim.sandbox.output import detach_wrappers, is_in_memory

_STREAMS_AND_HOOKS = (
    *((sys, name) for name in ("stdin", "stdout", "stderr", "excepthook", "unraisablehook")),
    (threading, "excepthook"),
)
# Only for code with one of these names does a record read the clock, which adds to the state.
TIMES_OF_RECORDS = frozenset({"created", "msecs", "relativeCreated"})
_ONE_TIMESTAMP = assumption(
    "all captured log records have the same timestamp", "one timestamp in logs"
)
_UNHASHED = ("lock", "formatter")
_SETTINGS = frozenset({"level", "propagate", "disabled", "handlers", "filters"})
_INSTEAD = {
    "CaptureFixture": ("uses capsys or capfd", "contextlib.redirect_stdout(io.StringIO())"),
    "WarningsRecorder": ("uses recwarn", "pytest.warns(...)"),
}


def isolate_fixture(sandbox: ProgramSandbox, fixture: Any) -> None:
    """Give the run its own copy of the `caplog` `fixture`. Reject other capture fixtures."""
    if rejected := _INSTEAD.get(type(fixture).__name__):
        sandbox.loop.reject(
            f"{rejected[0]}, which would mix the output of all runs", f"write `with {rejected[1]}`"
        )
    handler = fixture.handler
    _copy_attributes(sandbox, handler, "stream", "level", "filters")
    add_listener(sandbox, handler)


def text_streams(handlers: list[logging.Handler]) -> list[io.StringIO | None]:
    """Return the `StringIO` of each of `handlers`, or None for one that has none."""
    streams = (vars(handler).get("stream") for handler in handlers)
    return [stream if type(stream) is io.StringIO else None for stream in streams]


def listen(handlers: list[logging.Handler], streams: list[io.StringIO | None]) -> None:
    """Make the records that the older `handlers` store a part of the current run's state.

    `streams` are the run's copies of their `text_streams`.
    """
    if isinstance(sandbox := here.sandbox, ProgramSandbox):
        for handler, stream in zip(handlers, streams, strict=True):
            if stream is not vars(handler).get("stream") and stream is not None:
                sandbox.patches.follow(handler, "stream")
                vars(handler)["stream"] = stream
            add_listener(sandbox, handler)


def follow_streams(sandbox: ProgramSandbox) -> None:
    """Give a new run its own standard streams, exception hooks and root log handlers."""
    for owner, name in _STREAMS_AND_HOOKS:
        sandbox.patches.follow(owner, name)
    sandbox.patches.follow_items(logging.root.handlers)
    sandbox.at_end.append(partial(detach_wrappers, sys.stdout, sys.stderr))


def captured_logs(sandbox: ProgramSandbox) -> list[Any]:
    """Return the attributes of the handlers that store the run's log records, to be hashed."""
    return [
        (type(each), {name: held for name, held in vars(each).items() if name not in _UNHASHED})
        for each in sandbox.listeners
    ]


def _copy_attributes(sandbox: ProgramSandbox, owner: Any, *names: str) -> None:
    """Give the run its own shallow copies of the attributes `names` of `owner`."""
    for name in names:
        if sandbox.patches.follow(owner, name):
            setattr(owner, name, copy.copy(getattr(owner, name)))


def add_listener(sandbox: ProgramSandbox, handler: logging.Handler) -> None:
    """Make the records that `handler` stores a part of the run's state."""
    if handler not in sandbox.listeners:
        sandbox.listeners.append(handler)
        if TIMES_OF_RECORDS.isdisjoint(sandbox.loop.words):
            sandbox.loop.note(_ONE_TIMESTAMP)


def _set_attribute(sandbox: ProgramSandbox, real: Any, logger: Any, name: str, value: Any) -> None:
    if name in _SETTINGS and name in vars(logger) and is_called_by_user():
        sandbox.patches.follow(logger, name)
    real(logger, name, value)


def _get_logger(sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any) -> Any:
    logger = real(*args, **kwargs)
    if is_called_by_user():  # It may call `logger.handlers.clear()`.
        sandbox.patches.follow_items(logger.handlers)
    return logger


def _change_list(
    name: str, sandbox: ProgramSandbox, real: Any, owner: Any, /, *args: Any, **kwargs: Any
) -> None:
    """Call `real`, which changes the list `name` of `owner`, for this run only."""
    if is_called_by_user():
        sandbox.patches.follow_items(getattr(owner, name))
    real(owner, *args, **kwargs)


def _add_handler(sandbox: ProgramSandbox, real: Any, logger: Any, hdlr: Any) -> None:
    if is_called_by_user():
        sandbox.patches.follow_items(logger.handlers)
        kind, stream = type(hdlr), getattr(hdlr, "stream", None)
        is_own = is_isolated(kind.__module__) and stream is None
        if is_own or is_in_memory(stream) or vars(hdlr).keys() & {"buffer", "queue"}:
            add_listener(sandbox, hdlr)
    real(logger, hdlr)


def _catch_warnings(sandbox: ProgramSandbox, real: Any, catcher: Any) -> Any:
    for name in ("filters", "showwarning", "_showwarnmsg_impl"):
        sandbox.patches.follow(warnings, name)
    return real(catcher)


SHIMS: dict[str, Callable[..., Any]] = {
    "logging:Logger.addHandler": _add_handler,
    "logging:Logger.removeHandler": partial(_change_list, "handlers"),
    "logging:Filterer.addFilter": partial(_change_list, "filters"),
    "logging:Filterer.removeFilter": partial(_change_list, "filters"),
    "logging:Logger.__setattr__": _set_attribute,
    "logging:Manager.getLogger": _get_logger,
    "warnings:catch_warnings.__enter__": _catch_warnings,
}
