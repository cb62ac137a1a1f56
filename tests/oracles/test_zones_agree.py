"""Zones reach the same states as an enumeration of integer times, on random timed models.

All durations are a few nanoseconds. The enumeration keeps the age of each timer, message and pause,
and has a step that adds one nanosecond. It follows the rules in `model/timing.py` clause by clause,
on plain worlds, and uses nothing from `search/zones`.
"""

from __future__ import annotations

from collections.abc import Iterator
from fractions import Fraction
from itertools import count
from math import inf
from random import Random
from typing import Any, NamedTuple

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    call,
    duplicating,
    durable,
    message,
    on,
    ordered,
    sleep,
    unordered,
)
from happysim.model.choice import Kind
from happysim.search.timing.validation import forbidden_by_timing
from happysim.search.zones.checks import Checks
from happysim.search.zones.graph import Counts, ZoneGraph
from happysim.search.zones.limits import Limits
from happysim.search.zones.steps import Steps
from happysim.search.zones.times import constraints_of, timed_schedule
from happysim.smt.realise import Realised, realise_schedule
from happysim.spec.scenario import Bounds, scenario_of
from happysim.worlds.schedule_steps import schedule_start, schedule_step
from tests.support.kernels import one_kernel

pytestmark = one_kernel
NS = Fraction(1, 10**9)
# A model is drawn again unless its enumeration has this size.
WORLDS_MIN, MOMENTS_MAX = 12, 3000


@message
class Note:
    kind: int


@message
class Ask: ...


class Drawn(Node):
    """Reacts to each event in a way that is drawn from `seed`, its `phase` and the event."""

    seed: int
    sends_left: int = durable(1)
    has_answered: bool = durable(False)
    phase: int = 0

    def react(self, host: Any, event: str) -> None:
        draw = Random(f"{self.seed} {host.name} {self.phase} {event}")
        if draw.random() < 0.6 and event != "start":
            self.phase = draw.randrange(4)
        for timer in ("t", "u"):
            low, way = draw.randrange(5), draw.random()
            if way < (0.7 if event == "start" else 0.3):
                host.set_timer(timer, seconds=(low / 1e9, (low + draw.choice((0, 0, 1))) / 1e9))
            elif way < 0.45:
                host.cancel_timer(timer)
        if self.sends_left and draw.random() < 0.6:
            self.sends_left -= 1
            host.send(draw.choice((*host.peers, *host.peers, host.name)), Note(draw.randrange(2)))
            if draw.random() < 0.3:
                host.sync()

    def on_start(self, host: Any) -> None:
        self.react(host, "start")
        if self.seed % 7 == 0:
            self.phase = host.choose((0, 1))

    @on(Note)
    def note(self, host: Any, sender: str, note: Note) -> None:
        self.react(host, f"note {note.kind}")

    @on(Ask)
    def ask(self, host: Any, sender: str, ask: Ask) -> None:
        if not self.has_answered:
            self.has_answered = True
            host.respond(self.phase % 2)
        self.react(host, "ask")

    @on.timer("t")
    def t(self, host: Any) -> None:
        self.react(host, "t")

    @on.timer("u")
    def u(self, host: Any) -> None:
        self.react(host, "u")

    @action(when=lambda self: self.phase == 3)
    def act(self, host: Any) -> None:
        self.react(host, "act")


def client() -> Any:
    yield sleep(2e-9)
    yield call("a", Ask(), timeout=2e-9)


FAULTS: list[dict[str, Any]] = [
    {},
    {"drops": 1},
    {"duplicates": 1},
    {"crashes": 1},
    {"crashes": 1, "partial_sends": 1},
    {"crashes": 1, "unsynced_loss": True, "wipes": 1},
    {"fills": 1},
    {"partitions": 1},
    {"cuts": 1},
    {"pauses": 1, "pause_max": 2e-9},
    {"pauses": 2, "pause_max": 1e-9, "crashable": ("a",)},
    {"pauses": 1, "pause_max": 3e-9, "crashable": ("a",), "partitions": 1},
    {"pauses": 1, "pause_max": 2e-9, "crashable": ("b",), "crashes": 1},
]


def drawn_world(seed: int, attempt: int) -> World:
    draw = Random(f"{seed} {attempt}")

    def span() -> tuple[Fraction, Fraction | None]:
        low = draw.choice((0, 0, 1, 2))
        return low * NS, None if draw.random() < 0.15 else (low + draw.randrange(3)) * NS

    timing = Timing(
        latency=span(),
        links={("a", "b"): span()} if draw.random() < 0.4 else {},
        timers={"u": span()} if draw.random() < 0.2 else {},
        loses=draw.random() < 0.4,
    )
    has_client = seed % 5 == 0
    nodes = [Drawn(name, seed + 1000 * attempt, draw.choice((1, 2 - has_client))) for name in "ab"]
    world = World.of(
        *nodes,
        *[Script("c", client)] * has_client,
        network=(unordered, ordered, duplicating)[seed % 3](),
        faults=Faults(**FAULTS[seed % len(FAULTS)]),
        timing=timing,
    )
    for _ in range(2 * (seed % 4 == 3)):
        world = world.step(draw.choice(world.choices())) if world.choices() else world
    return world


class Flying(NamedTuple):
    """A message, with the time until it may arrive, and until it is late."""

    link: tuple[str, str]
    text: str
    wait: int
    left: float
    must: bool


class Moment(NamedTuple):
    """A world. Each timer has the least and the most time until it fires, and a pause the most."""

    numbers: tuple[int, ...]
    flying: tuple[Flying, ...]
    timers: tuple[tuple[tuple[str, str], tuple[int, float]], ...]
    paused: tuple[tuple[str, int], ...]
    pauses: float


class Enumeration:
    def __init__(self, first: World) -> None:
        self.first, self.tables, self.timing = first, first.tables, first.tables.declared.timing
        self.kind, self.faults = self.tables.network.kind, self.tables.faults
        self.tables.include_all_crashes()
        self.steps: dict[tuple[int, ...], list[Any]] = {}

    def start(self) -> Moment:
        start = schedule_start(self.first)
        timers = {
            (name, timer): self.delay(timer, seconds)
            for name, each in start.timers.items()
            for timer, seconds in each.items()
        }
        flying = [*map(self.sent, start.in_flight)]
        return self.moment(self.first.numbers, flying, timers, {}, self.faults.pauses)

    def next_steps(self, moments: set[Moment]) -> dict[str, set[Moment]]:
        """Return each step that can be taken, now or later, with the moments that it leads to."""
        found: dict[str, set[Moment]] = {"": {*moments}}
        todo = [*moments]
        while todo:
            for step, then in self.after(todo.pop()):
                todo += [then] * (not step and then not in found[""])
                found.setdefault(step, set()).add(then)
        del found[""]
        return found

    def reached(self, moments_max: int) -> set[Any] | None:
        """Return each reachable world with its paused nodes, or None if there are too many."""
        todo = [self.start()]
        seen = set(todo)
        while todo:
            fresh = {each for _, each in self.after(todo.pop())} - seen
            seen |= fresh
            todo += fresh
            if len(seen) > moments_max:
                return None
        return {(each.numbers, tuple(name for name, _ in each.paused)) for each in seen}

    def world(self, numbers: tuple[int, ...]) -> World:
        return World(self.tables, numbers[:-2], *numbers[-2:])

    def moment(self, numbers: Any, flying: Any, timers: Any, paused: Any, pauses: float) -> Moment:
        flying = sorted(flying, key=lambda each: each.link if self.kind == "ordered" else each)
        timers, paused = (tuple(sorted(each.items())) for each in (timers, paused))
        return Moment(numbers, tuple(flying), timers, paused, pauses)

    def delay(self, timer: str, seconds: Any) -> tuple[Any, ...]:
        given = self.timing.timers.get(timer, seconds)
        return tuple(inf if each is None else round(each * 10**9) for each in given)

    def sent(self, content: Any) -> Flying:
        link, must = content[:2], self.kind == "ordered" or not self.timing.loses
        return Flying(link, content.text, *self.latency(link), must)

    def latency(self, link: tuple[str, str]) -> tuple[int, float]:
        low, high = self.timing.links.get(link, self.timing.latency)
        return int(low / NS), inf if high is None else int(high / NS)

    def status(self, world: World, name: str) -> str:
        slot = self.tables.slot_of[name]
        return getattr(self.tables.states[slot].values[world.state_number(slot)], "status", "")

    def is_closed(self, world: World, link: tuple[str, str]) -> bool:
        sides = [set(side) for side in world.happysim_sides()]
        is_split = bool(sides) and "c" not in link and not any(set(link) <= e for e in sides)
        return is_split or link in world.cut_links or self.status(world, link[1]) == "down"

    def after(self, now: Moment) -> Iterator[tuple[str, Moment]]:
        world, timers, paused = self.world(now.numbers), dict(now.timers), dict(now.paused)
        yield from (("", each) for each in self.tick(now, world))
        for name in world.node_classes:
            if name in paused:
                rest = {each: left for each, left in paused.items() if each != name}
                due = [
                    each._replace(left=max(0, each.left)) if each.link[1] == name else each
                    for each in now.flying
                ]
                yield f"resume {name}", self.moment(now.numbers, due, timers, rest, now.pauses)
            elif now.pauses and name in (self.faults.crashable or "ab"):
                more = {**paused, name: round(self.faults.pause_max * 1e9)}
                if self.status(world, name) == "up":
                    then = self.moment(now.numbers, now.flying, timers, more, now.pauses - 1)
                    yield f"pause {name}", then
        if now.numbers not in self.steps:
            taken = [(*each, world.take(*each)) for each in world.enabled()]
            self.steps[now.numbers] = [
                (world if self.kind == "duplicating" and getattr(move, "is_ignored", 0) else then,
                 schedule_step(world, then, choice, slot))
                for choice, slot, move, then in taken
            ]  # fmt: skip
        for then, step in self.steps[now.numbers]:
            choice = step.choice
            if choice.node in paused and choice.kind not in (Kind.CRASH, Kind.DROP, Kind.DUPLICATE):
                continue
            if choice.kind is not Kind.FIRE or timers[choice.node, choice.what][0] == 0:
                for flying in self.taken(now.flying, choice):
                    yield str(choice), self.applied(now, flying, world, then, step)

    def tick(self, now: Moment, world: World) -> Iterator[Moment]:
        paused, flying = dict(now.paused), []
        if 0 in paused.values() or any(
            self.status(world, each) in ("new", "failing") for each in "ab"
        ):
            return
        if any(most == 0 and name not in paused for (name, _), (_, most) in now.timers):
            return
        for each in now.flying:
            is_closed = self.is_closed(world, each.link)
            waits = self.kind == "ordered" if is_closed else each.link[1] in paused
            if each.left > 0 or waits:
                flying.append(
                    each._replace(wait=max(0, each.wait - 1), left=max(-1, each.left - 1))
                )
            elif each.must and not is_closed:
                return
        timers = {key: (max(0, least - 1), max(0, most - 1)) for key, (least, most) in now.timers}
        paused = {name: left - 1 for name, left in paused.items()}
        yield self.moment(now.numbers, flying, timers, paused, now.pauses)

    def taken(self, flying: tuple[Flying, ...], choice: Any) -> Iterator[list[Flying]]:
        """Yield what may be in flight after `choice` has taken or copied its message."""
        if not choice.source:
            yield [*flying]
            return
        link = [at for at, each in enumerate(flying) if each.link == (choice.source, choice.node)]
        like = [
            at
            for at in link[: 1 if self.kind == "ordered" else None]
            if flying[at].text == choice.what
        ]
        if choice.kind is Kind.DELIVER:
            like = [at for at in like if flying[at].wait == 0]
        if choice.kind is Kind.DUPLICATE:
            yield from ([*flying[: at + 1], *flying[at:]] for at in like)
        elif self.kind != "duplicating":
            yield from ([*flying[:at], *flying[at + 1 :]] for at in like)
        elif choice.kind is Kind.DROP:
            yield [each for at, each in enumerate(flying) if at not in like]
        elif like:
            yield [e._replace(must=False) if at in like else e for at, e in enumerate(flying)]

    def applied(self, now: Moment, flying: Any, world: World, then: World, step: Any) -> Moment:
        name, timers, paused = step.node, dict(now.timers), dict(now.paused)
        if step.choice.is_crash:
            paused.pop(name, None)
        if step.choice.is_crash and self.kind == "ordered":
            kept = {each[:2] for each in step.sends if each.target != name}
            kept |= {(name, target) for target in step.choice.spared}
            flying = [each for each in flying if name not in each.link or each.link in kept]
        if name:
            timers = {
                key: e for key, e in timers.items() if key[0] != name or key[1] in step.timers
            }
            for timer in set(step.timers) & set(step.delays):
                timers[name, timer] = self.delay(timer, step.delays[timer])
        for at, each in enumerate(flying):
            if self.kind == "ordered" and self.is_closed(world, each.link):
                flying[at] = each._replace(left=self.latency(each.link)[1])
        if self.kind != "ordered":
            flying = [e for e in flying if e.left >= 0 or not self.is_closed(then, e.link)]
        return self.moment(
            then.numbers, [*flying, *map(self.sent, step.sends)], timers, paused, now.pauses
        )


def shown(world: World, paused: tuple[str, ...], sees_messages: bool) -> Any:
    """Return the part of a state that a zone search must get right."""
    tables = world.tables
    states = tuple(tables.state_text(at, world.state_number(at)) for at in range(len(world.cells)))
    ledger = tables.fault_budgets.values[world.ledger]
    if not sees_messages:
        return states, str(world.history), paused, ledger._replace(budgets=ledger.budgets[2:])
    return states, str(world.history), paused, ledger, tuple(map(str, world.in_flight))


def compare(seed: int, moments_max: int = MOMENTS_MAX) -> None:
    for attempt in count():
        scenario = scenario_of(drawn_world, {"seed": seed, "attempt": attempt})
        [first] = scenario.afresh().given_worlds.values()
        plain = Enumeration(first)
        if len(reached := plain.reached(moments_max) or ()) >= WORLDS_MIN:
            break
    for sees_messages in (False, True):
        declared = scenario.tables.declared
        checks = Checks(scenario, [], Bounds(history=True, all_crashes=sees_messages), declared)
        steps = Steps(checks.tables, Limits(declared, {}), sees_messages)
        graph = ZoneGraph(steps, checks, Counts())
        list(graph.explore())
        visits = [each[0] for each in graph.seen.values()]
        states = [each.edges[-1].state for each in visits]
        assert {
            shown(checks.world(each), tuple("ab"[at] for at, _ in each.paused), sees_messages)
            for each in states
        } == {shown(plain.world(numbers), paused, sees_messages) for numbers, paused in reached}
        for visit in visits[:: len(visits) // 8 + 1]:
            schedule = timed_schedule(constraints_of(visit.path()), declared, {})
            assert schedule is not None
            assert forbidden_by_timing(first, schedule) is None


def compare_orders(seed: int, length: int) -> None:
    """Walk at random. `realise` must accept just the last steps that the enumeration can take."""
    [first] = scenario_of(drawn_world, {"seed": seed, "attempt": 0}).given_worlds.values()
    plain, order, draw = Enumeration(first), list[str](), Random(seed)
    moments = {plain.start()}
    while len(order) < length and (possible := plain.next_steps(moments)):
        now = min(moments)
        paused = dict(now.paused)
        enabled = [str(e) for e, _, _ in plain.world(now.numbers).enabled() if e.node not in paused]
        # The enumeration has no message left to drop or to duplicate once it has expired.
        late = [e for e in enabled if e not in possible and not e.startswith(("drop", "duplicate"))]
        for step in late[:2]:
            assert not isinstance(realise_schedule(first, [*order, step]), Realised), (order, step)
        order.append(draw.choice(sorted(possible)))
        moments = possible[order[-1]]
    found = realise_schedule(first, order)
    assert isinstance(found, Realised), (order, found)


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, 30, 10))
def test_realise_accepts_the_orders_of_integer_times(first: int) -> None:
    for seed in range(first, first + 10):
        compare_orders(seed, 10)


# Small models that are quick to draw. They have each network, and each kind of fault.
@pytest.mark.parametrize(
    "seed", [1, 3, 7, 9, 11, 19, 22, 28, 31, 39, 41, 43, 64, 88, 92, 94, 99, 112, 114]
)
def test_zones_reach_the_states_of_integer_times_in_small_models(seed: int) -> None:
    compare(seed, moments_max=300)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 3, 4, 7, 8, 13, 16, 17])
def test_zones_reach_the_states_of_integer_times(seed: int) -> None:
    compare(seed)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(20, 30))
def test_zones_reach_the_states_of_integer_times_in_more_models(seed: int) -> None:
    compare(seed)
