"""Simulated disks: writes, syncs and disk failures.

The model is that of `happysim.model.disk`, which searches use too: checksummed records, and writes
that are not durable before `host.sync()`. This module adds time and randomness: how long a sync
takes, when a disk is full or loses a sync, and which writes a crash loses.

A node has a simulated disk only if the run has a disk policy or a disk fault. Otherwise a sync is
free and nothing is tracked.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from dataclasses import dataclass
from itertools import pairwise
from operator import is_
from typing import Any, get_args, get_origin

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.model.crash_point import RETURN
from happysim.model.disk import (
    LIES_KEPT,
    NO_LOSSES,
    DiskFault,
    Image,
    lies,
    restarted,
    restarts,
    still_bad,
    synced_after,
    synced_after_restart,
    tears,
    unsynced_after,
)
from happysim.model.program_node import is_program
from happysim.sim.runtime.event_queue import ns_of
from happysim.sim.runtime.values import SHARED, hints_of, promise_of
from happysim.step.local_step import AT_RESTART, NodeState
from happysim.step.node_disk import in_atlas
from happysim.step.process import NodeProcess


@dataclass(frozen=True)
class Disk:
    """The behaviour of disks for a whole run: `Simulation(world, disks=Disk(loses_unsynced=True))`.

    Attributes:
        loses_unsynced: Whether a crash may lose writes since the last sync, as `Faults` describes.
        tears: Whether the first write that a crash loses may be partly written (a torn write).
        sync_seconds: How long a sync takes, or a `(low, high)` range to draw from. The node is busy
            meanwhile, and the messages that it sends after the sync leave later.
    """

    loses_unsynced: bool = False
    tears: bool = False
    sync_seconds: float | tuple[float, float] = 0.0

    def __post_init__(self) -> None:
        given = self.sync_seconds
        low, high = given if isinstance(given, tuple) else (given, given)
        if not 0 <= low <= high < float("inf"):
            raise ScenarioError(
                f"Disk(sync_seconds={given!r}): give seconds, or a range (low, high) of them"
            )


def check_disk(given: object) -> Disk:
    """Return `given`, or raise `ScenarioError` if it is not a `Disk`."""
    if not isinstance(given, Disk):
        raise ScenarioError(f"disks={given!r}: write disks=Disk(...), or disks={{name: Disk(...)}}")
    return given


class LiveDisk:
    """The disk of a simulated node. Overlapping faults are counted, so they end independently."""

    def __init__(
        self, process: NodeProcess, values: dict[str, Any], policy: Disk, random: Random
    ) -> None:
        """Create a node's disk, which behaves as `policy` says.

        `process` describes the node's class and faults, and `values` is the node's `__dict__`.
        """
        self.random = random
        self.losing, self.tearing = int(policy.loses_unsynced), int(policy.tears)
        self.lying = self.full = 0
        # Ranges of nanoseconds. A sync takes the sum of one draw from each.
        self.delays: list[tuple[int, int]] = []
        if policy.sync_seconds:
            self.slow(policy.sync_seconds)
        self._usual_delays = len(self.delays)
        self._keeps = process.faults.images_kept or LIES_KEPT
        # How many of the latest synced images were never really written.
        self._lied = 0
        # An ordered set, so that a write costs the same however long the node has not synced.
        self._unsynced: dict[Image, None] = {}
        # The `Losses` at the first of `_writes`, which has an image for each write since. They are
        # brought up to date only for a crash, to keep writes cheap.
        self._losses = NO_LOSSES
        self._writes: list[Image] = []
        self._synced: tuple[Image, ...] = ()
        self._keeps_backups = bool(process.faults.restores)
        # An ordered set of all images so far, if they are kept.
        self._backups: dict[Image, None] = {}
        # The images that the running handler has synced.
        self._pending: list[Image] = []
        self.serve(process, values, process.initial())

    # -- attaching to a node ---------------------------------------------------------------------

    def serve(self, process: NodeProcess, values: dict[str, Any], state: NodeState) -> None:
        """Attach the disk to a new or upgraded node, and load its contents from `state`.

        `process` describes the node's class and faults, and `values` is the node's `__dict__`.
        """
        self._process, self._values, self._names = process, values, process.disk.names
        self._logs = process.disk.logs
        hints = hints_of(process.kind)
        self._readers = [(name, _reader(hints.get(name, Any))) for name in self._names]
        self.adopt(state)

    def adopt(self, state: NodeState) -> None:
        """Load the disk from a node's `state` in a search.

        If `state` does not track unsynced writes, all writes count as synced.
        """
        durable = self._process.kind.happysim_durable
        values = tuple(f for f, keep in zip(state.fields, durable, strict=True) if keep)
        self._now = Image(values, state.bad_records)
        self._unsynced = dict.fromkeys(state.unsynced)
        self._losses = state.losses
        self._writes = [self._now]
        self._synced = state.synced or (self._now,)
        self._backups = dict.fromkeys(state.backups)
        self._back_up(self._now)

    def keep_backups(self) -> None:
        """From now on, keep each state of the disk, so that it can be restored."""
        self._keeps_backups = True
        self._back_up(self._now)

    def _back_up(self, *images: Image) -> None:
        if self._keeps_backups:
            self._backups.update(dict.fromkeys(images))

    @property
    def backups(self) -> tuple[Image, ...]:
        """The states that the disk can be restored to, as in `NodeState`."""
        return tuple(self._backups)

    @property
    def bad_records(self) -> tuple[Any, ...]:
        """The damaged records."""
        return self._now.bad_records

    @property
    def is_slowed(self) -> bool:
        """Whether a fault makes syncs slower than the disk's own `sync_seconds`."""
        return len(self.delays) > self._usual_delays

    # -- handler operations ----------------------------------------------------------------------

    def slow(self, seconds: float | tuple[float, float]) -> tuple[int, int]:
        """Add `seconds` to each sync. Return the delay, which `remove_delay` removes again."""
        low, high = seconds if isinstance(seconds, tuple) else (seconds, seconds)
        delay = ns_of(low), ns_of(high)
        self.delays.append(delay)
        return delay

    def remove_delay(self, delay: tuple[int, int]) -> None:
        """Remove a `delay` that `slow` has added."""
        self.delays.remove(delay)

    def sync(self) -> int:
        """Record a handler's sync, and return its duration in nanoseconds."""
        self._pending.append(self._read())
        return sum(low + self.random.below(high - low + 1) for low, high in self.delays)

    def undo(self) -> None:
        """Reset the durable fields to the disk's contents, after an uncaught `DiskFull`."""
        self._put(self._pending[-1] if self._pending else self._now)

    def discard(self) -> None:
        """Take back the writes and the syncs of the running handler."""
        self._pending = []
        self.undo()

    def written(self) -> None:
        """Record the writes of the handler that has just returned."""
        self._write(self._pending, self._read())

    def stop_at(self, sync: int) -> None:
        """Reset the disk and the durable fields to the last handler's sync number `sync`, from 1.

        The node crashes there, so that sync does not complete.
        """
        self._write_until(sync)
        self._put(self._now)

    def copy_at(self, sync: int) -> LiveDisk:
        """Return a copy of this disk as it was at the last handler's sync number `sync`, from 1.

        If `sync` is `RETURN`, the copy is of the disk when the handler returned.
        """
        made = copy(self)
        made._unsynced = self._unsynced.copy()
        made._writes = self._writes.copy()
        made._keeps_backups = False  # It shares them with this disk.
        made._write_until(sync)
        return made

    def _write_until(self, sync: int) -> None:
        pending = self._pending
        if sync == RETURN:
            self.written()
        else:
            self._write(pending[: sync - 1], pending[sync - 1])

    def _write(self, pending: list[Image], now: Image) -> None:
        before = self._now
        if now.values == before.values and not pending:
            return
        self._back_up(*pending, now)
        if pending:
            self._unsynced = dict.fromkeys(unsynced_after((), before, pending, now))
            self._forget_losses(pending[-1])
            known = self._synced
            self._synced = synced_after(known, pending, self._keeps)
            if not self.lying:
                self._lied = 0
            elif self._synced is not known:
                self._lied += 1
            self._pending = []
        else:  # `unsynced_after`, in place.
            self._unsynced[before] = None
            self._unsynced.pop(now, None)
        if self._process.disk.has_several_logs:
            self._writes.append(now)
        self._now = now

    def _forget_losses(self, safe: Image) -> None:
        self._losses = NO_LOSSES
        self._writes = [safe]

    def _reorderings(self) -> list[DiskFault]:
        for before, now in pairwise(self._writes):
            self._losses = self._logs.losses_after(self._losses, before, now) or NO_LOSSES
        del self._writes[:-1]
        return self._logs.reorderings(tuple(self._unsynced), self._losses, self._now)

    def _read(self) -> Image:
        node = self._values
        values = tuple(reader(node[name]) for name, reader in self._readers)
        return Image(values, still_bad(self._names, self._now, values))

    def _put(self, image: Image) -> None:
        for name, frozen in zip(self._names, image.values, strict=True):
            self._values[name] = thaw(frozen)

    # -- crashes and restarts --------------------------------------------------------------------

    @property
    def is_syncing(self) -> bool:
        """Whether the running handler has synced."""
        return bool(self._pending)

    @property
    def wrote_since_sync(self) -> bool:
        """Whether the running handler has changed a durable field since its last sync."""
        return self._read() != self._pending[-1]

    @property
    def may_reorder(self) -> bool:
        """Whether a crash may keep the running handler's write, and lose an earlier one."""
        return bool(self.losing and self._unsynced and self._process.disk.has_several_logs)

    @property
    def has_lied(self) -> bool:
        """Whether a sync may have been lost, so that the next crash can lose synced writes."""
        return bool(self.lying or self._lied)

    def after_crashes(self, any_fault: bool) -> dict[str, Image]:
        """Return the disk image after each possible crash, keyed by the text of its fault.

        Unless `any_fault` is true, only the faults that are active on this disk are included.
        """
        drawn = {"crashes": self.losing, "tears": self.tearing, "lies": 0}
        faults = [each for each in self.crashes() if any_fault or drawn[each.budget]]
        state = tuple(self._unsynced), self._synced, self._now
        return {"": self._now, **{each.text: self._logs.crashed(*state, each) for each in faults}}

    def crashes(self) -> list[DiskFault]:
        """Return the disk faults that a crash can cause, given the writes and syncs so far."""
        lost = [DiskFault("crashes", number + 1) for number in range(len(self._unsynced))]
        return [*lost, *self._reorderings(), *self._tears(), *lies(self._synced)]

    def _tears(self) -> list[DiskFault]:
        return list(tears(self._names, tuple(self._unsynced), self._now))

    def crash(self, text: str | None = None) -> DiskFault | None:
        """Apply a crash to the disk and the durable fields, and return its disk fault, if any.

        The fault is drawn at random, unless `text` names one of `crashes()` or is "" for none.
        """
        if text is None:
            fault = self._drawn_crash()
        else:
            fault = next((each for each in self.crashes() if each.text == text), None)
        if fault is not None:
            synced = self._synced
            image = self._logs.crashed(tuple(self._unsynced), synced, self._now, fault)
            if fault.budget == "lies":
                self._synced = synced[: -fault.losing]
            self._now = image
            self._back_up(image)
            self._put(image)
        self._synced = synced_after(self._synced, [self._now], self._keeps)
        self._unsynced, self._pending, self._lied = {}, [], 0
        self._forget_losses(self._now)
        return fault

    def _drawn_crash(self) -> DiskFault | None:
        lied = min(self._lied, len(self._synced) - 1)
        if lied:
            return DiskFault("lies", 1 + self.random.below(lied))
        # If writes can be reordered, reorder them half of the time.
        if self.losing and (reordered := self._reorderings()) and self.random.below(2):
            return self.random.choice(reordered)
        losing = self.random.below(len(self._unsynced) + 1) if self.losing else 0
        if self.tearing:
            torn = [each for each in self._tears() if each.losing == losing or not self.losing]
            # If a write can be torn, tear it half of the time.
            if torn and self.random.below(2):
                return self.random.choice(torn)
        return DiskFault("crashes", losing) if losing else None

    def restarts(self, budget: str = "", address: str = "") -> list[DiskFault]:
        """Return the disk faults that are possible at a restart.

        `budget`, such as "rots", and the record's `address` restrict them, unless they are empty.
        """
        made = self._process.disk.made
        budgets = (budget,) if budget else AT_RESTART
        found = restarts(self._names, self._synced, self._now, made, budgets, self.backups)
        if is_program(self._process.kind):  # Its other fields belong to the engine.
            found = (each for each in found if each.address.partition("[")[0] in ("", "file"))
        return [each for each in found if address in ("", each.address)]

    def may(self, budget: str, address: str, atlas: Any) -> list[DiskFault]:
        """Return the disk faults possible at a restart that keep a quorum of each record intact.

        Both `atlas` and the world's `Atlas` must allow them. `budget`, such as "rots", and the
        record's `address` restrict them, unless they are empty.
        """
        process = self._process
        return [
            each
            for each in self.restarts(budget, address)
            if in_atlas(atlas, process.site, each)
            and in_atlas(process.faults.atlas, process.site, each)
        ]

    def restart(self, fault: DiskFault) -> None:
        """Apply `fault` to the disk and the durable fields, before the node restarts."""
        made, synced = self._process.disk.made, self._synced
        self._now = restarted(self._names, synced, self._now, made, fault, self.backups)
        self._back_up(self._now)
        self._synced = synced_after_restart(synced, self._now, fault)
        self._forget_losses(self._now)
        self._put(self._now)


# -- freezing fields -----------------------------------------------------------------------------


def _reader(hint: Any) -> Callable[[Any], Frozen]:
    """Return a function that repeatedly freezes a durable field with the annotation `hint`."""
    inner = get_args(hint)
    if get_origin(hint) is list and len(inner) == 1 and promise_of(inner[0]) == SHARED:
        return _Log().read
    return freeze


class _Log:
    """Freezes a list of immutable entries incrementally: only appended entries are frozen."""

    __slots__ = ("_frozen", "_seen")

    def __init__(self) -> None:
        self._seen: list[Any] = []
        self._frozen: tuple[Any, ...] = (list,)

    def read(self, value: Any) -> Frozen:
        if type(value) is not list:
            return freeze(value)
        seen = self._seen
        same = len(value) >= len(seen) and all(map(is_, seen, value))
        if not same:
            self._frozen = (list, *[freeze(each) for each in value])
        elif len(value) > len(seen):
            self._frozen = (*self._frozen, *[freeze(each) for each in value[len(seen) :]])
        self._seen = value[:]
        return self._frozen
