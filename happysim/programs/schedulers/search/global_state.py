"""The global state of all programs in a search, as plain data.

Callbacks take no time. While a program has ready callbacks, only events for that program at this
instant are enabled; events for others could just as well come afterwards. Timers with the same
deadline interleave freely, and other overlaps are bounded.
"""

from __future__ import annotations

from typing import NamedTuple

from happysim.programs.packets import Packet
from happysim.programs.schedulers.search.timeline import NOW, PlainTimeline, Timeline
from happysim.programs.states.local_state import LocalState


class Burst(NamedTuple):
    """The events since all programs were last idle: whether data arrived, and the overlaps."""

    has_arrival: bool = False
    overlaps: float = 0
    is_stepwise: bool = False


class GlobalState(NamedTuple):
    """A global state. Its `timeline` must not be changed. A partition has a `side`, and `held`.

    `spent` names a budget once for each fault that was injected.
    """

    programs: tuple[LocalState, ...]
    timeline: PlainTimeline = Timeline(NOW)
    spent: tuple[str, ...] = ()
    side: tuple[str, ...] = ()
    held: tuple[Packet, ...] = ()
    is_over: bool = False
    burst: Burst = Burst()
    # See `Picks`.
    drawn: tuple[int, ...] = ()
    # The programs that have yet to start, each with whether it starts after a crash.
    unstarted: tuple[tuple[str, bool], ...] = ()
