"""`StepLog`: collects the local steps that one set of tables computes, and confirms some of them.

A step's *kind* is its class, its handler, the awaits that it ends and those that it begins. One
step of each kind is always confirmed. Its *variant* adds the handlers that have changed the node
during the waits of its history, because most differences need such a change. Steps of rare variants
come first, while the allowance lasts. That depends only on counts, and not on time.

The log works in batches as it grows. So each worker confirms the steps that it has computed.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import replace
from operator import attrgetter
from typing import Any, NamedTuple, cast

from happysim.content.freeze import Frozen
from happysim.errors import HandlerDiffers, ProtocolError
from happysim.model.raised import Misused
from happysim.step.local_step import Event, NodeState, Outcome
from happysim.step.process import NodeProcess, Process
from happysim.worlds.real_steps.recorded_step import (
    RecordedStep,
    await_of,
    frozen_tasks,
    handler_call,
    runs_of,
)
from happysim.worlds.real_steps.replay import confirm
from happysim.worlds.tables.rows import Effect

# The allowance: so many real steps at first, and one more for so many computed ones. A real step
# costs about two computed ones; `benchmarks/speed/real_steps.py` measures the result.
_REAL_STEPS_AT_FIRST = 150
_COMPUTED_PER_REAL_STEP = 40
# The steps in a batch. Larger ones give a better selection, and a later error.
_BATCH = 2048
# A replay goes on through at most so many unconfirmed steps, because those need no new history.
_FURTHER_STEPS = 12


class _Fields:
    """What is known of one value of a node's fields. Local states with that value share this.

    Attributes:
        tasks: Its frozen tasks.
        reached_by: The first step that has led to it.
        meddlers: The steps of that history that have changed the node during a wait, by kind.
        leaving: The steps of the current batch that go on from it, if it has tasks.
    """

    __slots__ = ("leaving", "meddlers", "reached_by", "tasks")

    def __init__(self, tasks: tuple[Frozen, ...]) -> None:
        self.tasks = tasks
        self.reached_by: RecordedStep | None = None
        self.meddlers: frozenset[Hashable] = frozenset()
        self.leaving: list[_Candidate] = []

    def awaits_missing_in(self, other: _Fields) -> tuple[Hashable, ...]:
        """Return the await of each task that `other` does not have."""
        if other is self or not self.tasks:
            return ()
        return tuple([await_of(task) for task in self.tasks if task not in other.tasks])


class _Candidate(NamedTuple):
    """A `step` between two values of the fields. Those of a low `rank` are confirmed first."""

    rank: int
    step: RecordedStep
    before: _Fields
    after: _Fields


# Stands for the fields before a start, and after a step that has ended the node.
_NOT_RUNNING = _Fields(())
# The rank of the first step of each kind. Any other has the number of earlier ones of its variant.
_NEW_KIND = -1


class StepLog:
    """The steps of those `processes` that have handlers that wait.

    `states` has the list of the local states of each process, by their numbers.

    Attributes:
        slots: The slots of those processes.
    """

    def __init__(self, processes: Sequence[Process], states: Sequence[list[Any]]) -> None:
        self.slots = frozenset(slot for slot, process in enumerate(processes) if _waits(process))
        self._processes = processes
        self._states = states
        self._copies: dict[int, NodeProcess] = {}
        # The steps of the current batch: as they came, and once they are indexed.
        self._pending: list[tuple[int, int, Event, Outcome, int]] = []
        self._candidates: list[_Candidate] = []
        self._by_value: dict[Hashable, _Fields] = {}
        self._by_number: list[dict[int, _Fields]] = [{} for _ in processes]
        # By kind: how many steps of each variant there were.
        self._counts: dict[Hashable, dict[Hashable, int]] = {}
        self._allowance: float = _REAL_STEPS_AT_FIRST
        self._error: HandlerDiffers | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle as an empty log, because a history may be too deep for `pickle`."""
        return StepLog, (self._processes, self._states)

    def add(
        self, slot: int, state: int, event: Event, outcomes: list[Outcome], effects: list[Effect]
    ) -> None:
        """Log the `outcomes` of `event` for process `slot` in `state`, with the effect of each.

        Raises `HandlerDiffers` at the end of a batch.
        """
        if slot not in self.slots:
            return
        for outcome, effect in zip(outcomes, effects, strict=True):
            self._pending.append((slot, state, event, outcome, effect.state))
        # If a node fails at its start, no search may follow.
        has_failed = event.kind == "start" and any(outcome.raised for outcome in outcomes)
        if len(self._pending) >= _BATCH or has_failed:
            self.confirm_batch()

    def inherit(self, slot: int, state: int, other: StepLog, state_there: int) -> None:
        """Give the initial `state` of process `slot` the history that it has in the log `other`."""
        if slot not in self.slots:
            return
        other._index()
        step = other._fields_of(slot, state_there).reached_by
        fields = self._fields_of(slot, state)
        if step is not None and fields.reached_by is None:
            fields.reached_by = step
            self._candidates.append(_Candidate(_NEW_KIND, step, _NOT_RUNNING, fields))

    def confirm_batch(self) -> None:
        """Confirm a selection of the steps since the last call. Raises `HandlerDiffers`."""
        if self._error is not None:  # A caller has caught it, but the steps are still cached.
            raise self._error
        self._index()
        candidates = self._candidates
        self._candidates = []
        self._allowance += len(candidates) / _COMPUTED_PER_REAL_STEP
        for candidate in sorted(candidates, key=attrgetter("rank")):
            if candidate.rank != _NEW_KIND and self._allowance <= 0:
                break
            if not candidate.step.is_confirmed:
                steps = candidate.step.history() + _further_steps(candidate)
                self._confirm(steps)
                self._allowance -= len(steps)
        for candidate in candidates:
            candidate.before.leaving.clear()

    def confirm_run(self, slot: int, steps: Iterable[tuple[int, Event, str]]) -> None:
        """Confirm all `steps` of process `slot` in one run. Raises `HandlerDiffers`.

        Each is the number of a local state, an event, and the results of its choices as text.
        """
        self._index()
        history: list[RecordedStep] = []
        for number, event, choosing in steps:
            step = self._computed_again(slot, number, event, choosing)
            if step is None:
                continue
            if history and _continues(step, history[-1]):
                history.append(step)
                continue
            self._confirm(history)
            before = self._fields_before(slot, number, event)
            if not before.tasks:
                history = [step]
            elif before.reached_by is not None:
                history = [*before.reached_by.history(), step]
            else:
                history = []
        self._confirm(history)

    def _confirm(self, history: list[RecordedStep]) -> None:
        try:
            if history:
                confirm(history)
        except HandlerDiffers as error:
            self._error = error
            raise

    def _computed_again(
        self, slot: int, number: int, event: Event, choosing: str
    ) -> RecordedStep | None:
        call = handler_call(self._copy_of(slot), self._states[slot][number], event)
        if call is None:
            return None
        try:
            outcomes = (run.outcome for run in runs_of(*call))
            return RecordedStep(*call, next(o for o in outcomes if o.choosing == choosing))
        except ProtocolError:  # The run shows this misuse, which has no outcome to compare.
            return None

    def _index(self) -> None:
        """Link each pending step to its history, and rank it."""
        pending = self._pending
        self._pending = []
        for slot, number, event, outcome, number_after in pending:
            call = handler_call(self._copy_of(slot), self._states[slot][number], event)
            if call is None or isinstance(outcome.raised, Misused):
                continue
            step = RecordedStep(*call, outcome)
            before = self._fields_before(slot, number, event)
            after = self._fields_of(slot, number_after) if step.keeps_running else _NOT_RUNNING
            # A search over sets of states may have got to a state without a step.
            if before.reached_by is not None or not before.tasks:
                self._link(step, before, after)

    def _link(self, step: RecordedStep, before: _Fields, after: _Fields) -> None:
        ended = before.awaits_missing_in(after)
        begun = after.awaits_missing_in(before)
        kind = (step.process.kind, step.handler, ended, begun, after is _NOT_RUNNING)
        variants = self._counts.get(kind)
        if variants is None:
            rank = _NEW_KIND
            self._counts[kind] = {before.meddlers: 1}
        else:
            rank = variants.get(before.meddlers, 0)
            variants[before.meddlers] = rank + 1
        candidate = _Candidate(rank, step, before, after)
        self._candidates.append(candidate)
        if before.tasks:
            step.parent = before.reached_by
            before.leaving.append(candidate)

        if after.reached_by is None and after is not before and after is not _NOT_RUNNING:
            after.reached_by = step
            if after.tasks:
                after.meddlers = before.meddlers
            if len(ended) < len(before.tasks):  # Another handler has waited meanwhile.
                after.meddlers |= {(step.handler, ended)}

    def _fields_before(self, slot: int, number: int, event: Event) -> _Fields:
        return _NOT_RUNNING if event.kind == "restart" else self._fields_of(slot, number)

    def _fields_of(self, slot: int, number: int) -> _Fields:
        """Return the record of the fields in the local state `number` of process `slot`."""
        fields = self._by_number[slot].get(number)
        if fields is None:
            state: NodeState = self._states[slot][number]
            kind = cast("NodeProcess", self._processes[slot]).at(state).kind
            new = _Fields(frozen_tasks(kind, state.fields))
            fields = self._by_value.setdefault((slot, state.version, state.fields), new)
            self._by_number[slot][number] = fields
        return fields

    def _copy_of(self, slot: int) -> NodeProcess:
        """Return a copy of process `slot`, so that no count or note of a verdict sees a replay."""
        process = self._copies.get(slot)
        if process is None:
            original = cast("NodeProcess", self._processes[slot])
            site = original.site.copy()
            site.assumed = set()
            process = self._copies[slot] = replace(original, site=site)
        return process


def _waits(process: Process) -> bool:
    versions = process.versions if isinstance(process, NodeProcess) else ()
    return any(version.kind.happysim_routines is not None for version in versions)


def _further_steps(candidate: _Candidate) -> list[RecordedStep]:
    """Take consecutive unconfirmed steps that follow `candidate` out of the batch."""
    steps: list[RecordedStep] = []
    leaving = candidate.after.leaving
    while leaving and len(steps) < _FURTHER_STEPS:
        _, step, _, after = leaving.pop()
        if not step.is_confirmed and step is not candidate.step:
            steps.append(step)
            leaving = after.leaving
    return steps


def _continues(step: RecordedStep, previous: RecordedStep) -> bool:
    """Return whether `step` finds the handlers that `previous` has left waiting."""
    if not previous.keeps_running or step.event.kind == "restart":
        return False
    fields = step.state.fields
    return fields == previous.outcome.state.fields and bool(frozen_tasks(step.process.kind, fields))
