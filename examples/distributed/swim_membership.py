"""SWIM membership: indirect probes route around a broken link, and gossip spreads a crash."""

import sys

from happysim import MembershipProtocol, Simulation, World, always
from happysim.faults import Partition

NAMES = ["m1", "m2", "m3", "m4", "m5"]


def group() -> World:
    # If a ping is not acknowledged, a member asks `delegates` others to ping the target for it.
    return World.of(*(MembershipProtocol(name, delegates=3) for name in NAMES))


@always(group)
def no_live_member_is_suspected(world: World) -> bool | str:
    for member in world.nodes(MembershipProtocol):
        for name in member.suspected_members + member.dead_members:
            if world[name].is_up:
                return f"{member.name} suspects {name}, which is running"
    return True


def advance(run: Simulation, seconds: float) -> list[tuple[str, ...]]:
    """Advance virtual time, print each running member's view, and return their lists of dead."""
    run.run(seconds)
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    members = [member for member in run.world.nodes(MembershipProtocol) if member.is_up]
    for member in members:
        suspected, dead = list(member.suspected_members), list(member.dead_members)
        print(f"{run.seconds} s: {member.name} suspects {suspected}, dead {dead}")
    return [member.dead_members for member in members]


def main() -> None:
    run = Simulation(group(), seed=1, properties=[no_live_member_is_suspected])

    print("fault: the link between m1 and m2 fails")
    Partition(["m1"], ["m2"]).begin(run)
    advance(run, 10)

    print("fault: m5 crashes")
    run.crash("m5")
    advance(run, 4)
    dead = advance(run, 16)

    if set(dead) != {("m5",)}:
        sys.exit("not every member has declared m5 dead")
    print("ok: every member declared m5 dead, and no live member was ever suspected")


if __name__ == "__main__":
    main()
