"""Endless writes do not starve guided runs: some episodes cap them, and no run ends with them."""

from __future__ import annotations

import os
from dataclasses import dataclass

import pytest

from happysim import Node, World, action, always, no_deadlock, on, quiescent
from happysim.invariants import converges
from happysim.kernel.switch import VARIABLE
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided import episode, guided_search
from happysim.search.guided.caps import Cap
from happysim.search.guided.episode import Limits, Plan
from happysim.search.guided.guided_search import GuidedSearch, Options
from happysim.spec.scenario import Bounds
from tests.support.kernels import needs_native, one_kernel

pytestmark = one_kernel


@dataclass(frozen=True)
class Page:
    capacity: int = 100
    rows: tuple[str, ...] = ()


class Grower(Node):
    number: int = 10
    register: int = 0
    ticks: int = 0
    beats: list[int] = []
    clock: dict[str, int] = {}
    votes: set[str] = set()
    page: Page = Page()

    def on_start(self, host):
        host.set_timer("tick")
        host.set_timer("beat")

    @action
    def count(self, host):
        self.number += 1

    @action
    def jump(self, host):
        self.register += 42

    @action
    def stamp(self, host):
        self.clock[self.name] = self.clock.get(self.name, 0) + 1

    @action
    def vote(self, host):
        self.votes = set("abcde"[: len(self.votes) + 1])

    @action
    def insert(self, host):
        self.page = Page(rows=(*self.page.rows, "row"))

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        host.set_timer("tick")

    @on.timer("beat")
    def beat(self, host):
        self.beats.append(0)
        host.set_timer("beat")


@dataclass(frozen=True)
class Item:
    writer: str
    number: int


class Writer(Node):
    most: int = 10**6
    writes: int = 0
    items: set[Item] = set()

    @action(when=lambda self: self.writes < self.most)
    def write(self, host):
        self.writes += 1
        item = Item(self.name, self.writes)
        self.items.add(item)
        host.broadcast(item)

    @on(Item)
    def receive(self, host, sender, item):
        self.items.add(item)


def writers(most=10**6):
    return World.of(Writer("a", most=most), Writer("b", most=most))


def anything(**arguments):
    return always(writers, **arguments)(lambda world: True)


def converging(**arguments):
    return converges(writers, value="items", updates="write", **arguments)


def episode_of(*properties, growth=None):
    plan = Plan(properties[0].scenario, properties, Bounds(), 1, None, False, growth=growth)
    return plan.episode(0, Limits())


def schedules_of(made, runs):
    schedules = []
    for _ in range(runs):
        made.run()
        schedules.append([*map(str, made.model.schedule(made.runs.steps()))])
    return schedules


@pytest.mark.parametrize(
    ("name", "times"),
    {"count": 2, "stamp": 2, "insert": 2, "beat": 2, "jump": 1, "vote": 5, "tick": 5}.items(),
)
def test_a_cap_limits_writes_but_not_votes_or_ticks(name, times):
    world = World.of(*map(Grower, "abcde"))
    cap = Cap([world], 2)
    state = world.state_number(0)
    (event,) = [event for event in world.tables.events(0, state) if str(event.what) == name]
    taken = 0
    for _ in range(5):
        for effect in cap.allowed(0, state, event, world.tables.event_effects(0, state, event)):
            state = effect.state
            taken += 1
    assert taken == times


def test_capped_runs_deliver_beyond_the_cap():
    sizes = set()

    def note(world):
        sizes.add(len(world["a"].items))
        return True

    schedules_of(episode_of(always(writers)(note), growth=2), 500)
    assert max(sizes) == 4


@pytest.mark.parametrize(
    "make",
    [
        lambda: quiescent(writers)(lambda world: False),
        lambda: no_deadlock(writers),
        lambda: converges(writers, value="writes"),
    ],
)
def test_a_state_whose_steps_a_cap_hides_is_not_an_end(make):
    made = episode_of(make(), growth=2)
    assert max(map(len, schedules_of(made, 30))) <= 8
    assert not made.result.hits


def test_a_run_that_heads_for_quiescence_takes_no_declared_update():
    assert min(map(len, schedules_of(episode_of(converging()), 10))) < 50


def test_updates_run_out_if_another_property_needs_that():
    made = episode_of(converging(most=9), quiescent(writers, most=9)(lambda world: True))
    assert {len(schedule) for schedule in schedules_of(made, 5)} == {4 * 9}


@needs_native
@pytest.mark.parametrize("growth", [None, 2])
def test_both_kernels_make_the_same_runs(monkeypatch, growth):
    native = schedules_of(episode_of(converging(), growth=growth), 20)
    monkeypatch.setenv(VARIABLE, "reference")
    assert schedules_of(episode_of(converging(), growth=growth), 20) == native


def test_an_episode_of_large_states_ends_early(monkeypatch):
    monkeypatch.setattr(episode, "_VALUES_MAX", 500)
    monkeypatch.setattr(episode, "_STARVED_VALUES", 100)
    monkeypatch.setattr(episode, "_INITIAL_SIZE_MIN", 0)
    made = episode_of(anything())
    schedules_of(made, 100)
    assert made.is_over


@pytest.fixture
def runs_of(monkeypatch):
    """Return a function that lists the runs of a short search, in which all phases are short."""
    monkeypatch.setattr("happysim.cluster.forked_workers.can_fork", lambda: hasattr(os, "fork"))
    monkeypatch.setattr(episode, "_STARVED_VALUES", 100)
    monkeypatch.setattr(episode, "_INITIAL_SIZE_MIN", 0)
    monkeypatch.setattr(episode, "_FLOODING_WORK", 2000)
    monkeypatch.setattr(guided_search, "_WORK_ALONE", 20_000)
    monkeypatch.setattr(guided_search, "_CAPPED_WORK", 5000)

    def runs_of(prop, workers=1):
        runs = []
        options = Options(1, limits=Limits(steps=2000), workers=workers)
        search = GuidedSearch(CheckedSearch(prop.scenario, [prop], Bounds()), options, None)
        for run in search._runs:
            runs.append(run)
            search._take(run)
        return runs

    return runs_of


@pytest.mark.parametrize(("most", "is_starved"), [(1, False), (1000, True)])
def test_only_starved_runs_get_capped_ones_between_them(monkeypatch, runs_of, most, is_starved):
    with_caps = runs_of(anything(most=most))
    monkeypatch.setattr(guided_search, "_CAPS", ())
    without_caps = runs_of(anything(most=most))
    assert (with_caps != without_caps) == is_starved
    kept = [run for run in with_caps[:-1] if run.quiet_runs is not None]
    assert kept == [run for run in without_caps if run.quiet_runs is not None][: len(kept)]


def test_the_first_episode_of_one_node_runs_alone_for_longer(monkeypatch, runs_of):
    prop = always(lambda: World.of(Grower("a")))(lambda world: True)
    usual = runs_of(prop)
    monkeypatch.setattr(guided_search, "_WORK_FIRST", 1)
    assert runs_of(prop) == usual


def test_the_order_of_small_runs_does_not_depend_on_workers(runs_of):
    assert runs_of(anything(), workers=2) == runs_of(anything())
