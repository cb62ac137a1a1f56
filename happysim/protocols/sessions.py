"""Client sessions for primary-backup and chain replication, which apply before they respond.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 6.3 (numbered commands,
applied once).

**Assumes**: a client has one outstanding command at a time, and numbers all its commands or none.

**Deviates**: if a client does not number its commands, the number of its call serves as the serial
and as the address of the response. Such a client cannot retry a command.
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
    """A client script's call, with the `serial` number of its command, which retries share."""

    serial: int


@dataclass(frozen=True)
class Session:
    """A client's last command: its serial (`operation`), its log position (`number`) and result.

    The result may be sent to the client only once enough servers have the command.
    """

    operation: int
    number: int
    result: Any


@dataclass(frozen=True)
class NumberedSession(Session):
    """A `Session` of a client that numbers its commands. `asked` is its latest call, to answer."""

    asked: Operation


def numbered_operation(host: Host, client: str, request: ClientRequest) -> Operation:
    """Return the client call to respond to for `request`, with the command's serial if it has one.

    Raise `ProtocolError` if the client expects no response.
    """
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
    """Return the client's number for the command of `operation`. A retry has the same one."""
    return operation.serial if isinstance(operation, NumberedOperation) else operation.number


def session_of(operation: Operation, number: int, result: Any) -> Session:
    """Return the record of a client's last command: its call, log position `number` and result."""
    if type(operation) is Operation:
        return Session(operation.number, number, result)
    return NumberedSession(serial_of(operation), number, result, operation)


def with_retry(session: Session, operation: Operation) -> Session:
    """Return `session`, a client's last command, with its response redirected to a retry."""
    return replace(session, asked=operation) if isinstance(session, NumberedSession) else session


def reject_old_serial(host: Host, operation: Operation, last: int) -> None:
    """Tell a node that the serial number of its command is below `last`, its latest one.

    A node may have lost count in a crash. A client script gets no response.
    """
    if isinstance(operation, NodeOperation):
        answer(host, OldSerial(last), operation)


def awaited_operation(client: str, session: Session) -> Operation:
    """Return the call of `client` that should get the result of its last command, `session`."""
    if isinstance(session, NumberedSession):
        return session.asked
    return Operation(client, session.operation)
