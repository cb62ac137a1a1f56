"""The native timeline does what the one in Python does."""

import math
import random

import pytest

from happysim.programs.packets import DATA, DATAGRAM, End, Packet
from happysim.programs.pending_event import Pending
from happysim.programs.schedulers.search.timeline import (
    EPOCH,
    NOW,
    PlainTimeline,
    Timeline,
    arrival,
    pending_events,
)
from properties.support.sizes import sized

NAMES = "a", "b"


def change(draw, timeline):
    """Return a random call that is valid for `timeline`."""
    name, size = draw.choice(NAMES), len(timeline.events)
    kind = draw.choice(["send", "send", "reschedule", "pass", "pass", "limit", "clock", "keep"])
    if kind == "pass" and (enabled := timeline.enabled(busy := draw.choice(["", name]))):
        return "pass_until", draw.choice(enabled), bool(busy)
    if kind == "reschedule":
        old = [e.place for e in timeline.events if e.owner == name and e.place >= 0]
        origins = [*draw.sample(old, draw.randint(0, len(old))), *[-1] * draw.randrange(3)]
        pending = tuple(Pending("", n := draw.randrange(4), n + 1, n > 1) for _ in origins)
        return "reschedule", name, origins, pending_events(name, pending, False)
    if kind == "limit":
        one, other = draw.randrange(size), draw.randrange(size)
        return "limit", one, other, max(-timeline.bound(other, one), draw.randrange(3))
    if kind == "clock":
        return "add", EPOCH, *draw.choice([(0, 0), (0, math.inf)])
    if kind == "keep":
        return "keep", [0, *draw.sample(range(1, size), max(0, size - 2))]
    end = End(draw.choice(NAMES), name, draw.choice([1, 10]), draw.randrange(2), True)
    packet = Packet(draw.choice([DATA, DATAGRAM]), end, draw.choice([b"x", b"y"]))
    return "add", arrival(packet, (0, 2), False), 0, draw.randrange(4)


def observed(timeline):
    timeline = timeline.copy()
    asked = [(timeline.enabled(each), timeline.at_once(each)) for each in ("", *NAMES)]
    return asked, timeline.has_streams(), timeline.canonical(), timeline.events


@pytest.mark.skipif(Timeline is PlainTimeline, reason="the native library is not in use")
def test_both_timelines_agree_after_each_random_change():
    for seed in range(sized(30, 1000)):
        draw, plain, native = random.Random(seed), PlainTimeline(NOW), Timeline(NOW)
        for _ in range(30):
            method, *arguments = change(draw, plain)
            assert getattr(plain, method)(*arguments) == getattr(native, method)(*arguments)
            assert observed(plain) == observed(native), (seed, method)


def test_events_sort_by_their_parts_and_a_stream_keeps_its_order():
    def event(client, kind, data):
        return arrival(Packet(kind, End(client, "s", 1, 0, True), data), (0, 1), False)

    wanted = [EPOCH, *pending_events("z", (Pending("", 1, 1, True),), False)]
    wanted += event("a", DATA, b"2"), event("a", DATA, b"1"), event("a-", DATA, b"")
    wanted += event("b", DATAGRAM, b"1"), event("b", DATAGRAM, b"2")
    timeline = Timeline(NOW)
    for at in (6, 4, 2, 5, 3, 1, 0):
        timeline.add(wanted[at], 0, 1)
    timeline.canonical()
    assert timeline.events == (NOW, *wanted)
