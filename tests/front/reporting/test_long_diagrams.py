"""What a diagram leaves out of a long run, and what it never cuts off."""

from __future__ import annotations

import re

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    adopt,
    always,
    at,
    check,
    eventual_synchrony,
    eventually,
    message,
    monitor,
    on,
    show,
    simulated,
)
from happysim.faults import Crash, Pause
from happysim.trace.timed.shrink import shrink_in_time


class Ticker(Node):
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        host.set_timer("tick", seconds=1)


def ticking() -> World:
    return World.of(Ticker("a"))


@always(ticking)
def stays_up(world):
    return world["a"].is_up


def numbers_in(diagram: str) -> list[int]:
    return [int(each) for each in re.findall(r"^[ x] +(\d+) ", diagram, re.MULTILINE)]


@pytest.mark.slow
def test_steps_that_do_not_matter_are_folded_unless_lines_stand_below_them() -> None:
    verdict = check(stays_up, by=simulated(until=300, faults=[at(250.5, Crash("a"))]))
    assert numbers_in(show(verdict, ascii=True)) == [0, 251]
    assert numbers_in(show(verdict, ascii=True, fold=False)) == [*range(252)]
    drawn = show(verdict, ascii=True, width=40, below={10: ["Z" * 100]})
    assert (10 in numbers_in(drawn), drawn.count("Z")) == (True, 100)


@message
class Arm: ...


@message
class Paint: ...


@message
class Trigger: ...


class Sender(Node):
    """Sends each of three messages once, ten seconds apart."""

    def on_start(self, host):
        for name, seconds in ("arm", 10.5), ("paint", 20.5), ("trigger", 30.5):
            host.set_timer(name, seconds=seconds)

    @on.timer("arm")
    def arm(self, host):
        host.send("a", Arm())

    @on.timer("paint")
    def paint(self, host):
        host.send("a", Paint())

    @on.timer("trigger")
    def trigger(self, host):
        host.send("a", Trigger())


class Trap(Ticker):
    is_armed: bool = False
    is_painted: bool = False
    has_sprung: bool = False

    @on(Arm)
    def arm(self, host, sender, request):
        self.is_armed = True

    @on(Paint)
    def paint(self, host, sender, request):
        self.is_painted = True

    @on(Trigger)
    def trigger(self, host, sender, request):
        self.has_sprung = self.is_armed


def trap() -> World:
    return World.of(Trap("a"), Sender("s"))


@always(trap)
def never_springs(world):
    return not world["a"].has_sprung


@monitor(trap)
class NeverSprings:
    def __call__(self, world, name):
        return not world["a"].has_sprung


@pytest.mark.parametrize("prop", [never_springs, NeverSprings])
def test_a_violation_is_traced_through_the_fields_that_handlers_read(prop) -> None:
    # Ten ticks come before each timer of the sender and its message. Painting is irrelevant.
    assert numbers_in(show(check(prop, by=simulated()), ascii=True, lines=15)) == [
        0,
        11,
        12,
        35,
        36,
    ]


@message
class Request: ...


@message
class Reply: ...


class AsksOnce(Ticker):
    is_waiting: bool = False
    is_served: bool = False

    @on.timer("tick")
    def tick(self, host):
        super().tick(host)
        if self.ticks > 40 and not self.is_waiting:
            self.is_waiting = True
            host.send("b", Request())

    @on(Reply)
    def take(self, host, sender, reply):
        self.is_served = True


class Server(Node):
    @on(Request)
    def serve(self, host, sender, request):
        host.reply(Reply())


@eventually(lambda: World.of(AsksOnce("a"), Server("b")))
def is_served(world):
    return world["a"].is_served


def test_a_stuck_run_shows_the_lost_message_in_its_middle() -> None:
    by = simulated(until=300, faults=[at(30, Crash("b"))])
    drawn = show(check(is_served, by=by), ascii=True)
    assert "is_waiting: False -> True" in drawn
    assert re.search(r"drop Request\(\)|not delivered to b: Request\(\)", drawn)
    assert len(numbers_in(drawn)) <= 31


class Wide(Node):
    values: dict[str, int] = {}
    count: int = 0

    @action
    def go(self, host):
        self.count += 1
        self.values = {letter * 60: self.count for letter in "abcdefgh"}


@pytest.mark.slow
def test_the_texts_of_a_shortest_run_are_cut_before_its_steps_are() -> None:
    verdict = check(always(lambda: World.of(Wide("a")))(lambda world: world["a"].count < 25))
    drawn = show(verdict, ascii=True, width=100)
    assert numbers_in(drawn) == [*range(26)]
    assert all(f"count: {each} -> {each + 1}" in drawn for each in range(25))
    assert len(drawn.splitlines()) <= 80 < len(show(verdict, fold=False, width=100).splitlines())


class Campaign:
    def __init__(self):
        self.motto = "a long text that never changes, " * 5
        self.round = 0

    def retry(self):
        self.round += 1


class Candidate(Node):
    campaign: Campaign = adopt(Campaign())

    def on_start(self, host):
        host.set_timer("retry", seconds=1)

    @on.timer("retry")
    def retry(self, host):
        self.campaign.retry()
        host.set_timer("retry", seconds=1)


class Greeter(Node):
    def on_start(self, host):
        host.send("b", Request())


class Deaf(Node):
    @on(Request)
    def ignore(self, host, sender, request): ...


def test_a_stall_names_the_attribute_of_an_adopted_object_and_draws_the_messages_in_flight() -> (
    None
):
    def cluster() -> World:
        return World.of(Candidate("a"), Greeter("g"), Deaf("b"), faults=Faults())

    prop = eventually(cluster, fair=eventual_synchrony())(lambda world: not world["a"].is_up)
    verdict = check(prop, max_worlds=200)
    assert [each.field for each in verdict.stall.changing] == ["a.campaign.round"]
    assert re.search(r"> *\* +Request\(\)", show(verdict, ascii=True))


@message
class Count:
    value: int


class Wraps(Ticker):
    @on.timer("tick")
    def tick(self, host):
        super().tick(host)
        host.send("b", Count(self.ticks % 80))


class Watches(Ticker):
    highest: int = 0

    @on(Count)
    def take(self, host, sender, count):
        if count.value > self.highest:
            self.highest, self.ticks = count.value, 0


@always(lambda: World.of(Wraps("a"), Watches("b"), Ticker("c")))
def is_heard(world):
    return world["b"].ticks < 9 or "b has given up, and c was not asked"


@pytest.mark.slow
def test_a_long_run_loses_a_pause_that_saved_steps() -> None:
    found = check(is_heard, by=simulated(until=99, faults=[at(9.5, Pause("c"), lasting=5)]))
    assert any(each.is_fault or each.kind.is_timed for each in found.schedule)
    assert not any(each.is_fault or each.kind.is_timed for each in shrink_in_time(found).schedule)


@pytest.mark.slow
def test_a_long_run_shows_where_a_routine_stops_working_and_the_nodes_that_are_named() -> None:
    drawn = show(check(is_heard, by=simulated(until=99)), ascii=True)
    assert re.search(r"Count\(value=79\).*highest: 78 -> 79.*Count\(value=0\)", drawn, re.DOTALL)
    assert ["a", "b", "c"] in [line.split() for line in drawn.splitlines()]


class GivesUp(Node):
    is_served: bool = False
    patience: int = 2

    def on_start(self, host):
        host.set_timer("poll", seconds=1)
        host.set_timer("deadline", seconds=3.75)

    @on.timer("poll")
    def poll(self, host):
        host.set_timer("poll", seconds=1)
        if self.patience:
            host.send("b", Request())

    @on.timer("deadline")
    def give_up(self, host):
        self.patience -= 1
        if self.patience:
            host.set_timer("deadline", seconds=3.75)

    @on(Reply)
    def take(self, host, sender, reply):
        self.is_served = True


@pytest.mark.slow
def test_a_simulated_run_that_misses_its_goal_goes_on_to_the_damage() -> None:
    served = eventually(lambda: World.of(GivesUp("a"), Server("b")))(lambda w: w["a"].is_served)
    by = simulated(until=40, faults=[at(0.5, Crash("b"), lasting=6.7)])
    shrunk = shrink_in_time(check(served, by=by))
    before, after = show(shrunk, ascii=True).split("the run continues without new faults:")
    assert "patience: 1 -> 0" not in before
    assert "patience: 1 -> 0" in after
    assert "Then, up to 40 s: a fires poll 33 times" in after


def test_a_violation_without_steps_marks_the_initial_state() -> None:
    drawn = show(check(always(ticking)(lambda world: world["a"].ticks > 0)), ascii=True)
    assert "Broken (in the initial state)" in drawn
    assert re.search(r"^x 0 ", drawn, re.MULTILINE)
