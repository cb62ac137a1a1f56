"""Differential test: the solver and an exhaustive search agree on hundreds of random protocols."""

from __future__ import annotations

import sys

import pytest
from hypothesis import HealthCheck, given, settings

from happysim import Broken, HappysimError, Verdict, bfs, smt
from properties.support.sizes import sized
from tests.oracles.test_naive_agrees import Case, cases
from tests.oracles.test_naive_agrees import properties as every_sort
from tests.smt.random_protocols import all_pairs, properties
from tests.support.without_doubts import explore

NETWORKS = ("unordered", "duplicating")
FIRST = 2_000
# The effort per property. Unlike a time limit, it leaves the same ones undecided on every machine.
EFFORT = 10_000_000


def disagreements(seed: int, network: str) -> tuple[list[str], int, int]:
    """Return the disagreements, the number of decided properties, and how many have a run."""
    checked = (properties if seed % 4 == 0 else all_pairs)(seed, network)
    searched = explore(checked[0].scenario, *checked, by=bfs())
    solved = explore(checked[0].scenario, *checked, by=smt(effort=EFFORT))
    raises = any(v.broken for prop, v in searched.verdicts.items() if prop not in checked)
    wrong, decided, runs = [], 0, 0
    for prop in checked:
        verdict, expected = solved[prop], searched[prop]
        if verdict.unknown or (expected.unknown and raises):
            continue
        decided += 1
        runs += length(verdict) is not None
        if type(verdict) is not type(expected) or is_longer(verdict, expected):
            wrong.append(f"{network} {seed} {prop.name}: {verdict}, and not {expected}")
    return wrong, decided, runs


def length(verdict: Verdict) -> int | None:
    schedule = getattr(verdict, "schedule", None)
    return None if schedule is None else len(schedule)


def is_longer(verdict: Verdict, expected: Verdict) -> bool:
    claims = isinstance(verdict, Broken) and verdict.shortest
    return claims and length(verdict) != length(expected)


def compared(monkeypatch: pytest.MonkeyPatch, seeds: range) -> tuple[int, int]:
    """Compare both on `seeds`. Return the number of decided properties, and of those with a run.

    For odd seeds, the formulas of bounded runs decide instead of the formula of all runs.
    """
    run_finder = sys.modules["happysim.smt.runs.run_finder"]
    wrong, decided, runs = [], 0, 0
    for seed in seeds:
        with monkeypatch.context() as patch:
            if seed % 2:
                patch.setattr(run_finder, "_EFFORT_WHOLE", 1)
                patch.setattr(run_finder, "_EFFORT_SHORT", 1_000_000)
                patch.setattr(run_finder, "_FACTOR", 10**8)
            for network in NETWORKS:
                found = disagreements(seed, network)
                wrong, decided, runs = wrong + found[0], decided + found[1], runs + found[2]
    assert wrong == []
    return decided, runs


@pytest.mark.slow
def test_verdicts_on_random_protocols_match_exhaustive_search(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    decided, runs = compared(monkeypatch, range(FIRST + 3, FIRST + sized(8, 23)))
    assert decided >= sized(30, 100)
    assert runs >= sized(8, 25)


@settings(max_examples=sized(3, 25), suppress_health_check=list(HealthCheck))
@given(cases())
def test_no_verdict_on_a_protocol_of_any_kind_differs_from_that_of_a_search(case: Case) -> None:
    """Covers timer resets, client timeouts, partitions and full disks."""
    try:
        case.scenario()
    except HappysimError:
        return
    checked = every_sort(case)
    searched = explore(case.scenario, *checked, by=bfs(), max_worlds=5_000)
    solved = explore(case.scenario, *checked, by=smt(effort=2_000_000))
    for prop in checked:
        verdict, expected = solved[prop], searched[prop]
        if not verdict.unknown and not expected.unknown:
            assert type(verdict) is type(expected), f"{prop.name}: {verdict}, and not {expected}"
            assert not is_longer(verdict, expected)
