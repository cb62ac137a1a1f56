"""Runs that Hypothesis draws: they are runs of the scenario, all kinds occur, and they shrink."""

from __future__ import annotations

import pytest
from hypothesis import find, given, settings
from hypothesis import strategies as st
from hypothesis.vendor.pretty import pretty

from happysim import HandlerRaised, Host, Node, Run, ScenarioError, World, action, message, on, runs

settings.register_profile("drawn", deadline=None, database=None, derandomize=True)
DRAWN = settings.get_profile("drawn")


@message
class Add:
    to: int


class Total(Node):
    """Loses an update if two additions overlap, because each uses the sum that it read first."""

    sum: int = 0

    @on(Add)
    def add(self, host: Host, sender: str, request: Add) -> None:
        self.sum = request.to + 1


class Adder(Node):
    times: int
    seen: int = 0

    @action(when=lambda self: self.seen < self.times)
    def add(self, host: Host) -> None:
        host.send("total", Add(self.seen))
        self.seen += 1


def adding(adders: int = 2, times: int = 1) -> World:
    return World.of(Total("total"), *(Adder(f"a{number}", times) for number in range(adders)))


@settings(DRAWN, max_examples=50)
@given(runs(adding, steps=6, adders=st.integers(1, 3)))
def test_a_drawn_run_is_one_of_the_scenario(run: Run) -> None:
    assert len(run.schedule) <= 6
    assert run.world == run.worlds[0].after(*run.schedule)


@pytest.mark.slow
def test_every_run_is_drawn() -> None:
    wanted = {
        tuple(map(str, (one, two))) for one, after in adding().steps() for two, _ in after.steps()
    }
    met = set()

    @settings(DRAWN, max_examples=400)
    @given(runs(adding, steps=2))
    def draw(run: Run) -> None:
        met.add(tuple(map(str, run.schedule)))

    draw()
    assert {run for run in met if len(run) == 2} == wanted


def test_a_run_is_shrunk_to_what_matters() -> None:
    def loses(run: Run) -> bool:
        return run.world.is_quiescent and run.world["total"].sum < 2

    found = find(runs(adding, adders=3), loses, settings=settings(DRAWN, max_examples=1000))
    # All adders must act. After one delivery the others would change nothing, so they are not
    # choices.
    assert len(found.schedule) == 4
    assert repr(found).startswith("adding(adders=3).after(\n    'act a")
    # This is what a failing test prints. Hypothesis would print every field of a plain dataclass.
    assert pretty(found) == repr(found)
    assert pretty(found.schedule[0]) == f"<{found.schedule[0]}>"


@pytest.mark.slow
def test_a_run_is_reported_as_code_that_rebuilds_it() -> None:
    def named(adders: int) -> dict[str, World]:
        return {"x": adding(adders)}

    named.__qualname__ = "named"
    strategy = runs(named, adders=st.integers(2, 3))
    found = find(strategy, lambda run: len(run.schedule) >= 2, settings=DRAWN)
    assert (found.arguments, found.start) == ({"adders": 2}, "x")
    assert eval(pretty(found), {"named": named}) == found.world


class Fragile(Node):
    @action
    def fail(self, host: Host) -> None:
        raise ValueError("no")


@pytest.mark.slow
def test_a_handler_that_raises_fails_the_test_and_names_the_run() -> None:
    @settings(DRAWN)
    @given(runs(World.of(Fragile("f"))))
    def draw(run: Run) -> None:
        pass

    with pytest.raises(HandlerRaised, match="raised ValueError: no") as caught:
        draw()
    assert "in the last step of world.after(\n    'act f fail',\n)" in caught.value.__notes__


@pytest.mark.parametrize("steps", [-1, 1.5])
def test_steps_are_a_whole_number(steps: float) -> None:
    with pytest.raises(ScenarioError, match=r"steps must be an integer, 0 or more"):
        runs(adding, steps=steps)  # type: ignore[arg-type]
