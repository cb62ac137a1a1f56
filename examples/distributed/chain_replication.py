"""Chain replication: the middle server crashes during a write, and the chain closes the gap."""

import sys
from collections.abc import Generator
from typing import Any

from happysim import ClusterClient, Script, Simulation, World, always
from happysim.objects import Get, KeyValue, Put
from happysim.protocols.chain import ChainMaster, ChainServer, first_chain

NAMES = ("head", "middle", "tail")


def client() -> Generator[Any, Any, None]:
    servers = ClusterClient(NAMES)  # writes enter at the head, and the tail answers
    for value in (1, 2):
        yield from servers.ask(Put("x", value))
    yield from servers.ask(Get("x"))


def cluster() -> World:
    chain = first_chain(*NAMES)
    servers = [ChainServer(name, chain, machine=KeyValue(), has_leases=True) for name in NAMES]
    master = ChainMaster("master", NAMES, check_seconds=1.0)  # removes unresponsive servers
    return World.of(*servers, master, Script("client", client))


@always(cluster)
def acknowledged_writes_are_everywhere(world: World) -> bool | str:
    commands = [call.operation.command for call in world.history.completed if call.result is None]
    newest = max((each.value for each in commands if isinstance(each, Put)), default=0)
    for server in world.nodes(ChainServer):
        if server.is_up and server.may_answer and dict(server.state).get("x", 0) < newest:
            return f"x={newest} was acknowledged, but {server.name} lacks it"
    return True


def advance(run: Simulation, seconds: float) -> None:
    """Advance virtual time, and print the chain with each server's data."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    chain = [f"{name} {dict(run.world[name].state)}" for name in run.world["master"].chain.servers]
    print(f"{run.world.now_seconds:.1f} s:", " -> ".join(chain))


def main() -> None:
    run = Simulation(cluster(), seed=1, properties=[acknowledged_writes_are_everywhere])
    run.run_until(lambda world: dict(world["head"].state) == {"x": 2}, within=5)
    advance(run, 0)

    print("fault: middle crashes while the write x=2 is on its way to it")
    run.crash("middle")
    advance(run, 5)

    print("middle restarts, and rejoins at the end of the chain")
    run.restart("middle")
    advance(run, 5)

    read = run.world.history.of("client")[-1].result
    if read != 2 or any(dict(node.state) != {"x": 2} for node in run.world.nodes(ChainServer)):
        sys.exit("the interrupted write was lost")
    print("ok: the client read x=2, and no write was acknowledged before the whole chain had it")


if __name__ == "__main__":
    main()
