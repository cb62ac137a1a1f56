"""Replays the saved traces of a scenario before its search, for the command and for pytest.

A search may miss a bug that an earlier one has found. So a property whose saved run still fails is
not searched, and neither is one whose replay is too slow to show whether it does.

1. The steps of all traces are taken again. That may take as long as the search might.
2. The bug of a trace may only have moved, so the runs near it are searched. That is given up
   early, which only makes the sample smaller.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager
from dataclasses import replace
from math import inf
from pathlib import Path
from typing import NamedTuple

from happysim.errors import HappysimError
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.replay_text import verdict_of
from happysim.front.reporting.trace_commands import ReplayedRun, quoted, replay_note
from happysim.front.saved_runs import SavedRuns
from happysim.model.note import Note, UnfinishedReplay, info
from happysim.runner.time_shares import TimeShares
from happysim.runner.worker_searches import Search
from happysim.sandbox.cap import Cap, CutShort
from happysim.sandbox.watchdog import capped
from happysim.search.search_key.code_files import file_of, is_users
from happysim.spec import gate
from happysim.spec.budget import cap_seconds_of
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.trace.bug_search import Effort
from happysim.trace.file.format import ClassName, Trace
from happysim.trace.file.record import home_of
from happysim.trace.file.rules import leaves_bound
from happysim.trace.file.storage import NOT_SHRUNK, newest_first
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from happysim.trace.shared_search import SharedSearch

# The least CPU seconds for the saved steps of one scenario. A replay compares each state
# with the recorded one, so it can take longer than a search with a short limit.
_STEPS_SECONDS_MIN = 5.0
# The most CPU seconds for the runs near them. With slow handlers, those would take minutes.
_NEARBY_SECONDS = 15.0

Replay = Callable[[Trace, Path, Effort, SharedSearch], Replayed]


class _SavedRun(NamedTuple):
    """The `trace` of `prop` at `path`, with the names that this process uses.

    Unless it `is_current`, the file was edited or has outdated names.
    """

    prop: Property
    trace: Trace
    path: Path
    is_current: bool


class SavedViolations:
    """Replays the traces among `saved` for the properties of a search.

    If `tests` are given, only the traces that name one of them count. `replay` may add a cache.
    The search near a trace is one of the phases of `shares`.
    """

    def __init__(
        self,
        saved: SavedRuns,
        shares: TimeShares,
        tests: Collection[str] = (),
        replay: Replay = replay,
    ) -> None:
        self._shares = shares
        self._saved = saved
        self._tests = tests
        self._replay = replay
        # By property: what the search near its saved runs adds to a verdict that is no proof.
        self._notes: dict[Property, list[Note]] = {}

    def on_saved_steps(
        self, search: Search, seconds_left: float, replayed: Collection[Path] = ()
    ) -> dict[Property, Verdict]:
        """Return the verdicts that the saved steps give on properties of `search`.

        `seconds_left` are those of a long check, which has `replayed` some traces already.
        """
        runs = [run for run in self._runs_of(search) if run.path not in replayed]
        if not runs:
            return {}
        verdicts: dict[Property, Verdict] = {}
        seconds = max(_STEPS_SECONDS_MIN, min(_seconds_of(search), seconds_left))
        for run in self._replay_all(search, runs, Effort.STEPS, capped(Cap(seconds)), verdicts):
            for prop in _concerned(search, run):
                verdicts.setdefault(prop, _unfinished(prop, run.path, seconds))
        return _with_rest_if_raised(verdicts, search)

    def near_saved_runs(
        self, search: Search, decided: Collection[Property]
    ) -> dict[Property, Verdict]:
        """Return the violations near saved runs, of properties of `search` not yet `decided`.

        `with_notes` has the doubts that this meets, and says if it took too long.
        """
        search = replace(search, properties=[e for e in search.properties if e not in decided])
        runs = [
            run for run in self._runs_of(search) if not self._saved.is_left_to_its_test(run.path)
        ]
        verdicts: dict[Property, Verdict] = {}
        share = self._shares.phase(search.scenario, _NEARBY_SECONDS, is_replay=True)
        for run in self._replay_all(search, runs, Effort.NEARBY, share, verdicts):
            text = "the search near its saved runs was stopped for lack of time"
            self._add_notes(search, run, [info(f"{text}; `happysim replay` finishes it")])
        return _with_rest_if_raised(verdicts, search)

    def with_notes(self, report: Report) -> Report:
        """Return `report` with the notes and doubts from the search near its saved runs."""
        notes = [
            note.about(prop.name)
            for prop, verdict in report.verdicts.items()
            for note in self._notes.get(prop, ())
            if not verdict.broken and not is_proof(verdict) and note not in report.notes_on(prop)
        ]
        if not notes:
            return report
        return gate.decided(replace(report, warnings=(*report.warnings, *notes)))

    def _add_notes(self, search: Search, run: _SavedRun, notes: Collection[Note]) -> None:
        for prop in _concerned(search, run):
            self._notes[prop] = [*dict.fromkeys([*self._notes.get(prop, ()), *notes])]

    def _runs_of(self, search: Search) -> Iterator[_SavedRun]:
        """Yield the saved runs of the properties of `search`, the newest of each first."""
        properties = _meant_to_pass(search)
        # `home_of` scans all loaded modules.
        if not properties or not self._saved.may_have(search.scenario, properties):
            return
        for prop in (no_handler_raises(search.scenario), *properties):
            home = home_of(prop)
            traces = self._saved.of_property(home, prop.scenario)
            for path in newest_first(traces):
                trace = traces[path]
                is_of_other = trace.scenario != search.scenario.name
                if is_of_other and not self._tests and prop.sort is not Sort.NO_RAISE:
                    # The scenario may have been renamed. A violation is real in any case.
                    trace = replace(trace, scenario=search.scenario.name)
                is_wanted = not self._tests or trace.test in self._tests
                if is_wanted and trace.scenario == search.scenario.name and _is_of(trace, prop):
                    is_current = not is_of_other and self._saved.traces[path].is_as_saved
                    yield _SavedRun(prop, trace, path, is_current)

    def _replay_all(
        self,
        search: Search,
        runs: list[_SavedRun],
        effort: Effort,
        limit: AbstractContextManager[object],
        verdicts: dict[Property, Verdict],
    ) -> list[_SavedRun]:
        """Add the violations of `runs` to `verdicts`. Return the runs for which time ran out."""
        if not runs:
            return []
        left = runs
        shared = SharedSearch(self._saved.root, [run.path for run in left])
        try:
            with limit:
                while left:
                    verdict = self._violation(search, left[0], effort, shared)
                    if verdict is not None and verdict.of.sort is not Sort.NO_RAISE:
                        verdicts[left[0].prop] = verdict
                    elif verdict is not None and not _has_raised(verdicts):
                        verdicts[verdict.of] = verdict
                    left = [run for run in left[1:] if not _is_decided(run.prop, verdicts)]
        except CutShort:
            return left
        return []

    def _violation(
        self, search: Search, run: _SavedRun, effort: Effort, shared: SharedSearch
    ) -> Broken | None:
        """Return the counterexample that a replay of `run` finds, or None."""
        try:
            # The fixtures of the running test are those of the property.
            bound = replace(run.trace, bound=run.prop)
            replayed = self._replay(bound, self._saved.root, effort, shared)
        except HappysimError:
            return None  # The trace is stale, and the search that follows does not need it.
        if effort is Effort.NEARBY:
            self._add_notes(search, run, replayed.doubts)
        # In a list, the trace may be of the item that had the place of the property.
        failed = replayed.prop
        is_own = failed.function is run.prop.function or failed.sort is Sort.NO_RAISE
        if not replayed.broken or not (is_own or failed.name == run.trace.prop.partition(":")[2]):
            return None
        verdict = verdict_of(replayed)
        assert isinstance(verdict, Broken)
        notes = [info(f"found near the saved run in {short_path(run.path)}")]
        if effort is Effort.STEPS:
            notes = [replay_note(run.path, _as_saved(run, replayed))]
        depth_max = search.limit("max_depth")
        is_too_long = depth_max is not None and len(verdict.schedule) > depth_max
        if is_too_long or leaves_bound(replayed.run, failed):
            notes.append(info("this run goes beyond the bounds of the search"))
        return replace(verdict, notes=(*verdict.notes, *notes))


def is_proof(verdict: Verdict) -> bool:
    """Return whether `verdict` covers all runs, and so also those near a saved one."""
    return isinstance(verdict, Holds) and verdict.exhaustive and not verdict.bounds


def _as_saved(run: _SavedRun, replayed: Replayed) -> ReplayedRun | None:
    """Describe `replayed` if the trace of `run` has just its steps and its failure."""
    schedule = replayed.run.schedule
    has_same_steps = not replayed.missing and len(schedule) == len(run.trace.steps)
    if not has_same_steps or replayed.searched.found is not None or replayed.finds_other_failure:
        return None
    if run.trace.found == NOT_SHRUNK or not run.is_current:
        return None
    # With the same code, the states differ in each process, and a new trace would be no better.
    if replayed.drift and _is_older_than_code(run.path):
        return None
    return ReplayedRun(run.path, replayed.prop.name, schedule)


def _is_older_than_code(path: Path) -> bool:
    """Return whether a loaded module of the user was edited after the file at `path`."""
    modules = [Path(file_of(name)) for name in list(sys.modules) if is_users(name)]
    files = filter(Path.is_file, modules)  # A module may be inside a zip file.
    return newest_first([path, *files])[:1] != [path]


def _meant_to_pass(search: Search) -> list[Property]:
    """Return the properties of `search` that a saved run can fail."""
    return [
        prop
        for prop in search.properties
        if not prop.must_break and prop.sort is not Sort.REACHABLE
    ]


def _concerned(search: Search, run: _SavedRun) -> list[Property]:
    """Return the properties of `search` that fail if `run` does."""
    return _meant_to_pass(search) if run.prop.sort is Sort.NO_RAISE else [run.prop]


def _seconds_of(search: Search) -> float:
    """Return the limit on the time of `search`: the user's, or the cap of its budget."""
    if seconds := search.limit("seconds"):
        return float(seconds)
    if search.budget is None:
        return inf
    return cap_seconds_of(search.budget)


def _has_raised(verdicts: dict[Property, Verdict]) -> bool:
    return any(prop.sort is Sort.NO_RAISE for prop in verdicts)


def _with_rest_if_raised(
    verdicts: dict[Property, Verdict], search: Search
) -> dict[Property, Verdict]:
    """Add the other properties of `search` to `verdicts` if a handler raises, which fails them."""
    rest = _meant_to_pass(search) if _has_raised(verdicts) else []
    unknown = {prop: Unknown(prop, reason="a handler raises in a saved run") for prop in rest}
    return unknown | verdicts


def _is_decided(prop: Property, verdicts: dict[Property, Verdict]) -> bool:
    return _has_raised(verdicts) if prop.sort is Sort.NO_RAISE else prop in verdicts


def _unfinished(prop: Property, path: Path, seconds: float) -> Unknown:
    """Return the verdict on `prop` if the replay of its trace at `path` was stopped."""
    reason = (
        f"its saved run may still fail: the replay was stopped after {seconds:.0f} s; "
        f"finish it with `{_replay_command(path)}`, and delete the trace if it passes"
    )
    notes = (
        info("it was not searched"),
        info(reason, detail=UnfinishedReplay()),
    )
    return Unknown(prop, reason=reason, notes=notes)


def _replay_command(path: Path) -> str:
    return quoted(["happysim", "replay", short_path(path)])


def _is_of(trace: Trace, prop: Property) -> bool:
    """Return True if `trace` has the arguments of `prop`. A simulation may add drawn arguments."""
    wanted = tuple((key, _as_named(value)) for key, value in prop.scenario.own_arguments)
    given = trace.arguments
    if len(wanted) < len(prop.scenario.arguments) and not trace.test:
        return False  # It would be replayed without the arguments that the test supplies.
    return all(each in given for each in wanted) if trace.loose else wanted == given


def _as_named(argument: object) -> object:
    """Return the scenario's `argument` as a trace holds it."""
    if isinstance(argument, type):
        return ClassName(argument.__module__, argument.__qualname__)
    return argument
