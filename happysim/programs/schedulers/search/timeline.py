"""The pending events of all programs, with a zone (`clock_zones.py`) that bounds their times.

`Timeline` is the native class if there is one, and otherwise `PlainTimeline`, which specifies it.
"""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from functools import lru_cache
from hashlib import blake2b
from typing import Any, NamedTuple

from happysim.content.codec import native_part
from happysim.programs.packets import DATAGRAM, LETTER, Packet
from happysim.programs.pending_event import Pending
from happysim.programs.schedulers.search import clock_zones as zone


class Event(NamedTuple):
    """An entry of a timeline: a packet in flight, a pending timer or job, or a time marker.

    `owner` is the program that it happens to, or "" for a marker. `kernel/native/src/timeline.rs`
    reads the fields up to `most` by position.
    """

    # The sort key. It is equal for the packets of one stream, so a stable sort keeps their order.
    order: bytes
    # Identifies the event within a state, in 16 bytes.
    content: bytes
    owner: str = ""
    # The index into its owner's `LocalState.pending`, or -1.
    place: int = -1
    # Events with the same nonempty stream happen in order.
    stream: bytes = b""
    is_timer: bool = False
    least: float = 0
    most: float = 0
    text: str = ""
    packet: Packet | None = None

    @property
    def is_timed(self) -> bool:
        """True for a timer, and for a sleep or a job that cannot end at once."""
        return self.packet is None and (self.is_timer or self.least > 0)


def _content(value: Any) -> bytes:
    return blake2b(ascii(value).encode(), digest_size=16).digest()


def _joined(*texts: str) -> bytes:
    """Return bytes that sort as the tuple `texts` does."""
    return "".join(f"{each}\0" for each in texts).encode("utf-8", "surrogatepass")


def reference(name: str) -> Event:
    """Return a marker called `name` for a point in time, which may be past and never fires."""
    return Event(b"\0" + name.encode(), _content(name))


# The present, and the time at which the clocks started.
NOW, EPOCH = reference("now"), reference("epoch")


@lru_cache(maxsize=1 << 13)
def arrival(packet: Packet, latency: tuple[int, int], is_alone: bool) -> Event:
    """Return the event of the arrival of `packet`, within the `latency` range in microseconds.

    `is_alone` is true if there is only one program, whose name the event's text then omits.
    """
    end = packet.end
    order = b"\2" + _joined(end.client, end.server, str(end.port))
    order += (end.number + (1 << 63)).to_bytes(8) + bytes([end.serves])
    is_datagram = packet.kind == DATAGRAM
    if is_datagram:
        order += packet.data if type(packet.data) is bytes else ascii(packet.data).encode()
    return Event(
        order,
        _content(packet),
        end.owner,
        stream=b"" if is_datagram else _content(end),
        least=latency[0],
        most=latency[1],
        text="" if packet.kind == LETTER else packet.text(is_alone),
        packet=packet,
    )


@lru_cache(maxsize=1 << 13)
def pending_events(name: str, pending: tuple[Pending, ...], is_alone: bool) -> tuple[Event, ...]:
    """Return an event for each of the `pending` timers and jobs of the program `name`.

    `is_alone` is true if there is only one program, whose name the events' texts then omit.
    """
    return tuple(
        Event(
            b"\1" + _joined(name) + place.to_bytes(4),
            _content((name, place)),
            name,
            place,
            is_timer=each.is_timer,
            least=each.least,
            most=each.most,
            text=each.text if is_alone else f"{name}: {each.text}",
        )
        for place, each in enumerate(pending)
    )


class PlainTimeline:
    """The pending events and the bounds on their times: the Python version of `Timeline`.

    Events are addressed by their index in `events`. The first is always `now`, the present.
    """

    def __init__(self, now: Event) -> None:
        self.events: tuple[Event, ...] = (now,)
        self._zone = zone.NOW

    def copy(self) -> PlainTimeline:
        made = PlainTimeline(NOW)
        made.events, made._zone = self.events, self._zone
        return made

    def event(self, at: int) -> Event:
        return self.events[at]

    def bound(self, later: int, earlier: int) -> float:
        """Return the upper bound of the time of event `later` minus that of `earlier`, in µs."""
        return self._zone[later][earlier]

    def add(self, event: Event, least: float, most: float) -> int:
        """Add an event that is `least` to `most` microseconds away, and return its index."""
        self.events += (event,)
        self._zone = zone.with_time(self._zone, least, most)
        return len(self.events) - 1

    def replace(self, at: int, event: Event) -> None:
        """Replace the event at index `at` by `event`, which gets the same time."""
        self.events = (*self.events[:at], event, *self.events[at + 1 :])

    def keep(self, places: Sequence[int]) -> None:
        """Keep only the events with the indexes `places`, in that order."""
        if list(places) != list(range(len(self.events))):
            self.events = tuple([self.events[at] for at in places])
            self._zone = zone.only(self._zone, tuple(places))

    def pass_until(self, at: int, is_now: bool) -> None:
        """Advance the present to the event at index `at`, which comes first, and remove it.

        With `is_now`, no time passes.
        """
        later = (*self._coming(), 0) if is_now else (*self._coming(),)
        self._zone = zone.as_first(self._zone, at, later)
        self.replace(at, self.events[0])
        self.keep([at, *range(1, at), *range(at + 1, len(self.events))])

    def limit(self, later: int, earlier: int, bound: float) -> None:
        """Constrain the event `later` to be at most `bound` microseconds after `earlier`."""
        self._zone = zone.with_limit(self._zone, later, earlier, bound)

    def reschedule(self, name: str, origins: Sequence[int], pending: tuple[Event, ...]) -> None:
        """Replace the timers and jobs of the program `name` by `pending`.

        `origins` has each one's index among the program's previous pending events, whose time it
        keeps, or -1 if it is new.
        """
        kept = []
        for at, each in enumerate(self.events):
            if each.place >= 0 and each.owner == name:
                if each.place not in origins:
                    continue
                self.replace(at, pending[origins.index(each.place)])
            kept.append(at)
        self.keep(kept)
        for each, origin in zip(pending, origins, strict=True):
            if origin < 0:
                self.add(each, each.least, each.most)

    def enabled(self, busy: str) -> list[int]:
        """Return the indexes of the events that may happen next.

        If `busy` names a program with ready callbacks, only its events at this instant count.
        """
        coming, found, streams = self._coming(), [], set()
        others = [0, *coming] if busy else coming
        for at in coming:
            each = self.events[at]
            if each.stream and each.stream in streams:
                continue
            streams.add(each.stream)
            if busy in ("", each.owner) and zone.may_be_first(self._zone, at, others):
                found.append(at)
        return found

    def at_once(self, name: str) -> tuple[bool, bool]:
        """Return two flags for the program `name`: may a timer fire now, and may data arrive?"""
        are_timers = [self.events[at].is_timer for at in self.enabled(name)]
        return any(are_timers), not all(are_timers)

    def has_streams(self) -> bool:
        return any(each.stream for each in self.events)

    def canonical(self) -> bytes:
        """Sort the events, and return bytes that are equal for equal timelines."""
        self.keep([0, *sorted(range(1, len(self.events)), key=lambda at: self.events[at].order)])
        bounds = array("d", [each + 0.0 for row in self._zone for each in row])  # -0.0 becomes 0.0
        return b"".join([each.content for each in self.events]) + bounds.tobytes()

    def _coming(self) -> list[int]:
        return [at for at, each in enumerate(self.events) if each.owner]


Timeline: type[PlainTimeline] = native_part("Timeline") or PlainTimeline
