"""What all suites of protocols share: `seed=`, `nodes=`, the order of scenarios, and a new seed."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from happysim import ScenarioError, suites
from happysim.front.policy_options import PolicyOptions
from happysim.spec.policy import capabilities
from properties.support.sizes import sized

SHIPPED = [e for e in suites.__all__ if ".suites.protocols." in getattr(suites, e).__module__]


def strategies(suite: suites.Suite) -> dict[str, Any]:
    return {each.scenario.function.__name__: each.scenario.bounds.by for each in suite}


@pytest.mark.parametrize("name", sized(["raft", "chain"], SHIPPED))
def test_a_seed_reaches_every_random_search_and_changes_nothing_else(name: str) -> None:
    usual, seeded = (strategies(getattr(suites, name)(seed=seed)) for seed in (1, 77))
    assert usual.keys() == seeded.keys()
    for scenario, by in usual.items():
        by_option: Any = PolicyOptions(None, {"seed": 77}).applied(by)
        if by is None or hasattr(by, "seed"):
            assert (seeded[scenario].seed, by_option.seed) == (77, 77)
        if hasattr(by, "seed"):
            assert by_option == replace(by, seed=77)


@pytest.mark.slow
@pytest.mark.parametrize("name", SHIPPED)
def test_simulations_follow_the_searches_for_safety(name: str) -> None:
    declared = filter(None, strategies(getattr(suites, name)(nodes=3)).values())
    are_timed = [capabilities(each).is_simulated for each in declared]
    assert are_timed == sorted(are_timed)


def test_nodes_means_the_same_as_the_older_keywords() -> None:
    for suite, older in (suites.lock, "servers"), (suites.crdt_store, "stores"):
        assert [*strategies(suite(nodes=2))] == [*strategies(suite(**{older: 2}))]
        assert [*strategies(suite(nodes=2))] != [*strategies(suite())]


def test_a_seed_must_be_a_number() -> None:
    with pytest.raises(ScenarioError, match="seed='new'; give a whole number"):
        suites.paxos(seed="new")


SEEDED = """
from dataclasses import dataclass
from happysim import Node, World, always, bfs, bounded

@dataclass(frozen=True)
class Telling:
    seed: int = 1

    def explore(self, *arguments):
        print("searched with seed", self.seed)
        return bfs().explore(*arguments)

@bounded(by=Telling())
def idle():
    return World.of(Node("n1"), allows=["no-steps"])

@always(idle)
def is_up(world):
    return world["n1"].is_up
"""


@pytest.mark.slow
def test_an_option_of_pytest_sets_the_seed(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(test_seeded=SEEDED)
    result = pytester.runpytest("-s", "--happysim-seed=77", "-o", "happysim_seed=5")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["*searched with seed 77*"])
