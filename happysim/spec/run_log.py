"""`RunLog`: lets the runner pause the simulated runs of programs, and resume them later.

A paused search keeps no process and no tables. It starts over, and takes the results of the runs
that it has made from the log. Each run depends only on its number, so the report is the same.
"""

from __future__ import annotations

import time
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from typing import Any

from happysim.content.search_variables import search_variable
from happysim.model.note import info

# A search that pauses early makes so many runs, but begins none after so many steps. The first run
# of a suite's scenario has no faults.
FIRST_RUNS = 4
FIRST_STEPS = 3_000
# On a property that got no further runs, because another one of its scenario was violated.
CUT_BY_FAILURE = info("not checked further: its suite has failed", detail="cut by a failure")


class Pause(BaseException):
    """Ends a search whose runs are in the current `RunLog`. No user code can swallow it."""


@dataclass
class RunLog:
    """The rules for one turn of a search, and what its earlier turns have computed.

    Attributes:
        pauses_early: Whether it pauses after its first runs.
        ends_at_violation: Whether the first violation ends its runs. None lets its strategy decide.
        results: For each series of runs, their `RunResult`s in order.
        probes: For each copy of the scenario, the measurements of its healthy run.
        has_violation: Whether some run has violated a property. No pause follows that.
        seconds: The wall-clock time of the earlier turns.
    """

    pauses_early: bool = False
    ends_at_violation: bool | None = None
    results: dict[Hashable, list[Any]] = field(default_factory=dict)
    probes: dict[Hashable, Any] = field(default_factory=dict)
    has_violation: bool = False
    seconds: float = 0.0

    def copy(self) -> RunLog:
        """Return a log that can grow without changing this one."""
        results = {series: list(made) for series, made in self.results.items()}
        return replace(self, results=results, probes=dict(self.probes))

    @contextmanager
    def in_force(self) -> Iterator[None]:
        """Make the searches in a `with` block use this log, and add their time to `seconds`."""
        began = time.perf_counter()
        token = _CURRENT.set(self)
        try:
            yield
        finally:
            _CURRENT.reset(token)
            self.seconds += time.perf_counter() - began


_CURRENT: ContextVar[RunLog | None] = search_variable("run log")


def current_log() -> RunLog:
    """Return the log that is in force, or else an empty one without rules."""
    return _CURRENT.get() or RunLog()
