"""Fingerprints give the same search in less memory, and verdicts state the collision risk."""

from __future__ import annotations

from typing import Any

import pytest

from benchmarks.models import paxos, two_phase
from happysim import ScenarioError, World, always, bfs, check, dfs, explore, reachable
from happysim.kernel.switch import VARIABLE, kernel
from happysim.search.exhaustive.search import Memory
from happysim.search.property_checker import PropertyChecker
from happysim.spec.policy import Policy
from properties.support.sizes import sized
from tests.kernel.test_kernels_agree import Plan, kernel_named
from tests.support.kernels import needs_native

FINGERPRINTS: list[Memory] = ["fingerprint", "fingerprint without traces"]


@pytest.fixture(name="kernel", scope="module", autouse=True)
def native_kernel() -> None:
    """Override the `kernel` fixture, because these tests select their own kernel."""


@pytest.fixture
def native(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(VARIABLE, "native")


def policies(memory: Memory) -> list[Policy]:
    return [bfs(memory), dfs(memory)]


@pytest.mark.slow
@needs_native
@pytest.mark.parametrize("memory", [*FINGERPRINTS][:: sized(2, 1)])
def test_the_counts_are_the_same(native: None, memory: Memory) -> None:
    for policy in policies(memory):
        # Depth counts differ between the policies, so each is compared with its own exact search.
        exact = explore(paxos.paxos, by=type(policy)())
        found = explore(paxos.paxos, by=policy)
        assert (found.worlds, found.steps, found.depth) == (exact.worlds, exact.steps, exact.depth)


@needs_native
@pytest.mark.parametrize("memory", FINGERPRINTS)
def test_a_counterexample_has_its_trace(native: None, memory: Memory) -> None:
    @always(two_phase.messages)
    def nobody_commits(world: Any) -> bool:
        return world["rm2"].state != "committed"

    for policy in policies(memory):
        exact, found = check(nobody_commits, by=type(policy)()), check(nobody_commits, by=policy)
        assert found.broken
        assert found == exact


@needs_native
def test_a_verdict_states_the_collision_probability(native: None) -> None:
    holds = check(two_phase.managers_agree, by=bfs("fingerprint"))
    # 288 ** 2 / 2 ** 65
    assert str(holds) == (
        "Holds (exhaustive within 64-bit fingerprints (288 states, collision probability 2.2e-15))"
    )

    @reachable(two_phase.messages)
    def impossible(world: Any) -> bool:
        return False

    assert "none of the 288 states satisfies it, within 64-bit" in str(
        check(impossible, by=bfs("fingerprint"))
    )


def test_the_reference_kernel_is_exact_in_every_memory_mode(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv(VARIABLE, "reference")
    holds = check(two_phase.managers_agree, by=bfs("fingerprint without traces"))
    assert str(holds) == "Holds (exhaustive)"


def bytes_a_world(world: World, history: bool, **plan: Any) -> float:
    checker = PropertyChecker(world.tables, [], None, history)
    starts = [world.numbers if history else (*world.numbers[:-1], 0)]
    with world.tables.using_up(False):
        found = kernel().explore(world.tables, starts, checker, Plan(histories=history, **plan))
    return float(found.path.__self__.bytes / found.worlds)


@pytest.mark.slow
@needs_native
def test_a_state_takes_24_bytes_at_most_and_12_without_its_trace(native: None) -> None:
    # These searches have 8,832 to 296,448 states.
    for managers in (5, 6, 7):
        world = two_phase.messages(managers)
        assert bytes_a_world(world, False, fingerprints=True) <= 24
        assert bytes_a_world(world, False, fingerprints=True, traces=False) <= 12
    world = paxos.paxos()
    assert bytes_a_world(world, True, fingerprints=True) <= 24
    assert bytes_a_world(world, True, fingerprints=True, traces=False) <= 12


@pytest.mark.slow
@needs_native
@pytest.mark.parametrize("threads", [2, 3])
def test_fingerprints_do_not_depend_on_the_number_of_threads(threads: int) -> None:
    native = kernel_named("native")
    world = paxos.paxos()
    checker = PropertyChecker(world.tables, [], None, True)

    def paths(threads: int) -> Any:
        plan = Plan(fingerprints=True, threads=threads)
        with world.tables.using_up(False):
            found = native.explore(world.tables, [world.numbers], checker, plan)
        return found.worlds, [found.path(at) for at in range(0, found.worlds, 97)]

    assert paths(threads) == paths(1)


@pytest.mark.parametrize("policy", [bfs, dfs])
def test_an_unknown_memory_mode_is_rejected(policy: Any) -> None:
    with pytest.raises(ScenarioError, match="write one of 'exact', 'fingerprint', 'fingerprint w"):
        policy("hash")
