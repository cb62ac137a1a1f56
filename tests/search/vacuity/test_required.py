"""Missing evidence gets more work within the limits, and otherwise makes a pass inconclusive."""

from __future__ import annotations

import time
from dataclasses import replace

import pytest

from happysim import always, eventually, guided, uniform
from happysim.model.note import Note, NoteKind, vacuous
from happysim.search.vacuity.required import with_inconclusive, with_more_work, with_work_required
from happysim.spec.evidence import Evidence
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Broken, Holds, Unknown
from happysim.spec.witness import PEERS, WORK, DefaultWork, Missing
from tests.support.kernels import one_kernel
from tests.support.nodes import chain

pytestmark = one_kernel
SAFE = always(chain)(lambda world: True)
NO_COMMITS = vacuous("it is vacuous", "no commits", detail=Missing("commits"))


def report(prop=SAFE, verdict=Unknown, stopped="runs", warnings=(NO_COMMITS,), **options):
    verdicts = {prop: verdict(prop)}
    return Report(
        prop.scenario, verdicts, 10, 20, 3, 1.0, False, stopped, warnings=warnings, **options
    )


def extended(first, later, by=None, seconds_ago=0, **bounds):
    """Return the report after more work, and the bounds of each search that gave `later`."""
    calls = []

    def search(bounds):
        calls.append(bounds)
        return later

    bounds = Bounds(by=by or uniform(seed=1, runs=DefaultWork(5)), **bounds)
    return with_more_work(first, search, bounds, time.perf_counter() - seconds_ago), calls


def test_up_to_three_more_samples_are_made_each_with_its_own_seed():
    sample = report(runs=5, evidence=Evidence(5, {"crashes": 2}))
    found, calls = extended(sample, sample)
    assert len({1, *(bounds.by.seed for bounds in calls)}) == 4
    assert (found.runs, found.worlds, found.steps, found.seconds) == (20, 40, 80, 4)
    assert (found.evidence, found.warnings) == (Evidence(20, {"crashes": 8}), (NO_COMMITS,))
    assert found[SAFE].notes == (
        "the search went on with other seeds, because evidence was missing",
    )


@pytest.mark.parametrize(
    ("first", "options"),
    [
        ({"warnings": ()}, {}),
        ({"warnings": (Note(NoteKind.WARNING, "no reads", detail=Missing("reads")),)}, {}),
        ({"verdict": Broken}, {}),
        ({"stopped": "seconds"}, {}),
        ({}, {"by": uniform(seed=1, runs=5)}),
        ({}, {"max_worlds": 10}),
        ({}, {"seconds": 50, "seconds_ago": 60}),
    ],
)
def test_no_more_work_is_done_without_need_or_beyond_a_limit_of_the_user(first, options):
    first = report(**first)
    assert extended(first, None, **options) == (first, [])


def test_the_limits_of_the_user_are_shared_and_those_of_the_suite_renewed():
    _, calls = extended(report(), report(), max_worlds=21, seconds=1000, seconds_ago=400)
    assert [bounds.max_worlds for bounds in calls] == [11, 1]
    assert all(0 < bounds.seconds <= 600 for bounds in calls)
    _, calls = extended(report(), report(), guided(seed=1), max_worlds=DefaultWork(10))
    assert [bounds.max_worlds for bounds in calls] == [10, 10, 10]


@pytest.mark.parametrize(
    ("later", "is_broken", "stopped", "warnings"),
    [
        ({"warnings": ("other",)}, False, "runs", ("other",)),
        ({"warnings": (), "stopped": "seconds"}, False, "runs", ()),
        ({"verdict": Broken}, True, "runs", (NO_COMMITS,)),
        ({"warnings": (), "stopped": "interrupt"}, False, "interrupt", (NO_COMMITS,)),
    ],
)
def test_more_work_ends_with_evidence_a_violation_or_ctrl_c(later, is_broken, stopped, warnings):
    found, [_] = extended(report(), report(**later))
    assert (found[SAFE].broken, found.stopped, found.warnings) == (is_broken, stopped, warnings)


@pytest.mark.parametrize(
    ("evidence", "options", "is_vacuous"),
    [
        (Evidence(5, {"commits": 0, "reads": 0}), {}, True),
        (Evidence(5, {"commits": 0, "reads": 1}), {}, False),
        (Evidence(0, {"commits": 0}), {}, False),
        (None, {}, False),
        (Evidence(5, {"commits": 0}), {"stopped": "interrupt"}, False),
        (Evidence(5, {"commits": 0}), {"verdict": Broken}, False),
    ],
)
def test_a_goal_is_vacuous_if_the_cluster_never_did_any_work(evidence, options, is_vacuous):
    def cluster():
        return chain()

    def recovers(world):
        return True

    WORK.put(cluster, ("commits", "elections", "reads"))
    first = report(eventually(cluster)(recovers), warnings=(), evidence=evidence, **options)
    text = (
        "recovers is vacuous: there were no commits or reads before the faults ended; "
        "is timeout= too short?"
    )
    assert with_work_required(first).warnings == (text,) * is_vacuous
    of_safety = report(always(cluster)(recovers), warnings=(), evidence=evidence)
    assert with_work_required(of_safety).warnings == ()


def members():
    def small():
        return chain()

    def large():
        return chain()

    def safe(world):
        return True

    peers = {"safe": {"small", "large"}}
    for function in small, large:
        PEERS.put(function, peers)
        yield report(always(function)(safe), Holds)


@pytest.mark.parametrize(
    ("stopped", "cause"),
    [
        (
            "runs",
            "the servers never do that, an accessor is wrong, or timeout= is too short for them",
        ),
        ("memory", "the time or memory limit ended the runs too early"),
    ],
)
def test_an_invariant_is_inconclusive_if_all_its_scenarios_lack_evidence(stopped, cause):
    small, large = members()
    *found, other = with_inconclusive([small, replace(large, stopped=stopped), report()])
    assert other == report()
    for each in found:
        [verdict] = each.verdicts.values()
        assert verdict.unknown
        (doubt,) = verdict.doubts
        assert doubt == f"{verdict.of.name} is vacuous: no commits, in any scenario"
        assert doubt.answer.startswith(f"likely cause: {cause}")


def test_one_scenario_with_evidence_or_without_a_report_keeps_the_verdicts():
    small, large = members()
    for reports in [small], [small, replace(large, warnings=())]:
        assert with_inconclusive(reports) == reports
