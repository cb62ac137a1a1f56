"""The share of the work that the search over sets of states gets, and what counts of it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import always
from happysim.search.interleaved import proof_turns
from happysim.search.interleaved.proof_turns import ProofTurns
from happysim.search.interleaved.shares import Spent
from happysim.search.state_sets.endless_growth import RunGrowth
from happysim.spec.budget import SECOND, Budget
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Holds
from tests.support.nodes import chain

FINE = always(chain)(lambda world: True)


def turns_with(within=None, is_by_field=False, is_endless=False, **counts):
    bounds = Bounds(within=within, budget=Budget(seconds=1))
    search = SimpleNamespace(scenario=FINE.scenario, bounds=bounds, checkpointed=False)
    search.tables = FINE.scenario.tables
    turns = ProofTurns(search, is_by_field, lambda: RunGrowth(goes_on=is_endless))
    counts = {"work": 0, "has_cut": False, "has_resend": False, **counts}
    provers = turns._provers = SimpleNamespace(**counts)
    provers.real = provers.leader = provers
    return turns


@pytest.mark.parametrize(
    ("options", "visited", "share"),
    [
        ({"has_cut": True}, 100, "_FIRST_SHARE_FOR_BOUNDS"),
        ({"is_by_field": True}, 100, "_FIRST_SHARE_FOR_BOUNDS"),
        ({"has_resend": True}, 10, "_SHARE_MAX"),
        ({}, 10, "_SHARE_MIN"),
        ({}, 20, "_SHARE_MAX"),
        ({"work": SECOND // 2}, 19, "_SHARE_MIN"),
        ({"work": SECOND // 2}, 20, "_SHARE_MAX"),
        ({"work": SECOND // 2, "within": None}, 20, "_FIRST_SHARE_FOR_BOUNDS"),
    ],
)
def test_its_share_grows_with_the_states_that_wait_in_the_other_search(options, visited, share):
    turns = turns_with(**{"within": lambda world: True, **options})
    spent = Spent(0, 10, visited)
    assert turns._share(turns._provers, spent, other_work=0) == getattr(proof_turns, share)


@pytest.mark.parametrize(("end", "goes_on"), [(120, True), (140, False)])
def test_a_long_attempt_near_its_end_gets_work_early(end, goes_on):
    turns = turns_with(has_cut=True, work_on_next_bound=90, work_for_next_bound=lambda: end)
    assert turns._is_about_to_finish(turns._provers, due=100) is goes_on


def test_a_proof_waits_for_its_witnesses_for_a_budget(monkeypatch):
    witness, no_raise = always(chain)(lambda world: True), object()
    monkeypatch.setattr(proof_turns, "is_companion", lambda prop: prop is witness)
    turns = turns_with(properties=[FINE, witness, no_raise], decided=set(), proved={})
    prover = turns._provers
    turns._give_up_witnesses(prover, 10)
    prover.proved[FINE] = "holds"
    turns._give_up_witnesses(prover, 100)
    turns._give_up_witnesses(prover, SECOND - 1)
    assert witness not in prover.proved
    turns._give_up_witnesses(prover, SECOND)
    assert prover.proved[witness].unknown


def test_a_proof_for_all_values_leaves_its_witnesses_to_the_budget(monkeypatch):
    witness = always(chain)(lambda world: True)
    monkeypatch.setattr(proof_turns, "is_companion", lambda prop: prop is witness)
    proved = {FINE: Holds(FINE, covers="all values of Server.term")}
    turns = turns_with(properties=[FINE, witness, object()], decided=set(), proved=proved)
    for work in 10, 3 * SECOND:
        turns._give_up_witnesses(turns._provers, work)
    assert witness not in proved


@pytest.mark.parametrize(
    ("work", "has_bound", "is_endless", "stops"),
    [
        (6, True, True, True),
        (4, True, True, False),
        (6, False, True, False),
        (6, True, False, False),
    ],
)
def test_a_bound_for_advice_leaves_most_of_the_default_budget(work, has_bound, is_endless, stops):
    turns = turns_with(
        is_endless=is_endless, work=work * SECOND, work_on_counters=0, has_bounded_proof=has_bound
    )
    turns._search.bounds = Bounds(budget=Budget())
    assert turns._has_had_its_part(turns._provers) is stops
