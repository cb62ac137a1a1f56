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
    """A call of a client script that numbers its commands, with the command's `serial`."""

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
    """The session of a client that numbers its commands. `asked` is its latest attempt."""

    asked: Operation


def numbered_operation(host: Host, client: str, request: ClientRequest) -> Operation:
    """Return the operation of `request`, or raise `ProtocolError` if it expects no response."""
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
    """Return the session after `operation`, which had the log position `number` and `result`."""
    if type(operation) is Operation:
        return Session(operation.number, number, result)
    return NumberedSession(serial_of(operation), number, result, operation)


def with_retry(session: Session, operation: Operation) -> Session:
    """Return `session` with the retry `operation` as the one to respond to."""
    return replace(session, asked=operation) if isinstance(session, NumberedSession) else session


def reject_old_serial(host: Host, operation: Operation, last: int) -> None:
    """Send `OldSerial` if the client is a node, which may have lost count. Otherwise do nothing."""
    if isinstance(operation, NodeOperation):
        answer(host, OldSerial(last), operation)


def awaited_operation(client: str, session: Session) -> Operation:
    """Return the operation through which `client` waits for the result in `session`."""
    if isinstance(session, NumberedSession):
        return session.asked
    return Operation(client, session.operation)
