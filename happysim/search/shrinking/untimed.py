"""The stages of `shrink_untimed`, each with the rule for when it is skipped."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import ceil

from happysim.model.choice import Choice
from happysim.search.runs.work import state_weight
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.delta_debugger import DeltaDebugger
from happysim.search.shrinking.local_search import EFFORT_MAX as LOCAL_EFFORT_MAX
from happysim.search.shrinking.local_search import suits_local_search
from happysim.search.shrinking.programs import script_of, simplified
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.shrinking.shortest import shortest
from happysim.spec.liveness.recovery_search import has_undecided_states
from happysim.spec.policy import Policy
from happysim.spec.verdict import Broken

# The default limit on replayed steps.
EFFORT_MAX = 2_000_000


class UntimedShrinker:
    """Holds the best run so far while `broken` is shrunk. Call each method once, in their order."""

    # It holds the best run from `delete_steps` on.
    _debugger: DeltaDebugger

    def __init__(
        self,
        broken: Broken,
        deadline: Deadline,
        effort_max: int,
        progress: Callable[[tuple[Choice, ...]], None] | None,
    ) -> None:
        self.failure = SameFailure(broken)
        self._original = broken
        self._deadline = deadline
        self._effort_max = effort_max
        self._progress = progress
        self._is_run_of_programs = script_of(broken) is not None
        # The run before any step is deleted.
        self._simple = broken
        # The latest verdict. Its `minimal` and `shortest` say what is proved.
        self._best = broken

    def simplify_programs(self) -> None:
        """Simplify a random run of programs. Any other run stays as it is."""
        self._simple = simplified(self._original, self._deadline)
        if self._progress is not None and self._simple.schedule != self._original.schedule:
            self._progress(self._simple.schedule)

    def delete_steps(self) -> Broken:
        """Delete steps until none can be deleted alone, and return the result."""
        self._debugger = DeltaDebugger(
            self._simple, self._progress, self._effort_max, self._deadline, self.failure
        )
        self._best = self._debugger.shrunk(reorders=False)
        return self._best

    def search_exhaustively(self, prove_worlds: int, prove_by: Policy | None) -> None:
        """Search for a shorter run, unless the search that found this one has ruled that out."""
        best, debugger = self._best, self._debugger
        if best.shortest and len(best.schedule) == len(self._simple.schedule):
            return
        if not (best.minimal or self._is_run_of_programs):  # Deleting has used up the effort.
            return
        states_max = ceil(prove_worlds / state_weight(best.of, debugger.best.world))
        self._best = shortest(
            best, debugger.rules.constraint, states_max, prove_by, self._deadline, self.failure
        )
        if self._best.schedule != debugger.best.schedule:
            if self._progress is not None:
                self._progress(self._best.schedule)
            self._debugger = DeltaDebugger(
                self._best, self._progress, EFFORT_MAX, self._deadline, self.failure
            )

    def search_locally(self) -> None:
        """Try larger changes, if a shorter run may still exist."""
        best, debugger = self._best, self._debugger
        if best.shortest or self._simple.shortest or not best.minimal:
            return
        if suits_local_search(debugger.world, best.schedule):
            effort_left = self._effort_max - debugger.effort
            debugger.search_locally(min(LOCAL_EFFORT_MAX, effort_left))

    def reorder_steps(self) -> Broken:
        """Put the steps in an order that is easy to read, and return the final result."""
        reordered = self._debugger.shrunk()
        is_shortest = self._best.shortest or len(reordered.schedule) <= 1
        if reordered.schedule and has_undecided_states(reordered.of, reordered.of.scenario.tables):
            is_shortest = False
        return replace(reordered, shortest=is_shortest, search_size=self._original.search_size)
