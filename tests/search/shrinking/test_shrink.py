"""A shrunk schedule breaks the property, is 1-minimal and is deterministic.

Minimality is checked by brute force: remove each choice in turn, and replay the rest.
"""

from __future__ import annotations

import os
import random
import subprocess
import sys
from collections.abc import Callable
from functools import cache
from itertools import islice, pairwise
from types import SimpleNamespace
from typing import Any

import pytest

from happysim import (
    Broken,
    Choice,
    Faults,
    Holds,
    Host,
    Kind,
    Node,
    Property,
    Read,
    Register,
    Script,
    World,
    Write,
    action,
    always,
    bfs,
    bounded,
    call,
    check,
    durable,
    linearizable,
    message,
    monitor,
    on,
    quiescent,
    reachable,
    replay,
    shrink,
    smt,
    step_always,
    uniform,
)
from happysim.content.prng import Random
from happysim.search.schedule import Run, follow, follow_under, initial_world
from happysim.search.shrinking.delta_debugger import DeltaDebugger
from happysim.search.shrinking.shortest import measure
from happysim.spec.property import no_handler_raises
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel

# -- protocols with every kind of choice ---------------------------------------------------------


@message
class Ping:
    number: int = 0


class Busy(Node):
    """Does a little of everything, so that long runs are full of noise."""

    boots: int = 0
    kept: int = 0
    mode: str = ""
    ticks: int = 0
    done: int = 0
    pings: int = 0
    backwards: bool = False
    newest: int = 0

    def on_start(self, host: Host) -> None:
        self.mode = host.choose(["fast", "slow"])
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.ticks += 1
        host.broadcast(Ping(self.ticks))
        if self.ticks < 5:
            host.set_timer("tick")

    @action(when=lambda self: self.done < 3)
    def work(self, host: Host) -> None:
        self.done += 1

    @on(Ping)
    def ping(self, host: Host, sender: str, ping: Ping) -> None:
        self.pings += 1
        self.backwards = self.backwards or ping.number < self.newest
        self.newest = max(self.newest, ping.number)

    @on(Read)
    def read(self, host: Host, sender: str, request: Read) -> None:
        host.respond(0)

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        if self.ticks > 1:
            raise KeyError(request.value)
        host.respond(None)


def asking(server: str) -> Any:
    yield call(server, Write(1))
    yield call(server, Read())


def busy(script: bool = True) -> World:
    return World.of(
        *[Busy(name) for name in "abc"],
        *[Script("s", asking, "a")] * script,
        faults=Faults(drops=6, duplicates=6, crashes=6, partitions=6),
    )


# For each kind of choice, a condition that cannot be reached without it.
NEEDS: dict[Kind, Callable[[World], bool]] = {
    Kind.START: lambda world: world["b"].mode != "",
    Kind.FIRE: lambda world: world["b"].ticks == 3,
    Kind.ACT: lambda world: world["c"].done == 3,
    Kind.DELIVER: lambda world: world["c"].backwards,
    Kind.INVOKE: lambda world: len(world.history.calls) == 2,
    Kind.DROP: lambda world: world.faults_left["drops"] == 4,
    Kind.DUPLICATE: lambda world: world.faults_left["duplicates"] == 4,
    Kind.CRASH: lambda world: world.faults_left["crashes"] == 4,
    Kind.RESTART: lambda world: world.faults_left["restarts"] == 4,
    Kind.PARTITION: lambda world: world.partition == "b c | a",
    Kind.HEAL: lambda world: world.faults_left["heals"] == 4,
}


@cache
def never(kind: Kind) -> Property:
    wanted = NEEDS[kind]
    return always(busy)(lambda world: not wanted(world))


@step_always(busy)
def work_waits_for_a_tick(before: World, after: World) -> bool | str:
    return after["a"].done == before["a"].done or before["a"].ticks > 1 or "worked too early"


@quiescent(busy, script=False)
def everybody_is_pinged(world: World) -> bool:
    return all(node.pings > 2 for node in world.nodes(Busy))


history_fits = linearizable(busy, Register(0))
nothing_raises = no_handler_raises(history_fits.scenario)
SORTS = [work_waits_for_a_tick, everybody_is_pinged, history_fits, nothing_raises]
EVERY = [*(pytest.param(never(kind), id=kind.value) for kind in NEEDS),
         *(pytest.param(prop, id=prop.name) for prop in SORTS)]  # fmt: skip


def wander(prop: Property, seed: int, steps: int) -> Broken | None:
    """Make a random run up to the first violation, with all kinds of choice equally likely."""
    random = Random(seed, "wander")
    first = world = initial_world(prop.scenario, "")
    schedule: list[Choice] = []
    for _ in range(steps):
        kinds: dict[Kind, list[Any]] = {}
        for each in world.enabled():
            kinds.setdefault(each[0].kind, []).append(each)
        if not kinds:
            break
        choice, slot, move = random.choice(kinds[random.choice(list(kinds))])
        schedule.append(choice)
        if getattr(move, "raised", None) is not None:
            break
        world = world.take(choice, slot, move)
    run = follow(first, schedule, prop)
    return None if run.wrong is None else Broken(prop, schedule=run.schedule, reason=run.wrong)


@cache
def long_ones(prop: Property, count: int = 1) -> list[Broken]:
    """Return the `count` longest of the first four random runs that break `prop`."""
    runs = (wander(prop, seed, steps=120) for seed in range(99))
    found = list(islice((run for run in runs if run is not None), 4))
    return sorted(found, key=lambda each: -len(schedule_of(each)))[:count]


def schedule_of(broken: Broken) -> tuple[Choice, ...]:
    assert broken.schedule is not None
    return broken.schedule


def broken_by(prop: Property, *schedule: str) -> Broken:
    """Return the verdict for `schedule`, whose last choice must break `prop`."""
    run = follow(initial_world(prop.scenario, ""), schedule, prop)
    assert run.wrong is not None
    assert len(run.schedule) == len(schedule)
    return Broken(prop, schedule=run.schedule, reason=run.wrong)


def breaks(prop: Property, schedule: tuple[Choice, ...]) -> bool:
    world = initial_world(prop.scenario, "")
    return follow(world, schedule, prop, skip_missing=True).wrong is not None


def assert_is_minimal(broken: Broken) -> None:
    schedule = schedule_of(broken)
    run = follow(initial_world(broken.of.scenario, broken.start), schedule, broken.of)
    assert run.schedule == schedule
    assert run.wrong == broken.reason
    for at in range(len(schedule)):
        assert not breaks(broken.of, schedule[:at] + schedule[at + 1 :]), schedule[at]


# -- the result ------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("prop", [*EVERY][:: sized(8, 1)])
def test_the_result_breaks_the_property_and_no_choice_can_be_left_out(prop: Property) -> None:
    for broken in long_ones(prop, sized(1, 2)):
        small = shrink(broken, prove_worlds=0)
        assert small.minimal
        assert_is_minimal(small)
        assert measure(schedule_of(small)) < measure(schedule_of(broken))
        assert schedule_of(shrink(small, prove_worlds=0)) == schedule_of(small)


@pytest.mark.parametrize("kind", NEEDS, ids=lambda kind: kind.value)
def test_a_kind_of_choice_that_the_violation_needs_is_kept(kind: Kind) -> None:
    (broken,) = long_ones(never(kind))
    small = schedule_of(shrink(broken, prove_worlds=0))
    assert kind in [choice.kind for choice in small]
    assert len(small) < 9


def test_choices_of_one_node_are_moved_together() -> None:
    @always(busy)
    def one_works(world: World) -> bool:
        return world["a"].done < 3 or world["b"].done < 3

    start = [f"start {name} choosing 'fast'" for name in "ab"]
    mixed = broken_by(one_works, *start, *["act a work", "act b work"] * 3)
    together = schedule_of(shrink(mixed, prove_worlds=0))
    assert sum(here.node != there.node for here, there in pairwise(together)) == 1


def test_a_choice_is_moved_only_to_reduce_context_switches() -> None:
    draw = random.Random(1)
    found = 0
    for _ in range(500):
        names = draw.choices(["a", "b", "c", ""], k=draw.randrange(1, 10))
        schedule = tuple(Choice(Kind.FIRE, name, "", "beat") for name in names)
        for here, name in enumerate(names):
            rest = [*schedule[:here], *schedule[here + 1 :]]
            beside = [at for at in range(1, here) if rest[at - 1].node == name]
            beside += [at for at in range(here + 1, len(rest)) if rest[at].node == name]
            fewer = [
                at
                for at in beside
                if measure((*rest[:at], schedule[here], *rest[at:])) < measure(schedule)
            ]
            best = SimpleNamespace(best=Run(schedule, (), None))
            assert [*DeltaDebugger.places(best, here)] == fewer  # type: ignore[arg-type]
            found += len(fewer)
    assert found > 200


@pytest.mark.slow
def test_faults_are_left_out_first() -> None:
    @always(busy)
    def two_pings_and_work(world: World) -> bool:
        return world["c"].pings < 2 or world["b"].done < 3

    # c receives a's first ping twice, because it is duplicated, and then its second ping.
    start = [f"start {name} choosing 'fast'" for name in "abc"]
    copied = ["fire a tick", "duplicate a -> c Ping(number=1)"]
    heard = [*["deliver a -> c Ping(number=1)"] * 2, "fire a tick", "deliver a -> c Ping(number=2)"]
    broken = broken_by(two_pings_and_work, *start, *copied, *heard, *["act b work"] * 3)
    # Both candidates have ten choices, but removing the second ping would keep the duplicate.
    assert measure(schedule_of(shrink(broken, prove_worlds=0)))[:2] == (0, 10)


def test_a_violation_in_the_initial_state_shrinks_to_the_empty_schedule() -> None:
    @always(busy)
    def never_true(world: World) -> str:
        return "as always"

    some = initial_world(never_true.scenario, "").choices()[:2]
    small = shrink(Broken(never_true, schedule=some))
    assert (small.schedule, small.reason, small.shortest) == ((), "as always", True)


class Fails(Busy):
    """Fails in two handlers."""

    @action
    def work(self, host: Host) -> None:
        if not self.ticks:
            raise ValueError("too early")
        self.done = 1

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        host.set_timer("tick")
        self.ticks += 1
        if self.ticks == 3 and self.done:
            raise RuntimeError("three")


def test_an_exception_stays_in_the_same_handler() -> None:
    scenario = always(lambda: World.of(Fails("a"), Fails("b")))(bool).scenario
    schedule = ["start b choosing 'fast'", "fire b tick", "act b work", *["fire b tick"] * 2]
    broken = broken_by(no_handler_raises(scenario), "start a choosing 'slow'", *schedule)
    assert broken.reason.startswith("Fails.tick on b raised RuntimeError: three")
    # Without the first tick it would be `work` that raises, and sooner.
    small = shrink(broken)
    assert sorted(map(str, schedule_of(small))) == sorted(schedule)
    assert small.reason == broken.reason


# -- progress and determinism ----------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("prop", [EVERY[3], EVERY[-2]])
def test_progress_is_reported_and_never_gets_worse(prop: Property) -> None:
    told: list[tuple[Choice, ...]] = []
    (broken,) = long_ones(prop)
    small = shrink(broken, progress=told.append)
    schedules = schedule_of(broken), *told
    measures = [measure(each)[:2] for each in schedules]
    assert measures == sorted(measures, reverse=True)
    assert len(set(schedules)) == len(schedules)
    assert told[-1] == small.schedule
    assert all(breaks(small.of, each) for each in told)


def test_a_shorter_schedule_that_the_search_finds_is_reported_too() -> None:
    told: list[tuple[Choice, ...]] = []
    small = shrink(broken_by(is_small, *["act a up"] * 3), progress=told.append)
    assert told == [small.schedule]
    assert len(schedule_of(small)) == 2


SEEDS = """
from tests.search.shrinking.test_shrink import Kind, long_ones, never, shrink, sized

for prop in [never(Kind.DELIVER), never(Kind.HEAL), never(Kind.CRASH)][:: sized(3, 1)]:
    (broken,) = long_ones(prop)
    small = shrink(broken, prove_worlds=200)
    print(len(broken.schedule), small.shortest, *small.schedule, sep="; ")
"""


@pytest.mark.slow
def test_the_result_is_the_same_in_every_process() -> None:
    outs = [
        subprocess.run(
            [sys.executable, "-c", SEEDS],
            env={**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": "."},
            capture_output=True,
            check=True,
            text=True,
        ).stdout
        for seed in ("1", "2")
    ]
    assert outs[0] == outs[1]
    assert len(outs[0].splitlines()) == sized(1, 3)


# -- the flags of the result -----------------------------------------------------------------


class Count(Node):
    n: int = 0

    @action(when=lambda self: self.n < 4)
    def up(self, host: Host) -> None:
        self.n += 1

    @action(when=lambda self: self.n < 4)
    def twice(self, host: Host) -> None:
        self.n += 2


def counting() -> World:
    return World.of(Count("a"), Count("b"), faults=Faults(crashes=1))


@always(counting)
def is_small(world: World) -> bool:
    return world["a"].n < 3


@always(counting)
def is_small_and_up(world: World) -> bool:
    return world["a"].n < 3 and world["a"].is_up


@pytest.mark.parametrize("seed", range(4))
def test_a_schedule_marked_shortest_is_as_short_as_that_of_bfs(seed: int) -> None:
    best = check(is_small, by=bfs())
    found = check(is_small, by=uniform(seed, runs=50, steps=30))
    assert isinstance(best, Broken)
    assert isinstance(found, Broken)
    small = shrink(found)
    assert small.shortest
    assert len(schedule_of(small)) == len(schedule_of(best)) == 2
    assert_is_minimal(small)


def test_one_minimal_may_be_longer_than_shortest_and_says_so() -> None:
    by_ones = broken_by(is_small, *["act a up"] * 3)
    small = shrink(by_ones, prove_worlds=0)
    assert (len(schedule_of(small)), small.minimal, small.shortest) == (3, True, False)


@pytest.mark.slow
def test_a_search_that_was_cut_short_proves_nothing() -> None:
    (broken,) = long_ones(never(Kind.DELIVER))
    small = shrink(broken, prove_worlds=50)
    assert (small.minimal, small.shortest) == (True, False)


def test_a_shorter_schedule_with_more_faults_only_clears_the_shortest_flag() -> None:
    assert schedule_of(checked(is_small_and_up))[0].kind is Kind.CRASH
    small = shrink(broken_by(is_small_and_up, "act a up", "act a twice"))
    assert list(map(str, schedule_of(small))) == ["act a up", "act a twice"]
    assert (small.minimal, small.shortest) == (True, False)


def checked(prop: Property) -> Broken:
    verdict = check(prop, by=bfs())
    assert isinstance(verdict, Broken)
    return verdict


@pytest.mark.parametrize(
    "prop", [is_small, is_small_and_up, slow_case(never(Kind.FIRE)), never(Kind.HEAL)]
)
def test_a_schedule_of_bfs_stays_shortest_without_another_search(prop: Property) -> None:
    verdict = checked(prop)
    small = shrink(verdict, prove_worlds=0)
    assert small.shortest
    assert len(schedule_of(small)) == len(schedule_of(verdict))
    assert_is_minimal(small)


# -- what cannot be shrunk -----------------------------------------------------------------------


def test_a_schedule_that_breaks_nothing_is_rejected() -> None:
    harmless = follow(initial_world(is_small.scenario, ""), ["act a up"]).schedule
    with pytest.raises(
        ValueError, match=r"the schedule does not violate is_small when it is replayed"
    ):
        shrink(Broken(is_small, schedule=harmless))


def test_a_passing_verdict_is_not_shrunk() -> None:
    with pytest.raises(ValueError, match=r"<is_small: Holds \(exhaustive\)> is not broken"):
        shrink(Holds(is_small))  # type: ignore[arg-type]


def test_a_violation_without_a_schedule_is_rejected() -> None:
    @reachable(counting)
    def nine(world: World) -> bool:
        return world["a"].n == 9

    verdict = check(nine)
    assert isinstance(verdict, Broken)
    with pytest.raises(ValueError, match=r"nine failed because no reachable state satisfies it"):
        shrink(verdict)


class Pair(Node):
    """Two counters that go up by themselves."""

    a: int = 0
    b: int = 0

    @action(when=lambda self: self.a < 3)
    def raise_a(self, host: Host) -> None:
        self.a += 1

    @action(when=lambda self: self.b < 3)
    def raise_b(self, host: Host) -> None:
        self.b += 1


def a_follows_b(world: World) -> bool:
    return bool(world["n"].a <= world["n"].b)


@bounded(within=a_follows_b)
def bounded_pair() -> World:
    return World.of(Pair("n"))


@always(bounded_pair)
def a_stays_below_two(world: World) -> bool:
    return bool(world["n"].a < 2)


@always(lambda: World.of(Pair("n")))
def a_stays_below_two_anywhere(world: World) -> bool:
    return bool(world["n"].a < 2)


@pytest.mark.parametrize(
    ("prop", "options"),
    [(a_stays_below_two, {}), (a_stays_below_two_anywhere, {"within": a_follows_b})],
    ids=["declared", "given"],
)
def test_shrinking_stays_inside_the_bound_of_the_search(prop: Any, options: Any) -> None:
    found = check(prop, by=uniform(1, runs=50, steps=20), **options)
    shrunk = shrink(found)  # type: ignore[arg-type]

    # Without the bound two steps would do.
    assert len(shrunk.schedule or ()) == 4
    assert shrunk.shortest
    assert len(check(prop, **options).schedule) == 4  # type: ignore[attr-defined]


class TwoWays(Node):
    """Breaks the property after three small steps or one large one."""

    step: int = 0

    @action(when=lambda self: self.step < 3)
    def small(self, host: Host) -> None:
        self.step += 1

    @action(when=lambda self: self.step == 0)
    def large(self, host: Host) -> None:
        self.step = 3


def two_ways() -> World:
    return World.of(TwoWays("n"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("prove_by", "length", "shortest"),
    [(None, 3, False), (smt(), 1, True), (smt(seconds=1e-9), 3, False)],
)
def test_another_policy_is_tried_if_there_are_too_many_states(
    prove_by: Any, length: int, shortest: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    prop = always(two_ways)(lambda world: world["n"].step < 3)
    long = follow(two_ways(), ["act n small"] * 3).schedule
    monkeypatch.setattr(DeltaDebugger, "search_locally", lambda *_: None)
    best = shrink(Broken(prop, schedule=long), prove_worlds=1, prove_by=prove_by)
    assert (len(best.schedule or ()), best.shortest) == (length, shortest)


# -- long runs -----------------------------------------------------------------------------------


@pytest.mark.slow
def test_with_little_effort_the_best_so_far_is_returned_and_says_that_it_is_not_minimal() -> None:
    (broken,) = long_ones(never(Kind.DELIVER))
    told: list[tuple[Choice, ...]] = []
    some = shrink(broken, progress=told.append, effort_max=400)
    assert not some.minimal
    assert not some.shortest
    assert some.schedule == told[-1]
    assert breaks(some.of, schedule_of(some))
    assert len(schedule_of(shrink(broken, prove_worlds=0))) < len(schedule_of(some))


class Diary(Node):
    """Writes and never syncs, so a crash may lose any number of its writes."""

    pages: int = durable(0)

    @action(when=lambda self: self.pages < 60)
    def write(self, host: Host) -> None:
        self.pages += 1


def test_a_crash_is_replaced_by_one_that_loses_fewer_writes() -> None:
    faults = Faults(crashes=1, unsynced_loss=True)

    @step_always(World.of(Diary("d"), faults=faults))
    def nothing_is_lost(before: World, after: World) -> bool:
        return after["d"].pages >= before["d"].pages

    broken = broken_by(nothing_is_lost, *["act d write"] * 60, "crash d losing 60")
    small = shrink(broken, prove_worlds=0)
    assert list(map(str, schedule_of(small))) == ["act d write", "crash d losing 1"]


class Tick(Node):
    """Counts its ticks without a limit."""

    ticks: int = 0

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.ticks += 1
        host.set_timer("tick")

    def on_start(self, host: Host) -> None:
        host.set_timer("tick")


def two_clocks() -> World:
    return World.of(Tick("a"), Tick("b"))


@monitor(two_clocks)
class never_ten_turns:
    """The ticking clock changes fewer than ten times."""

    def __init__(self) -> None:
        self.seen: list[str] = []

    def __call__(self, world: World, name: str) -> bool:
        self.seen.append(name)
        return sum(here != there for here, there in pairwise(self.seen)) < 10


@monitor(two_clocks)
class never_ten_turns_of_an_iterator:
    """The same monitor with a generator in its state, so that it cannot be copied."""

    def __init__(self) -> None:
        self.seen: list[str] = []
        self.turns = (turn for turn in range(1_000))
        self.count = 0

    def __call__(self, world: World, name: str) -> bool:
        if self.seen and self.seen[-1] != name:
            self.count = next(self.turns) + 1
        self.seen.append(name)
        return self.count < 10


@pytest.mark.slow
@pytest.mark.parametrize("every", [1, 7])
def test_a_copyable_monitor_gives_the_same_result_with_less_effort(
    monkeypatch: pytest.MonkeyPatch, every: int
) -> None:
    random = Random(1)
    schedule = [Choice(Kind.FIRE, random.choice("ab"), what="tick") for _ in range(120)]
    made: list[Run] = []

    def counted(*arguments: Any, **options: Any) -> Run:
        made.append(follow_under(*arguments, **options))
        return made[-1]

    monkeypatch.setattr("happysim.search.run_checker.KEPT_EVERY", every)
    monkeypatch.setattr("happysim.search.shrinking.delta_debugger.follow_under", counted)
    found = []
    for prop in (never_ten_turns_of_an_iterator, never_ten_turns):
        made.clear()
        broken = check(prop, by=replay(follow(two_clocks(), schedule, prop).schedule))
        small = shrink(broken, prove_worlds=0)
        found.append((small.schedule, sum(len(run.schedule) for run in made)))
    (slow, most), (fast, less) = found
    assert fast == slow
    # A monitor is called for each node of the initial state, which counts as the first turn.
    assert len(slow) == 9
    assert less < 0.8 * most
