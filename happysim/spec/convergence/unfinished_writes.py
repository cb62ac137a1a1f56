"""Says whether `updates=` may have stopped a writer in the middle of a write.

Such a state is not accused, because the rest of that write may bring the agreement. Nor does it
pass, because what follows may be a new write. A bug still shows once the writer is between writes.

A stopped step may belong to a write that has begun if

- it is the timeout or the resend of a call;
- it is a step of a script whose last call has failed, unless it sends another request;
- a trial that loses a request, or what that has caused, sees the writer repeat it by this step;
- it ends a sleep, unless a run without faults has that sleep between two writes; or
- its writer is seen to replicate by itself: it sends one request to a further replica, and the
  replicas agree only after that.
"""

from __future__ import annotations

from functools import cache, cached_property
from typing import NamedTuple

from happysim.model.timer import name_of
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.convergence.agreement import Agreement, Effort
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.method_runs import MethodRun
from happysim.spec.convergence.prompt_run import GivenUp, PromptRun
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.convergence.updates import Source
from happysim.spec.convergence.writes import first_point, until_given_up
from happysim.step.local_step import UP, Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.renumber import with_faults

# The rounds within which a write that goes on must have come to a step that is stopped.
_ROUNDS = 8
# The most steps and rounds for which a trial follows one writer.
_TRIAL_STEPS = 24
# The most steps and rounds within which a writer must repeat a request that was lost.
_RETRY_STEPS = 6
# A trial asks only whether the replicas become equal.
_TRIAL_EFFORT = Effort(8, ends_when_equal=True)

# The slot of a node, and the file and line of one of its waits.
_Place = tuple[int, str, int]
# The same in each state: the slot of a node, and the name of its timer or the place of its wait.
_StepName = tuple[object, ...]


class _Step(NamedTuple):
    slot: int
    cause: int | Event


class _Habits(NamedTuple):
    """What the writers were seen to do.

    Attributes:
        between_writes: The sleeps that lie between two writes.
        replicating: The slots of the writers that send a request to several replicas.
        retries: The steps by which writers repeat a request that has failed.
    """

    between_writes: set[_Place]
    replicating: set[int]
    retries: set[_StepName]


class UnfinishedWrites:
    """Finds the writers that the updates of `replicas` stop too early."""

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self._sources = _stopped_writers(replicas)
        self.writer_at = cache(self._writer_at)

    def replicates(self, slot: int) -> bool:
        """Return whether the process `slot` is a writer that sends a write to several replicas."""
        return bool(self._sources) and slot in self._habits.replicating

    def _writer_at(self, point: Point) -> Source | None:
        """Return a writer that may be in the middle of a write at `point`, or soon after it."""
        if not self._sources:
            return None
        run = _StoppedRun(self._replicas, self._unstopped, point)
        earlier = set()
        with until_given_up():
            run.drain()
            for _ in range(_ROUNDS):
                for step in run.stopped_steps():
                    if self._may_continue_write(run, step):
                        return run.writer_of(step)
                if run.point in earlier:
                    break
                earlier.add(run.point)
                run.take_round()
        return None

    def _may_continue_write(self, run: _StoppedRun, step: _Step) -> bool:
        if _is_retry(step):
            return True
        tables = self._replicas.tables
        process = tables.processes[step.slot]
        if isinstance(process, ScriptProcess):
            state = tables.states[step.slot].values[run.states[step.slot]]
            is_timeout = state.waiting and isinstance(step.cause, Event)
            if is_timeout or process.may_retry(state):
                return True
        elif run.name_of(step) in self._habits.retries and not run.is_idle(step):
            return True
        if sleep := run.sleep_of(step):
            return sleep not in self._habits.between_writes
        return self.replicates(step.slot)

    @cached_property
    def _unstopped(self) -> Replicas:
        replicas = self._replicas
        return Replicas(replicas.steps.rule, replicas.subject, None, replicas.also_stopped)

    @cached_property
    def _habits(self) -> _Habits:
        """What the writers do in runs from the initial state, which depend on no search."""
        replicas = self._replicas
        tables = with_faults(replicas.tables, replicas.tables.faults)
        tables.assumption = None
        rule = ContinuationRule.of(tables)
        stopped = Replicas(rule, replicas.subject, replicas.updates)
        unstopped = Replicas(rule, replicas.subject, None)
        agreement = Agreement(stopped)
        habits = _Habits(set(), set(), set())
        for slot in sorted({source.slot for source in self._sources}):
            with tables.using_up(True), until_given_up():
                run = _StoppedRun(stopped, unstopped, _start_alone(stopped, slot))
                _follow_writer(run, slot, agreement, habits)
        return habits


def _stopped_writers(replicas: Replicas) -> list[Source]:
    """Return the named sources that may stop within a write. An action or a timer does not."""
    if replicas.updates is None:
        return []
    sources = replicas.updates.sources(replicas.tables, replicas.subject.is_replica)
    return [source for source in sources if source.kind not in ("action", "timer")]


def _is_retry(step: _Step) -> bool:
    if isinstance(step.cause, int) or step.cause.kind != "fire":
        return False
    from happysim.model.waiting import tasks  # noqa: PLC0415 - few models need it

    return name_of(step.cause.what) in (tasks.CALL_TIMEOUT, tasks.RESEND)  # type: ignore[arg-type]


def _start_alone(replicas: Replicas, slot: int) -> Point:
    """Return the initial state without the first requests of the clients other than `slot`."""
    first = first_point(replicas.tables)
    senders = {slot, *replicas.steps.replicas}
    envelopes = replicas.tables.envelopes.values
    flight = [message for message in first.flight if envelopes[message].source in senders]
    return first._replace(flight=tuple(flight))


def _follow_writer(run: _StoppedRun, slot: int, agreement: Agreement, habits: _Habits) -> None:
    """Let the writer at `slot` go on in `run`, one step at a time, and add to its `habits`."""
    envelopes = agreement.replicas.tables.envelopes.values
    # What it has done since the replicas could last agree.
    sleeps: set[_Place] = set()
    has_repeated = False
    is_apart = False
    within_writes: set[_Place] = set()
    # The first receiver of each request.
    receivers: dict[object, int] = {}
    for _ in range(_TRIAL_STEPS):
        for envelope in (envelopes[message] for message in run.flight):
            if envelope.source == slot and envelope.target in agreement.replicas.steps.replicas:
                receiver = receivers.setdefault(envelope.message, envelope.target)
                has_repeated |= receiver != envelope.target
        with until_given_up():
            habits.retries.update(_retrying_steps(run, slot))
        was_apart = is_apart
        run.drain()
        is_apart = not agreement.outcome(run.point, _TRIAL_EFFORT).answer.passes
        if not is_apart:
            if was_apart and has_repeated:
                habits.replicating.add(slot)
            within_writes |= sleeps
            habits.between_writes.difference_update(sleeps)
            sleeps.clear()
            has_repeated = False
        steps = [step for step in run.stopped_steps() if step.slot == slot and not _is_retry(step)]
        if not steps:
            before = run.point
            run.take_round()
            if run.point == before:
                return
            continue
        if sleep := run.sleep_of(steps[0]):
            habits.between_writes.update({sleep} - within_writes)
            if is_apart:
                sleeps.add(sleep)
        run.resume(steps[0])


def _retrying_steps(run: _StoppedRun, slot: int) -> set[_StepName]:
    """Return the steps by which the node at `slot` repeats its requests in `run`, if they fail."""
    requests = run.requests_of(slot)
    if not requests:
        return set()
    without_loss = _steps_to_repeat(run.copy(), slot, requests)
    found: set[_StepName] = set()
    for has_arrived in False, True:
        lossy = run.copy()
        lossy.lose_messages(has_arrived)
        steps = _steps_to_repeat(lossy, slot, requests)
        if steps != without_loss:  # Otherwise it only makes the same write twice.
            found.update(steps)
    return found


def _steps_to_repeat(run: _StoppedRun, slot: int, requests: set[object]) -> list[_StepName]:
    """Return the steps by which the node at `slot` sends one of `requests` next, or else []."""
    names = []
    for _ in range(_RETRY_STEPS):
        run.drain()
        steps = [step for step in run.stopped_steps() if step.slot == slot]
        if not steps:
            run.take_round()
            continue
        names.append(run.name_of(steps[0]))
        run.resume(steps[0])
        if sent := run.requests_of(slot):
            return names if sent & requests else []
    return []


class _StoppedRun(PromptRun):
    """A run of `replicas` that knows which steps of the `unstopped` replicas it leaves out."""

    def __init__(self, replicas: Replicas, unstopped: Replicas, point: Point) -> None:
        super().__init__(replicas, point)
        self.watch_values()
        self._unstopped = unstopped
        # The messages that would have made a stopped writer go on.
        self._held: list[_Step] = []

    def copy(self) -> _StoppedRun:
        """Return a run that goes on from the present state."""
        return _StoppedRun(self._replicas, self._unstopped, self.point)

    def requests_of(self, slot: int) -> set[object]:
        """Return the contents of the messages in flight from the node at `slot`."""
        tables = self._replicas.tables
        if isinstance(tables.processes[slot], ScriptProcess):
            return set()  # Its state shows whether it retries.
        envelopes = (tables.envelopes.values[message] for message in self.flight)
        return {envelope.message for envelope in envelopes if envelope.source == slot}

    def lose_messages(self, has_arrived: bool) -> None:
        """Lose the messages in flight, or, if each `has_arrived`, those that they cause."""
        envelopes = self._replicas.tables.envelopes.values
        if has_arrived:
            for message in list(self.flight):
                slot = envelopes[message].target
                if self._replicas.status(slot, self.states[slot]) == UP:
                    self._take(slot, message)
        self.flight = []

    def name_of(self, step: _Step) -> _StepName:
        """Return a name for `step` that does not depend on the state."""
        for run in self._runs_of(step):
            place = run.waiter.place
            return step.slot, run.waiter.waits_for, place.file, place.line
        if isinstance(step.cause, int):
            return step.slot, self._replicas.steps.runs.class_of(step.cause)
        return step.slot, name_of(step.cause.what)  # type: ignore[arg-type]

    def is_idle(self, step: _Step) -> bool:
        """Return whether `step` is that of a plain handler, and sends nothing."""
        outcomes = self._unstopped.steps.outcomes(step.slot, self.states[step.slot], step.cause)
        return not (self._runs_of(step) or any(sent for _, sent in outcomes))

    def take_round(self) -> None:
        """Take a round, except at the writers whose next step is the delivery of a message."""
        for slot, event in self.next_round():
            if not self._has_message(slot):
                self.take_turn(slot, event)

    def stopped_steps(self) -> list[_Step]:
        """Return the steps by which stopped methods and clients would go on."""
        steps = list(self._held)
        for slot, state in enumerate(self.states):
            if not self._has_message(slot):  # The timeout of a call that was answered is no retry.
                events = self._unstopped.events(slot, state)
                steps += [_Step(slot, event) for event in events if self._is_stopped(slot, event)]
        return steps

    def resume(self, step: _Step) -> None:
        """Take `step`, which is one of the `stopped_steps`. Its messages stay in flight."""
        if step in self._held:
            self._held.remove(step)
        outcomes = self._unstopped.steps.outcomes(step.slot, self.states[step.slot], step.cause)
        for effect, sent in outcomes[:1]:
            if effect.raised is not None:
                raise GivenUp(Answer.RAISES)
            self.states[step.slot] = effect.state
            self.flight += sent
            self._replicas.tables.update_peers(self.states, effect)

    def sleep_of(self, step: _Step) -> _Place | None:
        """Return the place of the `sleep` or `until` that `step` ends, if any."""
        for run in self._runs_of(step):
            if run.is_pausing:
                return step.slot, run.waiter.place.file, run.waiter.place.line
        return None

    def writer_of(self, step: _Step) -> Source:
        """Return the method or the client that `step` belongs to."""
        steps = self._replicas.steps
        runs = self._runs_of(step)
        if runs and step.slot in steps.replicas:
            return Source(step.slot, "method", runs[0].waiter.place.method)
        return steps.client_at(step.slot)

    def _runs_of(self, step: _Step) -> list[MethodRun]:
        return self._replicas.steps.runs.continued_by(step.slot, self.states[step.slot], step.cause)

    def _has_message(self, slot: int) -> bool:
        return any(step.slot == slot for step in self._held)

    def _is_stopped(self, slot: int, event: Event) -> bool:
        steps = self._replicas.steps
        state = self.states[slot]
        if event.kind == "act" or steps.is_named(slot, event):
            return False
        return event not in steps.events(slot, state) or not steps.outcomes(slot, state, event)

    def _take(self, slot: int, cause: int | Event, waiting: tuple[int, ...] = ()) -> None:
        state = self.states[slot]
        if isinstance(cause, int) and not self._replicas.steps.outcomes(slot, state, cause):
            if self._unstopped.steps.outcomes(slot, state, cause):
                self._held.append(_Step(slot, cause))
        else:
            super()._take(slot, cause, waiting)
