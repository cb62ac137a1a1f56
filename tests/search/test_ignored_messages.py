"""How consuming ignored messages affects each sort of property and search."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    always,
    bfs,
    bounded,
    check,
    dfs,
    duplicating,
    explore,
    message,
    on,
    ordered,
    pct,
    quiescent,
    replay,
    shrink,
    simulated,
    step_always,
    uniform,
    unordered,
)
from properties.support.sizes import sized

NETWORKS = [unordered, duplicating, ordered]


@message
class Ask: ...


@message
class Granted: ...


@message
class Done: ...


class Busy(Node):
    """Serves one client at a time, and ignores other requests meanwhile."""

    serves: str = ""

    @on(Ask)
    def ask(self, host: Host, sender: str, ask: Ask) -> None:
        if not self.serves:
            self.serves = sender
            host.reply(Granted())

    @on(Done)
    def done(self, host: Host, sender: str, done: Done) -> None:
        self.serves = ""


class Guest(Node):
    served: bool = False

    def on_start(self, host: Host) -> None:
        host.send("busy", Ask())

    @on(Granted)
    def granted(self, host: Host, sender: str, granted: Granted) -> None:
        if not self.served:
            self.served = True
            host.reply(Done())


def two_guests(network: Any = None) -> World:
    return World.of(Busy("busy"), Guest("g1"), Guest("g2"), network=network and network())


@quiescent(two_guests)
def all_are_served(world: World) -> bool:
    return all(guest.served for guest in world.nodes(Guest))


@always(two_guests)
def one_is_served_at_a_time(world: World) -> bool:
    return world["busy"].serves in ("", "g1", "g2")


@always(two_guests)
def some_ask_is_on_its_way_or_was_granted(world: World) -> bool:
    asked = sum(isinstance(each.message, Ask) for each in world.in_flight)
    return asked > 0 or world["g1"].served or world["g2"].served or bool(world["busy"].serves)


@pytest.mark.slow
@pytest.mark.parametrize("network", [*NETWORKS][:: sized(4, 1)])
@pytest.mark.parametrize(
    "by",
    [bfs(), dfs(), uniform(seed=1), pct(seed=1), simulated(seed=1, runs=20, until=60)],
    ids=["bfs", "dfs", "uniform", "pct", "simulated"],
)
def test_an_ignored_client_waits_forever_on_every_network(by: Any, network: Any) -> None:
    asked = all_are_served.over(two_guests, network=network)
    verdict = check(asked, by=by)
    assert verdict.broken
    assert check(verdict.of, by=replay(verdict.schedule)).broken
    small = shrink(verdict)
    assert check(small.of, by=replay(small.schedule)).broken


@pytest.mark.parametrize("by", [bfs(reduce=True), dfs(reduce=True, deepening=True)])
@pytest.mark.parametrize("network", NETWORKS[:2])
def test_a_search_without_dead_messages_finds_it_too(by: Any, network: Any) -> None:
    assert check(all_are_served.over(two_guests, network=network), by=by).broken


@pytest.mark.parametrize("network", NETWORKS[:2])
def test_a_property_that_reads_only_fields_keeps_the_smaller_state_space(network: Any) -> None:
    fields = one_is_served_at_a_time.over(two_guests, network=network)
    alone = explore(fields.scenario, fields)
    counted = explore(fields.scenario)
    at_rest = explore(fields.scenario, fields, all_are_served.over(two_guests, network=network))
    assert (alone.worlds, alone.steps) == (counted.worlds, counted.steps)
    assert alone.worlds < at_rest.worlds


def test_a_property_that_reads_messages_in_flight_sees_them_consumed() -> None:
    @always(two_guests)
    def both_were_heard_or_wait(world: World) -> bool:
        asked = sum(isinstance(each.message, Ask) for each in world.in_flight)
        served = sum(guest.served for guest in world.nodes(Guest))
        granted = sum(isinstance(each.message, Granted) for each in world.in_flight)
        return asked + served + granted >= 2

    verdict = check(both_were_heard_or_wait)
    assert str(verdict) == "Broken (in 2 steps, shortest)"


def test_ignoring_a_message_is_not_a_step_for_step_properties() -> None:
    @step_always(two_guests)
    def something_happens(before: World, after: World) -> bool:
        return any(
            (one.serves if one.name == "busy" else one.served)
            != (other.serves if other.name == "busy" else other.served)
            for one, other in zip(before.nodes(), after.nodes(), strict=True)
        )

    alone = check(something_happens)
    beside = explore(two_guests, something_happens, all_are_served)[something_happens]
    assert alone.holds
    assert beside.holds


def test_an_ignored_delivery_is_not_offered_but_can_be_taken() -> None:
    world = two_guests().step("deliver g1 -> busy Ask()")
    assert [str(each) for each in world.choices()] == ["deliver busy -> g1 Granted()"]
    world = world.step("deliver g2 -> busy Ask()")
    assert [type(each.message) for each in world.in_flight] == [Granted]


def test_a_partition_holds_back_messages_that_would_be_ignored() -> None:
    def cut() -> World:
        faults = Faults(partitions=1)
        nodes = Busy("busy"), Guest("g1"), Guest("g2")
        return World.of(*nodes, network=unordered(loses=False), faults=faults).after(
            "deliver g1 -> busy Ask()", "partition g2 | busy g1"
        )

    @always(cut)
    def the_other_waits(world: World) -> bool:
        return world.partition is None or any(
            isinstance(each.message, Ask) for each in world.in_flight
        )

    assert check(the_other_waits).holds


@bounded(max_depth=2)
def shallow() -> World:
    return two_guests()


def test_a_depth_limit_leaves_out_pending_ignored_deliveries() -> None:
    @quiescent(shallow)
    def nothing(world: World) -> bool:
        return True

    assert not check(nothing).broken


def test_known_limit_on_a_duplicating_network_messages_in_flight_depend_on_other_properties() -> (
    None
):
    @always(two_guests, network=duplicating)
    def asks_stay(world: World) -> bool:
        return sum(isinstance(each.message, Ask) for each in world.in_flight) == 2

    at_rest = all_are_served.over(two_guests, network=duplicating)
    assert check(asks_stay).holds
    assert explore(asks_stay.scenario, asks_stay, at_rest)[asks_stay].broken


def test_a_message_may_be_ignored_by_choice_in_each_of_several_ways() -> None:
    class Moody(Node):
        heard: bool = False

        @on(Ask)
        def ask(self, host: Host, sender: str, ask: Ask) -> None:
            if host.choose(["yes", "no", "never"]) == "yes":
                self.heard = True

    class Asker(Node):
        def on_start(self, host: Host) -> None:
            host.send("moody", Ask())

    @quiescent(lambda: World.of(Moody("moody"), Asker("asker")))
    def it_is_heard(world: World) -> bool:
        return world["moody"].heard

    assert str(check(it_is_heard)) == "Broken (in 1 step, shortest)"
    for mood in ("'no'", "'never'"):
        run = replay([f"deliver asker -> moody Ask() choosing {mood}"])
        assert check(it_is_heard, by=run).broken
