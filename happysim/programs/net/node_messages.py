"""Message passing between a program and the nodes and scripts of its world.

A node sees each task as a separate client (`shop`, `shop~2`, ...), because protocols keep one
session with one open call per client. A message travels as a `LETTER` packet, whose port and number
hold the client and the number of its call.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Any

from happysim.content.freeze import freeze, thaw
from happysim.errors import ProtocolError
from happysim.model.host import Host, check_immutable
from happysim.model.latency import NS_PER_S
from happysim.model.message import freeze_message
from happysim.model.script import Asked, Choose, Operation, Post, Request, Response, Sleep, TimedOut
from happysim.model.service_messages import HttpRequest, TcpRequest
from happysim.model.submission import Submit
from happysim.programs.loop import Pending, settle
from happysim.programs.net import calls
from happysim.programs.net.request_bridge import RequestBridge
from happysim.programs.net.submitted_calls import submit
from happysim.programs.packets import LETTER, End, Packet

# Calls after a restart get new numbers, because answers to earlier calls may still arrive.
_CALLS_A_BOOT = 1_000_000


def letter(sender: str, to: str, message: Any, operation: Operation | None) -> Packet:
    """Return the packet that carries `message` from `sender` to `to`.

    `operation` identifies the client call that the message belongs to, if any.
    """
    client, number = (operation.client, operation.number) if operation else ("", 0)
    content: Any = freeze(message)
    return Packet(LETTER, End(str(sender), str(to), client, number, serves=True), content)


def _opened(packet: Packet) -> tuple[Any, Operation | None]:
    end = packet.end
    return thaw(packet.data), Operation(str(end.port), end.number) if end.number else None


def send_letter(host: Host, packet: Packet) -> None:
    """Send the message in a program's `packet` through `host` to a node or a script."""
    message, operation = _opened(packet)
    if type(message) is Response:
        host.respond(message.value, Operation(packet.end.server, message.number))
    else:
        host._request(packet.end.server, message, operation)


@dataclass(frozen=True)
class Received:
    """A message from a node or a script, as `receive` returns it.

    Attributes:
        sender: The name of the node or script that sent it.
        message: The message.
    """

    sender: str
    message: Any
    _operation: Operation | None = field(repr=False)
    _mail: Mail = field(repr=False, compare=False)

    def reply(self, value: Any) -> None:
        """Reply to the sender.

        A script's `call` returns `value`, and a node receives it as a message. A reply to a
        script's `post` is discarded.
        """
        if self._operation is not None:
            check_immutable(value, f"program {self._mail.name}: the answer")
            self._mail.send(self.sender, Response(self._operation.number, value))
        elif self.sender not in self._mail.loop.config.scripts:
            self._mail.send(self.sender, value)


async def receive() -> Received:
    """Wait for the next message that a node or a script sends to this program.

    An `HttpRequest` or a `TcpRequest` goes to the program's server socket instead. This is not
    available on real nodes under `spawn`.

    Raises:
        ProtocolError: If it is awaited outside a `program`.
    """
    loop: Any = asyncio.get_running_loop()
    if not hasattr(loop, "open_mail"):
        raise ProtocolError("receive() can only be awaited inside a program() in a World")
    mail: Mail = loop.open_mail()
    mail.is_read = True
    return await mail.received.get()


class Mail:
    """A program's mailbox: its unanswered calls to nodes, by number, and its unread messages."""

    def __init__(self, loop: Any) -> None:
        self.loop, self.name = loop, loop.config.name
        self.open: dict[int, Any] = {}
        self.received = asyncio.Queue[Received]()
        self.is_read = False
        self.exchanges: list[RequestBridge] = []
        self.calls = self.clients = 0
        # The call that an answer has just sent, as in `grant.release()`. It may still be awaited.
        self.posted: tuple[Any, Operation] | None = None
        # For `calls.py`: the handler, with its loop and context; and requests that came before it.
        self.server: Any = None
        self.early: list[Any] = []

    def parts(self) -> list[Any]:
        """Return the objects of this mailbox that a state's fingerprint includes."""
        self.exchanges = [each for each in self.exchanges if not each.is_closed]
        held = self.open, self.received._queue, self.received._getters, self.exchanges  # type: ignore[attr-defined]
        return [*held, self.is_read, self.calls, self.clients, self.posted, self.server, self.early]

    async def request(self, asked: Asked) -> Any:
        """Perform the call, post, sleep or choice `asked` for a program, and return its result."""
        loop = self.loop
        if isinstance(asked, Post):
            return self.send(asked.to, asked.message)
        if isinstance(asked, Choose):
            count = len(asked.options)
            return asked.options[loop.scheduler.choose(range(count)) if count > 1 else 0]
        future = loop.create_future()
        if isinstance(asked, Sleep):
            sleep = Pending("a sleep is over", asked.low_ns // 1000, asked.high_ns // 1000, True)
            loop.expect(sleep, [asyncio.Handle(settle, (future,), loop)])
            return await future
        if self.posted is None or self.posted[0] is not asked:
            self.post(asked, self._client())
        assert self.posted is not None
        operation, self.posted = self.posted[1], None
        self.open[operation.number] = future
        seconds = float("inf") if asked.timeout_ns is None else asked.timeout_ns / NS_PER_S
        timer = loop.call_later(seconds, settle, future, TimedOut())
        try:
            answer = await future
        finally:
            timer.cancel()
            del self.open[operation.number]
        bind = getattr(type(answer), "__bind__", None)
        return answer if bind is None else bind(answer, _Outbox(self, operation.client))

    def _client(self) -> str:
        task: Any = asyncio.current_task()
        if not hasattr(task, "happysim_client"):
            self.clients += 1
            number = self.loop.scheduler.boots() * _CALLS_A_BOOT + self.clients
            task.happysim_client = f"{self.name}~{number}" if number > 1 else self.name
        return str(task.happysim_client)

    def post(self, asked: Request | Post, client: str) -> None:
        """Send the call `asked` under the client name `client`, without waiting for its answer."""
        self.posted = asked, Operation(client, self.next_number())
        self.send(asked.to, asked.message, self.posted[1])

    def next_number(self) -> int:
        """Return the number for a new call."""
        self.calls += 1
        return int(self.loop.scheduler.boots() * _CALLS_A_BOOT + self.calls)

    def send(self, to: str, message: Any, operation: Operation | None = None) -> None:
        config = self.loop.config
        if to not in config.others:
            nodes = ", ".join(each for each in config.others if each not in config.scripts)
            self.loop.reject(
                f"sends a message to {to!r}",
                f"the nodes in its world are: {nodes or 'none'}; use happysim.rpc or a socket to "
                "reach another program",
            )
        try:
            freeze_message(message, to)
        except ProtocolError as error:
            self.loop.reject("sends a value that is not a message", f"to {error}")
        self.loop.network.sent.append(letter(self.name, to, message, operation))

    def take(self, packet: Packet) -> None:
        """Deliver the message in `packet`, which a node or script has sent to this program.

        A response completes its call, and an HTTP or TCP request goes to the program's server
        socket. A `Submit` starts a call. Any other message is queued for `receive`.
        """
        message, operation = _opened(packet)
        received = Received(packet.end.client, message, operation, self)
        self.posted = None
        if type(message) is Response:
            if message.number in self.open:
                settle(self.open[message.number], message.value)
        elif isinstance(message, HttpRequest | TcpRequest):
            network = self.loop.network
            self.exchanges.append(RequestBridge(network, received.sender, message, received.reply))
        elif type(message) is calls.Request:
            calls.take(self, received.sender, message, received.reply)
        elif type(message) is Submit:
            submit(self, received.sender, message.operation, received.reply)
        else:
            if self.loop.config.is_app and operation is not None and not self.is_read:
                self.loop.note(
                    f"app {self.name} was called with a message that is not an HttpRequest"
                )
            self.received.put_nowait(received)


@dataclass
class _Outbox:
    """Sends calls that follow from an answer, such as a granted lock's release, as `client`."""

    mail: Mail
    client: str

    def append(self, asked: Request | Post) -> None:
        self.mail.post(asked, self.client)
