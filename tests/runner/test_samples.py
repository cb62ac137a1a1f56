"""What a search under the default budget says if it ends without a proof."""

import pytest

from happysim import Holds, Unknown, must_break, reachable
from happysim.model.note import Note, NoteKind
from happysim.runner.samples import as_sample, overrun_text
from happysim.sandbox.watchdog import Hang
from happysim.spec.budget import Awaited, Budget, BudgetSample, Outlook, Overrun, budget_sample_of
from happysim.spec.missing_proof import Growing, Remedy
from happysim.spec.stop_reason import Stop
from tests.runner.results import invariant, report_of

SAFE = invariant()
SAMPLED = Note(NoteKind.SAMPLED, "only some draws were tried")


def sampled(budget, stopped="budget", prop=SAFE, reason=None, **fields):
    reason = reason or Stop("budget", after=" after 9 states", advice="; wait").reason
    return as_sample(report_of(Unknown(prop, reason), stopped=stopped, **fields), budget)[prop]


FINITE = {"keeps_growing": False}
GROWS = {"keeps_growing": True, "growing": Growing("`term` keeps growing")}
NEAR = {"outlook": Outlook.ENDING, "is_near_end": True}


@pytest.mark.parametrize(
    ("stopped", "facts", "cause", "remedy"),
    [
        ("budget", FINITE, "seems finite but too large", Remedy.SHRINK),
        ("budget", FINITE | {"outlook": Outlook.ENDING}, "too large", Remedy.SHRINK),
        ("budget", FINITE | NEAR, "neared its end", Remedy.LIFT_BUDGET),
        ("budget", GROWS, "`term` keeps growing", Remedy.LIMIT_GROWTH),
        ("budget", GROWS | NEAR, "`term` keeps growing", Remedy.LIMIT_GROWTH),
        ("budget", {}, "may be infinite", Remedy.SHRINK),
        ("budget", {"outlook": Outlook.ENDLESS}, "only runs can check it", Remedy.MORE_RUNS),
        ("runs", FINITE, "a limit on time or runs", Remedy.MORE_RUNS),
        ("turn", {}, "a limit on time or runs", Remedy.MORE_RUNS),
    ],
)
def test_a_sample_passes_and_says_why_it_has_no_proof(stopped, facts, cause, remedy):
    budget = Budget()
    vars(budget).update(facts, work=5, faults={"drops", "crashes"})
    verdict = sampled(budget, stopped)
    sample = budget_sample_of(verdict)
    missing = sample.missing_proof
    assert cause in missing.cause
    assert missing.remedy is remedy
    start = "the budget ran out after 9 states; faults injected: crashes, drops"
    assert verdict.reason == f"{start}; {missing.line()}"
    assert verdict.notes == ("this is a sample, within the budget",)
    may_be_finite = stopped == "budget" and budget.keeps_growing is False
    assert sample == BudgetSample(5, ("crashes", "drops"), may_be_finite, False, missing)


def test_no_sample_passes_if_a_proof_or_a_run_is_wanted():
    goal = reachable(SAFE.scenario)(lambda world: False)
    for budget, prop in (
        (Budget(wants_proof=True), SAFE),
        (Budget(), goal),
        (Budget(), must_break(SAFE)),
    ):
        verdict = sampled(budget, prop=prop)
        assert verdict.reason.endswith("; no fault was injected")
        assert not verdict.notes


def test_a_search_that_has_hung_or_was_stopped_otherwise_is_not_a_sample():
    hung = Note(NoteKind.WARNING, "it hung", detail=Hang())
    for report in (
        report_of(Unknown(SAFE), stopped="seconds", warnings=(hung,)),
        report_of(Unknown(SAFE, SAMPLED), stopped="memory"),
        report_of(Unknown(SAFE, "a state was left out")),
        report_of(Holds(SAFE), stopped="budget"),
    ):
        assert as_sample(report, Budget()) == report


@pytest.mark.parametrize(
    ("handlers", "text"),
    [
        ({}, ""),
        ({"up": True}, "; 1 of 1 handler ran"),
        ({"up": False, "down": True, "off": False}, "; 1 of 3 handlers ran, but not up, off"),
    ],
)
def test_a_complete_search_of_sampled_draws_passes_and_names_the_idle_handlers(handlers, text):
    verdict = sampled(Budget(), None, reason=SAMPLED, handlers=handlers)
    assert verdict.reason == f"{SAMPLED}; no fault was injected{text}"
    assert verdict.is_sampled
    assert budget_sample_of(verdict)


@pytest.mark.parametrize(
    ("is_by_wall_clock", "cap", "cause"),
    [(False, "60 CPU", "the machine"), (True, "120 wall-clock", "the machine and its load")],
)
def test_a_capped_sample_says_how_much_of_its_work_was_done(is_by_wall_clock, cap, cause):
    budget = Budget(20)
    budget.cap_seconds = 60
    budget.is_capped, budget.is_by_wall_clock, budget.work = True, is_by_wall_clock, 19_999_999
    assert sampled(budget).notes[0] == (
        f"the cap of {cap} seconds for each budget cut this search after 99% of a budget's work, "
        f"so its size depends on {cause}"
    )


@pytest.mark.parametrize(
    ("awaited", "has_within", "text"),
    [
        (Awaited.RUN, False, "a run that reaches or breaks a, b"),
        (Awaited.PROOF, False, "a proof of a, b, which strict mode asks for"),
        (Awaited.PROOF, True, "a proof of a, b, which within= asks for"),
    ],
)
def test_a_search_that_may_never_end_says_what_it_waits_for(awaited, has_within, text):
    expected = f"its budget is used up, and it waits for {text}; @bounded(seconds=...) limits it"
    assert overrun_text(Overrun(awaited, ("a", "b")), has_within) == expected


def test_a_search_that_goes_on_for_evidence_says_for_how_long():
    text = overrun_text(Overrun(Awaited.EVIDENCE, ("a",)), has_within=False)
    assert text.endswith("at most 4 budgets in all")
