"""What the files `*_in_turmoil.py` share: short runs with many leaders, and how they are judged.

Messages take about as long as timeouts, and some come again after several terms. Nodes crash right
after a step, and lose what they had not synced. Even so, a vote or an acknowledgement that is
counted wrongly seldom does harm that a client sees. So monitors keep what each server has really
done, and hold against that what the others believe of it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from types import SimpleNamespace
from typing import Any

from happysim import (
    ClientNode,
    ClusterClient,
    Crash,
    Degrade,
    Echo,
    Faults,
    Host,
    Link,
    LoseUnsynced,
    Node,
    Partition,
    Script,
    World,
    at,
    call,
    durable,
    exponential,
    on,
    randomly,
    simulated,
    sleep,
)
from happysim.protocols.raft import Log
from happysim.spec.policy import Policy

SECONDS = 12.0
COMMANDS = 12
READ = "read"


def turmoil(runs: int, seconds: float = SECONDS, latency: float = 0.02) -> Policy:
    """For protocols that wait a few tenths of a second. Afterwards all is mended."""
    late = exponential(1.0)
    link = Link(exponential(latency), loss=0.05, duplicate=0.1, reorder=0.1, reorder_by=late)
    faults = [
        at(0.0, Degrade(link), lasting=seconds),
        randomly(Partition(), every=0.4, lasting=0.6, in_turn=True),
        randomly(Echo(), every=0.3, lasting=1.0),
        randomly(LoseUnsynced(), every=0.3, lasting=seconds),
        randomly(Crash(), every=0.7, lasting=0.1, at_work=True),
    ]
    return simulated(1, runs, until=seconds, faults=faults, calm=30.0, core="all")


def names_of(size: int) -> tuple[str, ...]:
    return tuple(f"n{number}" for number in range(1, size + 1))


# -- a machine, and its clients -------------------------------------------------------------------


@dataclass(frozen=True)
class Text:
    """A command is a word that is appended, or `READ`. The result is the whole text."""

    initial = ""

    def apply(self, state: str, command: str) -> tuple[str, str]:
        after = state if command == READ else f"{state}{command} "
        return after, after

    def key(self, command: str) -> None:
        return None


def writes(name: str, servers: tuple[str, ...]) -> Iterator[Any]:
    cluster = ClusterClient(servers, timeout=0.3)
    for number in range(1, COMMANDS + 1):
        yield from cluster.ask(f"{name}{number}")
        yield sleep((0.0, 0.6))


def reads(request: Any, server: str) -> Iterator[Any]:
    """Stays with its server, whatever becomes of that."""
    while True:
        answer = yield call(server, request, timeout=0.3)
        yield sleep(0.1 if isinstance(answer, str) else 0.4)


class Writer(ClientNode):
    """A client that crashes too. Its words differ from life to life."""

    life: int = durable(0)
    asked: int = durable(0)
    told: tuple[int, str, str] = durable((0, READ, ""))  # how many results; the last, and of what

    def on_start(self, host: Host) -> None:
        self.life += 1
        host.sync()
        super().on_start(host)
        self.write(host)

    @on.timer("write")
    def write(self, host: Host) -> None:
        if self.asked < COMMANDS:
            self.asked += 1
            self.ask(host, f"{self.name}{self.asked}.{self.life}")
            host.set_timer("write", (0.0, 2.0))

    def take_result(self, host: Host, command: Any, result: Any) -> None:
        self.told = self.told[0] + 1, command, result


def with_clients(names: tuple[str, ...], *others: Node | Script, read: Any = None) -> World:
    """The scripts a and b and the node c write. Given a request, a script reads at each server."""
    writers = Script("a", writes, "a", names), Script("b", writes, "b", names[::-1])
    readers = [Script(f"r_{name}", reads, read, name) for name in names if read is not None]
    faults = Faults(crashes=1, unsynced_loss=True)
    return World.of(*others, *writers, Writer("c", names, 0.3), *readers, faults=faults)


# -- judges ---------------------------------------------------------------------------------------


class ClientsSeeOneText:
    """Linearizable: results are beginnings of one text, with each word once, and no read is old."""

    def __init__(self) -> None:
        self.longest = ""
        self.owed: dict[tuple[str, int], str] = {}  # the longest result before each call

    def __call__(self, world: World, name: str) -> bool | str:
        if name == "c":
            return self.judge(name, *world[name].told[1:], "")
        calls = world.history.of(name) if name[0] in "abr" else ()
        if not calls:
            return True
        last, owed = calls[-1], self.owed.setdefault((name, len(calls)), self.longest)
        if last.done and isinstance(last.result, str):
            return self.judge(name, last.operation.command, last.result, owed)
        return True

    def judge(self, name: str, command: str, text: str, owed: str) -> bool | str:
        shorter, self.longest = sorted((text, self.longest), key=len)
        if not self.longest.startswith(shorter):
            return f"clients are told {shorter!r} and {self.longest!r}"
        words = text.split()
        fits = text.startswith(owed) if command == READ else words[-1:] == [command]
        return (fits and len(set(words)) == len(words)) or f"{name}: {command} returns {text!r}"


def all_is_written(world: World, kind: type[Node]) -> bool | str:
    """Every writer has all its results, and every server every word."""
    told = [sum(isinstance(each.result, str) for each in world.history.of(name)) for name in "ab"]
    if {*told, world["c"].told[0]} != {COMMANDS}:
        return f"a and b have {told} results, and c has {world['c'].told[0]}"
    texts = {server.state or "" for server in world.nodes(kind)}
    return [len(each.split()) for each in texts] == [3 * COMMANDS] or f"the servers have {texts}"


def _copied(value: Any) -> Any:
    """A run in time shows the fields themselves, which the next step changes."""
    if isinstance(value, Log):
        return replace(value, entries=list(value.entries))
    return value.copy() if isinstance(value, list | dict | set) else value


class Audit:
    """A monitor of the servers n1, n2, ...: `servers` has the `FIELDS` of each, as last seen."""

    FIELDS = ""

    def __init__(self) -> None:
        self.servers: dict[str, Any] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if name[0] != "n" or not (node := world[name]).is_up:
            return True
        fields = ("name", "timers", *self.FIELDS.split())
        now = SimpleNamespace(**{field: _copied(getattr(node, field)) for field in fields})
        before, self.servers[name] = self.servers.get(name, now), now
        return next((f"{name} {wrong}" for wrong in self.objections(world, before, now)), True)

    def objections(self, world: World, before: Any, now: Any) -> Iterator[str]:
        """What is wrong with a step of a server, or with its restart."""
        raise NotImplementedError

    def is_majority(self, count: int) -> bool:
        return 2 * count > len(self.servers)
