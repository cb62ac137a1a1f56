"""Multi-leader replication: two leaders accept conflicting writes, and both survive as siblings.

Change `Siblings` to `LastWriterWins` to see one of the writes get lost.
"""

import sys
from collections.abc import Generator
from typing import Any

from happysim import Partition, Script, Simulation, World, always, at, call
from happysim.protocols.multi_leader import MultiLeaderNode, Put, Record, Siblings

WRITES = {"east": "apple", "west": "bread"}


def client(leader: str) -> Generator[Any, Any, None]:
    yield call(leader, Put("cart", WRITES[leader]))


def cluster() -> World:
    leaders = [MultiLeaderNode(name, resolver=Siblings()) for name in WRITES]
    return World.of(*leaders, *(Script(f"{name}-client", client, name) for name in WRITES))


def cart(leader: MultiLeaderNode) -> list[str]:
    return sorted(version.value for version in leader.records.get("cart", Record()).versions)


@always(cluster)
def no_acknowledged_write_is_lost(world: World) -> bool | str:
    for leader in world.nodes(MultiLeaderNode):
        is_acknowledged = any(each.done for each in world.history.of(f"{leader.name}-client"))
        if is_acknowledged and WRITES[leader.name] not in cart(leader):
            return f"{leader.name} acknowledged {WRITES[leader.name]}, but has {cart(leader)}"
    return True


def advance(run: Simulation, seconds: float) -> list[list[str]]:
    """Advance virtual time, then print and return each leader's versions of the cart."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    leaders = run.world.nodes(MultiLeaderNode)
    print(f"{run.seconds} s:", ", ".join(f"{each.name} has {cart(each)}" for each in leaders))
    return [cart(leader) for leader in leaders]


def main() -> None:
    print("fault: the leaders are partitioned, and a client writes the same key at each")
    faults = [at(0, Partition(["east"], ["west"]), lasting=3)]
    run = Simulation(cluster(), seed=1, properties=[no_acknowledged_write_is_lost], faults=faults)
    advance(run, 3)

    print("the partition heals, and anti-entropy finds the difference")
    if advance(run, 3) != [["apple", "bread"]] * 2:
        sys.exit("the leaders did not converge")
    print("ok: both leaders have both writes")


if __name__ == "__main__":
    main()
