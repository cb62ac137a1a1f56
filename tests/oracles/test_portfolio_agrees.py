"""On random protocols, a portfolio that starts its runs at once agrees with a plain search."""

from __future__ import annotations

from hypothesis import assume, given

from happysim import bfs, explore, replay
from happysim.search.strategies.portfolio import Portfolio
from properties.support.sizes import sized
from tests.kernel.test_kernels_agree import drawn
from tests.oracles.test_naive_agrees import Case, cases, properties


def test_verdicts_match_an_exhaustive_search_and_schedules_replay() -> None:
    drew = []

    @drawn(sized(2, 12))
    @given(cases())
    def compare(case: Case) -> None:
        judged = properties(case)
        wanted = explore(case.scenario, *judged, by=bfs(), max_worlds=1000)
        assume(wanted.stopped != "worlds")
        for some in (judged, *([prop] for prop in judged)):
            report = explore(case.scenario, *some, by=Portfolio(head_start=1))
            drew.append(report.runs)
            for prop in some:
                assert type(report[prop]) is type(wanted[prop])
                schedule = getattr(report[prop], "schedule", None)
                if schedule is not None:
                    again = explore(case.scenario, prop, by=replay(schedule, report[prop].start))
                    assert type(again[prop]) is type(wanted[prop])
            if some is judged and wanted.complete and not report.reduction:
                assert (report.worlds, report.steps) == (wanted.worlds, wanted.steps)

    compare()
    assert any(drew)
