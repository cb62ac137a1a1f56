"""A shrunk run must fail in the same way as the original."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import Broken, always, eventually
from happysim.model.raised import Raised
from happysim.spec.verdict import Course
from happysim.trace.timed.candidates import Candidates
from tests.support.nodes import chain


def raised_in(line, message="KeyError: 1"):
    return Raised("n.up", message, f"model.py, line {line}, in up").reason


@pytest.mark.parametrize(
    ("declare", "original", "reasons"),
    [
        (always, "3 is too high", {"4 is too high": True, "3 is too low": False}),
        (
            always,
            raised_in(1),
            {
                raised_in(2): False,
                raised_in(1, "OSError"): False,
                raised_in(1, "KeyError: 2"): True,
            },
        ),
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
def test_a_failure_is_alike_by_its_kind_or_by_the_words_for_its_goal(declare, original, reasons):
    broken = Broken(declare(chain)(lambda world: False), original, schedule=())
    candidates = Candidates(broken, chain(), Course(until=1), lambda found: broken)
    for reason, is_alike in reasons.items():
        assert candidates._is_alike(SimpleNamespace(reason=reason, schedule=())) == is_alike
