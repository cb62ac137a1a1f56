"""A step that is no longer enabled is replaced by the most similar one, and a run prints."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, World, action, durable, message, on
from happysim.errors import ScenarioError, ScheduleError
from happysim.model.choice import Choice
from happysim.search.exhaustive.kernel_path import choices_along, enabled_raising_choice
from happysim.search.schedule import follow, initial_world, similar_choice
from happysim.spec.scenario import scenario_of
from tests.support.kernels import one_kernel
from tests.support.nodes import Counter, Ping, chain

pytestmark = one_kernel


@message
class Pong: ...


class Writer(Node):
    count: int = durable(0)

    @action
    def write(self, host):
        self.count += 1

    @action
    def greet(self, host):
        for value in 11, 12, 25:
            host.broadcast(Ping(value))

    @on(Ping)
    def hear(self, host, sender, ping):
        self.count = ping.value

    @on(Pong)
    def fail(self, host, sender, pong):
        raise KeyError

    @action(when=lambda self: self.count == 25)
    def burst(self, host):
        raise KeyError


def writers():
    world = World.of(Writer("a"), Writer("b"), faults=Faults(crashes=1, unsynced_loss=True))
    return world.after("act a greet", "act a write", "act a write")


@pytest.mark.parametrize(
    ("wanted", "similar"),
    [
        ("deliver a -> b Ping(value=29)", "deliver a -> b Ping(value=25)"),
        ("deliver a -> b Ping(value=19)", "deliver a -> b Ping(value=12)"),
        ("deliver a -> b Pong()", None),
        ("deliver b -> b Ping(value=11)", None),
        ("deliver a -> x Ping(value=11)", None),
        ("crash a losing 7", "crash a losing 2"),
        ("crash a losing 0", "crash a losing 1"),
        ("crash b losing 1", None),
        ("crash x losing 1", None),
        ("invoke x -> a Ping(value=1)", None),
    ],
)
def test_the_similar_step_has_the_same_role_and_the_closest_text(wanted, similar):
    found = similar_choice(writers(), Choice.parse(wanted))
    assert (found and str(found[0])) == similar


def test_a_step_that_is_missing_or_leaves_the_bound_raises_unless_it_may_be_skipped():
    def is_small(world):
        return world["n"].count < 2

    schedule = ["act n up", "act n down", "act n up"]
    with pytest.raises(ScheduleError, match=r"^step 2: not enabled here: act n down"):
        follow(chain(), schedule)
    with pytest.raises(ScheduleError, match=r"^step 2 leaves the state constraint `within`"):
        follow(chain(), schedule[::2], within=is_small)
    run = follow(chain(), schedule, skip_missing=True)
    assert repr(run) == "<Run of 2 steps>\n    act n up\n    act n up"
    run = follow(chain(), schedule, skip_missing=True, within=is_small)
    assert (repr(run), run.world["n"].count) == ("<Run of 1 step>\n    act n up", 1)
    with pytest.raises(ScenarioError, match=r"has no initial state 'late'; it has ''$"):
        initial_world(scenario_of(chain, {}), "late")


def test_a_path_that_holds_only_up_to_symmetry_becomes_a_real_schedule():
    start = World.of(*map(Counter, "abc"), symmetric=("a", "b", "c"))

    def state(steps):
        return start.after(*(f"act {name} up" for name in steps)).numbers

    path = [state(steps) for steps in ("", "a", "cc", "bba", "aacb")]
    schedule = [choice.node for choice in choices_along(start, path, histories=True)]
    assert schedule[:2] == ["a", "a"]
    assert sorted(schedule[2:]) == ["b", "c"]
    with pytest.raises(AssertionError, match="a step that the world does not have"):
        choices_along(start, [state(""), state("ab")], histories=False)


def test_a_raising_step_that_is_not_enabled_is_replaced_by_one_that_is():
    burst, other = Choice.parse("act b burst"), Choice.parse("act a burst")
    world = writers().step("deliver a -> b Ping(value=25)")
    assert enabled_raising_choice(world, burst) is burst
    assert enabled_raising_choice(world, other) == burst
    assert enabled_raising_choice(writers(), other) is other
