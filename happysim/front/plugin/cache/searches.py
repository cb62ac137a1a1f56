"""`CachedSearch`: takes the report of one search from the cache, or stores it there.

A cached sample gets a top-up with the next seed. If that fails, its seed takes the place of the
pass. Later sessions repeat it after their full search, which may miss the bug as it did before.
A cached proof gets one too. If that fails, the key has missed a change, and the search is repeated.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from math import inf
from typing import NamedTuple

from happysim.front.plugin.cache.entries import UNREADABLE, Entries, Lookup, why_not_stored
from happysim.front.plugin.cache.guarded_key import guarded_key
from happysim.front.plugin.cache.json_values import NotConvertible
from happysim.front.plugin.cache.key_sharing import share_key
from happysim.front.plugin.cache.stored_reports import ReportValues
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.runner.top_up import (
    StaleProof,
    recheck_proofs,
    takes_top_up,
    top_up_seconds,
    topped_up,
    with_whole_job,
)
from happysim.runner.worker_searches import ENDED_BY_ITSELF, Search
from happysim.sandbox.outside_reads import ReadObserver
from happysim.search.search_key import CannotKey, SearchKey
from happysim.spec.cached_pass import CachedPass
from happysim.spec.report import Report

# The search of so few states takes hardly longer than its setup.
_SMALL_STATES = 1000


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
        self._is_unobserved = False

    def has_pass(self) -> bool:
        """Return whether the cache has a pass of the code as it is now."""
        return self._look_up().result is not None

    def drop_key(self) -> None:
        """Take the key again at its next use, because other fixtures may be in force by then."""
        self._lookup = None

    def remove_pass(self) -> None:
        """Remove the stored pass, because a test of this search has failed."""
        self._entries.remove_pass(self._name)

    def observer_for_worker(self, is_forked: bool) -> ReadObserver | None:
        """Return the observer for a worker that makes this search, or None if it can have none."""
        key = self._look_up().key
        if key is None or not is_forked:
            self._is_unobserved = True
            return None
        return self._entries.observer(self._search.scenario, key)

    def report(self, take_turn: Callable[[], Report]) -> Report:
        """Return the cached report, or else that of `take_turn`."""
        if self._lookup is not None and not self.has_pass():
            self.drop_key()  # Since then, other searches may have memoized a read.
        lookup = self._look_up()
        self.why_searched = lookup.why_missing
        if lookup.key is None:
            return take_turn()
        reads = self._entries.observer(self._search.scenario, lookup.key)
        if lookup.result is not None:
            if (cached := reads.run(self._cached_report, lookup.result, reads)) is not None:
                if len(self._search.properties) == 1:
                    share_key(self._search.properties[0], lookup.key)
                return cached
            self.remove_pass()
            self._lookup = lookup._replace(result=None)
        began = time.perf_counter()
        report = reads.run(take_turn)
        if report.stopped == "turn" or not self._passes(report):
            return report
        is_cut = self._is_cut(report, time.perf_counter() - began)
        seconds = top_up_seconds(self._search, report)
        if lookup.failing_seed is not None and takes_top_up(self._search, report):
            report = reads.run(with_whole_job, self._search, report, lookup.failing_seed)
        if reads.first or self._is_unobserved:
            self.why_searched = why_not_stored(reads.first or "its worker was not observed")
        elif is_cut:
            self.why_searched += "; not stored, because a limit on time or memory has cut it"
        elif self._passes(report):
            self._save(self._entries.store, StoredPass(report, seconds, lookup.failing_seed or 0))
        return report

    def _cached_report(self, result: object, reads: ReadObserver) -> Report | None:
        """Return the report in an entry's `result`, or None if the search must be repeated."""
        try:
            report = self._reuse(ReportValues(self._search).decode(result))
        except NotConvertible:
            self.why_searched = UNREADABLE
            return None
        except StaleProof:
            self.why_searched = "new runs contradict its stored proof"
            return None
        if reads.first and self._passes(report):
            self.why_searched = why_not_stored(reads.first)
            return None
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
        seed = stored.seed + 1
        if takes_top_up(self._search, report):
            try:
                report = topped_up(self._search, report, seed, stored.seconds)
            except Exception:
                self._entries.store_failing_seed(self._name, seed)
                raise
            if not self._passes(report):
                self._entries.store_failing_seed(self._name, seed)
                return report
            new_runs += report.runs - stored.report.runs
            self._save(self._entries.update, StoredPass(report, stored.seconds, seed, new_runs))
        elif report.worlds > _SMALL_STATES or self._entries.is_due_for_recheck(self._name):
            recheck_proofs(self._search, report, seed)
            self._save(self._entries.update, stored._replace(seed=seed))
        note = CachedPass(new_runs).note
        verdicts = {
            prop: replace(verdict, notes=(*verdict.notes, note))
            for prop, verdict in report.verdicts.items()
        }
        return replace(report, verdicts=verdicts)

    def _save(self, write: Callable[[str, SearchKey, object], None], stored: StoredPass) -> None:
        key = self._look_up().key
        assert key is not None
        try:
            write(self._name, key, ReportValues(self._search).encode(stored))
        except (CannotKey, NotConvertible) as error:
            self.remove_pass()
            self.why_searched = why_not_stored(error)

    def _passes(self, report: Report) -> bool:
        results = (result_of(prop, report) for prop in self._search.properties)
        return all(result.status is ResultStatus.PASSED for result in results)

    def _is_cut(self, report: Report, seconds: float) -> bool:
        """Return whether a limit other than its budget has cut a search that took `seconds`."""
        if report.stopped not in (*ENDED_BY_ITSELF, "budget") or report.has_hung:
            return True
        # A time limit may have ended a later stage, which the report does not show.
        return seconds >= (self._search.limit("seconds") or inf)
