"""Finds a check of a history that has only writes or only reads, and so shows nothing."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from happysim.model.commands import CommandRequest
from happysim.model.named_messages import named_messages
from happysim.model.waiting.methods import methods_named
from happysim.model.waiting.requests import RemoteRequest
from happysim.spec.property import Property
from happysim.spec.property_marks import READS_CALLS
from happysim.spec.witness import Witness
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


def result_witness(prop: Property, tables: Tables) -> Witness | None:
    """Return the witness that the history has more than writes, or than reads, if that is in doubt.

    It is in doubt if the clients name only one kind of the operations of the built-in specification
    of `prop`, or if a script posts a request. A search then decides, because code may hide one.
    """
    calls = READS_CALLS.of(prop.function)
    if calls is None or calls.specification is None or not calls.operations:
        return None
    from happysim.spec.remote_operations import has_result, only_reads  # noqa: PLC0415 - rare

    def operation_of(kind: type) -> type | None:
        if issubclass(kind, RemoteRequest):
            return calls.operations.get(kind.__name__)
        return next((it for it in calls.operations.values() if issubclass(kind, it)), None)

    def has_completed(is_wanted: Callable[[type], bool], world: World) -> bool:
        for call in world.history.completed:
            request = call.operation
            command = request.command if isinstance(request, CommandRequest) else request
            operation = operation_of(type(command))
            if operation is None or is_wanted(operation):
                return True
        return False

    named = [it for it in map(operation_of, _named_by_clients(tables)) if it is not None]
    if not named:
        return None
    if all(map(only_reads, named)):
        served = map(operation_of, _handled(tables))
        if all(it is None or only_reads(it) for it in served):
            return None  # There is no write that a client could call.
        has_written = partial(has_completed, lambda operation: not only_reads(operation))
        return Witness(has_written, "the clients' history had only reads", is_inferred=True)
    if any(map(has_result, named)) and not _has_posts(tables):
        return None
    has_read = partial(has_completed, has_result)
    return Witness(has_read, "the clients' history had only writes", is_inferred=True)


def _handled(tables: Tables) -> set[type]:
    """Return the requests and other messages that any node handles."""
    kinds = (each.kind for each in tables.processes if isinstance(each, NodeProcess))
    return {message for kind in kinds for message in kind.happysim_handlers.messages}


def _has_posts(tables: Tables) -> bool:
    """Return whether a script names `post`, which gets no answer."""
    scripts = (each.script for each in tables.processes if not isinstance(each, NodeProcess))
    codes = (getattr(script.function, "__code__", None) for script in scripts)
    return any(code is not None and "post" in code.co_names for code in codes)


def _named_by_clients(tables: Tables) -> set[type]:
    """Return the requests and operations that the code and the arguments of the clients name."""
    found: set[type] = set()
    clients = tables.clients
    for process in tables.processes:
        if not isinstance(process, NodeProcess):
            found |= named_messages([process.script.function, process.script.arguments])
        elif process.name in clients:
            sent = named_messages([*methods_named(process.kind), process.made_with])
            found |= sent.difference(process.kind.happysim_handlers.messages)
    return found
