"""`ClientNode`: a node that is a client of a replicated service, and keeps its commands on disk.

**Source**, **Assumes**, **Deviates**: see `cluster_client.py`. A node sends all its commands
through its `ask`.
"""

from __future__ import annotations

from typing import Any

from happysim.model.host import Host
from happysim.model.node import Node, durable, on, optional
from happysim.protocols.cluster_client import (
    ClusterClient,
    checked_names,
    follows_redirects,
    next_server,
    with_redirect_target,
)
from happysim.protocols.requests import Answered, ClientRequest, OldSerial, Refusal

__all__ = ["ClientNode", "ClusterClient"]


class ClientNode(Node):
    """A node that is a retrying client of a replicated service.

    Subclass it, call `self.ask(host, command)`, and override `take_result`::

        class Till(ClientNode):
            total: int = durable(0)

            @on(Sale)
            def sell(self, host, sender, sale):
                self.ask(host, Add(sale.price))

            def take_result(self, host, command, result):
                self.total = result

    Commands are submitted one at a time, in order. Each stays on disk until `take_result` returns,
    so it takes effect once on both sides, whichever node crashes. If the state machine raises an
    exception, the result is a `Rejected`. An override of `on_start` must call
    `super().on_start(host)`.

    Args:
        servers: The names of the servers.
        answer_seconds: How long to wait for a response before trying the next server. None waits
            forever. Use that with `bfs()`, because retries make the state space infinite.
        pause_seconds: How long to wait after a `Refusal`, such as `NotLeader`.

    Raises:
        ProtocolError: If `servers` is empty.
    """

    servers: tuple[str, ...]
    answer_seconds: float | None = 0.5
    pause_seconds: float = 0.05

    commands: list[Any] = durable(default=[])  # unanswered; the first is in flight
    serial: int = durable(default=1)  # of the first command, or of the next one
    leader: str = ""  # the server to contact
    asked_in_vain: int | None = optional()  # failed attempts; None without `answer_seconds`

    def __post_init__(self) -> None:
        self.servers = checked_names(self.name, self.servers)
        self.leader = self.leader or self.servers[0]
        if self.answer_seconds is not None:
            self.asked_in_vain = 0

    def on_start(self, host: Host) -> None:
        """Resubmit the command that was pending before a crash."""
        self.ask_first(host)

    def ask(self, host: Host, command: Any) -> None:
        """Queue `command` durably, and submit it once the earlier commands have completed."""
        self.commands.append(command)
        host.sync()
        if len(self.commands) == 1:
            self.ask_first(host)

    def take_result(self, host: Host, command: Any, result: Any) -> None:
        """Handle the `result` of `command`. The default does nothing.

        If the state machine raised an exception for the command, `result` is a `Rejected`.
        """

    @on.timer("ask again")
    def ask_first(self, host: Host) -> None:
        """Send the first queued command, with its serial number, to the presumed leader."""
        if self.commands:
            host.send(self.leader, ClientRequest(self.commands[0], self.serial))
            if self.answer_seconds is not None:
                host.set_timer("no answer", self.answer_seconds)

    @on.timer("no answer")
    def ask_next(self, host: Host) -> None:
        """Try another server, because the last one may be down or partitioned."""
        self._switch_server(None)
        self.ask_first(host)

    @on(Answered)
    def take_answer(self, host: Host, server: str, answer: Answered) -> None:
        """Handle a result or a `Refusal`. Late responses to completed commands are ignored."""
        if answer.serial != self.serial or not self.commands:
            return
        host.cancel_timer("no answer")
        if isinstance(answer.result, Refusal):
            self.take_refusal(host, answer.result)
            return
        host.cancel_timer("ask again")
        # Pop afterwards, so that commands which `take_result` submits queue behind this one.
        self.take_result(host, self.commands[0], answer.result)
        self.commands.pop(0)
        if self.asked_in_vain:
            self.asked_in_vain = 0
        self.serial += 1
        host.sync()
        self.ask_first(host)

    def take_refusal(self, host: Host, refusal: Refusal) -> None:
        """Retry after a pause, at the server that `refusal` names or else the next one."""
        self._switch_server(refusal)
        if isinstance(refusal, OldSerial):
            # The disk has lost serials that were used, and this command has not been applied.
            self.serial = refusal.last + 1
            host.sync()
        host.set_timer("ask again", self.pause_seconds)

    def _switch_server(self, refusal: Refusal | None) -> None:
        self.servers = with_redirect_target(self.servers, refusal)
        if self.asked_in_vain is not None and follows_redirects(self.servers, self.asked_in_vain):
            self.asked_in_vain += 1
        self.leader = next_server(self.servers, self.leader, refusal, self.asked_in_vain or 0)
