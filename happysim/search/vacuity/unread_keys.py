"""Finds a check of a key-value store in which no client reads a key that any client writes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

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
from happysim.worlds.tables.tables import Tables


def unread_key_doubts(properties: Sequence[Property], tables: Tables) -> Iterator[Note]:
    """Yield a doubt on each such check in `properties`. `tables` are of a complete search."""
    for prop in properties:
        for checked in calls_read_by(prop):
            if type(checked.specification) is not KeyValue:  # A subclass may have initial keys.
                continue
            read, written = _keys_in(tables.histories.calls(), checked.specification)
            if read and written and read.isdisjoint(written):
                lack = (
                    f"no client reads a key that is written, such as {min(map(describe, written))}"
                )
                answer = f"read that key, and not only {min(map(describe, read))}"
                yield vacuity_doubt(nothing_to_check(prop.name, lack), prop, answer)


def _keys_in(calls: list[Call], model: KeyValue) -> tuple[set[Frozen], set[Frozen]]:
    """Return the keys that `calls` read, and those that they write. Both are empty if unknown."""
    read, written = set(), set()
    for call in calls:
        request = call.operation
        if isinstance(request, CommandRequest):
            request = request.command
        try:
            operation = as_operation(request, model)
        except UnknownOperation:
            return set(), set()
        if isinstance(operation, Get):
            read.add(freeze(operation.key))
        elif isinstance(operation, Put | Append | Delete):
            written.add(freeze(operation.key))
        else:  # A `PutIf` reads the key that it writes.
            return set(), set()
    return read, written
