"""The last command of each client, for servers that answer one when others have it, too.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 6.3 (numbered commands,
applied once).

**Assumes**: a client has one command open at a time, and numbers all of its commands or none.

**Deviates**: where a client numbers none, the number of its call will do, and is where the answer
goes. It then cannot repeat a command.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.script import Operation
from happysim.protocols.requests import (
    ClientRequest,
    NodeOperation,
    OldSerial,
    answer,
    operation_of,
)


@dataclass(frozen=True)
class NumberedOperation(Operation):
    """A call of a client script that numbers its commands: `serial` is the number of this one."""

    serial: int


@dataclass(frozen=True)
class Session:
    """A client's last command: which of the client's, its place in the order, and its result.

    The result is the client's to know once the command is on enough servers.
    """

    operation: int
    number: int
    result: Any


@dataclass(frozen=True)
class NumberedSession(Session):
    """That of a client that numbers its commands: `asked` is how it asked last, and awaits it."""

    asked: Operation


def numbered_operation(host: Host, client: str, request: ClientRequest) -> Operation:
    """The operation that a request is. Raises `ProtocolError` for one that awaits no answer."""
    operation = operation_of(host, client, request)
    if operation is None:
        raise ProtocolError(
            f"{host.name}: {client} sent a ClientRequest that cannot get a response; use call() "
            "in a script, or number it: ClientRequest(command, serial=1)"
        )
    if request.serial is None or isinstance(operation, NodeOperation):
        return operation
    return NumberedOperation(client, operation.number, request.serial)


def serial_of(operation: Operation) -> int:
    """Which of its client's commands an operation is: a repetition is the same one."""
    return operation.serial if isinstance(operation, NumberedOperation) else operation.number


def session_of(operation: Operation, number: int, result: Any) -> Session:
    """The session of a client after that operation."""
    if type(operation) is Operation:
        return Session(operation.number, number, result)
    return NumberedSession(serial_of(operation), number, result, operation)


def asked_again(session: Session, operation: Operation) -> Session:
    """The session of a client that has asked for the same command once more."""
    return replace(session, asked=operation) if isinstance(session, NumberedSession) else session


def refuse_old(host: Host, operation: Operation, last: int) -> None:
    """A command from before the last one: a late copy, or of a node that has lost count."""
    if isinstance(operation, NodeOperation):
        answer(host, OldSerial(last), operation)


def awaited_by(client: str, session: Session) -> Operation:
    """The operation by which a client awaits the result."""
    if isinstance(session, NumberedSession):
        return session.asked
    return Operation(client, session.operation)
