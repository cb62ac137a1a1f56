"""The clusters and workloads of the chain suite."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim.model.faults import Faults
from happysim.model.host import Host
from happysim.model.network import Delivery
from happysim.model.node import Node, action, durable, on
from happysim.model.script import Operation, Script
from happysim.protocols.chain import (
    AskVersion,
    ChainMaster,
    ChainServer,
    Failed,
    Query,
    Update,
    Version,
    first_chain,
)
from happysim.suites import leader_churn
from happysim.suites.clients import send_requests
from happysim.suites.counters import Counters
from happysim.suites.idle_clients import silenced
from happysim.suites.names import server_names
from happysim.suites.protocols.chain_and_primary_backup import KeyedText, TimeScale
from happysim.suites.protocols.class_under_test import ClassUnderTest
from happysim.worlds.world import World


class FailureReporter(Node):
    """Reports any of `servers` to the master as failed, at any time."""

    servers: tuple[str, ...]

    @action
    def report(self, host: Host) -> None:
        """Report one server."""
        host.send("master", Failed(host.choose(self.servers)))


class VersionProber(Node):
    """Keeps asking every server which version is committed, as a CRAQ server asks the tail."""

    servers: tuple[str, ...]
    round: int = durable(0)
    reply: tuple[str, int, int] = ("", 0, 0)  # the latest: server, round and version

    def on_start(self, host: Host) -> None:
        self.ask(host)

    @on.timer("ask")
    def ask(self, host: Host) -> None:
        """Start a round of `AskVersion` requests."""
        self.round += 1
        host.sync()
        request = AskVersion(leader_churn.READ, Operation(self.name, self.round))
        host.broadcast(request, to=self.servers)
        host.set_timer("ask", 0.25)

    @on(Version)
    def take_version(self, host: Host, server: str, version: Version) -> None:
        """Record the version that `server` reports as committed, for a monitor to check."""
        self.reply = server, version.operation.number, version.number


def client(name: str, *plan: tuple[str, str]) -> Script:
    """Return a client that sends each (server, command) of `plan` in turn.

    A command such as "x?" is a query of the key x, and one such as "x1" is an update.
    """
    requests = [(to, (Query if word.endswith("?") else Update)(word)) for to, word in plan]
    return Script(name, send_requests, *requests)


@dataclass(frozen=True)
class ChainScenarios:
    """Builds worlds of `server`s named `n1`, `n2`, ... and a `master`."""

    server: ClassUnderTest[ChainServer]
    master: ClassUnderTest[ChainMaster]

    def nodes(
        self, size: int, spares: int, check_seconds: float | None, **options: Any
    ) -> list[Node]:
        """Return `size` servers, of which the last `spares` are not in the chain, and a master.

        The master's failure detection has a period of `check_seconds`, or is off if that is None.
        """
        names = server_names(size)
        members = names[: max(1, size - spares)]
        return [
            *(self.server.make(name, first_chain(*members), **options) for name in names),
            self.master.make("master", members, names[len(members) :], check_seconds=check_seconds),
        ]

    def searched(
        self,
        size: int,
        *others: Script | Node,
        network: Delivery,
        faults: Faults | None = None,
        pings: bool = False,
    ) -> World:
        """Return a world of `size` servers, a master and `others`, for an untimed search.

        It has no clock, and therefore no leases. With `pings`, the master detects failures itself.
        """
        check_seconds = self.master.option("check_seconds", 1.0) if pings else None
        reads = self.server.option("reads", "any")
        nodes = self.nodes(
            size, 0, check_seconds, reads=reads, machine=KeyedText(), has_leases=False
        )
        allows = self.server.env.waivers
        return World.of(*nodes, *others, faults=faults, network=network, allows=allows)

    def reconfigured(self, size: int, faults: Faults, network: Delivery, *clients: Script) -> World:
        """Return a world of a chain whose master can remove any server, and append it again."""
        reporter = FailureReporter("reporter", server_names(size))
        return self.searched(size, *clients, reporter, network=network, faults=faults, pings=True)

    def with_failures(self, size: int, faults: Faults, network: Delivery, reads: bool) -> World:
        """Return a world whose master can remove any of `size` servers, each with a writing client.

        If `reads` is true, each server also has a reading client.
        """
        names = server_names(size)
        clients = [
            client(f"w{at}", (name, f"x{at}"), (name, f"{'y*'[at % 2]}{at}"))
            for at, name in enumerate(names, 1)
        ]
        if reads:
            clients += [client(f"r{at}", *[(name, "x?")] * 2) for at, name in enumerate(names, 1)]
        return self.reconfigured(size, faults, network, *clients)

    def with_counters(self, timing: TimeScale, size: int, spares: int = 0, **options: Any) -> World:
        """Return a world to simulate: a chain, and clients that increment and read counters.

        The last `spares` of the `size` servers start outside the chain.
        """
        nodes = self.nodes(size, spares, timing.check_seconds, machine=Counters(), **options)
        return timing.with_counters((Update, Query), server_names(size), *nodes)

    def with_text(self, timing: TimeScale, size: int, idle: Any, **options: Any) -> World:
        """Return a world to simulate: a chain, and clients that append to and read a text."""
        options |= {"machine": leader_churn.Text(), "resend_seconds": timing.resend_seconds}
        nodes = self.nodes(size, 0, timing.check_seconds, **options)
        if options["reads"] == "any":
            nodes += silenced(idle, [VersionProber("prober", server_names(size))])
        read = Query(leader_churn.READ)
        return leader_churn.with_clients(server_names(size), *nodes, read=read, idle=idle)
