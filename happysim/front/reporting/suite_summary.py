"""How `happysim check` shows a suite: a line for each invariant, and one for each scenario."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import PropertyResult, ResultStatus, is_clean_sample
from happysim.front.reporting.rows import Row
from happysim.front.reporting.totals import Outcome
from happysim.front.reporting.verdict_lines import name_width_of, named_lines
from happysim.spec.partial_samples import partial_sample_of
from happysim.spec.report import Report
from happysim.spec.suite import invariant_of, left_out_of
from happysim.spec.verdict import Holds

_SAMPLED, _STOPPED = Outcome.SAMPLED.value, "stopped"
# What a member's result can be, from the worst to the best, with its color.
_FAILED, _UNDECIDED, _HOLDS = "Broken", "Unknown", "Holds"
_COLORS = {_FAILED: "red", _UNDECIDED: "yellow", _HOLDS: "green", _SAMPLED: "green"}


class _Explored(NamedTuple):
    """How a scenario was explored, and how far.

    `visited` counts the states, or the steps if there were random `runs`.
    """

    how: str
    visited: int = 0
    runs: int = 0
    bounds: str = ""

    def __str__(self) -> str:
        states = f"{self.visited:,} states" if self.visited else ""
        counts = f"{self.runs:,} runs, {self.visited:,} steps" if self.runs else states
        return " within ".join([counts, self.bounds]).strip() if self.bounds else counts


@dataclass
class _Suite:
    outcomes: dict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    scenarios: dict[str, _Explored] = field(default_factory=dict)
    left_out: dict[str, str] = field(default_factory=dict)

    def by_kind(self) -> list[tuple[str, str, _Explored]]:
        """Return a row for each method of search: its name, "N scenarios", and its counts."""
        rows = []
        for how in sorted({each.how for each in self.scenarios.values()}):
            alike = [each for each in self.scenarios.values() if each.how == how]
            bounds = "their bounds" if any(each.bounds for each in alike) else ""
            visited, runs = sum(e.visited for e in alike), sum(e.runs for e in alike)
            scenarios = f"{len(alike)} scenario{'s' * (len(alike) != 1)}"
            rows.append((how, scenarios, _Explored(how, visited, runs, bounds)))
        return rows


class SuiteSummary:
    """Summarizes the properties of suites, with a line for each invariant and each scenario.

    With `is_brief`, scenarios that were explored in the same way share a line. So they do in a
    suite that failed, unless `is_verbose`; the invariants without a violation then share one too.
    """

    def __init__(self, is_brief: bool, is_verbose: bool) -> None:
        self.is_brief, self.is_verbose = is_brief, is_verbose
        self.suites: dict[str, _Suite] = defaultdict(_Suite)

    def add(self, row: Row, result: PropertyResult, report: Report) -> None:
        """Add the `result` of one property of a suite, from the search with this `report`."""
        name = invariant_of(result.prop.name)
        variable, _, invariant = name.rpartition(".")
        suite = self.suites[f"{row.home}::{variable}"]
        suite.outcomes[invariant][_outcome(result, report)] += 1
        suite.left_out.update(left_out_of(result.prop.scenario))
        scenario = result.prop.name.removeprefix(name).strip("[]") or str(report.scenario)
        if suite.scenarios.get(scenario, _Explored(_STOPPED)).how == _STOPPED:
            suite.scenarios[scenario] = _explored(result, report)

    def show(self, reporter: Reporter) -> None:
        """Print the summary of each suite through `reporter`."""
        screen = reporter.screen
        for title, suite in self.suites.items():
            is_cut = not self.is_verbose and any(e[_FAILED] for e in suite.outcomes.values())
            invariants = []
            for invariant, counts in suite.outcomes.items():
                if is_cut and not (counts[_FAILED] or counts[_UNDECIDED]):
                    continue
                parts = [f"{word} in {counts[word]}" for word in _COLORS if counts[word]]
                parts[0] += " scenario" + "s" * (not parts[0].endswith(" 1"))
                color = next(color for word, color in _COLORS.items() if counts[word])
                invariants.append((invariant, "; ".join(parts), color))
            if others := len(suite.outcomes) - len(invariants):
                invariants.append((f"{others} more", "no violation; -v lists them", "green"))
            for invariant, needs in suite.left_out.items():
                invariants.append((invariant, f"left out; needs {needs}", "yellow"))
            is_brief = self.is_brief or is_cut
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
            reporter.write(lines)


def _outcome(result: PropertyResult, report: Report) -> str:
    if result.status is ResultStatus.FAILED:
        return _FAILED
    if is_clean_sample(result, report):
        return _SAMPLED
    is_decided = result.status is ResultStatus.PASSED and not result.verdict.unknown
    return _HOLDS if is_decided else _UNDECIDED


def _explored(result: PropertyResult, report: Report) -> _Explored:
    verdict = result.verdict
    if isinstance(verdict, Holds) and verdict.schedule is None:
        if verdict.proved:
            return _Explored("proved by z3", bounds=verdict.bounds)
        return _Explored("exhaustive", report.worlds, bounds=verdict.bounds)
    if partial_sample_of(verdict) is not None and (report.runs or report.is_simulated):
        return _Explored(_STOPPED, report.steps, report.runs)
    if report.is_simulated or (report.runs and is_clean_sample(result, report)):
        how = "simulated" if report.is_simulated else "sampled"
        return _Explored(how, report.steps, report.runs)
    return _Explored("sampled" if is_clean_sample(result, report) else _STOPPED, report.worlds)
