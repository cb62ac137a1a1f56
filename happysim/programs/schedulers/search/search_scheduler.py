"""The `Scheduler` of a search: answers a running program from the global state, and branches."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from itertools import count
from typing import Any, TypeVar

from happysim.model.note import assumption, sampled
from happysim.model.program_runs import PickKind
from happysim.programs.config import US_PER_S, seconds
from happysim.programs.net import os_rules
from happysim.programs.packets import End, Packet, Port
from happysim.programs.scheduler import PACES, Scheduler
from happysim.programs.schedulers.search.global_state import GlobalState
from happysim.programs.schedulers.search.picks import Picks
from happysim.programs.schedulers.search.timeline import EPOCH, Event
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.threads.switching import NEXT_LINE, PREEMPTED

_T = TypeVar("_T")
# The prefix of the text for the earliest clock reading, which is the default one.
EARLY = "early, at "
# The time assumed to have passed if a clock is read after a fault of unbounded length.
_LONG_US = 3600 * US_PER_S
_PICK_KINDS: dict[tuple[Any, ...], PickKind] = {
    PACES: PickKind.OVERLAP,
    (NEXT_LINE, PREEMPTED): PickKind.PREEMPTION,
}


class SearchScheduler(Scheduler):
    """A mutable copy of a global state during one step. `Transition` adds the events.

    `records` collects the entries that the step adds to the client history. It `is_open` if a
    program has read the time or sent a message to a node, so that the state alone does not say what
    follows.
    """

    is_open = False

    def __init__(
        self, caches: Mapping[str, TransitionCache], state: GlobalState, picks: Picks
    ) -> None:
        self.caches, self.picks = caches, picks
        picks.drawn = state.drawn or (0,) * len(caches)
        self.programs = dict(zip(caches, state.programs))  # noqa: B905 - `strict` is slow
        self.timeline, self.unstarted = state.timeline.copy(), state.unstarted
        self.spent, self.side, self.held = list(state.spent), state.side, list(state.held)
        self.is_over, self.burst, self.daemons = False, state.burst, state.daemons
        self._before = state
        self.records: list[tuple[str, str, Any]] = []
        # The program that takes the step, and the connections that it has opened in this step.
        self._config = next(iter(caches.values())).config
        self._opened: list[End] = []

    def _add(self, event: Event, least: float, most: float) -> int:
        return self.timeline.add(event, least, most)

    def _packets(self) -> list[Packet]:
        return [each.packet for each in self.timeline.events if each.packet] + self.held

    # -- choices ---------------------------------------------------------------------------------

    def _pick(self, by_text: dict[str, Any]) -> Any:
        return by_text[self.choose(list(by_text))]

    def _has(self, budget: str) -> bool:
        return bool(self.spent.count(budget) < getattr(self._config.faults, budget))

    def _inject(self, budget: str, without: str, text: str) -> bool:
        """Choose whether to inject a fault now, if the budget named `budget` has any left.

        Return whether it is injected. `text` names the branch with the fault in traces, and
        `without` names the other.
        """
        happens = self._has(budget) and self.picks.choose((without, text), PickKind.FAULT) == text
        if happens:
            self.spent.append(budget)
        return bool(happens)

    # -- Scheduler -------------------------------------------------------------------------------

    def choose(self, options: Sequence[_T]) -> _T:
        if self.picks.journal is None:
            return self.picks.choose(options)
        return self.picks.choose(options, _PICK_KINDS.get(tuple(options), PickKind.OTHER))

    def is_disk_full(self) -> bool:
        return self._inject("fills", "the disk has room", "the disk is full")

    def sample(self, outcomes: int) -> int:
        number = self.picks.draw(outcomes, most := self._config.branches_max)
        if self.picks.has_too_many:
            what = f"draws more than {most:,} combinations of values in one step"
            self._config.notes.gaps.add(sampled(f"program {self._config.name} {what}"))
        return number

    def seed(self) -> int:
        return self.picks.seed()

    def boots(self) -> int:
        return self.spent.count(f"boots {self._config.name}")

    def clock(self, is_exact: bool) -> int:
        """Return the earliest possible time. If `is_exact`, also branch on the latest one."""
        self.is_open |= self._config.server is None
        now, latest = self._elapsed()
        if is_exact and now != latest:
            kind = "program" if self._config.server is None else "server"
            self._config.notes.assumptions.add(
                assumption(
                    f"clock reads of {kind} {self._config.name} returned the earliest or the "
                    "latest possible time; times in between were not tried",
                    "earliest or latest clock readings",
                )
            )
            return self._pick_time(now, latest)
        return now

    def _epoch(self) -> int:
        events = self.timeline.events
        return events.index(EPOCH) if EPOCH in events else self._add(EPOCH, 0, 0)

    def _elapsed(self) -> tuple[int, int]:
        """Return the earliest and the latest time that the clocks may show."""
        timeline, at = self.timeline, self._epoch()
        now, latest = int(-timeline.bound(at, 0)), timeline.bound(0, at)
        return now, now + _LONG_US if latest == math.inf else int(latest)

    def _pick_time(self, early: int, late: int, *between: int) -> int:
        """Choose the current time among `early`, `between` and `late` (µs); set and return it."""
        times = {EARLY + seconds(early): early}
        times |= {f"{seconds(each - early)} after the earliest time": each for each in between}
        times[f"late, at {seconds(late)}"] = late
        now, at = times[self.picks.choose(list(times), PickKind.CLOCK)], self._epoch()
        self.timeline.limit(0, at, now)
        self.timeline.limit(at, 0, -now)
        return now

    def port_owner(self, is_datagram: bool, port: Port) -> str:
        owners = os_rules.owners_of((name, each.ports) for name, each in self.programs.items())
        return os_rules.port_owner(owners, is_datagram, port)

    def connection_number(self, server: str, port: Port) -> int:
        """Return the smallest free connection number, so that equivalent states are merged."""
        client = self._config.name
        ends = [*self.programs[client].ends, *self.programs[server].ends, *self._opened]
        ends += [each.end for each in self._packets()]
        taken = {each.number for each in ends if each[:3] == (client, server, port)}
        number = next(each for each in count() if each not in taken)
        self._opened.append(End(client, server, port, number, serves=False))
        if self.picks.journal is not None:
            self.picks.journal.dialled(self._opened[-1])
        return number

    def is_window_full(self, end: End, room: int) -> bool:
        unread = self.programs[end.owner].ends.get(end, 0)
        return unread + sum(len(each.data) for each in self._packets() if each.end == end) > room
