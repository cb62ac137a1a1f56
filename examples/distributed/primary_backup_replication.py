"""Primary-backup replication: the primary is cut off, and no acknowledged write is lost.

Change `Mode.SYNC` to `Mode.ASYNC` to see the failover lose one.
"""

import sys
from collections.abc import Generator
from typing import Any

from happysim import ClusterClient, Script, Simulation, World, linearizable, sleep
from happysim.faults import Partition, at
from happysim.objects import Get, KeyValue, Put
from happysim.protocols.primary_backup import Mode, PrimaryBackupServer, ViewService, first_view

NAMES = ("n1", "n2", "n3")


def writer() -> Generator[Any, Any, None]:
    servers = ClusterClient(NAMES)  # finds the primary, and retries after a timeout
    yield from servers.ask(Put("x", 1))
    yield sleep(1.5)
    yield from servers.ask(Put("x", 2))


def reader() -> Generator[Any, Any, None]:
    yield sleep(9)
    yield from ClusterClient(["n2", "n3"]).ask(Get("x"))


def cluster() -> World:
    view = first_view(*NAMES)
    servers = [PrimaryBackupServer(name, view, Mode.SYNC, machine=KeyValue()) for name in NAMES]
    clients = Script("writer", writer), Script("reader", reader)
    return World.of(*servers, ViewService("views", NAMES), *clients)


def advance(run: Simulation, seconds: float) -> None:
    """Advance virtual time, and print the current view and each server's data."""
    run.run(seconds)
    run.finish()  # checks linearizability, which is a property of the whole history
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    data = [f"{node.name}={dict(node.state)}" for node in run.world.nodes(PrimaryBackupServer)]
    print(f"{run.seconds} s: the primary is {run.world['views'].view.primary};", ", ".join(data))


def main() -> None:
    # The clients can still reach n1, and n1 does not know that it is being replaced.
    faults = [at(1, Partition(["n1"], ["n2", "n3", "views"]), lasting=9)]
    properties = [linearizable(cluster, KeyValue())]
    run = Simulation(cluster(), seed=1, properties=properties, faults=faults)
    advance(run, 1)

    print("fault: n1 is partitioned from its backups and the view service")
    advance(run, 1)
    advance(run, 8)

    print("the partition heals")
    advance(run, 5)

    read = run.world.history.of("reader")[-1].result
    if read != 2:
        sys.exit(f"the reader got {read!r} instead of the last write")
    print("ok: the reader got x=2 from the new primary, and the history is linearizable")


if __name__ == "__main__":
    main()
