"""Hooks that let Ctrl-C stop pytest, although a search catches it; see `sandbox/signals.py`."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager

import pytest

from happysim.sandbox.signals import ctrl_c_noted, passing_ctrl_c_on


def pytest_configure(config: pytest.Config) -> None:
    """Let a check in a test, a fixture or an imported module raise after Ctrl-C."""
    session = ExitStack()
    session.enter_context(passing_ctrl_c_on())
    config.add_cleanup(session.close)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Let the item of a property or a trace report its partial results, and stop after it.

    A wrapper of only the call would add its frames, and pytest's, to the traceback of an error.
    """
    if not type(item).__module__.startswith("happysim."):
        return (yield)
    with last_after_ctrl_c(item):
        return (yield)


@contextmanager
def last_after_ctrl_c(item: pytest.Item) -> Iterator[None]:
    """Make `item` the last test of its session if Ctrl-C is pressed in the block."""
    with ctrl_c_noted() as ctrl_c:
        try:
            yield
        finally:
            if ctrl_c.is_pressed:
                item.session.shouldstop = "Ctrl-C"
