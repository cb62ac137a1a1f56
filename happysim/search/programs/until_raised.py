"""A search that checks only whether a handler or a program raises, and ends if one does."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim.search.explore import explore
from happysim.spec.property import no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import ScenarioLike, scenario_of
from happysim.spec.verdict import Verdict


def until_raised(scenario: ScenarioLike, **options: Any) -> tuple[Verdict, Report]:
    """Search `scenario` until a handler or a program raises. Return the verdict and the report.

    The verdict also has the report's notes. `options` go to `explore`.
    """
    subject = scenario_of(scenario)
    prop = no_handler_raises(subject)
    report = explore(subject, prop, is_of_test=True, **options)
    broken = [each for each in report.verdicts.values() if each.broken]
    verdict = (*broken, report[prop])[0]
    return replace(verdict, notes=(*verdict.notes, *report.notes)), report
