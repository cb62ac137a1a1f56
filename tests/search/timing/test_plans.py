"""A plan is followed as closely as the timing allows. Times are in seconds, in the tables."""

from __future__ import annotations

from fractions import Fraction

import pytest

from happysim import (
    Choice,
    Faults,
    Node,
    Timing,
    World,
    action,
    always,
    message,
    monitor,
    on,
    ordered,
    step_always,
)
from happysim.search.timing import by_hand
from happysim.search.timing.plans import Follower, Manner, Step, plan_of
from happysim.spec.property import no_handler_raises
from happysim.spec.run_rules import RunKind, RunRules

NS = 10**9
SEND, ARM = "act a send", "act a arm"
ONE, TWO = "deliver a -> b Note(number=1)", "deliver a -> b Note(number=2)"


@message
class Note:
    number: int


class Peer(Node):
    sent: int = 0
    heard: tuple[int, ...] = ()
    has_fired: bool = False

    @action(when=lambda self: self.name == "a")
    def send(self, host):
        self.sent += 1
        host.send("b", Note(self.sent))

    @action(when=lambda self: self.name == "a")
    def arm(self, host):
        host.set_timer("alarm", seconds=(4, 6))

    @on.timer("alarm")
    def fire(self, host):
        self.has_fired = True
        assert self.sent < 3

    @on(Note)
    def hear(self, host, sender, note):
        self.heard += (note.number,)


def peers(loses=True, drift=0, offset=(0, 0), **options):
    timing = Timing(latency=(1, 2), loses=loses, drift=drift, offset=offset)
    return lambda: World.of(Peer("a"), Peer("b"), timing=timing, **options)


def follower_of(prop=None, within=None, **options):
    prop = prop or always(peers(**options))(lambda world: True)
    return Follower(prop.scenario.worlds[""], prop, RunRules(RunKind.TIMED, within))


def points_of(follower, lines, manner=Manner()):  # noqa: B008 - a tuple
    schedule = [Choice.parse(text, round(seconds * NS)) for seconds, text in lines]
    return follower.run(*follower.plan_for(schedule), manner)


def lines_of(point):
    return [(taken.at / NS, str(taken.choice)) for taken in point.moment.steps()]


@pytest.mark.parametrize(
    ("options", "planned", "taken"),
    [
        ({}, [(0, SEND), (1.5, ONE)], None),
        ({}, [(0, SEND), (0, ONE)], [(0, SEND), (1, ONE)]),
        ({}, [(0, SEND), (9, ONE)], [(0, SEND), (2, ONE)]),
        ({}, [(0, ARM), (1, "fire a alarm")], [(0, ARM), (4, "fire a alarm")]),
        # A step that is not pending is skipped, but its gap is kept.
        ({}, [(1, ONE), (2, "fire a alarm"), (3, "act c send"), (4, SEND)], [(4, SEND)]),
        # The gap counts from the time at which the last step has happened.
        ({}, [(0, SEND), (0, ONE), (1, ARM)], [(0, SEND), (1, ONE), (2, ARM)]),
        ({}, [(0, SEND), (1, TWO)], [(0, SEND)]),
        ({}, [(0, ARM), (5, "wait"), (5, SEND)], [(0, ARM), (5, SEND)]),
        ({}, [(0, ARM), (7, "wait")], [(0, ARM), (6, "fire a alarm")]),
        ({}, [(0, SEND), (0, SEND), (1, TWO)], None),
        (
            {"network": ordered()},
            [(0, SEND), (0, SEND), (1.5, TWO)],
            [(0, SEND), (0, SEND), (1, ONE), (1.5, TWO)],
        ),
        ({"faults": Faults(drops=1)}, [(0, SEND), (0.5, ONE.replace("deliver", "drop"))], None),
        (
            {"faults": Faults(duplicates=1)},
            [(0, SEND), (0, ONE.replace("deliver", "duplicate")), (1, ONE), (2, ONE)],
            None,
        ),
        ({"faults": Faults(crashes=1)}, [(1, "crash b"), (2, "restart b")], None),
        ({"faults": Faults(partitions=1)}, [(1, "partition b | a"), (2, "heal")], None),
        ({"faults": Faults(pauses=1)}, [(1, "pause a"), (2, "resume a")], None),
        ({}, [(1, "crash b"), (2, "pause a"), (3, "partition b | a"), (4, "resume a")], []),
    ],
)
def test_each_step_happens_at_the_nearest_possible_time(options, planned, taken):
    last = points_of(follower_of(**options), planned)[-1]
    assert lines_of(last) == (planned if taken is None else taken)


def test_only_a_patient_plan_waits_past_a_timer():
    planned = [(0, ARM), (9, SEND)]
    assert lines_of(points_of(follower_of(), planned)[-1]) == [(0, ARM), (6, SEND)]
    patient = points_of(follower_of(), planned, Manner(is_patient=True))[-1]
    assert lines_of(patient) == [(0, ARM), (6, "fire a alarm"), (9, SEND)]
    assert [step.gap / NS for step in plan_of(patient.moment)] == [0, 6, 3]


@pytest.mark.parametrize(
    ("text", "age", "manner", "heard"),
    [
        (TWO, None, Manner(is_loose=True), (1,)),
        ("deliver a -> b Other(number=1)", None, Manner(is_loose=True), ()),
        ("deliver b -> b Note(number=1)", None, Manner(is_loose=True), ()),
        # The message is 65/64 s old, and its age may be off by a 64th.
        (TWO, NS, Manner(), (1,)),
        (TWO, NS - 1, Manner(), ()),
    ],
)
def test_another_message_will_do_if_its_class_and_its_age_fit(text, age, manner, heard):
    follower = follower_of()
    plan = [Step(Choice.parse(SEND), 0), Step(Choice.parse(text), NS * 65 // 64, age)]
    last = follower.run(follower.plan_for([])[0], plan, manner)[-1]
    assert follower.steps.world_of(last.moment)["b"].heard == heard


def test_a_plan_has_gaps_and_ages_and_clocks_within_the_timing():
    follower = follower_of(offset=(0, 2))
    texts = [("clock b starts by 5 s", 0), (SEND, NS), (ARM, None), (ONE, 3 * NS), (SEND, 0)]
    clocks, plan = follower.plan_for(
        [Choice.parse(*pair) for pair in texts], [None, None, None, NS, None]
    )
    assert clocks == ((0, Fraction(0)), (2 * NS, Fraction(0)))
    assert [step[1:] for step in plan] == [(NS, None), (10**6, None), (2 * NS, 2 * NS), (0, None)]


class HearsOnce:
    steps_of_b = 0

    def __call__(self, world, name):
        self.steps_of_b += name == "b"
        return self.steps_of_b < 3 or "wrong"


@pytest.mark.parametrize(
    ("declare", "function", "steps"),
    [
        (always, lambda world: not world["b"].heard or "wrong", 3),
        (always, lambda world: len(world.in_flight) < 2 or "wrong", 2),
        (always, lambda world: world["b"].heard or world["a"].sent == 0 or "wrong", 1),
        (always, lambda world: "wrong", 0),
        (step_always, lambda before, after: before["b"].heard == after["b"].heard or "wrong", 3),
        (monitor, HearsOnce, 4),
    ],
)
def test_a_run_ends_at_its_first_violation(declare, function, steps):
    def answer(*worlds):
        result = function(*worlds)
        return result if isinstance(result, str) else True

    prop = declare(peers())(function if declare is monitor else answer)
    points = points_of(follower_of(prop), [(0, SEND), (0, SEND), (1, ONE), (1, TWO), (2, ARM)])
    assert [point.wrong for point in points] == [None] * steps + ["wrong"]


def test_time_alone_can_violate_an_invariant_that_reads_it_only_later():
    prop = always(peers())(lambda world: not world["a"].sent or world.now_seconds < 3)
    for planned in ([(0, SEND), (5, "wait")], [(0, SEND), (5, ARM)]):
        last = points_of(follower_of(prop), planned)[-1]
        assert last.wrong == ""
        assert [text for _, text in lines_of(last)] == [SEND, "wait"]


def test_a_run_ends_before_it_leaves_the_constraint():
    follower = follower_of(within=lambda world: world["a"].sent < 2)
    assert lines_of(points_of(follower, [(0, SEND), (1, SEND), (2, ARM)])[-1]) == [(0, SEND)]


def test_an_exception_ends_a_run_and_violates_only_no_handler_raises():
    invariant = always(peers())(lambda world: True)
    planned = [*[(0, SEND)] * 3, (0, ARM), (4, "fire a alarm"), (5, SEND)]
    for prop in (invariant, no_handler_raises(invariant.scenario)):
        last = points_of(follower_of(prop), planned)[-1]
        assert (last.moment.now, last.moment.raised is not None) == (4 * NS, True)
        assert (last.wrong is None) == (prop is invariant)


def test_a_user_is_offered_each_step_at_its_first_and_last_time():
    follower = follower_of(faults=Faults(drops=1, crashes=1, crashable=("b",)))
    point = by_hand.point_after(follower, [Choice.parse(SEND, 0), Choice.parse(ARM, 0)])
    offered = [(at / NS, str(choice)) for choice, at in by_hand.next_steps(follower, point.moment)]
    assert offered == sorted(offered, key=lambda step: step[0])
    assert set(offered) == {
        *((0, text) for text in (SEND, ARM, "crash b", ONE.replace("deliver", "drop"))),
        *((1, ONE), (2, ONE), (4, "fire a alarm")),
        *((6, text) for text in (SEND, ARM, "fire a alarm")),
    }


@pytest.mark.parametrize(("sent_max", "seconds", "runs"), [(0, 99, None), (99, 99, 4), (99, 0, 1)])
def test_random_runs_end_at_a_violation_or_a_limit(sent_max, seconds, runs, monkeypatch):
    class Sender(Node):
        sent: int = 0

        @action
        def send(self, host):
            self.sent += 1

    monkeypatch.setattr(by_hand, "_RUNS_MAX", 4)
    world = World.of(Sender("a"), timing=Timing())
    follower = follower_of(always(world)(lambda world: world["a"].sent <= sent_max))
    found, count = by_hand.violation_from(follower, by_hand.point_after(follower, []), seconds)
    if runs is None:
        assert ([text for _, text in lines_of(found)], found.wrong) == ([SEND], "")
    else:
        assert (found, count) == (None, runs)
