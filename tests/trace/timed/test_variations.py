"""A variation of a recorded run has its fates and faults, and never more."""

from __future__ import annotations

from happysim import Choice
from happysim.sim.replay.guide import Guide, Trip
from happysim.spec.verdict import Course
from happysim.trace.timed.variations import Variation

SCHEDULE = [
    Choice.parse("act a go choosing 1", 10),
    Choice.parse("duplicate a -> b M(n=1)", 10),
    Choice.parse("act a go choosing 2", 20),
    Choice.parse("pause b", 1000),
]
RESUME = Choice.parse("resume b", 1500)
# Three messages before the pause, of which the second is lost, and one after it.
TRIPS = [
    Trip("a", "b", "M(n=1)", 10, 15),
    Trip("a", "b", "M(n=2)", 20, None),
    Trip("a", "b", "M(n=3)", 30, 37),
    Trip("a", "b", "M(n=4)", 1000, 1009),
]
RECORDED = [(True, 5), (True, None), (True, 7)]


def variation(number, may_move_faults=True, calm=None, schedule=SCHEDULE):
    recorded = Guide(schedule, TRIPS, [RESUME])
    return Variation(recorded, Course(9000, calm=calm), number, may_move_faults)


def offset_of(varied):
    return varied.schedule[-1].at - 1000


def fates(varied):
    return [varied.trip("a", "b", "Other()", 0) for _ in range(3)]


def test_the_first_variation_hands_out_the_recorded_fates_and_choices_by_position():
    first = variation(0)
    assert first.trip("a", "b", "Other()", 1000) == (True, 9)
    copies = [
        (first.trip("a", "b", "Other()", 999), first.copies("a", "b", "", 0)) for _ in range(4)
    ]
    assert copies[:3] == [((True, 5), 1), ((True, None), 0), ((True, 7), 0)]
    assert (copies[3][0][0], copies[3][1]) == (False, 0)
    assert [first.picks(node, 0) for node in "abaa"] == ["1", "", "2", ""]


def test_odd_variations_move_all_faults_together_and_make_none_longer():
    offsets = []
    for number in range(60):
        varied, calm = variation(number), variation(number, calm=2000)
        offset = offset_of(varied)
        offsets.append(offset)
        assert len(varied.schedule) == (1 if offset else 4)
        assert [choice.at for choice in varied.later] == [1500 + offset]
        assert varied.course.until == 9000 + min(offset, 0)
        assert (calm.course.calm, calm.course.until) == (2000 + offset, 9000 + offset)
        assert offset_of(variation(number, may_move_faults=False)) == 0
    assert set(offsets[::2]) == {0}
    assert -1000 <= min(offsets) < 0 < max(offsets) < 3000


def test_later_variations_reorder_the_fates_or_draw_new_delays_and_keep_the_losses():
    variations = [variation(number, may_move_faults=False) for number in range(200)]
    orders = [fates(varied) for varied in variations]
    assert orders[:2] == [RECORDED, RECORDED]
    assert all(order.count((True, None)) == 1 for order in orders)
    assert len({tuple(order) for order in orders if set(order) == set(RECORDED)}) == 6
    assert 40 < sum((False, None) in order for order in orders) < 95  # a third
    assert 70 < sum(varied.picks("a", 0) == "1" for varied in variations) < 130  # a half


def test_no_delay_is_drawn_if_a_fault_has_changed_a_link():
    schedule = [*SCHEDULE, Choice.parse("link a -> b slow", 1000)]
    for number in range(20):
        assert set(fates(variation(number, False, schedule=schedule))) == set(RECORDED)


def test_on_connections_no_message_is_lost_and_each_delay_is_recorded_or_drawn():
    trips = [trip for trip in TRIPS if trip.came is not None]
    kinds = set()
    for number in range(30):
        varied = Variation(Guide(SCHEDULE, trips, [RESUME]), Course(9000), number, False)
        varied.ignore_stalls()
        kinds.add(frozenset(varied.trip("a", "b", "Other()", 0) for _ in range(2)))
    assert kinds == {frozenset({(False, 5), (False, 7)}), frozenset({(False, None)})}
