"""Flexible Paxos: with quorums of 4 to elect and 2 to commit, 2 of 5 servers keep committing."""

import sys
from collections.abc import Generator
from itertools import combinations
from typing import Any

from happysim import ClusterClient, FlexiblePaxosNode, Script, Simulation, World, always, sleep

NAMES = ["n1", "n2", "n3", "n4", "n5"]
COMMANDS = ("a", "b", "c", "d", "e", "f")


def client() -> Generator[Any, Any, None]:
    servers = ClusterClient(NAMES)
    for command in COMMANDS:
        yield from servers.ask(command)
        yield sleep(0.5)


def cluster() -> World:
    # Safety only needs each phase 1 quorum to intersect each phase 2 quorum: 4 + 2 > 5.
    servers = [FlexiblePaxosNode(name, phase_1=4, phase_2=2) for name in NAMES]
    return World.of(*servers, Script("client", client))


@always(cluster)
def logs_agree(world: World) -> bool | str:
    for one, other in combinations(world.nodes(FlexiblePaxosNode), 2):
        if any(a != b for a, b in zip(one.state or (), other.state or (), strict=False)):
            return f"{one.name} applied {one.state}, but {other.name} applied {other.state}"
    return True


def advance(run: Simulation, seconds: float) -> tuple[str, tuple[str, ...]]:
    """Advance virtual time, then print and return the leader and its log."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    nodes = [node for node in run.world.nodes(FlexiblePaxosNode) if node.is_up]
    leader = next(node for node in nodes if node.is_leader)
    print(f"{run.seconds} s: {len(nodes)} up; {leader.name} leads, log={''.join(leader.state)}")
    return leader.name, leader.state


def main() -> None:
    run = Simulation(cluster(), seed=1, properties=[logs_agree])
    leader, before = advance(run, 1)

    majority = [name for name in NAMES if name != leader][:3]
    print(f"fault: {', '.join(majority)} crash, which would stop majority quorums")
    for name in majority:
        run.crash(name)
    if advance(run, 1)[1] == before:
        sys.exit("nothing was committed while the majority was down")

    print(f"fault: the leader {leader} crashes, and the other three restart")
    run.crash(leader)
    for name in majority:
        run.restart(name)
    if advance(run, 5)[1] != COMMANDS:
        sys.exit("a command was lost, repeated or reordered")
    print("ok: the new leader kept the commands that only two servers had accepted")


if __name__ == "__main__":
    main()
