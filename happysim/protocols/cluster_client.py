"""`ClusterClient`: a script's client, which finds the leader and executes a command exactly once.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, sections 6.2 (routing requests
to the leader) and 6.3 (numbered commands, applied once).

**Assumes**: a script sends all its commands through one `ClusterClient`. It retries for as long as
the cluster is unavailable.

**Deviates**: a client pauses after a `Refusal`, so that it does not flood a leaderless cluster. A
partitioned server may name a deposed leader forever, so after three unsuccessful rounds a client
ignores redirects and tries each server in turn.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.commands import CommandRejected, Rejected, SessionExpired
from happysim.model.script import TimedOut, call, sleep
from happysim.protocols.requests import ClientRequest, Refusal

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
