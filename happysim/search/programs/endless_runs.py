"""Finds the run to a state from which a program can never terminate, once a search has seen one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from happysim.model.note import NoteKind
from happysim.search.checked_search import Progress
from happysim.search.strategies.bfs import Bfs
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict

Search = Callable[[Scenario, Sequence[Property], Bounds, Progress | None], Report]

# The search may visit twice the states of the first one, plus this many.
_SPARE_STATES = 1000


def endless_run(report: Report, bounds: Bounds, search: Search) -> dict[Property, Verdict]:
    """Return the violation of `no_handler_raises` behind a doubt of `report` about termination.

    `search` repeats the search that had `bounds`. If it finds no run, the result is empty and the
    doubt remains.
    """
    if report.has_failure or report.stopped == "interrupt":
        return {}
    if not any(note.kind is NoteKind.NEVER_ENDS for note in report.notes):
        return {}
    known = (prop for prop in report.verdicts if prop.sort is Sort.NO_RAISE)
    prop = next(known, None) or no_handler_raises(report.scenario)
    scenario = replace(report.scenario, raises_if_endless=True)
    copy = replace(prop, scenario=scenario, case_of=prop)
    states = 2 * report.worlds + _SPARE_STATES
    bounds = replace(bounds, by=Bfs(), budget=None, max_worlds=states, coverage=False)
    again = search(scenario, [copy], bounds, None)
    if again.stopped == "interrupt":
        raise KeyboardInterrupt
    return {prop: again[copy]} if again[copy].broken else {}
