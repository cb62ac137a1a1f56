"""The doubts on the clients' history after a search: calls that it lacks, or does not check.

A complete search has computed each step in this process, and a simulation reports on each of its
runs. The steps of any other sample depend on its workers, so a probe with new nodes stands for it.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from happysim.model.note import Note
from happysim.model.waiting.methods import methods_named
from happysim.search.stages.follow_up_limits import unfinished
from happysim.search.stages.probes import ProbeFailed, can_probe, probed
from happysim.search.stages.watched import EndedSearch
from happysim.search.vacuity.sources import is_users
from happysim.search.vacuity.unread_keys import may_have_unread_keys, unread_key_doubts
from happysim.spec.history_readers import HistoryReader
from happysim.spec.missed_calls import logging_simulation, missed_calls
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.suite import is_of_suite
from happysim.spec.unchecked_calls import (
    declared_exceptions,
    may_raise_key_errors,
    unclear_key_errors,
)
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


def doubts_on_history(
    readers: Sequence[HistoryReader], report: Report, search: EndedSearch, may_probe: bool
) -> list[Note]:
    """Return the doubts of the `readers` among the properties of `search`.

    If it `may_probe`, this may make a few runs, and raise `KeyboardInterrupt`.
    """
    tables = search.starts[0].tables
    broken = {prop.name for prop in search.properties if report[prop].broken}
    passing = [reader for reader in readers if reader.name not in broken]
    notes = list(declared_exceptions(passing, tables))
    if not report.complete and may_probe and can_probe(report, search.bounds):
        notes += _unread_keys_of_sample(report, search)
    if report.is_simulated:
        return notes
    if report.complete:
        proved = [prop for prop in search.properties if report[prop].holds and not prop.must_break]
        notes += unread_key_doubts(proved, tables.histories.calls())
    needs_probe = may_probe and bool(passing) and not report.complete
    if needs_probe and can_probe(report, search.bounds) and _may_have_doubts(readers, tables):
        try:
            return notes + _probed(readers, report, search)
        except ProbeFailed as error:  # The steps of this process are then the best evidence.
            note = unfinished("the search for calls that the history lacks", error)
            notes += [note.about(reader.name) for reader in passing]
    if may_raise_key_errors(passing, tables):
        notes += sorted(unclear_key_errors(passing, tables.histories.calls()))
    # A write that a history lacks can also break it.
    return notes + missed_calls(readers, tables)


def _unread_keys_of_sample(report: Report, search: EndedSearch) -> list[Note]:
    """Return the doubts of `unread_key_doubts` that neither the sample nor a probe refutes."""
    passing = [prop for prop in search.properties if not (report[prop].broken or prop.must_break)]
    seen = search.starts[0].tables.histories.calls()
    if is_of_suite(report.scenario) or not may_have_unread_keys(passing, seen):
        return []

    def look_at_calls(world: World) -> bool:
        calls = world.history.calls
        seen.extend(calls)
        return may_have_unread_keys(passing, calls)  # False ends the probe.

    probe = Property(Sort.LINEARIZABLE, replace(report.scenario), look_at_calls, passing[0].name)
    with suppress(ProbeFailed):  # The calls so far are then the best evidence.
        probed(probe, report, search.bounds)
    return list(unread_key_doubts(passing, seen))


def _may_have_doubts(readers: Sequence[HistoryReader], tables: Tables) -> bool:
    versions = (version for node in tables.nodes for version in node.versions)
    kinds = {version.kind for version in versions}
    return any(map(_acts_unasked, kinds)) or may_raise_key_errors(readers, tables)


def _acts_unasked(kind: Any) -> bool:
    """Return whether the user's code in the node class `kind` may run without a message."""
    handlers = kind.happysim_handlers
    names = {"on_start", *handlers.actions, *handlers.timers.values()}
    return any(map(is_users, methods_named(kind, names)))


def _probed(readers: Sequence[HistoryReader], report: Report, search: EndedSearch) -> list[Note]:
    scenario = replace(report.scenario)  # It builds its nodes again.
    has_key_errors = may_raise_key_errors(readers, report.scenario.tables)
    key_errors: list[Note] = []

    def look_at_calls(world: World) -> bool:
        calls = world.history.calls
        if has_key_errors:
            key_errors.extend(unclear_key_errors(readers, calls))
        return True

    probe = Property(Sort.LINEARIZABLE, scenario, look_at_calls, readers[0].name)
    with logging_simulation(scenario.tables):  # Under a timing, some runs are simulated.
        probed(probe, report, search.bounds)
        return sorted(key_errors) + missed_calls(readers, scenario.tables)
