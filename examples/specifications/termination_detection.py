"""Dijkstra's termination detection on a ring (EWD 840).

After EWD840 and SyncTerminationDetection in tlaplus/Examples (ewd840), by Stephan Merz. A token
goes round from the last machine to machine 0. A machine that wakes one which the token may have
passed becomes tainted, and taints the token.
"""

from itertools import permutations, product

from happysim import Host, Node, World, action, always, leads_to, unfair
from happysim.specifications import refines

SIZE = 3
MACHINES = range(SIZE)
FLAGS = [[*each] for each in product([False, True], repeat=SIZE)]


class Detector(Node):
    """Termination may be announced only after it has happened."""

    active: list[bool]
    is_announced: bool = False

    @action(over=MACHINES, when=lambda self, i: self.active[i])
    def stop(self, host: Host, i: int) -> None:
        self.active[i] = False
        self.is_announced = host.choose([self.is_announced, not any(self.active)])

    @action(over=MACHINES, when=lambda self: any(self.active))
    def wake(self, host: Host, i: int) -> None:
        self.active[i] = True

    @action(when=lambda self: not any(self.active))
    def announce(self, host: Host) -> None:
        self.is_announced = True


def detector() -> dict[str, World]:
    starts = [Detector("d", flags) for flags in FLAGS] + [Detector("d", [False] * SIZE, True)]
    return {str(each): World.of(each) for each in starts}


class Ring(Node):
    active: list[bool]
    tainted: list[bool]
    token_at: int
    token_tainted: bool = True

    def token_can_move(self) -> bool:
        at = self.token_at
        return self.token_tainted or self.tainted[at] or (at > 0 and not self.active[at])

    @action(when=token_can_move)
    def move_token(self, host: Host) -> None:
        at = self.token_at
        self.token_tainted = at > 0 and (self.token_tainted or self.tainted[at])
        self.tainted[at] = False
        self.token_at = (at - 1) % SIZE

    @action(over=permutations(MACHINES, 2), when=lambda self, i, j: self.active[i])
    def wake(self, host: Host, i: int, j: int) -> None:
        self.active[j] = True
        self.tainted[i] |= j > i

    @action(over=MACHINES, when=lambda self, i: self.active[i])
    def stop(self, host: Host, i: int) -> None:
        self.active[i] = False


def ring() -> dict[str, World]:
    starts = product(FLAGS, FLAGS, MACHINES)
    return {str(each): World.of(Ring("ring", [*each[0]], [*each[1]], each[2])) for each in starts}


def is_detected(world: World) -> bool:
    ring = world["ring"]
    return not (ring.token_at or ring.token_tainted or ring.tainted[0] or ring.active[0])


def has_terminated(world: World) -> bool:
    return not any(world["ring"].active)


@always(ring)
def no_false_alarm(world: World) -> bool:
    return has_terminated(world) or not is_detected(world)


@leads_to(ring, when=has_terminated, fair=unfair("wake", "stop"))
def termination_is_detected(world: World) -> bool:
    return is_detected(world)


@refines(ring, detector)
def is_a_detector(world: World) -> Detector:
    return Detector("d", world["ring"].active, is_detected(world))
