"""Single-decree Paxos: two values are proposed across a partition, and only one is chosen."""

import sys

from happysim import Partition, PaxosNode, Simulation, World, always, at

MINORITY, MAJORITY = ["n1", "n2"], ["n3", "n4", "n5"]
PROPOSALS = {"n1": "red", "n5": "blue"}


def cluster() -> World:
    nodes = [PaxosNode(name, proposal=PROPOSALS.get(name)) for name in MINORITY + MAJORITY]
    return World.of(*nodes)


@always(cluster)
def agreement(world: World) -> bool | str:
    chosen = {node.chosen for node in world.nodes(PaxosNode) if node.chosen is not None}
    return len(chosen) <= 1 or f"two values were chosen: {sorted(chosen)}"


@always(cluster)
def validity(world: World) -> bool | str:
    allowed = [None, *PROPOSALS.values()]
    is_valid = all(node.chosen in allowed for node in world.nodes(PaxosNode))
    return is_valid or "a value was chosen that nobody proposed"


def advance(run: Simulation, seconds: float) -> list[str | None]:
    """Advance virtual time, then print and return the value that each node has learned."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    nodes = run.world.nodes(PaxosNode)
    print(f"{run.seconds} s:", ", ".join(f"{node.name}={node.chosen}" for node in nodes))
    return [node.chosen for node in nodes]


def main() -> None:
    print("n1 proposes red, and n5 proposes blue")
    print("fault: n1 and n2 are partitioned from the majority for 3 s")
    faults = [at(0, Partition(MINORITY, MAJORITY), lasting=3)]
    run = Simulation(cluster(), seed=1, properties=[agreement, validity], faults=faults)
    advance(run, 2)

    print("the partition heals")
    learned = advance(run, 8)

    if None in learned:
        sys.exit("a node has not learned the decision")
    print(f"ok: every node learned {learned[0]}, and no other value was ever chosen")


if __name__ == "__main__":
    main()
