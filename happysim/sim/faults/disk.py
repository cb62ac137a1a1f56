"""Disk faults: full or slow disks, lost and torn writes, lost fsyncs, rollback and bit rot.

A fault that only shows after a restart also crashes its node. `happysim.model.disk` has the model.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import compress
from typing import ClassVar

from happysim.errors import ScenarioError
from happysim.model.disk import Atlas
from happysim.model.fault_steps import DISK_MODES, SetDisk
from happysim.model.program_node import is_program
from happysim.sim.faults import Amount, End, FaultTarget, OfNode, hold_node
from happysim.sim.runtime.node import LiveNode


class _DiskBehaviourFault(OfNode):
    """The base class of faults that change a disk's behaviour. Overlapping faults are counted."""

    needs_disk: ClassVar[bool] = True
    counter: ClassVar[str]  # an attribute of `LiveDisk`, and one of `DISK_MODES`

    @property
    def notes(self) -> tuple[str, str]:
        """The texts that record the start and the end of the fault."""
        return DISK_MODES[self.counter]

    told = notes

    def begin(self, simulation: FaultTarget) -> End:
        self._change(simulation, 1)
        return lambda: self._change(simulation, -1)

    def _change(self, simulation: FaultTarget, by: int) -> None:
        disk = simulation.disk(self.node)
        count = getattr(disk, self.counter) + by
        setattr(disk, self.counter, count)
        simulation.record(SetDisk(self.node, self.counter, is_on=bool(count)))


@dataclass(frozen=True)
class LoseUnsynced(_DiskBehaviourFault):
    """While active, a crash of the node loses some of the writes since its last sync, at random.

    This fault does not crash the node itself. In a search this fault is `Faults(crashes=1,
    unsynced_loss=True)`. A simulation that is recorded, or run by `check`, needs the same
    declaration in its world.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
    """

    node: str = ""
    declared: ClassVar[tuple[str, ...]] = ("unsynced_loss",)
    counter: ClassVar[str] = "losing"


@dataclass(frozen=True)
class TearWrites(_DiskBehaviourFault):
    """Torn writes: while active, a crash may leave an unsynced write partial and lose later ones.

    After the restart, `host.torn` names the torn records. This fault does not crash the node
    itself. In a search this fault is `Faults(crashes=1, tears=1)`. A simulation that is recorded,
    or run by `check`, needs the same declaration in its world.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
    """

    node: str = ""
    declared: ClassVar[tuple[str, ...]] = ("tears",)
    counter: ClassVar[str] = "tearing"


@dataclass(frozen=True)
class LyingSync(_DiskBehaviourFault):
    """Lost fsyncs: while active, `host.sync()` returns without making the writes durable.

    A later crash loses at most the last few syncs. The first sync after the fault ends writes
    everything. In a search this fault is `Faults(crashes=1, lies=1)`. A simulation that is
    recorded, or run by `check`, needs the same declaration in its world.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
    """

    node: str = ""
    declared: ClassVar[tuple[str, ...]] = ("lies",)
    counter: ClassVar[str] = "lying"


@dataclass(frozen=True)
class FillDisk(_DiskBehaviourFault):
    """Fill a node's disk, so that `host.sync()` raises `DiskFull` until the fault ends.

    If a handler does not catch that, its work since its last sync is undone and the node crashes.
    The end of the fault frees the disk and restarts the node if it is down. In a search this fault
    is `Faults(fills=..., frees=...)`.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
    """

    node: str = ""
    counter: ClassVar[str] = "full"

    def begin(self, simulation: FaultTarget) -> End:
        make_room = super().begin(simulation)

        def end() -> None:
            make_room()
            if not simulation.node(self.node, str(self)).holds:
                simulation.restart(self.node)

        return end


@dataclass(frozen=True)
class SlowDisk(OfNode):
    """Make each `host.sync()` of a node take longer. The node is busy while it syncs.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        seconds: The extra time per sync, or a `(low, high)` range from which each sync draws.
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
            disk.remove_delay(delay)
            simulation.record(SetDisk(self.node, "slow", is_on=bool(disk.delays)))

        simulation.record(SetDisk(self.node, "slow"))
        return end


# -- faults that take effect at a restart --------------------------------------------------------


class _DiskFaultAtRestart(OfNode):
    """Crashes a node, and restarts it at the end with a disk fault, if one is possible."""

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

        return hold_node(simulation.node(self.node, str(self)), restart)


def _durable_fields(live: LiveNode) -> Iterator[str]:
    """Yield the durable fields of the node's class, and of the classes it can upgrade to."""
    for kind in live.kind, *(each.kind for each in live.upgrades_left):
        yield from compress(kind.happysim_fields, kind.happysim_durable)


@dataclass(frozen=True)
class Wipe(_DiskFaultAtRestart):
    """Crash a node, and restart it with an empty disk when the fault ends.

    Its durable fields return to their initial values. In a search this fault is `Faults(crashes=1,
    wipes=1)`. A simulation that is recorded, or run by `check`, needs the same declaration in its
    world.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        atlas: An `Atlas(quorum)` that keeps that many copies of each record intact.
    """

    node: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("wipes",)


@dataclass(frozen=True)
class RollBack(_DiskFaultAtRestart):
    """Disk rollback: crash a node, and restart it with the disk as it was before its last sync.

    The restart comes when the fault ends. In a search this fault is `Faults(crashes=1, stales=1)`.
    A simulation that is recorded, or run by `check`, needs the same declaration in its world.
    `Restore` goes back further.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        atlas: An `Atlas(quorum)` that keeps that many copies of each record intact.
    """

    node: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("stales",)


@dataclass(frozen=True)
class Restore(_DiskFaultAtRestart):
    """Restore from a backup: crash a node, and restart it with any earlier state of its disk.

    The restart comes when the fault ends. In a search this fault is `Faults(crashes=1,
    restores=1)`. A simulation that is recorded, or run by `check`, needs the same declaration in
    its world. The run keeps each state of the disk in memory. A program cannot be restored.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        atlas: An `Atlas(quorum, by="node")` that spares that many disks.
    """

    node: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("restores",)

    def check(self, simulation: FaultTarget) -> None:
        nodes = [node for node in simulation.nodes if self.node in ("", node.name)]
        for node in nodes:
            if is_program(node.kind):
                raise ScenarioError(
                    f"{self}: {node.name!r} is a program, and only the disk of a node can be "
                    "restored; name a node, or use RollBack or Wipe"
                )
        super().check(simulation)
        for node in nodes:
            simulation.disk(node.name).keep_backups()


@dataclass(frozen=True)
class Rot(_DiskFaultAtRestart):
    """Bit rot: crash a node, and restart it with one corrupted record when the fault ends.

    Each element of a durable list is a record, and so is each other durable field. After the
    restart, `host.damaged` names the corrupted ones. In a search this fault is `Faults(crashes=1,
    rots=1)`. A simulation that is recorded, or run by `check`, needs the same declaration in its
    world.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        address: The record, such as `"log[1]"`. If empty, one is drawn.
        atlas: An `Atlas(quorum)` that keeps that many copies of each record intact.
    """

    node: str = ""
    address: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("rots",)


@dataclass(frozen=True)
class Misdirect(_DiskFaultAtRestart):
    """Misdirected write: crash a node, and restart it with one record written over another.

    The misplaced record is one from its last sync, and the restart comes when the fault ends. In a
    search this fault is `Faults(crashes=1, misdirects=1)`. A simulation that is recorded, or run by
    `check`, needs the same declaration in its world.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        address: The record, such as `"log[1]"`. If empty, one is drawn.
        atlas: An `Atlas(quorum)` that keeps that many copies of each record intact.
    """

    node: str = ""
    address: str = ""
    atlas: Atlas | None = None
    declared: ClassVar[tuple[str, ...]] = ("misdirects",)
