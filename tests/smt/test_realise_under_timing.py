"""In a world with a `Timing`, `realise` asks whether an order of steps obeys all of its rules."""

from __future__ import annotations

from dataclasses import replace
from fractions import Fraction
from typing import Any

import pytest

from happysim import Broken, Faults, Host, Node, Timing, World, on, ordered, realise
from happysim.model.choice import Choice
from happysim.search.timing.validation import forbidden_by_timing
from happysim.smt.realise import Realised, Undecided, Unrealisable, realise_schedule
from tests.support.leases import lease, one_holder
from tests.support.tables import slow_case

A = ["act a ask", "deliver a -> lender Ask()", "deliver lender -> a Grant()"]
B = ["act b ask", "deliver b -> lender Ask()", "deliver lender -> b Grant()"]
BOTH = [*A, "fire lender lease", *B]
QUICK = Timing(latency=(0, 0.5))
CUT = [*A[:2], "cut lender -> a", "fire lender lease", "mend lender -> a", A[2]]


def paused(most: float) -> dict[str, Any]:
    return {"timing": QUICK, "faults": Faults(pauses=1, pause_max=most)}


@pytest.mark.parametrize(
    ("options", "steps", "kind"),
    [
        ({"timing": Timing(drift=0.0526)}, BOTH, Unrealisable),
        slow_case({"timing": Timing(drift="1/19", offset=(1, 2))}, BOTH, Realised),
        slow_case(paused(0.9), [*A, "pause a", *BOTH[3:]], Unrealisable),
        slow_case(paused(1), [*A, "pause a", *BOTH[3:]], Realised),
        (paused(1), [*A, "pause a", *BOTH[3:], "resume a", "fire a trust"], Realised),
        slow_case({"timing": QUICK}, [*A, "pause a", *BOTH[3:]], Undecided),
        slow_case({"timing": QUICK}, [A[0], "fire a trust"], Realised),
        slow_case({"timing": replace(QUICK, loses=False)}, [A[0], "fire a trust"], Unrealisable),
        ({"timing": QUICK, "network": ordered()}, [A[0], "fire a trust"], Unrealisable),
        slow_case(
            {"timing": QUICK, "faults": Faults(cuts=1), "from_grant": True}, CUT, Unrealisable
        ),
        slow_case(
            {"timing": QUICK, "faults": Faults(cuts=1), "from_grant": True, "network": ordered()},
            CUT,
            Realised,
        ),
    ],
)
def test_it_obeys_the_timing_of_the_world(options: Any, steps: list[str], kind: type) -> None:
    world = lease(**options)
    found = realise_schedule(world, steps)
    assert isinstance(found, kind), found
    if isinstance(found, Realised):
        assert forbidden_by_timing(world, found.schedule) is None


@pytest.mark.slow
def test_a_timed_counterexample_keeps_its_order_under_other_bounds() -> None:
    prop = one_holder.over(lease, timing=Timing(drift=0.06))
    run = realise_schedule(prop.scenario.worlds[""], BOTH)
    assert isinstance(run, Realised)
    broken = Broken(prop, schedule=run.schedule)
    own = realise(broken)
    assert isinstance(own, Realised)
    assert [(e, e.at) for e in own.schedule] == [(e, e.at) for e in run.schedule]
    tighter = realise(broken, Timing(drift=0.0527))
    assert isinstance(tighter, Realised)
    assert min(tighter.rates.values()) >= 1 / Fraction("1.0527")
    for reorder in (False, True):
        assert isinstance(realise(broken, Timing(drift=0.0526), reorder=reorder), Unrealisable)


@pytest.mark.slow
def test_independent_steps_may_be_reordered() -> None:
    world, steps = lease(seconds=9, timing=Timing(latency=(0, 0))), [B[0], *BOTH[:4], *B[1:]]
    assert isinstance(realise_schedule(world, steps), Unrealisable)
    assert isinstance(realise_schedule(world, steps, reorder=True), Realised)


class Retrier(Node):
    read: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("retry", seconds=10 / 3)
        host.set_timer("give_up", seconds=10)

    @on.timer("retry")
    def retry(self, host: Host) -> None:
        host.set_timer("retry", seconds=10 / 3)

    @on.timer("give_up")
    def give_up(self, host: Host) -> None:
        self.read = host.now


def test_delays_are_rounded_as_in_a_simulation() -> None:
    assert isinstance(realise_schedule(World.of(Retrier("n")), ["fire n retry"] * 3), Realised)


def test_clock_readings_that_were_rounded_stay_possible() -> None:
    """On a clock that gains 1/7, each timer fires at the first nanosecond that shows its time."""
    world = World.of(Retrier("n"), timing=Timing(drift=0.2))
    times = [-(-local * 7 // 8) for local in (3333333333, 6666666666, 9999999999, 10**10)]
    texts = [*["fire n retry"] * 3, f"fire n give_up reading {times[-1] * 8 // 7}"]
    steps = [("clock n starts by 0 s drifting 1/7", 0), *zip(texts, times, strict=True)]
    schedule: Any = [Choice.parse(*each) for each in steps]
    assert forbidden_by_timing(world, schedule) is None
    assert isinstance(realise_schedule(world, schedule), Realised)
    assert isinstance(realise_schedule(world, schedule, Timing(drift=0.01)), Realised)
    assert isinstance(realise_schedule(world, schedule, Timing(offset=(1, 2))), Unrealisable)
