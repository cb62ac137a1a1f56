"""The result of a verdict: passed, failed or inconclusive."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Crash,
    Faults,
    Host,
    Node,
    Property,
    World,
    action,
    always,
    bounded,
    explore,
    must_break,
    quiescent,
    randomly,
    reachable,
    simulated,
    uniform,
)
from happysim.front.reporting.results import PropertyResult, ResultStatus, result_of


class Counter(Node):
    n: int = 0

    @action(when=lambda self: self.n < 3)
    def go(self, host: Host) -> None:
        self.n += 1


class Raiser(Counter):
    @action(when=lambda self: self.n < 3)
    def go(self, host: Host) -> None:
        if self.n == 2:
            raise KeyError("two")
        self.n += 1


def counting(kind: type[Counter] = Counter, faults: Faults | None = None) -> World:
    return World.of(kind("a"), faults=faults)


@bounded(by=uniform(seed=1, runs=3, steps=9), unknown_passes=True)
def looking() -> World:
    return counting()


@always(counting)
def below_four(world: World) -> bool:
    return world["a"].n < 4


@always(counting)
def below_two(world: World) -> bool | str:
    return world["a"].n < 2 or f"n is {world['a'].n}"


@reachable(counting)
def three(world: World) -> bool:
    return world["a"].n == 3


@reachable(counting)
def nine(world: World) -> bool:
    return world["a"].n == 9


@quiescent(counting)
def ends_at_three(world: World) -> bool:
    return world["a"].n == 3


def result(prop: Property, **bounds: Any) -> PropertyResult:
    return result_of(prop, explore(prop.scenario, prop, **bounds))


def interrupt(_: object) -> None:
    raise KeyboardInterrupt


MEANS = {
    "holds": (below_four, {}, ResultStatus.PASSED, "Holds (exhaustive)"),
    "holds within a bound": (
        below_four, {"max_depth": 2}, ResultStatus.PASSED, "Holds (exhaustive within depth 2)"
    ),
    "is reached": (three, {}, ResultStatus.PASSED, "Holds (reached in 3 steps)"),
    "is broken": (below_two, {}, ResultStatus.FAILED, "Broken (in 2 steps, shortest): n is 2"),
    "is never reached": (
        nine,
        {},
        ResultStatus.FAILED,
        "Broken (none of the 4 states satisfies it)",
    ),
    "ran out": (below_four, {"max_worlds": 2}, ResultStatus.UNDECIDED,
                "Unknown (the state budget ran out after 2 states)"),
    "not reached so far": (nine, {"max_depth": 2}, ResultStatus.UNDECIDED,
                           "Unknown (not reached within depth 2)"),
    "looked at random": (below_four, {"by": uniform(1, runs=2)}, ResultStatus.UNDECIDED,
                         "Unknown (no violation in 2 random runs)"),
    "looked at random, as agreed": (below_four.over(looking), {}, ResultStatus.PASSED,
                                    "Unknown (no violation in 3 random runs)"),
    "interrupted, though agreed": (
        below_four.over(looking), {"by": uniform(1, runs=999), "progress": interrupt},
        ResultStatus.UNDECIDED, "Unknown (no violation in 1 random run; interrupted)",
    ),
    "a witness that is not found, as agreed": (
        nine.over(looking), {}, ResultStatus.UNDECIDED, "Unknown (not reached in 3 random runs)"
    ),
    "a mistake is caught": (must_break(below_two.over(counting)), {}, ResultStatus.PASSED,
                            "caught: Broken (in 2 steps, shortest): n is 2"),
    "a mistake is not caught": (must_break(below_four.over(counting)), {}, ResultStatus.FAILED,
                                "should be broken, but: Holds (exhaustive)"),
    "a mistake is not caught in time": (
        must_break(below_two.over(counting)), {"max_worlds": 1}, ResultStatus.UNDECIDED,
        "should be broken, but: Unknown (the state budget ran out after 1 state)",
    ),
}  # fmt: skip


@pytest.mark.parametrize(("prop", "bounds", "status", "text"), MEANS.values(), ids=MEANS)
def test_a_verdict_means_one_of_three_outcomes(
    prop: Property, bounds: dict[str, Any], status: ResultStatus, text: str
) -> None:
    found = result(prop, **bounds)
    assert (found.status, found.text) == (status, text)


@pytest.mark.parametrize("prop", [below_four, three, ends_at_three, must_break(nine.over(looking))])
def test_a_raising_handler_fails_the_properties_that_are_not_violated(prop: Property) -> None:
    found = result(prop.over(counting, kind=Raiser))
    assert found.status is ResultStatus.FAILED
    assert "Raiser.go on a raised KeyError: 'two'" in found.text


def test_a_raising_handler_does_not_hide_an_earlier_violation() -> None:
    broken, other = (prop.over(counting, kind=Raiser) for prop in (below_two, below_four))
    report = explore(broken.scenario, broken, other)
    assert result_of(broken, report).text == "Broken (in 2 steps, shortest): n is 2"
    assert result_of(other, report).verdict.of.name == "no_handler_raises"


def test_an_expected_violation_behind_a_raising_handler_fails_and_says_why() -> None:
    found = result(must_break(ends_at_three.over(counting, kind=Raiser)))
    assert found.status is ResultStatus.FAILED
    assert found.text.startswith("should be broken, but a handler raises: Raiser.go on a raised")
    assert found.verdict.of.name == "no_handler_raises"


def test_a_pass_names_a_fault_that_never_happened() -> None:
    found = result(below_four.over(counting, faults=Faults(drops=1)))
    assert found.status is ResultStatus.PASSED
    assert found.text == "Holds (exhaustive); Faults(drops=1) was never injected"


def test_a_simulation_says_if_its_requested_faults_never_happened() -> None:
    policy = simulated(runs=2, until=1, faults=[randomly(Crash(), every=1e9)])
    found = result(below_four.over(looking), by=policy)
    assert found.status is ResultStatus.PASSED
    assert found.text.endswith("; no fault ever happened, although some were declared")
