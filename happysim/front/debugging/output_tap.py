"""Intercepts the prints, log records and breakpoints of code in the sandbox."""

from __future__ import annotations

import logging
import sys
import traceback
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any, TextIO

from happysim.content.overriding import overriding
from happysim.model.program_step import Written
from happysim.sandbox.debugger import PROMPT
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.log_text import formatted
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.sandbox.virtual_system import VirtualSystem

_SIMULATION = ("happysim.sim.runtime.", "happysim.sim.replay.")


class OutputTap:
    """A context manager that intercepts the prints, logs and breakpoints of the user's code.

    They are discarded, except inside `recording`. `was_used` says whether there were any.
    """

    def __init__(self) -> None:
        self.was_used = False
        self._chunks: dict[int, list[Written]] = defaultdict(list)
        self._step: int | None = None
        self._is_entered = self._shows_all_levels = False
        self._stops = self._echoes = False
        self._undo = ExitStack()

    def __enter__(self) -> OutputTap:
        real = logging.Logger.callHandlers

        def call_handlers(logger: logging.Logger, record: logging.LogRecord) -> None:
            self._log(real, logger, record)

        for owner, name, value in (
            (sys, "stdout", _Stream(self, "stdout", sys.stdout)),
            (sys, "stderr", _Stream(self, "stderr", sys.stderr)),
            (logging.Logger, "callHandlers", call_handlers),
            (PROMPT, "may_stop", self._may_stop),
            (PROMPT, "tap", self),
            (self, "_is_entered", True),
        ):
            self._undo.enter_context(overriding(owner, name, value))
        return self

    def __exit__(self, *error: object) -> None:
        self._undo.close()

    def show_all_levels(self) -> None:
        """Record the user's DEBUG and INFO records too, unless they have configured logging."""
        root = logging.getLogger()
        if not root.handlers and root.level == logging.WARNING:
            self._shows_all_levels = True
            root.setLevel(logging.DEBUG)
            self._undo.callback(root.setLevel, logging.WARNING)

    @contextmanager
    def recording(self, step: int, stops: bool) -> Iterator[None]:
        """Record the output of the block as that of step number `step`.

        `breakpoint()` in the user's code is skipped unless `stops`.
        """
        self._step, self._stops, self._echoes = step, stops, False
        try:
            yield
        finally:
            self._step, self._stops = None, False

    def take(self) -> dict[int, list[Written]]:
        """Return and forget the recorded lines, by step."""
        chunks, self._chunks = self._chunks, defaultdict(list)
        return {
            step: [Written(stream, line) for stream, text in each for line in _lines(text)]
            for step, each in chunks.items()
        }

    @property
    def is_recording(self) -> bool:
        """Whether output is being recorded for a step.

        It is not while a program re-executes earlier steps to restore its state.
        """
        return self._step is not None and not getattr(here.sandbox, "is_replayed", False)

    @property
    def _applies(self) -> bool:
        if not self._is_entered or PROMPT.is_open:
            return False
        if isinstance(here.sandbox, RejectingSandbox | VirtualSystem):
            return True
        # A simulation starts its nodes, and follows a schedule, outside of the sandbox.
        callers = (frame.f_globals for frame, _ in traceback.walk_stack(sys._getframe()))
        return any(str(each.get("__name__")).startswith(_SIMULATION) for each in callers)

    def _may_stop(self) -> bool:
        if not self._applies:
            return True
        self.was_used = True
        # Someone who steps through code expects to see its output at once.
        self._echoes = self.is_recording and self._stops
        return self._echoes

    def passes(self, stream: str, text: str) -> bool:
        """Record `text`, written to `stream`, if a step wrote it. Return whether to print it."""
        if not self._applies:
            return True
        self.was_used = True
        if not self.is_recording or not text or _is_in_log_handler():
            return False
        chunks = self._chunks[self._step or 0]
        if chunks and chunks[-1].stream == stream:
            text = chunks.pop().text + text
        chunks.append(Written(stream, text))
        return self._echoes

    def is_extra(self, logger: logging.Logger, record: logging.LogRecord) -> bool:
        """Return whether `logger` has made `record` only because of `show_all_levels`."""
        return self._shows_all_levels and record.levelno < logging.WARNING and _follows_root(logger)

    def _log(self, real: Any, logger: logging.Logger, record: logging.LogRecord) -> None:
        is_extra = self.is_extra(logger, record)
        if not self._applies:
            if not is_extra:
                real(logger, record)
            return
        if is_extra and owner_of_file(record.pathname) is not Owner.USER:
            return
        # A log file gets each record once. A program sees to that itself, in `log_records.py`.
        if not is_extra and (self.is_recording or hasattr(here.sandbox, "listeners")):
            _call_handlers(real, logger, record)
        text = formatted(record) if self.is_recording else ""
        if self.passes("log", text):
            sandboxed(None, sys.stderr.write, text)


def _call_handlers(real: Any, logger: logging.Logger, record: logging.LogRecord) -> None:
    real(logger, record)


def _is_in_log_handler() -> bool:
    """Return whether this thread is inside `_call_handlers`, where another one may have paused."""
    callers = traceback.walk_stack(sys._getframe())
    return any(frame.f_code is _call_handlers.__code__ for frame, _ in callers)


@contextmanager
def muted() -> Iterator[None]:
    """Discard the output of handlers, properties and programs, and skip their breakpoints."""
    with OutputTap():
        yield


class _Stream:
    """Replaces `sys.stdout` or `sys.stderr`, and lets an `OutputTap` filter what is written."""

    def __init__(self, tap: OutputTap, name: str, real: TextIO) -> None:
        self._passes, self._name, self._real = tap.passes, name, real

    def write(self, text: str) -> int:
        # pdb announces a stop before it opens its prompt.
        is_debugger = sys._getframe(1).f_globals.get("__name__") == "pdb"
        if is_debugger or not isinstance(text, str) or self._passes(self._name, text):
            return sandboxed(None, self._real.write, text)
        return len(text)

    def flush(self) -> None:
        sandboxed(None, self._real.flush)

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_real"), name)


def _lines(text: str) -> list[str]:
    return text.removesuffix("\n").split("\n")


def _follows_root(logger: logging.Logger) -> bool:
    return logger.parent is None or (not logger.level and _follows_root(logger.parent))
