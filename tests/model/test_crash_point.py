"""The text and the cost of a crash inside a handler."""

from __future__ import annotations

import pytest

from happysim import Choice, Faults, ScenarioError
from happysim.model.crash_point import all_omissions
from happysim.trace.file.spelling import is_choice


@pytest.mark.parametrize(
    ("step", "crashing", "budgets"),
    [
        ("act n move", "at sync 1", "crashes"),
        ("fire n tick choosing 1, 'a'", "at sync 2 losing 1", "crashes"),
        ("deliver a -> n Put(key='x') reading 5", "at sync 1 losing 1 severing send 2", "crashes"),
        ("start n", "at return without send 1, 3", "crashes partial_sends"),
        ("restart n wiped", "at sync 1 losing 1 tearing log[0]", "restarts wipes crashes tears"),
    ],
)
def test_a_choice_names_its_crash_point_last(step: str, crashing: str, budgets: str) -> None:
    text = f"{step} crashing {crashing}"
    choice, whole = Choice.parse(text), Choice.parse(step)
    assert choice is not None
    assert whole is not None
    assert (choice.what, choice.choosing, choice.crashing) == (whole.what, whole.choosing, crashing)
    assert choice.budgets == tuple(budgets.split())
    assert choice.is_fault
    assert is_choice(text)


def test_a_message_may_hold_the_words_of_a_crash_point() -> None:
    choice = Choice.parse("deliver a -> n 'it is crashing at sync 1'")
    assert choice is not None
    assert not choice.is_fault


def test_each_receiver_gets_a_prefix() -> None:
    assert set(all_omissions([[1, 3], [2]])) == {(), (3,), (1, 3), (2,), (2, 3), (1, 2, 3)}


def test_partial_sends_need_crashes() -> None:
    with pytest.raises(ScenarioError, match="give crashes= too"):
        Faults(partial_sends=1)
