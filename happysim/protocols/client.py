"""Clients of a replicated service, which find the leader and execute each command exactly once.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, sections 6.2 (routing requests
to the leader) and 6.3 (numbered commands, applied once).

**Assumes**: a script sends all its commands through one `ClusterClient`, and a node through its
`ask`. Both retry for as long as the cluster is unavailable.

**Deviates**: a client pauses after a `Refusal`, so that it does not flood a leaderless cluster. A
partitioned server may name a deposed leader forever, so after three unsuccessful rounds a client
ignores redirects and tries each server in turn.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.commands import CommandRejected, Rejected, SessionExpired
from happysim.model.host import Host
from happysim.model.node import Node, durable, on, optional
from happysim.model.script import TimedOut, call, sleep
from happysim.protocols.requests import Answered, ClientRequest, OldSerial, Refusal

# A client follows redirects for this many attempts per server.
_REDIRECT_ROUNDS = 3
# How often a client that has never been answered doubles its timeout.
_DOUBLINGS_MAX = 4


class ClusterClient:
    """A retrying client of Raft, Multi-Paxos, primary-backup or chain replication.

    Create it inside the client script::

        def user():
            cluster = ClusterClient(["n1", "n2", "n3"])
            total = yield from cluster.ask(Add(1))

    Args:
        servers: The names of the servers. A leader named in a redirect is added if it is missing.
            Name only one `CRDTStore`, because a retry at another store counts as a new update.
        timeout: Seconds to wait for a response before trying the next server. If no response has
            ever arrived after three rounds, it doubles with each round, up to 16 times this value.
        pause: Seconds to wait after a `Refusal`, such as `NotLeader`.

    Raises:
        ProtocolError: If `servers` is empty.
    """

    def __init__(
        self, servers: Iterable[str], *, timeout: float = 0.5, pause: float = 0.05
    ) -> None:
        self.servers = checked_names("ClusterClient", servers)
        self.timeout, self.pause = timeout, pause
        self.leader = self.servers[0]
        self.serial = 0
        self._failed_attempts = 0  # failed attempts for the current command
        self._doublings_left = _DOUBLINGS_MAX

    def ask(self, command: Any) -> Generator[Any, Any, Any]:
        """Submit `command`, retry until it is answered, and return its result.

        The command takes effect once, however often it is retried.

        Raises:
            CommandRejected: The state machine raised an exception for the command, which had no
                effect. The client can go on with other commands.
            ProtocolError: Under `spawn`, the servers have evicted this client's session.
        """
        request = self.numbered(command)
        self._failed_attempts = 0
        while True:
            answer = yield call(self.leader, request, timeout=self.timeout)
            self._fit_timeout(answer)
            if not isinstance(answer, TimedOut | Refusal):
                return result_or_raise(answer, command)
            self.leader = self.next_after(answer)
            if not isinstance(answer, TimedOut):
                yield sleep(self.pause)

    def numbered(self, command: Any) -> ClientRequest:
        """Wrap `command` in a request with the next serial number. Retries reuse that request."""
        self.serial += 1
        return ClientRequest(command, self.serial)

    def next_after(self, answer: Any) -> str:
        """Record a failed attempt that got this `answer`, and return the next server to try."""
        self.servers = with_redirect_target(self.servers, answer)
        self._failed_attempts += 1
        return next_server(self.servers, self.leader, answer, self._failed_attempts)

    def _fit_timeout(self, answer: Any) -> None:
        rounds, rest = divmod(self._failed_attempts, len(self.servers))
        if not isinstance(answer, TimedOut):
            self._doublings_left = 0
        elif self._doublings_left and rounds >= _REDIRECT_ROUNDS and not rest:
            self._doublings_left -= 1
            self.timeout *= 2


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
            forever. Use that in an exhaustive search, because retries make the state space
            infinite.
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


def result_or_raise(answer: Any, command: Any) -> Any:
    """Return a server's final `answer` to `command`, or raise the error that it stands for."""
    if isinstance(answer, Rejected):
        raise CommandRejected(command, answer.error, answer.message)
    if isinstance(answer, SessionExpired):
        raise ProtocolError(
            f"the servers no longer keep this client's session, so {command!r:.200} may or may "
            "not have taken effect; continue with a new client, and check that its clock is right"
        )
    return answer


def checked_names(caller: str, servers: Iterable[str]) -> tuple[str, ...]:
    """Return `servers` as a tuple. Raise `ProtocolError`, naming `caller`, if there are none."""
    names = () if isinstance(servers, str) else tuple(servers)
    if not names:
        raise ProtocolError(f"{caller}({servers!r}): give a list of names of the servers")
    return names


def with_redirect_target(servers: tuple[str, ...], answer: Any) -> tuple[str, ...]:
    """Return `servers` plus the server that `answer` redirects to, which may be a new member."""
    named = answer.better if isinstance(answer, Refusal) else None
    return servers if named is None or named in servers else (*servers, named)


def follows_redirects(servers: tuple[str, ...], failed_attempts: int) -> bool:
    """Return whether a client still goes to the leader that a server's redirect names.

    It stops once `failed_attempts` exceeds three per server, because a redirect may be stale.
    """
    return failed_attempts <= _REDIRECT_ROUNDS * len(servers)


def next_server(servers: tuple[str, ...], asked: str, answer: Any, failed_attempts: int = 0) -> str:
    """Return the server that `answer` redirects to, or else the one after `asked` in `servers`.

    Redirects are ignored once there have been too many `failed_attempts`.
    """
    named = answer.better if isinstance(answer, Refusal) else None
    if named in servers and named != asked and follows_redirects(servers, failed_attempts):
        return str(named)
    return servers[(servers.index(asked) + 1) % len(servers)]
