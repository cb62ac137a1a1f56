"""The bound that the search chooses: what it cuts, and how it says so."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from happysim import Host, Node, World, action, always, bfs, check, explore, portfolio, reachable
from happysim.invariants import single_leader_per_term
from happysim.proofs import bounded_proof_of, state_sets
from happysim.sans_io import connect
from happysim.search.interleaved import proof_turns
from tests.models.resending import Grower, Writer, confirmed_is_stored, writer_and_disk
from tests.support.kernels import one_kernel

pytestmark = one_kernel


def growers(grows: str) -> World:
    return World.of(Grower("a", grows=grows), Grower("b", grows=grows), Grower("c", grows=""))


def is_fine(world: World) -> bool:
    return world["a"].answer in (0, 42)


def within_of(proof):
    return eval(f"lambda world: {proof.condition}", globals() | {"Writer": Writer})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("grows", "text"),
    [
        ("term", r"every `term` is at most \d+"),
        ("debt", r"every `debt` is between -(\d+) and \1"),
        ("token", r"every `token` is at most \d+"),
        ("log", r"every `log` has at most \d+ items"),
        ("clock", r"every `clock\[...\]` is at most \d+"),
        ("ballot", r"every `ballot.number` is at most \d+"),
        ("pair", r"every `pair\[...\]` is at most \d+"),
        ("backoff", r"every `backoff` is at most 100(,000)*|.* 10?(,000)+"),
    ],
)
def test_only_the_field_that_grows_is_named_and_its_code_ends_any_search(grows, text) -> None:
    prop = always(growers, grows=grows)(is_fine)
    proof = bounded_proof_of(check(prop, by=state_sets(), max_worlds=25))
    assert re.fullmatch(text, proof.text)
    inside = check(prop, by=bfs(), within=within_of(proof), beyond_bound=False)
    assert inside.bounds == "the state constraint"


@pytest.mark.slow
def test_a_scenario_whose_fields_stop_growing_holds_without_a_bound() -> None:
    prop = always(writer_and_disk, most=8)(confirmed_is_stored)
    assert check(prop, by=state_sets()).exhaustive


@pytest.mark.slow
def test_a_violation_beyond_the_first_bounds_is_found() -> None:
    prop = always(writer_and_disk, most=None)(lambda world: world["disk"].value < 12)
    assert check(prop, by=state_sets()).broken


@pytest.mark.slow
def test_with_several_classes_the_bound_names_the_class() -> None:
    prop = always(writer_and_disk, most=None)(confirmed_is_stored)
    proof = bounded_proof_of(check(prop, by=state_sets(), max_worlds=60))
    assert re.fullmatch(r"every `written` of Writer is at most \d+", proof.text)
    assert check(prop, by=state_sets(), within=within_of(proof)).holds


def test_a_sample_without_a_bound_says_what_cannot_be_bounded() -> None:
    class Talker(Node):
        text: str = ""

        @action
        def talk(self, host: Host) -> None:
            self.text += "a"

    prop = always(lambda: World.of(Talker("a")))(lambda world: "b" not in world["a"].text)
    (note,) = check(prop, by=state_sets(), max_worlds=100).notes
    assert "cannot bound: a string" in note


def test_a_goal_beyond_the_bound_is_named(monkeypatch) -> None:
    monkeypatch.setattr(proof_turns, "_SHARE_FOR_BOUNDS", 0)

    def scenario() -> World:
        return growers("term")

    def far(world: World) -> bool:
        return world["a"].term == 20

    safe, goal = always(scenario)(is_fine), reachable(scenario)(far)
    report = explore(scenario, safe, goal, by=replace(portfolio(), head_start=20), max_worlds=5000)
    assert bounded_proof_of(report[safe]).beyond == ("far",)


class Tally:
    def __init__(self, name, peers, send):
        self.count = 0

    def on_timeout(self):
        self.count += 1

    def receive(self, sender, message):
        pass


@pytest.mark.slow
def test_the_attributes_of_a_connected_object_are_bounded() -> None:
    server = connect(Tally, receive="receive", timeouts=["on_timeout"])
    prop = always(lambda: World.of(server("a"), server("b")))(lambda world: world["a"].is_up)
    proof = bounded_proof_of(check(prop, by=state_sets(), max_worlds=25))
    assert re.fullmatch(r"every `impl.count` is at most \d+", proof.text)
    assert check(prop, by=bfs(), within=within_of(proof)).holds


class LateLeader(Node):
    first_term: int
    term: int = 0

    @action
    def campaign(self, host: Host) -> None:
        self.term += 1

    @property
    def leads(self) -> bool:
        return self.name == "a" and self.term >= self.first_term


@pytest.mark.slow
@pytest.mark.parametrize(("first_term", "is_said"), [(1, True), (20, False)])
def test_a_bound_in_which_the_invariant_checks_nothing_is_not_reported(
    first_term, is_said, monkeypatch
) -> None:
    monkeypatch.setattr(proof_turns, "_SHARE_FOR_BOUNDS", 0)

    def scenario() -> World:
        return World.of(*(LateLeader(name, first_term=first_term) for name in "ab"))

    prop = single_leader_per_term(scenario, term="term", leads="leads")
    report = explore(scenario, prop, by=replace(portfolio(), head_start=20), max_worlds=5000)
    assert not report.warnings
    assert bool(bounded_proof_of(report[prop])) is is_said
