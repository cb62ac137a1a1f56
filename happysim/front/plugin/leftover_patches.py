"""Hooks that undo the patches which outlast a call, so that the next test does not see them.

A check undoes its own. `World.step` and the import of `program` do not; see `sandbox/patching.py`.
"""

from __future__ import annotations

from collections.abc import Generator

import pytest

from happysim.sandbox.intercept import here
from happysim.sandbox.patching import CLOCKS, PATCHES


def _release() -> None:
    if here.sandbox is None:
        PATCHES.drop(CLOCKS)
        PATCHES.release()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, object, object]:
    """Undo the patches after a module is imported, except those that log the clocks."""
    try:
        return (yield)
    finally:
        if here.sandbox is None:
            PATCHES.release()


def pytest_collection_finish() -> None:
    """Stop logging the clock readings of imports."""
    _release()


def pytest_runtest_logreport() -> None:
    """Undo the patches after each test's setup, call and teardown."""
    _release()
