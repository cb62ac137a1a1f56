"""Invariants on `ordered()` and `tcp()` are proved on an unordered network with all their runs."""

from __future__ import annotations

import pytest

from happysim import Faults, Host, Node, World, action, always, bfs, ordered, reachable
from happysim.networks import tcp
from happysim.proofs import bounded_proof_of, state_sets
from happysim.search.state_sets import weaker_network
from tests.oracles.models.calling import Caller, Closer
from tests.oracles.models.phased import Connected, Phased, Protocol, condition
from tests.support.without_doubts import check

SENDS_TWO = "act a: send n1 x, send n1 y, go b"
RESENDS = "start a: set; timer a: send n1 x, set"
both_networks = pytest.mark.parametrize("network", [ordered, tcp])


def verdict_on(expression, *rules, declare=always, network=tcp, **faults):
    kind = Connected if network is tcp else Phased
    protocol = Protocol(rules, faults=Faults(**faults), network=network, kind=kind)
    return check(declare(protocol.scenario())(condition(expression)), by=state_sets())


@both_networks
def test_endless_resends_are_proved(network) -> None:
    rules = RESENDS, "x a: count, go b"
    assert verdict_on("world['n1'].count <= 1", *rules, network=network, crashes=1).holds


@both_networks
@pytest.mark.parametrize(("declare", "comparison"), [(always, "!="), (reachable, "==")])
def test_a_run_that_needs_another_order_decides_nothing(network, declare, comparison) -> None:
    rules = SENDS_TWO, "x a: go b; y a: go c"
    expression = f"world['n1'].phase {comparison} 'c'"
    verdict = verdict_on(expression, *rules, declare=declare, network=network)
    assert verdict.unknown
    assert f"does not replay on {network.__name__}()" in verdict.reason


@both_networks
def test_an_exception_that_needs_another_order_is_not_reported(network) -> None:
    verdict = verdict_on("True", SENDS_TWO, "x a: go b; y a: raise", network=network)
    assert verdict.unknown
    assert "may raise" in verdict.reason


@both_networks
def test_a_counterexample_delivers_an_ignored_message_that_is_in_the_way(network) -> None:
    verdict = verdict_on("world['n1'].phase != 'c'", SENDS_TWO, "y a: go c", network=network)
    assert len(verdict.schedule) == 3


def test_a_counterexample_drops_a_message_that_is_in_the_way() -> None:
    rules = SENDS_TWO, "x a: go b; y a: go c"
    assert verdict_on("world['n1'].phase != 'c'", *rules, network=ordered, drops=1).broken


def test_a_counterexample_delivers_a_message_before_its_sender_crashes() -> None:
    expression = "world['n0'].phase == 'a' or world['n1'].is_up"
    rules = "x a: go b", "act a: send n0 x, go b"
    assert verdict_on(expression, *rules, network=ordered, crashes=1).broken


@pytest.mark.parametrize(
    ("ending", "faults"), [("", {"crashes": 1}), ("", {"resets": 1}), ("; act b: close n1", {})]
)
def test_each_end_of_a_connection_gives_a_notice(ending, faults) -> None:
    rules = SENDS_TWO + ending, "x a: go b; lost b: go c"
    assert verdict_on("world['n1'].phase != 'c'", *rules, **faults).broken


def test_one_reset_gives_one_notice() -> None:
    assert verdict_on("world['n1'].count <= 1", RESENDS, "lost a: count", resets=1).holds


def verdict_on_callers(expression, *rules, **faults):
    protocol = Protocol(rules, faults=Faults(**faults), network=tcp, kind=Closer)
    return check(always(protocol.scenario())(condition(expression)), by=state_sets())


@pytest.mark.parametrize(
    ("rules", "faults"),
    [
        (("act: call n1", ""), {"resets": 1}),
        (("act: call n1", ""), {"crashes": 1, "crashable": ("n1",)}),
        (("act: call n1", "ask: close n0"), {}),
        (("act: start, sleep, close n1; aside: call n1", ""), {}),
    ],
)
def test_each_end_of_a_connection_fails_a_call(rules, faults) -> None:
    assert verdict_on_callers("world['n0'].phase != 'd'", *rules, **faults).broken


def test_a_call_on_a_new_connection_outlives_the_notice_of_an_old_one() -> None:
    rules = "act: start, call n1; aside: until, count, go, look n1; ask: count", "act: call n0"
    protocol = Protocol(rules, faults=Faults(resets=1), network=tcp, kind=Caller)

    @reachable(protocol.scenario())
    def outlives(world: World) -> bool:
        # The second call sets the phase `b` as it begins, and its answer sets `count` to 1.
        node = world["n0"]
        return node.phase == "d" and list(node.log) == [2] and node.count == 1

    assert check(outlives, by=bfs()).holds
    assert not check(outlives, by=state_sets()).broken


def test_calls_that_may_fail_are_proved() -> None:
    assert verdict_on_callers("len(world['n0'].log) <= 1", "act: call n1", "", resets=1).holds


def test_it_declines_if_too_many_calls_may_fail_at_once() -> None:
    rules = f"act: {', '.join(['start'] * 3)}; aside: call n1", ""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(weaker_network, "_WAYS_MAX", 4)
        verdict = verdict_on_callers("True", *rules, resets=1)
    assert "too many calls" in verdict.reason


class Numbered(Node):
    number: int | None = None

    @action
    def look(self, host: Host) -> None:
        self.number = host.connection_to(host.peers[0])


def test_it_declines_the_numbers_of_connections() -> None:
    def pair() -> World:
        return World.of(Numbered("a"), Numbered("b"), network=tcp())

    verdict = check(always(pair)(lambda world: True), by=state_sets())
    assert "reads the numbers of connections" in verdict.reason


def test_it_declines_an_initial_state_whose_notice_is_not_in_flight() -> None:
    def half_open() -> World:
        nodes = Connected("n0", SENDS_TWO), Connected("n1", "")
        world = World.of(*nodes, network=tcp(), faults=Faults(crashes=1))
        world = world.after("act n0 act", "crash n1")
        return world.step(next(step for step in world.choices() if "HalfOpen" in str(step)))

    verdict = check(always(half_open)(lambda world: True), by=state_sets())
    assert "half-open" in verdict.reason


def test_a_false_alarm_leaves_the_proof_of_a_smaller_bound() -> None:
    rules = (
        "start a: send n1 z; act a: count, after 3, tell x, tell y, go b",
        "x a: go b; y a: go c; z a: keep 1",
    )
    verdict = verdict_on("world['n1'].phase != 'c'", *rules, network=ordered)
    assert "does not replay" in verdict.reason
    assert "`count`" in bounded_proof_of(verdict).text
