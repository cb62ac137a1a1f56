"""The kind of step with which each built-in fault begins."""

from __future__ import annotations

from collections.abc import Collection

from happysim.model.choice import Kind
from happysim.sim.faults import Fault, disk, network, node
from happysim.spec.injected_faults import FAULT_NAMES

# The kinds of step with which each built-in fault begins.
BEGINS: dict[type, Kind] = {
    **dict.fromkeys([node.Crash, node.Upgrade], Kind.CRASH),
    **dict.fromkeys([disk.Wipe, disk.RollBack, disk.Restore, disk.Rot, disk.Misdirect], Kind.CRASH),
    **dict.fromkeys([disk.LoseUnsynced, disk.TearWrites, disk.LyingSync], Kind.DISK),
    **dict.fromkeys([disk.FillDisk, disk.SlowDisk], Kind.DISK),
    **dict.fromkeys([node.Skew, node.Drift, node.Jump, node.FreezeClock], Kind.CLOCK),
    **dict.fromkeys([network.Partition, network.Bridge, network.Ring], Kind.CUT),
    **dict.fromkeys([network.Clog, network.Swizzle], Kind.CLOG),
    **dict.fromkeys([network.Echo, network.Degrade], Kind.LINK),
    network.Reset: Kind.RESET,
    node.Pause: Kind.PAUSE,
    node.Slow: Kind.SLOW,
}


def may_inject(fault: Fault, names: Collection[str]) -> bool:
    """Return whether `fault` may inject one of the faults with `names`; see `InjectedFaults`."""
    return type(fault) not in BEGINS or FAULT_NAMES[BEGINS[type(fault)]] in names
