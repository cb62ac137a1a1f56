"""Disk faults: full or slow disks, lost and torn writes, lost fsyncs, rollback and bit rot.

A fault that only shows after a restart also crashes its node. `happysim.model.disk` has the model.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import compress
from typing import ClassVar

from happysim.errors import ScenarioError
from happysim.model.choice import Kind
from happysim.model.disk import Atlas
from happysim.sim.faults import Amount, End, FaultTarget, OfNode, grip
from happysim.sim.runtime.node import LiveNode


class _OfDisk(OfNode):
    """What changes how a disk behaves share: a count of those at work, and notes of it."""

    needs_disk: ClassVar[bool] = True
    counter: ClassVar[str]
    notes: ClassVar[tuple[str, str]]  # while any is at work, and once none is

    @property
    def told(self) -> tuple[str, str]:
        """`notes`, by the name that it had in 0.1."""
        return self.notes

    def begin(self, simulation: FaultTarget) -> End:
        self._change(simulation, 1)
        return lambda: self._change(simulation, -1)

    def _change(self, simulation: FaultTarget, by: int) -> None:
        disk = simulation.disk(self.node)
        count = getattr(disk, self.counter) + by
        setattr(disk, self.counter, count)
        simulation.note(Kind.DISK, self.notes[0] if count else self.notes[1], self.node)


@dataclass(frozen=True)
class LoseUnsynced(_OfDisk):
    """While it lasts, a crash of the node loses a suffix of the writes since its last sync.

    How much is lost is drawn at the crash.
    """

    node: str = ""
    declared: ClassVar[tuple[str, ...]] = ("unsynced_loss",)
    counter: ClassVar[str] = "losing"
    notes: ClassVar[tuple[str, str]] = ("loses writes", "keeps writes")


@dataclass(frozen=True)
class TearWrites(_OfDisk):
    """While it lasts, a crash of the node may cut an unsynced write short, and lose later ones."""

    node: str = ""
    declared: ClassVar[tuple[str, ...]] = ("tears",)
    counter: ClassVar[str] = "tearing"
    notes: ClassVar[tuple[str, str]] = ("tears writes", "tears nothing")


@dataclass(frozen=True)
class LyingSync(_OfDisk):
    """While it lasts, syncs of the node only pretend: a later crash loses what they confirmed.

    The first sync after its end writes everything. At most the last few syncs are lost.
    """

    node: str = ""
    declared: ClassVar[tuple[str, ...]] = ("lies",)
    counter: ClassVar[str] = "lying"
    notes: ClassVar[tuple[str, str]] = ("lies", "is honest")


@dataclass(frozen=True)
class FillDisk(_OfDisk):
    """While it lasts, the disk of the node is full: `host.sync()` raises `DiskFull`.

    A node that lets that out goes down. The end makes room, and restarts it where it is down.
    """

    node: str = ""
    counter: ClassVar[str] = "full"
    notes: ClassVar[tuple[str, str]] = ("full", "has room")

    def begin(self, simulation: FaultTarget) -> End:
        make_room = super().begin(simulation)

        def end() -> None:
            make_room()
            if not simulation.node(self.node, str(self)).grips:
                simulation.restart(self.node)

        return end


@dataclass(frozen=True)
class SlowDisk(OfNode):
    """While it lasts, each sync of the node takes `seconds` longer; the node is busy until then.

    Of a range, each sync draws anew.
    """

    node: str = ""
    seconds: Amount = (0.01, 0.1)
    needs_disk: ClassVar[bool] = True
    amount: ClassVar[str] = "seconds"
    least: ClassVar[float | None] = 0
    draws_once: ClassVar[bool] = False

    def begin(self, simulation: FaultTarget) -> End:
        ends = self.seconds if isinstance(self.seconds, tuple) else (self.seconds, self.seconds)
        disk = simulation.disk(self.node)
        delay = disk.slow((float(ends[0]), float(ends[1])))

        def end() -> None:
            disk.quicken(delay)
            simulation.note(Kind.DISK, "is slow" if disk.delays else "is quick", self.node)

        simulation.note(Kind.DISK, "is slow", self.node)
        return end


# -- disks that show at a restart ----------------------------------------------------------------


class _AtRestart(OfNode):
    """Crashes a node; the end restarts it, with what may befall its disk: if nothing, as it is."""

    address: str = ""
    atlas: Atlas | None
    needs_disk: ClassVar[bool] = True

    def check(self, simulation: FaultTarget) -> None:
        super().check(simulation)
        nodes = [each for each in simulation.nodes if self.node in ("", each.name)]
        known = {name for node in nodes for name in _durable_fields(node)}
        if self.address and self.address.partition("[")[0] not in known:
            raise ScenarioError(
                f"{type(self).__name__}(address={self.address!r}): no disk holds that; the durable "
                f"fields are {', '.join(sorted(known)) or 'none'}"
            )

    def fits(self, node: LiveNode) -> bool:
        return node.is_up

    def begin(self, simulation: FaultTarget) -> End:
        simulation.crash(self.node)

        def restart() -> None:
            disk = simulation.disk(self.node)
            found = disk.may(self.declared[0], self.address, self.atlas)
            simulation.restart(self.node, disk.random.choice(found) if found else "")

        return grip(simulation.node(self.node, str(self)), restart)


def _durable_fields(live: LiveNode) -> Iterator[str]:
    """The durable fields of a node, of any class that it may have."""
    for kind in live.kind, *(each.kind for each in live.upgrades_left):
        yield from compress(kind.happysim_fields, kind.happysim_durable)


@dataclass(frozen=True)
class Wipe(_AtRestart):
    """A node goes down; at its restart its disk holds what the node was made with."""

    node: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("wipes",)


@dataclass(frozen=True)
class RollBack(_AtRestart):
    """A node goes down; at its restart its disk holds what it held before its last sync."""

    node: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("stales",)


@dataclass(frozen=True)
class Rot(_AtRestart):
    """A node goes down; at its restart a record of its disk (`log[1]`, or drawn) is damaged."""

    node: str = ""
    address: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("rots",)


@dataclass(frozen=True)
class Misdirect(_AtRestart):
    """A node goes down; at its restart a record that it synced last lies on another's place."""

    node: str = ""
    address: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("misdirects",)
