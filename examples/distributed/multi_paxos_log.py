"""Multi-Paxos: the leader crashes while a client appends to the log, and no command is lost."""

import sys
from collections.abc import Generator
from itertools import combinations
from typing import Any

from happysim import ClusterClient, MultiPaxosNode, Script, Simulation, World, always, sleep

NAMES = ["n1", "n2", "n3"]
COMMANDS = ("a", "b", "c", "d", "e", "f")


def client() -> Generator[Any, Any, None]:
    servers = ClusterClient(NAMES)  # finds the leader, and retries after a timeout
    for command in COMMANDS:
        yield from servers.ask(command)
        yield sleep(0.5)


def cluster() -> World:
    # The default state machine is a journal: its state is the tuple of applied commands.
    return World.of(*(MultiPaxosNode(name) for name in NAMES), Script("client", client))


@always(cluster)
def logs_agree(world: World) -> bool | str:
    for one, other in combinations(world.nodes(MultiPaxosNode), 2):
        if any(a != b for a, b in zip(one.state or (), other.state or (), strict=False)):
            return f"{one.name} applied {one.state}, but {other.name} applied {other.state}"
    return True


def advance(run: Simulation, seconds: float) -> str:
    """Advance virtual time, print what each server has applied, and return the leader."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    nodes = [node for node in run.world.nodes(MultiPaxosNode) if node.is_up]
    leader = next(node.name for node in nodes if node.is_leader)
    logs = ", ".join(f"{node.name}={''.join(node.state)}" for node in nodes)
    print(f"{run.seconds} s: {leader} leads; {logs}")
    return leader


def main() -> None:
    run = Simulation(cluster(), seed=1, properties=[logs_agree])
    leader = advance(run, 1)

    print(f"fault: the leader {leader} crashes")
    run.crash(leader)
    advance(run, 2)

    print(f"{leader} restarts from its disk")
    run.restart(leader)
    advance(run, 4)

    if any(node.state != COMMANDS for node in run.world.nodes(MultiPaxosNode)):
        sys.exit("a command was lost, repeated or reordered")
    print("ok: every server applied each command once, in the same order")


if __name__ == "__main__":
    main()
