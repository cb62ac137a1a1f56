"""The clients of the openings, and what a write and a read are for each kind of protocol."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from happysim.suites.implementations.clients import Client, Workload
from happysim.suites.suite import Check

# Two of each, so that one is free while the other waits for a server that is cut off.
WRITERS = "c1", "c2"
READERS = "c3", "c4"
# The most timeouts that a client sleeps before a call, which is longer than any opening.
_SLEEP_MAX = 100_000


def on_call(names: tuple[str, ...], workload: Callable[[str], Workload]) -> list[Client]:
    """Return clients with the `names`, which let a run decide the time and the server of a call."""
    return [
        Client(name, 0, workload, stays=True, chooses=True, pause=lambda *_: (0, _SLEEP_MAX))
        for name in names
    ]


@dataclass(frozen=True)
class Service:
    """How an opening uses the servers. The default is for an election, which has no clients.

    Attributes:
        writers: The clients that submit a command, propose a value, write, or acquire the lock.
        readers: The clients whose responses would show a lost write. They read, or acquire.
        has_written: Given a world, a writer and the server of its last call: whether that call is
            known to have succeeded.
        holds: Given a world and a client: whether its next call releases a lock.
        safety: The invariants for these clients, if they differ from those of other scenarios.
    """

    writers: list[Client] = field(default_factory=list)
    readers: list[Client] = field(default_factory=list)
    has_written: Callable[[Any, Client, str], bool] = lambda world, client, server: False
    holds: Callable[[Any, Client], bool] | None = None
    safety: Mapping[str, Check] | None = None

    @property
    def clients(self) -> list[Client]:
        """The writers and the readers."""
        return [*self.writers, *self.readers]
