"""How `happysim check` shows a suite: a line for each invariant, and one for each scenario."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.front.reporting.evidence_text import Sample, merged
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import PropertyResult, ResultStatus, is_clean_sample
from happysim.front.reporting.rows import HANDLER_RAISED, Row
from happysim.front.reporting.state_count import StateCount
from happysim.front.reporting.totals import Outcome
from happysim.front.reporting.verdict_lines import name_width_of, named_lines, note_lines
from happysim.model.note import Note, NoteKind, SampledBeyondBound
from happysim.search.stages.fault_limits import FAULT_LIMIT
from happysim.spec.evidence import Evidence
from happysim.spec.partial_samples import partial_sample_of
from happysim.spec.property import NO_RAISE
from happysim.spec.report import Report
from happysim.spec.suite import invariant_of, left_out_of
from happysim.spec.verdict import Holds

_SAMPLED, _STOPPED = Outcome.SAMPLED.value, "stopped"
# What a member's result can be, from the worst to the best, with its color.
_FAILED, _UNDECIDED, _HOLDS = "Broken", "Unknown", "Holds"
_COLORS = {
    _FAILED: "red",
    HANDLER_RAISED: "yellow",
    _UNDECIDED: "yellow",
    _HOLDS: "green",
    _SAMPLED: "green",
}


class _Explored(NamedTuple):
    """How a scenario was explored, and how far.

    A scenario that is described by its random `runs` has their `steps`, and no `states`.
    """

    how: str
    states: StateCount = StateCount()
    runs: int = 0
    steps: int = 0
    bounds: str = ""

    def __str__(self) -> str:
        states = str(self.states) if self.states else ""
        runs = f"{count_of(self.runs, 'run')}, {count_of(self.steps, 'step')}" if self.runs else ""
        counts = ", ".join(filter(None, (states, runs)))
        return " within ".join([counts, self.bounds]).strip() if self.bounds else counts


@dataclass
class _Suite:
    outcomes: dict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    scenarios: dict[str, _Explored] = field(default_factory=dict)
    left_out: dict[str, str] = field(default_factory=dict)
    # The scenarios in which an exception has failed a member.
    raising: set[str] = field(default_factory=set)
    samples: list[Sample | None] = field(default_factory=list)
    # Those of the members that have no line of their own.
    hints: list[Note] = field(default_factory=list)
    fault_limits: list[Note] = field(default_factory=list)
    has_passed: bool = True

    def by_invariant(self, is_cut: bool) -> list[tuple[str, str, str]]:
        """Return the name, the results and the color of each invariant.

        If `is_cut`, those that are neither violated nor undecided share a row, if there are
        several.
        """
        rows, others = [], {}
        raised = {NO_RAISE: Counter({_FAILED: len(self.raising)})} if self.raising else {}
        for invariant, counts in (raised | self.outcomes).items():
            if is_cut and not (counts[_FAILED] or counts[_UNDECIDED]):
                others[invariant] = counts
            else:
                rows.append((invariant, *_counted(counts)))
        if len(others) == 1:
            invariant, counts = others.popitem()
            rows.append((invariant, *_counted(counts)))
        elif any(counts[HANDLER_RAISED] for counts in others.values()):
            raising = Counter({HANDLER_RAISED: len(self.raising)})
            rows.append((f"{len(others)} more", *_counted(raising)))
        elif others:
            rows.append((f"{len(others)} more", "no violation; -v lists them", "green"))
        for needs in dict.fromkeys(self.left_out.values()):
            first, *more = (name for name, each in self.left_out.items() if each == needs)
            several = "left out", f"{', '.join([first, *more])}; they need {needs}"
            rows.append((*(several if more else (first, f"left out; needs {needs}")), "yellow"))
        return rows

    def brief_evidence(self) -> str:
        """Describe what has happened in the runs of all scenarios, apart from faults."""
        sampled = (sample for sample in self.samples if sample and sample.fields["runs"])
        total = sum(merged(sampled, by_scenario=False).values(), Evidence())
        # A count of 0 says little here, because a run that fails is not inspected.
        names = [name for name, count in total.counts.items() if count and name not in total.faults]
        return str(Evidence(total.runs, {name: total.counts[name] for name in names}))

    def by_kind(self) -> list[tuple[str, str, _Explored]]:
        """Return a row for each method of search: its name, "N scenarios", and its counts."""
        rows = []
        for how in sorted({each.how for each in self.scenarios.values()}):
            alike = [each for each in self.scenarios.values() if each.how == how]
            bounds = "their bounds" if any(each.bounds for each in alike) else ""
            states = sum((each.states for each in alike), StateCount())
            runs = sum(each.runs for each in alike)
            steps = sum(each.steps for each in alike)
            scenarios = count_of(len(alike), "scenario")
            rows.append((how, scenarios, _Explored(how, states, runs, steps, bounds)))
        return rows


class SuiteSummary:
    """Summarizes the properties of suites, with a line for each invariant and each scenario.

    With `is_brief`, scenarios that were explored in the same way share a line. So they do in a
    suite that passed or failed, unless `is_verbose`. In one that failed, the invariants without a
    violation then share a line too.
    """

    def __init__(self, is_brief: bool, is_verbose: bool) -> None:
        self.is_brief, self.is_verbose = is_brief, is_verbose
        self.suites: dict[str, _Suite] = defaultdict(_Suite)

    def add(self, row: Row, result: PropertyResult, report: Report) -> None:
        """Add the `result` of one property of a suite, from the search with this `report`."""
        name = invariant_of(result.prop.name)
        variable, _, invariant = name.rpartition(".")
        suite = self.suites[f"{row.home}::{variable}"]
        outcome = _outcome(result, report)
        suite.outcomes[invariant][outcome] += 1
        suite.has_passed &= row.outcome in (Outcome.PASSED, Outcome.SAMPLED)
        details = (note.detail for note in result.verdict.notes)
        has_runs = result.verdict.unknown or any(isinstance(e, SampledBeyondBound) for e in details)
        suite.samples.append(row.sample if has_runs else None)
        if result.status is ResultStatus.PASSED and not row.has_caveat:
            notes = report.notes_on(result.prop)
            suite.hints += [note for note in notes if note.kind is NoteKind.HINT]
            suite.fault_limits += [note for note in notes if note.detail == FAULT_LIMIT]
        suite.left_out.update(left_out_of(result.prop.scenario))
        scenario = result.prop.name.removeprefix(name).strip("[]") or str(report.scenario)
        if outcome == HANDLER_RAISED:
            suite.raising.add(scenario)
        if row.search_without_time and not self.is_verbose:
            return
        if suite.scenarios.get(scenario, _Explored(_STOPPED)).how == _STOPPED:
            suite.scenarios[scenario] = _explored(result, report)

    def show(self, reporter: Reporter) -> None:
        """Print the summary of each suite through `reporter`."""
        screen = reporter.screen
        for title, suite in self.suites.items():
            has_failed = bool(suite.raising) or any(e[_FAILED] for e in suite.outcomes.values())
            is_cut = has_failed and not self.is_verbose
            invariants = suite.by_invariant(is_cut)
            is_brief = self.is_brief or is_cut or (suite.has_passed and not self.is_verbose)
            each = [(name, explored.how, explored) for name, explored in suite.scenarios.items()]
            scenarios = [
                (f"  {first}", ", ".join(filter(None, (second, str(explored)))), "")
                for first, second, explored in (suite.by_kind() if is_brief else each)
            ]
            lines = [screen.styled(title, "bold")]
            for table in invariants, scenarios:
                width = name_width_of([row[:2] for row in table], screen)
                for name, text, color in table:
                    lines += named_lines(name, text, width, screen, color)
            found = merged(suite.samples, by_scenario=True).items()
            evidence = [(name, str(each)) for (_, name), each in found if str(each)]
            if evidence and not is_brief:
                lines.append("  evidence")
                lines += (
                    e for name, text in evidence for e in screen.wrapped(f"{name}: {text}", 4)
                )
            if is_cut and not self.is_brief and (total := suite.brief_evidence()):
                lines += screen.wrapped(f"evidence: {total}", 2)
            if not is_brief:
                lines += note_lines(suite.fault_limits, screen, is_verbose=False, indent=2)
                lines += note_lines(suite.hints, screen, is_verbose=False, indent=2)
            reporter.write(lines)


def _counted(counts: Counter[str]) -> tuple[str, str]:
    """Return the text and the color for `counts`, the number of scenarios with each result."""
    parts = [f"{word} in {counts[word]}" for word in _COLORS if counts[word]]
    parts[0] += " scenario" if parts[0].endswith(" 1") else " scenarios"
    return "; ".join(parts), next(color for word, color in _COLORS.items() if counts[word])


def _outcome(result: PropertyResult, report: Report) -> str:
    if result.status is ResultStatus.FAILED:
        return HANDLER_RAISED if result.has_only_raised else _FAILED
    if is_clean_sample(result, report):
        return _SAMPLED
    is_decided = result.status is ResultStatus.PASSED and not result.verdict.unknown
    return _HOLDS if is_decided else _UNDECIDED


def _explored(result: PropertyResult, report: Report) -> _Explored:
    verdict = result.verdict
    if isinstance(verdict, Holds) and verdict.schedule is None:
        if verdict.proved:
            return _Explored("proved by z3", bounds=verdict.bounds)
        return _Explored("exhaustive", StateCount.of(report), bounds=verdict.bounds)
    if partial_sample_of(verdict) is not None and (report.runs or report.is_simulated):
        return _Explored(_STOPPED, runs=report.runs, steps=report.steps)
    if report.is_simulated or (report.runs and is_clean_sample(result, report)):
        how = "simulated" if report.is_simulated else "sampled"
        return _Explored(how, runs=report.runs, steps=report.steps)
    how = "sampled" if is_clean_sample(result, report) else _STOPPED
    return _Explored(how, StateCount.of(report))
