"""The whole text of what is said about bounds: warnings, errors, and what a search has covered."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import always, quiescent, reachable
from happysim.errors import ScenarioError
from happysim.search.interleaved.unknown import with_coverage_text
from happysim.search.stages.option_checks import check_bounds
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Unknown
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel


@pytest.mark.parametrize(
    ("name", "valid", "invalid", "remedy"),
    [
        ("samples", 0, -1, ": give a whole number of at least 0"),
        ("samples", 1, True, ": give a whole number of at least 0"),
        ("max_depth", 1, 1.5, ": give a whole number of at least 1"),
        ("max_worlds", 1, 0, " is not a valid limit; give more than 0, or leave it out"),
        ("seconds", 0.5, True, " is not a valid limit; give more than 0, or leave it out"),
        ("memory_mib", 0.5, -1, " is not a valid limit; give more than 0, or leave it out"),
        ("assuming", bool, True, ": give a function that takes a world and returns a bool"),
    ],
)
def test_a_bound_is_rejected_just_beyond_its_range(name, valid, invalid, remedy):
    check_bounds(Bounds(**{name: valid}))
    with pytest.raises(ScenarioError) as caught:
        check_bounds(Bounds(**{name: invalid}))
    assert str(caught.value) == f"{name}={invalid}{remedy}"


def sampler(runs, summary, outlook=""):
    return SimpleNamespace(runs=runs, summary=summary, outlook=outlook, notes=())


SAMPLERS = [sampler(5, "5 runs", "still new"), sampler(0, "no run"), sampler(1, "1 timed run")]


@pytest.mark.parametrize(
    ("kind", "depth", "stopped", "samplers", "covered"),
    [
        (always, 2, "budget", [], ""),
        (always, 9, "worlds", [], ""),
        (always, 3, "budget", [], "; no violation in any run of up to 1 step"),
        (quiescent, 5, "seconds", [], "; no violation in any run of up to 2 steps"),
        (
            always,
            1,
            "worlds",
            SAMPLERS,
            "; no violation in any run of up to 0 steps, nor in 5 runs and 1 timed run; still new",
        ),
        (
            reachable,
            4,
            "budget",
            SAMPLERS[2:],
            "; no run of up to 2 steps reaches it, nor do 1 timed run",
        ),
    ],
)
def test_a_stopped_search_claims_only_its_complete_levels(kind, depth, stopped, samplers, covered):
    prop = kind(chain)(lambda world: True)
    report = Report(prop.scenario, {}, 1, 1, depth, 1.0, False, stopped)
    verdict = with_coverage_text(Unknown(prop, reason="it ended"), report, Bounds(), samplers)
    assert verdict.reason == f"it ended{covered}"
