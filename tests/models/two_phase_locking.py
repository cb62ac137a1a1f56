"""Two-phase locking: a transaction locks each key that it uses, and releases all at the end.

Each of two shards has a list under one key, and an exclusive lock. A client that finds a key locked
aborts instead of waiting, so there are no deadlocks. Once it holds all its locks, it releases them
together with its appends, so transactions are strictly serializable.

**Source**: Eswaran, Gray, Lorie and Traiger, "The notions of consistency and predicate locks in a
database system", 1976. `tests/models/broken/two_phase_locking.py` has clients that release their
locks too early.
"""

from __future__ import annotations

from typing import Any

from happysim import Aborted, Host, Node, Transact, World, action, isolated, message, on, reachable


@message
class Lock:
    """Asks to lock `key` and to return its values."""

    key: str


@message
class Locked:
    """Grants the lock on `key`, with its `values`."""

    key: str
    values: tuple[int, ...]


@message
class Refused:
    """Another client holds the lock on `key`."""

    key: str


@message
class Unlock:
    """Appends values to `key`, and releases its lock."""

    key: str
    appended: tuple[int, ...] = ()


class Shard(Node):
    """Stores one key."""

    values: tuple[int, ...] = ()
    holder: str = ""

    @on(Lock)
    def lock(self, host: Host, sender: str, request: Lock) -> None:
        if self.holder:
            host.reply(Refused(request.key))
        else:
            self.holder = sender
            host.reply(Locked(request.key, self.values))

    @on(Unlock)
    def unlock(self, host: Host, sender: str, request: Unlock) -> None:
        self.values += request.appended
        self.holder = ""


class Client(Node):
    """Runs one transaction."""

    operations: tuple[tuple[str, str, Any], ...] = ()
    done: tuple[tuple[str, str, Any], ...] = ()  # the completed operations, with results
    held: dict[str, tuple[int, ...]] = {}  # the values of each locked key
    appended: dict[str, tuple[int, ...]] = {}
    has_begun: bool = False

    @action(when=lambda self: not self.has_begun)
    def begin(self, host: Host) -> None:
        self.has_begun = True
        host.invoke(Transact(self.operations))
        self._lock_next(host)

    @on(Locked)
    def go_on(self, host: Host, sender: str, answer: Locked) -> None:
        kind, key, value = self.operations[len(self.done)]
        self.held[key] = answer.values
        if kind == "append":
            self.appended[key] = (value,)
        self.done += ((kind, key, answer.values if kind == "r" else value),)
        self._after(host, kind, key)
        self._lock_next(host)

    @on(Refused)
    def give_up(self, host: Host, sender: str, answer: Refused) -> None:
        for key in sorted(self.held):
            host.send(key, Unlock(key))
        host.complete(Aborted())

    def _lock_next(self, host: Host) -> None:
        if len(self.done) < len(self.operations):
            key = self.operations[len(self.done)][1]
            host.send(key, Lock(key))
            return
        for key in sorted(self.held):
            host.send(key, Unlock(key, self.appended.get(key, ())))
        host.complete(self.done)

    def _after(self, host: Host, kind: str, key: str) -> None:
        """Run after each operation. The correct client keeps its lock."""


def reads_and_writes(client: type[Client] = Client) -> World:
    """Each client reads the key that the other appends to."""
    return World.of(
        Shard("x"),
        Shard("y"),
        client("c1", operations=(("r", "x", None), ("append", "y", 1))),
        client("c2", operations=(("r", "y", None), ("append", "x", 2))),
    )


def a_reader_of_both(client: type[Client] = Client) -> World:
    """One client appends to both keys, and another reads them in the opposite order."""
    return World.of(
        Shard("x"),
        Shard("y"),
        client("c1", operations=(("append", "x", 1), ("append", "y", 1))),
        client("c2", operations=(("r", "y", None), ("r", "x", None))),
    )


skew_is_ruled_out = isolated(reads_and_writes, "strict serializable")
readers_see_all_or_nothing = isolated(a_reader_of_both, "strict serializable")


@reachable(reads_and_writes)
def both_commit(world: World) -> bool:
    """Both transactions can commit, so the isolation checks do not see only aborted ones."""
    results = [call.result for call in world.history.completed]
    return len(results) == 2 and not any(isinstance(each, Aborted) for each in results)
