"""A step that no code can have taken in a recorded state shows that its trace was edited."""

from __future__ import annotations

import pytest

from happysim import Faults
from happysim.search.schedule import follow
from happysim.trace.divergence.impossible_steps import impossible, misspelling
from tests.sim.models import ticking

TICK = "source -> n1 Tick(number=1)"


@pytest.mark.parametrize(
    ("step", "reason"),
    [
        (f"deliver {TICK}", ""),
        ("deliver source -> n1 Tick(number=2)", "no such message is in flight there"),
        (f"drop {TICK}", ""),
        (f"duplicate {TICK}", "the fault budget has no duplicates left"),
        ("crash source", "the fault budget has no crashes left"),
        ("fire source next", ""),
        ("fire source other", "that timer is not set there"),
        ("restart n1", ""),
        ("restart source", "source is up there"),
        ("start source", "source is up there"),
        ("act n1 anything", "n1 is down there"),
        ("act source anything", ""),
        ("fire nobody next", ""),
        ("nonsense", ""),
    ],
)
def test_a_step_needs_its_message_timer_budget_and_status(step, reason):
    run = follow(ticking(faults=Faults(crashes=1, drops=1)), ["fire source next", "crash n1"])
    assert impossible(step, run.world) == reason


@pytest.mark.parametrize(
    ("step", "advice"),
    [
        (f"deliver {TICK}", ""),
        ("link a -> b not a value", ""),
        ("nonsense", ""),
        ("deliver source -> n1 Tick(number = 1)", f"write `deliver {TICK}`"),
        ("deliver source -> n1 Tick(", "write the message that was sent"),
    ],
)
def test_a_misspelled_message_gets_advice(step, advice):
    expected = f"this is not a valid message or value: {step}; {advice}" if advice else ""
    assert misspelling(step) == expected
