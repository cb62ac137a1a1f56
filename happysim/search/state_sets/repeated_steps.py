"""Memoizes deliveries by the fields that they read, so that most need no handler call.

The search tries most messages in most local states of their receiver, often only to learn that they
are dead. A handler rejects a stale message after a look at one or two fields, and does the same in
every state that agrees on those. `FieldCache` saves the call too, but still builds and hashes a
frozen state. This memo works on numbers, and leaves each new local state to the tables.
"""

from __future__ import annotations

from typing import NamedTuple

from happysim.kernel.bits import bits
from happysim.search.state_sets.field_access import FieldAccess, Row
from happysim.step.field_cache import stale_hit
from happysim.worlds.tables.rows import Effect
from happysim.worlds.tables.tables import Tables


class _Result(NamedTuple):
    """The index and value of each field that a delivery `writes`, and the next `Row.rest`.

    `effect` is its effect in one state, or None if it had none there.
    """

    writes: list[tuple[int, int]]
    rest: int
    effect: Effect | None


class RepeatedSteps:
    """The deliveries to the node `slot` of `tables`, whose fields `access` tracks.

    Attributes:
        has_called: Whether the last delivery had to ask the tables.
    """

    def __init__(self, tables: Tables, slot: int, access: FieldAccess) -> None:
        self.has_called = False
        self._tables = tables
        self._slot = slot
        self._access = access
        # The state that follows a row whose history variables are not yet updated.
        self._updated: dict[tuple[tuple[int, ...], int, int], int] = {}

    def effects(self, state: int, envelope: int) -> list[Effect]:
        """Return the effects of delivering `envelope` in `state`, but none that is idle."""
        event = self._access.arrival(envelope)
        trees = self._access.trees_of(event)
        if trees.credit <= 0:
            return self._called(state, envelope)
        access = self._access.of_event(state, event, envelope)
        row = self._access.row(state)
        repeated = None if access.result is None else self._applied(access.result, state, row)
        if repeated is not None and not trees.should_verify(is_new=False):
            self.has_called = False
            return repeated
        effects = self._called(state, envelope)
        if repeated is not None and repeated != effects:
            raise stale_hit(self._access.process)
        if access.is_single and not any(effect.cost or effect.raised for effect in effects):
            effect = effects[0] if effects else None
            next_state = state if effect is None else effect.state
            after = self._access.row(next_state)
            self._updated[after.fields, row.past, after.rest] = next_state
            writes = [
                (index, after.fields[index])
                for index in bits(access.touched)
                if after.fields[index] != row.fields[index] or not access.reads >> index & 1
            ]
            access.result = _Result(writes, after.rest, effect)
        return effects

    def _called(self, state: int, envelope: int) -> list[Effect]:
        self.has_called = True
        effects = self._tables.delivery_effects(self._slot, state, envelope)
        return [effect for effect in effects if not effect.idle]

    def _applied(self, result: _Result, state: int, row: Row) -> list[Effect] | None:
        """Return the effects that `result` has in `state`, or None if only the tables know."""
        writes, rest, effect = result
        fields = row.fields
        if writes:
            changed = list(fields)
            for index, value in writes:
                changed[index] = value
            fields = tuple(changed)
        after: int | None = state
        if rest != row.rest or fields != row.fields:
            after = self._updated.get((fields, row.past, rest))
        if effect is None:
            return [] if after == state else None
        if after is None:
            return None
        if after == state and not (effect.own or effect.sends or effect.record):
            return []
        return [Effect(after, *effect[1:])]
