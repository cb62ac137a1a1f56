"""Sampling of random draws that have too many outcomes to enumerate.

Each sample gives these draws other values, and searches all schedules for them. If that is far more
work than the first search was, a sample is one random run instead. Samples are numbered, and their
default count is measured in steps, so the result is the same on every machine.
"""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from dataclasses import replace

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.model.note import NoteKind, info, kind_of, origin, sampled
from happysim.search.checked_search import Progress
from happysim.search.runs.work import BUDGET_PROGRAM_CALL, budget_of_programs
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.uniform import uniform
from happysim.spec.budget import BudgetSample, Decision, Outlook
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario, Turn
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import INTERRUPTED
from happysim.spec.verdict import Broken, Unknown, Verdict, found_after

# Without a budget, sampling ends after this many samples, or after this many steps.
_SAMPLES, _STEPS = 100, 3000
# A sample may visit twice the states of the first search, plus this many.
_SPARE_WORLDS = 64


class Samples:
    """Repeats a search with other values for the random draws that are too large to enumerate.

    `found` has the verdicts on the properties that a sample has violated or reached.
    """

    def __init__(self, scenario: Scenario, properties: Sequence[Property], bounds: Bounds) -> None:
        self.scenario = scenario
        self.properties = properties
        self.bounds = replace(bounds, seconds=None, max_worlds=None, budget=None)
        self.tables = scenario.tables
        self.found: dict[Property, Verdict] = {}
        self.count = self.worlds = self.steps = 0
        self.is_searched = True

    @property
    def is_decided(self) -> bool:
        """True if every property is broken or reached, or a program has raised."""
        raised = any(each.sort is Sort.NO_RAISE for each in self.found)
        asked = [each for each in self.properties if each.sort is not Sort.NO_RAISE]
        return raised or (bool(asked) and all(each in self.found for each in asked))

    def undecided(self) -> list[Property]:
        """Return the properties that no sample has violated or reached."""
        return [prop for prop in self.properties if prop not in self.found]

    def take(self, worlds_max: int, seconds: float | None) -> str | None:
        """Search once more, with new values for the random draws that are too large to enumerate.

        Return the reason why that search stopped early, or None if it did not.
        """
        assert self.tables.programs is not None
        number = self.count + 1
        policy: Policy = Bfs() if self.is_searched else uniform(number, 1, worlds_max)
        bounds = replace(self.bounds, by=policy, max_worlds=worlds_max, seconds=seconds)
        with self.tables.programs.sampling(number):
            report = policy.explore(self.scenario.with_new_tables(), self.properties, bounds, None)
        self.is_searched &= report.stopped != "worlds"
        self.count += report.stopped not in ("seconds", "memory", "interrupt")
        self.worlds, self.steps = self.worlds + report.worlds, self.steps + report.steps
        for prop, verdict in report.verdicts.items():
            if getattr(verdict, "schedule", None) is not None and prop not in self.found:
                if isinstance(verdict, Broken):
                    verdict = replace(verdict, shortest=False)  # noqa: PLW2901
                noted = replace(verdict, notes=(origin("found by sampling random draws"),))
                self.found[prop] = found_after(noted, self.count, Unit.RUNS)
        return report.stopped


def with_samples(report: Report, bounds: Bounds, progress: Progress | None) -> Report:
    """If `report` is `Unknown` only because random draws were too large to enumerate, try more.

    Return the report with the results for those other values. Sampling ends with the limits in
    `bounds`.
    """
    if _has_only_fewer_orders(report):
        return report if bounds.budget else _passing(report)  # Its owner decides what passes.
    if any(prop.sort.is_of_runs for prop in report.verdicts):
        return report  # A liveness search tries only some values, and samples no others.
    if capabilities(bounds.by).samples_draws:
        return report
    is_random = report.stopped == "runs" and capabilities(bounds.by).is_sampling
    undecided = [
        prop
        for prop, verdict in report.verdicts.items()
        if isinstance(verdict, Unknown) and (verdict.is_sampled or is_random)
    ]
    if not undecided or kind_of(_gap_of(report)) is not NoteKind.SAMPLED:
        return report
    began = time.perf_counter() - report.seconds
    samples = Samples(report.scenario, undecided, bounds)
    samples.is_searched = not is_random
    try:
        stopped = _sample(samples, report, bounds, began, progress)
    except KeyboardInterrupt:
        stopped = "interrupt"
    # The watchdog ends a step that overruns the time as an interrupt does.
    if stopped == "interrupt" and time.perf_counter() - began >= (bounds.seconds or math.inf):
        stopped = "seconds"
    count = count_of(samples.count, "random sample")
    reason = sampled(
        f"draws were sampled: {samples.tables.gap}; nothing was found with the least, middle and "
        f"greatest values, or in {count}"
    )
    verdicts = dict(report.verdicts)
    for prop in undecided:
        said = f"{getattr(verdicts[prop], 'reason', '')}; {reason}" if is_random else reason
        unknown = Unknown(prop, reason=INTERRUPTED if stopped == "interrupt" else said)
        verdicts[prop] = samples.found.get(prop, unknown)
    return replace(
        report,
        verdicts=verdicts,
        worlds=report.worlds + samples.worlds,
        steps=report.steps + samples.steps,
        seconds=time.perf_counter() - began,
        complete=False,
        stopped=stopped or report.stopped,
    )


def _has_only_fewer_orders(report: Report) -> bool:
    """Return whether programs have met only some orders, as of a set, and no large draw."""
    if kind_of(_gap_of(report)) is not NoteKind.SAMPLED:
        return False
    programs = report.scenario.tables.programs
    return programs is not None and not programs.has_large_draws


def _passing(report: Report) -> Report:
    """Return `report`, in which a property passes as a sample if all its states were visited."""
    sample = BudgetSample(0, (), may_be_finite=False, is_capped=False)
    note = info("this is a sample, because not all orders were tried", detail=sample)
    verdicts = dict(report.verdicts)
    for prop, verdict in report.verdicts.items():
        is_sought = prop.must_break or prop.sort is Sort.REACHABLE
        if isinstance(verdict, Unknown) and verdict.is_sampled and not is_sought:
            verdicts[prop] = replace(verdict, notes=(*verdict.notes, note))
    return replace(report, verdicts=verdicts)


def _gap_of(report: Report) -> str:
    return report.scenario.tables.gap if "worlds" in vars(report.scenario) else ""


def _sample(
    samples: Samples, first: Report, bounds: Bounds, began: float, progress: Progress | None
) -> str | None:
    """Search with new values of large random draws until a limit in `bounds` is reached.

    `first` is the report of the original search, which started at the time `began`. Return
    "seconds", "memory", "interrupt" or "budget" if that ended the sampling, and otherwise None.
    """
    has_time = bounds.seconds and type(bounds.seconds) is not Turn
    has_budget = has_time or bounds.max_worlds or bounds.samples is not None
    most = bounds.samples if bounds.samples is not None else math.inf if has_budget else _SAMPLES
    steps = math.inf if has_budget else max(_STEPS, first.steps)
    first_work = bounds.budget.work - budget_of_programs(samples.tables) if bounds.budget else 0
    while samples.count < most and samples.steps < steps and not samples.is_decided:
        seconds = bounds.seconds and bounds.seconds - (time.perf_counter() - began)
        worlds = (bounds.max_worlds or math.inf) - first.worlds - samples.worlds
        if seconds is not None and seconds <= 0:
            return "seconds"
        if worlds <= 1:
            break
        if (budget := bounds.budget) is not None:
            work = (
                first_work
                + BUDGET_PROGRAM_CALL * samples.steps
                + budget_of_programs(samples.tables)
            )
            if budget.decide(work, samples.undecided, lambda: Outlook.ENDLESS) is Decision.STOP:
                return "budget"
        stopped = samples.take(int(min(worlds, 2 * first.worlds + _SPARE_WORLDS)), seconds)
        if stopped in ("seconds", "memory", "interrupt"):
            return stopped
        if progress is not None:
            total = first.worlds + samples.worlds, first.steps + samples.steps
            progress(Exploration(*total, first.depth))
    return None
