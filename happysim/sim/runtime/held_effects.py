"""Holds back a handler's effects until it returns, so that a crash inside it can discard some.

Whether a crash at a sync has a new outcome depends on the rest of the handler. So the handler runs
to its end first, as in a search. If there is no crash, all effects happen in their original order,
and the run is the same as if nothing had been held.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from happysim.content.freeze import Frozen
from happysim.model.crash_point import CrashPoint, Disks, HandlerRun, Stop
from happysim.model.tcp.calls import ConnectionCall, calls_before_crash
from happysim.sim.runtime.disk import LiveDisk

# The categories of effects, which a crash treats differently. `VISIBLE` are history records and
# forged messages.
SEND, VISIBLE, TIMER, CONNECTION = range(4)
Ghosts = tuple[tuple[str, Frozen], ...]


class HeldEffects:
    """Buffers the sends, timers and history entries of the running handler of node `name`.

    `read_ghosts` returns the node's frozen ghost fields, which a crash leaves as they were then.
    """

    __slots__ = (
        "_calls",
        "_ghosts",
        "_is_ordered",
        "_name",
        "_read_ghosts",
        "_syncs",
        "receivers",
    )

    def __init__(self, name: str, is_ordered: bool, read_ghosts: Callable[[], Ghosts]) -> None:
        self._name, self._is_ordered, self._read_ghosts = name, is_ordered, read_ghosts
        # The ghost fields before the handler, and at each sync.
        self._ghosts = [read_ghosts()]
        self._calls: list[tuple[int, Callable[..., object], tuple[Any, ...]]] = []
        self.receivers: list[str] = []
        # How many calls came before each sync.
        self._syncs: list[int] = []

    def add(self, sort: int, call: Callable[..., object], *arguments: Any) -> None:
        """Hold `call(*arguments)`, which is not a send, until the handler returns.

        `sort` is `TIMER`, or `VISIBLE` for an effect that others can see.
        """
        self._calls.append((sort, call, arguments))

    def send(self, to: str, call: Callable[..., object], *arguments: Any) -> None:
        """Hold the call that sends a message to the process `to`."""
        self.receivers.append(to)
        self._calls.append((SEND, call, arguments))

    def add_connection_call(self, apply: Callable[..., object], call: ConnectionCall) -> None:
        """Hold `apply(call)`, and give `call` its place among the handler's sends and syncs."""
        placed = call._replace(sends=len(self.receivers), syncs=len(self._syncs))
        self.add(CONNECTION, apply, placed)

    @property
    def connection_calls(self) -> list[ConnectionCall]:
        """What the handler has done to its connections, apart from its sends."""
        return [arguments[0] for sort, _, arguments in self._calls if sort == CONNECTION]

    def sync(self) -> None:
        """Note that the handler syncs."""
        self._syncs.append(len(self._calls))
        self._ghosts.append(self._read_ghosts())

    def ghosts_at(self, sync: int) -> Ghosts:
        """Return the ghost fields at the handler's sync number `sync`, or at its `RETURN`."""
        return self._ghosts[sync] if sync else self._read_ghosts()

    def may_crash(self, disk: LiveDisk, partial: bool) -> bool:
        """Return whether a crash inside this handler might differ from one before or after it.

        This is a cheap filter, so True may be wrong. If `partial`, a crash may also keep some
        messages from being sent.
        """
        syncs = self._syncs
        if partial and self.receivers:
            return True
        if len(syncs) != 1:
            return bool(syncs)
        if disk.may_reorder:
            return True
        acts_first = any(sort != TIMER for sort, _, _ in self._calls[: syncs[0]])
        wrote_ghost = any(each != self._read_ghosts() for each in self._ghosts)
        return acts_first or wrote_ghost or disk.tearing > 0 or disk.wrote_since_sync

    def run(self, disk: LiveDisk, any_fault: bool) -> HandlerRun:
        """Return the syncs and sends of the handler that has just returned, to find crash points.

        With `any_fault`, a crash may also cause disk faults that are not active on `disk`.
        """
        stops = []
        for sync, end in (*enumerate(self._syncs, 1), (0, len(self._calls))):
            sorts = [sort for sort, _, _ in self._calls[:end]]
            disks = _after_crashes(disk.copy_at(sync), self.ghosts_at(sync), any_fault)
            stops.append(Stop(sorts.count(SEND), sorts.count(VISIBLE), disks))
        before = _after_crashes(disk, self._ghosts[0], any_fault)
        return HandlerRun(self._name, before, stops, tuple(self.receivers), self._is_ordered)

    def release(self) -> None:
        """Apply all buffered effects, in their original order."""
        calls, self._calls, self.receivers, self._syncs = self._calls, [], [], []
        self._ghosts = [self._read_ghosts()]
        for _, call, arguments in calls:
            call(*arguments)

    def discard(self) -> Ghosts:
        """Drop all buffered effects, and return the ghost fields from before the handler."""
        self._calls = []
        self.receivers = []
        self._syncs = []
        return self._ghosts[0]

    def release_until(self, point: CrashPoint, surviving: Sequence[int]) -> None:
        """Apply the effects before the crash `point`, but only the sends indexed by `surviving`."""
        calls = self._calls[: self._syncs[point.sync - 1]] if point.sync else self._calls
        sends = [at for at, (sort, _, _) in enumerate(calls) if sort == SEND]
        lost = {at for index, at in enumerate(sends) if index not in surviving}
        for at, (sort, _, arguments) in enumerate(calls):
            if sort != CONNECTION:
                continue
            if not any(calls_before_crash(arguments, point.sync, self.receivers, surviving)):
                lost.add(at)
        self._calls = [call for at, call in enumerate(calls) if at not in lost]
        self.release()


def _after_crashes(disk: LiveDisk, ghosts: Ghosts, any_fault: bool) -> Disks:
    return {text: (image, ghosts) for text, image in disk.after_crashes(any_fault).items()}
