"""A shrunk run must fail in the same way as the original."""

from __future__ import annotations

import pytest

from happysim import Broken, always, eventually
from happysim.model.raised import Raised
from happysim.spec.verdict import Course
from happysim.trace.timed.candidates import Candidates
from tests.support.nodes import chain


def raised_in(handler, message="KeyError: 1"):
    return Raised(handler, message, "model.py:1").reason


@pytest.mark.parametrize(
    ("declare", "original", "reasons"),
    [
        (always, "too high", {"too high": True, "too low": True}),
        (
            always,
            raised_in("n.up"),
            {raised_in("n.down"): False, "too high": False, raised_in("n.up", "OSError"): True},
        ),
        # A reason from a file does not say which handler has raised.
        (always, "n.up raised", {raised_in("n.up"): True, raised_in("n.down"): False}),
        (
            eventually,
            "n1 lacks [1, 2]",
            {
                "n1 lacks [1, 2]": True,
                "n2 lacks [3] 'x'; for a long time\nmore": True,
                "n1 has [1, 2]": False,
            },
        ),
    ],
)
def test_a_failure_is_alike_by_its_handler_or_by_the_words_for_its_goal(declare, original, reasons):
    broken = Broken(declare(chain)(lambda world: False), original, schedule=())
    candidates = Candidates(broken, chain(), Course(until=1))
    assert {reason: candidates._is_alike(reason) for reason in reasons} == reasons
