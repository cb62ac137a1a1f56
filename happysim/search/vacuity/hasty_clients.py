"""The nodes whose calls begin at once, so that no run has a pause before them.

A client pauses by itself only at an `await`; see `model/waiting/operations.py`. If a checker of the
history needs that pause, its lack is a doubt. Otherwise it matters only under a `Timing`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from happysim.model.client_role import Role, declaration, only_calls, role_of
from happysim.model.host_uses import calls_host
from happysim.model.note import Note, assumption, doubt, unexplored
from happysim.model.program_node import is_program
from happysim.model.waiting.methods import methods_named
from happysim.search.vacuity.notes import starts_of
from happysim.search.vacuity.sources import is_users
from happysim.spec.history_readers import calls_read_by
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.suite import is_of_suite
from happysim.step.process import NodeProcess
from happysim.worlds.clients import client_of_lane
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


def hasty_clients(report: Report, properties: Iterable[Property], tables: Tables) -> list[Note]:
    """Return such notes on the nodes of `tables`, if they qualify a pass among `properties`."""
    passing = [prop for prop in properties if not (prop.must_break or report[prop].broken)]
    if not passing or is_of_suite(report.scenario):
        return []
    is_timed = tables.declared.timing is not None
    readers = [prop for prop in passing if calls_read_by(prop) and len(tables.clients) > 1]
    if not (is_timed or readers):
        return []
    names: dict[type, dict[str, None]] = {}
    begun = set() if is_timed else _with_open_operations(starts_of(report))
    for node in tables.nodes:
        for version in node.versions:
            has_begun = version is node and node.name in begun
            if not is_program(version.kind) and (has_begun or _calls_at_once(version, is_timed)):
                names.setdefault(version.kind, {})[node.name] = None
    notes = []
    for kind, own in names.items():
        brief = f"the calls of {', '.join(own)} begin at once"
        text = f"{brief}, with no pause before them"
        if is_timed:
            notes.append(assumption(f"{text}; to try each moment, {_remedy(kind)}", brief))
        else:
            for prop in readers:
                note = unexplored(text, brief, prop.name)
                notes.append(doubt(note, _remedy(kind), waiver="no-pause"))
    return notes


def _with_open_operations(starts: list[World]) -> set[str]:
    """Return the clients that have begun an operation in one of `starts`, before any step."""
    firsts = (start for start in starts if not start.tables.has_prefix)
    return {client_of_lane(lane, start) for start in firsts for lane in start.history.open}


def _remedy(kind: type) -> str:
    if role_of(kind).is_client:
        return "begin each operation in an @action"
    return f"write {declaration(kind, True)}"


def _calls_at_once(node: NodeProcess, is_timed: bool) -> bool:
    """Return whether `node` calls from its start, and cannot pause before it does.

    Unless the world `is_timed`, that matters only for the order of the operations in a history.
    """
    kind: Any = node.kind
    role = role_of(kind)
    handlers = kind.happysim_handlers
    if handlers.actions or not any(map(is_users, methods_named(kind, ["on_start"]))):
        return False
    if kind.happysim_routines is None:
        is_punctual = (is_timed and role is Role.DECLARED) or not handlers.timers
        return role.is_client and is_punctual and calls_host(kind, "invoke")
    if is_timed:
        return role is Role.UNDECIDED and only_calls(kind)
    from happysim.model.waiting import operations  # noqa: PLC0415 - few models need it

    is_early = operations.early_start_text(kind) in node.site.assumed
    return is_early and not calls_host(kind, "sleep")
