"""The order, the times, the rounds and the endings of a fault-free run in virtual time."""

from __future__ import annotations

from fractions import Fraction
from functools import partial
from math import inf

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
    eventually,
    eventually_always,
    on,
    ordered,
    patient,
    sleep,
    strongly_fair,
    unfair,
    unordered,
)
from happysim.model.clock import Clock
from happysim.spec.liveness.continuation import LATENCY, Continuation, Demand, Ending
from happysim.spec.liveness.counters import moved_on
from happysim.spec.liveness.timed_continuation import TimedContinuation, Times
from tests.models import stalls
from tests.support.liveness import (
    Machine,
    Note,
    Sender,
    Sink,
    Ticker,
    continued,
    never,
    prefix_of,
    texts,
)

SECOND = 10**9


def waiting(*processes, fair="weak", **options):
    return prefix_of(never(World.of(*processes, **options), fair=fair))


def test_the_slowest_timer_sets_the_length_of_a_round():
    run = continued(waiting(Ticker("a", 1), Ticker("b", 2.25)), 3)
    assert "".join(choice.node for choice in run.schedule) == "aabaabaab"
    assert (run.round_ends, run.seconds, run.ending) == ([3, 6, 9], 6.75, None)
    assert run.delays_left() == {(0, "tick"): (0.25, 0.25), (1, "tick"): (2.25, 2.25)}
    assert run.clock_pace == 0
    # A step costs 1, and its new state 12.
    assert (run.work, run.steps.calls) == (9 * 13, 9)


def test_a_message_belongs_to_the_round_at_whose_start_it_is_in_flight():
    run = continued(waiting(Ticker("a", 1, ("sink",)), Sink("sink")), 2)
    assert texts(run.schedule) == ["fire a tick", "deliver a -> sink Note(number=1)", "fire a tick"]
    assert (run.round_ends, len(run.in_flight), len(run.quiet_states)) == ([1, 3], 1, 2)
    run.drain()
    assert (run.in_flight, len(run.taken)) == ([], 4)
    assert LATENCY <= run.now - 2 * SECOND < 1.5 * LATENCY


def test_a_delay_is_drawn_from_its_range():
    prefix = waiting(Ticker("a", (2, 3)))
    ends = [continued(prefix, 1, seed=seed).seconds for seed in range(40)]
    assert 2 <= min(ends) < 2.25
    assert 2.75 < max(ends) < 3


def test_a_phase_leaves_a_pending_timer_a_part_of_its_delay():
    prefix = waiting(Ticker("a", 2))
    ends = [continued(prefix, 1, phase=phase).seconds for phase in range(1, 32)]
    assert 0 < min(ends) < 0.5
    assert 1.5 < max(ends) <= 2
    assert continued(prefix, 1, delays={(0, "tick"): (7, 7)}).seconds == 7


def test_a_timer_without_a_delay_tries_short_and_long_ones():
    prefix = prefix_of(never(stalls.detection(timeout=None, beat=None), fair=unfair("silence")))
    ends = [continued(prefix, 1, seed=seed).seconds for seed in range(80)]
    assert 0.75 / 8 <= min(ends) < 1.25 / 8
    assert 0.75 * 8 <= max(ends) < 1.25 * 8


def test_an_action_comes_between_two_messages_or_as_late_as_a_timer():
    prefix = waiting(Machine("m", ((0, 1),)))
    ends = [continued(prefix, 1, seed=seed).now for seed in range(40)]
    quick = [end for end in ends if end < 2 * LATENCY]
    assert 8 < len(quick) < 32
    assert max(quick) > LATENCY
    assert min({*ends} - {*quick}) >= 0.75 / 8 * SECOND


@pytest.mark.parametrize(("network", "orders"), [(ordered, 1), (unordered, 2)])
def test_only_an_ordered_link_keeps_its_order(network, orders):
    prefix = waiting(Sender("a", (1, 2)), Sink("sink"), network=network())
    seen = {tuple(texts(continued(prefix, 1, seed=seed).schedule)) for seed in range(24)}
    assert len(seen) == orders
    assert ("deliver a -> sink Note(number=1)", "deliver a -> sink Note(number=2)") in seen


@pytest.mark.parametrize(
    ("fault", "arrives"),
    [
        ("crash sink", False),
        ("crash a", True),
        ("cut a -> sink", False),
        ("cut sink -> a", True),
        ("partition sink | a", False),
    ],
)
def test_faults_that_remain_hold_their_messages_back(fault, arrives):
    faults = Faults(crashes=1, cuts=1, partitions=1)
    prop = never(World.of(Sender("a", (1,)), Sink("sink"), faults=faults))
    run = continued(prefix_of(prop, fault), 5)
    assert (run.ending, len(run.taken)) == (Ending.STOPPED, arrives)


def test_neither_a_duplicate_nor_a_lost_message_arrives():
    prop = never(World.of(Sender("a", (1, 2)), Sink("sink"), network=duplicating()))
    prefix = prefix_of(prop, "deliver a -> sink Note(number=1)")
    assert texts(continued(prefix, 5).schedule) == ["deliver a -> sink Note(number=2)"]
    assert continued(prefix, 5, lost=prefix.start.fresh).schedule == []


def test_a_timer_that_is_reset_does_not_fire_and_a_strongly_fair_one_is_noted():
    prop = never(stalls.detection(beat=1, timeout=2.5), fair=strongly_fair("silence"))
    run = continued(prefix_of(prop), 6)
    assert {choice.what for choice in run.schedule} == {"beat", "Beat(number=0)"}
    assert [(event.what, since) for (_, event), since in run.passed_over.items()] == [
        ("silence", 0)
    ]
    fired = continued(waiting(Ticker("a"), fair="strong"), 3)
    assert fired.passed_over == {}
    named = continued(waiting(Ticker("a"), fair=strongly_fair("tick")), 3)
    assert [*named.passed_over.values()] == [2]


def test_a_cancelled_timer_does_not_fire():
    run = continued(prefix_of(never(stalls.retries())), 9)
    assert [choice.what for choice in run.schedule] == ["Ask(attempt=1)", "Grant()"]
    assert run.ending is Ending.STOPPED


@pytest.mark.parametrize(("fair", "first"), [("weak", "fire"), (patient(), "deliver")], ids=str)
def test_a_patient_timer_waits_for_the_messages_however_short_it_is(fair, first):
    run = continued(waiting(Ticker("t", 1e-6), Sender("a", (1,)), Sink("sink"), fair=fair), 1)
    assert run.schedule[0].kind == first


def test_an_unfair_timer_never_fires():
    run = continued(waiting(Ticker("a"), Ticker("b"), fair=unfair("a tick")), 3)
    assert texts(run.schedule) == ["fire b tick"] * 3


class Idler(Node):
    is_done: bool = False

    @action
    def idle(self, host): ...

    @action
    def try_luck(self, host):
        self.is_done |= host.choose(range(50)) == 7


def test_an_action_takes_an_outcome_that_changes_something_and_else_is_not_repeated():
    run = continued(waiting(Idler("n"), fair=unfair("idle")), 9)
    assert (len(run.taken), run.ending) == (2, Ending.STOPPED)
    assert run.schedule[0].choosing == "7"


def test_a_script_sleeps_and_times_out_as_long_as_it_says():
    def client():
        yield sleep(2)
        yield call("sink", Note(1), timeout=3)
        yield call("sink", Note(2), timeout=4)

    run = continued(waiting(Script("c", client), Sink("sink")), 20)
    assert run.ending is Ending.STOPPED
    assert run.seconds == pytest.approx(9, abs=0.001)


def test_time_skips_the_beats_that_lead_to_no_new_state():
    prop = eventually(stalls.waits(stalls.LongLease))(stalls.is_done)
    run = continued(prefix_of(prop), 9)
    assert (run.ending, run.seconds) == (Ending.RECOVERED, 3 * 86_400)
    assert len(run.taken) < 1000


def test_a_run_ends_once_it_has_cost_the_given_work():
    run = continued(waiting(Ticker("a")), 0)
    run.advance(10**6, 1)
    assert len(run.taken) == 128


@pytest.mark.parametrize(
    ("good", "demand", "steps", "relapses"),
    [
        ({0}, Demand(), 0, []),
        ({2}, Demand(), 2, []),
        ({0, 1, 2, 3, 4, 5}, Demand(after=3), 3, []),
        ({1, 6}, Demand(after=3), 6, [1]),
        ({*range(20)}, Demand(lasting=3), 3, []),
        ({*range(2, 20)}, Demand(lasting=3), 5, []),
        ({1, 2, 3, *range(6, 20)}, Demand(lasting=3), 9, [3]),
    ],
)
def test_a_run_recovers_once_its_goal_is_met_late_and_long_enough(good, demand, steps, relapses):
    prop = eventually_always(World.of(Ticker("a")))(lambda world: world["a"].ticks in good)
    run = continued(prefix_of(prop), 15, demand=demand)
    assert (run.ending, len(run.taken), run.relapses) == (Ending.RECOVERED, steps, relapses)


def test_a_run_that_stops_at_its_goal_has_recovered():
    prop = eventually_always(World.of(Machine("m", ((0, 1),))))(lambda world: world["m"].at == 1)
    assert continued(prefix_of(prop), 9, demand=Demand(lasting=30)).ending is Ending.RECOVERED


def test_a_run_may_end_in_a_state_from_which_another_has_recovered():
    prefix = waiting(Ticker("a"))
    run = continued(prefix, 0)
    run.recovering = {continued(prefix, 5).quiet_states[3]}
    run.advance(9, 1000)
    assert (run.ending, len(run.taken)) == (Ending.RECOVERED, 3)


class Fragile(Ticker):
    def tick(self, host):
        assert self.ticks < 2
        super().tick(host)


def test_an_exception_and_the_state_constraint_end_a_run():
    raising = continued(waiting(Fragile("a")), 9)
    assert (raising.ending, len(raising.taken)) == (Ending.VIOLATED, 3)
    bounded = prefix_of(never(World.of(Ticker("a"))), within=lambda world: world["a"].ticks < 4)
    leaving = continued(bounded, 9)
    assert (leaving.ending, len(leaving.taken)) == (Ending.ABANDONED, 4)


def test_a_goal_can_be_shown_the_messages_in_flight():
    world = World.of(Ticker("t", 1, ("sink",)), Sender("a", (7, 8)), Sink("sink"))
    counts = []

    class Observer:
        wait, memory = True, None

        def see(self, world, choice):
            counts.append(len(world.in_flight))

    prefix = prefix_of(never(world))
    steps = continued(prefix, 0).steps
    steps.needs_inboxes = True
    run = Continuation(steps, prefix.start._replace(observer=Observer), Demand(), 0, 0)
    run.advance(2, 1000)
    assert counts == [1, 0, 1, 0, 1]


# -- with a `Timing` -------------------------------------------------------------------------------


def timed(prefix, rounds, times, **changes):
    return continued(prefix, rounds, kind=partial(TimedContinuation, times), **changes)


def times_of(run):
    return [choice.at for choice in run.schedule]


@pytest.mark.parametrize(
    ("latency", "is_slow", "least", "most"),
    [
        ((0.25, 0.5), True, SECOND // 2, SECOND // 2),
        ((0.25, 0.5), False, SECOND // 4 + LATENCY, SECOND // 4 + 2 * LATENCY),
        ((0.25, None), True, SECOND // 4 + LATENCY, SECOND // 4 + 2 * LATENCY),
        ((0.25, 0.25), False, SECOND // 4, SECOND // 4),
    ],
)
def test_a_timed_message_takes_its_least_or_its_most_latency(latency, is_slow, least, most):
    prefix = waiting(Ticker("a", 1, ("sink",)), Sink("sink"), timing=Timing(latency=latency))
    times = Times(5 * SECOND, [Clock(), Clock()], [], is_slow)
    sent, arrived, again = times_of(timed(prefix, 2, times, delays={(0, "tick"): (3, 3)}))
    assert (sent, again) == (8 * SECOND, 9 * SECOND)
    assert least <= arrived - sent <= most


def test_a_message_in_flight_has_the_time_that_is_left_to_it():
    prefix = waiting(Sender("a", (1,)), Sink("sink"), timing=Timing(latency=(0, 9)))
    (message,) = continued(prefix, 0).in_flight
    slow = Times(0, [Clock(), Clock()], [(message, -SECOND, 2 * SECOND)], is_slow=True)
    assert times_of(timed(prefix, 1, slow)) == [2 * SECOND]
    (early,) = times_of(timed(prefix, 1, slow._replace(is_slow=False)))
    assert LATENCY <= early < 2 * LATENCY
    assert timed(prefix, 1, slow, lost=frozenset([message])).schedule == []


def test_a_timer_runs_on_the_clock_of_its_node_and_keeps_its_declared_delay():
    prefix = waiting(Ticker("a", 1), timing=Timing(timers={"tick": (3, 3)}))
    fast = Times(0, [Clock(drift=Fraction(1, 2))], [], is_slow=False)
    assert times_of(timed(prefix, 2, fast, delays={})) == [2 * SECOND, 4 * SECOND]


def test_a_timer_without_a_maximum_fires_within_twice_its_minimum_and_a_second():
    prefix, times = waiting(Ticker("a"), timing=Timing()), Times(0, [Clock()], [], is_slow=False)
    runs = (timed(prefix, 1, times, delays={(0, "tick"): (2, inf)}, seed=at) for at in range(60))
    ends = [run.seconds for run in runs]
    assert 2 <= min(ends) < 2.5
    assert 4.5 < max(ends) < 5


@pytest.mark.parametrize(("latency", "first"), [(0, "deliver"), (0.5, "fire")])
def test_a_patient_timer_waits_only_for_a_message_that_is_about_to_arrive(latency, first):
    processes = Ticker("t", 1), Sender("a", (1,)), Sink("sink")
    prefix = waiting(*processes, fair=patient(), timing=Timing())
    (message,) = continued(prefix, 0).in_flight
    times = Times(0, [Clock()] * 3, [(message, int(latency * SECOND), inf)], is_slow=False)
    assert timed(prefix, 1, times, delays={(0, "tick"): (0, 0)}).schedule[0].kind == first


class Reader(Node):
    reading: int = 0

    def on_start(self, host):
        host.set_timer("read", seconds=2)

    @on.timer("read")
    def read(self, host):
        self.reading = host.now
        host.set_timer("read", seconds=2)


def test_a_handler_reads_its_clock_which_a_jump_moves_ahead():
    prefix = waiting(Reader("a"), timing=Timing())
    times = Times(10 * SECOND, [Clock(100 * SECOND)], [], is_slow=False, ahead=1000 * SECOND)
    delays = {(0, "read"): (2, 2)}
    run = timed(prefix, 2, times, delays=delays)
    assert moved_on(run, [], 0).world["a"].reading == 1114 * SECOND
    assert run.clock_pace == 2 * SECOND
    later = continued(prefix, 1, kind=run.resumed(prefix.start, [], 50).kind, delays=delays)
    assert times_of(later) == [16 * SECOND]
    assert moved_on(later, [], 0).world["a"].reading == 1216 * SECOND
