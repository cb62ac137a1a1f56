"""The diagnosis of an infinite state space, and the bound that it suggests."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

import pytest

from happysim import (
    Host,
    Node,
    Script,
    World,
    action,
    always,
    bfs,
    bounded,
    call,
    check,
    duplicating,
    eventually,
    explore,
    message,
    on,
    ordered,
    quiescent,
)
from happysim.front.reporting.state_growth import growth_in, proved_bound_in
from happysim.spec.bounded_proof import BoundedProof
from happysim.spec.evidence_rule import nothing_to_check
from happysim.spec.scenario import scenario_of
from tests.support.tables import slow_case


class Clock(Node):
    ticks: int = 0
    steady: str = "x"

    @action
    def tick(self, host: Host) -> None:
        self.ticks += 1


class Log(Node):
    lines: list[str] = []

    @action
    def write(self, host: Host) -> None:
        self.lines.append("line")


def clocks() -> World:
    return World.of(Clock("a"), Clock("b"))


def log() -> World:
    return World.of(Log("log"))


@message
class Ask: ...


class Server(Node):
    @on(Ask)
    def answer(self, host: Host, sender: str, ask: Ask) -> None:
        host.respond(1)


def asks_for_ever() -> Any:
    while True:
        yield call("server", Ask())


def asking() -> World:
    return World.of(Server("server"), Script("client", asks_for_ever))


def small() -> World:
    class Small(Node):
        n: int = 0

        @action(when=lambda self: self.n < 3)
        def go(self, host: Host) -> None:
            self.n += 1

    return World.of(Small("a"))


def why(scenario: Any, worlds: int = 2000) -> str:
    made = scenario_of(scenario)
    explore(made, max_worlds=worlds)
    return growth_in(made)


@pytest.mark.parametrize(
    ("scenario", "what"),
    [(clocks, "Clock.ticks has grown to "), slow_case(log, "Log.lines has reached length ")],
)
def test_a_field_that_grows_is_named_and_its_bound_ends_the_search(
    scenario: Any, what: str
) -> None:
    said = why(scenario)
    assert said.startswith(what)
    line = re.search(
        r"@(bounded\(.*\)) above `def (\w+)`; runs beyond a bound are only sampled$", said
    )
    assert line
    assert line[2] == scenario.__name__
    bounded_scenario = eval(line[1], {**globals(), "bounded": bounded})(scenario)
    assert str(check(always(bounded_scenario)(lambda world: True))).startswith(
        "Holds (exhaustive w"
    )


def test_a_scenario_that_has_bounded_already_is_not_told_to_write_a_second() -> None:
    @bounded(assuming=lambda world: True)
    def assumed() -> World:
        return clocks()

    said = why(assumed)
    assert "add `within=lambda world: all(each.ticks" in said
    assert "to the @bounded above `def assumed`" in said


def test_a_client_that_sends_forever_is_named() -> None:
    assert why(asking, 200).startswith("the client script client has made ")


def test_nothing_is_reported_if_nothing_grows() -> None:
    assert why(small) == ""
    assert growth_in(scenario_of(small)) == ""


class Resender(Node):
    waits: bool = False  # for its own message, before it sends another

    def on_start(self, host: Host) -> None:
        host.set_timer("again", seconds=1)

    @on.timer("again")
    def again(self, host: Host) -> None:
        host.send(self.name, Ask())
        if not self.waits:
            host.set_timer("again", seconds=1)

    @on(Ask)
    def heard(self, host: Host, sender: str, ask: Ask) -> None:
        host.set_timer("again", seconds=1)


@pytest.mark.slow
def test_a_message_that_piles_up_is_named_and_each_remedy_ends_the_search() -> None:
    said = why(World.of(Resender("a")))
    assert said.startswith("`fire a again` can send Ask() any number of times")
    assert "the default strategy and state_sets() allow for that" in said
    assert "World.of(..., network=duplicating())" in said
    assert check(always(lambda: World.of(Resender("a")))(lambda world: True)).holds
    for mended in (
        World.of(Resender("a"), network=duplicating()),
        World.of(Resender("a", waits=True)),
    ):
        assert explore(mended, max_worlds=100).complete
        assert why(mended) == ""


@pytest.mark.slow
def test_the_advice_bounds_every_field_that_grows_and_no_messages() -> None:
    def three() -> World:
        return World.of(Resender("a"), Clock("clock"), Log("log"))

    said = why(three, 12_000)
    assert said.startswith("`fire a again` can send Ask()")
    assert re.search(r"Clock.ticks has grown to \d+", said)
    assert re.search(r"Log.lines has reached length \d+", said)
    assert "in_flight" not in said
    line = re.search(r"@(bounded\(.*\)) above", said)
    assert line
    assert check(always(eval(line[1])(three))(lambda world: True), max_worlds=50_000).holds


def test_a_message_that_piles_up_is_named_unless_within_reads_the_messages() -> None:
    def limited(within: Any) -> Any:
        return bounded(within=within)(lambda: World.of(Resender("a")))

    assert why(limited(lambda world: world["a"].is_up), 100).startswith("`fire a again` can send")
    assert why(limited(lambda world: len(world.in_flight) <= 500), 100) == ""


def test_an_ordered_network_is_not_told_to_duplicate() -> None:
    said = why(World.of(Resender("a"), network=ordered()), 100)
    assert "@bounded(max_depth=20)" in said
    assert "duplicating" not in said


def test_a_property_of_quiescence_is_not_promised_a_proof() -> None:
    scenario = scenario_of(lambda: World.of(Resender("a")))
    explore(scenario, max_worlds=100)
    said = growth_in(scenario, [quiescent(scenario)(lambda world: True)])
    assert "duplicating" in said
    assert "the default strategy" not in said


class Retrier(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("retry", 0, seconds=1)

    @on.timer("retry")
    def retry(self, host: Host, attempt: int) -> None:
        host.set_timer("retry", attempt + 1, seconds=1)


def test_a_timer_whose_data_grows_is_named() -> None:
    assert why(World.of(Retrier("a")), 100).startswith("the timer `retry` of a is set with ever")


def test_a_suggested_bound_warns_that_it_may_hide_livelocks() -> None:
    scenario = scenario_of(lambda: World.of(Log("log")))
    explore(scenario, max_worlds=100)
    assert "would hide a livelock" in growth_in(scenario, [eventually(log)(lambda world: False)])
    assert "livelock" not in growth_in(scenario, [always(log)(lambda world: True)])


def test_a_field_that_within_reads_is_not_called_unbounded() -> None:
    limited = bounded(within=lambda world: all(each.ticks < 99 for each in world.nodes(Clock)))
    text = why(limited(clocks))
    assert "extend" not in text
    assert "within= already reads `ticks`" in text


def test_a_vacuous_property_is_offered_no_bound() -> None:
    prop = always(clocks)(lambda world: world["a"].ticks >= 0)
    report = explore(clocks, prop, by=bfs(), max_worlds=5)
    proved = replace(report[prop], notes=(BoundedProof("it is small", "True", ("far",)).note,))
    report = replace(report, verdicts={prop: proved})
    assert "that bound has no run for far" in proved_bound_in(report)
    assert not proved_bound_in(replace(report, warnings=(nothing_to_check(prop.name, "idle"),)))
