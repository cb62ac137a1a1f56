"""A sample that a limit has cut short says how much of it was made."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from happysim import Holds, Unknown
from happysim.spec.partial_samples import PartialSample, partial_sample_of, with_partial_samples
from happysim.spec.stop_reason import Stop
from tests.runner.results import invariant, report_of

SAMPLED = invariant(unknown_passes=True, seconds=30, max_worlds=2_000)
MEMBER = replace(SAMPLED, is_in_suite=True)
RUNS = SimpleNamespace(is_sampling=True, runs=1_000)
SIMULATIONS = SimpleNamespace(is_simulated=True, runs=1_000)
STATES = SimpleNamespace()
LATE = "the time limit of 5 s ended the sample after"


def marked(prop, policy, seconds=5, stopped="seconds", runs_of_stop=None, **counts):
    verdict = Unknown(prop, Stop("seconds", runs=runs_of_stop).reason)
    return with_partial_samples(report_of(verdict, stopped=stopped, **counts), policy, seconds)[
        prop
    ]


@pytest.mark.parametrize(
    ("prop", "policy", "options", "text", "is_empty"),
    [
        (SAMPLED, RUNS, {"runs": 999}, f"{LATE} 999 of 1,000 runs", False),
        (SAMPLED, SIMULATIONS, {}, f"{LATE} 0 of 1,000 runs", True),
        (SAMPLED, RUNS, {"runs": 9, "runs_of_stop": 0}, f"{LATE} 0 of 1,000 runs", True),
        (
            SAMPLED,
            RUNS,
            {"seconds": 30},
            "the time limit of 30 s ended the sample after 0 of 1,000 runs",
            True,
        ),
        (
            SAMPLED,
            RUNS,
            {"runs": 1, "seconds": 30, "stopped": "memory"},
            "the memory limit ended the sample after 1 of 1,000 runs",
            False,
        ),
        (MEMBER, STATES, {"worlds": 7}, f"{LATE} 7 of 2,000 states", False),
        (
            MEMBER,
            STATES,
            {"worlds": 7, "runs_of_stop": 0},
            f"{LATE} 7 of 2,000 states, before its first run",
            True,
        ),
    ],
)
def test_a_partial_sample_has_a_note(prop, policy, options, text, is_empty):
    verdict = marked(prop, policy, **options)
    assert verdict.notes == (text,)
    assert partial_sample_of(verdict) == PartialSample(is_empty)


@pytest.mark.parametrize(
    ("prop", "policy", "options"),
    [
        pytest.param(SAMPLED, RUNS, {"runs": 1_000}, id="all runs"),
        pytest.param(SAMPLED, RUNS, {"runs": 1, "seconds": 30}, id="its own time limit"),
        pytest.param(SAMPLED, RUNS, {"stopped": "interrupt"}, id="not a limit"),
        pytest.param(SAMPLED, STATES, {}, id="the user's budget of states"),
        pytest.param(invariant(), RUNS, {}, id="it does not pass anyway"),
    ],
)
def test_any_other_search_has_none(prop, policy, options):
    verdict = marked(prop, policy, **options)
    assert (verdict.notes, partial_sample_of(verdict)) == ((), None)


@pytest.mark.parametrize("verdict", [Holds(SAMPLED), Unknown(SAMPLED, "a draw was sampled")])
def test_a_verdict_that_the_limit_has_not_caused_stays(verdict):
    assert with_partial_samples(report_of(verdict, stopped="seconds"), RUNS, 5)[SAMPLED] is verdict
