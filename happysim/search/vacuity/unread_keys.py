"""Finds a check of a key-value store in which no client reads a key that any client writes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze
from happysim.model.commands import CommandRequest
from happysim.model.note import Note
from happysim.spec.evidence_rule import nothing_to_check, vacuity_doubt
from happysim.spec.history_readers import calls_read_by
from happysim.spec.objects import Append, Delete, Get, KeyValue, Put, UnknownOperation
from happysim.spec.property import Property
from happysim.spec.remote_operations import as_operation
from happysim.worlds.client_history.history import Call


class _Keys(NamedTuple):
    read: set[Frozen]
    written: set[Frozen]


def unread_key_doubts(properties: Sequence[Property], calls: Sequence[Call]) -> Iterator[Note]:
    """Yield a doubt on each such check in `properties`. `calls` are those of all runs."""
    for prop, model in _stores_in(properties):
        keys = _disjoint_keys(calls, model)
        if keys is not None and keys.read and keys.written:
            written = min(map(describe, keys.written))
            lack = f"no client reads a key that is written, such as {written}"
            answer = f"read that key, and not only {min(map(describe, keys.read))}"
            yield vacuity_doubt(nothing_to_check(prop.name, lack), prop, answer)


def may_have_unread_keys(properties: Sequence[Property], calls: Sequence[Call]) -> bool:
    """Return whether such a doubt on one of `properties` is possible, once `calls` were made."""
    return any(_disjoint_keys(calls, model) is not None for _, model in _stores_in(properties))


def _stores_in(properties: Sequence[Property]) -> Iterator[tuple[Property, KeyValue]]:
    for prop in properties:
        for checked in calls_read_by(prop):
            if type(checked.specification) is KeyValue:  # A subclass may have initial keys.
                yield prop, checked.specification


def _disjoint_keys(calls: Sequence[Call], model: KeyValue) -> _Keys | None:
    """Return the keys that `calls` read and write, or None if they may do both to one key."""
    keys = _Keys(set(), set())
    for call in calls:
        request = call.operation
        if isinstance(request, CommandRequest):
            request = request.command
        try:
            operation = as_operation(request, model)
        except UnknownOperation:
            return None
        if isinstance(operation, Get):
            keys.read.add(freeze(operation.key))
        elif isinstance(operation, Put | Append | Delete):
            keys.written.add(freeze(operation.key))
        else:  # A `PutIf` reads the key that it writes.
            return None
        if not keys.read.isdisjoint(keys.written):
            return None
    return keys
