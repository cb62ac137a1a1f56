"""If the default strategy fills the memory, guided runs get the rest of its time."""

from __future__ import annotations

import pytest

from happysim import Broken, Unknown, always, bfs, portfolio
from happysim.search.stages.after_memory import after_memory
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from tests.support.nodes import chain

FINE = always(chain)(lambda world: True)
FULL = Unknown(FINE, reason="the memory is full")
SAMPLED = Unknown(FINE, reason="no violation in some runs")


def report_of(stopped, verdict=SAMPLED, runs=5):
    return Report(FINE.scenario, {FINE: verdict}, 9, 9, 3, 4.0, False, stopped, runs=runs)


OUT_OF_MEMORY = report_of("memory", FULL)


def continued(bounds, *later, first=OUT_OF_MEMORY):
    """Return the last report, and the options of each search. Those give the reports `later`."""
    calls = []

    def explore(*properties, **options):
        calls.append(options)
        return later[len(calls) - 1]

    return after_memory(first, bounds, explore), calls


@pytest.mark.parametrize(
    ("bounds", "first"),
    [
        (Bounds(by=portfolio()), report_of("memory")),
        (Bounds(by=bfs(), seconds=10), report_of("memory")),
        (Bounds(by=portfolio(), seconds=4), report_of("memory")),
        (Bounds(by=portfolio(), seconds=10), report_of("worlds")),
        (Bounds(by=portfolio(), seconds=10), report_of("memory", Broken(FINE, schedule=()))),
    ],
)
def test_no_runs_follow_without_time_or_need(bounds, first):
    assert continued(bounds, first=first) == (first, [])


def test_runs_start_again_with_new_seeds_until_the_time_is_up():
    bounds = Bounds(by=portfolio(workers=3), seconds=10)
    report, calls = continued(bounds, report_of("memory"), report_of("seconds"))
    assert [(call["seconds"], call["by"].workers) for call in calls] == [(6, 3), (2, 3)]
    assert calls[0]["by"].seed != calls[1]["by"].seed
    assert (report.stopped, report.runs, report.seconds) == ("seconds", 15, 12)
    assert report[FINE].reason == SAMPLED.reason
    assert report[FINE].notes == ("before these runs, the memory is full",)


def test_a_finding_needs_no_note_and_runs_without_room_change_nothing():
    bounds, broken = Bounds(by=portfolio(), seconds=10), Broken(FINE, schedule=())
    assert continued(bounds, report_of("done", broken))[0][FINE].notes == ()
    report, calls = continued(bounds, report_of("memory", runs=0))
    assert (report[FINE], len(calls)) == (FULL, 1)
