"""Each engine agrees with a plain enumeration on protocols whose runs need one kind of fault.

Each protocol also has a narrow form, whose options leave that fault out. Two of its three nodes are
symmetric, so a search that can use symmetry does.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from functools import cache
from typing import Any

import pytest

from happysim import (
    Property,
    always,
    bfs,
    dfs,
    eventually_always,
    portfolio,
    quiescent,
    smt,
)
from happysim.proofs import state_sets
from properties.support.sizes import sized
from tests.oracles.models.plain import Plain, Protocol, Rules
from tests.oracles.test_reductions_agree import fields, scenario_of
from tests.support.kernels import one_kernel
from tests.support.without_doubts import check, explore


def one_crash(first: Rules, others: Rules, network: str, **options: Any) -> Protocol:
    """Return three nodes with these rules. Those that have a rule for a timer start with one."""
    nodes = [(rules, ("timer", 0) in dict(rules)) for rules in (first, others, others)]
    protocol = Protocol(tuple(nodes), network, 1, 1, 0, 0, None)
    return protocol._replace(**options)


_TELLS_ONCE = ("timer", 0), (("keep", 1), ("tell", 0), ("go", 1))
_RESTARTS = ("restart", 0), (("go", 2),)
_KEEPS = ("timer", 0), (("keep", 1), ("set",), ("go", 1))
_MARKS = ("timer", 1), (("mark", 1), ("go", 2))
PROTOCOLS = {
    # A receiver may end without the message, although it keeps one that it gets.
    "outage": one_crash((_TELLS_ONCE, _RESTARTS), (((0, 0), (("keep", 1),)),), "unordered"),
    # The restarted node gets a reply, which only a message from before its crash can cause.
    "spared link": one_crash(
        (_TELLS_ONCE, _RESTARTS, ((1, 2), (("mark", 1),))),
        (((0, 0), (("reply", 1),)),),
        "ordered",
    ),
    # The second write is on a disk without the first.
    "unsynced writes": one_crash((), (_KEEPS, _MARKS), "unordered", restarts=0, unsynced_loss=True),
    # The first write is on a disk without the second.
    "first start": one_crash(
        (), ((("start", 0), (("keep", 1), ("sync",), ("mark", 1))),), "unordered"
    ),
}
Declare = Callable[..., Callable[..., Property]]

FAULTS = pytest.mark.parametrize("fault", PROTOCOLS)
WIDTHS = pytest.mark.parametrize("is_narrow", sized([False], [False, True]))
SEARCHES: list[dict[str, Any]] = [
    {"by": bfs()},
    {"by": bfs(), "symmetry": False},
    {"by": dfs()},
    {"by": portfolio(workers=1)},
]


@cache
def values_of(protocol: Protocol, declare: Declare) -> set[Hashable]:
    """Return the nodes' fields in each state that can violate a property of the kind `declare`."""
    plain = Plain(protocol)
    assert plain.enumerate(1000)
    if declare is eventually_always:
        states = set().union(*plain.fair_cycles({*plain.steps}))
    elif declare is quiescent:
        states = set(filter(plain.is_quiescent, plain.steps))
    else:
        states = set(plain.steps)
    return {fields(state.nodes) for state in states}


def expected_verdicts(
    fault: str, is_narrow: bool, declare: Declare, aims_at_all: bool = False
) -> dict[Property, bool]:
    """Return properties that each forbid some values of the fields, with whether it is violated.

    The last one forbids all that the enumeration lacks. The others forbid a few that only `fault`
    can cause, or with `aims_at_all` each that it has.
    """
    protocol = PROTOCOLS[fault]
    wide = values_of(protocol, declare)
    narrow = values_of(protocol._replace(is_narrow=True), declare)
    # For an invariant, a delay covers a loss.
    assert narrow < wide or (fault == "outage" and declare is always)
    reached = narrow if is_narrow else wide
    over = declare(scenario_of(protocol._replace(is_narrow=is_narrow)))

    def avoids(value: Hashable) -> Property:
        return over(lambda world: fields(world.nodes()) != value)

    aimed = sorted(wide) if aims_at_all else sorted(wide - narrow)[: sized(2, 4)]
    verdicts = {avoids(value): value in reached for value in aimed}
    return verdicts | {over(lambda world: fields(world.nodes()) in reached): False}


def assert_verdicts(expected: dict[Property, bool], decides: bool = True, **options: Any) -> None:
    """Assert the `expected` verdicts of a search. Unless it `decides`, any may be `Unknown`."""
    report = explore(next(iter(expected)).scenario, *expected, **options)
    for prop, is_violated in expected.items():
        verdict = report[prop]
        if decides or not verdict.unknown:
            assert verdict.broken if is_violated else verdict.holds, (verdict, options)


@FAULTS
@WIDTHS
@pytest.mark.parametrize("declare", [always, quiescent])
def test_searches_visit_the_same_fields(fault: str, is_narrow: bool, declare: Declare) -> None:
    searches = list(SEARCHES)
    if PROTOCOLS[fault].network != "ordered":
        searches.append({"by": bfs(reduce=True)})
    expected = expected_verdicts(fault, is_narrow, declare, aims_at_all=True)
    for options in searches:
        assert_verdicts(expected, **options)


@FAULTS
@WIDTHS
def test_liveness_sees_the_same_cycles(fault: str, is_narrow: bool) -> None:
    for prop, is_violated in expected_verdicts(fault, is_narrow, eventually_always).items():
        for by in sized([bfs()], [bfs(), portfolio(workers=1)]):
            verdict = check(prop, by=by)
            assert verdict.broken if is_violated else verdict.holds, verdict


@FAULTS
@WIDTHS
@pytest.mark.parametrize("declare", [always, quiescent])
def test_sets_of_states_give_no_wrong_verdict(
    fault: str, is_narrow: bool, declare: Declare
) -> None:
    # That search covers weaker networks, so it can only decide for some.
    decides = declare is always and PROTOCOLS[fault].network == "unordered"
    assert_verdicts(expected_verdicts(fault, is_narrow, declare), decides, by=state_sets())


@one_kernel
@FAULTS
@WIDTHS
def test_the_solver_gives_no_wrong_verdict(fault: str, is_narrow: bool) -> None:
    pytest.importorskip("z3")
    by = smt(search=False)
    decides = PROTOCOLS[fault].network == "unordered"
    assert_verdicts(expected_verdicts(fault, is_narrow, always), decides, by=by)
    for declare in quiescent, eventually_always:
        *_, prop = expected_verdicts(fault, is_narrow, declare)
        assert "does not support" in check(prop, by=by).reason
