"""The models in examples/specifications give what TLC gives for their originals.

The verdicts and the numbers of distinct states are those in the manifests of
tlaplus/Examples, at commit 32a32c7.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from happysim import Property, Scenario, bfs, check, explore
from happysim.search.check import group_by_scenario
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

FOLDER = Path(__file__).parents[2] / "examples" / "specifications"
NAMES = sorted(path.stem for path in FOLDER.glob("*.py"))
pytestmark = one_kernel


@pytest.fixture(autouse=True, scope="module")
def importable() -> Iterator[None]:
    """Let the models import one another, as they do when `happysim check` runs them."""
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(FOLDER)
        yield
    for name in NAMES:
        sys.modules.pop(name, None)


# The module, its scenario with arguments, and TLC's distinct states.
PUBLISHED = [
    ("two_phase", "transaction", {}, 34),
    slow_case("two_phase", "two_phase", {}, 288),
    slow_case("paxos_commit", "paxos_commit", {}, 1_321_761),
    ("peterson", "lock", {}, 12),
    slow_case("peterson", "peterson", {}, 42),
    slow_case("termination_detection", "ring", {}, 302),
    slow_case("allocator", "allocator", {}, 400),
    slow_case("scheduling_allocator", "scheduler", {}, 1_690),
    slow_case("disruptor", "buffer", {}, 112_929),
    slow_case("disruptor", "buffer", {"readers": 2}, 14_365),
    ("alternating_bit", "handshake", {}, 20),
    slow_case("alternating_bit", "protocol", {}, 240),
    slow_case("prisoners", "room", {}, 214),
]


def properties_of(module: ModuleType, scenario: Scenario) -> list[Property]:
    found = [each for each in vars(module).values() if isinstance(each, Property)]
    found += getattr(module, "nobody_starves", [])
    return [each for each in found if each.scenario == scenario]


@pytest.mark.parametrize(("name", "function", "arguments", "states"), PUBLISHED)
def test_properties_hold_in_as_many_states_as_tlc_counts(
    name: str, function: str, arguments: dict[str, Any], states: int
) -> None:
    module = importlib.import_module(name)
    scenario = Scenario(getattr(module, function), tuple(arguments.items()))
    counts = set()
    for _, group in group_by_scenario(properties_of(module, scenario)) or [(scenario, [])]:
        report = explore(scenario, *group, by=bfs())
        assert all(verdict.holds for verdict in report.verdicts.values()), report.verdicts
        assert report.warnings == ()
        counts.add(report.worlds)
    # A search for `eventually` does not go past the goal, and so may visit fewer.
    assert max(counts) == states


def test_a_token_ring_stabilises_only_with_enough_values() -> None:
    """The original assumes that there is at most one machine more than there are values."""
    model = importlib.import_module("token_ring")
    assert check(model.stabilises.over(model.ring, machines=4, modulus=3)).holds
    assert check(model.stabilises.over(model.ring, machines=4, modulus=2)).cycle


def test_the_memoized_helper_of_a_token_ring_is_not_hidden_state() -> None:
    ring = importlib.import_module("token_ring").ring
    assert explore(lambda: ring(machines=5, modulus=4), by=bfs()).worlds == 4**5


@pytest.mark.slow
def test_a_token_ring_has_as_many_states_as_tlc_counts() -> None:
    assert explore(importlib.import_module("token_ring").ring, by=bfs()).worlds == 46_656


@pytest.mark.slow
def test_an_allocator_without_a_queue_needs_strong_fairness() -> None:
    served = importlib.import_module("allocator").nobody_starves[0]
    assert check(served.assuming("weak")).broken


@pytest.mark.slow
def test_replicated_logs_need_never_be_in_sync() -> None:
    assert check(importlib.import_module("replicated_log").in_sync_again_and_again).cycle


def test_the_river_is_crossed_in_the_known_eleven_trips() -> None:
    verdict = check(importlib.import_module("river_crossing").somebody_is_left_behind, by=bfs())
    assert len(verdict.schedule) == 11


def test_the_manual_lists_every_model() -> None:
    page = (FOLDER.parents[1] / "docs" / "specifications.md").read_text()
    assert [name for name in NAMES if f"`{name}.py`" not in page] == []
