"""An invariant that has nothing to check is no pass under symmetry or with a checkpoint."""

import pytest

from happysim import Node, World, action, always, bfs, check
from tests.support.kernels import needs_native, one_kernel


class Voter(Node):
    needed: int = 2
    votes: int = 0
    leads: bool = False

    @action(when=lambda self: self.votes < 2)
    def vote(self, host):
        self.votes += 1
        self.leads = self.votes == self.needed


def few_leaders(world):
    return len([node for node in world.nodes(Voter) if node.leads]) <= 2


def leaders_have_votes(world):
    return not (world["a"].leads and world["a"].votes == 0) and not (
        world["b"].leads and world["b"].votes == 0
    )


def verdict_on(function, needed, allows=(), symmetric=(), **options):
    def voters():
        nodes = [Voter(name, needed=needed) for name in "ab"]
        return World.of(*nodes, symmetric=symmetric, allows=allows)

    return check(always(voters)(function), **options)


@pytest.mark.parametrize("function", [few_leaders, leaders_have_votes])
def test_under_symmetry(function):
    symmetric = [("a", "b")]
    assert verdict_on(function, 2, symmetric=symmetric).holds
    assert verdict_on(function, 5, symmetric=symmetric).doubts
    assert verdict_on(function, 5, [f"vacuous:{function.__name__}"], symmetric).holds


def test_under_symmetry_and_a_limit_on_depth():
    symmetric = [("a", "b")]
    assert verdict_on(few_leaders, 2, symmetric=symmetric, max_depth=3).holds
    assert verdict_on(few_leaders, 5, symmetric=symmetric, max_depth=3).doubts


@needs_native
@one_kernel
def test_with_a_checkpoint(tmp_path):
    assert verdict_on(few_leaders, 2, by=bfs(checkpoint=tmp_path / "one")).holds
    assert verdict_on(few_leaders, 5, by=bfs(checkpoint=tmp_path / "other")).doubts


def test_runs_go_on_if_the_separate_search_is_too_large(monkeypatch):
    monkeypatch.setattr("happysim.search.jobs._WITNESS_STATES_MAX", 2)
    monkeypatch.setattr("happysim.search.jobs._WITNESS_WORK", 20_000)
    symmetric = [("a", "b")]
    assert verdict_on(few_leaders, 2, symmetric=symmetric).holds
    (doubt,) = verdict_on(few_leaders, 5, symmetric=symmetric).doubts
    assert "in the first 2 states or in a sample of runs" in doubt
