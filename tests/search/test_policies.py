"""A policy is any object with one method. `check` has no special cases for built-in ones."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

import happysim
from happysim import (
    Host,
    Node,
    Property,
    PropertyError,
    Random,
    Report,
    Scenario,
    World,
    action,
    always,
    bfs,
    check,
    delays,
    dfs,
    explore,
    induction,
    monitor,
    on,
    pct,
    replay,
    simulated,
    smt,
    swarm,
    uniform,
)
from happysim.model.choice import Kind
from happysim.search.check import group_by_scenario
from happysim.search.runs.random_runs import RandomRuns
from happysim.search.runs.walk import Enabled, Picker
from happysim.search.strategies.bfs import Bfs
from happysim.spec.policy import Capabilities, LivenessSearch, Policy, capabilities
from happysim.spec.scenario import Bounds
from tests.support.kernels import kernel_fixture
from tests.support.nodes import Ping, fork

kernel = kernel_fixture("reference")

OF_WORLDS: list[Policy] = [bfs(), dfs(), dfs(deepening=True), uniform(1, 50), pct(1, 50)]
OF_RUNS: list[Policy] = [
    replay(["act n take_middle", "act n take_bad"]),
    simulated(until=5, runs=9, workers=1),
    swarm(until=5, runs=9, workers=1),
    smt(),
    induction(),
]


@always(fork)
def is_never_bad(world: World) -> bool:
    return bool(world["n"].at != "bad")


@monitor(fork)
class MovesOnce:
    """A monitor, which is checked along a single run."""

    moves = -1

    def __call__(self, world: World, name: str) -> bool:
        self.moves += 1
        return self.moves < 2


@pytest.mark.parametrize("policy", [*OF_WORLDS, *OF_RUNS], ids=lambda each: type(each).__name__)
def test_every_policy_is_called_in_the_same_way(policy: Policy) -> None:
    report = policy.explore(is_never_bad.scenario, [is_never_bad], Bounds())
    assert report[is_never_bad].broken or policy == induction()


def test_a_monitor_gets_its_own_search_if_a_policy_rejects_it() -> None:
    properties = [is_never_bad, MovesOnce]
    assert {len(group_by_scenario(properties, policy)) for policy in OF_WORLDS} == {2}
    assert {len(group_by_scenario(properties, policy)) for policy in OF_RUNS} == {1}


@pytest.mark.parametrize("make", [uniform, pct, delays])
def test_the_seed_of_random_runs_is_1_by_default(make: Callable[..., Policy]) -> None:
    assert make() == make(seed=1)
    assert check(is_never_bad, by=make()).broken


# -- policies of a user's own ----------------------------------------------------------------------


@dataclass(frozen=True)
class First:
    """Tries the policy `first`, and falls back to `other` if the result is unknown."""

    first: Any
    other: Any

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        report: Report = self.first.explore(scenario, properties, bounds, progress)
        if any(verdict.unknown for verdict in report.verdicts.values()):
            report = self.other.explore(scenario, properties, bounds, progress)
        return report


@pytest.mark.parametrize("runs", [1, 500])
def test_a_custom_policy_may_delegate_to_others(runs: int) -> None:
    verdict = check(is_never_bad, by=First(uniform(4, runs=runs, steps=1), bfs()))
    assert [str(choice) for choice in verdict.schedule] == [  # type: ignore[attr-defined]
        "act n take_middle",
        "act n take_bad",
    ]


def test_a_policy_is_handed_the_options_of_explore() -> None:
    handed: list[Bounds] = []

    class Noting:
        def explore(self, scenario: Any, properties: Any, bounds: Any, progress: Any) -> Report:
            handed.append(bounds)
            return bfs().explore(scenario, properties, bounds, progress)

    policy = Noting()
    explore(fork, by=policy, max_depth=2, history=True, symmetry=False)
    explore(fork, by=policy)
    wanted = Bounds(max_depth=2, by=policy, history=True, symmetry=False)
    assert handed == [wanted, Bounds(by=policy)]


def test_a_policy_need_not_know_which_property_reads_the_history() -> None:
    @always(fork)
    def nobody_asks(world: World) -> bool:
        return not world.history.completed

    histories: list[bool | None] = []

    class Noting:
        def explore(self, scenario: Any, properties: Any, bounds: Any, progress: Any) -> Report:
            histories.append(bounds.history)
            return bfs().explore(scenario, properties, bounds, progress)

    assert check(nobody_asks, by=Noting()).holds
    assert histories == [None, True]


def test_a_policy_may_reject_monitors() -> None:
    class OfWorlds(First):
        judges_runs = False

    with pytest.raises(PropertyError, match="MovesOnce can only be checked in a simulation"):
        check(MovesOnce, by=OfWorlds(bfs(), dfs()))


class Plain:
    """Subclasses no built-in strategy, declares nothing, and records what it is given."""

    def __init__(self) -> None:
        self.given: list[tuple[list[str], float | None]] = []

    def explore(self, scenario: Any, properties: Any, bounds: Any, progress: Any) -> Report:
        self.given.append(([each.name for each in properties], bounds.seconds))
        return bfs().explore(scenario, properties, bounds, progress)


def test_a_policy_gets_coverage_by_declaring_that_it_uses_the_tables() -> None:
    class Covered(Plain):
        uses_tables = True

    wanted = explore(fork, by=bfs(), coverage=True)
    report = explore(fork, by=Covered(), coverage=True)
    assert wanted.coverage is not None
    assert (report.coverage, report.handlers) == (wanted.coverage, wanted.handlers)
    assert explore(fork, by=Plain(), coverage=True).coverage is None


def test_a_policy_may_declare_a_time_limit() -> None:
    class Limited(Plain):
        seconds_max = 50.0

    policy = Limited()
    for seconds in (None, 20.0, 90.0):
        explore(fork, by=policy, seconds=seconds)
    assert [seconds for _, seconds in policy.given] == [50.0, 20.0, 50.0]


@pytest.mark.parametrize(
    ("how", "like"),
    [(LivenessSearch(), bfs()), (LivenessSearch(False, uniform(3, 40)), uniform(3, 40))],
)
def test_a_policy_declares_how_its_monitors_are_checked(how: LivenessSearch, like: Policy) -> None:
    class Declaring(Plain):
        liveness_search = how

    policy = Declaring()
    report = explore(fork, is_never_bad, MovesOnce, by=policy)
    wanted = explore(fork, MovesOnce, by=like)[MovesOnce]
    assert policy.given == [(["is_never_bad"], None)]
    assert wanted.broken
    assert (str(report[MovesOnce]), report[MovesOnce].schedule) == (str(wanted), wanted.schedule)


def test_a_liveness_search_that_cannot_work_is_rejected() -> None:
    class Without(Bfs):
        liveness_search = None  # type: ignore[assignment]

    with pytest.raises(PropertyError, match="Without has no liveness_search"):
        Without().explore(MovesOnce.scenario, [MovesOnce], Bounds())
    with pytest.raises(ValueError, match="needs runs="):
        LivenessSearch(is_exhaustive=False)


def test_forwarded_attributes_and_faults_without_time_declare_nothing() -> None:
    class Forwarding(Plain):
        faults = 3

        def __getattr__(self, name: str) -> Any:
            return getattr(swarm(), name)

    assert capabilities(Forwarding()) == capabilities(None) == Capabilities()


def test_no_code_tests_the_class_of_a_strategy() -> None:
    asks = re.compile(r"isinstance\(.*\b(Bfs|Dfs|RandomRuns|Simulated|Portfolio|Swarm|Replay)\b")
    files = Path(happysim.__file__).parent.rglob("*.py")
    assert [each.name for each in files if asks.search(each.read_text(encoding="utf-8"))] == []


@dataclass(frozen=True)
class DeliveriesFirst(RandomRuns):
    """Random runs that prefer deliveries to all other steps."""

    seed: int
    runs: int = 100
    steps: int = 10

    def picker(self, random: Random, steps: int) -> Picker:
        return Eager()


class Eager(Picker):
    def pick(self, enabled: Sequence[Enabled]) -> int:
        kinds = [choice.kind for choice, _, _ in enabled]
        return kinds.index(Kind.DELIVER) if Kind.DELIVER in kinds else 0


class Late(Node):
    """May work before it is asked to."""

    asked: bool = False
    early: bool = False

    def on_start(self, host: Host) -> None:
        host.send(self.name, Ping())

    @action
    def work(self, host: Host) -> None:
        self.early = self.early or not self.asked

    @on(Ping)
    def ask(self, host: Host, sender: str, ping: Ping) -> None:
        self.asked = True


@always(lambda: World.of(Late("n")))
def never_early(world: World) -> bool:
    return not world["n"].early


def test_a_random_policy_only_defines_how_a_choice_is_picked() -> None:
    verdict = check(never_early, by=DeliveriesFirst(1))
    assert str(verdict) == "Unknown (no violation in 100 random runs)"
    assert check(never_early, by=uniform(1, runs=100)).broken
    assert repr(DeliveriesFirst(1)) == "DeliveriesFirst(seed=1, runs=100, steps=10)"
