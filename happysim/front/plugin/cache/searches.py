"""`CachedSearch`: takes the report of one search from the cache, or stores it there.

A cached sample gets a top-up with the next seed. If that fails, its seed takes the place of the
pass. Later sessions repeat it after their full search, which may miss the bug as it did before.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from math import inf
from typing import NamedTuple

from happysim.front.plugin.cache.entries import UNREADABLE, Entries, Lookup
from happysim.front.plugin.cache.guarded_key import guarded_key
from happysim.front.plugin.cache.json_values import NotConvertible
from happysim.front.plugin.cache.stored_reports import ReportValues
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.model.note import CAPPED_RUNS
from happysim.runner.top_up import takes_top_up, top_up_seconds, topped_up, with_whole_job
from happysim.runner.worker_searches import ENDED_BY_ITSELF, Search
from happysim.search.search_key import CannotKey, SearchKey
from happysim.spec.budget import budget_sample_of
from happysim.spec.cached_pass import CachedPass
from happysim.spec.report import Report


class StoredPass(NamedTuple):
    """The result in an entry.

    Attributes:
        report: That of the full search, with all top-ups.
        seconds: The length of a top-up.
        seed: The seed of the last top-up, or 0.
        new_runs: The runs of all top-ups.
    """

    report: Report
    seconds: float
    seed: int = 0
    new_runs: int = 0


class CachedSearch:
    """The entry `name` of `entries`, for `search`.

    Attributes:
        why_searched: Why the search was made in this session, or "".
    """

    def __init__(self, entries: Entries, name: str, search: Search) -> None:
        self.why_searched = ""
        self._entries = entries
        self._name = name
        self._search = search
        self._lookup: Lookup | None = None

    def has_pass(self) -> bool:
        """Return whether the cache has a pass of the code as it is now."""
        return self._look_up().result is not None

    def drop_key(self) -> None:
        """Take the key again at its next use, because other fixtures may be in force by then."""
        self._lookup = None

    def remove_pass(self) -> None:
        """Remove the stored pass, because a test of this search has failed."""
        self._entries.remove_pass(self._name)

    def report(self, take_turn: Callable[[], Report]) -> Report:
        """Return the cached report, or else that of `take_turn`."""
        lookup = self._look_up()
        self.why_searched = lookup.why_missing
        if lookup.result is not None:
            try:
                stored = ReportValues(self._search).decode(lookup.result)
            except NotConvertible:
                self.why_searched = UNREADABLE
            else:
                return self._reuse(stored)
        began = time.perf_counter()
        report = take_turn()
        if lookup.key is None or report.stopped == "turn" or not self._passes(report):
            return report
        is_cut = self._is_cut(report, time.perf_counter() - began)
        seconds = top_up_seconds(self._search, report)
        if lookup.failing_seed is not None and takes_top_up(self._search, report):
            report = with_whole_job(self._search, report, lookup.failing_seed)
        if is_cut:
            self.why_searched += "; not stored, because a limit on time or memory has cut it"
        elif self._passes(report):
            self._store(StoredPass(report, seconds, lookup.failing_seed or 0))
        return report

    def _look_up(self) -> Lookup:
        if self._lookup is None:
            self._lookup = self._entries.look_up(self._name, self._key)
        return self._lookup

    def _key(self) -> SearchKey:
        search = self._search
        policy = search.alone().policy  # The number of workers never changes a result.
        if getattr(policy, "checkpoint", None) or getattr(policy, "resume", None):
            raise CannotKey("it uses a checkpoint")
        budget = search.budget if search.has_budget else None
        return guarded_key(search.scenario, search.properties, policy, dict(search.options), budget)

    def _reuse(self, stored: StoredPass) -> Report:
        """Return the report of `stored` after a top-up, with a note on each cached verdict."""
        report = stored.report
        new_runs = stored.new_runs
        if takes_top_up(self._search, report):
            seed = stored.seed + 1
            try:
                report = topped_up(self._search, report, seed, stored.seconds)
            except Exception:
                self._entries.store_failing_seed(self._name, seed)
                raise
            if not self._passes(report):
                self._entries.store_failing_seed(self._name, seed)
                return report
            new_runs += report.runs - stored.report.runs
            self._store(StoredPass(report, stored.seconds, seed, new_runs))
        note = CachedPass(new_runs).note
        verdicts = {
            prop: replace(verdict, notes=(*verdict.notes, note))
            for prop, verdict in report.verdicts.items()
        }
        return replace(report, verdicts=verdicts)

    def _store(self, stored: StoredPass) -> None:
        key = self._look_up().key
        assert key is not None
        try:
            self._entries.store(self._name, key, ReportValues(self._search).encode(stored))
        except NotConvertible as error:
            self.remove_pass()
            self.why_searched = f"its pass cannot be stored: {error}"

    def _passes(self, report: Report) -> bool:
        results = (result_of(prop, report) for prop in self._search.properties)
        return all(result.status is ResultStatus.PASSED for result in results)

    def _is_cut(self, report: Report, seconds: float) -> bool:
        """Return whether the size of a search that took `seconds` has depended on the machine."""
        if report.stopped not in (*ENDED_BY_ITSELF, "budget") or report.has_hung:
            return True
        # A time limit may have ended a later stage, which the report does not show.
        if seconds >= (self._search.limit("seconds") or inf):
            return True
        notes = [note for verdict in report.verdicts.values() for note in verdict.notes]
        if any(note.detail == CAPPED_RUNS for note in (*notes, *report.notes)):
            return True
        samples = map(budget_sample_of, report.verdicts.values())
        return any(sample is not None and sample.is_capped for sample in samples)
