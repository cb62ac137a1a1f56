"""PCT achieves the probability that its paper guarantees, and uniform random runs do not."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Host, Node, ScenarioError, World, action, check, on, reachable, uniform
from happysim.search.strategies.pct import pct
from happysim.spec.policy import Policy
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.nodes import Ping

STEPS = 9
RUNS = 600


class Walker(Node):
    """Takes nine steps. The bug needs a message to arrive right after the eighth."""

    at: int = 0
    met_at: int | None = None

    @action(when=lambda self: self.at < STEPS)
    def step(self, host: Host) -> None:
        self.at += 1

    @on(Ping)
    def met(self, host: Host, sender: str, ping: Ping) -> None:
        self.met_at = self.at


class Sender(Node):
    def on_start(self, host: Host) -> None:
        host.send("walker", Ping())


def meeting() -> World:
    return World.of(Walker("walker"), Sender("sender"))


@reachable(meeting)
def met_after_eight_steps(world: World) -> bool:
    return bool(world["walker"].met_at == STEPS - 1)


def hits(policy: Any, runs: int = RUNS) -> int:
    return sum(check(met_after_eight_steps, by=policy(seed)).holds for seed in range(runs))


@one_kernel
@pytest.mark.slow
def test_a_bug_of_depth_two_is_found_as_often_as_the_paper_says() -> None:
    # There are two threads with 10 steps in all. The walker has priority in 1/2 of the runs, and
    # loses it right after its eighth step in 1/10 of those: 1 / (n k^(d-1)) = 1/20, or 30 of 600.
    # The standard deviation is 5.3.
    found = hits(lambda seed: pct(seed, runs=1, depth=2, steps=STEPS + 1))
    assert 14 <= found <= 46
    # A uniform run must pick the step over the message 8 times, and then the message: 1/512.
    by_chance = hits(lambda seed: uniform(seed, runs=1, steps=STEPS + 1), sized(200, RUNS))
    assert by_chance <= sized(2, 5)


@one_kernel
@pytest.mark.slow
def test_a_run_without_changes_keeps_to_its_priorities() -> None:
    # Depth 1: the message comes before the first step or after the last. With one change of
    # priorities, 150 runs would all miss with a probability of 0.95^150 < 0.001.
    assert hits(lambda seed: pct(seed, runs=1, depth=1, steps=STEPS + 1), 150) == 0


def test_a_run_confined_to_its_initial_state_has_no_change_points() -> None:
    verdict = check(met_after_eight_steps, by=pct(1, runs=2, depth=3), max_depth=1)
    assert str(verdict) == "Unknown (not reached in 2 random runs)"


@pytest.mark.parametrize("counts", [{"runs": 0}, {"depth": 0}, {"steps": -1}, {"runs": 1.5}])
def test_a_count_below_one_is_rejected(counts: Any) -> None:
    with pytest.raises(ScenarioError, match="give a whole number of at least 1"):
        pct(1, **counts)


@pytest.mark.parametrize("policy", [uniform, pct])
@pytest.mark.parametrize("seed", ["7", 1.5, None])
def test_a_non_integer_seed_is_rejected(policy: Any, seed: Any) -> None:
    with pytest.raises(ScenarioError, match=f"seed={seed!r}.: give a whole number"):
        policy(seed)


@pytest.mark.parametrize("policy", [uniform(7, 50), pct(7, 50)])
def test_a_seed_makes_the_same_runs_again(policy: Policy) -> None:
    first, again = (check(met_after_eight_steps, by=policy) for _ in range(2))
    assert first == again
