"""The disk of a node as part of its state: the writes of handlers, and disk faults.

`happysim.model.disk` defines disks and their faults. This module selects the faults that a world
allows, and applies them to a node's state.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import compress
from operator import or_

from happysim.content.freeze import Frozen
from happysim.model.disk import (
    IN_ORDER,
    NO_LOSSES,
    Atlas,
    DiskFault,
    Image,
    Losses,
    lies,
    restarted,
    restarts,
    still_bad,
    synced_after,
    synced_after_restart,
    tears,
    unsynced_after,
)
from happysim.model.faults import Faults
from happysim.model.node import Node
from happysim.model.program_node import is_program
from happysim.model.site import Site
from happysim.step.disk_logs import DiskLogs
from happysim.step.local_step import AT_RESTART, DOWN, NodeState


class NodeDisk:
    """The disk of one node. `names` lists its durable fields, and `made` is its initial image."""

    def __init__(
        self, kind: type[Node], made_with: tuple[Frozen, ...], site: Site, faults: Faults
    ) -> None:
        self.made_with, self.site, self.faults = made_with, site, faults
        self.field_names = kind.happysim_fields
        self.durable = kind.happysim_durable
        self.names = tuple(compress(kind.happysim_fields, self.durable))
        self._ghosts = [name in kind.happysim_ghosts for name in kind.happysim_fields]
        self.made = Image(self.values(made_with))
        self._survives = [*map(or_, self.durable, self._ghosts)]
        self.budgets = [name for name in AT_RESTART if getattr(faults, name)]
        # Backups multiply the states, so a node that never restarts has none.
        self.keeps_backups = bool(faults.restores) and site.name in (
            faults.crashable or (site.name,)
        )
        self.logs = DiskLogs(kind, self.names)
        # Whether it has several logs. The fields of a program belong to the engine.
        self.has_several_logs = (
            len(self.logs.names) > 1 and faults.unsynced_loss != IN_ORDER and not is_program(kind)
        )
        self.reorders = self.has_several_logs and bool(faults.unsynced_loss)
        # Whether some state has had too many `Losses` to keep.
        self.has_omitted_losses = False
        # If no fault needs earlier images, the disk is just the current values of the fields.
        self.is_plain = not (
            faults.tracks_writes or faults.images_kept or faults.damages or faults.restores
        )

    def image(self, state: NodeState) -> Image:
        """Return the disk's contents in `state`: the durable fields, if no write is lost."""
        return Image(self.values(state.fields), state.bad_records)

    def tracked(self, state: NodeState) -> NodeState:
        """Return `state` with its disk contents recorded, if a fault may revert to them.

        It is unchanged if it already has such a record.
        """
        if self.faults.images_kept and not state.synced:
            state = state._replace(synced=(self.image(state),))
        return self._backed_up(state, self.image(state))

    def _backed_up(self, state: NodeState, *images: Image) -> NodeState:
        """Return `state` with `images` among its backups, if its disk can be restored."""
        if not self.keeps_backups:
            return state
        for image in images:
            if image not in state.backups:
                state = state._replace(backups=(*state.backups, image))
        return state

    def written(
        self, state: NodeState, fields: tuple[Frozen, ...], synced: Sequence[tuple[Frozen, ...]]
    ) -> NodeState:
        """Return `state` after a handler that ended with `fields`.

        `synced` has the node's fields at each `host.sync()` of that handler.
        """
        faults, before = self.faults, self.image(state)
        now = self._image_after(before, fields)
        unsynced: tuple[Image, ...] = ()
        losses = NO_LOSSES
        known = state.synced
        if faults.tracks_writes or faults.images_kept or self.keeps_backups:
            images = [self._image_after(before, each) for each in synced]
            if self.keeps_backups:
                state = self._backed_up(state, *images, now)
            if faults.tracks_writes:
                unsynced = unsynced_after(state.unsynced, before, images, now)
            if self.reorders and images:
                losses = self._losses_after(NO_LOSSES, images[-1], now)
            elif self.reorders:
                losses = self._losses_after(state.losses, before, now)
            if faults.images_kept:
                known = synced_after(known, images, faults.images_kept)
        return state._replace(
            fields=fields,
            unsynced=unsynced,
            bad_records=now.bad_records,
            synced=known,
            losses=losses,
        )

    def _losses_after(self, losses: Losses, before: Image, now: Image) -> Losses:
        after = self.logs.losses_after(losses, before, now)
        if after is None:
            self.has_omitted_losses = True
        return after or NO_LOSSES

    def undone(self, fields: tuple[Frozen, ...], synced: tuple[Frozen, ...]) -> tuple[Frozen, ...]:
        """Return `fields` reset to the earlier `synced`, except for the ghost fields."""
        columns = zip(self._ghosts, fields, synced, strict=True)
        return tuple(now if is_ghost else earlier for is_ghost, now, earlier in columns)

    def crashes(self, state: NodeState) -> Iterator[DiskFault]:
        """Yield the crashes possible in `state`: lost unsynced writes, torn writes, lost fsyncs."""
        faults = self.faults
        lost = len(state.unsynced) if faults.unsynced_loss else 0
        yield from (DiskFault("crashes", losing) for losing in range(lost + 1))
        if state.losses:
            yield from self.logs.reorderings(state.unsynced, state.losses, self.image(state))
        if faults.tears:
            # A torn record was never confirmed, so no quorum counts on its copy.
            yield from tears(self.names, state.unsynced, self.image(state))
        if faults.lies:
            yield from filter(self._in_atlas, lies(state.synced))

    def crashed(self, state: NodeState, fault: DiskFault) -> NodeState:
        """Return the node's state after the crash `fault`."""
        if self.is_plain:
            columns = zip(self._survives, state.fields, self.made_with, strict=True)
            fields = tuple([now if survives else made for survives, now, made in columns])
            return tuple.__new__(NodeState, (DOWN, fields, (), *state[3:]))
        now = self.image(state)
        image = self.logs.crashed(state.unsynced, state.synced, now, fault)
        synced = state.synced
        if self.faults.images_kept:
            # The image that survives the crash is now on disk, whether or not it was synced.
            if fault.budget == "lies":
                synced = synced[: -fault.losing]
            synced = synced_after(synced, [image], self.faults.images_kept)
        return self.holding(state, image)._replace(status=DOWN, timers=(), synced=synced)

    def restarts(self, state: NodeState) -> Iterator[DiskFault]:
        """Yield the faults that can change the disk between a crash and the restart."""
        if self.budgets:
            now = self.image(state)
            found = restarts(self.names, state.synced, now, self.made, self.budgets, state.backups)
            yield from filter(self._in_atlas, found)

    def restarted(self, state: NodeState, fault: DiskFault) -> NodeState:
        """Return `state`, still down, with the disk as the restart `fault` leaves it."""
        now = self.image(state)
        image = restarted(self.names, state.synced, now, self.made, fault, state.backups)
        synced = state.synced
        if self.faults.images_kept:
            synced = synced_after_restart(synced, image, fault)
        return self.holding(state, image)._replace(synced=synced)

    def _in_atlas(self, fault: DiskFault) -> bool:
        return in_atlas(self.faults.atlas, self.site, fault)

    def _image_after(self, before: Image, fields: tuple[Frozen, ...]) -> Image:
        values = self.values(fields)
        return Image(values, still_bad(self.names, before, values))

    def holding(self, state: NodeState, image: Image) -> NodeState:
        """Return `state` with the durable fields of the disk `image`, and the volatile ones reset.

        Ghost fields, which exist only for properties, keep their values.
        """
        values = iter(image.values)
        columns = zip(self.durable, self._ghosts, state.fields, self.made_with, strict=True)
        fields = tuple(
            next(values) if is_durable else now if is_ghost else made
            for is_durable, is_ghost, now, made in columns
        )
        state = self._backed_up(state, image)
        return state._replace(
            fields=fields, unsynced=(), bad_records=image.bad_records, losses=NO_LOSSES
        )

    def ghosts(self, fields: tuple[Frozen, ...]) -> tuple[Frozen, ...]:
        """Return the ghost ones of `fields`."""
        return tuple(compress(fields, self._ghosts))

    def values(self, fields: tuple[Frozen, ...]) -> tuple[Frozen, ...]:
        """Return the durable ones of `fields`."""
        return tuple(compress(fields, self.durable))


def in_atlas(atlas: Atlas | None, site: Site, fault: DiskFault) -> bool:
    """Return whether the disk `fault` may happen on the node `site`.

    `atlas` says which disk records may be damaged on which node. None allows all.
    """
    if atlas is None:
        return True
    nodes = (site.name, *site.peers)
    touched = [each for each in (fault.address, fault.other) if each] or [""]
    return all(atlas.allows(site.name, nodes, address) for address in touched)
