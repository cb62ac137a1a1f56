"""The search over sets of local states as a part of the default strategy."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import (
    Host,
    Node,
    World,
    action,
    always,
    check,
    explore,
    monitor,
    no_deadlock,
    ordered,
    portfolio,
)
from happysim.kernel.switch import VARIABLE
from happysim.networks import causal
from happysim.proofs import bounded_proof_of
from happysim.spec.budget import Budget, Outlook
from tests.models.resending import confirmed_is_stored, writer_and_disk
from tests.support.kernels import needs_native, one_kernel
from tests.support.tables import slow_case

EARLY = replace(portfolio(workers=1), head_start=50)


def stored(**options):
    return always(lambda: writer_and_disk(**options))(confirmed_is_stored)


class Content:
    def __call__(self, world: World, choice) -> bool:
        return True


def test_the_default_proves_a_scenario_with_resends() -> None:
    prop = stored(most=3)
    report = explore(prop.scenario, prop, by=EARLY)
    assert report[prop].exhaustive
    assert report.complete
    assert not report.warnings


@pytest.mark.slow
def test_a_sample_names_the_bound_within_which_it_is_proved() -> None:
    prop = stored(most=None)
    report = explore(prop.scenario, prop, by=EARLY, budget=Budget(0.2))
    assert report.stopped == "budget"
    assert "`written`" in bounded_proof_of(report[prop]).text


def test_a_limit_on_states_that_stops_the_other_searches_at_once_leaves_it_a_turn() -> None:
    assert check(stored(most=3), max_worlds=10_000).holds
    assert check(stored(most=3), max_worlds=1000).unknown


def test_a_property_that_it_declines_does_not_keep_the_others_from_their_proofs() -> None:
    def scenario() -> World:
        return writer_and_disk(most=2)

    safe = always(scenario)(confirmed_is_stored)
    at_rest = no_deadlock(scenario)
    report = explore(scenario, safe, at_rest, by=EARLY, budget=Budget(0.1))
    assert report[safe].exhaustive
    assert any("cannot check it, because quiescence" in each for each in report[at_rest].notes)


@pytest.mark.parametrize(
    ("options", "outlook"),
    [
        slow_case({"most": 40}, Outlook.UNCLEAR),
        slow_case({"most": None}, Outlook.ENDLESS),
        ({"most": None, "network": ordered()}, Outlook.ENDLESS),
    ],
)
def test_only_a_scenario_that_it_cannot_prove_counts_as_endless(options, outlook) -> None:
    prop, budget = stored(**options), Budget(0.05)
    assert explore(prop.scenario, prop, by=EARLY, budget=budget).stopped == "budget"
    assert budget.outlook is outlook


@pytest.mark.parametrize(
    ("prop", "why"),
    [
        (stored(most=None, network=causal()), "the network is causal"),
        (always(writer_and_disk)(lambda world: len(world.in_flight) >= 0), "it reads messages"),
        (monitor(writer_and_disk, most=None)(Content), "it is a property of whole runs"),
    ],
)
def test_a_sample_says_why_it_has_no_proof(prop, why: str) -> None:
    verdict = explore(prop.scenario, prop, by=EARLY, budget=Budget(0.01))[prop]
    assert sum(f"cannot check it, because {why}" in each for each in verdict.notes) == 1


def test_a_bound_that_leaves_a_field_growing_is_not_waited_for() -> None:
    prop, budget = stored(most=None), Budget(0.05, wants_proof=True)
    report = explore(prop.scenario, prop, by=EARLY, within=lambda world: True, budget=budget)
    assert (report.stopped, budget.outlook) == ("budget", Outlook.ENDLESS)


class Voter(Node):
    vote: str = ""

    @action(when=lambda self: not self.vote)
    def cast(self, host: Host) -> None:
        self.vote = host.choose("abc")


@pytest.mark.slow
def test_a_breadth_first_search_that_may_end_keeps_its_whole_budget() -> None:
    def states(network) -> int:
        def scenario() -> World:
            return World.of(*map(Voter, "abcdefghijkl"), network=network)

        prop = always(scenario)(lambda world: len([each.vote for each in world.nodes()]) > 0)
        return explore(scenario, prop, by=EARLY, budget=Budget(0.1)).worlds

    # On an ordered network the prover declines, and a state costs a little more.
    assert states(None) >= states(ordered())


def test_a_wanted_proof_gets_more_than_the_budget() -> None:
    prop, budget = stored(most=None), Budget(0.01, wants_proof=True)
    within = lambda world: world["writer"].written <= 12  # noqa: E731
    assert explore(prop.scenario, prop, by=EARLY, within=within, budget=budget)[prop].holds
    assert budget.used > 2


@needs_native
@one_kernel
def test_both_kernels_reach_the_same_bound_with_the_same_work(monkeypatch) -> None:
    def sampled(kernel: str):
        monkeypatch.setenv(VARIABLE, kernel)
        prop, budget = stored(most=None), Budget(0.05)
        verdict = explore(prop.scenario, prop, by=EARLY, budget=budget)[prop]
        return bounded_proof_of(verdict), budget.work

    assert sampled("reference") == sampled("native")
