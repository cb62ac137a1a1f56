"""Maintains the history variables (`Past`) in a simulation, as `PastUpdater` does in a search."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.sim.runtime.changed_fields import STATUS, TIMERS, ChangedFields
from happysim.sim.runtime.world import LiveWorld, Reads
from happysim.step.announcements import Announced, carries
from happysim.step.local_step import UP
from happysim.worlds.past import Past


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

    def start(self) -> None:
        """Update each node's history variables from the initial state."""
        for slot, fields in self._fields.items():
            live = fields.live
            kinds = self._world.node_classes[live.name]
            if any(past.covers(kind) for past in self._world.pasts for kind in kinds):
                live.host.copy_fields = fields.copy_now
            self.update(slot, {STATUS})

    def update(self, slot: int, changed: set[str]) -> bool:
        """Update the history variables of node `slot`, and return whether any of them changed.

        `changed` names the fields that the node's last step has changed.
        """
        world = self._world
        self.before_step = world.past_values
        live = self._fields[slot].live if slot in self._fields else None
        if live is None or not (changed or live.sent_in):
            return False
        values = old = world.past_values[slot]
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
