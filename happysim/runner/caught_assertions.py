"""Announces a failed assertion that a program has caught, and finds the run to it.

The search is made again in a copy of its scenario in which such an assertion ends the program. So
it works with every strategy, and the run is shrunk, saved and replayed like that to any exception.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import replace
from math import inf

from happysim.errors import HappysimError
from happysim.model.note import CAUGHT_ASSERTION, Note
from happysim.runner.observer import Display, Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.turns import TurnLimits, take_turn
from happysim.runner.worker_searches import Search
from happysim.search.stages.past_exceptions import exception_in
from happysim.spec.run_log import RunLog
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken


class CaughtAssertions:
    """Gives `observer` each caught assertion, and a run to it, once for each suite or search."""

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self._announced: set[Hashable] = set()
        self._shown: set[Hashable] = set()

    def watch(self, queued: QueuedSearch, scenario: Scenario, display: Display) -> None:
        """Announce what the search of `queued` in the copy `scenario` has caught so far."""
        programs = scenario.tables.programs if "worlds" in vars(scenario) else None
        warnings = [] if programs is None else warnings_among(programs.approximations())
        if any(_key_of(queued, warning) not in self._announced for warning in warnings):
            with display.paused():
                self._announce(queued, warnings)

    def show(self, queued: QueuedSearch, warnings: list[Note], seconds_left: float) -> None:
        """Announce the `warnings` of `queued`, and look for a run to one within `seconds_left`."""
        self._announce(queued, warnings)
        keys = {_key_of(queued, warning) for warning in warnings}
        is_due = not queued.has_shown_assertion and not keys <= self._shown
        queued.has_shown_assertion = True
        if not is_due:
            return
        search = queued.search
        if seconds_left < (search.limit("seconds") or inf):
            search = replace(search, options={**search.options, "seconds": seconds_left})
        with self._observer.display(queued.title):
            verdict = _run_to_assertion(search, queued.log)
        if verdict is not None:
            self._shown |= keys
            self._observer.on_run_to_assertion(queued, verdict)

    def _announce(self, queued: QueuedSearch, warnings: list[Note]) -> None:
        for warning in warnings:
            if _key_of(queued, warning) not in self._announced:
                self._announced.add(_key_of(queued, warning))
                self._observer.on_caught_assertion(queued, warning)


def _key_of(queued: QueuedSearch, warning: Note) -> Hashable:
    """Identify an assertion by its line, whichever server of a suite has caught it."""
    return queued.suite or queued, warning.brief


def warnings_among(notes: Iterable[str]) -> list[Note]:
    """Return those of `notes` that warn of a caught assertion."""
    return [note for note in notes if isinstance(note, Note) and note.detail == CAUGHT_ASSERTION]


def warnings_in_log(log: RunLog) -> list[Note]:
    """Return the warnings of caught assertions for the runs in `log`."""
    last_runs = (results[-1] for results in log.results.values() if results)
    return warnings_among(note for result in last_runs for note in result.approximations)


def _run_to_assertion(search: Search, log: RunLog | None) -> Broken | None:
    """Return a run of `search` that ends at a caught assertion, or None if none is found again.

    The runs in `log` that have caught none are not repeated.
    """
    log = (log or RunLog()).copy()
    for results in log.results.values():
        results[:] = [result for result in results if not warnings_among(result.approximations)]
    log = replace(log, pauses_early=False, pauses_at_assertion=False, ends_at_violation=True)
    scenario = replace(search.scenario_copy(), raises_caught_assertions=True)
    options = {**search.options, "past_exceptions": False, "beyond_bound": False, "coverage": False}
    again = replace(search, scenario=scenario, options=options, then=None, is_strict=False)
    try:
        report = take_turn(again, TurnLimits(must_yield=True, log=log))
    except HappysimError:
        return None  # If the search itself gets that far, it reports the error.
    if report.stopped == "interrupt":
        raise KeyboardInterrupt
    found = exception_in(report)
    if found is None or found.schedule is None or found.reason in (scenario.errors or ()):
        return None
    return found
