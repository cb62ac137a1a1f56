"""Finds a check of a history that has only writes, and so cannot fail."""

from __future__ import annotations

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
    """Return the witness that an operation with a result has completed, if that is in doubt.

    It is in doubt if the clients name a write of the built-in specification of `prop`, and none of
    its other operations. A search then decides, because their code may hide one.
    """
    calls = READS_CALLS.of(prop.function)
    if calls is None or calls.specification is None or not calls.operations:
        return None
    from happysim.spec.remote_operations import has_result  # noqa: PLC0415 - few need it

    def operation_of(kind: type) -> type | None:
        if issubclass(kind, RemoteRequest):
            return calls.operations.get(kind.__name__)
        return next((it for it in calls.operations.values() if issubclass(kind, it)), None)

    def has_completed(world: World) -> bool:
        for call in world.history.completed:
            request = call.operation
            command = request.command if isinstance(request, CommandRequest) else request
            operation = operation_of(type(command))
            if operation is None or has_result(operation):
                return True
        return False

    named = [it for it in map(operation_of, _named_by_clients(tables)) if it is not None]
    if not named or any(map(has_result, named)):
        return None
    return Witness(has_completed, "the clients' history had only writes", is_inferred=True)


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
