"""A proof over sets of states is withheld if a real run leaves it. Each test plants a fault."""

from __future__ import annotations

import pytest

from happysim import Faults, Host, Node, World, action, always, check, explore, step_always
from happysim.front.cli import main
from happysim.model.waivers import UNCONFIRMED_PROOFS
from happysim.proofs import bounded_proof_of, state_sets
from happysim.search.interleaved.proof_turns import ProofTurns
from happysim.search.state_sets import confirmation
from happysim.search.state_sets.checks import Check
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.weaker_network import TcpSteps
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.verdict import without_doubts
from tests.oracles.models.phased import Protocol
from tests.support.cheap_traces import only_new_modules  # noqa: F401 - a fixture
from tests.support.kernels import one_kernel

LOST_CALL = """
from happysim import Faults, Node, World, always, bounded, remote
from happysim.networks import tcp
from happysim.proofs import state_sets

class Server(Node):
    @remote
    def ping(self, host): ...

class Client(Node):
    secret: tuple[int, ...]
    has_failed: bool = False

    async def on_start(self, host):
        try:
            await host.call("server", Server.ping())
        except ConnectionError:
            digits = ()
            for _ in self.secret:
                digits += (host.choose(range(4)),)
                await host.sleep(1)
            self.has_failed = digits == self.secret

def pair(secret):
    nodes = Server("server"), Client("client", secret)
    return World.of(*nodes, faults=Faults(resets=1), network=tcp())

@bounded(by=state_sets())
def without_secret():
    return pair(())

def with_secret():
    return pair((3, 1, 2, 0, 3, 3, 1, 0, 2, 1, 3, 2))

@always(without_secret)
def never_fails(world):
    return not world["client"].has_failed

@always(with_secret)
def rarely_fails(world):
    return not world["client"].has_failed
"""
WAIVER = f'allows=["{UNCONFIRMED_PROOFS}"]'


@pytest.fixture
def lost_call(pytester, monkeypatch, only_new_modules):  # noqa: F811
    """Write the model, and let no call fail on the weaker `tcp()`."""
    monkeypatch.setattr(TcpSteps, "_variants", lambda self, slot, state, message: [state])
    pytester.makepyfile(lost_call=LOST_CALL)


def assert_withheld(output: str) -> None:
    text = " ".join(output.split())
    assert "has left out a state of client" in text
    assert "bug of happysim" in text
    assert WAIVER in text
    assert "Holds" not in text
    assert "Broken" not in text


@one_kernel
@pytest.mark.usefixtures("lost_call")
@pytest.mark.parametrize(("name", "code"), [("never_fails", 3), ("rarely_fails", 0)])
def test_the_command_withholds_a_false_proof(name, code, capsys) -> None:
    options = "--budget", "0.5", "--workers", "1", "-v"
    assert main(["check", f"lost_call.py::{name}", *options]) == code
    assert_withheld(capsys.readouterr().out)


@one_kernel
@pytest.mark.usefixtures("lost_call")
@pytest.mark.parametrize("name", ["never_fails", "rarely_fails"])
def test_pytest_withholds_a_false_proof(name, pytester) -> None:
    result = pytester.runpytest_inprocess(f"lost_call.py::{name}", "--happysim-budget=0.5", "-v")
    assert_withheld(result.stdout.str())


class Counter(Node):
    count: int = 0

    @action(when=lambda self: self.count < 600)
    def add(self, host: Host) -> None:
        self.count += 1


def counters(names="a", **options):
    return lambda: World.of(*map(Counter, names), **options)


def lose_steps_from(count: int, patch: pytest.MonkeyPatch) -> None:
    """Let the search take no step of a `Counter` that has this `count`."""
    transitions = LocalGraph.transitions

    def fewer(self, slot, state, message):
        is_lost = self.world_with(slot, state).nodes()[slot].count == count
        return [] if is_lost else transitions(self, slot, state, message)

    patch.setattr(LocalGraph, "transitions", fewer)


def is_withheld(verdict) -> bool:
    return verdict.unknown and any(note.detail == UNCONFIRMED_PROOFS for note in verdict.notes)


def test_a_run_that_violates_the_property_accuses_nobody(monkeypatch) -> None:
    lose_steps_from(0, monkeypatch)
    verdict = check(always(counters())(lambda world: world["a"].count == 0), by=state_sets())
    assert is_withheld(verdict)
    assert "in 1 step, of which the last is `act a add`" in " ".join(verdict.notes)


def test_a_scenario_can_waive_it(monkeypatch) -> None:
    lose_steps_from(0, monkeypatch)
    scenario = counters(allows=[UNCONFIRMED_PROOFS])
    verdict = check(always(scenario)(lambda world: True), by=state_sets())
    assert without_doubts(verdict).holds
    assert UNCONFIRMED_PROOFS in " ".join(verdict.notes)


@pytest.mark.parametrize(("largest", "is_left"), [(20, False), (21, True)])
def test_its_runs_go_deep_but_stay_within_the_bound(largest, is_left, monkeypatch) -> None:
    lose_steps_from(20, monkeypatch)
    anything = always(counters())(lambda world: True)
    verdict = check(anything, by=state_sets(), within=lambda world: world["a"].count <= largest)
    assert is_withheld(verdict) == is_left
    assert verdict.holds != is_left


def test_it_looks_up_each_local_state_of_the_guided_runs(monkeypatch) -> None:
    lose_steps_from(4, monkeypatch)
    monkeypatch.setattr(confirmation, "_PART_OF_PROOF", 0)
    monkeypatch.setattr(confirmation, "_WORK_MIN", 0)
    # The search over sets of states has only its last turn, after the guided runs.
    monkeypatch.setattr(ProofTurns, "_share", lambda *_: 0)
    anything = always(counters("abc"))(lambda world: True)
    by = Portfolio(head_start=1, workers=1)
    report = explore(anything.scenario, anything, by=by, max_worlds=20_000, within=is_small)
    assert not report[anything].holds
    assert [note.detail for note in report.warnings] == [UNCONFIRMED_PROOFS]


def is_small(world: World) -> bool:
    return world["a"].count <= 100


def test_it_withdraws_a_bounded_proof(monkeypatch) -> None:
    lose_steps_from(5, monkeypatch)
    verdict = check(always(counters())(lambda world: True), by=state_sets())
    assert is_withheld(verdict)
    assert bounded_proof_of(verdict) is None


@pytest.mark.parametrize("declare", [always, step_always])
def test_it_needs_each_combination_that_a_property_can_distinguish(declare, monkeypatch) -> None:
    monkeypatch.setattr(Check, "_refine", lambda self, reads: False)
    scenario = Protocol(("act a: go b", "act a: go b")).scenario()
    prop = declare(scenario)(lambda *worlds: all(node.phase for node in worlds[-1].nodes()))
    assert is_withheld(check(prop, by=state_sets()))


def test_its_runs_inject_the_faults_of_the_scenario(monkeypatch) -> None:
    transitions = LocalGraph.transitions

    def without_faults(self, *question):
        return [step for step in transitions(self, *question) if not step.is_fault]

    monkeypatch.setattr(LocalGraph, "transitions", without_faults)
    scenario = Protocol(("act a: go b", ""), faults=Faults(crashes=1)).scenario()
    assert is_withheld(check(always(scenario)(lambda world: True), by=state_sets()))
