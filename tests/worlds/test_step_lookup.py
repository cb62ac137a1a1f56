"""Why a step is not enabled, and what each step of a schedule does to messages and timers."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, Script, Timing, World, action, call, durable, on, ordered
from happysim.errors import ScheduleError
from happysim.model.choice import Choice
from happysim.worlds.schedule_steps import (
    hidden_timer_resets,
    schedule_start,
    schedule_steps,
    timer_spans,
)
from happysim.worlds.step_lookup import find, find_by_prefix, not_enabled, why_not
from tests.support.nodes import Ping, chain


class Watcher(Node):
    is_watching: bool = False

    def on_start(self, host):
        host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        host.broadcast(Ping(1))
        host.broadcast(Ping(2))
        host.set_timer("beat", seconds=2)

    @action
    def watch(self, host):
        self.is_watching = True
        host.set_timer("silence", seconds=(3, 4))

    @action
    def watch_no_more(self, host):
        self.is_watching = False
        host.cancel_timer("silence")

    @on(Ping)
    def hear(self, host, sender, ping):
        if self.is_watching:
            host.set_timer("silence", seconds=5)

    @on.timer("silence")
    def fail(self, host):
        raise KeyError


def client():
    yield call("a", Ping(3))


def watchers(**options):
    return World.of(Watcher("a"), Watcher("b"), Script("c", client), **options)


@pytest.mark.parametrize(
    ("step", "why"),
    [
        ("drop a -> b Ping(value=1)", "Faults(drops=...) has no budget left"),
        ("deliver b -> a Ping(value=1)", "no such message is in flight"),
        ("crash b", "the scenario's Faults and network do not allow this fault here"),
        (
            "deliver a -> b Ping(value=2)",
            "the ordered network, a cut or a crash holds the message back",
        ),
        ("fire c sleep", "the script c does not do that now"),
        ("fire a silence", "it is not enabled"),
    ],
)
def test_the_declaration_that_forbids_a_step_is_named(step, why):
    world = watchers(network=ordered(), faults=Faults(crashes=1, crashable=("a",)))
    assert why_not(world.step("fire a beat"), Choice.parse(step)) == why


def test_a_prefix_names_its_exact_match_or_its_only_one():
    world = watchers()
    assert str(find_by_prefix(world, "act a watch")) == "act a watch"
    assert str(find_by_prefix(world, "act a watch_")) == "act a watch_no_more"
    with pytest.raises(ScheduleError) as caught:
        find_by_prefix(world, "fire")
    listed = "\n    fire a beat\n    fire b beat"
    assert str(caught.value) == f"2 steps start with 'fire'; give more of:{listed}"
    with pytest.raises(TypeError, match="each step as a separate string"):
        find_by_prefix(world, ["fire"])


def test_an_error_lists_the_enabled_steps():
    for limit, listed in (0, "(nothing)"), (1, "act n up"):
        ending = f"\n  enabled steps:\n    {listed}"
        assert not_enabled("junk", chain(limit)) == f"not enabled here: junk{ending}"
        with pytest.raises(ScheduleError) as caught:
            find_by_prefix(chain(limit), "junk")
        assert str(caught.value) == f"no enabled step starts with 'junk'{ending}"
    assert "exists only in a simulation" in not_enabled("pause n", chain())


def test_a_timer_lasts_until_it_fires_is_reset_or_is_cancelled():
    world = watchers()
    schedule = ["act b watch", "fire a beat", "act b watch", "act b watch_no_more", "act b watch"]
    assert [*timer_spans(schedule_start(world), [*schedule_steps(world, schedule)])] == [
        ("a", "beat", (1, 1), 0, 2, True),
        ("b", "silence", (3, 4), 1, 3, False),
        ("b", "silence", (3, 4), 3, 4, False),
        ("b", "beat", (1, 1), 0, 5, False),
        ("a", "beat", (2, 2), 2, 5, False),
        ("b", "silence", (3, 4), 5, 5, False),
    ]


def test_each_step_has_its_messages_and_a_step_that_raises_is_the_last():
    schedule = ["fire a beat", "drop a -> b Ping(value=2)", "invoke c -> a Ping(value=3) as call 1"]
    schedule += ["act a watch", "fire a silence", "fire b beat"]
    steps = [*schedule_steps(watchers(faults=Faults(drops=1)), schedule)]
    assert [(step.node, len(step.sends), step.timers, step.records) for step in steps] == [
        ("a", 2, ("beat",), False),
        ("", 0, (), False),
        ("c", 1, (), True),
        ("a", 0, ("beat", "silence"), False),
        ("a", 0, (), False),
    ]
    assert [step.receives for step in steps] == [None, steps[0].sends[1], None, None, None]
    with pytest.raises(ScheduleError, match=r"^choice 2: not enabled here: fire a silence"):
        list(schedule_steps(watchers(), ["fire a beat", "fire a silence"]))


def test_a_delivery_that_only_resets_a_timer_is_found_where_it_could_arrive():
    together = ["fire a beat", "act b watch"]
    apart = ["act b watch", "act b watch_no_more", "fire a beat"]
    assert hidden_timer_resets(watchers(), together) == {("b", "silence")}
    assert hidden_timer_resets(watchers(), apart) == set()
    assert hidden_timer_resets(watchers(), apart, in_any_order=True) == {("b", "silence")}


class Saver(Node):
    count: int = durable(0)

    @action
    def save(self, host):
        self.count += 1
        host.sync()
        self.count += 1
        host.sync()


@pytest.mark.parametrize(
    ("point", "count"),
    [("at sync 1", 1), ("at sync 2", 2), ("at sync 9", None), ("at sync 1 without send 1", None)],
)
def test_a_handler_crashes_only_at_a_point_that_it_has(point, count):
    world = World.of(Saver("n"), faults=Faults(crashes=1))
    found = find(world, f"act n save crashing {point}")
    assert (found and world.take(*found)["n"].count) == count


class Gambler(Node):
    total: tuple[int, ...] = ()

    def on_start(self, host):
        host.set_timer("roll", seconds=1)

    @on.timer("roll")
    def roll(self, host):
        self.total = (host.choose(range(20)), host.choose(range(20)))


@pytest.mark.parametrize("picks", [(0, 0), (1, 12), (12, 1), (19, 19)])
def test_a_step_with_a_time_runs_only_its_own_picks(picks):
    world = World.of(Gambler("a"))
    wanted = Choice.parse(f"fire a roll choosing {picks[0]}, {picks[1]}", 10**9)
    assert world.take(*find(world, wanted))["a"].total == picks
    assert len(world.tables.states[0]) <= 5
    assert len(world.choices()) == 400


class Stamper(Node):
    stamp: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)
        host.send(host.name, Ping(0))

    def stamp_or_not(self, host):
        readings = host.choose([2, 1, 0])
        self.stamp = sum(host.now for _ in range(readings)) - 1

    @on.timer("tick")
    def tick(self, host):
        self.stamp_or_not(host)

    @on(Ping)
    def ping(self, host, sender, ping):
        self.stamp_or_not(host)


@pytest.mark.parametrize("step", ["fire a tick", f"deliver a -> a {Ping(0)}"])
@pytest.mark.parametrize(("rest", "stamp"), [("choosing 0", -1), ("choosing 1 reading 5", 4)])
def test_a_step_is_found_although_its_other_picks_read_the_clock_more_often(step, rest, stamp):
    world = World.of(Stamper("a"), timing=Timing())
    wanted = Choice.parse(f"{step} {rest}", 10**9)
    assert world.take(*find(world, wanted))["a"].stamp == stamp
