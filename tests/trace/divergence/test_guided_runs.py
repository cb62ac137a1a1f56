"""Guided runs continue from the middle of a saved run, with what a monitor has seen up to there."""

from __future__ import annotations

from happysim import Broken, Node, World, action, always, check, monitor, replay
from happysim.trace.divergence.guided_runs import GuidedRunsAlong
from happysim.trace.divergence.plan_edits import PLAIN
from happysim.trace.divergence.plan_follower import PlanFollower
from happysim.trace.file.record import trace_of

CODE = (3, 1, 4, 1, 5, 9, 2, 6)


class Keypad(Node):
    """Keeps only the last key, so that no state shows how much of the code has been typed."""

    key: int = -1
    presses: int = 0

    @action(over=range(10), when=lambda self, _: self.presses <= len(CODE))
    def press(self, host, key):
        self.key, self.presses = key, self.presses + 1


def door():
    return World.of(Keypad("pad"))


@always(door)
def _short(world):
    return world["pad"].presses < len(CODE)


@monitor(door)
class _stays_shut:
    def __init__(self):
        self.keys = ()

    def __call__(self, world, moved):
        self.keys += (world["pad"].key,)
        return self.keys != (-1, *CODE, 7)


def test_a_monitor_remembers_the_steps_before_the_start_of_a_guided_run() -> None:
    steps = [f"act pad press({key})" for key in CODE]
    verdict = check(_short, by=replay(steps))
    assert isinstance(verdict, Broken)
    trace, (world,) = trace_of(verdict), _stays_shut.scenario.worlds.values()
    follower = PlanFollower(trace, world, None)
    points = follower.follow(follower.first, follower.saved.steps, PLAIN).since()
    found = GuidedRunsAlong(trace, _stays_shut, [follower.first, *points]).run(100_000)
    assert found is not None
    assert [*map(str, found[1].schedule)] == [*steps, "act pad press(7)"]


@always(door)
def _looks_ahead(world):
    return all(after["pad"].key < 10 for _, near in world.steps() for _, after in near.steps())


def test_the_steps_that_a_property_takes_count_as_work() -> None:
    verdict = check(_short, by=replay([f"act pad press({key})" for key in CODE]))
    assert isinstance(verdict, Broken)
    trace, (world,) = trace_of(verdict), _looks_ahead.scenario.worlds.values()
    guided = GuidedRunsAlong(trace, _looks_ahead, [PlanFollower(trace, world, None).first])
    before = world.tables.taken
    assert guided.run(10_000) is None
    # Each state costs up to 110 steps, and the last run may end beyond the budget.
    assert 0 < world.tables.taken - before < 3_000
