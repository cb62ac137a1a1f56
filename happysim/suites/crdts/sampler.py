"""Makes the random executions of a CRDT in the fastest way that its class allows."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from happysim.errors import HappysimError
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.suites.crdts.data_type import DataType
from happysim.suites.crdts.execution_runs import ExactRun, Run, Subject
from happysim.suites.crdts.executions import Draws, Shape, Step, random_execution
from happysim.suites.crdts.laws import Law
from happysim.suites.crdts.live_run import LiveRun
from happysim.suites.crdts.rejections import Rejections
from happysim.suites.crdts.shrinking import only, updates_in

_T = TypeVar("_T")
# The most replicas, unless the user has given their number.
_REPLICAS_MAX = 5
# So many executions, of at most so many steps, show whether live runs behave as exact ones do.
_TRIALS, _TRIAL_STEPS = 12, 40
# The most steps of an exact run if a replica has to be rebuilt from its calls for each of them.
_REBUILT_STEPS_MAX = 18
# Two replicas take so many turns to show whether their states grow exponentially, to more than so
# many characters.
_TURNS_TRIED, _STATE_TEXT_MAX = 24, 10_000
_MANY_UPDATES = 24


class Mode(enum.Enum):
    """The kinds of runs, from the fastest to the one that suits every class."""

    SHARED = "plain objects, which merge each other"
    COPIED = "plain objects, which merge copies"
    EXACT = "saved replicas"


@dataclass
class Batch:
    """The results of the runs with the `numbers`, up to the first that seems to fail.

    Attributes:
        runs: For each set of things that happened, the number of runs in which they did.
        effective: The indexes of the update functions that have changed a replica in an exact run.
        is_suspect: Whether the last run seems to fail.
    """

    numbers: range
    runs: Counter[frozenset[str]] = field(default_factory=Counter)
    steps: int = 0
    effective: set[int] = field(default_factory=set)
    assumed: set[str] = field(default_factory=set)
    rejections: Rejections = field(default_factory=dict)
    is_suspect: bool = False


@dataclass(frozen=True)
class Sampler:
    """Makes the numbered runs of `subject` for `seed`. It can be sent to a worker.

    Attributes:
        laws: The laws to check along a run in which replicas differ, or which raises.
        is_rebuilt: Whether a replica cannot be copied, so that exact runs must be short.
    """

    subject: Subject
    shape: Shape
    seed: int
    laws: Collection[Law]
    mode: Mode = Mode.EXACT
    is_rebuilt: bool = False

    @classmethod
    def of(cls, data_type: DataType, seed: int, laws: Collection[Law], may_grow: bool) -> Sampler:
        """Return the sampler for `data_type`. If it `may_grow`, some runs have further replicas."""
        definition = data_type.definition
        subject = _subject(data_type, len(definition.ids))
        if may_grow and not definition.are_replicas_given:
            subject = _larger_subject(data_type) or subject
        replicas = len(definition.ids), len(subject.new)
        shape = Shape(
            replicas, len(definition.updates), definition.is_state_based, definition.delivery
        )
        return in_sandbox(cls(subject, shape, seed, laws)._fitted)

    @property
    def merges_rebuilt(self) -> bool:
        """Whether the CRDT is state-based, and its replicas cannot be copied."""
        return self.is_rebuilt and self.shape.is_state_based

    def execution(self, number: int) -> list[Step]:
        """Return the steps of the run with that `number`."""
        return random_execution(
            self.shape, Draws((abs(self.seed) << 33) + (number << 1) + (self.seed < 0))
        )

    def run(self, steps: list[Step]) -> Run:
        """Return the fastest run of `steps`, which has not taken any yet."""
        if self.mode is Mode.EXACT:
            return ExactRun(self.subject, steps)
        return LiveRun(self.subject, steps, copies=self.mode is Mode.COPIED)

    def suits_exact_run(self, steps: list[Step]) -> bool:
        """Return whether an exact run of `steps` is quick enough."""
        return not self.is_rebuilt or len(steps) <= _REBUILT_STEPS_MAX

    def world_size(self, steps: list[Step]) -> int:
        """Return the number of replicas in the smallest world that can take `steps`."""
        return max(self.shape.replicas[0], *(step.replica + 1 for step in steps))

    # -- the sample --------------------------------------------------------------------------------

    def batch(self, numbers: range) -> Batch:
        """Make the runs with the `numbers`, and stop after one that seems to fail."""
        batch = Batch(numbers)
        for number in numbers:
            in_sandbox(self._add_run, batch, number)
            if batch.is_suspect:
                break
        return replace(batch, assumed=self.subject.assumed, rejections=self.subject.rejections)

    def _add_run(self, batch: Batch, number: int) -> None:
        run = self.run(self.execution(number))
        batch.is_suspect = run.to_end() is not None
        if isinstance(run, ExactRun):
            batch.effective |= run.effective
        batch.steps += len(run.taken)
        batch.runs[self._evidence(run)] += 1

    def failures(self, run: Run) -> list[Law]:
        """Take the steps of the exact `run` until laws fail, and return those.

        The equations are checked only at the last update, where replicas differ the most.
        """
        size = self.world_size([*run.steps])
        last_update = next(step for step in reversed(run.steps) if step.source is None)
        for step in run:
            if run.failure is not None:
                return [run.failure]
            if step is last_update and (laws := [e for e in self.laws if run.violates(e, size)]):
                return laws
        return []

    def _evidence(self, run: Run) -> frozenset[str]:
        taken, least = run.taken, self.shape.replicas[0]
        happened = []
        if len(taken) >= _MANY_UPDATES and updates_in(taken) >= _MANY_UPDATES:
            happened.append(f"{_MANY_UPDATES} updates or more")
        if any(run.seen[least:]):
            happened.append(f"more than {least} replicas")
        if run.has_stale_merges:
            happened.append("stale merges")
        if run.has_repeats:
            happened.append("repeated merges" if self.shape.is_state_based else "duplicates")
        return frozenset(happened)

    # -- fitting the runs to the class -------------------------------------------------------------

    def _fitted(self) -> Sampler:
        """Return this sampler with the fastest mode that fits its class, and its limit on steps."""
        is_rebuilt, steps_max = self._limits()
        shape = self.shape._replace(steps_max=steps_max)
        sampler = replace(self, shape=shape, is_rebuilt=is_rebuilt)
        trial_steps = min(steps_max, _REBUILT_STEPS_MAX if is_rebuilt else _TRIAL_STEPS)
        # The same for all seeds, so that a class has one mode.
        trial_shape = shape._replace(steps_max=trial_steps)
        trials = [random_execution(trial_shape, Draws(number)) for number in range(_TRIALS)]
        modes = [Mode.SHARED]
        if not sampler.merges_rebuilt or self.subject.conventions.merges_states:
            modes.append(Mode.COPIED)
        for mode in modes:
            live = replace(sampler, mode=mode)
            if all(map(live._is_exact_on, trials)):
                return live
        return replace(sampler, shape=trial_shape) if is_rebuilt else sampler

    def _limits(self) -> tuple[bool, int]:
        """Return whether replicas must be rebuilt, and the most steps that their states allow.

        A merge that appends to a list doubles the size of two replicas that merge each other.
        """
        if self.subject.new[0].snapshot.uncopied:
            return True, self.shape.steps_max
        draws, steps = Draws(0), list[Step]()
        for turn in range(_TURNS_TRIED):
            steps.append(Step(turn % 2, draws.unit(), turn // 2 % self.shape.functions))
            steps.append(Step(1 - turn % 2, 0.0, source=steps[-1]))
        run, sizes = ExactRun(self.subject, steps), list[int]()
        for step in run:
            snapshot = run.replicas[step.replica].snapshot
            if snapshot.uncopied:
                return True, self.shape.steps_max
            if step.source is not None:
                sizes.append(len(repr(snapshot.tree)))
                if len(sizes) > 4 and sizes[-1] > max(_STATE_TEXT_MAX, 4 * sizes[-5]):
                    return False, 2 * len(sizes)
        return False, self.shape.steps_max

    def _is_exact_on(self, steps: list[Step]) -> bool:
        """Return whether the replicas of a live run of `steps` have the values of an exact run."""
        try:
            live = self.run(steps)
            values = [live.values() for _ in live]
            taken = only(steps, live.taken, self.shape.is_state_based)
            expected = dict(zip(taken, values, strict=True))
            exact = ExactRun(self.subject, taken)
            for step in exact:
                if not _are_equal(exact.values(), expected[step]):
                    return False
            if (live.failure is Law.NO_EXCEPTION) != (exact.failure is Law.NO_EXCEPTION):
                return False
            return not taken or _are_equal(exact.values(), values[-1])
        except HappysimError:
            raise
        except exception_or_panic():  # An exact run reports it, if it can happen there.
            return False


def _are_equal(exact: dict[int, Any], live: dict[int, Any]) -> bool:
    return all(value == live[replica] for replica, value in exact.items())


def in_sandbox(function: Callable[..., _T], *arguments: Any) -> _T:
    """Return `function(*arguments)`. The user's code may do in it what it may do in a handler."""
    sandbox = RejectingSandbox("the CRDT")
    sandbox.sorts_sets = False  # A replica is no handler, so it has Python's order in production.
    return sandbox.run(function, *arguments)


def _subject(data_type: DataType, replicas: int) -> Subject:
    definition = data_type.definition.with_replicas(replicas)
    return Subject(definition, data_type.conventions, [*map(data_type.new, definition.ids)])


def _larger_subject(data_type: DataType) -> Subject | None:
    """Return the subject with further replicas, or None if the class knows only its own names."""
    try:
        subject = _subject(data_type, _REPLICAS_MAX)
        differ = any(data_type.difference(subject.new[0], other) for other in subject.new)
    except exception_or_panic():
        return None
    return None if differ else subject
