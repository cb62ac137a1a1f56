"""Each step of an order happens as early as it can, and every other event as late as it may."""

from __future__ import annotations

from math import inf
from types import SimpleNamespace

import pytest

from happysim import Broken, Choice, Node, World, always, message, on, randomly
from happysim.faults import Pause
from happysim.sim.replay.guide import Guide
from happysim.sim.replay.guided import TooLong
from happysim.sim.replay.windows import LinkLimits
from happysim.spec.verdict import Course
from happysim.trace.timed.fault_limits import FaultLimits
from happysim.trace.timed.guided import course_of, guided_replay
from happysim.trace.timed.ordered_run import OrderedRun, Rules, Step, _Picks, order_of

NS = 10**9
ONE, TWO = "deliver a -> b Note(number=1)", "deliver a -> b Note(number=2)"
EARLY, LATE = "fire b early", "fire b late"


@message
class Note:
    number: int


class Sender(Node):
    def on_start(self, host):
        host.send("b", Note(1))
        host.send("b", Note(2))


class Receiver(Node):
    """Has a timer of 2 to 20 s and one of 3 to 30 s. Messages take 1 to 10 s."""

    events: int = 0

    def on_start(self, host):
        host.set_timer("early", seconds=(2, 20))
        host.set_timer("late", seconds=(3, 30))

    @on.timer("early")
    def early(self, host):
        self.events += 1

    @on.timer("late")
    def late(self, host):
        self.events += 1

    @on(Note)
    def hear(self, host, sender, note):
        self.events += 1


FEW_EVENTS = always(lambda: World.of(Sender("a"), Receiver("b")))(
    lambda world: world["b"].events < 5
)


def run_of(lines, link=None, *, ends=(), gaps=(), moves=True, steps_max=inf, **losses):
    """Follow the steps `lines`, which are pairs of seconds and text. `ends` end their faults.

    `gaps` replace the seconds before each step. A gap of None leaves its step out.
    """
    schedule, later = (
        tuple(Choice.parse(text, round(seconds * NS)) for seconds, text in part)
        for part in (lines, ends)
    )
    course = Course(99 * NS, later, plans=(randomly(Pause(), every=1),) if moves else ())
    faults = FaultLimits(Broken(FEW_EVENTS, schedule=schedule), schedule, course)
    links = SimpleNamespace(limits=lambda *_: LinkLimits(NS, 10 * NS, **(link or {})))
    rules = Rules(links, faults, **{"losses_max": 0, "loses_freely": False, **losses})
    order = order_of(schedule, keeps_drops=True)
    if gaps:
        order = [Step(step, gap * NS) for step, gap in zip(schedule, gaps, strict=True) if gap]
    run = OrderedRun(FEW_EVENTS.scenario.worlds[""], order, rules, [FEW_EVENTS], steps_max)
    run.follow()
    return run


def lines_of(schedule):
    return [(round(step.at / NS, 3), str(step)) for step in schedule]


def as_fault(kind, delivery):
    return delivery.replace("deliver", kind)


@pytest.mark.parametrize(
    ("planned", "taken"),
    [
        ([(2, TWO), (4, LATE), (5, ONE)], None),
        ([(0, TWO), (0, LATE)], [(1, TWO), (3, LATE)]),
        ([(15, LATE)], [(10, ONE), (10, TWO), (15, LATE)]),
        ([(50, LATE)], [(10, ONE), (10, TWO), (20, EARLY), (30, LATE)]),
        ([(12, "wait")], [(10, ONE), (10, TWO)]),
        # The gap of a skipped step goes to the next one.
        ([(1, "fire b other"), (2, "deliver a -> b Other()"), (4, ONE)], [(4, ONE)]),
        # Another message of the class will do, unless a later step asks for it.
        ([(2, "deliver a -> b Note(number=7)")], [(2, TWO)]),
        ([(2, "deliver a -> b Note(number=7)"), (3, TWO)], [(2, ONE), (3, TWO)]),
        ([(2, ONE), (3, ONE), (4, TWO)], [(2, ONE), (4, TWO)]),
        ([(2, as_fault("drop", ONE)), (3, ONE)], [(3, ONE)]),
    ],
)
def test_a_step_happens_at_the_nearest_time_of_its_window(planned, taken):
    run = run_of(planned, losses_max=9)
    assert lines_of(run.schedule) == (taken or planned)
    assert (run.steps, run.work, run.faults) == (len(run.schedule), len(run.schedule), 0)


def test_a_replay_keeps_the_order_of_messages_that_were_planned_for_one_time():
    run = run_of([(2, TWO), (2, ONE), (4, LATE)])
    assert [*map(str, run.schedule)] == [TWO, ONE, LATE]
    guide = Guide(run.schedule, run.trips())
    replay = guided_replay(run.initial_world, FEW_EVENTS, guide, course_of(run.schedule))
    assert replay.schedule == run.schedule


@pytest.mark.parametrize(
    ("planned", "losses", "loses_freely", "taken"),
    [
        ([(15, LATE)], 2, False, [ONE, TWO, LATE]),
        ([(15, LATE)], 2, True, [as_fault("drop", ONE), as_fault("drop", TWO), LATE]),
        ([(15, LATE)], 1, True, [as_fault("drop", ONE), TWO, LATE]),
        ([(15, LATE), (16, ONE)], 2, True, [as_fault("drop", TWO), ONE, LATE]),
        ([(0, as_fault("drop", TWO)), (15, LATE)], 2, False, [as_fault("drop", TWO), ONE, LATE]),
        ([(0, as_fault("drop", TWO)), (15, LATE)], 0, False, [ONE, TWO, LATE]),
    ],
)
def test_a_lossy_link_loses_what_the_rules_allow(planned, losses, loses_freely, taken):
    run = run_of(planned, {"loses": True}, losses_max=losses, loses_freely=loses_freely)
    assert [*map(str, run.schedule)] == taken
    drops = sum(text.startswith("drop") for text in taken)
    assert (run.steps, run.faults) == (3, drops)
    assert sum(trip.came is None for trip in run.trips()) == drops


def test_a_duplicate_arrives_only_within_the_window_of_its_message():
    run = run_of([(2, ONE), (3, ONE), (4, TWO)], {"duplicates": True})
    assert lines_of(run.schedule) == [(0, as_fault("duplicate", ONE)), (2, ONE), (3, ONE), (4, TWO)]
    assert (run.steps, run.faults) == (4, 1)
    assert run_of([(2, ONE), (3, TWO), (11, ONE)], {"duplicates": True}).faults == 0


def test_the_messages_in_flight_arrive_one_by_one_just_after_the_end():
    trips = run_of([(4, LATE)]).trips()
    assert [(trip.sent, trip.came) for trip in trips] == [(0, 4 * NS + 1), (0, 4 * NS + 2)]


@pytest.mark.parametrize("backlog", [[LATE, ONE, EARLY], [TWO, LATE], [EARLY, TWO, ONE]])
def test_a_paused_node_gets_just_the_events_that_it_handled_at_its_resume(backlog):
    planned = [(0.5, "pause b"), (5, "resume b"), *((5, text) for text in backlog)]
    assert lines_of(run_of(planned).schedule) == planned


def test_a_message_that_could_have_come_while_its_receiver_was_down_is_missed():
    run = run_of([(0.5, "crash b"), (3, "restart b"), (15, LATE)])
    assert lines_of(run.schedule) == [(0.5, "crash b"), (3, "restart b"), (15, LATE)]
    assert [trip.came for trip in run.trips()] == [3 * NS - 1] * 2
    assert run.faults == 1


@pytest.mark.parametrize(("moves", "start", "end"), [(True, 2, 4), (False, 1, 3)])
def test_a_fault_keeps_its_length_and_moves_only_if_its_time_was_drawn(moves, start, end):
    # The message cannot arrive before 1 s, so the pause comes later too, if it may.
    run = run_of([(0, ONE), (1, "pause a")], ends=[(3, "resume a")], moves=moves)
    assert (start, "pause a") in lines_of(run.schedule)
    assert lines_of(run.ends()) == [(end, "resume a")]
    (resume,) = run.ends()
    run.settle(until=resume.at - 1, wants_quiescence=False)
    assert run.ends() == (resume,)
    run.settle(until=resume.at, wants_quiescence=False)
    assert (lines_of(run.schedule)[-1], run.ends()) == ((end, "resume a"), ())


def test_a_run_settles_to_quiescence_only_if_that_is_wanted():
    run = run_of([(2, ONE)])
    run.settle(99 * NS, wants_quiescence=False)
    assert run.steps == 1
    run.settle(99 * NS, wants_quiescence=True)
    assert lines_of(run.schedule) == [(2, ONE), (10, TWO), (20, EARLY), (30, LATE)]


def test_a_run_ends_at_a_violation_or_after_too_many_steps():
    planned = [(2, ONE), (2, ONE), (3, TWO), (3, TWO), (4, LATE), (5, EARLY)]
    run = run_of(planned, {"duplicates": True}, steps_max=7)
    assert (lines_of(run.schedule)[-1], run.broken[0]) == ((4, LATE), FEW_EVENTS)
    with pytest.raises(TooLong):
        run_of(planned, {"duplicates": True}, steps_max=6)


def test_a_fault_ends_sooner_if_the_order_hurries_but_never_later():
    lines = [(1, "pause a"), (2, ONE), (9, "resume a")]
    for gap, end in [(3, 5), (8, 9)]:
        run = run_of(lines, gaps=[1, 1, gap])
        assert lines_of(run.schedule) == [*lines[:2], (end, "resume a")]


def test_faults_that_did_not_overlap_still_do_not_if_an_end_is_left_out():
    lines = [(1, "pause a"), (5, "resume a"), (6, "pause b")]
    run = run_of(lines, ends=[(7, "resume b")], gaps=[1, None, 1])
    assert lines_of(run.schedule) == [(1, "pause a"), (1, "resume a"), (2, "pause b")]


def test_a_dead_link_counts_each_message_as_a_loss():
    run = run_of([(4, LATE)], {"is_dead": True})
    assert (run.steps, run.faults) == (3, 2)


def test_the_order_of_a_run_repeats_it_with_the_recorded_faults():
    run = run_of([(0, ONE), (1, "pause a"), (3, LATE)], ends=[(9, "resume a")])
    order = run.order_of(run.schedule)
    assert [(round(gap / NS), str(step)) for step, gap in order] == [
        (1, ONE),
        (1, "pause a"),
        (2, LATE),
    ]
    assert [event.choice for event in run.injected] == [order[1].choice]
    assert order[1].choice.at == NS


@pytest.mark.parametrize(("keeps_drops", "gaps"), [(True, [2, 2, 1]), (False, [4, 1])])
def test_an_order_has_no_steps_that_follow_from_others(keeps_drops, gaps):
    texts = [
        "clock a starts by 1 s",
        "invoke c -> b Note(number=1) as call 1",
        as_fault("drop", ONE),
        as_fault("duplicate", TWO),
        "invoke c -> b Note(number=2) as call 2 choosing 2",
        LATE,
    ]
    schedule = [Choice.parse(text, at) for at, text in enumerate(texts, 10)]
    assert [gap for _, gap in order_of(schedule, keeps_drops, now=10)] == gaps


def test_a_handler_gets_the_choices_of_its_step_or_of_a_later_one():
    texts = [f"{LATE} choosing {number}" for number in range(3)]
    order = order_of([*map(Choice.parse, [*texts, EARLY])], keeps_drops=False)
    picks = _Picks(order, Rules(None, SimpleNamespace(slow_syncs={}), 0, False))
    picks.place = 1
    assert [picks.picks(node, 0) for node in "abbb"] == ["", "1", "2", ""]
