"""Notes on the nodes whose calls begin at once, so that no run has a pause before them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from happysim.model.client_role import Role, declaration, role_of
from happysim.model.host_uses import calls_host, may_invoke_twice
from happysim.model.note import Note, assumption
from happysim.model.program_node import is_program
from happysim.model.waiting.methods import methods_named
from happysim.search.vacuity.sources import is_users
from happysim.spec.history_readers import calls_read_by
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.suite import is_of_suite
from happysim.worlds.tables.tables import Tables


def hasty_clients(report: Report, properties: Iterable[Property], tables: Tables) -> list[Note]:
    """Return such notes on the nodes of `tables`, if they qualify a pass among `properties`."""
    passing = [prop for prop in properties if not (prop.must_break or report[prop].broken)]
    if not passing or is_of_suite(report.scenario):
        return []
    is_timed = tables.declared.timing is not None
    if not (is_timed or (any(map(calls_read_by, passing)) and len(tables.clients) > 1)):
        return []
    names: dict[type, dict[str, None]] = {}
    for node in tables.nodes:
        for version in (node, *node.upgrades):
            if not is_program(version.kind) and _calls_at_once(version.kind, is_timed):
                names.setdefault(version.kind, {})[node.name] = None
    return [_haste(kind, ", ".join(own)) for kind, own in names.items()]


def _haste(kind: type, names: str) -> Note:
    if kind.happysim_routines is None:  # type: ignore[attr-defined]
        remedy = "begin each in an @action"
    else:
        remedy = f"write {declaration(kind, True)}"
    brief = f"the calls of {names} begin at once"
    return assumption(f"{brief}, with no pause before them; to try each moment, {remedy}", brief)


def _only_calls(kind: Any) -> bool:
    """Return whether the nodes of `kind` call others, and take no message but the answers."""
    return not kind.happysim_handlers.message_names and calls_host(kind, "call", "call_all")


def _calls_at_once(kind: Any, is_timed: bool) -> bool:
    """Return whether nodes of `kind` call from their start, and cannot pause before they do.

    Unless the world `is_timed`, that matters only for the order of the operations in a history.
    """
    role = role_of(kind)
    handlers = kind.happysim_handlers
    if handlers.actions:
        return (
            is_timed and role is Role.RECORDING and any(map(may_invoke_twice, methods_named(kind)))
        )
    if not any(map(is_users, methods_named(kind, ["on_start"]))):
        return False
    if kind.happysim_routines is None:
        is_punctual = (is_timed and role is Role.DECLARED) or not handlers.timers
        return role.is_client and is_punctual and calls_host(kind, "invoke")
    if calls_host(kind, "sleep") and not is_timed:
        return False
    return role is Role.RECORDING or (is_timed and role is Role.UNDECIDED and _only_calls(kind))
