"""A verdict is Holds, Broken or Unknown, and its text says which."""

from __future__ import annotations

import pytest

from happysim import Broken, Choice, Holds, Kind, Unknown, Verdict, World, always
from tests.support.nodes import chain


@always(chain)
def fine(world: World) -> bool:
    return True


STEP = (Choice(Kind.ACT, "n", what="up"),)

VERDICTS = [
    (Holds(fine), "Holds (exhaustive)"),
    (Holds(fine, bounds="depth 3"), "Holds (exhaustive within depth 3)"),
    (Holds(fine, schedule=STEP), "Holds (reached in 1 step)"),
    (Broken(fine, reason="no world satisfies it"), "Broken (no world satisfies it)"),
    (Broken(fine, schedule=STEP), "Broken (in 1 step)"),
    (Broken(fine, "why", STEP, shortest=True), "Broken (in 1 step, shortest): why"),
    (Broken(fine, "why", STEP, minimal=True), "Broken (in 1 step, 1-minimal): why"),
    (Broken(fine, "why", ()), "Broken (in the initial state): why"),
    (Broken(fine, "", STEP * 3, cycle=2), "Broken (in 3 steps, with a cycle of 2)"),
    (Broken(fine, "", STEP * 2, cycle=0), "Broken (in 2 steps)"),
    (
        Holds(fine, proved=True, reduction="symmetry", assumed="fair"),
        "Holds (proved, symmetry, fair)",
    ),
    (Holds(fine, waiting=2), "Holds (exhaustive; deadlock in 2 states: a client waits forever)"),
    (Holds(fine, endless=STEP), "Holds (exhaustive; some runs never become quiescent)"),
    (Unknown(fine, "the time ran out"), "Unknown (the time ran out)"),
]


@pytest.mark.parametrize(("verdict", "text"), VERDICTS, ids=[text for _, text in VERDICTS])
def test_a_verdict_is_exactly_one_of_three_and_says_why(verdict: Verdict, text: str) -> None:
    assert str(verdict) == text
    assert [verdict.holds, verdict.broken, verdict.unknown].count(True) == 1
    assert verdict.holds == text.startswith("Holds")
    assert verdict.broken == text.startswith("Broken")


def test_a_verdict_is_not_a_bool() -> None:
    with pytest.raises(TypeError, match=r"verdict\.holds"):
        assert Holds(fine)


def test_only_a_verdict_without_bounds_is_exhaustive() -> None:
    assert Holds(fine).exhaustive
    assert not Holds(fine, bounds="depth 3").exhaustive
