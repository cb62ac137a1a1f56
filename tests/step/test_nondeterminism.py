"""The error for a nondeterministic handler names the first part of its outcome that differs."""

from __future__ import annotations

import pytest

from happysim import Node
from happysim.model.raised import Raised
from happysim.step.local_step import ADVICE, DISABLED, UP, NodeState, Outcome, Progress
from happysim.step.nondeterminism import describe_difference


class Pair(Node):
    left: int = 0
    right: str = ""


def with_text(text):
    return Outcome(NodeState(UP, (0, text)))


PLAIN = with_text("")
RAISED = Raised("go", "KeyError", "in go")


@pytest.mark.parametrize(
    ("other", "text"),
    [
        (DISABLED, "it was enabled in only one of two identical runs"),
        (Outcome(None, raised=RAISED), f"{RAISED} in only one of two identical runs"),
        (Outcome(NodeState(UP, (0, ""), ("t",))), "its timers differed in two identical runs"),
        (PLAIN._replace(delays=(("t", 1, 1),)), "its timers differed in two identical runs"),
        (
            PLAIN._replace(sends=(("n", 1, None),)),
            "the messages it sent differed in two identical runs",
        ),
        (
            PLAIN._replace(progress=Progress(PLAIN.state, (), ())),
            "the data it synced differed in two identical runs",
        ),
    ],
)
def test_the_part_that_differs_is_named_in_either_order(other, text):
    for pair in (PLAIN, other), (other, PLAIN):
        assert (
            describe_difference("go", Pair, *pair) == f"go is not deterministic: {text}; {ADVICE}"
        )


@pytest.mark.parametrize(
    ("same", "start"), [(0, "'"), (49, "'" + "x" * 49), (50, "..." + "x" * 30)]
)
def test_a_long_common_start_of_two_values_is_cut(same, start):
    text = describe_difference("go", Pair, with_text("x" * same + "a"), with_text("x" * same + "b"))
    assert f": field `right` became {start}a' and {start}b' in two identical runs; " in text
