"""Maintains the history variables (`Past`) in a simulation, as `PastUpdater` does in a search."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.model.program_node import is_program
from happysim.sim.runtime.changed_fields import STATUS, TIMERS, ChangedFields
from happysim.sim.runtime.world import LiveWorld, Reads
from happysim.step.announcements import Announced, carries
from happysim.step.local_step import NEW, UP
from happysim.step.rewritten_fields import rewritten_fields
from happysim.worlds.past import Past, index_of
from happysim.worlds.world import World


class LivePasts:
    """Updates the history variables in `world.past_values` after each step.

    `before_step` has their values before the last step. `fields` detects the changes of each node,
    by its index (slot).
    """

    def __init__(
        self, world: LiveWorld, pasts: Sequence[Past[Any]], fields: Mapping[int, ChangedFields]
    ) -> None:
        self._world, self._fields = world, fields
        world.pasts = pasts
        world.past_values = dict.fromkeys(fields, tuple(each.initial for each in pasts))
        self.before_step = world.past_values
        # By slot and past: the fields that its update read last.
        self._reads: dict[tuple[int, int], set[str]] = {}
        # By slot: copies of its fields at each send of the running step; see `Past.is_active`.
        self._sending: dict[int, list[dict[str, Any]]] = {}
        # The slots and pasts that were active after the last update.
        self._active: set[tuple[int, int]] = set()

    def start(self, initial: World) -> None:
        """Update each node's history variables from the `initial` state."""
        world = self._world
        for slot, fields in self._fields.items():
            live = fields.live
            kinds: Sequence[Any] = world.node_classes[live.name]
            covering = [past for past in world.pasts if any(map(past.covers, kinds))]
            if covering:
                live.host.copy_fields = fields.copy_now
            if not is_program(live.kind):
                world.past_values[slot] = self._values_in(initial, slot)
                sees_brief_states = any(past.is_active is not None for past in covering)
                if sees_brief_states and any(rewritten_fields(kind) for kind in kinds):
                    self._sending[slot] = []
                    live.host.on_effect = partial(self._note_effect, slot)
            self.update(slot, {STATUS})

    def _values_in(self, initial: World, slot: int) -> tuple[Frozen, ...]:
        """Return the values of node `slot` after the steps that led to the `initial` state."""
        tables = initial.tables
        state = tables.states[slot].values[initial.state_number(slot)]
        kept = tables.pasts.pasts if tables.pasts and state.status != NEW else ()
        values = []
        for past in self._world.pasts:
            index = index_of(past, kept)
            values.append(past.initial if index is None else state.past[index])
        return tuple(values)

    def _note_effect(self, slot: int) -> None:
        copies = self._fields[slot].copy_now()
        if copies is not None:
            self._sending[slot].append(copies)

    def _after_brief_states(self, slot: int) -> tuple[Frozen, ...]:
        """Return the values of node `slot` after the states in which its last step has sent."""
        world = self._world
        fields = self._fields[slot]
        live = fields.live
        sending = self._sending[slot]
        self._sending[slot] = []
        values = list(world.past_values[slot])
        for index, past in enumerate(world.pasts):
            if past.is_active is None or not past.covers(live.kind):
                continue
            if past.is_active(world[live.name]):
                self._active.add((slot, index))
            elif (slot, index) in self._active:
                self._active.remove((slot, index))
            elif live.status == UP and live.sent_in is None:
                states = (live.values | fields.restore(copies) for copies in sending)
                views = (world.view_of(live, {**each, STATUS: UP, TIMERS: ()}) for each in states)
                values[index] = past.after_brief_state(values[index], views)
        return tuple(values)

    def update(self, slot: int, changed: set[str]) -> bool:
        """Update the history variables of node `slot`, and return whether any of them changed.

        `changed` names the fields that the node's last step has changed.
        """
        world = self._world
        self.before_step = world.past_values
        live = self._fields[slot].live if slot in self._fields else None
        if live is None or not (changed or live.sent_in or self._sending.get(slot)):
            return False
        values = old = world.past_values[slot]
        if slot in self._sending:
            values = self._after_brief_states(slot)
            if values != old:
                changed = {STATUS}
        if live.sent_in is not None:
            values, changed = self._announce(slot, live.sent_in), {STATUS}
            live.sent_in = None
        # An upgrade changes the class together with the status.
        new = tuple(
            self._after(slot, index, value)
            if STATUS in changed or not changed.isdisjoint(self._reads.get((slot, index), changed))
            else value
            for index, value in enumerate(values)
        )
        if new != old:
            world.past_values = {**world.past_values, slot: new}
        return new != old

    def _announce(self, slot: int, sent_in: Announced) -> tuple[Frozen, ...]:
        world, fields = self._world, self._fields[slot]
        # A copy lacks only fields that no past would read from it.
        final = fields.live.values | fields.restore(sent_in.last)
        states: list[dict[str, Any]] = []
        for copies, message in sent_in.states:
            then, sent = fields.restore(copies), freeze(message)
            kept = (n for n in then if not carries(sent, freeze(then[n]), freeze(final[n])))
            states += final | then, final | {name: then[name] for name in kept}
        *views, last = (
            world.view_of(fields.live, {**values, STATUS: UP, TIMERS: ()})
            for values in (*states, final)
        )
        return tuple(
            past.after_announcing(value, views, last) if past.covers(fields.live.kind) else value
            for past, value in zip(world.pasts, world.past_values[slot], strict=True)
        )

    def _after(self, slot: int, index: int, value: Frozen) -> Frozen:
        world, fields, reads = self._world, self._fields[slot], Reads()
        if world.pasts[index].covers(fields.live.kind):
            node, world.reads = world[fields.live.name], reads
            try:
                value = world.pasts[index].after(value, node)
            finally:
                world.reads = None
        names = self._reads[slot, index] = {name for _, name in reads}
        fields.watch(names)
        return value
