"""Leader churn: short simulated runs with many leaders, their workload, and their monitors.

Messages take about as long as timeouts, and some are delivered again several terms later. Nodes
crash right after a step and lose unsynced writes. Even so, clients seldom notice a miscounted vote
or acknowledgement. So a `ServerMonitor` records what each server really did, and compares that with
what the others believe about it.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from dataclasses import dataclass, replace
from types import SimpleNamespace
from typing import Any

from happysim.model.faults import Faults
from happysim.model.host import Host
from happysim.model.latency import exponential
from happysim.model.link import Link
from happysim.model.node import Node, durable, on
from happysim.model.script import Script, call, sleep
from happysim.protocols.client import ClientNode
from happysim.protocols.cluster_client import ClusterClient
from happysim.protocols.raft import Log
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Degrade, Echo, Partition
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import at, randomly
from happysim.sim.simulated_strategy import Simulated, simulated
from happysim.suites.idle_clients import silenced
from happysim.worlds.world import World

SECONDS = 12.0
COMMANDS = 12  # for each writer
READ = "read"


def churn(runs: int, seconds: float = SECONDS, latency: float = 0.02) -> Simulated:
    """Return a policy of `runs` simulations: `seconds` of faults, then a fault-free period.

    `latency` is the mean message delay in seconds. The fault rates suit protocols whose timeouts
    are a few tenths of a second.
    """
    late = exponential(1.0)
    link = Link(exponential(latency), loss=0.05, duplicate=0.1, reorder=0.1, reorder_by=late)
    faults: list[Any] = [
        at(0.0, Degrade(link), lasting=seconds),
        randomly(Partition(), every=0.4, lasting=0.6, in_turn=True),
        randomly(Echo(), every=0.3, lasting=1.0),
        randomly(LoseUnsynced(), every=0.3, lasting=seconds),
        randomly(Crash(), every=0.7, lasting=0.1, at_work=True),
    ]
    return simulated(1, runs, until=seconds, faults=faults, calm=30.0, core="all")


@dataclass(frozen=True)
class Text:
    """A state machine that appends each command, a word, to a text. `READ` changes nothing."""

    initial = ""

    def apply(self, state: str, command: str) -> tuple[str, str]:
        """Return (next state, result), both of which are the text after `command`."""
        after = state if command == READ else f"{state}{command} "
        return after, after

    def key(self, command: str) -> None:
        """Return None, so that CRAQ treats the whole text as one object."""


def writer_script(name: str, servers: tuple[str, ...]) -> Iterator[Any]:
    """Append `COMMANDS` unique words to the text on `servers`, retrying each until it succeeds."""
    cluster = ClusterClient(servers, timeout=0.3)
    for number in range(1, COMMANDS + 1):
        yield from cluster.ask(f"{name}{number}")
        yield sleep((0.0, 0.6))


def reader_script(request: Any, server: str) -> Generator[Any, Any, None]:
    """Send `request` to `server` forever, even if that server is deposed or cut off."""
    while True:
        response = yield call(server, request, timeout=0.3)
        yield sleep(0.1 if isinstance(response, str) else 0.4)


class Writer(ClientNode):
    """A client node that appends unique words to a replicated text, and can crash.

    `life` is the number of times that it has started.
    """

    life: int = durable(0)
    asked: int = durable(0)
    told: tuple[int, str, str] = durable((0, READ, ""))  # number of results, last command, result

    def on_start(self, host: Host) -> None:
        self.life += 1
        host.sync()
        super().on_start(host)
        self.write(host)

    @on.timer("write")
    def write(self, host: Host) -> None:
        """Submit the next word."""
        if self.asked < COMMANDS:
            self.asked += 1
            self.ask(host, f"{self.name}{self.asked}.{self.life}")
            host.set_timer("write", (0.0, 2.0))

    def take_result(self, host: Host, command: Any, result: Any) -> None:
        self.told = self.told[0] + 1, command, result


def with_clients(
    names: tuple[str, ...], *others: Node | Script, read: Any = None, idle: tuple[str, ...] = ()
) -> World:
    """Return a world of the nodes `others`, and three clients that write to the servers `names`.

    The writers are the scripts `a` and `b`, and the node `c`. If `read` is a request, each server
    also gets a reader that keeps sending it. The clients in `idle` do nothing.
    """
    writers = Script("a", writer_script, "a", names), Script("b", writer_script, "b", names[::-1])
    readers = [Script(f"r_{name}", reader_script, read, name) for name in names if read is not None]
    faults = Faults(crashes=1, unsynced_loss=True)
    clients = silenced(idle, [*writers, Writer("c", names, 0.3), *readers])
    return World.of(*others, *clients, faults=faults)


class TextIsLinearizable:
    """A monitor of linearizability for clients that append words to a text (see `with_clients`).

    All results are prefixes of one text in which no word repeats, and no read is stale.
    """

    def __init__(self) -> None:
        self.longest = ""
        self.floors: dict[tuple[str, int], str] = {}  # the longest result before each call

    def __call__(self, world: World, name: str) -> bool | str:
        if name == "c":
            _, command, text = world[name].told
            return self._check(name, command, text, "")
        calls = world.history.of(name) if name[0] in "abr" else ()
        if not calls:
            return True
        last, floor = calls[-1], self.floors.setdefault((name, len(calls)), self.longest)
        if last.done and isinstance(last.result, str):
            return self._check(name, last.operation.command, last.result, floor)
        return True

    def _check(self, name: str, command: str, text: str, floor: str) -> bool | str:
        shorter, self.longest = sorted((text, self.longest), key=len)
        if not self.longest.startswith(shorter):
            return f"clients received {shorter!r} and {self.longest!r}"
        words = text.split()
        fits = text.startswith(floor) if command == READ else words[-1:] == [command]
        return (fits and len(set(words)) == len(words)) or f"{name}: {command} returns {text!r}"


def all_writes_applied(world: World, kind: type[Node]) -> bool | str:
    """Check that the writers have finished, and each server of class `kind` has all their words.

    The writers are those of `with_clients`. Returns True or the violation.
    """
    told = [sum(isinstance(each.result, str) for each in world.history.of(name)) for name in "ab"]
    if {*told, world["c"].told[0]} != {COMMANDS}:
        return f"a and b have {told} results, and c has {world['c'].told[0]}"
    servers: tuple[Any, ...] = world.nodes(kind)
    texts = {server.state or "" for server in servers}
    return [len(each.split()) for each in texts] == [3 * COMMANDS] or f"the servers have {texts}"


def _copied(value: Any) -> Any:
    """Copy a mutable field, because a simulation exposes the live object to a monitor."""
    if isinstance(value, Log):
        return replace(value, entries=list(value.entries))
    return value.copy() if isinstance(value, list | dict | set) else value


class ServerMonitor:
    """The base of monitors that check each step of the servers `n1`, `n2`, ...

    A subclass lists the fields that it needs in `FIELDS`, separated by spaces, and implements
    `violations`. `servers` holds those fields of each server, as last seen.
    """

    FIELDS = ""

    def __init__(self) -> None:
        self.servers: dict[str, Any] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if name[0] != "n" or not (node := world[name]).is_up:
            return True
        fields = ("name", "timers", *self.FIELDS.split())
        now = SimpleNamespace(**{field: _copied(getattr(node, field)) for field in fields})
        before, self.servers[name] = self.servers.get(name, now), now
        return next((f"{name} {wrong}" for wrong in self.violations(world, before, now)), True)

    def violations(self, world: World, before: Any, now: Any) -> Iterator[str]:
        """Yield a message for each violation in one step or restart of a server.

        `before` and `now` are copies of the server's `FIELDS`.
        """
        raise NotImplementedError
