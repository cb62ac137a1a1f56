"""Uncached steps for a random run: one instance runs on, and no state is fingerprinted.

Each step is still recorded, so an earlier state can be rebuilt by a replay if a property asks.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Hashable
from functools import cached_property
from typing import Any, Protocol, cast

from happysim.errors import HappysimError
from happysim.programs.errors import ProgramError, StartAgain
from happysim.programs.scheduler import UNSCHEDULED, Scheduler
from happysim.programs.states.captions.task_text import globals_text, task_texts, thread_texts
from happysim.programs.states.deadlock import deadlock_of
from happysim.programs.states.fingerprinter import fill_running
from happysim.programs.states.instance import Instance
from happysim.programs.states.isolation import Isolation
from happysim.programs.states.lingering import LINGERING
from happysim.programs.states.local_state import LocalState, Move
from happysim.programs.states.recording_scheduler import Answer
from happysim.programs.states.replay import (
    Diverged,
    Recorded,
    Step,
    catch_up,
    happen,
    recorder,
    replay,
)
from happysim.programs.states.run_objects import RunWalks
from happysim.programs.states.waiters import waiter_of
from happysim.programs.threads.reductions import twins
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.watchdog import end_if_late

# One instance runs, and the others trail it for properties that compare two states.
_INSTANCES_MAX = 3
# After an encoding of this length, walks take the place of further fingerprints.
_LARGE_BYTES = 120_000
_BLANK = LocalState("")
_Accessor = Callable[[LocalState, Instance], Any]


class _Cache(Protocol):
    """The part of `TransitionCache` that `LiveSteps` needs."""

    known: dict[str, LocalState]
    live_count: int
    walks: RunWalks

    @property
    def isolation(self) -> Isolation: ...
    def divergence(self, how: str) -> HappysimError: ...
    def encoding(self, instance: Instance) -> bytes | None: ...


class LiveLocal(LocalState):
    """A state of one random run, which has no fingerprint.

    `waiters` has, for each pending event, the thread or task that waits for it, and where.
    """

    is_live = True
    ends, details, waits, steps = _BLANK.ends, _BLANK.details, _BLANK.waits, _BLANK.steps
    waiters: tuple[tuple[Hashable, Hashable], ...] = ()
    # The keys of the accessors that have read an attribute which the program has not set yet.
    lacking: frozenset[Hashable] = frozenset()

    def __init__(self, name: str, steps: LiveSteps) -> None:
        # Not the base class's constructor, which is slow: the defaults are on the classes.
        self.name, self.run, self.incoming, self.results = name, steps, [], {}

    @cached_property
    def deadlock(self) -> Exception | None:  # type: ignore[override]
        """The error to report if no further event happens.

        It is computed on demand, because that reads the stacks of all threads and tasks.
        """
        if not self.is_up or self.is_busy or self.pending:
            return None
        instance = self.run.instance_at(self)
        found: Exception | None = instance.call_inside(sandboxed, None, deadlock_of, instance)
        return found

    def task_texts(self) -> tuple[str, ...]:
        if not self.incoming:
            return ()
        instance = self.run.instance_at(self)
        return cast("tuple[str, ...]", instance.call_inside(sandboxed, None, _texts, instance))


def _texts(instance: Instance) -> tuple[str, ...]:
    changes = [e for at, held in instance.isolation.changed().items() for e in at.changes(held)]
    loop = instance.loop
    waiting = () if instance.is_done else (*task_texts(loop.tasks), *thread_texts(loop.threads))
    return (*globals_text(changes), *waiting)


class LiveSteps:
    """Takes the steps of one program in one random run, without caching them.

    If `stabilizes` is set, a few states are fingerprinted anyway, because that finds the
    objects that need stable hashes. `LocalState.tasks` is filled only if `shows_tasks` is set.
    """

    def __init__(self, cache: _Cache, stabilizes: bool, shows_tasks: bool) -> None:
        self._cache, self._stabilizes, self._shows_tasks = cache, stabilizes, shows_tasks
        self._instances: dict[LocalState, Instance] = {}
        self._is_large = False
        self._names: list[str] = []
        # Whether the instance stays swapped in after a step, and no accessor is evaluated yet.
        self._lingers = False
        # Where its states are looked up by name.
        self.known = cache.known
        # By key: the accessors of invariants that have read it. Each step evaluates them, while the
        # program's globals are in place anyway.
        self.accessors: dict[Hashable, _Accessor] = {}

    def before_start(self, down: LocalState) -> LocalState:
        """Return a copy of `down`, a stopped program's state, whose steps bypass the cache."""
        made = LiveLocal(down.name, self)
        made.disk = down.disk
        return made

    def step(self, local: LocalState, step_input: tuple[Any, ...], scheduler: Scheduler) -> Step:
        """Run the program from the state `local` on one event, `step_input`, without caching."""
        if LINGERING.run is None:  # The program may have patched the clock.
            end_if_late()
        answers: list[Answer] = []
        while True:
            try:
                return sandboxed(None, self._attempt, local, step_input, answers, scheduler)
            except StartAgain:
                continue
            except Diverged as error:
                raise self._cache.divergence(error.args[0]) from None

    def instance_at(self, local: LocalState) -> Instance:
        """Return an instance in the state `local`, for a property to read."""
        while local not in self._instances:
            instance, path = self._nearest(local)
            if catch_up(instance, path, self._cache.divergence):
                self._keep(local, instance)
        return self._instances[local]

    def close(self) -> None:
        """Discard the instances and the states."""
        for name in self._names:
            del self.known[name]
        self.close_instances()

    def close_instances(self) -> None:
        """Discard the instances. A later step or read rebuilds one."""
        while self._instances:
            self._instances.popitem()[1].discard()

    def _nearest(self, local: LocalState) -> tuple[Instance, list[Move]]:
        """Remove the instance nearest before the state `local`; return it and the steps to replay.

        If there is none, return a new instance and the whole path.
        """
        if local in self._instances:
            return self._instances.pop(local), []
        path = []
        while local not in self._instances and local.incoming:
            path.append(local.incoming[0])
            local = path[-1].before
        return self._instances.pop(local, None) or self._new_instance(), path[::-1]

    def _new_instance(self) -> Instance:
        return Instance(self._cache.isolation)

    def _keep(self, local: LocalState, instance: Instance) -> None:
        self._instances[local] = instance
        if len(self._instances) > _INSTANCES_MAX:
            self._instances.pop(next(iter(self._instances))).discard()

    def _attempt(
        self, local: LocalState, step_input: tuple[Any, ...], answers: list[Answer], live: Scheduler
    ) -> Step:
        instance, path = self._nearest(local)
        instance.lingers = self._lingers
        step = None
        with instance:
            try:
                replay(instance, path) if path else instance.isolation.check_version()
                keys, scheduler = instance.keys, recorder(instance, answers, live)
                try:
                    error = happen(instance, step_input, scheduler)
                finally:
                    answers[:] = scheduler.answers
                here.sandbox = None
                instance.isolation.check(bool(error) or self._is_audited())
                if error is not None:
                    move = Recorded(local, local, step_input, tuple(answers), [], {})
                    return Step(local, move, error=error)
                step = self._record(instance, keys, local, step_input, answers)
            finally:
                if step is None:
                    sandboxed(instance.sandbox, instance.close)
        self._keep(step.after, instance)
        return step

    def _record(
        self,
        instance: Instance,
        keys: list[int],
        before: Any,
        step_input: tuple[Any, ...],
        answers: list[Answer],
    ) -> Step:
        """Store the new state of `instance`, and return the step to it from `before`.

        `keys` identify the events that were pending before the step.
        """
        after = LiveLocal(self._name(instance), self)
        self._fill(after, instance)
        places = dict(zip(keys, itertools.count()))
        origins = tuple(map(places.get, instance.keys, itertools.repeat(-1)))
        if self.known is self._cache.known:  # Only the guide of a random run needs them.
            after.twins = tuple(twins(instance.loop, instance.keys))
            after.waiters = tuple(
                [
                    before.waiters[at] if at >= 0 else waiter_of(instance.loop, key)
                    for at, key in zip(origins, instance.keys, strict=True)
                ]
            )
        move = Recorded(before, after, step_input, tuple(answers), [*range(len(origins))], {})
        move.sent, move.records = (*instance.loop.network.sent,), (*instance.sandbox.records,)
        after.incoming.append(move)
        self.known[after.name] = after
        self._names.append(after.name)
        if not self._lingers:
            sandboxed(instance.sandbox, self._evaluate_accessors, after, instance)
        outputs = move.sent, move.records, None, instance.is_polling
        return Step(after, move, origins, *outputs, crash_points=instance.take_crash_points())

    def _evaluate_accessors(self, local: LiveLocal, instance: Instance) -> None:
        if not self.accessors or instance.config.is_app:
            return
        loop = instance.loop
        loop.scheduler = UNSCHEDULED
        for key, accessor in [*self.accessors.items()]:
            try:
                if key not in local.results:  # One accessor may have called another.
                    local.results[key] = accessor(local, instance)
            except exception_or_panic() as error:  # It is raised again if an invariant asks.
                if isinstance(error, AttributeError) and error.obj is not None:
                    local.lacking |= {key}
        if isinstance(loop.aborted_by, ProgramError):
            loop.aborted_by = None

    def _is_audited(self) -> bool:
        """Return whether to look for changes to shared objects in C after this step."""
        return True

    def _name(self, instance: Instance) -> str:
        """Return a name for the new state of `instance`. Raises `StartAgain` as `encoding` does."""
        cache, count = self._cache, len(self._names) + 1
        if self._stabilizes and instance.has_turned and not count & (count - 1):
            self._stabilize(instance, count)
        cache.live_count += 1
        return f"live {cache.live_count}"

    def _stabilize(self, instance: Instance, count: int) -> None:
        if self._is_large:
            self._cache.walks.after_step(instance, count)
        else:
            self._is_large = len(self._cache.encoding(instance) or b"") > _LARGE_BYTES

    def _fill(self, local: LocalState, instance: Instance) -> None:
        """Set the fields of `local` that the scheduler reads, as `Fingerprinter.fill` does."""
        loop, sandbox = instance.loop, instance.sandbox
        local.is_done, local.calls = instance.is_done, tuple(sorted(sandbox.calls))
        local.disk = () if sandbox.disk is None else sandbox.disk.image()
        if local.is_done:
            return
        fill_running(local, instance, instance.keys)
        local.ends = {end: len(sock.buffer) for end, sock in loop.network.ends.items()}
        if self._shows_tasks:
            local.tasks = (*task_texts(loop.tasks), *thread_texts(loop.threads))
