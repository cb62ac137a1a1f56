"""Makes the nearest runs of a counterexample that is untimed, or under a `Timing`."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from itertools import cycle
from typing import Any, NamedTuple

from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.schedule import Run
from happysim.search.timing.liveness import TimedStalls
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken
from happysim.trace.explanation.changed_run import ChangedRun
from happysim.trace.explanation.changes import Change, no_change
from happysim.trace.explanation.endings import Evidence, LivenessEnding, SafetyEnding
from happysim.trace.explanation.manner import Manner
from happysim.trace.explanation.original import Original
from happysim.trace.explanation.states import Refuted, Stepper
from happysim.trace.explanation.timed_run import TimedRun, timed_baseline
from happysim.trace.explanation.timed_steps import TimedSteps
from happysim.trace.explanation.untimed_run import UntimedRun, untimed_baseline
from happysim.trace.explanation.untimed_steps import UntimedSteps
from happysim.worlds.world import World

# The most random interleavings that may refute a need, and the work after which no more are begun.
_INTERLEAVINGS_MAX = 32
_INTERLEAVINGS_WORK = 2_000


class Limits(NamedTuple):
    """The most `work` of all steps. If it `is_brief`, an invariant gets no further timer."""

    work: float
    is_brief: bool


class SearchedRuns:
    """The `NearestRuns` of `run`, the counterexample of `verdict` from `world`.

    A liveness property needs its `space`. Raises `Refuted` if `run` cannot be repeated. The methods
    raise `OutOfWork` once the steps have reached their `limits`.
    """

    def __init__(
        self,
        verdict: Broken,
        run: Run,
        world: World,
        limits: Limits,
        space: ProductSpace | None = None,
    ) -> None:
        self.original = Original(run)
        liveness = space and LivenessEnding(verdict, world, space)
        self._stepper: Stepper
        self._new_run: Callable[[Change, Manner], ChangedRun[Any]]
        if verdict.rules.kind is RunKind.TIMED:
            stalls = liveness and liveness.stalls
            follower = stalls.follower if isinstance(stalls, TimedStalls) else None
            timed = self._stepper = TimedSteps(verdict, world, follower)
            self._new_run = partial(TimedRun, timed, timed_baseline(timed, self.original))
        else:
            root = Prefix(space, space.first(world)) if space else None
            untimed = self._stepper = UntimedSteps(verdict, world, root)
            self._new_run = partial(UntimedRun, untimed, untimed_baseline(untimed, self.original))
        self.original.finish()
        self._stepper.work_max = limits.work
        self._ending = liveness or SafetyEnding(verdict, run.world, self._stepper, limits.is_brief)
        # Any action may be a write, which `converges` does not have to survive.
        self._takes_new_offers = not verdict.of.divergence

    @property
    def work(self) -> int:
        """See `NearestRuns`."""
        return self._stepper.work + self._ending.work

    def fails_unchanged(self) -> bool:
        """See `NearestRuns`."""
        unchanged = partial(self._new_run, no_change(self.original), Manner())
        return self._ending.fails(unchanged(), unchanged)

    def passing_runs(self, changes: Sequence[Change]) -> list[Evidence]:
        """See `NearestRuns`."""
        passed: dict[Hashable, Evidence] = {}
        is_untimed = not self.original.run.kind.has_times
        for change in changes:
            run = self._try(change, Manner(), passed)
            if run.has_new_offers and self._takes_new_offers:
                self._try(change, Manner(is_eager=True), passed)
            if run.has_other_equals:
                self._try(change, Manner(is_by_value=True), passed)
            if run.has_new_messages and change.may_delay and is_untimed:
                self._try(change, Manner(is_delaying=True), passed)
        if passed and is_untimed:
            self._try_interleavings(changes[-1]._replace(start=0), passed)
        return list(passed.values())

    def _try_interleavings(self, change: Change, passed: dict[Hashable, Evidence]) -> None:
        """Let the processes of `change` take their steps at other speeds."""
        work_max = self.work + _INTERLEAVINGS_WORK
        for seed, is_loose in zip(range(1, _INTERLEAVINGS_MAX + 1), cycle([True, False])):
            if self.work + len(self.original.steps) > work_max:
                return
            self._try(change, Manner(self._takes_new_offers, seed, is_loose), passed)

    def _try(
        self, change: Change, manner: Manner, passed: dict[Hashable, Evidence]
    ) -> ChangedRun[Any]:
        """Make and return a nearest run. Add it to `passed`, by the state after its plan."""

        def again() -> ChangedRun[Any]:
            run = self._new_run(change, manner)
            run.follow()
            return run

        run = self._new_run(change, manner)
        if not run.follow():
            return run
        key = run if self.original.run.kind.has_times else run.state.key
        if key not in passed:
            evidence = self._ending.evidence(run, again)
            if evidence is None:
                raise Refuted
            passed[key] = evidence
        return run
