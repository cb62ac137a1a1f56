"""Lets properties read a fixed time in states that have none."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

# The nanoseconds that `World.now` shows, or None if reading it is an error.
STOPPED_AT: ContextVar[int | None] = ContextVar("stopped_at", default=None)


@contextmanager
def clock_stopped_at(now: int) -> Iterator[None]:
    """Let each `World` without a time show `now` nanoseconds in this context."""
    token = STOPPED_AT.set(now)
    try:
        yield
    finally:
        STOPPED_AT.reset(token)
