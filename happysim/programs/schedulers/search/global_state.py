"""The global state of all programs in a search, as plain data.

Callbacks take no time. While a program has ready callbacks, only events for that program at this
instant are enabled; events for others could just as well come afterwards. Timers with the same
deadline interleave freely, and the `overlaps` option bounds how many other events may arrive while
callbacks are ready.
"""

from __future__ import annotations

from typing import NamedTuple

from happysim.programs.packets import Packet
from happysim.programs.schedulers.search.daemon_phase import DaemonPhase
from happysim.programs.schedulers.search.option import Option
from happysim.programs.schedulers.search.timeline import NOW, PlainTimeline, Timeline
from happysim.programs.states.local_state import LocalState


class Burst(NamedTuple):
    """Counts the events that have arrived since all programs were last idle.

    `overlaps` is how many came while callbacks were ready. If `is_stepwise`, each iteration of the
    event loop is a step of its own.
    """

    has_arrival: bool = False
    overlaps: float = 0
    is_stepwise: bool = False


class LastState(str):
    """An entry of `GlobalState.spent`: the program at `place` was `local` before it raised."""

    place: int
    local: LocalState

    @classmethod
    def of(cls, place: int, local: LocalState) -> LastState:
        made = cls(f"raised {place} {local.name}")
        made.place, made.local = place, local
        return made


class GlobalState(NamedTuple):
    """The state of all programs, their pending events, and the injected faults.

    `timeline` must not be changed. `spent` has an entry, such as "crashes", for each injected
    fault. During a partition, `side` has the programs on one side, and `held` the packets that wait
    for it to heal.
    """

    programs: tuple[LocalState, ...]
    timeline: PlainTimeline = Timeline(NOW)
    spent: tuple[str, ...] = ()
    side: tuple[str, ...] = ()
    held: tuple[Packet, ...] = ()
    is_over: bool = False
    burst: Burst = Burst()
    # The number of random draws of each program, modulo a period; see `Picks`.
    drawn: tuple[int, ...] = ()
    # The programs that have yet to start, each with whether it starts after a crash.
    unstarted: tuple[tuple[str, bool], ...] = ()
    daemons: DaemonPhase = DaemonPhase()

    @property
    def shown(self) -> tuple[LocalState, ...]:
        """The programs as properties see them, which differs only with `AfterRaise.FREEZE`."""
        shown = self.programs
        for entry in self.spent:
            if type(entry) is LastState and not shown[entry.place].is_up:
                shown = (*shown[: entry.place], entry.local, *shown[entry.place + 1 :])
        return shown


class Visited(NamedTuple):
    """A visited global state, with its fingerprint `name` and its enabled choices by text.

    The last `faults` of the `options` are faults. `wait` is the number of seconds until the first
    option may happen.
    """

    name: str
    state: GlobalState
    options: dict[str, Option]
    faults: int
    wait: float
