"""The steps that remain once the sources that `updates=` names have stopped.

A state fails only if it is dead with all of these steps. So they leave out no more than the start
of a new write: a write that has begun goes on. If that is not certain, `unfinished_writes.py`
withholds the failure.
"""

from __future__ import annotations

from typing import Any

from happysim.model.actions import action_name
from happysim.model.handlers import users_name
from happysim.model.timer import name_of
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.convergence.method_runs import MethodRun, MethodRuns
from happysim.spec.convergence.updates import IsReplica, Source, classes_at, declared_repairs
from happysim.spec.liveness.continuation import Outcome, Steps
from happysim.spec.liveness.fairness import Duty
from happysim.step.local_step import Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.tables.tables import Tables


class StepsWithoutUpdates(Steps):
    """The steps of continuations under `rule`, in which the `sources` begin no further write.

    A message that would make a stopped source go on has no outcome, as if it were delayed forever.

    Attributes:
        replicas: The slots of the nodes whose class `is_replica`.
        runs: The runs of the waiting methods.
        declared_repairs: The sources of which the user says that they do not write.
    """

    def __init__(
        self, rule: ContinuationRule, is_replica: IsReplica, sources: frozenset[Source]
    ) -> None:
        super().__init__(rule, lambda _: Duty(is_owed=True), fills_rows=False)
        self.is_replica = is_replica
        self.sources = sources
        self.runs = MethodRuns(self.tables)
        self.declared_repairs = declared_repairs(self.tables, is_replica) - sources
        classes = [classes_at(self.tables, slot) for slot in range(len(self.tables.processes))]
        self.replicas = {slot for slot, own in enumerate(classes) if any(map(is_replica, own))}
        self._clients = {source.slot for source in sources if source.kind == "client"}
        self._requests = {source.what for source in sources if source.kind == "request"}
        # A node that handles such a request may send one to pass it on, so it does not stop.
        self._requesting = {
            slot
            for slot, own in enumerate(classes)
            if self._requests
            and slot not in self.replicas
            and all(self._requests.isdisjoint(kind.happysim_handlers.messages) for kind in own)
        }

    def over(self, tables: Tables) -> Steps:
        return StepsWithoutUpdates(self.rule.over(tables), self.is_replica, self.sources)

    def source_of(self, slot: int, state: int, event: Event) -> Source | None:
        """Return the source of `event` at process `slot`, or None if it is a node's start."""
        what: Any = event.what
        if isinstance(self.tables.processes[slot], ScriptProcess):
            return self.client_at(slot)
        if event.kind == "act":
            return Source(slot, "action", action_name(what))
        if event.kind != "fire":
            return None
        if slot not in self.replicas and self.tables.names[slot] in self.tables.clients:
            return self.client_at(slot)
        for run in self.runs.continued_by(slot, state, event):
            return self.source_of_run(slot, run)
        return Source(slot, "timer", name_of(what))

    def source_of_run(self, slot: int, run: MethodRun) -> Source:
        """Return the action, timer or request that `run` handles, or else its method."""
        handler = run.methods[0]
        for kind in classes_at(self.tables, slot):
            handlers = kind.happysim_handlers
            if handler in handlers.actions:
                return Source(slot, "action", handler)
            for timer, method in handlers.timers.items():
                if method == handler:
                    return Source(slot, "timer", timer)
            for request, method in handlers.messages.items():
                if users_name(method) in (handler, run.name):
                    return Source(slot, "request", request)
        return Source(slot, "method", run.name)

    def is_declared_repair(self, slot: int, state: int, event: Event) -> bool:
        """Return whether `event` belongs to one of the `declared_repairs`."""
        declared = self.declared_repairs
        return bool(declared) and self.source_of(slot, state, event) in declared

    def client_at(self, slot: int) -> Source:
        """Return the whole process `slot` as a source."""
        return Source(slot, "client", self.tables.names[slot])

    def is_between_writes(self, slot: int, run: MethodRun) -> bool:
        """Return whether `run` is that of a named method, and waits to begin its next write."""
        waiter = run.waiter
        if waiter.sender is not None or run.holds_lock:
            return False
        if run.is_beginning or (run.is_calling and slot not in self.replicas):  # As a script does.
            return any((slot, "method", method) in self.sources for method in run.methods)
        return run.is_pausing and (slot, "method", waiter.place.method) in self.sources

    def _events(self, slot: int, state: int) -> dict[Event, Duty]:
        events = super()._events(slot, state)
        return {event: events[event] for event in events if self._takes(slot, state, event)}

    def _takes(self, slot: int, state: int, event: Event) -> bool:
        if slot in self._clients or self.is_named(slot, event):
            return False
        if isinstance(self.tables.processes[slot], ScriptProcess):
            return slot not in self._requesting or bool(self.outcomes(slot, state, event))
        return not self._continues_stopped_method(slot, state, event)

    def is_named(self, slot: int, event: Event) -> bool:
        """Return whether `event` is an action or a timer that has stopped."""
        what: Any = event.what
        if event.kind == "act":
            return (slot, "action", action_name(what)) in self.sources
        # A timer that only the catch-all handler accepts has both its own name and `ANY_TIMER`.
        names = (str(what), name_of(what)) if event.kind == "fire" else ()
        return any((slot, "timer", name) in self.sources for name in names)

    def _continues_stopped_method(self, slot: int, state: int, cause: int | Event) -> bool:
        runs = self.runs.continued_by(slot, state, cause)
        return bool(runs) and all(self.is_between_writes(slot, run) for run in runs)

    def _outcomes(self, slot: int, state: int, cause: int | Event, *readings: int) -> list[Outcome]:
        if self._continues_stopped_method(slot, state, cause):
            return []
        outcomes = super()._outcomes(slot, state, cause, *readings)
        if slot not in self._clients and slot not in self._requesting:
            return outcomes
        return [(effect, sent) for effect, sent in outcomes if not self._has_update(slot, sent)]

    def _has_update(self, slot: int, sent: list[int]) -> bool:
        if slot in self._clients:  # A replica may wait for its answer.
            return not all(map(self.runs.is_answer, sent))
        return not self._requests.isdisjoint(map(self.runs.class_of, sent))
