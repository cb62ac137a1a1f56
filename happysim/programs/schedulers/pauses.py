"""The fault `pauses`: a program, or one of its threads, stalls as in a long garbage collection.

A pause ends at any time between the first pending deadline and well after the last. It only moves
events in the zone, so it gives a program no new states. A request in flight stalls with its sender,
because the pause may have come just before it was sent.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from happysim.programs import packets
from happysim.programs.config import US_PER_S, Start, microseconds, seconds
from happysim.programs.packets import End, Packet
from happysim.programs.schedulers import zone
from happysim.programs.schedulers.global_state import EPOCH, NOW, Due, Moment, Timed, coming, owner
from happysim.programs.schedulers.search import ENDS, System
from happysim.programs.schedulers.transition import Change
from happysim.programs.states.instance import PACKET
from happysim.programs.states.local_state import Local

# The end of a pause is a datagram to this port, which no socket can have.
_RESUME = -2
# The longest pause if no deadline is known, although a clock was read.
_BLIND_US = 3600 * US_PER_S
_IS_OVERDUE, _IS_NOT_DUE = "past", "not past"


def _resume(name: str) -> Packet:
    return Packet(packets.DATAGRAM, End(name, name, _RESUME, 0, True))


def _is_resume(each: Any) -> bool:
    return type(each) is Packet and each.end.port == _RESUME


def _actor(each: Any, start: Start) -> str:
    """Return the program that stalls if the event `each` is late."""
    name = owner(each)
    return str(each.end.client) if type(each) is Packet and name in start.servers else name


class PausingChange(Change):
    """While a program is paused, none of its events is due before the end of the pause."""

    def pause(self, name: str, least: int, most: int) -> None:
        """Stall the program `name` for `least` to `most` microseconds."""
        self.spent.append("pauses")
        places = [at for at in coming(self.timed) if self._is_held(self.timed[at], name)]
        super()._add(_resume(name), least, most)
        end = len(self.timed) - 1
        for at in places:
            each = self.timed[at]
            if self._is_driver_timeout(each):
                self._move(at, at, most)
            elif self.zone[end][at] > 0 and self._is_overdue(at, end):
                self.zone = zone.as_first(self.zone, at, (end,))
                self._move(at, end)
            else:
                self.zone = zone.as_first(self.zone, end, (at,))

    def _is_overdue(self, at: int, end: int) -> bool:
        each = self.timed[at]
        if type(each) is not Due or self.zone[at][end] <= 0:
            return True
        text = self.programs[each.program].pending[each.place].text
        return bool(self._pick({f"{_IS_OVERDUE}: {text}": True, f"{_IS_NOT_DUE}: {text}": False}))

    def delay(self, at: int, least: int, most: int) -> None:
        """Stall the thread or task whose next event is at `at`."""
        self.spent.append("pauses")
        event: Any = self.timed[at]
        name = _actor(event, self._start)
        threads = self.programs[name].waits.threads
        super()._add(NOW, max(least, -self.zone[0][at]), max(most, self.zone[at][0]))
        end = len(self.timed) - 1
        self.zone = zone.as_first(self.zone, at, (end,))
        for other in coming(self.timed):
            each: Any = self.timed[other]
            if other == at or (type(event) is type(each) is Packet and each.end == event.end):
                self._move(other, end)
            elif type(each) is Due and each.program == name:
                is_own = type(event) is Due and threads[each.place] == threads[event.place]
                if is_own or (type(event) is Packet and self._is_driver_timeout(each)):
                    self._move(other, other, most)
        self._keep([*range(end)])

    def _is_held(self, each: Timed, name: str) -> bool:
        return _actor(each, self._start) == name and not _is_resume(each)

    def _is_driver_timeout(self, each: Timed) -> bool:
        """Such a timer starts only once the request is sent, so a pause does not use it up."""
        if type(each) is not Due or each.program in self._start.servers:
            return False
        return bool(self.programs[each.program].waits.of_driver[each.place])

    def _move(self, at: int, to: int, later: float = 0) -> None:
        """Let the event at `at` be due `later` microseconds after the time at `to`."""
        rows = [(*row, row[to] - later) for row in self.zone]
        self.zone = (*rows, (*[each + later for each in self.zone[to]], 0))
        last = len(self.timed)
        self.zone = zone.only(self.zone, (*range(at), last, *range(at + 1, last)))

    def is_paused(self, name: str) -> bool:
        return "pauses" in self.spent and _resume(name) in self.timed

    def _add(self, what: Timed, least: float, most: float) -> None:
        super()._add(what, least, most)
        if type(what) is not Packet or "pauses" not in self.spent:
            return
        last = len(self.timed) - 1
        if self.is_paused(name := _actor(what, self._start)):
            self._move(last, self.timed.index(_resume(name)), least)
        for at, each in enumerate(self.timed[:last]):
            # It must not overtake a stalled packet of its connection.
            if type(each) is Packet and each.end == what.end and self.zone[last][at] < 0:
                self._move(last, at)

    def _step(self, name: str, kind: str, what: Any) -> None:
        if kind != PACKET or not _is_resume(what):
            super()._step(name, kind, what)


class PausingSystem(System):
    """Offers a pause just before each event that may come next."""

    change: type[Change] = PausingChange

    def __init__(self, starts: Sequence[Start], renumbers: bool = False) -> None:
        super().__init__(starts, renumbers)
        self._world, self._longest = starts[0], 0

    def _options(self, moment: Moment) -> list[Any]:
        found = super()._options(moment)
        paused = {owner(each) for each in moment.timed if _is_resume(each)}
        if paused:
            found = [*self._while_paused(moment, found, paused)]
        is_busy = any(each.is_busy for each in moment.programs)
        if self._has(moment, "pauses") and not is_busy and found and found[0][0] != ENDS:
            found += self._pauses(moment, found, paused)
        return found

    def _while_paused(self, moment: Moment, options: list[Any], paused: set[str]) -> Iterator[Any]:
        for option in options:
            _, method, *arguments = option
            if not arguments or type(arguments[0]) is not int:
                if method is not Change.cancel or arguments[0] not in paused:
                    yield option
            elif not _is_resume(event := moment.timed[arguments[0]]):
                if _actor(event, self._world) not in paused:
                    yield option
            elif method is Change.happen:
                yield f"resume {owner(event)}", method, *arguments

    def _pauses(self, moment: Moment, options: list[Any], paused: set[str]) -> list[Any]:
        programs = dict(zip(self.states, moment.programs, strict=True))
        found: dict[str, Any] = {}
        for text, method, *arguments in options:
            event: Any = moment.timed[arguments[0]] if method is Change.happen else None
            name = "" if event is None else _actor(event, self._world)
            if not name or name in paused or name in self._world.servers:
                continue
            local = programs[name]
            if not local.is_up or not (bounds := self._bounds(moment, programs, event)):
                continue
            self._longest = max(self._longest, bounds[1])
            found.setdefault(name, (f"pause {name}", PausingChange.pause, name, *bounds))
            if type(event) is Due:
                is_of_one = bool(local.waits.threads[event.place])
            else:
                is_of_one = event.end.server in self._world.servers and event.kind == packets.DATA
            if is_of_one and local.waits.is_concurrent:
                option = f"pause before {text}", PausingChange.delay, *arguments, *bounds
                found[f"{name} {arguments[0]}"] = option
        return [*found.values()]

    def _bounds(
        self, moment: Moment, programs: dict[str, Local], event: Timed
    ) -> tuple[int, int] | None:
        """Return the shortest and the longest pause, or None if there is nothing to outlast."""
        times = [
            (-moment.zone[0][at], moment.zone[at][0])
            for at, each in enumerate(moment.timed)
            if type(each) is Due and each != event and _is_deadline(programs[each.program], each)
        ]
        least = int(min((each[0] for each in times), default=0))
        lasts = [*(each[1] for each in times), *self._leases(programs)]
        if self.faults.pause_max is not None:
            most = microseconds(self.faults.pause_max)
            return min(least, most), most
        if lasts:
            return least, int(2 * max(lasts)) + US_PER_S
        reads_clock = EPOCH in moment.timed and any(e.waits.reads_clock for e in programs.values())
        return (0, _BLIND_US) if reads_clock else None

    def _leases(self, programs: dict[str, Local]) -> list[int]:
        """Return the microseconds until other deadlines than timers."""
        return []

    def assumptions(self) -> list[str]:
        found = super().assumptions()
        if "pauses" in self._spent:
            found.append(
                f"pauses lasted up to {seconds(self._longest)}; set Faults(pause_max=...) for a "
                "lease that is not a timer or a TTL"
            )
        return found


def _is_deadline(local: Local, due: Due) -> bool:
    what, of_driver = local.pending[due.place], local.waits.of_driver
    return (what.is_timer or what.least > 0) and not (of_driver and of_driver[due.place])
