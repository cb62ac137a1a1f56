"""A zone search proves what algebra says, gives possible counterexamples, and declines the rest."""

from __future__ import annotations

from fractions import Fraction
from itertools import pairwise
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    Property,
    Timing,
    World,
    always,
    eventually,
    monitor,
    on,
    quiescent,
    reachable,
    step_always,
)
from happysim.model.choice import Kind
from happysim.model.clock import Clock
from happysim.search.schedule import follow
from happysim.search.timing.validation import forbidden_by_timing
from happysim.search.zones.limits import Delay, Limits
from happysim.search.zones.search import ZoneSearch
from happysim.spec.property import no_handler_raises
from happysim.spec.scenario import Bounds, scenario_of
from happysim.worlds.world_parts import IgnoredNotUsedUp
from tests.support.kernels import one_kernel
from tests.support.leases import Ask, Holder, Lender, Returning, lease, one_holder
from tests.support.tables import slow_case

pytestmark = one_kernel
PAUSE = {"pauses": 1, "crashable": ("a",)}


def searched(prop: Property, **bounds: Any) -> ZoneSearch:
    search = ZoneSearch(prop.scenario, [prop, no_handler_raises(prop.scenario)], Bounds(**bounds))
    search.advance(10**7)
    assert search.is_over
    for each, (start, schedule, reason) in search.found.items():
        world = prop.scenario.worlds[start]
        assert forbidden_by_timing(world, schedule) is None
        assert follow(world, schedule, each).wrong == reason
    return search


def result(prop: Property, **bounds: Any) -> str:
    search = searched(prop, **bounds)
    if prop in search.declined:
        return search.declined[prop]
    return "found" if prop in search.found else "holds" if search.is_complete else "open"


@pytest.mark.parametrize(
    ("safe", "unsafe", "options"),
    [
        # 10 (1 - drift) = 9 (1 + drift) at 1/19.
        ({"drift": 0.0526}, {"drift": "1/19"}, {}),
        ({"drift": 0.0526}, {"drift": 0.0527, "offset": (1, 2)}, {"kind": Returning}),
        slow_case({"drifts": {"lender": 0.099}}, {"drifts": {"lender": 0.1}}, {}),
        ({"latency": (0, "0.999999999")}, {"latency": (0, 1)}, {"from_grant": True}),
        slow_case({"timers": {"trust": (0, 9.9)}}, {"timers": {"trust": (0, 10)}}, {}),
        # The pause delays the timer of 9 s, and b's grant takes 0.25 s after the lease has ended.
        slow_case(
            {"latency": (0.26, 1)},
            {"latency": (0.25, 1)},
            {"faults": Faults(pause_max=1.5, **PAUSE)},
        ),
    ],
)
def test_a_lease_holds_up_to_its_limit(safe: Any, unsafe: Any, options: Any) -> None:
    assert result(one_holder.over(lease, timing=Timing(**safe), **options)) == "holds"
    assert result(one_holder.over(lease, timing=Timing(**unsafe), **options)) == "found"


def test_a_counterexample_has_gaps_and_exact_clocks_if_it_can() -> None:
    prop = one_holder.over(lease, from_grant=True, timing=Timing(latency=(0, 2), drift=0.01))
    _, schedule, _ = searched(prop).found[prop]
    assert not any(each.kind is Kind.CLOCK for each in schedule)
    assert min(late.at - early.at for early, late in pairwise(schedule)) == 10**6  # type: ignore[operator]


def test_the_range_of_a_timer_covers_every_rounding_of_its_clock() -> None:
    rates = Fraction(2, 3), Fraction(4, 3)
    declared = lease(timing=Timing()).tables.declared
    for ns in range(8):
        delay = Delay("a", "t", ns / 1e9, ns / 1e9)
        clocks = [Clock(0, 1 / rate - 1) for rate in rates]
        lasts = [e.when(e.read(now) + ns, now) - now for e in clocks for now in range(6)]  # type: ignore[operator]
        low, high = Limits(declared, {"a": rates})[delay]
        assert low <= min(lasts)
        assert max(lasts) == high


class Racer(Node):
    """Sets two timers on one clock, which the second lets run for `gap` seconds more."""

    gap: float
    fired: tuple[str, ...] = ()

    def on_start(self, host: Host) -> None:
        host.set_timer("first", seconds=1)
        host.set_timer("second", seconds=1 + self.gap)

    @on.timer("first")
    def first(self, host: Host) -> None:
        self.fired += ("first",)

    @on.timer("second")
    def second(self, host: Host) -> None:
        self.fired += ("second",)


def race(gap: float) -> World:
    return World.of(Racer("n", gap), timing=Timing(drift=0.1))


def test_timers_of_one_clock_keep_their_order_or_it_is_left_open() -> None:
    in_order = always(race, gap=0.05)(lambda world: world["n"].fired[:1] != ("second",))
    assert result(in_order) == "holds"
    assert "no constant clock rates" in result(in_order.over(race, gap=1e-6))


class Beating(Node):
    """Sends a heartbeat every second for ever, and suspects its peer after 2.5 s without one."""

    suspects: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("beat", seconds=1)
        host.set_timer("silence", seconds=2.5)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        host.broadcast(Ask())
        host.set_timer("beat", seconds=1)

    @on(Ask)
    def hear(self, host: Host, sender: str, ask: Ask) -> None:
        host.set_timer("silence", seconds=2.5)

    @on.timer("silence")
    def suspect(self, host: Host) -> None:
        self.suspects = True


def beating(drops: int = 0, loses: bool = False) -> World:
    timing = Timing(latency=(0, 0.4), loses=loses)
    return World.of(Beating("a"), Beating("b"), timing=timing, faults=Faults(drops=drops))


@pytest.mark.parametrize(
    ("options", "wanted"),
    [({}, "holds"), ({"drops": 1}, "holds"), ({"drops": 2}, "found"), ({"loses": True}, "found")],
)
def test_deliveries_that_only_reset_a_timer_count(options: Any, wanted: str) -> None:
    assert result(always(beating, **options)(lambda world: not world["a"].suspects)) == wanted


def test_it_ends_although_messages_are_lost_for_ever() -> None:
    assert result(always(beating, loses=True)(lambda world: "beat" in world["a"].timers)) == "holds"


def timed(latency: float = 0.5) -> World:
    return lease(from_grant=True, timing=Timing(latency=(0, latency)))


class Overlap:
    def __init__(self) -> None:
        self.holders: set[str] = set()

    def __call__(self, world: World, name: str) -> bool:
        self.holders.discard(name)
        if name != "lender" and world[name].phase == "holding":
            self.holders.add(name)
        return len(self.holders) < 2


@pytest.mark.parametrize(("latency", "wanted"), [(0.5, "holds"), (2, "found")])
def test_each_sort_of_safety_property_is_decided(latency: float, wanted: str) -> None:
    for prop in (
        reachable(timed, latency=latency)(lambda world: not one_holder(world)),
        step_always(timed, latency=latency)(lambda before, after: one_holder(after)),
        monitor(timed, latency=latency)(Overlap),
    ):
        assert result(prop) == wanted


def test_each_initial_state_is_searched() -> None:
    def two() -> dict[str, World]:
        return {"new": timed(), "late": timed().follow("act a", "deliver a", "fire lender")}

    prop = one_holder.over(two)
    assert searched(prop).found[prop][0] == "late"


def test_bounds_cut_the_search_and_say_so() -> None:
    prop = one_holder.over(timed, latency=2)
    for bounds in {"max_depth": 7}, {"within": lambda world: world["b"].phase == "idle"}:
        search = searched(prop, **bounds)
        assert (search.is_complete, search.counts.was_cut, search.found) == (True, True, {})
    assert result(prop, max_depth=8) == "found"
    assert not searched(one_holder.over(timed), max_depth=30).counts.was_cut


def test_a_property_that_reads_messages_needs_a_search_that_keeps_them() -> None:
    prop = always(timed)(lambda world: world["a"].phase != "done" or not world.in_flight)
    with pytest.raises(IgnoredNotUsedUp):
        searched(prop)
    assert result(prop, all_crashes=True) == "found"


class Failing(Holder):
    @on.timer("trust")
    def stop(self, host: Host) -> None:
        assert self.phase == "holding"


class Reading(Holder):
    @on.timer("trust")
    def stop(self, host: Host) -> None:
        self.phase = "done" * (host.now > 0)


def test_an_exception_counts_only_if_it_can_happen() -> None:
    def world(loses: bool) -> World:
        return World.of(Lender("lender"), Failing("a"), timing=Timing(latency=(0, 1), loses=loses))

    assert result(no_handler_raises(scenario_of(world, {"loses": False}))) == "holds"
    assert result(no_handler_raises(scenario_of(world, {"loses": True}))) == "found"


def test_what_it_cannot_decide_is_declined() -> None:
    assert "quiescent" in result(quiescent(timed)(lambda world: True))
    assert "liveness" in result(eventually(timed)(lambda world: True))
    assert result(always(timed)(lambda world: world.now < 5)) == "it reads the clock"
    reading = one_holder.over(lease, kind=Reading, timing=Timing())
    assert result(reading) == "a handler reads the clock"


def test_work_depends_neither_on_turns_nor_on_cached_steps() -> None:
    prop = one_holder.over(timed)
    whole = searched(prop)
    search = ZoneSearch(prop.scenario, [prop, no_handler_raises(prop.scenario)], Bounds())
    while not search.is_over:
        search.advance(search.counts.work + 1)
    assert search.counts == whole.counts
