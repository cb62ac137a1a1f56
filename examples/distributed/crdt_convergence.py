"""CRDTs: two replicas update a counter and a set during a partition, and converge afterwards."""

import sys
from collections.abc import Generator
from typing import Any

from happysim import Partition, Script, Simulation, World, at, call, sleep, step_always
from happysim.protocols.crdt import Add, CRDTStore, Increment, Remove


def ann() -> Generator[Any, Any, None]:
    yield call("paris", Add("cart", "tea"))
    yield sleep(3)
    yield call("paris", Increment("likes", 2))
    yield call("paris", Add("cart", "tea"))  # concurrent with Bob's remove: the add wins


def bob() -> Generator[Any, Any, None]:
    yield sleep(3)
    yield call("tokyo", Increment("likes", 3))
    yield call("tokyo", Remove("cart", "tea"))
    yield call("tokyo", Add("cart", "cup"))


def replicas() -> World:
    return World.of(CRDTStore("paris"), CRDTStore("tokyo"), Script("ann", ann), Script("bob", bob))


@step_always(replicas)
def likes_never_decrease(before: World, after: World) -> bool | str:
    for old, new in zip(before.nodes(CRDTStore), after.nodes(CRDTStore), strict=True):
        if new.value("counter", "likes") < old.value("counter", "likes"):
            return f"{new.name} lost an increment"
    return True


def advance(run: Simulation, seconds: float) -> list[tuple[int, list[str]]]:
    """Advance virtual time, then print and return the likes and the cart of each replica."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    values: list[tuple[int, list[str]]] = []
    for store in run.world.nodes(CRDTStore):
        likes, cart = store.value("counter", "likes"), sorted(store.value("set", "cart"))
        print(f"{run.seconds} s: {store.name} has likes={likes}, cart={cart}")
        values.append((likes, cart))
    return values


def main() -> None:
    faults = [at(2, Partition(["paris"], ["tokyo"]), lasting=4)]
    run = Simulation(replicas(), seed=1, properties=[likes_never_decrease], faults=faults)
    advance(run, 2)

    print("fault: the replicas are partitioned, and both keep accepting updates")
    advance(run, 4)

    print("the partition heals")
    if advance(run, 4) != [(5, ["cup", "tea"])] * 2:
        sys.exit("the replicas did not converge to the merge of all updates")
    print("ok: the replicas converged, and no update was lost")


if __name__ == "__main__":
    main()
