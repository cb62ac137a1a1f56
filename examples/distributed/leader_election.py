"""Leader election: the leader crashes and returns, under the bully, ring and voting algorithms."""

import sys

from happysim import LeaderElection, Simulation, World, always
from happysim.protocols.election import BullyStrategy, RandomizedStrategy, RingStrategy, Strategy

STRATEGIES: list[Strategy] = [BullyStrategy(), RingStrategy(), RandomizedStrategy()]


def group(strategy: Strategy = STRATEGIES[0]) -> World:
    return World.of(*(LeaderElection(f"n{number}", strategy) for number in range(1, 6)))


@always(group)
def one_leader_per_term(world: World) -> bool | str:
    terms = [node.current_term for node in world.nodes(LeaderElection) if node.is_leader]
    return len(terms) == len(set(terms)) or f"two leaders share a term: {terms}"


def advance(run: Simulation, seconds: float) -> str:
    """Advance virtual time, then print and return the leader that all running members follow."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    members = [node for node in run.world.nodes(LeaderElection) if node.is_up]
    leaders = [node for node in members if node.is_leader]
    if len(leaders) != 1 or any(node.current_leader != leaders[0].name for node in members):
        sys.exit(f"the members do not agree on a running leader at {run.seconds} s")
    print(f"  {run.seconds} s: {leaders[0].name} leads in term {leaders[0].current_term}")
    return leaders[0].name


def main() -> None:
    for strategy in STRATEGIES:
        print(type(strategy).__name__)
        run = Simulation(group(strategy), seed=1, properties=[one_leader_per_term])
        leader = advance(run, 2)

        print(f"  fault: {leader} crashes")
        run.crash(leader)
        advance(run, 2)

        # Only under the bully algorithm does the returning member take over again.
        print(f"  {leader} restarts")
        run.restart(leader)
        advance(run, 2)
    print("ok: each algorithm replaced the leader, and no term had two leaders")


if __name__ == "__main__":
    main()
