"""`Faults(pauses=...)` stalls a program past the timers of others, with no real server."""

from __future__ import annotations

import socket
import time

import pytest

from happysim import Faults, ScenarioError, Script, World, always, check, program
from tests.support.tables import slow_case


def waits_for_greeting() -> None:
    with socket.create_server(("", 80)) as listener:
        listener.settimeout(5)
        listener.accept()[0].close()


def greets() -> None:
    time.sleep(1)
    socket.create_connection(("host", 80)).close()


def verdict_on(*programs, **faults):
    return check(always(lambda: World.of(*programs, faults=Faults(**faults)))(lambda world: True))


@pytest.mark.parametrize(
    ("faults", "holds"),
    [({}, True), ({"pauses": 1}, False), slow_case({"pauses": 1, "pause_max": 2}, True)],
)
def test_a_pause_outlasts_a_timeout_of_another_program(faults, holds: bool) -> None:
    programs = program("host", waits_for_greeting), program("guest", greets)
    assert verdict_on(*programs, **faults).holds == holds


def measures() -> None:
    began = time.monotonic()
    time.sleep(1)
    assert time.monotonic() - began < 60


@pytest.mark.slow
def test_a_program_that_reads_its_clock_notices_a_pause() -> None:
    assert verdict_on(program("a", measures), pauses=1).broken
    assert verdict_on(program("a", measures), pauses=1, pause_max=30).holds


def test_bad_input_is_rejected() -> None:
    with pytest.raises(ScenarioError, match="whole number"):
        Faults(pauses=-1)
    with pytest.raises(ScenarioError, match="seconds above 0"):
        Faults(pauses=1, pause_max=0)
    with pytest.raises(ScenarioError, match="add pauses=1"):
        Faults(pause_max=5)
    with pytest.raises(ScenarioError, match="untimed"):
        World.of(program("a", measures), Script("b", lambda: (yield)), faults=Faults(pauses=1))
