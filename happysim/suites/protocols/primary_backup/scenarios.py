"""The clusters and workloads of the primary-backup suite."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from happysim.model.faults import Faults
from happysim.model.network import Delivery
from happysim.model.node import Node
from happysim.model.script import Script
from happysim.protocols.primary_backup import (
    ClientRequest,
    PrimaryBackupServer,
    ViewService,
    first_view,
)
from happysim.suites import leader_churn
from happysim.suites.clients import send_requests
from happysim.suites.counters import Counters
from happysim.suites.names import server_names
from happysim.suites.protocols.chain_and_primary_backup import KeyedText, TimeScale
from happysim.suites.protocols.class_under_test import ClassUnderTest
from happysim.worlds.world import World


def client(name: str, *plan: tuple[str, Any]) -> Script:
    """Return a client that makes one call after another. `plan` has (server, command) pairs."""
    return Script(name, send_requests, *((to, ClientRequest(command)) for to, command in plan))


@dataclass(frozen=True)
class PrimaryBackupScenarios:
    """Builds worlds of `server`s named `n1`, `n2`, ... and a view `service` named `views`."""

    server: ClassUnderTest[PrimaryBackupServer]
    service: ClassUnderTest[ViewService]

    def nodes(self, size: int, check_seconds: float | None, **options: Any) -> list[Node]:
        """Return `size` servers with `options`, and the view service.

        The service's failure detection has a period of `check_seconds`, or is off if that is None.
        """
        names = server_names(size)
        return [
            *(self.server.make(name, first_view(*names), **options) for name in names),
            self.service.make("views", names, check_seconds=check_seconds),
        ]

    def searched(
        self,
        size: int,
        *clients: Script,
        network: Delivery,
        faults: Faults | None = None,
        suspects: bool = False,
        **options: Any,
    ) -> World:
        """Return a world of `size` servers, a view service and `clients`, for an untimed search.

        If `suspects` is true, failure detection is on, so the service may remove any server.
        """
        check_seconds = self.service.option("check_seconds", 1.0) if suspects else None
        nodes = self.nodes(size, check_seconds, machine=KeyedText(), **options)
        allows = self.server.env.waivers
        return World.of(*nodes, *clients, faults=faults, network=network, allows=allows)

    def with_failovers(self, size: int, faults: Faults, network: Delivery, **options: Any) -> World:
        """Return a world to search, in which any of `size` servers may be removed from the view.

        Each server has two clients, which write and then read.
        """
        clients = [
            client(f"{who}{at}", (name, f"x{who}{at}"), (name, "x?"))
            for at, name in enumerate(server_names(size), 1)
            for who in "ab"
        ]
        return self.searched(
            size, *clients, network=network, faults=faults, suspects=True, **options
        )

    def with_counters(self, timing: TimeScale, size: int, **options: Any) -> World:
        """Return a world to simulate: servers, and clients that increment and read counters."""
        nodes = self.nodes(size, timing.check_seconds, machine=Counters(), **options)
        return timing.with_counters((ClientRequest, ClientRequest), server_names(size), *nodes)

    def with_text(self, timing: TimeScale, size: int, idle: Any, **options: Any) -> World:
        """Return a world to simulate: `size` servers, and clients that append words to a text."""
        options |= {"machine": leader_churn.Text(), "resend_seconds": timing.resend_seconds}
        nodes = self.nodes(size, timing.check_seconds, **options)
        return leader_churn.with_clients(server_names(size), *nodes, idle=idle)
