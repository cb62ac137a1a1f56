"""Client requests and responses that the replication protocols share.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, sections 6.2 (routing requests
to the leader) and 6.3 (numbered commands, applied once).

**Assumes**: a client has one outstanding command at a time, and numbers all its commands or none.

**Deviates**: a client is notified when a newer leader overwrites its log entry (`Overwritten`). A
server with `patient=True` holds a request that it cannot serve until it has applied it.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.commands import CommandRequest, NoResult
from happysim.model.host import Host
from happysim.model.message import message
from happysim.model.script import Operation


@message
class ClientRequest(CommandRequest):
    """A request to execute `command`. The response is its result or a `Refusal`.

    If the state machine raises an exception for the command, the response is `Rejected`.

    A node may send this too. With a `serial` it receives `Answered`. Without one it gets no
    response, like a script that uses `post`, and the command may take effect any number of times.

    A `CRDTStore` also accepts its updates and reads in this form, as in
    `ClientRequest(Increment("n"), serial=1)`.

    Attributes:
        command: The command for the state machine.
        serial: The command's number, increasing from 1. A retry reuses it, so that the command is
            applied once (Ongaro's dissertation, section 6.3). With None, each call is a new
            command. A client numbers either all its commands or none.
    """

    command: Any
    serial: int | None = None

    def __post_init__(self) -> None:
        check_serial(self)


def check_serial(request: Any) -> None:
    """Raise `ProtocolError` if the `serial` of `request` is invalid."""
    serial = request.serial
    if serial is not None and (not isinstance(serial, int) or serial < 1):
        raise ProtocolError(
            f"{type(request).__name__} has serial={serial!r}; number commands 1, 2, 3, ..."
        )


class Refusal(NoResult):
    """A response without a result. The client should retry with the same serial."""

    @property
    def better(self) -> str | None:
        """The server to try next, or None if the response names none."""
        return None


@message
class NotLeader(Refusal):
    """The server is not the leader, and the request had no effect.

    If the network duplicates messages, this describes only one copy of the request.

    Attributes:
        leader: The leader, if the server knows one. During a transfer it is the successor.
    """

    leader: str | None

    @property
    def better(self) -> str | None:
        """The leader, as far as the server knows."""
        return self.leader


@message
class Overwritten(Refusal):
    """A newer leader overwrote the command's entry in some server's log.

    The outcome is indeterminate: the command may still take effect through another server.
    """


@message
class OldSerial(Overwritten):
    """The command had no effect, because its serial is lower than the client's `last` one.

    Only nodes receive this. A node that has lost count, as in a crash, continues from `last + 1`.
    """

    last: int


@message
class Answered:
    """The `result` of the command numbered `serial`, sent to a client that is a node."""

    serial: int
    result: Any


@message
class Forwarded:
    """A client's request, forwarded by a server that is not the leader.

    It is forwarded only once, unless the servers have `patient=True`. `operation` is None if the
    client expects no response.
    """

    operation: Operation | None
    request: Any


@dataclass(frozen=True)
class NodeOperation(Operation):
    """An operation whose client is a node, and so gets its response as a message."""


def operation_of(host: Host, client: str, request: ClientRequest) -> Operation | None:
    """Return the `Operation` to respond to for `request`, or None if `client` expects no response.

    Raises:
        ProtocolError: If a script posted a request that has a serial.
    """
    if host.operation is None and request.serial is not None:
        if host.is_posted:
            raise ProtocolError(
                f"{host.name}: {client} posted a ClientRequest with serial={request.serial}, but a "
                "post gets no response; make it a call, or leave serial out"
            )
        return NodeOperation(client, request.serial)
    return host.operation


def operation_of_script(host: Host, client: str, request: Any) -> Operation:
    """Return the client call that sent `request`. Raise `ProtocolError` if it is not a call.

    Only a client script makes calls. A node's message or a script's `post` is not one.
    """
    if host.operation is None:
        kind = type(request).__name__
        raise ProtocolError(
            f"{host.name}: {client} sent {kind}; only a client script may send it, using call()"
        )
    return host.operation


def answer(host: Host, result: Any, operation: Operation) -> None:
    """Send `result` to the client of `operation`, which may be a script or a node."""
    if isinstance(operation, NodeOperation):
        host.send(operation.client, Answered(operation.number, result))
    else:
        host.respond(result, to=operation)


# -- patient servers, which hold requests until they have applied them -----------------------------


def add_held(held: list[Forwarded], asked: Forwarded, leader: str | None) -> None:
    """Add `asked` to `held`, the requests that are forwarded to each new leader.

    A request that expects no response cannot be deduplicated, so it is held only while there is no
    `leader`, and forwarded once.
    """
    if (asked.operation is not None or leader is None) and asked not in held:
        held.append(asked)


def without_applied(held: list[Forwarded], applied: Operation) -> list[Forwarded]:
    """Return the requests `held`, without the call `applied` and its client's earlier calls."""
    return [each for each in held if not is_covered(each.operation, applied)]


def is_covered(held: Operation | None, applied: Operation) -> bool:
    """Return whether the client call `held` is `applied`, or an earlier call of the same client."""
    return held is not None and held.client == applied.client and held.number <= applied.number
