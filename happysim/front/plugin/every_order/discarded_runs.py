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
from happysim.sandbox.intercept import here
from happysim.sandbox.signals import ctrl_c_passed_on


def _ignoring_finalizers() -> overriding:
    """Ignore exceptions in `__del__`, unless they happen inside a run that is still going on."""
    real = sys.unraisablehook

    def hook(unraisable: Any) -> None:
        loop = getattr(here.sandbox, "loop", None)
        is_of_run = loop is not None and not loop.is_over
        if is_of_run and not issubclass(unraisable.exc_type, ResourceWarning):
            real(unraisable)

    return overriding(sys, "unraisablehook", hook)


class DiscardedRuns:
    """A pytest plugin that hides the finalizer errors of abandoned runs from all tests."""

    def __init__(self, is_checked: Callable[[pytest.Item], bool]) -> None:
        self._is_checked, self._has_garbage = is_checked, False

    @pytest.hookimpl(wrapper=True, trylast=True)
    def _phase(self, item: pytest.Item) -> Generator[None, None, None]:
        if not self._is_checked(item):
            self._collect()
            return (yield)
        self._has_garbage = True
        # In this order, so that a Ctrl-C in a finalizer is not ignored.
        with _ignoring_finalizers(), last_after_ctrl_c(item):
            return (yield)

    pytest_runtest_setup = pytest_runtest_call = pytest_runtest_teardown = _phase

    def _collect(self) -> None:
        if self._has_garbage:
            self._has_garbage = False
            with (
                _ignoring_finalizers(),
                ctrl_c_passed_on(),
                warnings.catch_warnings(action="ignore"),
            ):
                gc.collect()

    def pytest_sessionfinish(self) -> None:
        self._collect()
