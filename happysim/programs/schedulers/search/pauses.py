"""The fault `pauses`: a program, or one of its threads, stalls as in a long garbage collection.

A pause ends at any time within an hour; see also `pause_limit.py`. It only changes the times of
pending events, so it gives a program no new states. A request in flight stalls with its sender,
because the pause may have come just before it was sent.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any, NamedTuple

from happysim.model.note import FEWER_ORDERS, assumption, sampled
from happysim.programs import packets
from happysim.programs.config import US_PER_S, ProgramConfig, microseconds, seconds
from happysim.programs.packets import End, Packet
from happysim.programs.schedulers.search import pause_limit
from happysim.programs.schedulers.search.global_state import GlobalState
from happysim.programs.schedulers.search.option import Option
from happysim.programs.schedulers.search.program_search import ENDS, ProgramSearch
from happysim.programs.schedulers.search.timeline import EPOCH, NOW, Event
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.states.instance import PACKET
from happysim.programs.states.local_state import LocalState

# The end of a pause is a datagram to this port, which no socket can have.
_RESUME = -2
# A later deadline is assumed to be a cache's expiry, not a lease. This is also the default maximum
# length of a pause.
_HOUR_US = 3600 * US_PER_S
_IS_OVERDUE, _IS_NOT_DUE = "past", "not past"
_CUT_SHORT = sampled(
    f"some pauses ended {pause_limit.TIMERS_MAX} timers after the deadlines that were pending when "
    "they began; set Faults(pause_max=...) to try longer ones",
    detail=FEWER_ORDERS,
)


class Length(NamedTuple):
    """The range of the duration of an injected pause of a program, in microseconds.

    `horizon` is the time after which `pause_limit.py` may cut it short, or None for never.
    """

    least: int
    most: int
    horizon: int | None = None


def _resume(name: str) -> Packet:
    return Packet(packets.DATAGRAM, End(name, name, _RESUME, 0, True))


def is_resume(packet: Packet | None) -> bool:
    """Return whether `packet` is the internal signal that ends an injected pause of a program."""
    return packet is not None and packet.end.port == _RESUME


def _actor(event: Event, config: ProgramConfig) -> str:
    """Return the program whose pause would delay `event`: for a server request, the client."""
    packet = event.packet
    return packet.end.client if packet and event.owner in config.servers else event.owner


class PausingTransition(Transition):
    """A `Transition` with the `pauses` fault.

    While a program is paused, none of its events is due before the end of the pause.
    """

    def pause(self, name: str, length: Length) -> None:
        """Stall the whole program `name` for a time in the range `length`."""
        self.spent.append("pauses")
        timeline = self.timeline
        held = [(at, each) for at, each in enumerate(timeline.events) if self._is_held(each, name)]
        end = timeline.add(self._arrival(_resume(name)), length.least, length.most)
        for at, each in held:
            if self._is_driver_timeout(each):
                self._move(at, end, timeline.bound(at, 0))
            elif timeline.bound(end, at) > 0 and self._may_be_overdue(at, end):
                timeline.limit(at, end, 0)
                self._move(at, end)
            else:
                timeline.limit(end, at, 0)
        self._watch(end, length)

    def _watch(self, stalled: int, length: Length) -> None:
        if length.horizon is not None:
            pause_limit.watch(self.timeline, self.spent.count("pauses"), stalled, length.horizon)

    def _fire(self, event: Event) -> None:
        if "pauses" in self.spent and _is_deadline(self.programs, event):
            pause_limit.count(self.timeline)
        super()._fire(event)

    def outcome(self) -> tuple[str, GlobalState]:
        if "pauses" in self.spent:
            pause_limit.forget_past(self.timeline)
        return super().outcome()

    def resume(self, at: int) -> None:
        """End an injected pause by delivering the event at index `at`.

        It differs from `happen` only in that a random run chooses it as rarely as a fault.
        """
        self.happen(at)

    def _may_be_overdue(self, at: int, end: int) -> bool:
        each = self.timeline.event(at)
        if each.packet or self.timeline.bound(at, end) <= 0:
            return True
        text = self.programs[each.owner].pending[each.place].text
        return bool(self._pick({f"{_IS_OVERDUE}: {text}": True, f"{_IS_NOT_DUE}: {text}": False}))

    def delay(self, at: int, length: Length) -> None:
        """Stall the thread or task whose next event has index `at`, for a time within `length`."""
        self.spent.append("pauses")
        timeline = self.timeline
        event = timeline.event(at)
        name, packet = _actor(event, self._config), event.packet
        threads = self.programs[name].waits.threads
        end = timeline.add(
            NOW, max(length.least, -timeline.bound(0, at)), max(length.most, timeline.bound(at, 0))
        )
        timeline.limit(at, end, 0)
        for other, each in enumerate(timeline.events):
            if other == at or (packet and each.packet and each.packet.end == packet.end):
                self._move(other, end)
            elif each.place >= 0 and each.owner == name:
                is_own = not packet and threads[each.place] == threads[event.place]
                if is_own or (packet and self._is_driver_timeout(each)):
                    self._move(other, end, timeline.bound(other, 0))
        timeline.keep([*range(end)])
        self._watch(at, length)

    def _is_held(self, each: Event, name: str) -> bool:
        return _actor(each, self._config) == name and not is_resume(each.packet)

    def _is_driver_timeout(self, each: Event) -> bool:
        """Return whether `each` is a driver's timeout for a reply.

        Such a timer starts only once the request is sent, so a pause does not use it up.
        """
        if each.place < 0 or each.owner in self._config.servers:
            return False
        return bool(self.programs[each.owner].waits.of_driver[each.place])

    def _move(self, at: int, to: int, later: float = 0) -> None:
        """Reschedule the event at index `at` to `later` microseconds after that at index `to`."""
        timeline = self.timeline
        last = timeline.add(timeline.event(at), -math.inf, math.inf)
        timeline.limit(last, to, later)
        timeline.limit(to, last, -later)
        timeline.keep([*range(at), last, *range(at + 1, last)])

    def is_paused(self, name: str) -> bool:
        return "pauses" in self.spent and self._arrival(_resume(name)) in self.timeline.events

    def _add(self, event: Event, least: float, most: float) -> int:
        last = super()._add(event, least, most)
        if event.packet is None or "pauses" not in self.spent:
            return last
        events = self.timeline.events
        if self.is_paused(name := _actor(event, self._config)):
            self._move(last, events.index(self._arrival(_resume(name))), least)
        for at, each in enumerate(events[:last]):
            # It must not overtake a stalled packet of its connection.
            is_ahead = each.packet and each.packet.end == event.packet.end
            if is_ahead and self.timeline.bound(last, at) < 0:
                self._move(last, at)
        return last

    def _step(self, name: str, kind: str, what: Any) -> None:
        if kind != PACKET or not is_resume(what):
            super()._step(name, kind, what)


class PausingSearch(ProgramSearch):
    """A search of programs that may also inject a pause (a stall) just before each event."""

    transition_class: type[Transition] = PausingTransition

    def _options(self, state: GlobalState) -> list[Option]:
        found = super()._options(state)
        paused = {each.owner for each in state.timeline.events if is_resume(each.packet)}
        is_busy = state.unstarted or any(each.is_busy for each in state.programs)
        if "pauses" in state.spent:
            found = [*self._while_paused(state, found, paused)]
            found = [each for each in found if is_busy or not self._has_to_wait(state, each)]
            found.sort(key=lambda each: each.method is PausingTransition.resume)
        if self._has(state, "pauses") and not is_busy and found and found[0].text != ENDS:
            found += self._pauses(state, found, paused)
        return found

    def _has_to_wait(self, state: GlobalState, option: Option) -> bool:
        at = option.subject
        if option.method is not Transition.happen or not pause_limit.has_to_wait(
            state.timeline, at
        ):
            return False
        programs = dict(zip(self.caches, state.programs, strict=True))
        is_timer = _is_deadline(programs, state.timeline.event(at))
        if is_timer:
            self.notes.gaps.add(_CUT_SHORT)
        return is_timer

    def _while_paused(
        self, state: GlobalState, options: list[Option], paused: set[str]
    ) -> Iterator[Option]:
        for option in options:
            method = option.method
            if not option.is_of_event:
                if method is not Transition.cancel or option.subject not in paused:
                    yield option
            elif not is_resume((event := state.timeline.event(option.subject)).packet):
                if _actor(event, self._world) in paused:
                    continue
                is_stalled = state.timeline.bound(option.subject, 0) > event.most
                is_stalled &= method is Transition.happen and not event.is_timer
                yield option._replace(method=PausingTransition.resume) if is_stalled else option
            elif method is Transition.happen:
                yield Option(f"resume {event.owner}", PausingTransition.resume, option.arguments)

    def _pauses(self, state: GlobalState, options: list[Option], paused: set[str]) -> list[Option]:
        programs = dict(zip(self.caches, state.programs, strict=True))
        found: dict[str, Option] = {}
        for option in options:
            if option.method is not Transition.happen:
                continue
            at, event = option.subject, state.timeline.event(option.subject)
            name = _actor(event, self._world)
            if not name or name in paused or name in self._world.servers:
                continue
            local = programs[name]
            length = self._may_pause(local, event) and self._length(state, programs, event)
            if not length:
                continue
            found.setdefault(name, Option(f"pause {name}", PausingTransition.pause, (name, length)))
            if event.packet is None:
                is_of_one = bool(local.waits.threads[event.place])
            else:
                kind, end, *_ = event.packet
                is_of_one = end.server in self._world.servers and kind == packets.DATA
            if is_of_one and local.waits.is_concurrent:
                what = "the reply " if event.packet is not None and event.owner == name else ""
                what += option.text if self.is_alone else option.text.partition(": ")[2]
                text = f"pause {name} before {what}"
                found[f"{name} {at}"] = Option(text, PausingTransition.delay, (at, length))
        return [*found.values()]

    def _may_pause(self, local: LocalState, event: Event) -> bool:
        return local.is_up

    def _length(
        self, state: GlobalState, programs: dict[str, LocalState], event: Event
    ) -> Length | None:
        """Return how long an injected pause before `event` may last, or None if unobservable."""
        timeline = state.timeline
        times = [
            (-timeline.bound(0, at), timeline.bound(at, 0))
            for at, each in enumerate(timeline.events)
            if each != event and _is_deadline(programs, each)
        ]
        # Only code that reads the clock can notice a pause that ends before all deadlines.
        is_timed = any(each.waits.reads_clock for each in programs.values())
        least = 0 if is_timed else int(min((each[0] for each in times), default=0))
        lasts = [*(each[1] for each in times), *self._leases(programs)]
        lasts = [each for each in lasts if each <= _HOUR_US]
        if self.faults.pause_max is not None:
            most = microseconds(self.faults.pause_max)
            return Length(min(least, most), most)
        if not lasts and not ((is_timed or self._world.servers) and EPOCH in timeline.events):
            return None
        horizon = int(2 * max(lasts, default=0)) + US_PER_S
        return Length(least if lasts and least < _HOUR_US else 0, _HOUR_US, horizon)

    def _leases(self, programs: dict[str, LocalState]) -> list[int]:
        """Return the microseconds until each deadline that is not a timer, such as a key's TTL."""
        return []

    def assumptions(self) -> list[str]:
        found = super().assumptions()
        if "pauses" in self._spent:
            most = self.faults.pause_max
            longest = seconds(microseconds(most) if most else _HOUR_US)
            found.append(assumption(f"pauses lasted up to {longest}", f"pauses up to {longest}"))
        return found


def _is_deadline(programs: dict[str, LocalState], due: Event) -> bool:
    if due.place < 0:
        return False
    local = programs[due.owner]
    what, of_driver = local.pending[due.place], local.waits.of_driver
    return (what.is_timer or what.least > 0) and not (of_driver and of_driver[due.place])
