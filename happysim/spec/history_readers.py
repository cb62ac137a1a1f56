"""Which properties read the clients' history, and what they take from it."""

from __future__ import annotations

from collections.abc import Iterable
from types import FunctionType
from typing import NamedTuple

from happysim.sandbox.cpython import names_in
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.reachable_code import ReachableCode
from happysim.spec.property import Property
from happysim.spec.property_marks import PARTS, READS_CALLS, ReadsCalls
from happysim.spec.suite import is_of_suite
from happysim.worlds.tables.tables import Tables


class HistoryReader(NamedTuple):
    """The property `name`, which checks these `calls`, or for which a timeout is a violation."""

    name: str
    calls: list[ReadsCalls]
    rejects_timeouts: bool


def calls_read_by(prop: Property) -> list[ReadsCalls]:
    """Return what each checker of the history in `prop` takes."""
    marks = (READS_CALLS.of(part.function) for part in PARTS.of(prop.function) or (prop,))
    return [mark for mark in marks if mark is not None]


def history_readers(properties: Iterable[Property], tables: Tables) -> list[HistoryReader]:
    """Return those of `properties` that are meant to hold, and for which a missing call matters."""
    readers = []
    for prop in properties:
        if prop.must_break or is_of_suite(prop.scenario):  # A suite has its own clients.
            continue
        calls = calls_read_by(prop)
        if not calls and _is_users_reader(prop, tables):
            calls = [ReadsCalls({})]
        unanswered = prop.liveness.unanswered
        rejects_timeouts = unanswered is not None and not unanswered.may_give_up
        if calls or rejects_timeouts:
            readers.append(HistoryReader(prop.name, calls, rejects_timeouts))
    return readers


def _is_users_reader(prop: Property, tables: Tables) -> bool:
    """Return whether `prop` is the user's own property of the clients' history."""
    function = prop.function
    if not isinstance(function, FunctionType) or not tables.clients:
        return False
    if owner_of_file(function.__code__.co_filename) in (Owner.ENGINE, Owner.PROTOCOL):
        return False
    if any("history" in node.kind.happysim_fields for node in tables.nodes):
        return False
    functions = ReachableCode([function]).functions
    return any("history" in names_in(helper.__code__) for helper in functions)
