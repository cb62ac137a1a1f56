"""The global state of all programs in a search, as plain data, and its enabled events.

Callbacks take no time. While a program has ready callbacks, only events for that program at this
instant are enabled; events for others could just as well come afterwards. Timers with the same
deadline interleave freely, and other overlaps are bounded.
"""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

from happysim.programs.packets import DATAGRAM, Packet
from happysim.programs.schedulers.zone import Zone, may_be_first
from happysim.programs.states.local_state import Local


class Due(NamedTuple):
    """What is pending in a program, by its place there."""

    program: str
    place: int


# Among the times of a moment, these are of nothing that is to come: now, and when clocks showed 0.
NOW, EPOCH = "now", "epoch"
Timed = Due | Packet | str


class Burst(NamedTuple):
    """What has happened since all programs last rested: nothing but timers, or how much at once."""

    has_arrival: bool = False
    overlaps: float = 0
    is_stepwise: bool = False


class Moment(NamedTuple):
    """`timed` says what each time of the `zone` is of. A partition has a `side`, and `held`.

    `spent` names a budget once for each fault that it has paid for.
    """

    programs: tuple[Local, ...]
    timed: tuple[Timed, ...]
    zone: Zone
    spent: tuple[str, ...] = ()
    side: tuple[str, ...] = ()
    held: tuple[Packet, ...] = ()
    is_over: bool = False
    burst: Burst = Burst()
    # See `Picks`.
    drawn: int = 0


def coming(timed: tuple[Timed, ...] | list[Timed]) -> list[int]:
    """The places of what is still to happen."""
    return [at for at, each in enumerate(timed) if type(each) is not str]


@lru_cache(maxsize=1 << 13)
def next_of(timed: tuple[Timed, ...], zone: Zone, busy: str = "") -> tuple[int, ...]:
    """The places of what may happen next; where a program is busy, to that one and at once."""
    places, found = coming(timed), []
    others, ends = [0, *places] if busy else places, set()
    for at in places:
        each = timed[at]
        if type(each) is Packet:
            if each.end in ends:
                continue
            if each.kind != DATAGRAM:
                ends.add(each.end)
        if (not busy or owner(each) == busy) and may_be_first(zone, at, others):
            found.append(at)
    return tuple(found)


def owner(each: Timed) -> str:
    """The program that something is to happen to."""
    return each.end.owner if type(each) is Packet else each[0]
