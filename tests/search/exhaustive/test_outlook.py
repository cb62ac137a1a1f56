"""Which frontiers count as on course to end. The levels are those of spaces with known sizes."""

from itertools import pairwise
from math import comb

import pytest

from happysim import Node, World, bfs, duplicating, explore, message, on, unordered
from happysim.search.exhaustive.outlook import Frontier, unbounded_sends
from happysim.spec.budget import Outlook
from happysim.spec.scenario import scenario_of


def outlook_after(levels, has_new_calls=True):
    return frontier_after(levels, has_new_calls).outlook


def frontier_after(levels, has_new_calls=True):
    """Return the frontier once all but the last of these `levels` are expanded."""
    frontier, expanded = Frontier(), 0
    for depth, (level, following) in enumerate(pairwise(levels), 1):
        for tenths in range(1, 11):
            expanded += level / 10
            waiting = sum(levels[:depth]) - expanded + following * tenths / 10
            frontier.record(round(expanded), round(waiting), depth, depth if has_new_calls else 1)
    return frontier


@pytest.mark.parametrize("depth", [18, 20, 25, 30])
def test_forty_switches_are_on_course_to_end_from_a_fifth_of_their_states(depth):
    assert outlook_after([comb(40, each) for each in range(depth + 1)]) is Outlook.ENDING


@pytest.mark.parametrize("factor", [3, 1.4])
def test_a_tree_is_not_on_course_to_end(factor):
    assert outlook_after([round(factor**depth) for depth in range(30)]) is Outlook.UNCLEAR


@pytest.mark.parametrize("counters", [1, 2, 3, 4])
def test_unbounded_counters_are_not_on_course_to_end_although_few_states_wait(counters):
    levels = [comb(depth + counters - 1, depth) for depth in range(200)]
    assert outlook_after(levels) is Outlook.UNCLEAR
    assert outlook_after(levels, has_new_calls=False) is Outlook.ENDING


@pytest.mark.parametrize("depth", [200, 400, 800])
def test_levels_that_approach_a_constant_size_are_not_a_peak(depth):
    """One counter grows, and the rest of the model takes long to reach all of its states."""
    levels = [1 + round(5000 * level / (level + 100)) for level in range(depth)]
    assert outlook_after(levels) is Outlook.UNCLEAR
    wavering = [size * (2 + level % 3) for level, size in enumerate(levels)]
    assert outlook_after(wavering) is Outlook.UNCLEAR


def test_two_counters_are_on_course_to_end_once_they_have_reached_their_limit():
    assert outlook_after([*range(1, 200), *range(200, 140, -1)]) is Outlook.ENDING


@message
class Beat: ...


class Beating(Node):
    left: int | None

    def on_start(self, host):
        host.set_timer("beat")

    @on.timer("beat")
    def beat(self, host):
        host.send("b", Beat())
        if self.left != 0:
            self.left = self.left and self.left - 1
            host.set_timer("beat")


class Listening(Node):
    @on(Beat)
    def hear(self, host, sender, beat): ...


def pair(left=None, network=unordered()):  # noqa: B008 - it is immutable
    return World.of(Beating("a", left), Listening("b"), network=network)


@pytest.mark.parametrize(
    ("arguments", "within", "is_endless"),
    [
        ({}, None, True),
        ({}, lambda world: world["a"].left is None, True),
        ({}, lambda world: len(world.in_flight) < 4, False),
        ({"left": 3}, None, False),
        ({"network": duplicating()}, None, False),
    ],
)
def test_a_resent_message_makes_a_search_endless_unless_its_copies_are_limited(
    arguments, within, is_endless
):
    options = {"by": bfs(), "max_worlds": 50, "within": within}
    report = explore(scenario_of(pair, arguments), **options)
    assert report.complete is not is_endless
    assert bool([*unbounded_sends(report.scenario, within)]) is is_endless
