"""The findings of a long check: each kind of failure once, with its trace, and whether it is new.

One bug usually fails an invariant of a suite in several scenarios, so those share a finding.
Two bugs may fail in the same way, so a run that needs fewer or other faults is another finding.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from happysim.errors import HappysimError, ScheduleError
from happysim.front.discovery.saved_traces import with_loaded_names
from happysim.front.reporting.drawn_findings import DrawnFindings
from happysim.front.reporting.long_summary import ListedFinding, LongSummary
from happysim.front.reporting.replay_text import verdict_of
from happysim.front.reporting.reporter import Reporter, Shown
from happysim.front.reporting.rows import first_line_of
from happysim.front.reporting.trace_commands import Origin, replayed_trace
from happysim.front.saved_runs import SavedRuns
from happysim.runner.series import Finding, Series
from happysim.runner.worker_searches import Search
from happysim.sandbox.watchdog import Watchdog, interruptible
from happysim.spec.failure_kinds import has_place_in_code, kind_of_verdict
from happysim.spec.injected_faults import InjectedFaults
from happysim.spec.property import Property, Sort
from happysim.spec.report import JobOutcome
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken, Holds
from happysim.step.call_limit import is_hang
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace
from happysim.trace.file.storage import read
from happysim.trace.needed_faults import faults_of_trace, needs_other_faults
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed

# The replays of saved traces get this part of the check's time, and at least so many seconds.
_REPLAY_SHARE, _REPLAY_SECONDS_MIN = 0.25, 1.0


class Source(NamedTuple):
    """What a front end knows about a search.

    Attributes:
        group: Equal for the searches of one suite, or else of one scenario.
        repeat: Returns the command that repeats the job of a number.
        expected: The properties whose violations are no findings, as with an `xfail` mark.
        shown: The counterexamples that it has saved itself.
        origin: What a replay of their traces must set up.
    """

    group: Hashable
    repeat: Callable[[int], str]
    expected: Collection[Property] = ()
    shown: Iterable[Shown] = ()
    origin: Origin | None = None


@dataclass(eq=False)
class Entry:
    """A finding in the summary, which stands for its `findings` in one or more searches.

    Attributes:
        group: See `Source`.
        name: That of the property, or of the scenario if there is none.
        scenario: The first scenario in which it occurred.
        command: Repeats the first job in which it occurred. It is empty if there is none.
        faults: Those that its runs need.
        series: That of each of its findings.
        is_known: Whether a trace of its kind and faults, saved before the check, still fails.
        trace: Its shortest trace.
        steps: The length of that.
        reason: The message of its violation.
        is_own: Whether `Findings` has saved that trace, and so may replace it.
    """

    group: Hashable
    name: str
    scenario: str
    command: str
    findings: list[Finding] = field(default_factory=list)
    faults: InjectedFaults = field(default_factory=InjectedFaults)
    series: dict[Finding, Series] = field(default_factory=dict)
    is_known: bool = False
    trace: Path | None = None
    steps: int | None = None
    reason: str = ""
    is_own: bool = False

    @property
    def count(self) -> int:
        """The number of jobs in which it has occurred. An ordinary check counts as one."""
        return len({(series, job) for found, series in self.series.items() for job in found.jobs})

    @property
    def text(self) -> str:
        """The first line of its description. That of a violation is the one that its trace has."""
        first = self.findings[0]
        is_violation = first.outcome is JobOutcome.FOUND
        text = self.reason if is_violation and self.reason else first.text
        return first_line_of(text.strip())

    @property
    def lacks_message(self) -> bool:
        """Whether its property could describe the bug in a message, but has only failed."""
        prop = self.findings[0].prop
        return prop is not None and not (self.text or prop.is_of_liveness)

    @property
    def may_hide_others(self) -> bool:
        """Whether it is known, and nothing but its faults distinguishes it from another bug."""
        is_violation = self.findings[0].outcome is JobOutcome.FOUND
        return self.is_known and is_violation and not has_place_in_code(self.reason)


class _SavedTrace(NamedTuple):
    """A trace whose replay has violated the properties that it `fails`."""

    path: Path
    steps: int
    reason: str
    faults: InjectedFaults
    fails: Collection[Property]


@dataclass
class Findings:
    """Collects the findings of all searches, and lets `reporter` draw and save each kind.

    Attributes:
        knows_saved: Whether the saved traces are replayed first, so that a finding is new or known.
        entries: By group, name and kind. Those of one key differ in their faults.
        gone: The traces from before the check whose bugs are gone.
        replayed: The traces whose result it knows. The front end must replay the others.
        notes: Why the entries may be incomplete.
        drawn: By group. The front end adds the diagrams that it draws itself.
    """

    reporter: Reporter
    knows_saved: bool = True
    entries: dict[Hashable, list[Entry]] = field(default_factory=dict)
    gone: list[Path] = field(default_factory=list)
    replayed: set[Path] = field(default_factory=set)
    notes: list[str] = field(default_factory=list)
    drawn: dict[Hashable, DrawnFindings] = field(default_factory=lambda: defaultdict(DrawnFindings))
    _known: dict[Hashable, list[_SavedTrace]] = field(default_factory=dict)
    # The traces that fail, but not as they were saved.
    _changed: dict[Hashable, list[_SavedTrace]] = field(default_factory=dict)
    # The entry of each finding, and the run by which that was decided.
    _placed: dict[Finding, tuple[Entry, Broken | None]] = field(default_factory=dict)
    _overflowed: set[str] = field(default_factory=set)

    def has_new(self, expected: Collection[Property]) -> bool:
        """Return whether a finding is not known, or a saved trace fails in a way that is not.

        The violations of the `expected` properties do not count.
        """
        changed = (
            t for key, traces in self._changed.items() if key not in self._known for t in traces
        )
        if any(prop not in expected for trace in changed for prop in trace.fails):
            return True
        return any(not entry.is_known for entry in self._all_entries())

    def failing_traces(self, properties: Collection[Property]) -> list[Path]:
        """Return the shortest saved trace of each kind that still violates one of `properties`."""
        paths = []
        for traces in (*self._known.values(), *self._changed.values()):
            failing = [trace for trace in traces if any(prop in properties for prop in trace.fails)]
            paths += [trace.path for trace in failing[:1]]
        return paths

    def _all_entries(self) -> list[Entry]:
        return [entry for entries in self.entries.values() for entry in entries]

    def is_known(self, group: Hashable, prop: Property, kind: str) -> bool:
        """Return whether a saved trace still shows this `kind` of failure of `prop` in `group`."""
        return _key_of(group, prop, kind) in self._known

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
            if not searches or trace.raises_caught_assertions:  # That is only a warning.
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
        key = _key_of(group, failed, kind_of_verdict(verdict))
        faults = InjectedFaults()
        if is_hang(verdict.reason):
            key = group, JobOutcome.HUNG
        elif not replayed.finds_other_failure:
            faults = faults_of_trace(replayed, verdict)
        traces = (self._changed if replayed.finds_other_failure else self._known).setdefault(
            key, []
        )
        traces.append(_SavedTrace(path, len(verdict.schedule), verdict.reason, faults, fails))
        traces.sort(key=lambda saved: saved.steps)

    def take(self, series: Series, source: Source, seconds: float | None) -> None:
        """Add the findings of `series`, and save those without a trace. Shrink for `seconds`."""
        shown = [each for each in source.shown if isinstance(each.verdict, Broken) and each.trace]
        shown = [each for each in shown if not each.is_repeat]  # Each finding has its own trace.
        series.disregard(source.expected)
        for each in shown:
            assert isinstance(each.verdict, Broken)
            series.add_shrunk(each.verdict)
        for finding in series.findings.values():
            entry, run = self._placed.get(finding, (None, None))
            if entry is None or run is not finding.verdict:
                alike = [each for each in shown if _is_of_kind(each, finding)]
                entry = self._place(finding, series, source, alike, seconds)
                self._placed[finding] = entry, finding.verdict
            if finding not in entry.findings:
                entry.findings.append(finding)
            entry.series[finding] = series
        remedy = "check again to see more" if self.knows_saved else "fix some to see the others"
        for name in sorted(series.overflowed - self._overflowed):
            self._overflowed.add(name)
            self.notes.append(f"{name} has more kinds of failure than are listed; {remedy}")

    def _place(
        self,
        finding: Finding,
        series: Series,
        source: Source,
        shown: Sequence[Shown],
        seconds: float | None,
    ) -> Entry:
        """Return the entry for the latest run of `finding`, and save that run if it is the best.

        `shown` are the runs of its kind that the front end has saved.
        """
        key: Hashable = source.group, finding.outcome
        if finding.prop is not None:
            key = _key_of(source.group, finding.prop, finding.kind)
        entry = None
        try:
            faults, shrunk = self._needed_faults(key, finding, shown, seconds)
            entry = self._entry(key, faults, finding, series, source)
            if finding.verdict is None or entry.is_known:
                return entry
            for each in shown:
                if _has_just(each.verdict, entry.faults):
                    self._offer(entry, each, is_own=False)
            best = finding.verdict if shrunk is None else shrunk
            if entry.steps is None or len(best.schedule) < entry.steps:
                if shrunk is None:
                    shrunk = self.reporter.shrunk(finding.verdict, seconds)
                # The trace must have the faults of its entry, because the next check reads them.
                if entry.steps is None or _has_just(shrunk, entry.faults):
                    is_only = len(self.entries[key]) == 1
                    self._show(entry, shrunk, source, is_only)
        except ScheduleError as error:  # The other findings must still be listed.
            assert finding.verdict is not None
            faults = InjectedFaults.of(finding.verdict)
            faults = next(iter(self._faults_within(key, faults)), faults)
            entry = entry or self._entry(key, faults, finding, series, source)
            finding.verdict, step = None, str(error).partition("\n")[0]
            self.notes.append(f"a run of {entry.name} did not replay ({step})")
        return entry

    def _needed_faults(
        self, key: Hashable, finding: Finding, shown: Sequence[Shown], seconds: float | None
    ) -> tuple[InjectedFaults, Broken | None]:
        """Return the faults of the entry for `finding`, and its shrunk run if that was needed.

        A sampled run has needless faults, so only a shrunk one can make another entry.
        """
        verdict = finding.verdict
        if verdict is None or finding.prop is None:
            return InjectedFaults(), None
        faults = InjectedFaults.of(verdict)
        earlier = self._faults_within(key, faults)
        for known in earlier:
            # Programs are too slow to shrink again, and are not replayed without a fault.
            if not faults.kinds_beyond(known) or verdict.of.scenario.tables.has_programs:
                return known, None
        if not faults.total:
            return faults, None
        drawn = [each.verdict for each in shown if each.is_drawn]
        if drawn and key not in self.entries and not finding.jobs - {finding.job}:
            shrunk = drawn[0]  # The front end has shrunk it.
            assert isinstance(shrunk, Broken)
        else:
            shrunk = self.reporter.shrunk(verdict, seconds)
        faults = InjectedFaults.of(shrunk)
        for known in self._faults_within(key, faults):
            if not needs_other_faults(shrunk, known):
                return known, shrunk
        return faults, shrunk

    def _faults_within(self, key: Hashable, faults: InjectedFaults) -> list[InjectedFaults]:
        """Return the faults of each saved trace and entry of `key` that `faults` include."""
        earlier = [saved.faults for saved in self._known.get(key, ())]
        earlier += (entry.faults for entry in self.entries.get(key, ()))
        return [each for each in earlier if faults.includes(each)]

    def _entry(
        self,
        key: Hashable,
        faults: InjectedFaults,
        finding: Finding,
        series: Series,
        source: Source,
    ) -> Entry:
        """Return the entry with `key` and `faults`. If there is none, `finding` begins it."""
        entries = self.entries.setdefault(key, [])
        for entry in entries:
            if entry.faults == faults:
                return entry
        scenario = str(series.search.scenario)
        name = scenario if finding.prop is None else invariant_of(finding.prop.name)
        command = source.repeat(finding.job) if finding.job else ""
        entry = Entry(source.group, name, scenario, command, [finding], faults)
        entries.append(entry)
        saved = next((each for each in self._known.get(key, ()) if each.faults == faults), None)
        if saved is not None:
            entry.is_known = True
            entry.trace, entry.steps, entry.reason = saved.path, saved.steps, saved.reason
        elif key in self._known:
            others = " or ".join(dict.fromkeys(str(each.faults) for each in self._known[key]))
            self.notes.append(f"{name} fails with {faults}, but its saved trace needs {others}")
        return entry

    def _offer(self, entry: Entry, shown: Shown, is_own: bool) -> None:
        """Take the trace of `shown` for `entry`, if it is the first or a shorter one."""
        steps = len(shown.verdict.schedule)
        if entry.steps is not None and entry.steps <= steps:
            return
        if entry.is_own and entry.trace not in (None, shown.trace):
            entry.trace.unlink(missing_ok=True)
        entry.trace, entry.steps, entry.is_own = shown.trace, steps, is_own
        entry.reason = shown.verdict.reason

    def _show(self, entry: Entry, verdict: Broken, source: Source, is_only: bool) -> None:
        """Save the shrunk `verdict`. Draw it, unless `entry` has been drawn before.

        If the entry `is_only` of its kind, any diagram of that kind stands for it.
        """
        drawn = self.drawn[source.group]
        if entry.steps is None and not (is_only and verdict in drawn):
            shown = self.reporter.shown(verdict, origin=source.origin)
            command = [f"find it again: {entry.command}"] if entry.command else []
            self.reporter.write([shown.text, *command])
            drawn.add(verdict, "\n".join([shown.text, *command]))
        else:
            shown = self.reporter.line(verdict, "", source.origin)
        folder = self.reporter.folder
        is_earlier = folder is not None and replayed_trace(verdict, folder) is not None
        self._offer(entry, shown, is_own=not is_earlier)

    def summary(self, seed: int, name_of: Callable[[Hashable], str] = str) -> LongSummary:
        """Return the findings of the check with `seed`. `name_of` gives a group a unique name."""
        entries = self._all_entries()
        findings = [self._listed(entry, name_of(entry.group)) for entry in entries]
        gone = [path.as_posix() for path in self.gone]
        notes = [*self.notes, *(_hiding_note(entry) for entry in entries if entry.may_hide_others)]
        return LongSummary(seed, findings, gone=gone, notes=[*dict.fromkeys(notes)])

    def _listed(self, entry: Entry, group: str) -> ListedFinding:
        first = entry.findings[0]
        return ListedFinding(
            key=repr((group, first.outcome.value, entry.name, first.kind, str(entry.faults))),
            name=entry.name,
            scenario=entry.scenario,
            outcome=first.outcome.value,
            kind=first.kind,
            text=first.text,
            headline=entry.text,
            known=entry.is_known if self.knows_saved else None,
            count=entry.count,
            job=first.job or None,
            command=entry.command or None,
            trace=entry.trace.as_posix() if entry.trace else None,
            steps=entry.steps,
            lacks_message=entry.lacks_message,
        )


def _hiding_note(entry: Entry) -> str:
    return (
        f"{entry.name} cannot distinguish its bugs any further: another one that fails like "
        f"{entry.trace}, with {entry.faults}, counts as known"
    )


def _is_of_kind(shown: Shown, finding: Finding) -> bool:
    assert isinstance(shown.verdict, Broken)
    is_same = finding.verdict is not None and shown.verdict.of.name == finding.verdict.of.name
    return is_same and kind_of_verdict(shown.verdict) == finding.kind


def _has_just(verdict: Broken | Holds, faults: InjectedFaults) -> bool:
    """Return whether the run of `verdict` has `faults`, and no others."""
    own = InjectedFaults.of(verdict)
    return own.includes(faults) and faults.includes(own)


def _key_of(group: Hashable, prop: Property, kind: str) -> Hashable:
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
