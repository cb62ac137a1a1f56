"""Fails a run on an exception in a finalizer or a thread, if pytest's filters make that an error.

Python ignores such exceptions, and pytest turns them into warnings after the test. By then the
schedule that has caused one would be lost.
"""

from __future__ import annotations

import threading
import traceback
import warnings
from contextlib import AbstractContextManager, nullcontext
from typing import Any

import pytest

from happysim.content.overriding import overriding
from happysim.sandbox.intercept import here, sandboxed

# By the name of a plugin of pytest: its warning.
_WARNINGS = {
    "unraisableexception": pytest.PytestUnraisableExceptionWarning,
    "threadexception": pytest.PytestUnhandledThreadExceptionWarning,
}


def live_loop() -> Any:
    """Return the loop of the run that is executing, or None if there is none or it is discarded."""
    loop = getattr(here.sandbox, "loop", None)
    return None if loop is None or loop.is_over else loop


class Filters:
    """The current filters for the warning of pytest's `plugin`. A test may change them later."""

    def __init__(self, config: pytest.Config, plugin: str) -> None:
        self._module = f"_pytest.{plugin}"
        self._filters: list[Any] = []
        if config.pluginmanager.has_plugin(plugin):
            self._filters = [
                row for row in warnings.filters if issubclass(_WARNINGS[plugin], row[2])
            ]

    @property
    def has_error(self) -> bool:
        return any(action == "error" for action, *_ in self._filters)

    def fail_run(self, summary: str, error: BaseException | None) -> bool:
        """Fail the live run with `error` if pytest's warning would be an error; return whether.

        `summary` is the first line of that warning.
        """
        loop = live_loop()
        if loop is None or error is None or not self.is_error(summary, error):
            return False
        loop.failure = loop.failure or error
        return True

    def is_error(self, summary: str, error: BaseException) -> bool:
        """Return whether pytest's warning of `error`, which begins with `summary`, is an error."""
        if not self.has_error:
            return False
        lines = sandboxed(None, traceback.format_exception, error)
        return self._action(f"{summary}\n\n{''.join(lines)}") == "error"

    def _action(self, text: str) -> str:
        for action, message, _, module, _ in self._filters:
            if _matches(message, text) and _matches(module, self._module):
                return str(action)
        return "default"


def _matches(pattern: Any, text: str) -> bool:
    if pattern is None or isinstance(pattern, str):
        return pattern in (None, text)
    return bool(pattern.match(text))


def warn_of_unclosed_loop(config: pytest.Config) -> None:
    """Warn as the finalizer of an unclosed event loop does. Raise only if pytest would fail it."""
    try:
        warnings.warn("unclosed event loop <EventLoop>", ResourceWarning, stacklevel=1)
    except ResourceWarning as warning:
        summary = "Exception ignored in: <function BaseEventLoop.__del__>"
        if Filters(config, "unraisableexception").is_error(summary, warning):
            raise


def failing_on_threads(item: Any) -> AbstractContextManager[object]:
    """Let an exception that ends a thread fail its run of the test `item`, if pytest would."""
    filters = Filters(item.config, "threadexception")
    real = threading.excepthook

    def hook(ended: Any) -> None:
        name = getattr(ended.thread, "name", "<unknown>")
        if not filters.fail_run(f"Exception in thread {name}", ended.exc_value):
            sandboxed(None, real, ended)

    # A run calls only a hook of the user's code.
    hook.__module__ = item.module.__name__
    return overriding(threading, "excepthook", hook) if filters.has_error else nullcontext()
