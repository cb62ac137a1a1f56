"""Doubts on the calls that are in a history, but whose exception its checker cannot reject."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from happysim.model.client_role import Role
from happysim.model.commands import Rejected
from happysim.model.note import Note, doubt, unexplored
from happysim.model.waiting.requests import RemoteRequest
from happysim.spec.history_readers import HistoryReader
from happysim.spec.objects import Get
from happysim.spec.property_marks import ReadsCalls
from happysim.spec.remote_operations import as_operation, is_read, means_no_value, unchecked_errors
from happysim.worlds.client_history.history import Call
from happysim.worlds.tables.tables import Tables


def declared_exceptions(readers: Sequence[HistoryReader], tables: Tables) -> Iterator[Note]:
    """Yield a doubt for each exception that a remote method may raise in the place of a result."""
    # Any other client decides by `host.complete` what an exception means.
    if not (tables.clients.named(Role.SCRIPT, Role.DECLARED) or tables.has_programs):
        return
    for reader in readers:
        for calls in reader.calls:
            for method, declared in _declared(calls, tables).items():
                operation = calls.operations[method]
                for error in unchecked_errors(declared, operation):
                    yield _doubt(reader, method, operation, error)


def _declared(calls: ReadsCalls, tables: Tables) -> dict[str, list[type]]:
    """Return the exceptions of the methods that `calls` takes. An override may declare its own."""
    declared: dict[str, list[type]] = {}
    for version in (version for node in tables.nodes for version in node.versions):
        for method, raises in version.kind.happysim_raises.items():
            if method in calls.operations:
                declared.setdefault(method, []).extend(raises)
    return {method: list(dict.fromkeys(raises)) for method, raises in declared.items()}


def may_raise_key_errors(readers: Sequence[HistoryReader], tables: Tables) -> bool:
    """Return whether `unclear_key_errors` may find any in the runs of `tables`."""
    return any(
        calls.operations[method] is Get and KeyError in declared
        for reader in readers
        for calls in reader.calls
        for method, declared in _declared(calls, tables).items()
    )


def unclear_key_errors(readers: Sequence[HistoryReader], seen: Iterable[Call]) -> Iterator[Note]:
    """Yield a doubt for each read among `seen` that has raised, but not `KeyError(key)`.

    Only a run shows that, because the same declaration allows any `KeyError`, and its subclasses.
    """
    for call in seen:
        if not (isinstance(call.result, Rejected) and isinstance(call.operation, RemoteRequest)):
            continue
        method = type(call.operation).__name__
        for reader in readers:
            for calls in reader.calls:
                if calls.operations.get(method) is not Get:
                    continue
                operation = as_operation(call.operation, calls.specification)
                if not means_no_value(call.result, operation):
                    yield _doubt(reader, method, Get, call.result.error)


def _doubt(reader: HistoryReader, method: str, operation: type, error: str) -> Note:
    text = f"{reader.name} does not check a call of `{method}` that raises {error}"
    result = "None" if is_read(operation) else "False"
    answer = f"if that stands for {result}, return {result}"
    if operation is Get:
        answer = "if the key is missing, raise KeyError(key) or return None"
    return doubt(unexplored(text, subject=reader.name), answer, waiver=f"no-effect:{error}")
