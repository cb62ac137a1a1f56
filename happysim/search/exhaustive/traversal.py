"""`Traversal`: one pass of a kernel over the states, with time at a debugger prompt excluded."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace

from happysim.kernel.contract import Exploration, Plan, Search
from happysim.sandbox.debugger import PROMPT
from happysim.sandbox.watchdog import interruptible
from happysim.search.property_checker import PropertyChecker


class Traversal:
    """A kernel's `Search` that starts over if time at a debugger's prompt used up its time limit.

    The native kernel has its own clock, which does not stop at the prompt.

    Args:
        start: Starts a kernel's search with a plan.
        plan: The plan of the first attempt.
        checker: The property checker that the kernel calls. A restart resets its findings.
        has_whole_orbits: Returns whether every state of a visited orbit is reachable. If not, the
            number of states without symmetry reduction is unknown.
    """

    def __init__(
        self,
        start: Callable[[Plan], Search],
        plan: Plan,
        checker: PropertyChecker,
        has_whole_orbits: Callable[[], bool],
    ) -> None:
        self._has_whole_orbits = has_whole_orbits
        self._start, self._plan, self._checker = start, plan, checker
        self._findings = dict(checker.findings)
        self._began, self._prompt_seconds = time.perf_counter(), PROMPT.seconds
        with self._keeping_checkpoint():
            self._search = start(plan)

    def _keeping_checkpoint(self) -> AbstractContextManager[None]:
        """Let the block outlast the budgets if an interrupt would lose the plan's checkpoint."""
        return nullcontext() if self._plan.checkpointer is None else interruptible(math.inf)

    def advance(self, expanded: int | None = None) -> Exploration:
        """See `Search`."""
        while True:
            explored = self._search.advance(expanded)
            left = (self._plan.seconds or 0) - (time.perf_counter() - self._began)
            if explored.stopped != "seconds" or self._prompt_seconds == PROMPT.seconds or left <= 0:
                return explored
            self._search.finish()
            self._checker.reopen(self._findings)
            self._prompt_seconds = PROMPT.seconds
            self._search = self._start(replace(self._plan, seconds=left))

    def finish(self) -> Exploration:
        """See `Search`."""
        with self._keeping_checkpoint():
            explored = self._search.finish()
        if not self._has_whole_orbits():
            explored.in_full = None
        return explored
