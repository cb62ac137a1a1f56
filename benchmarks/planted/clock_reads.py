"""Two small bugs under a `Timing` whose properties read the time."""

from __future__ import annotations

from happysim import Faults, Host, Node, Timing, World, always, message, on

_CODE = 3, 6, 0, 8, 5, 2, 7, 4, 1


@message
class Digit:
    value: int


class Dial(Node):
    """Sends its `digits` once, as it starts."""

    digits: int = 1

    def on_start(self, host: Host) -> None:
        for value in range(self.digits):
            host.send("lock", Digit(value))


class Lock(Node):
    """Counts the digits that have come in the order of its code, or has -1 after a wrong one."""

    matched: int = 0

    @on(Digit)
    def enter(self, host: Host, sender: str, digit: Digit) -> None:
        is_next = self.matched >= 0 and _CODE[self.matched] == digit.value
        self.matched = self.matched + 1 if is_next else -1


def one_digit() -> World:
    timing = Timing(latency=(0, 2), loses=False)
    return World.of(Dial("dial"), Lock("lock"), timing=timing, faults=Faults(drops=1))


def all_digits() -> World:
    return World.of(Dial("dial", digits=len(_CODE)), Lock("lock"), timing=Timing(latency=(1, 2)))


@always(one_digit)
def heard_in_time(world: World) -> bool:
    return not 3 < world.now_seconds < 60 or world["lock"].matched != 0


@always(all_digits)
def never_opens(world: World) -> bool:
    return world.now_seconds > 60 or world["lock"].matched < len(_CODE)
