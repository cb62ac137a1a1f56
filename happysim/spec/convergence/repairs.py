"""Lists the steps that may repair. Only a run of such steps lets a state pass.

A write is no repair: a second `add` of a lost item makes two carts equal, but the user need not add
it. A step is on the list only if all of this is true of it:

1. *A replica takes it, or it sends nothing.* With `updates=`, a relay may send too. That is any
   other node, except a client, one whose start writes, and one that only calls.
2. *It is a delivery, a timer, or a step of a method that waits.* With `updates=`, it may also be an
   action. It does not begin an operation of a declared client, which need never come.
3. *It begins no change of its own replica's value.* That is asked of an action, and without
   `updates=` of a timer or the end of a sleep, together with the handlers that it starts or wakes.
4. *It does not belong to a write*, that is to a source which `updates=` names or `writes.py` has
   seen to write. It does not continue such a method, and sends such a request only to pass one on.
   Nor does it choose what to write, if it passes a message on.

Why a pass is right: its run is a real one, in which the writers have stopped. Each of its steps is
a timer or an action that passes rule 3, or was set off by one, or by what the state already had
under way: a message in flight, or a handler that can go on. So a `wake-in` step is treated like a
delivery. It may change a value, and it never happens if the step that would wake it is left out.

What is under way may be a write, which then counts. That hides nothing, because the state after it
is checked too, and rules 1 and 4 keep it from setting off the next write. For the same reason a
named method may first finish the write that it has begun, but only if it does finish.

One thing is assumed, because no rule can see it: a step on the list that is neither named nor seen
to write is not a write. Each pass says so, and for an action that is a doubt.
A repair by any other step leaves the state undecided, unless `allows=["repairs:NAME"]` exempts that
step from rules 2 to 4.

The list serves only to reach an agreement. That must then last under all steps that `updates=`
leaves, because a timer that is not on the list still fires. Without `updates=`, the updates are the
actions, the scripts and the nodes that say that they are clients.
"""

from __future__ import annotations

from functools import cache

from happysim.errors import NoClock
from happysim.model.client_role import Role
from happysim.model.handlers import users_name
from happysim.model.host_uses import uses_host
from happysim.model.waiting.methods import methods_named
from happysim.spec.convergence.agreement import Agreement
from happysim.spec.convergence.method_runs import MethodRun, is_wake_event
from happysim.spec.convergence.prompt_run import PromptRun
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.convergence.stopped_updates import StepsWithoutUpdates
from happysim.spec.convergence.updates import Source, classes_at, sources_in
from happysim.spec.convergence.writes import (
    Writers,
    changes_own_value,
    observed_writers,
    until_given_up,
)
from happysim.spec.liveness.continuation import Outcome, Steps
from happysim.step.local_step import Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.tables import Tables

# The rounds within which the writes that have begun must finish.
_FINISHING_ROUNDS = 16


class Repairs:
    """The runs of `replicas` by which a state may pass.

    Attributes:
        writers: The sources that were seen to write.
        steps: The steps that may repair.
        replicas: The replicas with only those steps. It is the given object if they are all.
        agreement: Their runs.
    """

    def __init__(self, replicas: Replicas) -> None:
        self.writers = observed_writers(replicas)
        self.steps = RepairSteps(replicas, self.writers)
        self.replicas = replicas if self.steps.are_all() else replicas.with_steps(self.steps)
        lasting = replicas
        if replicas.updates is None:
            lasting = replicas.with_steps(_StepsWithoutUsers(replicas))
        is_complete = self.replicas is replicas
        self.agreement = Agreement(self.replicas, None if is_complete else Agreement(lasting))
        self._finishing_steps = _FinishingSteps(replicas, self.writers)
        self._finishing = replicas.with_steps(self._finishing_steps)
        self.after_begun_writes = cache(self._after_begun_writes)

    @property
    def work(self) -> int:
        """The work of `agreement` and of `after_begun_writes` so far."""
        lasting = self.agreement.lasting
        work = self.replicas.work + self._finishing.work
        return work if lasting is None else work + lasting.replicas.work

    def _after_begun_writes(self, point: Point) -> Point | None:
        """Return the state in which the named writes of `point` have finished, if it has any.

        Return None if they do not finish.
        """
        if self.steps.runs.are_used and self._has_begun_write(point):
            with until_given_up():
                return self._finished(point)
        return None

    def _finished(self, point: Point) -> Point | None:
        run = PromptRun(self._finishing, point)
        run.drain()
        run.watch_values()
        for _ in range(_FINISHING_ROUNDS):
            if not self._has_begun_write(run.point):
                return run.point
            for slot, event in run.next_round():
                run.take_turn(slot, event)
        return None

    def _has_begun_write(self, point: Point) -> bool:
        count = self._finishing_steps.count_begun_writes
        return any(count(slot, state) for slot, state in enumerate(point.states))


class RepairSteps(StepsWithoutUpdates):
    """The steps of `replicas` that are on the list, given the observed `writers`.

    Attributes:
        silent: The slots of the processes that rule 1 allows no message.
    """

    def __init__(self, replicas: Replicas, writers: Writers) -> None:
        steps = replicas.steps
        super().__init__(steps.rule, steps.is_replica, steps.sources)
        self._all = replicas
        self._writers = writers
        self._has_names = replicas.updates is not None
        self._writing = steps.sources | (writers.all - self.declared_repairs)
        self._write_requests = {source.what for source in self._writing if source.kind == "request"}
        self.silent = {slot for slot in range(len(self.tables.names)) if self._is_silent(slot)}

    def over(self, tables: Tables) -> Steps:
        return RepairSteps(self._all.over(tables), self._writers)

    def are_all(self) -> bool:
        """Return whether the list has every step that `updates=` leaves."""
        if not self._has_names or self._write_requests:
            return False
        unnamed = {source.what for source in self._writing} - {it.what for it in self.sources}
        if unnamed or not self.silent <= self._clients:
            return False
        for slot in set(range(len(self.tables.names))) - self._clients:
            for kind in classes_at(self.tables, slot):
                actions = {(slot, "action", name) for name in kind.happysim_handlers.actions}
                if kind.happysim_routines is not None or not actions <= self.sources:
                    return False
                # Only a step shows whether such a handler chooses what to write.
                handlers = methods_named(kind, {*kind.happysim_handlers.messages.values()})
                if any(uses_host(handler, "choose") for handler in handlers):
                    return False
        return all(isinstance(self.tables.processes[slot], ScriptProcess) for slot in self._clients)

    def listed_sources(self) -> list[Source]:
        """Return the timers, the methods and the actions that may have a step on the list."""
        kinds = ("timer", "method", "action") if self._has_names else ("timer", "method")
        return [
            source
            for source in sources_in(self.tables, self.is_replica)
            if source.kind in kinds and source.slot not in self.silent
            if source not in self._writing
        ]

    def objection(self, slot: int, state: int, cause: int | Event) -> Source | None:
        """Return the source for which the step is not on the list, whatever it sends."""
        if isinstance(self.tables.processes[slot], ScriptProcess):
            return self.client_at(slot) if isinstance(cause, Event) else None
        for run in self.runs.continued_by(slot, state, cause):
            if source := self._write_of(slot, run) or self._operation_of(slot, run):
                return source
        if isinstance(cause, int) or is_wake_event(cause):
            return None
        source = self.source_of(slot, state, cause)
        if source is None or source in self.declared_repairs:
            return None
        if cause.kind == "act":
            if not self._has_names or source in self._writing:
                return source
        elif source.kind != "request" and source in self._writing:
            return source
        elif self._has_names:
            return None
        return source if self._may_change_own_value(slot, state, cause) else None

    def objection_to_sending(
        self, slot: int, state: int, cause: int | Event, sent: list[int]
    ) -> Source | None:
        """Return the source for which the step is not on the list if it sends `sent`."""
        if sent and slot in self.silent:
            return self.client_at(slot)
        for request in map(self.runs.class_of, sent):
            if request in self._write_requests and not self._served_write(slot, state, cause):
                return Source(slot, "request", request)
        return self._chosen_write(slot, state, cause) if sent else None

    def _is_silent(self, slot: int) -> bool:
        if slot in self.replicas:
            return False
        role = self.tables.clients.roles[self.tables.names[slot]]
        if role.is_client or not self._has_names or slot in self._clients:
            return True
        if role is Role.SERVER:
            return False
        return self.client_at(slot) in self._writing or self._only_calls(slot)

    def _only_calls(self, slot: int) -> bool:
        kind = classes_at(self.tables, slot)[0]
        if any(map(users_name, kind.happysim_handlers.messages.values())):
            return False
        return kind.happysim_routines is not None

    def _write_of(self, slot: int, run: MethodRun) -> Source | None:
        """Return the write that `run` belongs to, if any. A request's handler is a delivery."""
        source = self.source_of_run(slot, run)
        if source.kind == "action" and not (self._has_names or source in self.declared_repairs):
            return source
        if source.kind != "request" and source in self._writing:
            return source
        methods = (Source(slot, "method", method) for method in run.methods)
        return next((method for method in methods if method in self._writing), None)

    def _operation_of(self, slot: int, run: MethodRun) -> Source | None:
        """Return the source of `run` if a replica would begin an operation. Rule 1 stops others."""
        is_new = run.is_beginning and slot in self.replicas
        return self.source_of_run(slot, run) if is_new else None

    def _served_write(self, slot: int, state: int, cause: int | Event) -> type | None:
        """Return the class of the request of a write that the step handles, if any."""
        runs = self.runs.continued_by(slot, state, cause)
        requests = [self.source_of_run(slot, run).what for run in runs]
        if isinstance(cause, int):
            requests.insert(0, self.runs.class_of(cause))
        return next((request for request in requests if request in self._write_requests), None)

    def _chosen_write(self, slot: int, state: int, cause: int | Event) -> Source | None:
        """Return the request that the step handles, if it chooses what to write and then sends.

        That request may go round forever, as a token does, and bring a new write each time. To
        choose a receiver, or to drop the request, is not such a choice.
        """
        served = self._served_write(slot, state, cause)
        if served is None and not isinstance(cause, int):
            return None
        try:
            outcomes = self._all.steps.outcomes(slot, state, cause)
        except NoClock:  # Only a run in virtual time can take it.
            return None
        request = served or self.runs.class_of(cause)  # type: ignore[arg-type]
        results = set()
        for effect, sent in outcomes:
            value = self._all.value(slot, effect.state)
            if served and sent:
                messages = (self.tables.envelopes.values[message].message for message in sent)
                results.add((value, frozenset(messages)))
            elif request in map(self.runs.class_of, sent):
                results.add((value, frozenset()))
        return Source(slot, "request", request) if len(results) > 1 else None

    def _may_change_own_value(self, slot: int, state: int, event: Event) -> bool:
        """Return whether `event` changes the value, or may do so as soon as it gets a lock."""
        if slot not in self.replicas:
            return False
        try:
            return changes_own_value(self._all, slot, state, event, counts_locks=True)
        except NoClock:  # Only a run in virtual time can take it.
            return False

    def _takes(self, slot: int, state: int, event: Event) -> bool:
        if not super()._takes(slot, state, event):
            return False
        return self.objection(slot, state, event) is None

    def _outcomes(self, slot: int, state: int, cause: int | Event, *readings: int) -> list[Outcome]:
        if isinstance(cause, int) and self.objection(slot, state, cause):
            return []
        return [
            (effect, sent)
            for effect, sent in super()._outcomes(slot, state, cause, *readings)
            if not self.objection_to_sending(slot, state, cause, sent)
        ]


class _StepsWithoutUsers(StepsWithoutUpdates):
    """The steps of `replicas` other than actions and the operations of clients."""

    def __init__(self, replicas: Replicas) -> None:
        steps = replicas.steps
        users = {
            source
            for source in sources_in(replicas.tables, steps.is_replica)
            if _is_of_user(source, replicas.tables) and source not in steps.declared_repairs
        }
        super().__init__(steps.rule, steps.is_replica, steps.sources | users)
        self._all = replicas

    def over(self, tables: Tables) -> Steps:
        return _StepsWithoutUsers(self._all.over(tables))

    def is_between_writes(self, slot: int, run: MethodRun) -> bool:
        return run.is_beginning


def _is_of_user(source: Source, tables: Tables) -> bool:
    if source.kind == "client":
        return tables.clients.roles[source.what].is_client
    return source.kind == "action"


class _FinishingSteps(RepairSteps):
    """The steps that may repair, and those of the named writes that have begun."""

    def count_begun_writes(self, slot: int, state: int) -> int:
        """Return how many runs in the local `state` are in the middle of a named write."""
        runs = self.runs.at(slot, state)
        # A `gather` has finished once its parts have.
        parts = [run for run in runs if not run.is_gathering]
        return sum(self._is_begun_write(slot, run) for run in parts)

    def objection(self, slot: int, state: int, cause: int | Event) -> Source | None:
        if self._continues_write(slot, state, cause):
            return None
        return super().objection(slot, state, cause)

    def objection_to_sending(
        self, slot: int, state: int, cause: int | Event, sent: list[int]
    ) -> Source | None:
        if self._continues_write(slot, state, cause):
            return None
        return super().objection_to_sending(slot, state, cause, sent)

    def _outcomes(self, slot: int, state: int, cause: int | Event, *readings: int) -> list[Outcome]:
        outcomes = super()._outcomes(slot, state, cause, *readings)
        if self._continues_write(slot, state, cause):
            return outcomes
        # No other step may start a named method again.
        count = self.count_begun_writes(slot, state)
        return [it for it in outcomes if self.count_begun_writes(slot, it[0].state) <= count]

    def _continues_write(self, slot: int, state: int, cause: int | Event) -> bool:
        # The end of a connection may continue several runs, of which only some are writes.
        runs = self.runs.continued_by(slot, state, cause)
        writes = [run for run in runs if self._write_of(slot, run)]
        return bool(writes) and all(self._is_begun_write(slot, run) for run in writes)

    def _is_begun_write(self, slot: int, run: MethodRun) -> bool:
        if slot in self._clients or self.is_between_writes(slot, run):
            return False
        return self._write_of(slot, run) in self.sources
