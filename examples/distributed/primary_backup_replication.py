"""Primary-backup replication: the primary is cut off, and no acknowledged write is lost.

Change `Mode.SYNC` to `Mode.ASYNC` to see the failover lose one.
"""

import sys
from collections.abc import Generator
from typing import Any

from happysim import ClusterClient, Partition, Script, Simulation, World, always, at, sleep
from happysim.objects import KeyValue, Put
from happysim.protocols.primary_backup import Mode, PrimaryBackupServer, ViewService, first_view

NAMES = ("n1", "n2", "n3")


def client() -> Generator[Any, Any, None]:
    servers = ClusterClient(NAMES)  # finds the primary, and retries after a timeout
    yield from servers.ask(Put("x", 1))
    yield sleep(1.5)
    yield from servers.ask(Put("x", 2))


def cluster() -> World:
    view = first_view(*NAMES)
    servers = [PrimaryBackupServer(name, view, Mode.SYNC, machine=KeyValue()) for name in NAMES]
    return World.of(*servers, ViewService("views", NAMES), Script("client", client))


@always(cluster)
def primary_has_acknowledged_writes(world: World) -> bool | str:
    primary = world[world["views"].view.primary]
    for call in world.history.completed:
        value = call.operation.command.value
        if call.result is None and dict(primary.state).get("x", 0) < value:  # None: success
            return f"x={value} was acknowledged, but the primary {primary.name} lacks it"
    return True


def advance(run: Simulation, seconds: float) -> None:
    """Advance virtual time, and print the current view and each server's data."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    data = [f"{node.name}={dict(node.state)}" for node in run.world.nodes(PrimaryBackupServer)]
    print(f"{run.seconds} s: the primary is {run.world['views'].view.primary};", ", ".join(data))


def main() -> None:
    # The client can still reach n1, and n1 does not know that it is being replaced.
    faults = [at(1, Partition(["n1"], ["n2", "n3", "views"]), lasting=9)]
    run = Simulation(cluster(), seed=1, properties=[primary_has_acknowledged_writes], faults=faults)
    advance(run, 1)

    print("fault: n1 is partitioned from its backups and the view service")
    advance(run, 1)
    advance(run, 8)

    print("the partition heals")
    advance(run, 5)

    if any(dict(node.state) != {"x": 2} for node in run.world.nodes(PrimaryBackupServer)):
        sys.exit("the last write did not reach every server")
    print("ok: the client retried x=2 at the new primary, and no acknowledged write was lost")


if __name__ == "__main__":
    main()
