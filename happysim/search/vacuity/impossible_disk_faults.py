"""Finds a declared disk fault that no run can have, from the declarations or a proof of programs.

The declarations decide for any search, also for a sample or a suite. A complete search of nodes
knows more; see `CheckedSearch`.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterator

from happysim.model.choice import BUDGETS
from happysim.model.disk import is_list
from happysim.model.faults import DISK_BUDGETS
from happysim.model.node import Node
from happysim.model.note import Note
from happysim.model.program_form import Uninjected
from happysim.model.program_node import is_program
from happysim.sandbox.cpython import names_in
from happysim.sandbox.reachable_code import ReachableCode
from happysim.spec.evidence_rule import doubt_in, impossible_fault
from happysim.spec.report import Report
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# What a fault of programs needs, by its budget.
_NEEDED_BY_PROGRAMS = {
    "tears": "a crash after a write of several bytes in a program's folder=, not by SQLite",
    "lies": "a restart after an fsync of a changed file in a program's folder=",
    "stales": "a restart after an fsync of a changed file in a program's folder=",
    "rots": "a restart with data in a program's folder=",
    "wipes": "a restart of a program with folder=",
    "fills": "a write to a file, other than by SQLite",
}
# The types of a field that is one record.
_NOT_LISTS = frozenset(
    {"None", "bool", "int", "float", "str", "bytes", "tuple", "dict", "set", "frozenset"}
)
_INNERMOST_BRACKETS = re.compile(r"\[[^\[\]]*\]")


def disk_fault_doubts(report: Report, start: World, is_complete: bool) -> Iterator[Note]:
    """Yield a doubt for each disk fault that the scenario of `report`, from `start`, cannot have.

    `is_complete` says that the search has seen all runs, at least within its bound.
    """
    tables = start.tables
    if tables.externals:
        return
    declared = [tables.declared.faults]
    if tables.programs is not None:
        declared.append(tables.programs.own_faults)
    versions = (version for node in tables.nodes for version in node.versions)
    nodes = [version for version in versions if not is_program(version.kind)]
    known = {note.waiver for note in report.notes}
    for budget in (*DISK_BUDGETS, "fills"):
        waiver = f"unused:{budget}"
        size = max(getattr(faults, budget) for faults in declared)
        if not size or waiver in known:
            continue
        if budget == "fills":
            is_possible = _may_meet_full_disk(nodes, start, is_complete)
        else:
            is_possible = any(_node_may_have(budget, node) for node in nodes)
        if is_possible:
            continue
        need = ""
        if tables.programs is not None:
            is_missing = any(note.detail == Uninjected(budget) for note in report.notes)
            if _programs_may_have(budget, tables) and not (is_complete and is_missing):
                continue
            need = _NEEDED_BY_PROGRAMS.get(budget, "a node with durable fields, and not a program")
        note = impossible_fault(budget, size, need=need)
        yield doubt_in(report.scenario, note, "remove it from Faults", waiver)


def _programs_may_have(budget: str, tables: Tables) -> bool:
    assert tables.programs is not None
    return budget == "fills" or (budget in _NEEDED_BY_PROGRAMS and tables.programs.has_folders)


def _may_meet_full_disk(nodes: list[NodeProcess], start: World, is_complete: bool) -> bool:
    """Return False if none of `nodes` calls `host.sync` while its disk can be full."""
    tables = start.tables
    faults = tables.declared.faults
    crashable = [node for node in nodes if node.name in (faults.crashable or tables.names)]
    syncing = {name for node in crashable for name in node.site.syncing}
    if not faults.crashes:  # A disk fills only after the first start.
        syncing.discard("on_start")
    if syncing:
        return True
    if is_complete and tables.fault_budgets.was_paid([*BUDGETS].index("fills")):
        return False
    return any(_may_sync(node.kind, start[node.name]) for node in crashable)


def _may_sync(kind: type[Node], first: Node) -> bool:
    """Return False if the class `kind` is all the user's, and its code never names `sync`.

    That includes the code of the objects in the fields of `first`, the initial node.
    """
    bases = [base for base in kind.__mro__ if base not in Node.__mro__]
    if any(base.__module__.partition(".")[0] == "happysim" for base in bases):
        return True
    members = [member for base in bases for member in vars(base).values()]
    members += (getattr(first, field.name, None) for field in dataclasses.fields(kind))
    return any("sync" in names_in(each.__code__) for each in ReachableCode(members).functions)


def _node_may_have(budget: str, node: NodeProcess) -> bool:
    """Return False if the durable fields of `node` rule out the fault with this `budget`."""
    fields = _durable_fields(node)
    if budget == "misdirects":
        return any(fields.values())
    if budget == "tears":
        return len(fields) > 1 or any(fields.values())
    return bool(fields)


def _durable_fields(node: NodeProcess) -> dict[str, bool]:
    """Return for each durable field of `node` whether it may hold a list."""
    types = {field.name: field.type for field in dataclasses.fields(node.kind)}
    found = {}
    for name, value in zip(node.disk.names, node.disk.made.values, strict=True):
        found[name] = is_list(value) or not _excludes_lists(types[name])
    connection = getattr(node.kind, "connection", None)
    if connection is not None and "saved" in node.kind.happysim_copies:
        # The durable part of a connected object is one record.
        found["saved"] = False
        if connection.durable is None:
            del found["saved"]
    return found


def _excludes_lists(annotation: object) -> bool:
    """Return whether `annotation`, which may be text, names only built-in types other than list."""
    text = annotation.__name__ if type(annotation) is type else str(annotation)
    count = 1
    while count:
        text, count = _INNERMOST_BRACKETS.subn("", text)
    return {part.strip() for part in text.split("|")} <= _NOT_LISTS
