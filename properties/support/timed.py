"""Helpers for scenarios that simulate a fixed schedule of faults."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import bounded, call, simulated, sleep
from happysim.suites.names import server_names

NAMES = server_names(3)


def lasting(seconds: float, *faults: Any, runs: int = 1) -> Any:
    """Return a scenario decorator for `runs` simulations of `seconds` with these `faults`."""
    return bounded(by=simulated(1, runs, until=seconds, faults=faults), unknown_passes=True)


def paced(server: str, pause: float, *requests: Any) -> Iterator[Any]:
    """Send each of `requests` to `server`, after a `pause` in seconds."""
    for request in requests:
        yield sleep(pause)
        yield call(server, request)
