"""Formats the coverage report: what never happened in any search of a check."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from happysim.front.reporting.results import raised_in
from happysim.spec.coverage import Coverage
from happysim.spec.report import Report

_NAMES_MAX = 5


def never_ran(reports: Sequence[Report]) -> str:
    """Return a line that lists the handlers which no search ran, or an empty string.

    A search that ended early is not evidence that a handler never runs.
    """
    ran = {name for each in reports for name, has_run in each.handlers.items() if has_run}
    declared = {name for each in reports if _is_whole(each) for name in each.handlers}
    names = sorted(declared - ran)
    if not names:
        return ""
    # A remote method may still have run as a local call.
    return f"never ran as a handler in a search: {_some(names)}; --coverage says why"


def _is_whole(report: Report) -> bool:
    """Return whether the search ran to its end and no handler raised, so its coverage is whole."""
    return report.stopped is None and raised_in(report) is None


def coverage_text(reports: Sequence[Report]) -> str:
    """Return the combined coverage of `reports`, with a note on the searches that it omits."""
    together, early, others = Coverage(), [], []
    for report in reports:
        if report.coverage is None:
            others.append(str(report.scenario))
            continue
        together |= report.coverage
        if report.stopped is not None:
            early.append(str(report.scenario))
    lines = [str(together)] if len(others) < len(reports) else []
    if early and together.never:
        lines.append(f"these searches stopped early, so more may be reachable: {_some(early)}")
    if others:
        lines.append(
            f"coverage is measured only in searches and runs, so it leaves out {_some(others)}"
        )
    if "coverage" in sys.modules and sys.gettrace() is not None:
        lines.append("coverage.py does not see handlers while --coverage traces them")
    return "\n".join(lines)


def _some(names: Sequence[str]) -> str:
    more = f" and {len(names) - _NAMES_MAX} more" if len(names) > _NAMES_MAX else ""
    return ", ".join(names[:_NAMES_MAX]) + more
