"""Raft leader election: cut the leader off, and the majority elects another in a later term."""

import sys

from happysim import Network, Partition, RaftNode, Simulation, World, always, datacenter_network

NAMES = ["n1", "n2", "n3", "n4", "n5"]


def cluster() -> World:
    network = Network(name="cluster", default=datacenter_network())
    return World.of(*(RaftNode(name) for name in NAMES), network=network)


@always(cluster)
def one_leader_per_term(world: World) -> bool | str:
    terms = [node.current_term for node in world.nodes(RaftNode) if node.is_leader]
    return len(terms) == len(set(terms)) or f"two leaders share a term: {terms}"


def advance(run: Simulation, seconds: float) -> list[str]:
    """Advance virtual time, print each server's role, and return the leaders."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    nodes = run.world.nodes(RaftNode)
    roles = [f"{node.name} {node.role.name.lower()} (term {node.current_term})" for node in nodes]
    print(f"{run.seconds} s:", ", ".join(roles))
    return [node.name for node in nodes if node.is_leader]


def main() -> None:
    # The invariant is checked after every step. The same seed gives the same run.
    run = Simulation(cluster(), seed=1, properties=[one_leader_per_term])
    (first,) = advance(run, 1)

    print(f"fault: the leader {first} is partitioned from the others")
    heal = Partition([first], [name for name in NAMES if name != first]).begin(run)
    advance(run, 2)

    print("the partition heals")
    heal()
    leaders = advance(run, 1)

    if len(leaders) != 1 or leaders == [first]:
        sys.exit(f"expected one new leader, found {leaders}")
    print(f"ok: {leaders[0]} replaced {first}, and no term had two leaders")


if __name__ == "__main__":
    main()
