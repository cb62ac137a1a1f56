"""The evidence that a state needs to count as dead, and what the report of it says."""

from __future__ import annotations

import math

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    durable,
    eventually,
    eventually_always,
    on,
    strongly_fair,
)
from happysim.spec.continuation_rule import repairs
from happysim.spec.liveness import dead_states
from happysim.spec.liveness.continuation import Demand, Ending
from happysim.spec.liveness.counting import Forecast, Outlook
from happysim.spec.liveness.dead_states import DeadStates, Trial
from happysim.spec.liveness.durations import longest_declared
from happysim.spec.liveness.stall import COUNTS, TOO_LONG, Change, Suspicion
from happysim.spec.liveness.stall_analysis import stall_of
from tests.models import stalls
from tests.support.liveness import Machine, Note, Sink, Ticker, continued, never, prefix_of, texts

STUCK = Forecast(Outlook.STUCK, 0)
TICKS = (Change("a.ticks", "9", "10"),)


@pytest.fixture(autouse=True)
def _short_long_runs(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 500)


def examined(prop, goal="once"):
    prefix = prefix_of(prop)
    return DeadStates(prefix.space.rule, goal, prefix.space.labels.duty), prefix.start


def ticking(limit=-1):
    return eventually(World.of(Ticker("a")))(lambda world: world["a"].ticks == limit or "too few")


@pytest.mark.parametrize(
    ("goal", "trial", "steps", "slowest"),
    [
        ("once", Trial(), 2, 1),
        ("recurring", Trial(), 3, 3),
        ("lasting", Trial(), 5, 2),
        ("lasting", Trial(is_strict=True), 34, 2),
    ],
)
def test_the_kind_of_goal_decides_how_long_a_recovery_is_watched(goal, trial, steps, slowest):
    prop = eventually_always(World.of(Ticker("a")))(lambda world: world["a"].ticks >= 2)
    dead, start = examined(prop, goal)
    run = dead.run(start, trial, 0)
    assert (run.ending, dead.steps_taken) == (Ending.RECOVERED, steps)
    assert dead.slowest == slowest
    assert not dead.has_failed(run)
    assert dead.disproof is None


def test_only_a_hasty_run_ends_where_another_has_recovered():
    dead, start = examined(ticking(5))
    trials = Trial(is_hasty=True), Trial(), Trial(is_hasty=True)
    assert [len(dead.run(start, trial, 0).taken) for trial in trials] == [5, 5, 0]


def test_each_run_has_another_phase_unless_the_trial_names_one():
    dead, start = examined(ticking())
    assert len({dead.run(start, Trial(), seed).seconds for seed in range(3)}) == 3
    assert {dead.run(start, Trial(0), seed).seconds for seed in range(3)} == {16}


@pytest.mark.parametrize(("goal", "strict"), [("once", []), ("lasting", [Trial(is_strict=True)])])
def test_the_trials_begin_with_any_phase_and_end_with_each_phase(goal, strict):
    dead, _ = examined(ticking(), goal)
    assert [*dead.trials()] == [Trial(), *strict, *(Trial(phase) for phase in range(32))]


def test_a_run_that_stops_has_failed_and_is_a_disproof():
    dead, start = examined(never(World.of(Machine("m", ((0, 1),)))))
    run = dead.run(start, Trial(), 0)
    assert dead.has_failed(run)
    assert dead.disproof is run
    assert dead.stall(start, Trial()) is None


def test_a_run_that_is_too_short_is_only_suspected():
    dead, start = examined(ticking())
    run = dead.run(start, Trial(), 0, 15)
    assert dead.has_failed(run, 15)
    assert (dead.undecided, dead.suspicion) == (0, None)
    assert not dead.has_failed(run)
    assert (dead.undecided, dead.suspicion) == (1, Suspicion(TOO_LONG, "too few", 15))


def test_a_run_that_starves_a_strongly_fair_timer_is_not_even_suspected():
    world = stalls.detection(beat=0.1, timeout=0.3)
    dead, start = examined(never(world, fair=strongly_fair("silence")))
    assert not dead.seems_dead(start, Trial(0), 1, 6)
    assert (dead.undecided, dead.suspicion) == (1, None)


@pytest.mark.parametrize(("limit", "seems_dead"), [(6, False), (7, True)])
def test_a_state_seems_dead_if_the_goal_takes_more_than_the_given_rounds(limit, seems_dead):
    dead, start = examined(ticking(limit))
    assert dead.seems_dead(start, Trial(), 3, 6) == seems_dead
    assert dead.steps_taken == (18 if seems_dead else 6)


@pytest.mark.parametrize(("limit", "steps"), [(16, 16), (96, 7 * 16 + 96), (97, 7 * 16 + 96)])
def test_a_dead_state_fails_in_seven_short_runs_and_a_long_one(limit, steps, monkeypatch):
    monkeypatch.setattr(dead_states, "forecast", lambda run: STUCK)
    dead, start = examined(ticking(limit))
    stall = dead.stall(start, Trial())
    assert dead.steps_taken == steps
    found = stall and (stall.runs, stall.steps, stall.unmet, stall.depends_on_phase)
    assert found == ((8, 96, "too few", False) if limit > 96 else None)


@pytest.mark.parametrize(
    ("result", "limit", "expected"),
    [
        (STUCK, -1, "dead"),
        (Forecast(Outlook.RECOVERS, 0), -1, "cleared"),
        (Forecast(Outlook.UNDECIDED, 0), -1, Suspicion(TOO_LONG, "too few", 96, TICKS)),
        (
            Forecast(Outlook.UNDECIDED, 0, "a.py, line 3"),
            -1,
            Suspicion(COUNTS.format("a.py, line 3"), "too few", 96, TICKS),
        ),
        # A run must see 16 timeouts, each of which counts for `period` rounds.
        (STUCK._replace(period=6), 97, "dead"),
        (STUCK._replace(period=7), 112, "recovered"),
        (STUCK._replace(period=7), 113, "dead"),
        (STUCK._replace(period=1250), 100, "recovered"),
        (STUCK._replace(period=1251), 100, "dead"),
        (STUCK._replace(period=math.inf, is_random=True), -1, Suspicion(TOO_LONG, "too few", 96)),
    ],
)
def test_the_forecast_of_the_long_run_decides(result, limit, expected, monkeypatch):
    monkeypatch.setattr(dead_states, "forecast", lambda run: result)
    dead, start = examined(ticking(limit))
    stall = dead.stall(start, Trial(0))
    suspicion = expected if isinstance(expected, Suspicion) else None
    assert (stall and stall.depends_on_phase) == (True if expected == "dead" else None)
    assert (dead.cleared, dead.undecided) == (expected == "cleared", suspicion is not None)
    assert dead.suspicion == suspicion


@pytest.mark.parametrize(("duration", "seconds"), [(32, 96), (33, 112), (10**6, None)])
def test_the_long_run_outlasts_a_declared_duration_three_times(duration, seconds, monkeypatch):
    monkeypatch.setattr(dead_states, "forecast", lambda run: STUCK)
    dead, start = examined(ticking())
    dead.duration = duration
    stall = dead.stall(start, Trial(0))
    assert (stall and stall.seconds, dead.undecided) == (seconds, seconds is None)
    assert dead.suspicion == (None if seconds else Suspicion(TOO_LONG, "too few", 96, TICKS))


@pytest.mark.parametrize(("seconds", "rounds"), [(1, 96), (10**9, 48)])
def test_a_long_run_ends_early_after_a_century(seconds, rounds):
    dead, start = examined(never(World.of(Ticker("a", seconds))))
    assert dead.run(start, Trial(0), 0, 96, is_long=True).rounds == rounds


def test_a_goal_that_reads_the_messages_gets_them():
    world = World.of(Ticker("a", 1, ("sink",)), Sink("sink"))
    dead, start = examined(eventually(world)(lambda world: bool(world.in_flight)))
    assert texts(dead.run(start, Trial(), 0).schedule) == ["fire a tick"]


@pytest.mark.parametrize(
    ("timing", "seconds"),
    [
        (None, 0),
        (Timing(latency=(2, None)), 2),
        (Timing(latency=(2, 3), timers={"tick": (1, 5)}), 5),
        (Timing(links={("a", "b"): (0, 7)}), 7),
    ],
)
def test_the_longest_declared_duration_is_the_largest_bound(timing, seconds):
    assert longest_declared(World.of(Ticker("a"), Ticker("b"), timing=timing).tables) == seconds


class Writer(Ticker):
    saved: int = durable(0)

    def tick(self, host):
        self.saved += 1
        host.sync()
        super().tick(host)


@pytest.mark.parametrize(
    ("faults", "steps", "expected"),
    [
        (Faults(crashes=2, partitions=1, cuts=1), [], []),
        (Faults(crashes=2), ["crash b"], ["restart b"]),
        (Faults(crashes=1, wipes=1), ["crash b"], ["restart b"]),
        (Faults(crashes=1, restarts=0), ["crash b"], []),
        (Faults(partitions=2), ["partition b | a"], ["heal"]),
        (Faults(cuts=2), ["cut a -> b"], ["mend a -> b"]),
        (Faults(fills=1), ["fill a"], ["free a"]),
        (Faults(fills=1, frees=0), ["fill a", "fire a tick"], ["crash a"]),
    ],
)
def test_a_repair_ends_a_fault_within_its_budget_and_causes_no_other(faults, steps, expected):
    world = World.of(Writer("a"), Writer("b"), faults=faults)
    assert texts(repairs(world.after(*steps))) == expected


def test_a_run_in_which_a_node_fails_on_its_full_disk_is_abandoned():
    prefix = prefix_of(never(World.of(Writer("a"), faults=Faults(fills=1))), "fill a")
    assert continued(prefix, 5).ending is Ending.ABANDONED


# -- the report ------------------------------------------------------------------------------------


class Follower(Node):
    """Follows the first note. Each note resets its timer, unless it `ignores` the later ones."""

    ignores: bool = False
    leader: str = ""

    @on(Note)
    def follow(self, host, sender, note):
        if not self.ignores:
            host.set_timer("silence", seconds=(5, 6))
        self.leader = sender

    @on.timer("silence")
    def forget(self, host):
        self.leader = ""


def test_a_report_tells_the_damage_from_what_repeats():
    followers = Follower("b"), Follower("c"), Follower("d", ignores=True), *map(Follower, "ef")
    faults = Faults(crashes=1, cuts=1, fills=1)
    world = World.of(Ticker("a", 1, tuple("bcdef")), *followers, faults=faults)
    prefix = prefix_of(never(world), "crash e", "cut a -> f", "fill f")
    stall = stall_of(continued(prefix, 8), continued(prefix, 10), 8, is_phased=False)
    assert (stall.steps, stall.seconds) == (10 * 4 - 3, 10)
    assert stall.lasting == ("e is down", "the disk of f is full", "a -> f is cut")
    assert {*map(str, stall.settled)} == {f"{name}.leader: '' -> 'a'" for name in "bcd"}
    assert stall.changing == (Change("a.ticks", "4", "5"),)
    assert stall.repeats[0] == ("fire a tick", (), False, "", ("Note to e", "Note to f"))
    deliveries = {
        repeat.effect: (sorted([repeat.step.split()[3], *repeat.also_to]), repeat.varies)
        for repeat in stall.repeats[1:]
    }
    assert deliveries == {
        "only resets silence": (["b", "c"], True),
        "changes nothing": (["d"], True),
    }
    assert [*stall.lines()][-5:] == [
        "  a: tick (1 s)",
        "  b: silence (5 to 6 s, never fires)",
        "  c: silence (5 to 6 s, never fires)",
        "  d: none",
        "  f: none",
    ]
    assert sorted(texts(stall.aftermath)) == [
        *(f"deliver a -> {name} Note(number=1)" for name in "bcd"),
        "fire a tick",
    ]


def test_a_report_names_a_partition():
    world = World.of(Ticker("a"), Sink("b"), faults=Faults(partitions=1))
    run = continued(prefix_of(never(world), "partition b | a"), 4)
    stall = stall_of(run, run, 8, is_phased=False)
    assert (stall.lasting, stall.aftermath) == (("the network is split into b | a",), ())


def test_a_report_has_a_whole_cycle_of_a_goal_that_comes_and_goes():
    prop = eventually_always(World.of(Ticker("a")))(lambda world: world["a"].ticks % 7 == 1)
    run = continued(prefix_of(prop), 19, demand=Demand(lasting=3))
    stall = stall_of(run, run, 8, is_phased=False)
    # The goal is lost at the ticks 2, 9 and 16.
    assert [repeat.effect for repeat in stall.repeats] == ["the goal is lost again", ""]
    assert (stall.changing, len(stall.aftermath)) == ((Change("a.ticks", "8", "9"),), 2)


class Alternating(Node):
    def on_start(self, host):
        host.set_timer("work", 0, seconds=1)

    @on.timer("work")
    def work(self, host, number):
        host.set_timer("rest", number, seconds=number + 1)

    @on.timer("rest")
    def rest(self, host, number):
        host.set_timer("work", number + 1, seconds=1)


def test_a_report_has_the_timers_that_fire_although_they_are_not_pending_at_its_end():
    run = continued(prefix_of(never(World.of(Alternating("n")))), 8)
    stall = stall_of(run, run, 8, is_phased=False)
    assert [*map(str, stall.timers)] == ["work 4 (1 s)", "rest 2 (3 s)"]
