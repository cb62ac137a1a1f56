"""Keeps the garbage of discarded runs from failing tests.

A search abandons most runs halfway, and their objects then warn in `__del__` that they were not
closed. Collecting after each test would cost more than most checks do. So such errors are ignored
during checked tests, and the garbage is collected before any other test and at the end.
"""

from __future__ import annotations

import gc
import sys
import warnings
from collections.abc import Callable, Generator
from typing import Any

import pytest

from happysim.content.overriding import overriding
from happysim.front.plugin.ctrl_c import last_after_ctrl_c
from happysim.front.plugin.every_order.ignored_errors import Filters, failing_on_threads, live_loop
from happysim.sandbox.signals import ctrl_c_passed_on


def _ignoring_finalizers(config: pytest.Config) -> overriding:
    """Ignore exceptions in `__del__`, unless they happen inside a run that is still going on."""
    filters = Filters(config, "unraisableexception")
    real = sys.unraisablehook

    def hook(unraisable: Any) -> None:
        if live_loop() is None:
            return
        summary = f"{unraisable.err_msg or 'Exception ignored in'}: {unraisable.object!r}"
        if not filters.fail_run(summary, unraisable.exc_value):
            real(unraisable)

    return overriding(sys, "unraisablehook", hook)


class DiscardedRuns:
    """A pytest plugin that hides the finalizer errors of abandoned runs from all tests."""

    def __init__(self, is_checked: Callable[[pytest.Item], bool]) -> None:
        self._is_checked, self._has_garbage = is_checked, False

    @pytest.hookimpl(wrapper=True, trylast=True)
    def _phase(self, item: pytest.Item) -> Generator[None, None, None]:
        if not self._is_checked(item):
            self._collect(item.config)
            return (yield)
        self._has_garbage = True
        # In this order, so that a Ctrl-C in a finalizer is not ignored.
        with _ignoring_finalizers(item.config), failing_on_threads(item), last_after_ctrl_c(item):
            return (yield)

    pytest_runtest_setup = pytest_runtest_call = pytest_runtest_teardown = _phase

    def _collect(self, config: pytest.Config) -> None:
        if self._has_garbage:
            self._has_garbage = False
            with (
                _ignoring_finalizers(config),
                ctrl_c_passed_on(),
                warnings.catch_warnings(action="ignore"),
            ):
                gc.collect()

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        self._collect(session.config)
