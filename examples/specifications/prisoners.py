"""Prisoners visit a room with two switches, and one must learn that all have been there.

After Prisoners in tlaplus/Examples, by Leslie Lamport. A visitor must flip exactly one switch. One
switch carries signals to the prisoner who counts. Each of the others signals twice, because that
switch may be up from the start.
"""

from itertools import product

from happysim import Host, Node, World, action, always, eventually

OTHERS = range(3)


class Room(Node):
    signal: bool
    spare: bool
    signalled: list[int] = [0] * len(OTHERS)
    count: int = 0

    @action(over=OTHERS)
    def visit(self, host: Host, prisoner: int) -> None:
        if self.signal or self.signalled[prisoner] == 2:
            self.spare = not self.spare
        else:
            self.signal = True
            self.signalled[prisoner] += 1

    @action
    def counter_visits(self, host: Host) -> None:
        if self.signal:
            self.signal = False
            self.count += 1
        else:
            self.spare = not self.spare


def room() -> dict[str, World]:
    starts = product([False, True], repeat=2)
    return {f"{signal} {spare}": World.of(Room("room", signal, spare)) for signal, spare in starts}


@eventually(room)
def the_counter_announces(world: World) -> bool:
    return world["room"].count == 2 * len(OTHERS)


@always(room)
def the_announcement_is_right(world: World) -> bool:
    return not the_counter_announces(world) or all(world["room"].signalled)
