"""Searches, simulations and clients treat an external node like any other."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    DeterminismError,
    Faults,
    Host,
    NoClock,
    Node,
    Read,
    Register,
    ScenarioError,
    Script,
    World,
    Write,
    always,
    bfs,
    call,
    check,
    eventually,
    linearizable,
    on,
    prove,
    show,
    shrink,
    simulate,
    simulated,
    smt,
    unfair,
    uniform,
)
from happysim.external import audit
from happysim.external.pipes import Pipes
from tests.external.support import alone, election, is_quiet, node, one_wins
from tests.support.tables import slow_case


@pytest.mark.slow
def test_a_crash_can_fall_between_a_send_and_a_later_write() -> None:
    small = check(one_wins.over(election, order="hasty"))
    # Two requests, two votes and a restart. The crash is inside the first request's step.
    assert len(small.schedule) == 5
    assert [each.crashing for each in small.schedule if each.is_crash] == ["at sync 1"]
    assert "{'type': 'yes'}" in show(small)


@pytest.mark.slow
def test_a_random_run_is_shrunk() -> None:
    assert check(one_wins).holds
    found = check(one_wins.over(election, order="hasty", crashes=3), by=uniform(1))
    assert len(shrink(found).schedule) == 5 <= len(found.schedule)


@pytest.mark.slow
def test_a_verdict_says_that_it_rests_on_keys() -> None:
    verdict = check(always(alone, arguments=("bell", 3, "whole"))(lambda world: True))
    assert verdict.holds
    assert "the audited state keys are complete" in verdict.notes


@pytest.mark.parametrize(
    "arguments", [("bell", 2, "part"), slow_case(("bell", 1000, "part")), slow_case(("latch",))]
)
def test_a_key_that_hides_the_alarm_is_rejected(arguments: tuple[object, ...]) -> None:
    with pytest.raises(DeterminismError, match=r"(?s)same key.*\"alarm\":false.*\"alarm\":true"):
        check(is_quiet.over(alone, arguments=arguments))


@pytest.mark.slow
@pytest.mark.parametrize("run", [prove, lambda prop: check(prop, by=smt())])
def test_a_proof_is_audited_too(run: Any) -> None:
    pytest.importorskip("z3")
    with pytest.raises(DeterminismError, match="same key"):
        run(is_quiet.over(alone, arguments=("bell", 2, "part")))


def test_a_counterexample_that_only_a_wrong_key_allows_is_rejected() -> None:
    @always(alone, arguments=("shortcut",))
    def never_both(world: World) -> bool:
        return not (world["n"].view.get("alarm") and world.in_flight)

    with pytest.raises(DeterminismError, match="same key"):
        check(never_both, by=bfs())


def test_an_interrupted_audit_does_not_hold(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(audit, "_pairs", interrupt)
    verdict = check(is_quiet.over(alone, arguments=("bell", 2, "part")))
    assert str(verdict) == "Unknown (interrupted during the audit of external nodes)"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "by"),
    [("clock", bfs()), ("process", bfs()), ("process", simulated())],
)
def test_a_nondeterministic_child_is_rejected(source: str, by: Any) -> None:
    with pytest.raises(DeterminismError, match="n is not deterministic"):
        check(is_quiet.over(alone, arguments=("unsteady", source)), by=by)


@pytest.mark.slow
def test_each_answer_to_a_choice_is_a_step_and_a_failed_assertion_is_a_violation() -> None:
    totals = [world["n"].view["total"] for _, world in alone().steps()]
    assert totals == [11, 21, 12, 22, 23]
    verdict = check(is_quiet)
    assert list(map(str, verdict.schedule)) == ["fire n roll choosing 3, 10"]
    assert "external node n raised AssertionError: unlucky" in verdict.reason


def test_a_pending_timer_keeps_its_deadline_unless_it_is_reset() -> None:
    world = alone(("ticker",))
    assert world["n"].timers == ("fast", "idle", "slow")
    seen: list[dict[str, list[float]]] = []
    watch = always(world)(lambda now: not seen.append(now["n"].view))
    simulate(world, watch, until=5.5)
    assert seen[-1] == {"fast": [1, 2, 3, 4, 5], "slow": [2.5, 5]}
    with pytest.raises(NoClock):
        world.choices()


@pytest.mark.slow
def test_forked_workers_have_their_own_children() -> None:
    @always(alone, arguments=("ticker",))
    def is_punctual(world: World) -> bool:
        return all(each % 2.5 == 0 for each in world["n"].view.get("slow", ()))

    world = alone(("ticker",))
    verdict = check(is_punctual.over(world), by=simulated(runs=4, until=20, workers=2))
    assert verdict.reason == "no violation in 4 simulated runs"


@pytest.mark.slow
def test_fairness_rules_name_the_timers_of_the_child() -> None:
    finishes = eventually(alone, arguments=("toggle",))(lambda world: world["n"].view["done"])
    assert check(finishes).holds
    verdict = check(finishes.assuming(unfair("finish")))
    assert (list(map(str, verdict.schedule)), verdict.cycle) == (["fire n idle"], 1)


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "holds"), [("durable", True), ("volatile", False)])
def test_scripts_call_an_external_node(kind: str, holds: bool) -> None:
    def client() -> Any:
        yield call("n", Write((1, "x")))
        yield call("n", Read())

    def store() -> World:
        return World.of(node("n", "register", kind), Script("c", client), faults=Faults(crashes=1))

    prop = linearizable(store, Register())
    verdict = check(prop)
    assert (verdict.holds, verdict.broken) == (holds, not holds)
    assert simulate(store, prop).world.history.calls[-1].result == (1, "x")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("code", "takes_effect", "holds"),
    [("11", "no", True), ("11", "yes", False), ("13", "no", True), ("13", "yes", True)],
)
def test_a_definite_error_has_no_effect_and_another_may(code, takes_effect, holds) -> None:
    def client() -> Any:
        yield call("n", Write(1), timeout=1)
        yield call("n", Read())

    def store() -> World:
        return World.of(node("n", "failing", code, takes_effect), Script("c", client))

    verdict = check(linearizable(store, Register()))
    assert (verdict.holds, verdict.broken) == (holds, not holds)


class Asker(Node):
    got: Any = None

    def on_start(self, host: Host) -> None:
        host.send("n", {"b": [1.5, None], "a": "é"})

    @on.foreign
    def hear(self, host: Host, sender: str, body: Any) -> None:
        self.got = body


def test_python_nodes_exchange_json_values_with_it() -> None:
    world = World.of(Asker("asker"), node("n", "echo"))
    for _ in range(2):
        world = world.step(*world.choices())
    assert world["asker"].got == {"got": {"a": "é", "b": [1.5, None]}}


@pytest.mark.slow
def test_the_initial_states_of_a_scenario_share_a_node() -> None:
    def two() -> dict[str, World]:
        bells = [alone(("bell", 3, "whole")) for _ in range(2)]
        return {"new": bells[0], "rung": bells[1].after("fire n ring", "fire n ring")}

    verdict = check(is_quiet.over(two), by=bfs())
    assert (verdict.start, len(verdict.schedule)) == ("rung", 1)


def test_symmetry_is_rejected() -> None:
    with pytest.raises(ScenarioError, match="cannot be swapped inside an external node"):
        World.of(node("a", "dice"), node("b", "dice"), symmetric=("a", "b"))


def test_a_child_is_not_replayed_into_a_state_that_it_is_in(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world, sent, send = alone(("toggle",)), list[bytes](), Pipes.send
    monkeypatch.setattr(Pipes, "send", lambda pipes, data: sent.append(data) or send(pipes, data))
    world.after("fire n idle", "fire n finish")
    assert b"start" not in b"".join(sent)
