"""The findings of a long check: each kind of failure once, with its trace, and whether it is new.

One bug usually fails an invariant of a suite in several scenarios, so those share a finding.
Two bugs may fail in the same way, so a run that needs fewer or other faults is another finding.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from happysim.errors import ScheduleError
from happysim.front.known_failures import KnownFailures, failure_key
from happysim.front.reporting.drawn_findings import DrawnFindings
from happysim.front.reporting.long_summary import ListedFinding, LongSummary
from happysim.front.reporting.reporter import Reporter, Shown
from happysim.front.reporting.rows import first_line_of
from happysim.front.reporting.trace_commands import Origin, replayed_trace
from happysim.runner.series import Finding, Series
from happysim.spec.failure_kinds import has_place_in_code, kind_of_verdict
from happysim.spec.injected_faults import InjectedFaults
from happysim.spec.property import Property
from happysim.spec.report import JobOutcome
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken, Holds
from happysim.trace.needed_faults import needs_other_faults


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


@dataclass
class Findings:
    """Collects the findings of all searches, and lets `reporter` draw and save each kind.

    Attributes:
        knows_saved: Whether the saved traces are replayed first, so that a finding is new or known.
        known: What those replays have shown.
        entries: By group, name and kind. Those of one key differ in their faults.
        notes: Why the entries may be incomplete.
        drawn: By group. The front end adds the diagrams that it draws itself.
    """

    reporter: Reporter
    knows_saved: bool = True
    known: KnownFailures = field(default_factory=KnownFailures)
    entries: dict[Hashable, list[Entry]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    drawn: dict[Hashable, DrawnFindings] = field(default_factory=lambda: defaultdict(DrawnFindings))
    # The entry of each finding, and the run by which that was decided.
    _placed: dict[Finding, tuple[Entry, Broken | None]] = field(default_factory=dict)
    _overflowed: set[str] = field(default_factory=set)

    def has_new(self, expected: Collection[Property]) -> bool:
        """Return whether a finding is not known, or a saved trace fails in a way that is not.

        The violations of the `expected` properties do not count.
        """
        if self.known.has_other_failure(expected):
            return True
        return any(not entry.is_known for entry in self._all_entries())

    def _all_entries(self) -> list[Entry]:
        return [entry for entries in self.entries.values() for entry in entries]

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
            key = failure_key(source.group, finding.prop, finding.kind)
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
        earlier = [saved.faults for saved in self.known.traces.get(key, ())]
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
        saved = next(
            (each for each in self.known.traces.get(key, ()) if each.faults == faults), None
        )
        if saved is not None:
            entry.is_known = True
            entry.trace, entry.steps, entry.reason = saved.path, saved.steps, saved.reason
        elif key in self.known.traces:
            needed = (str(each.faults) for each in self.known.traces[key])
            others = " or ".join(dict.fromkeys(needed))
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
        gone = [path.as_posix() for path in self.known.gone]
        notes = [*self.known.notes, *self.notes]
        notes += (_hiding_note(entry) for entry in entries if entry.may_hide_others)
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
