"""Monitors for simulated chains: the servers' views, and the clients' results."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim.protocols.chain import ChainServer
from happysim.suites.counters import Add, CountsAreLinearizable
from happysim.suites.leader_churn import ServerMonitor, TextIsLinearizable, all_writes_applied
from happysim.suites.protocols.chain.invariants import is_member, servers_of
from happysim.worlds.world import World


def _reads_are_protected(world: World) -> bool:
    """Return whether stale reads are ruled out: all servers use leases, or none is ever pinged."""
    is_static = world["master"].check_seconds is None
    return is_static or all(each.has_leases for each in servers_of(world))


def text_converges(world: World) -> bool | str:
    """Once the faults stop, every write reaches every server, and all rejoin the chain."""
    applied = all_writes_applied(world, ChainServer)
    ready = all(each.may_answer for each in servers_of(world))
    if applied is True and (world["master"].chain.joining or not ready):
        return f"a server of {world['master'].chain} is not ready"
    return applied


class CountsWithLeases(CountsAreLinearizable):
    """A monitor that counter increments and reads on a chain are linearizable.

    Reads are checked only once every server requires a lease, because earlier ones may be stale.
    """

    def __init__(self) -> None:
        super().__init__()
        self.first_protected: dict[str, int] | None = None  # by client: the number of that call

    def __call__(self, world: World, name: str) -> bool | str:
        if self.first_protected is None and _reads_are_protected(world):
            self.first_protected = {client: len(calls) + 1 for client, calls in world.history.lanes}
        return super().__call__(world, name)

    def applies_to(self, world: World, command: Any) -> bool:
        client, number = command.who
        first = self.first_protected
        return isinstance(command, Add) or (first is not None and number >= first.get(client, 0))


class TextWithLeases(TextIsLinearizable):
    """A monitor that appends to and reads of a text on a chain are linearizable.

    Reads may be stale until every server requires a lease.
    """

    def __init__(self) -> None:
        super().__init__()
        self.is_protected = False

    def __call__(self, world: World, name: str) -> bool | str:
        self.is_protected = self.is_protected or _reads_are_protected(world)
        if not self.is_protected and name.startswith("r_"):
            self.floors[name, len(world.history.of(name))] = ""
        return super().__call__(world, name)


class SoundBeliefs(ServerMonitor):
    """A monitor that each server's view of its successor, the tail and its lease is accurate.

    It needs the workload of `leader_churn`, and servers whose clocks show the true time.
    """

    FIELDS = (
        "chain life is_full joined last stable state stable_state sessions acked asking "
        "has_leases lease_until"
    )

    def __init__(self) -> None:
        super().__init__()
        self.reached: dict[tuple[str, int], int] = {}  # the last update, by server and epoch
        self.committed = ""  # the longest text that a tail has had
        self.chain: Any = None  # the master's
        self.floors: dict[int, int] = {}  # by prober round: the version committed before it

    def __call__(self, world: World, name: str) -> bool | str:
        if name == "master":
            return next(self._of_master(world), True)
        if name == "prober":
            return self._of_prober(world)
        if name == "c" and not self.committed.startswith(told := world[name].told[2]):
            return f"c received {told!r}, which no tail has had"
        if name[0] == "n" and not (server := world[name]).is_up and server.is_full:
            # It may have synced and acknowledged an update in the handler in which it crashed.
            self._record(server)
        return super().__call__(world, name)

    def _record(self, server: Any) -> None:
        self.reached[server.name, server.chain.epoch] = server.last
        if server.chain.after(server.name) is None:
            self.committed = max(self.committed, server.state, key=len)

    def _of_prober(self, world: World) -> bool | str:
        """Check the last version that a server reported as committed to the `VersionProber` node.

        It must have been the latest committed version at some time since the request.
        """
        prober, version = world["prober"], len(self.committed.split())
        self.floors.setdefault(prober.round, version if _reads_are_protected(world) else 0)
        server, asked, told = prober.reply
        floor = self.floors.get(asked, 0)
        if not floor <= told <= version:
            return f"{server} reports version {told} as committed; it was {floor} to {version}"
        return True

    def _of_master(self, world: World) -> Iterator[str]:
        chain = world["master"].chain
        before, self.chain = self.chain or chain, chain
        if chain == before:
            return
        for name in before.servers:
            if name not in chain.servers and world.now < (world[name].lease_until or 0):
                yield f"{name} is removed before its lease ends"

    def violations(self, world: World, before: Any, now: Any) -> Iterator[str]:
        if before.has_leases and not now.has_leases:
            yield "forgets that its reads need a lease"
        if not now.is_full:
            return
        self._record(now)
        epoch, successor = now.chain.epoch, now.chain.after(now.name)
        if successor is not None and now.acked > self.reached.get((successor, epoch), 0):
            yield f"believes that {successor} has update {now.acked} in epoch {epoch}"
        words = now.state.split()
        is_prefix = now.stable_state.split() == words[: now.stable]
        if not (is_prefix and self.committed.startswith(now.stable_state)):
            yield f"marks {now.stable_state!r} as stable, but tails have had {self.committed!r}"
        newest = {word[0]: number for number, word in enumerate(words, 1)}
        if newest != {client: each.number for client, each in now.sessions.items()}:
            yield f"has {now.state!r}, but the sessions {now.sessions}"
        is_answer = now.life == before.life and before.asking.keys() - now.asking.keys()
        if is_answer and now.has_leases and not is_member(now, world["master"].chain):
            yield "answers a query although it has been removed, and its lease has ended"
        if world.now < (now.lease_until or 0):
            if not is_member(now, world["master"].chain):
                yield f"has a lease for {now.chain}, but the latest is {world['master'].chain}"
            if not now.state.startswith(self.committed):
                yield f"has a lease, but lacks some of {self.committed!r}"
