"""The failures that a long check knows before it begins, from the replays of saved traces."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from happysim.errors import HappysimError
from happysim.front.discovery.saved_traces import with_loaded_names
from happysim.front.reporting.replay_text import verdict_of
from happysim.front.reporting.rows import first_line_of
from happysim.front.saved_runs import SavedRuns
from happysim.runner.worker_searches import Search
from happysim.sandbox.watchdog import Watchdog, interruptible
from happysim.spec.failure_kinds import kind_of_verdict
from happysim.spec.injected_faults import InjectedFaults
from happysim.spec.property import Property, Sort
from happysim.spec.report import JobOutcome
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken
from happysim.step.call_limit import is_hang
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace
from happysim.trace.file.storage import read
from happysim.trace.needed_faults import faults_of_trace
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed

# The replays get this part of the check's time, and at least so many seconds.
_REPLAY_SHARE = 0.25
_REPLAY_SECONDS_MIN = 1.0


class SavedTrace(NamedTuple):
    """A trace whose replay has violated the properties that it `fails`."""

    path: Path
    steps: int
    reason: str
    faults: InjectedFaults
    fails: Collection[Property]


@dataclass
class KnownFailures:
    """Replays the saved traces of some searches, and keeps what each has shown.

    Attributes:
        traces: By `failure_key`: those that still fail as they were saved, the shortest first.
        gone: The traces whose bugs are gone.
        replayed: The traces whose result it knows. The front end must replay the others.
        notes: Why a failure may be missing.
    """

    traces: dict[Hashable, list[SavedTrace]] = field(default_factory=dict)
    gone: list[Path] = field(default_factory=list)
    replayed: set[Path] = field(default_factory=set)
    notes: list[str] = field(default_factory=list)
    # The traces that fail, but not as they were saved.
    _changed: dict[Hashable, list[SavedTrace]] = field(default_factory=dict)

    def has_other_failure(self, expected: Collection[Property]) -> bool:
        """Return whether a trace fails in an unknown way, for a property that is not `expected`."""
        changed = (
            t for key, traces in self._changed.items() if key not in self.traces for t in traces
        )
        return any(prop not in expected for trace in changed for prop in trace.fails)

    def failing_traces(self, properties: Collection[Property]) -> list[Path]:
        """Return the shortest saved trace of each kind that still violates one of `properties`."""
        paths = []
        for traces in (*self.traces.values(), *self._changed.values()):
            failing = [trace for trace in traces if any(prop in properties for prop in trace.fails)]
            paths += [trace.path for trace in failing[:1]]
        return paths

    def includes(self, group: Hashable, prop: Property, kind: str) -> bool:
        """Return whether a saved trace still shows this `kind` of failure of `prop` in `group`."""
        return failure_key(group, prop, kind) in self.traces

    def replay_saved(
        self,
        saved: SavedRuns,
        searches: Sequence[tuple[Search, Hashable]],
        check_seconds: float,
    ) -> None:
        """Replay the `saved` traces of `searches`, each of which comes with its group.

        They get a part of the `check_seconds`.
        """
        watchdog = Watchdog(max(_REPLAY_SECONDS_MIN, _REPLAY_SHARE * check_seconds), None)
        try:
            with watchdog, interruptible():
                for path in saved.bases:
                    self._replay(path, saved, searches)
        except KeyboardInterrupt:
            if watchdog.ended is None:
                raise
            self.notes.append("the time for the saved traces ran out, so a new finding may be old")

    def _replay(
        self, file: Path, saved: SavedRuns, searches: Sequence[tuple[Search, Hashable]]
    ) -> None:
        is_below = saved.root == Path.cwd() and file.is_relative_to(saved.root)
        path = file.relative_to(saved.root) if is_below else file
        base = saved.bases[file]
        try:
            trace = read(path)
            current = renamed(trace, base)
            loaded = [_as_loaded(current, base, search) for search, _ in searches]
            searches = [pair for pair, own in zip(searches, loaded, strict=True) if own]
            if not searches:
                return
            own = next(filter(None, loaded))
            if own != current or base != saved.root:
                trace = own
            # These searches have no fixtures, so their bugs need none.
            replayed = replay(replace(trace, test=""), saved.root)
        except HappysimError as error:
            self.notes.append(f"{path} was not replayed, so its bug is not known: {error}")
            return
        if trace.test and not replayed.broken:  # It may still fail in its test.
            return
        for search, group in searches:
            if (prop := _property_of(replayed, search)) is not None:
                fails = search.properties if replayed.prop.sort is Sort.NO_RAISE else [prop]
                self._add_saved(path, replayed, fails, group)
                self.replayed.add(file)
                return

    def _add_saved(
        self, path: Path, replayed: Replayed, fails: Sequence[Property], group: Hashable
    ) -> None:
        if replayed.is_gone:
            self.gone.append(path)
        elif not replayed.broken or replayed.finds_other_failure:
            self.notes.append(f"{path}: another failure comes first, and may hide its bug")
        if not replayed.broken:
            return
        verdict = verdict_of(replayed)
        assert isinstance(verdict, Broken)
        if replayed.is_gone:
            self.notes.append(f"{path} now fails in another way: {first_line_of(verdict.reason)}")
        failed = verdict.of if verdict.of.sort is Sort.NO_RAISE else fails[0]
        key = failure_key(group, failed, kind_of_verdict(verdict))
        faults = InjectedFaults()
        if is_hang(verdict.reason):
            key = group, JobOutcome.HUNG
        elif not replayed.finds_other_failure:
            faults = faults_of_trace(replayed, verdict)
        traces = (self._changed if replayed.finds_other_failure else self.traces).setdefault(
            key, []
        )
        traces.append(SavedTrace(path, len(verdict.schedule), verdict.reason, faults, fails))
        traces.sort(key=lambda saved: saved.steps)


def failure_key(group: Hashable, prop: Property, kind: str) -> Hashable:
    """Return the key that the violations of `prop` of this `kind` share within `group`."""
    return group, JobOutcome.FOUND, invariant_of(prop.name), kind


def _as_loaded(trace: Trace, base: Path, search: Search) -> Trace | None:
    """Return `trace` `with_loaded_names`, or None if it does not belong to `search`."""
    home = search.home.__name__ if search.home else ""
    trace = with_loaded_names(trace, base, search.scenario, home)
    is_own = trace.prop.partition(":")[0] == home and trace.scenario == search.scenario.name
    return trace if is_own else None


def _property_of(replayed: Replayed, search: Search) -> Property | None:
    """Return the property of `search` that a trace was `replayed` for, if it has findings."""
    prop, scenario = replayed.prop, search.scenario
    if prop.scenario.function is not scenario.function:
        return None
    if not all(argument in prop.scenario.arguments for argument in scenario.arguments):
        return None
    if prop.sort is Sort.NO_RAISE:
        return prop
    own = (each for each in search.properties if each.function is prop.function)
    return next((e for e in own if not e.must_break and e.sort is not Sort.REACHABLE), None)
