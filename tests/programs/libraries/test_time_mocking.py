"""A program that moves a mocked clock is rejected, because its own clock would not follow."""

from __future__ import annotations

from functools import partial

import pytest

from happysim import program, run_programs
from happysim.programs.errors import ProgramError
from properties.support.sizes import sized

freezegun = pytest.importorskip("freezegun")
time_machine = pytest.importorskip("time_machine")
FREEZE = partial(freezegun.freeze_time, "2020-01-01")
MOVES = {
    "ticking": (partial(FREEZE, tick=True), lambda clock: clock.tick(1)),
    "stepping": (partial(FREEZE, auto_tick_seconds=1), lambda clock: clock.move_to("2021-01-01")),
    "shift": (partial(time_machine.travel, 1e9), lambda clock: clock.shift(1)),
    "move_to": (partial(time_machine.travel, 1e9), lambda clock: clock.move_to(2e9)),
}


@pytest.mark.parametrize("how", sized(["move_to"], MOVES))
def test_moving_a_mocked_clock_is_rejected(how):
    mock, move = MOVES[how]
    with mock() as clock, pytest.raises(ProgramError, match="already virtual"):
        run_programs(program("app", move, clock))


def test_a_method_that_was_bound_before_the_check_is_rejected_too():
    with time_machine.travel(1e9) as clock, pytest.raises(ProgramError, match="already virtual"):
        run_programs(program("app", lambda move: move(1), clock.shift))
