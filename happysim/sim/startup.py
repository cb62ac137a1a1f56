"""What a `Simulation` does before its first event: check its arguments, and start its nodes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.model.choice import Choice, Kind
from happysim.model.fault_steps import SetDisk
from happysim.model.network import reject_causal, reject_durable_queue
from happysim.model.program_node import ProgramNode
from happysim.sim.controls import Controls
from happysim.sim.given_times import clocks_of
from happysim.sim.nemesis import At, Randomly
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.disk import Disk, check_disk
from happysim.sim.runtime.node import LiveNode
from happysim.sim.timeout_check import check_timeouts
from happysim.spec.property import Property, check_property
from happysim.step.local_step import NEW
from happysim.worlds.program_forms import in_form
from happysim.worlds.world import World

Disks = Disk | Mapping[str, Disk] | None


def check_arguments(world: object, properties: Sequence[Property]) -> None:
    """Raise an error unless these are a world and a list of properties."""
    if not isinstance(world, World):
        raise ScenarioError(
            f"Simulation({type(world).__name__}): give it a World; for a scenario, call it"
        )
    if callable(properties):
        raise ScenarioError(f"properties={properties!r}: give a list, properties=[...]")
    for prop in properties:
        check_property(prop)


def of_each_program(plans: Sequence[Any], world: World) -> list[Any]:
    """Replace each fault plan for the node "programs" by one plan for each program.

    A search runs all programs in one node of that name, but a simulation has a node for each.
    """
    timed = in_form(world)
    if timed is world or "programs" in timed.tables.names:
        return list(plans)
    names = [node.name for node in timed.nodes() if isinstance(node, ProgramNode)]
    found = []
    for plan in plans:
        if getattr(plan.fault, "node", "") == "programs":
            found += [replace(plan, fault=replace(plan.fault, node=name)) for name in names]
        else:
            found.append(plan)
    return found


def simulated_form(world: World) -> World:
    """Return `world` with a node for each program. Raise if it cannot be simulated."""
    world = in_form(world)
    reject_causal(world.tables.network, "a simulation", "sample it with by=guided()")
    reject_durable_queue(world.tables.network, "a simulation", "sample it with by=guided()")
    check_timeouts(world)
    return world


def mount_disks(run: Controls, disks: Disks, faults: Sequence[At | Randomly], seed: int) -> None:
    """Let the nodes of `run` crash on a full disk, and give them disks if it needs any."""
    by_name = disks if isinstance(disks, Mapping) else {}
    for name, disk in by_name.items():
        run.node(name, "disks")  # Raises if there is no such node.
        check_disk(disk)
    default = Disk() if disks is None or isinstance(disks, Mapping) else check_disk(disks)
    needs_disks = (
        disks is not None
        or any(getattr(plan.fault, "needs_disk", False) for plan in faults)
        or any(run.cluster.initial_state(live).full for live in run.nodes)
    )
    for live in run.nodes:
        live.fail = run.crash
        disk = by_name.get(live.name, default)
        if disk.loses_unsynced:
            run.check_declared("unsynced_loss", str(disk))
        if disk.tears:
            run.check_declared("tears", str(disk))
        if needs_disks:
            live.mount(disk, Random(seed, f"disk of {live.name}"))
        if disk.sync_seconds:
            run.record(SetDisk(live.name, "slow"))


def start_clocks(run: Controls, steps: Sequence[Choice]) -> None:
    """Take and record the `steps` that give nodes of `run` a clock which is not exact."""
    if not steps:
        return
    for name, clock in clocks_of(run.initial_world, steps, {}, {}).items():
        run.node(name, "clock").timers.clock = clock
    for step in steps:
        run.note(Kind.CLOCK, step.what, step.node)
    run.struck.discard(Kind.CLOCK)  # A clock that the timing allows is not a fault.


def load_disks(cluster: Cluster, nodes: Sequence[LiveNode]) -> None:
    """Fill the disk of each of the `nodes` that has started already in the initial world."""
    for live in nodes:
        state = cluster.initial_state(live)
        if live.host.disk is not None and state.status != NEW:
            live.host.disk.adopt(state)
            live.host.disk.full = int(state.full)
