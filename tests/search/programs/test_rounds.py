"""The rounds of the default strategy for programs: their sizes, their work and their verdicts."""

from __future__ import annotations

import asyncio
from math import inf
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from happysim import Broken, Holds, Unknown, World, always, guided, program
from happysim.kernel.contract import Exploration
from happysim.model.program_runs import PickKind
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs.adversarial import AdversarialRuns
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.search.programs.rounds import ProgramRounds
from happysim.search.programs.rounds_account import RoundsAccount
from happysim.search.runs.work import BUDGET_PROGRAM_CALL, BUDGET_PROGRAM_STATE, CHECK
from happysim.spec.budget import Budget, Decision, Outlook
from happysim.spec.property import no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from tests.support.kernels import one_kernel

pytestmark = one_kernel


async def nap():
    await asyncio.sleep(1)


def napping():
    return World.of(program("app", nap))


FINE = always(napping)(lambda world: True)
OTHER = always(napping)(lambda world: True)


def rounds_of(*properties, progress=None, **bounds):
    search = CheckedSearch(FINE.scenario, properties or [FINE], Bounds(**bounds))
    return ProgramRounds(search, progress, guided())


def report_of(worlds=16, stopped="worlds", depth=3, verdicts=None):
    return Report(
        FINE.scenario, verdicts or {FINE: Unknown(FINE)}, worlds, 0, depth, 0, False, stopped
    )


def broken(prop=FINE, steps=1, **fields):
    return Broken(prop, schedule=("step",) * steps, **fields)


def sizes_searched(rounds, search=report_of, between=lambda worlds: None):
    """Replace the searches and runs of `rounds`. Return the sizes of the former, and the report."""
    sizes = []

    def searched(scenario, worlds):
        sizes.append(worlds)
        rounds._end_round(SimpleNamespace(scenario=scenario), search(worlds))
        yield

    def runs(worlds, is_last):
        between(worlds)
        yield

    rounds._bfs = searched
    rounds._between = runs
    return sizes, rounds.report()


@pytest.mark.parametrize(
    ("max_worlds", "sizes"), [(16, [16]), (17, [16, 128]), (513, [16, 128, 512, 2048])]
)
def test_rounds_grow_until_one_has_all_states_that_are_allowed(max_worlds, sizes):
    assert sizes_searched(rounds_of(max_worlds=max_worlds))[0] == sizes


@pytest.mark.parametrize(
    ("found_after", "steps", "sizes"),
    [(16, 10, [16]), (16, 9, [16, 128]), (128, 6, [16, 128]), (128, 5, [16, 128, 512])],
)
def test_a_counterexample_gets_one_more_round_if_that_may_shorten_it(found_after, steps, sizes):
    rounds, verdict = rounds_of(), broken(steps=steps)

    def find(worlds):
        if worlds == found_after:
            rounds.found[FINE] = verdict

    searched, report = sizes_searched(rounds, between=find)
    assert (searched, report[FINE], report.stopped) == (sizes, verdict, "done")


@pytest.mark.parametrize(("worlds", "reported"), [(15, 16), (17, 17)])
def test_a_round_that_is_cut_short_reports_the_larger_search(worlds, reported):
    def search(size):
        return report_of(size) if size == 16 else report_of(worlds, "seconds")

    _, report = sizes_searched(rounds_of(), search)
    assert (report.worlds, report.stopped) == (reported, "seconds")


def test_the_budget_or_ctrl_c_ends_the_rounds():
    def interrupt(worlds):
        raise KeyboardInterrupt

    assert sizes_searched(rounds_of(), between=interrupt)[1].stopped == "interrupt"
    rounds = rounds_of()
    rounds.decision = Decision.STOP
    sizes, report = sizes_searched(rounds)
    assert (sizes, report.stopped) == ([16], "budget")


def test_a_finding_is_announced_once_after_the_small_rounds():
    events, verdict = [], broken(OTHER)

    def progress(counts):
        pass

    progress.found = lambda prop, verdict_of: events.append(verdict_of())
    rounds = rounds_of(FINE, OTHER, progress=progress, max_worlds=8000)
    rounds.found[OTHER] = verdict
    sizes_searched(rounds, between=events.append)
    assert events == [16, 128, 512, verdict, 2048, 8000]


def test_the_run_of_the_last_search_is_preferred_to_an_earlier_one():
    rounds, shorter = rounds_of(), broken(steps=1)
    rounds.found[FINE] = broken(steps=5)
    rounds.searched = report_of(verdicts={FINE: shorter})
    assert rounds.conclude()[FINE] is shorter


def test_an_exception_of_any_run_is_reported_with_the_last_search():
    rounds = rounds_of()
    earlier, own = no_handler_raises(FINE.scenario), no_handler_raises(FINE.scenario)
    rounds.found[earlier] = broken(earlier)
    rounds.searched = report_of(verdicts={FINE: Unknown(FINE), own: Holds(own)})
    report = rounds.conclude()
    assert (report[own].broken, report[own].of) == (True, own)


def test_a_counterexample_of_a_narrowed_search_is_shortest_only_among_its_runs():
    rounds = rounds_of()
    rounds.left_out = {PickKind.OVERLAP, PickKind.VALUE, PickKind.CLOCK}
    rounds._note_narrowed({FINE: broken(shortest=True)})
    assert not rounds.found[FINE].shortest
    assert rounds.found[FINE].notes == (
        "this run is the shortest among the runs in which each draw and clock read has "
        "one value and nothing overlaps",
    )
    proved = rounds.found[FINE] = broken(shortest=True)
    rounds._note_narrowed({FINE: broken(steps=2)})
    assert rounds.found[FINE] is proved
    rounds._note_narrowed({(narrowed := no_handler_raises(rounds._narrowed)): broken(narrowed)})
    assert all(verdict.of.scenario is FINE.scenario for verdict in rounds.found.values())


def test_a_search_counts_its_states_towards_the_budget():
    rounds = rounds_of()
    report = rounds.report()
    assert report[FINE].holds
    assert rounds.budget_work >= BUDGET_PROGRAM_STATE * report.worlds > 0


def count_round(account, is_full, calls, worlds, depth=0, findings=()):
    checker = SimpleNamespace(evaluations=1, findings=findings)
    search = SimpleNamespace(meter=SimpleNamespace(calls=calls), checker=checker)
    account.end_round()
    account.count(search, Exploration(worlds, depth=depth, waiting=1), is_full)


def test_each_round_pays_for_its_states_but_a_handler_call_is_paid_once():
    account = RoundsAccount(SimpleNamespace(programs=None))
    assert account.budget_work == 0
    count_round(account, True, calls=5, worlds=10)
    count_round(account, False, calls=2, worlds=20)
    count_round(account, True, calls=3, worlds=40)
    searches = 7 * BUDGET_PROGRAM_CALL + 70 * BUDGET_PROGRAM_STATE + 3 * CHECK
    assert account.budget_work == searches


@pytest.mark.parametrize(
    ("gap", "outlook"), [("", Outlook.UNCLEAR), ("a large draw", Outlook.ENDLESS)]
)
def test_a_gap_rules_out_a_proof(gap, outlook):
    rounds = rounds_of()
    rounds.tables = SimpleNamespace(gap=gap)
    count_round(rounds.account, True, calls=1, worlds=9, depth=5)
    assert rounds.outlook() is outlook


def test_timed_runs_share_the_budget_and_their_findings():
    budget = Budget(seconds=1)
    rounds = rounds_of(FINE, OTHER, budget=budget, by=SimpleNamespace(seed=1))
    rounds.timed = AdversarialRuns(FINE.scenario, [FINE, OTHER], rounds.bounds, rounds.ask_budget)
    rounds.participants.append(rounds.timed)
    count_round(rounds.account, True, calls=0, worlds=0, findings=[OTHER])
    assert rounds.undecided() == [FINE]
    runs = rounds.timed._part
    assert runs.decide(100, lambda: [OTHER], lambda: Outlook.UNCLEAR) is Decision.GO_ON
    assert (budget.work, rounds.undecided()) == (100 + rounds.account.budget_work, [])
    assert runs.decide(budget.limit, lambda: [FINE], lambda: Outlook.UNCLEAR) is Decision.STOP


def work_of_runs(is_last=False, narrows=False, **state):
    """Return the (work, patience) of each turn of complete runs after a search of 16 states."""
    rounds, turns = rounds_of(), []
    runs = rounds.sampler = Mock(spec=CompleteRuns, decided=set(), work=0, runs=0, patience_min=0)
    runs.configure_mock(**state)
    rounds.narrows = narrows

    def advance(work):
        turns.append((work, runs.patience_min))
        runs.runs += 1
        yield

    rounds._advance = advance
    rounds.searched = report_of(depth=3)
    list(rounds._complete_runs(16, is_last))
    return turns


@pytest.mark.parametrize(
    ("options", "turns"),
    [
        # One run shows whether there is anything to choose.
        ({"had_choice": False, "length": 0}, [(1, 64)]),
        ({"had_choice": False, "length": 0, "is_last": True}, [(1, 4096)]),
        ({"had_choice": False, "length": 5}, []),
        # The work doubles with each round that the search would need to get to the end of a run.
        ({"had_choice": True, "length": 2}, [(8, 0)]),
        ({"had_choice": True, "length": 6}, [(16, 0)]),
        ({"had_choice": True, "length": 12}, [(64, 0)]),
        ({"had_choice": True, "length": 999}, [(1024, 0)]),
        ({"had_choice": True, "length": 6, "is_last": True}, [(16, 0), *[(1, 0)] * 3]),
        ({"had_choice": True, "length": 0}, [(128, 0)]),
        ({"had_choice": True, "length": 0, "narrows": True}, [(8, 0)]),
        ({"had_choice": True, "length": 0, "is_last": True}, [(128, 0), (1, 4096)]),
    ],
)
def test_runs_get_more_work_the_further_the_search_is_from_their_end(options, turns):
    assert work_of_runs(**options) == turns


@pytest.mark.parametrize(
    ("worlds", "is_last", "is_live", "turns"),
    [
        (16, False, True, ["early timed", "complete"]),
        (128, False, True, ["narrowed", "early timed", "complete"]),
        (2048, False, True, ["narrowed", "timed", "complete"]),
        (128, True, True, ["timed", "complete"]),
        (16, False, False, ["early timed"]),
        (128, False, False, ["narrowed", "early timed", 1024]),
        (128, True, False, ["timed"]),
    ],
)
def test_the_cheaper_searches_between_two_rounds(worlds, is_last, is_live, turns, monkeypatch):
    monkeypatch.setattr("happysim.search.programs.rounds.has_live_runs", lambda tables: is_live)
    rounds, taken = rounds_of(), []
    rounds.narrows, rounds.sampler = True, "mixed runs"

    def take(turn):
        taken.append(turn)
        yield

    rounds._search_narrowed = lambda worlds: take("narrowed")
    rounds._adversarial_runs = lambda _, most: taken.append(
        "early timed" if most < inf else "timed"
    )
    rounds._complete_runs = lambda *_: take("complete")
    rounds._advance = take
    list(rounds._between(worlds, is_last))
    rounds.decision = Decision.STOP
    list(rounds._between(worlds, is_last))
    assert taken == turns
