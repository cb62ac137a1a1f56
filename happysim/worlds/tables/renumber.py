"""Translates a world into other tables, so that several initial states can share one set."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import fields, replace
from functools import cache
from typing import Any, TypeVar

from happysim.errors import ScenarioError
from happysim.model.choice import BUDGETS, OF_NETWORK
from happysim.model.faults import NAMED_BUDGETS, Faults, unlimited
from happysim.model.raised import AfterRaise
from happysim.step.process import NodeProcess, Process
from happysim.step.script_process import ScriptProcess
from happysim.worlds.past import Past
from happysim.worlds.schedule_steps import schedule_start
from happysim.worlds.tables.past_updater import PastUpdater
from happysim.worlds.tables.rows import Cell
from happysim.worlds.tables.tables import Tables
from happysim.worlds.tables.tcp_tables import TcpTables
from happysim.worlds.world import World

_Node = TypeVar("_Node", bound=NodeProcess)


def renumber(world: World, tables: Tables, loose: bool = False) -> World:
    """Return the same `world`, expressed in the state numbering of other `tables`.

    They must have the same processes, network and faults, or `ScenarioError` is raised. With
    `loose`, their fault budgets may differ, and the result has their full budgets.
    """
    own = world.tables
    if not loose and (_shape(own) != _shape(tables) or _has_other_symmetry(own, tables)):
        raise ScenarioError(
            "the initial states of a scenario must have the same nodes, classes, network, links, "
            "timing and faults; only field values may differ (and if nodes can crash, not the "
            "constructor values of fields that are not durable, because a crash restores those)"
        )
    numbers = [tables.envelopes.imported(each) for each in own.envelopes.values]
    connections = None
    if isinstance(own, TcpTables) and tables.tracks_connections:
        connections = own.connections_in(world.cells)
    cells = []
    for slot in range(len(world.cells)):
        state = own.states[slot].values[world._cell(slot).state]
        if connections is not None:
            state = state._replace(network=connections[slot])
        process = tables.processes[slot]
        if loose and isinstance(process, NodeProcess):
            state = process.at(state).disk.tracked(state)
        if tables.pasts is not None:
            state = tables.pasts.started(slot, state, own.pasts.pasts if own.pasts else ())
        elif own.pasts is not None and isinstance(process, NodeProcess):
            state = state._replace(past=())
        local = tables.states[slot].number(state)
        if own.step_log is not None and tables.step_log is not None:
            tables.step_log.inherit(slot, local, own.step_log, world._cell(slot).state)
        cell = tables.cells[slot].number(Cell(local, ()))
        waiting = own.network.waiting(world._cell(slot).inbox)
        batch = tuple(numbers[number] for number, copies in waiting for _ in range(copies))
        cells.append(tables.put(slot, cell, tables.batches.number(batch)) if batch else cell)
    value = own.fault_budgets.values[world.ledger]
    if loose:
        links = value.links if tables.faults.cuts else frozenset()
        value = value._replace(budgets=tables.faults.budgets, links=links)
    fault_state = tables.fault_budgets.number(value)
    history = tables.histories.number(world.history)
    made = World(tables, tuple(cells), fault_state, history)
    _carry_start(world, made)
    return made


def _carry_start(world: World, made: World) -> None:
    """Give the tables of `made` what those of the same `world` know of it as an initial state."""
    own, tables = world.tables, made.tables
    if own.declared.timing is not None:
        tables.starts[made.numbers] = schedule_start(world)
    if (crashes := own.start_crashes.get((world.cells, world.ledger))) is not None:
        tables.start_crashes[made.cells, made.ledger] = crashes
    if own.first == world.numbers and not tables.first:
        # It is the initial state of its own tables, so it is the initial state of these too.
        tables.first = made.numbers


def loosened(tables: Tables) -> Tables:
    """Return new tables for the same scenario, with unlimited budgets for faults of single nodes.

    Disk faults are enabled only if `tables` declare them, because tracking them takes memory.
    Partitions are not added, because their only effect is that messages are not delivered. Cuts
    are removed, so that a replay skips those of the simulation even if they have lost their times.
    """
    free: dict[str, Any] = {
        name: unlimited
        for name, kind in BUDGETS.items()
        if kind not in OF_NETWORK and (name not in NAMED_BUDGETS or getattr(tables.faults, name))
    }
    free |= {"down_max": unlimited, "cuts": 0, "mends": 0}
    if tables.network.has_connections:
        free |= {"drops": 0, "duplicates": 0, "resets": unlimited}
    faults = replace(tables.faults, **free, crashable=(), droppable=(), atlas=None)
    return with_faults(tables, faults)


def with_failure_rules(
    tables: Tables, after_raise: AfterRaise, call_seconds: float | None
) -> Tables:
    """Return new, empty tables like `tables`, with these settings of a `Scenario`."""
    made = with_faults(tables, tables.faults, after_raise=after_raise, call_seconds=call_seconds)
    if (in_form := tables.in_form) is not None:

        def in_form_alike(form: str) -> World:
            world = in_form(form)
            return renumber(world, with_failure_rules(world.tables, after_raise, call_seconds))

        made.in_form = cache(in_form_alike)
    return made


def with_faults(tables: Tables, faults: Faults, **of_nodes: Any) -> Tables:
    """Return new, empty tables for the processes and network of `tables`, with these `faults`.

    The keyword arguments `of_nodes` set further fields of each `NodeProcess`.
    """
    processes = [
        replace(each, faults=faults, **of_nodes) if isinstance(each, NodeProcess) else replace(each)
        for each in tables.processes
    ]
    return _like(tables, processes, faults, tables.symmetric)


def _like(
    tables: Tables,
    processes: Sequence[Process],
    faults: Faults,
    symmetric: tuple[tuple[str, ...], ...],
) -> Tables:
    made = type(tables)(processes, tables.network, faults, tables.topology, symmetric)
    made.in_form, made.declared = tables.in_form, tables.declared
    made.assumption = tables.assumption
    if faults == tables.faults:
        made.early_starts = tables.early_starts
        made.interruptible_starts = tables.interruptible_starts
    made.start_gap = tables.start_gap
    made.other_starts = tables.other_starts
    if faults.partial_sends:
        made.has_deferred_start = tables.has_deferred_start
        made.fault_budgets.has_start_crashes = tables.fault_budgets.has_start_crashes
    if tables.pasts is not None:
        made.pasts = PastUpdater(tables.pasts.pasts, made.processes, made.states)
    return made


def with_lowering(
    tables: Tables, lowering: Any, convert: Callable[[NodeProcess], NodeProcess] | None = None
) -> Tables:
    """Return new, empty tables like `tables`, whose nodes have that `Site.lowering`.

    `convert` may replace each of them. They have no symmetry, because the names of calls have none.
    """
    processes: list[Process] = []
    for process in tables.processes:
        if isinstance(process, NodeProcess):
            site = process.site.copy()
            site.send_log = process.site.send_log
            site.lowering = lowering
            node = replace(process, site=site)
            processes.append(node if convert is None else convert(node))
        else:
            processes.append(replace(process))
    made = _like(tables, processes, tables.faults, symmetric=())
    made.is_lowered = True
    made.step_log = None  # Real coroutines repeat only real steps.
    made.share_settings_of(tables)
    return made


def as_subclass(kind: type[_Node], node: NodeProcess, **more: Any) -> _Node:
    """Return a process of the subclass `kind` with the settings of `node`, and with `more`."""
    return kind(**{setting.name: getattr(node, setting.name) for setting in fields(node)}, **more)


def with_pasts(tables: Tables, pasts: Sequence[Past[Any]]) -> Tables:
    """Return `tables` if they track all the history variables `pasts`, or else new ones that do."""
    kept = tables.pasts.pasts if tables.pasts else ()
    if all(each in kept for each in pasts):
        return tables
    made = with_faults(tables, tables.faults)
    made.pasts = PastUpdater([*dict.fromkeys((*kept, *pasts))], made.processes, made.states)
    return made


def _has_other_symmetry(own: Tables, tables: Tables) -> bool:
    return own.symmetric != tables.symmetric and not tables.is_lowered


def _shape(tables: Tables) -> list[Any]:
    shape: list[Any] = [tables.network.name, tables.topology.content, tables.faults]
    shape += [tables.network.outlives_sender, tables.network.loses]
    shape += [tables.allows, tables.declared.timing]
    for each in tables.processes:
        if isinstance(each, ScriptProcess):
            shape.append((each.name, each.script.function, each.script.arguments))
        else:
            # A crash restores a node's constructor values, so they are then part of the shape.
            columns = zip(each.made_with, each.kind.happysim_durable, strict=True)
            wipes = tables.faults.wipes
            kept = [m for m, keeps in columns if wipes or (not keeps and tables.faults.crashes)]
            shape.append((each.name, each.kind, kept))
    return shape
