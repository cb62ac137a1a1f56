"""The search behind `recovers`, on single states."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    Script,
    World,
    action,
    bfs,
    bounded,
    call,
    check,
    explore,
    on,
    recovers,
    replay,
    shrink,
)
from happysim.model.note import NoteKind
from happysim.objects import Read
from happysim.search.stages.past_exceptions import exception_in
from happysim.spec.budget import Budget
from happysim.spec.liveness import dead_states, recovery_search
from happysim.spec.liveness.counting import Forecast, Outlook
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.liveness.stall import TOO_LONG
from tests.support.liveness import Machine, Sender, Sink, Ticker, texts

NO_RUN = "no fault-free run from here reaches the goal"


@pytest.fixture(autouse=True)
def _short_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 200)
    monkeypatch.setattr(dead_states, "_LONG_ROUNDS", 16)
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(Outlook.STUCK, 0))


def search_of(world, goal, **options):
    (search,) = recoveries_in(recovers(world, **options)(goal))
    return search


def reachable(edges, start):
    seen = {start}
    while new := {end for begin, end in edges if begin in seen} - seen:
        seen |= new
    return seen


def test_a_state_recovers_exactly_if_a_path_leads_to_the_goal():
    results = Counter()
    for seed in range(8):
        random = Random(seed)
        edges = {(at, random.randrange(14)) for at in range(14) for _ in range(1 + at % 2)}
        # From the state 20, the machine can go to each other one.
        starts = [(20, at) for at in range(14)]
        world = World.of(Machine("m", (*sorted(edges), *starts), 20))
        search = search_of(world, lambda world: world["m"].at == 0 or "not at 0")
        for _, state in world.steps():
            can_recover = 0 in reachable(edges, state["m"].at)
            assert search.judge(state) == (can_recover or f"not at 0; {NO_RUN}"), seed
            assert search.stall_at(state) is None
            results[can_recover] += 1
        assert search.undecided(world.tables) == 0
    assert min(results[True], results[False]) > 10


class Climber(Node):
    """Falls for good at nearly each step, so that a timed run does not get far."""

    height: int = 0

    @action(when=lambda self: 0 <= self.height < 12)
    def climb(self, host):
        self.height = self.height + 1 if host.choose(range(8)) == 0 else -1


@pytest.mark.parametrize(("calm_worlds", "undecided"), [(1, 1), (12, 1), (13, 0), (99, 0)])
def test_a_search_that_gives_up_accuses_nothing_and_is_counted(calm_worlds, undecided):
    world = World.of(Climber("n"))
    search = search_of(world, lambda world: world["n"].height == 12, calm_worlds=calm_worlds)
    assert search.undecided(world.tables) == 0
    assert search.judge(world) is True
    assert search.undecided(world.tables) == undecided


def test_the_states_on_a_path_to_the_goal_are_not_searched_again():
    world = World.of(Machine("m", ((0, 1), (1, 2), (2, 3), (3, 4))))
    search = search_of(world, lambda world: world["m"].at == 4)
    assert search.judge(world) is True
    taken = world.tables.taken
    assert search.judge(world.step("act m go(1)")) is True
    assert world.tables.taken == taken + 1


def test_a_timed_run_finds_a_goal_beyond_the_limit_of_the_search():
    world = World.of(Ticker("a"))
    search = search_of(world, lambda world: world["a"].ticks == 12, calm_worlds=3)
    assert (search.judge(world), search.undecided(world.tables)) == (True, 0)


def test_an_endless_search_reports_a_state_whose_timed_runs_all_fail():
    world = World.of(Ticker("a"), faults=Faults(crashes=1))
    search = search_of(world, lambda world: "never", calm_worlds=10)
    crashed = world.step("crash a")
    stall = search.stall_at(crashed)
    assert search.judge(crashed) == f"never; {stall.evidence}"
    assert (stall.unmet, texts(stall.aftermath)) == ("never", ["restart a"])
    assert (search.undecided(world.tables), search.suspicion(world.tables)) == (0, None)


def test_a_state_is_dead_only_if_it_is_so_whichever_faults_end():
    world = World.of(Ticker("a"), Sink("b"), faults=Faults(crashes=2, restarts=1))
    search = search_of(world, lambda world: False, calm_worlds=10)
    # After a restart of b nothing happens, which is no stall.
    assert search.judge(world.after("crash a", "crash b")) is True
    assert search.undecided(world.tables) == 1


def test_an_undecided_timed_run_is_a_suspicion(monkeypatch):
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(Outlook.UNDECIDED, 0))
    world = World.of(Ticker("a"))
    search = search_of(world, lambda world: "never", calm_worlds=10)
    assert search.suspicion(world.tables) is None
    assert search.judge(world) is True
    assert search.suspicion(world.tables)[:3] == (TOO_LONG, "never", 16)


@pytest.mark.parametrize(
    ("faults", "fault", "can_recover"),
    [
        (Faults(crashes=1), "crash sink", True),
        (Faults(crashes=1, restarts=0), "crash sink", False),
        (Faults(partitions=1), "partition sink | a", True),
        (Faults(partitions=1, heals=0), "partition sink | a", False),
        (Faults(cuts=1), "cut a -> sink", True),
        (Faults(cuts=1, mends=0), "cut a -> sink", False),
        # A restart of the sender would send it again, but needs a new fault.
        (Faults(drops=1, crashes=1), "drop a -> sink Note(number=1)", False),
    ],
)
def test_faults_may_end_within_their_budgets_but_none_may_begin(faults, fault, can_recover):
    world = World.of(Sender("a", (1,)), Sink("sink"), faults=faults)
    search = search_of(world, lambda world: bool(world["sink"].notes))
    assert search.judge(world.step(fault)) == (can_recover or NO_RUN)


@pytest.mark.parametrize("calm_worlds", [0, True, 2.5])
def test_the_limit_must_be_a_positive_integer(calm_worlds):
    with pytest.raises(PropertyError, match="give a whole number above 0"):
        recovers(World.of(Sink("a")), calm_worlds=calm_worlds)


class Echo(Node):
    @on(Read)
    def read(self, host, sender, request):
        host.respond(None)


def reader():
    yield call("echo", Read())


def readers():
    return World.of(Echo("echo"), *(Script(name, reader) for name in "abc"))


def test_histories_that_the_goal_does_not_read_do_not_count_as_states():
    # Each client has four states. A replay also keeps the order of their calls and replies.
    hopeless = recovers(readers, calm_worlds=4**3)(lambda world: False)
    assert "no fault-free run" in check(hopeless).reason
    assert "no fault-free run" in check(hopeless, by=replay([])).reason


@pytest.mark.parametrize("calls", [3, 4])
def test_a_goal_may_read_the_history(calls):
    verdict = check(recovers(readers)(lambda world: len(world.history.calls) == calls), by=bfs())
    assert verdict.holds if calls == 3 else verdict.broken


class Stumbler(Node):
    height: int = 0

    @action(when=lambda self: self.height < 3)
    def climb(self, host):
        if self.height == 2:
            raise ValueError("too high")
        self.height += 1


def is_on_top(world):
    return world["s"].height == 3


def test_a_state_is_not_dead_if_an_exception_hides_what_follows():
    prop = recovers(World.of(Stumbler("s")))(is_on_top)
    report = explore(prop.scenario, prop, by=bfs())
    assert report[prop].unknown
    assert "too high" in exception_in(report).reason


def test_such_an_exception_outside_the_bound_is_named():
    @bounded(within=lambda world: world["s"].height < 2)
    def low():
        return World.of(Stumbler("s"))

    verdict = check(recovers(low)(is_on_top), by=bfs())
    assert verdict.unknown
    assert "ValueError: too high" in verdict.reason


def test_nor_is_it_dead_if_there_are_too_many_runs_to_try():
    class Hasty(Node):
        @action
        def jump(self, host):
            raise ValueError("too far")

    world = World.of(Hasty("h"), Machine("m", tuple((at, at + 1) for at in range(40)), 0))
    search = search_of(world, lambda world: False, calm_worlds=10)
    assert search.judge(world) is True
    assert "too far" in search.why_undecided(world.tables)


class Hiker(Node):
    """Can stay only before it climbs. The higher it is, the fewer states lie ahead."""

    height: int = 0

    @action(when=lambda self: self.height == 0)
    def stay(self, host):
        self.height = -9

    @action(when=lambda self: 0 <= self.height < 6)
    def climb(self, host):
        self.height += 1


def test_a_run_is_not_called_shortest_if_it_has_passed_an_undecided_state():
    world = World.of(Hiker("f"))

    def found_with(calm_worlds):
        prop = recovers(world, calm_worlds=calm_worlds)(lambda world: world["f"].height == -9)
        found = check(prop, by=bfs())
        return len(found.schedule), found.shortest, shrink(found).shortest

    assert found_with(99) == (1, True, True)
    assert found_with(3) == (3, False, False)


def test_a_sample_says_that_it_has_left_states_undecided():
    prop = recovers(World.of(Hiker("f")), calm_worlds=1)(lambda world: world["f"].height == -9)
    verdict = check(prop, by=bfs(), max_worlds=3)
    (note,) = (note for note in verdict.notes if note.kind is NoteKind.UNEXPLORED)
    assert "calm_worlds=1" in note


def test_it_gives_up_at_once_while_the_budget_is_out_of_time(monkeypatch):
    prop = recovers(World.of(Hiker("f")))(lambda world: False)
    monkeypatch.setattr(recovery_search, "_NEARBY", 0)
    monkeypatch.setattr(Budget, "is_out_of_time", lambda budget: True)
    verdict = check(prop, by=bfs(), budget=Budget())
    assert verdict.unknown
    assert "cap on time" in verdict.reason
    # Whatever comes after that search, such as shrinking, decides each state.
    assert recoveries_in(prop)[0].judge(World.of(Hiker("f"))) == NO_RUN
