"""The checker of timed runs accepts a step at the border of each rule, and rejects one beyond."""

from __future__ import annotations

from fractions import Fraction

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    duplicating,
    message,
    on,
    ordered,
    sleep,
)
from happysim.model.choice import Choice
from happysim.search.timing.validation import forbidden_by_timing
from tests.support.kernels import one_kernel

pytestmark = one_kernel


@message
class Hi: ...


class Talker(Node):
    heard: int = 0

    @action
    def greet(self, host):
        host.broadcast(Hi())

    @action
    def arm(self, host):
        host.set_timer("bell", seconds=(2, 3))

    @action
    def disarm(self, host):
        host.cancel_timer("bell")

    @on(Hi)
    def hear(self, host, sender, hi):
        self.heard += 1

    @on.timer("bell")
    def ring(self, host):
        self.heard += 10


def sleeper():
    yield sleep(100)


def verdict(lines, network=None, faults=None, **timing):
    """Return the number of the forbidden step among `lines` and the reason, or None."""
    timing = Timing(**{"latency": (1, 2), "loses": False, **timing})
    processes = Talker("a"), Talker("b"), Script("c", sleeper)
    world = World.of(*processes, network=network, faults=Faults(**faults or {}), timing=timing)
    pairs = (line.strip().split(" ", 1) for line in lines.split(";"))
    schedule = [Choice.parse(text, int(Fraction(at) * 10**9)) for at, text in pairs]
    forbidden = forbidden_by_timing(world, schedule)
    return forbidden and (forbidden.number, forbidden.why)


GREET, ARM, RING = "act a greet", "act b arm", "fire b bell"
HEAR, DROP, COPY = (f"{kind} a -> b Hi()" for kind in ("deliver", "drop", "duplicate"))
NOT_NOW = "no such message can arrive now, given the latency of its link"
PAUSES = {"faults": {"pauses": 1, "pause_max": 5}}
CRASHES = {"faults": {"crashes": 1}}
CUTS = {"faults": {"cuts": 1}}
CUT = f"0 {GREET}; 0 cut a -> b; 5 mend a -> b"


def overdue(seconds):
    return f"a message on the link a -> b must arrive by {seconds} s"


@pytest.mark.parametrize(
    ("lines", "options"),
    [
        (f"0 {GREET}; 1 {HEAR}", {}),
        (f"0 {GREET}; 2 {HEAR}; 9 wait", {}),
        (f"0 {GREET}; 9 wait", {"loses": True}),
        (f"0 {GREET}; 5 {HEAR}", {"links": {("a", "b"): (5, 5)}}),
        (f"0 {GREET}; 1 {GREET}; 2 {HEAR}; 3 {HEAR}", {}),
        (f"1 {ARM}; 3 {RING}; 9 wait", {}),
        (f"1 {ARM}; 4.000000001 {RING}", {}),
        (f"1 {ARM}; 3 {ARM}; 6 {RING}", {}),
        (f"1 {ARM}; 4 act b disarm; 9 wait", {}),
        (f"1 {ARM}; 2 crash b; 9 wait", CRASHES),
        (f"0 {ARM}; 7 {RING}", {"timers": {"bell": (7, None)}}),
        (f"0 clock b starts by 0 s drifting 1/9; 0 {ARM}; 1.8 {RING}", {"drift": 0.1}),
        (f"0 clock b starts by 0 s drifting -1/11; 0 {ARM}; 3.3 {RING}", {"drift": 0.1}),
        ("0 clock b starts by 2 s", {"offset": (0, 2)}),
        ("0 clock b starts by 200 s", {"offset": (0, None)}),
        (f"0 {ARM}; 0 {GREET}; 1 pause b; 6 resume b; 6 {RING}; 6 {HEAR}", PAUSES),
        ("0 pause b; 1 crash b; 9 wait", {"faults": {"pauses": 1, "pause_max": 5, "crashes": 1}}),
        (f"0 {GREET}; 1 crash b; 5 restart b; 9 wait", CRASHES),
        (f"0 {GREET}; 1 crash b; 2 restart b; 2 {HEAR}", CRASHES),
        (f"0 {GREET}; 1 crash a; 9 wait", {"network": ordered(), **CRASHES}),
        (f"{CUT}; 9 wait", CUTS),
        (f"{CUT}; 7 {HEAR}", {"network": ordered(), **CUTS}),
        (f"0 {GREET}; 1 {HEAR}; 2 {HEAR}; 9 wait", {"network": duplicating()}),
        (f"0 {GREET}; 0 {COPY}; 1 {HEAR}; 2 {HEAR}; 9 wait", {"faults": {"duplicates": 1}}),
        # Either of two equal messages may be the one that is dropped, or copied.
        (f"0 {GREET}; 1 {GREET}; 1 {DROP}; 1 {HEAR}; 9 wait", {"faults": {"drops": 1}}),
        (f"0 {GREET}; 1 {GREET}; 1 {DROP}; 3 {HEAR}; 9 wait", {"faults": {"drops": 1}}),
        (f"0 {GREET}; 1 {GREET}; 1 {COPY}; 1 {HEAR}; 1 {HEAR}", {"faults": {"duplicates": 1}}),
        (
            f"0 {GREET}; 1 {GREET}; 1 {COPY}; 1 {HEAR}; 3 {HEAR}; 3 {HEAR}",
            {"faults": {"duplicates": 1}},
        ),
        (
            f"0 {GREET}; 1 {GREET}; 1 {DROP}; 9 wait",
            {"network": duplicating(), "faults": {"drops": 1}},
        ),
    ],
)
def test_a_run_at_the_border_of_a_rule_is_accepted(lines, options):
    assert verdict(lines, **options) is None


@pytest.mark.parametrize(
    ("lines", "options", "why"),
    [
        (f"0 {GREET}; 0.999999999 {HEAR}", {}, NOT_NOW),
        (f"0 {GREET}; 2.000000001 {HEAR}", {}, overdue(2)),
        (f"0 {GREET}; 2.000000001 {HEAR}", {"loses": True}, NOT_NOW),
        (f"0 {GREET}; 1 {GREET}; 1 {HEAR}; 1.5 {HEAR}", {}, NOT_NOW),
        (f"0 {GREET}; 3 wait", {"loses": True, "network": ordered()}, overdue(2)),
        (f"1 {ARM}; 2.999999999 {RING}", {}, "it does not fire before 3 s"),
        (f"1 {ARM}; 4.000000002 {RING}", {}, "timer bell of b must fire by 4.000000001 s"),
        (f"1 {ARM}; 2 {ARM}; 3 {RING}", {}, "it does not fire before 4 s"),
        (
            f"1 {ARM}; 1 act a arm; 2 act a disarm; 5 wait",
            {},
            "timer bell of b must fire by 4.000000001 s",
        ),
        (
            "0 clock b starts by 0 s drifting 1/8",
            {"drift": 0.1},
            "the clock of b drifts more than Timing(latency=(1, 2), drift=0.1, loses=False) allows",
        ),
        (
            "0 clock b starts by 2.000000001 s",
            {"offset": (0, 2)},
            "the offset of b's clock is outside Timing(latency=(1, 2), offset=(0, 2), loses=False)",
        ),
        (
            "0 clock b starts by -0.000000001 s",
            {},
            "the offset of b's clock is outside Timing(latency=(1, 2), loses=False)",
        ),
        ("0 clock c starts by 1 s", {"offset": (0, 2)}, "c is not a node, so its clock is exact"),
        (
            "0 clock c starts by 0 s drifting 1/99",
            {"drift": 0.1},
            "c is not a node, so its clock is exact",
        ),
        (
            "1 clock b starts by 1 s",
            {"offset": (0, 2)},
            "a clock keeps the offset and the rate that it starts with",
        ),
        ("1 pause b; 6.000000001 resume b", PAUSES, "the pause of b must end by 6 s"),
        (
            "0 pause b; 1 resume b; 1 pause a",
            PAUSES,
            "Faults(pauses=...) allows no further pause of a",
        ),
        (
            "0 pause b",
            {"faults": {"pauses": 1, "pause_max": 5, "crashable": ("a",)}},
            "Faults(pauses=...) allows no further pause of b",
        ),
        (
            "0 pause b; 0 pause b",
            {"faults": {"pauses": 2, "pause_max": 5}},
            "b is not a running node",
        ),
        ("0 pause c", PAUSES, "c is not a running node"),
        (
            "0 crash b; 0 pause b",
            {"faults": {"pauses": 1, "pause_max": 5, "crashes": 1}},
            "b is not a running node",
        ),
        ("0 pause a; 0 resume b", PAUSES, "b is not paused"),
        (f"0 {GREET}; 0 pause b; 5 resume b; 5.1 wait", PAUSES, overdue(5)),
        (f"0 {GREET}; 0 pause a; 3 wait", PAUSES, overdue(2)),
        (f"0 {ARM}; 0 pause b; 5 resume b; 6 wait", PAUSES, "timer bell of b must fire by 5 s"),
        (f"0 {GREET}; 1 crash b; 3 restart b; 3 {HEAR}", CRASHES, NOT_NOW),
        (f"0 {GREET}; 1 crash a; 3 wait", CRASHES, overdue(2)),
        (f"{CUT}; 5 {HEAR}", CUTS, NOT_NOW),
        (f"{CUT}; 7.1 {HEAR}", {"network": ordered(), **CUTS}, overdue(7)),
        (f"0 {GREET}; 1 {HEAR}; 3 {HEAR}", {"network": duplicating()}, NOT_NOW),
        (f"0 {GREET}; 0 {COPY}; 1 {HEAR}; 3 wait", {"faults": {"duplicates": 1}}, overdue(2)),
        (
            f"0 {GREET}; 1 {GREET}; 1 {DROP}; 1 {ARM}; 3.5 wait",
            {"faults": {"drops": 1}},
            overdue(3),
        ),
    ],
)
def test_a_step_beyond_the_border_of_a_rule_is_rejected_with_that_rule(lines, options, why):
    assert verdict(lines, **options) == (lines.count(";") + 1, why)
