"""A series of jobs draws its conclusions from how they have ended."""

from dataclasses import replace
from types import SimpleNamespace

from happysim import Node, World, action, always, check, explore, uniform
from happysim.runner.series import Series
from happysim.spec.report import Report


class Dial(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1


def dial():
    return World.of(Dial("a"))


def series_of(prop, report):
    return Series(SimpleNamespace(properties=[prop], scenario=prop.scenario), report, goes_on=True)


def test_a_check_that_has_made_no_run_warns():
    prop = always(dial)(lambda world: True)
    nothing = Report.empty(prop.scenario, [prop], "seconds")
    one_run = explore(prop.scenario, prop, by=uniform(runs=1, steps=3))
    for report, warns in (nothing, True), (one_run, False):
        warnings = series_of(prop, report)._with_conclusions(report).warnings
        assert any("before the first run" in note for note in warnings) is warns


def test_a_counterexample_that_is_shrunk_to_another_kind_is_a_finding_too():
    prop = always(dial)(lambda world: world["a"].count < 2 or "it overflows")
    series = series_of(prop, explore(prop.scenario, prop))
    verdict = check(prop)
    series.add_shrunk(verdict)
    series.add_shrunk(replace(verdict, reason="it is stale"))
    counts = {finding.kind: finding.count for finding in series.findings.values()}
    assert counts == {"it overflows": 1, "it is stale": 1}
