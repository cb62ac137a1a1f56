"""Decides whether replicas that differ will do so forever, although steps are still enabled.

A state is *settled* if no fault is in force, and no run without a new fault or a declared update
changes a replica's value. That needs no fairness: one lucky choice of a peer, or one more write
that `updates=` does not name, and the state is not settled. `futures.py` has the proof.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.note import Note, vacuous
from happysim.model.script import Post, Request
from happysim.spec.liveness.dead_states import repairs
from happysim.spec.liveness.futures import Futures
from happysim.spec.liveness.updates import Source, Updates
from happysim.spec.property import Property
from happysim.step.local_step import DOWN, UP, NodeState
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

NEVER_SETTLED = "the values never settled"
ONLY_QUIESCENT = "a search with checkpoints does not compare replicas whose timers go on"


class Divergence:
    """Recognizes the settled states in which `differs(world)`, if the `updates` stop there.

    `value` reads one node's value, as for `Futures`. Without `differs`, it recognizes the states in
    which a difference would count, to detect a vacuous pass.
    """

    def __init__(
        self,
        differs: Callable[[Any], object] | None,
        value: Callable[[Any], tuple[Any, ...]],
        updates: Updates | None = None,
    ) -> None:
        self.differs, self.value, self.updates = differs, value, updates
        self._futures: Futures | None = None
        self._of_any_values: Divergence | None = None

    def __reduce__(self) -> tuple[object, ...]:
        return Divergence, (self.differs, self.value, self.updates)

    @property
    def of_any_values(self) -> Divergence:
        """The same without `differs`."""
        if self._of_any_values is None:
            self._of_any_values = Divergence(None, self.value, self.updates)
        return self._of_any_values

    def renew(self) -> None:
        """Discard the cached results, which keep the tables of a search alive."""
        self._futures = None
        if self._of_any_values is not None:
            self._of_any_values.renew()

    def covers(self, tables: Tables) -> bool:
        """Return whether `tables` have replicas that can keep busy, with repeatable steps.

        Raises `ScenarioError` if the updates do not fit `tables`.
        """
        handlers = [node.kind.happysim_handlers for node in tables.nodes]
        is_busy = self.stopped_in(tables) or any(own.timers or own.actions for own in handlers)
        return bool(is_busy) and len(handlers) > 1 and not (tables.has_programs or tables.externals)

    def is_permanent(self, world: Any) -> bool:
        """Return whether the replicas differ in `world`, of a search or a simulation, for good."""
        is_live = not isinstance(world, World)
        tables = world.initial_tables if is_live else world.tables
        futures = self._futures
        if futures is None or futures.source is not tables or futures.is_live != is_live:
            if not self.covers(tables):
                return False
            futures = self._futures = self._new_futures(tables, is_live)
        return self._is_live(world, futures) if is_live else self._is_permanent(world, futures)

    def finder(self, tables: Tables) -> Callable[[World], bool]:
        """Return `is_permanent` for a search of `tables`, which skips states if that is costly."""
        futures = self._new_futures(tables, is_live=False)

        def is_permanent(world: World) -> bool:
            result = self._is_permanent(world, futures, may_skip=True)
            futures.pass_on_surcharges()
            return result

        return is_permanent

    def never_settled(self, name: str) -> Note:
        """Return the warning that the property `name` was not checked in any state."""
        if self.updates is None:
            advice = (
                "name the actions, timers or clients that write with updates=, to ask whether the "
                "replicas agree if those stop (programs must end their writes and timers instead)"
            )
        else:
            advice = (
                "updates= leaves out a step that writes, or a fault or a client always remained, "
                "or a handler that gossips reads its clock"
            )
        text = f"{name} is vacuous: {NEVER_SETTLED}, so it could not fail; {advice}"
        return vacuous(text, f"{NEVER_SETTLED}, see updates=", name)

    def stopped_in(self, tables: Tables) -> frozenset[Source]:
        """Return the sources of the updates in `tables`."""
        return frozenset() if self.updates is None else self.updates.sources(tables)

    def _new_futures(self, tables: Tables, is_live: bool) -> Futures:
        stopped, is_lenient = self.stopped_in(tables), self.differs is None
        return Futures(tables, self.value, stopped, is_live=is_live, is_lenient=is_lenient)

    def _is_permanent(self, world: World, futures: Futures, may_skip: bool = False) -> bool:
        values = futures.values_if_steady(_local_states(world))
        if values is None or (self.differs is not None and len(values) < 2):
            return False
        states, tables = [*_local_states(world)], world.tables
        has_crashed = any(isinstance(it, NodeState) and it.status == DOWN for it in states)
        # Messages only add runs. Most states end here, so a search can cache by local states.
        if not (futures.is_settled(states, (), may_skip) and self._is_differing(world)):
            return False
        if self.differs is None and not has_crashed:
            # Its result must not depend on partitions, or the search could not leave them out.
            for name in tables.names:
                world.in_flight_to(name)
        else:
            world._log_read_of_all_but_history()
            if world.partition or world.cut_links or (has_crashed and repairs(world)):
                return False
        messages = [tables.envelopes.values[each] for each in tables.in_flight(world.cells)]
        return futures.is_settled(states, messages)

    def _is_live(self, world: Any, futures: Futures) -> bool:
        """Return `is_permanent` for the `world` of a simulation."""
        if not self._is_differing(world):
            return False
        found = world.without_time(partial(_has_stopped, futures.stopped))
        if found is None or any(getattr(state, "status", UP) != UP for state in found[0]):
            return False
        return futures.values_if_steady(found[0]) is not None and futures.is_settled(*found)

    def _is_differing(self, world: Any) -> bool:
        with suppress(ScenarioError):  # An accessor may be written for quiescent states alone.
            return self.differs is None or bool(self.differs(world))
        return False


def _local_states(world: World) -> Iterator[Any]:
    """Yield the state of each process, which counts as read only then."""
    for slot, states in enumerate(world.tables.states):
        yield states.values[world._read_state(slot)]


def _has_stopped(stopped: frozenset[Source], slot: int, name: str, asked: Any) -> bool:
    """Return whether the client `name` at `slot` is `stopped` before the request `asked`."""
    request = type(asked.message) if isinstance(asked, Request | Post) else None
    return (slot, "client", name) in stopped or (slot, "request", request) in stopped


def settled_check(prop: Property, tables: Tables) -> Callable[[World], str | None]:
    """Return a check of all states of `tables`, which evaluates `prop` in the settled ones."""
    is_permanent = prop.divergence.finder(tables)
    return lambda world: prop.judge(world) if is_permanent(world) else None
