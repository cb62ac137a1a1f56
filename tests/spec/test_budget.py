"""The rules by which the default budget stops a search, or lets it go on."""

import pickle
import time

import pytest

from happysim import World, always, must_break, reachable
from happysim.runner.samples import _cap_text
from happysim.spec import budget as budgets
from happysim.spec.budget import (
    SECOND,
    Awaited,
    Budget,
    Decision,
    FinalBudget,
    Outlook,
    Overrun,
    Reserve,
)
from happysim.spec.witness import IS_COMPANION, IS_REQUIRED


@always(World.of)
def invariant(world):
    return True


@reachable(World.of)
def goal(world):
    return False


def budgets_until_stop(budget, outlook, properties=(invariant,), most=50):
    """Return the number of whole budgets after which `budget` stops, or None."""
    for tenths in range(10 * most):
        work = tenths * budget.limit // 10
        if budget.decide(work, lambda: properties, lambda: outlook) is Decision.STOP:
            return tenths / 10
    return None


@pytest.mark.parametrize(
    ("outlook", "for_proof"),
    [(Outlook.ENDLESS, 1), (Outlook.UNCLEAR, None), (Outlook.ENDING, None)],
)
def test_a_search_goes_on_for_a_proof_only_if_the_user_wants_one(outlook, for_proof):
    assert budgets_until_stop(Budget(), outlook) == 1
    assert budgets_until_stop(Budget(wants_proof=True), outlook) == for_proof


@pytest.mark.parametrize("sought", [goal, must_break(invariant.over(World.of))])
def test_a_property_that_needs_a_run_keeps_even_an_endless_search_going(sought):
    told = []
    budget = Budget(on_overrun=told.append)
    assert budgets_until_stop(budget, Outlook.ENDLESS, [invariant, sought]) is None
    assert told == [Overrun(Awaited.RUN, (sought.name,))]
    assert budget.decide(budget.work, lambda: [invariant], lambda: Outlook.ENDLESS) is Decision.STOP


def test_a_search_yields_only_if_it_would_go_on():
    told = []
    ending, endless = (
        Budget(wants_proof=True, must_yield=True, on_overrun=told.append) for _ in range(2)
    )
    assert budgets_until_stop(ending, Outlook.ENDING) == 1
    assert budgets_until_stop(endless, Outlook.ENDLESS) == 1
    assert (ending.has_yielded, endless.has_yielded, told) == (True, False, [])


@pytest.mark.parametrize(
    ("clock", "enough", "name"), [("process_time", 60, "CPU"), ("perf_counter", 120, "wall-clock")]
)
def test_the_cap_ends_a_search_whose_work_is_slow(monkeypatch, clock, enough, name):
    now = {"process_time": 0.0, "perf_counter": 0.0}
    for function in ("process_time", "perf_counter"):
        monkeypatch.setattr(time, function, lambda function=function: now[function])
    budget = Budget(budgets.default_seconds())
    arguments = lambda: [invariant], lambda: Outlook.UNCLEAR
    now[clock] = enough - 1
    assert budget.decide(SECOND, *arguments) is Decision.GO_ON
    now[clock] = enough
    assert (budget.decide(2 * SECOND, *arguments), budget.is_capped) == (Decision.STOP, True)
    assert _cap_text(budget).startswith(f"the cap of {enough} {name} seconds")


def test_a_final_budget_ends_after_its_cpu_time_but_gives_a_handler_the_usual_cap(monkeypatch):
    now = 0.0
    monkeypatch.setattr(time, "process_time", lambda: now)
    budget, arguments = FinalBudget(2, cpu_seconds=4), (lambda: [invariant], lambda: Outlook.ENDING)
    now = 3.9
    assert budget.decide(SECOND // 2, *arguments) is Decision.GO_ON
    now = 4.1
    assert (budget.decide(SECOND, *arguments), budget.cap_seconds) == (Decision.STOP, 30)


def test_a_worker_gets_no_budget_of_its_own():
    assert pickle.loads(pickle.dumps(Budget(on_overrun=lambda overrun: None))) is None


@pytest.mark.parametrize(
    ("is_required", "wants_proof", "expected"),
    [(True, False, 4), (True, True, 1), (False, False, 1)],
)
def test_a_sample_gets_more_budgets_for_required_evidence(is_required, wants_proof, expected):
    witness = reachable(World.of)(lambda world: False)
    IS_COMPANION.put(witness.function, True)
    IS_REQUIRED.put(witness.function, is_required)
    budget = Budget(wants_proof=wants_proof)
    assert budgets_until_stop(budget, Outlook.ENDLESS, [invariant, witness]) == expected
    assert budget.overrun == (Overrun(Awaited.EVIDENCE, ("<lambda>",)) if expected > 1 else None)


def test_the_outlook_is_asked_once_for_each_budget_and_a_stop_is_final():
    budget, asked = Budget(wants_proof=True), []

    def outlook():
        asked.append(budget.used)
        return Outlook.ENDING if len(asked) < 4 else Outlook.ENDLESS

    decisions = [
        budget.decide(int(used * budget.limit), lambda: [invariant], outlook)
        for used in (0.5, 1, 1.5, 2.5, 2.75, 3, 4, 0)
    ]
    assert asked == [1, 2.5, 3, 4]
    assert decisions == [*[Decision.GO_ON] * 6, Decision.STOP, Decision.STOP]
    budget.begin()
    assert (budget.used, budget.outlook) == (0, Outlook.UNCLEAR)
    assert budget.decide(1, list, outlook) is Decision.GO_ON


def test_other_work_gets_a_pause_after_every_two_nominal_milliseconds():
    pauses = []
    budget = Budget(on_pause=lambda: pauses.append(budget.work))
    for work in 0, 1_999, 2_000, 3_999, 5_000, 6_999, 7_000:
        budget.decide(work, list, lambda: Outlook.UNCLEAR)
    assert pauses == [0, 2_000, 5_000, 7_000]


def budget_with_reserves(**options):
    budget = Budget(**options)
    budget.reserves["needed"] = Reserve(0.2, lambda undecided: invariant in undecided)
    budget.reserves["needless"] = Reserve(0.1, lambda undecided: False)
    return budget


def work_until_stop(budget, properties=(invariant,)):
    for work in range(0, 100 * SECOND, SECOND):
        if budget.decide(work, lambda: properties, lambda: Outlook.ENDLESS) is Decision.STOP:
            return work / SECOND
    return None


def test_a_search_leaves_only_the_reserves_that_are_needed():
    budget = budget_with_reserves(seconds=10)
    assert work_until_stop(budget) == 8
    assert not budget.is_capped


def test_a_search_for_a_proof_or_a_run_leaves_no_reserve():
    assert work_until_stop(budget_with_reserves(seconds=10, wants_proof=True)) == 10
    assert work_until_stop(budget_with_reserves(seconds=10), (invariant, goal)) is None
