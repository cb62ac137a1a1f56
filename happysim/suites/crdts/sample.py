"""The sample of a CRDT suite: random executions, and the smallest one that violates each law."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.content.overriding import overriding
from happysim.suites.crdts.data_type import DataType
from happysim.suites.crdts.execution_runs import ExactRun, Run, Subject
from happysim.suites.crdts.executions import Step, with_all_delivered
from happysim.suites.crdts.laws import Law
from happysim.suites.crdts.rejections import Origin, Rejections
from happysim.suites.crdts.sampler import Batch, Mode, Sampler, in_sandbox
from happysim.suites.crdts.shrinking import Shrinker, only, replicas_in

# The default number of runs on plain objects, and of exact runs.
RUNS, _EXACT_RUNS = 4000, 500
# The most exact runs that look for a change by an update function that has made none.
_RUNS_FOR_IDLE = 100
# The runs between two reports of progress, and those of a job for a worker.
_BATCH, _JOB = 50, 2000
# Workers start only for a sample of more runs than this.
_RUNS_ALONE = 4 * RUNS
# The patience of the `Shrinker`, on plain objects and on saved replicas.
_PATIENCE, _EXACT_PATIENCE = 200, 20
# The sample ends after so many failures that violate none of its laws, but another one.
_OTHER_FAILURES_MAX = 5
# The laws that any run checks at each step. The others need an exact one.
_OF_EVERY_RUN = Law.CONSISTENCY, Law.CONVERGES, Law.NO_EXCEPTION


class _NeedsOwnNames(Exception):
    """An execution fails only because a replica has a name that the user has not asked for."""


class Sample:
    """Random executions of `data_type` with `seed`, until one violates some of `laws`.

    Attributes:
        violations: For each violated law, a shrunk execution.
        runs: For each set of things that happened, the number of runs in which they did.
        effective: The indexes of the update functions that have changed a replica.
        rejections: See `Subject`.
    """

    def __init__(self, data_type: DataType, laws: Collection[Law], seed: int) -> None:
        self.violations: dict[Law, list[Step]] = {}
        self.runs: Counter[frozenset[str]] = Counter()
        self.steps, self.effective = 0, set[int]()
        self.assumed: set[str] = set()
        self.rejections: Rejections = {}
        self._laws = [law for law in Law if law in laws]
        self._make_sampler = partial(Sampler.of, data_type, seed, self._laws)
        self.sampler = self._make_sampler(may_grow=True)
        self._other_failures = 0

    def run(
        self, runs: int | None, workers: int | None, executor: Any, tick: Callable[[], None]
    ) -> None:
        """Make so many `runs`, by default about two seconds' worth. Call `tick` now and then."""
        try:
            self._run(runs, workers, executor, tick)
        except _NeedsOwnNames:
            self.runs, self.steps, self.rejections = Counter(), 0, {}
            self.sampler = self._make_sampler(may_grow=False)
            self._run(runs, workers, executor, tick)

    def _run(
        self, runs: int | None, workers: int | None, executor: Any, tick: Callable[[], None]
    ) -> None:
        if runs is None:
            runs = self._default_runs()
        with closing(self._jobs(runs, workers, executor, tick)) as jobs:
            for numbers, of_worker in jobs:
                left, batch = numbers, of_worker
                while left:
                    batch = batch or self.sampler.batch(left[:_BATCH])
                    self._take(batch)
                    if self.violations or self._other_failures >= _OTHER_FAILURES_MAX:
                        return
                    left, batch = left[batch.runs.total() :], None
                    tick()

    def _default_runs(self) -> int:
        sampler = self.sampler
        if sampler.mode is Mode.EXACT:
            return _EXACT_RUNS
        if sampler.merges_rebuilt:
            return RUNS // 2  # Its proof covers little, so the sample gets that time.
        return RUNS // 4 if sampler.is_rebuilt else RUNS

    def idle_updates(self, effective: Collection[int]) -> set[int]:
        """Return the update functions that never change a replica, and are not known `effective`.

        Only an exact run sees a change, so a few more of those are made while one seems idle.
        """
        sampler = self.sampler
        idle = set(range(sampler.shape.functions)).difference(self.effective, effective)
        for steps in filter(sampler.suits_exact_run, map(sampler.execution, range(_RUNS_FOR_IDLE))):
            if not idle:
                break
            run = ExactRun(sampler.subject, steps)
            in_sandbox(run.to_end)
            idle -= run.effective
        return idle

    def _jobs(self, runs: int, workers: int | None, executor: Any, tick: Callable[[], None]) -> Any:
        """Yield ranges of the numbers of `runs`, each with a worker's `Batch` for it, or None."""
        if runs <= _RUNS_ALONE or workers == 1:
            yield range(runs), None
            return
        from happysim.cluster.job_pool import JobPool  # noqa: PLC0415 - few samples need it

        parts = (range(first, min(runs, first + _JOB)) for first in range(0, runs, _JOB))
        jobs = (partial(Sampler.batch, self.sampler, numbers) for numbers in parts)
        pool = JobPool(workers, executor, lambda one, other: one.runs == other.runs)
        with closing(pool.results(jobs, tick)) as results:
            for job, result in results:
                yield job.args[1], result if isinstance(result, Batch) else None

    def _take(self, batch: Batch) -> None:
        self.runs += batch.runs
        self.steps += batch.steps
        self.effective |= batch.effective
        self.assumed |= batch.assumed
        self.rejections = batch.rejections | self.rejections
        if batch.is_suspect:
            steps = self.sampler.execution(batch.numbers[batch.runs.total() - 1])
            in_sandbox(self._examine, steps)

    # -- failures ----------------------------------------------------------------------------------

    def run_to(self, origin: Origin) -> tuple[Subject, list[Step]] | None:
        """Return a subject that the rejection of `origin` fails, and a small execution that does.

        Return None if it may be due to the sample itself: to its live runs, or its further names.
        """
        subject = replace(self.sampler.subject, rejections={}, sought=origin)
        steps = list(self.rejections[origin].steps)
        with overriding(self, "sampler", replace(self.sampler, subject=subject)):
            shrunk = in_sandbox(partial(self._shrunk, steps, Law.NO_EXCEPTION, is_thorough=True))
        if shrunk is None or self._needs_other_names(shrunk):
            return None
        return subject, shrunk

    def _needs_other_names(self, steps: list[Step]) -> bool:
        """Return whether the shrunk `steps` use a further replica, although they need no more."""
        used = replicas_in(steps)
        return len(used) <= self.sampler.shape.replicas[0] <= used[-1]

    def _examine(self, steps: list[Step]) -> None:
        """Shrink the `steps` of a suspect run, and record the laws that exact runs violate."""
        sampler = self.sampler
        laws = [*filter(None, [sampler.run(steps).to_end()])]
        if sampler.suits_exact_run(steps):
            confirmed = sampler.failures(ExactRun(sampler.subject, steps))
            laws = [*laws, *confirmed] if confirmed else []
        for first_law in laws:
            if shrunk := self._shrunk(steps, first_law, is_thorough=True):
                break
        else:
            return
        if self._needs_other_names(shrunk):
            raise _NeedsOwnNames
        # One bug usually breaks several laws, along the same steps or a few more.
        longer = with_all_delivered(shrunk, sampler.world_size(shrunk), sampler.shape)
        for law in self._laws:
            violation = shrunk if law is first_law else self._shrunk(longer, law, is_thorough=False)
            if violation is not None:
                self.violations[law] = violation
        self._other_failures += not self.violations

    def _shrunk(self, steps: list[Step], law: Law, is_thorough: bool) -> list[Step] | None:
        """Return a small execution, derived from `steps`, whose exact run violates `law`.

        Unless it `is_thorough`, it only deletes steps.
        """
        sampler = self.sampler
        is_state_based = sampler.shape.is_state_based
        exact = partial(self._failing, partial(ExactRun, sampler.subject), law)
        if law in _OF_EVERY_RUN and sampler.mode is not Mode.EXACT:
            live = partial(self._failing, sampler.run, law)
            if (failing := live(steps)) is not None:
                shrinker = Shrinker(failing, live, is_state_based)
                if confirmed := exact(shrinker.shrunk(_PATIENCE if is_thorough else 0)):
                    return confirmed
        failing = exact(steps) if sampler.suits_exact_run(steps) else None
        if failing is None:
            return None
        test = exact if law in _OF_EVERY_RUN else partial(exact, only_at_end=True)
        return Shrinker(failing, test, is_state_based).shrunk(_EXACT_PATIENCE if is_thorough else 0)

    def _failing(
        self,
        run_of: Callable[[list[Step]], Run],
        law: Law,
        steps: list[Step],
        only_at_end: bool = False,
    ) -> list[Step] | None:
        """Return the `steps` that a run takes until it violates `law`, or None if it does not."""
        run, size = run_of(steps), self.sampler.world_size(steps)
        for step in run:
            if (step is steps[-1] or not only_at_end) and run.violates(law, size):
                return only(steps, run.taken, self.sampler.shape.is_state_based)
        return None
