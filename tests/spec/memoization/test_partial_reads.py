"""A property that reads less of a world is evaluated less often, with the same results."""

from functools import wraps

import pytest

from happysim import (
    Node,
    ScenarioError,
    Simulation,
    World,
    action,
    always,
    check,
    explore,
    message,
    on,
    step_always,
    together,
)


@message
class Tick: ...


class Ticker(Node):
    n: int = 0
    heard: int = 0

    @action(when=lambda self: self.n < 3)
    def tick(self, host):
        self.n += 1
        host.send(self.name, Tick())

    @on(Tick)
    def hear(self, host, sender, tick):
        self.heard += 1


def three():
    return World.of(*map(Ticker, "abc"))


def test_a_part_of_a_conjunction_runs_only_if_its_inputs_change():
    asked = []
    first = always(three)(lambda world: asked.append(world["a"].n) is None)
    rest = always(three)(lambda world: all(each.heard <= each.n for each in world.nodes()))
    report = explore(three, together(three, first, rest))
    assert report.evaluations == report.worlds == 10**3
    assert set(asked) == {0, 1, 2, 3}
    assert len(asked) < 30  # A few calls are repeated to check that it is stateless.


@pytest.mark.parametrize("sort", [always, step_always])
@pytest.mark.parametrize("most", [0, 2, 3])
def test_a_conjunction_agrees_with_a_single_function_of_its_parts(sort, most):
    local = sort(three)(lambda *worlds: worlds[-1]["a"].heard <= most)
    wide = sort(three)(lambda *worlds: len(worlds[-1].in_flight_to("b")) <= most or "too many")
    both = together(three, local, together(three, wide, local, name="inner"))
    plain = sort(three)(lambda *worlds: both.function(*worlds))  # noqa: PLW0108 - hides its parts
    assert str(check(both)) == str(check(plain))
    assert check(both).holds == (most == 3)
    assert check(sort(three)(wraps(both.function)(lambda *worlds: False))).broken


def test_the_messages_for_one_process_are_read_alone():
    few = always(three)(lambda world: len(world.in_flight_to("b")) in range(4))
    assert explore(three, few).evaluations == 4
    ticked = three().after("act a tick", "act b tick", "act b tick")
    for world in ticked, Simulation(ticked).world:
        assert [len(world.in_flight_to(name)) for name in "abc"] == [1, 2, 0]
        with pytest.raises(ScenarioError, match="no messages go to 'd'; this world has a, b, c"):
            world.in_flight_to("d")
