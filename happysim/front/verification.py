"""The parts of `verify` that need no pytest: its properties, its result, and a check without it."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from math import inf
from pathlib import Path
from typing import Any, NamedTuple

from happysim.front.discovery.source_files import TRACE_FOLDER
from happysim.front.policy_options import PolicyOptions, group_by_policy
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.failure_group import Failure, FailureGroup
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.property_locations import place_of
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import (
    ResultStatus,
    error_behind,
    raised_in,
    result_of,
    with_approximations,
)
from happysim.front.reporting.rows import row_of
from happysim.front.reporting.screen import Screen, is_unicode
from happysim.front.reporting.state_growth import proved_bound_in
from happysim.front.reporting.verdict_lines import verdict_lines
from happysim.front.saved_runs import SavedRuns
from happysim.front.saved_violations import SavedViolations
from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.runner import Runner
from happysim.runner.time_shares import TimeShares
from happysim.runner.worker_searches import Search
from happysim.search.vacuity.required import with_inconclusive
from happysim.spec.budget import budget_sample_of
from happysim.spec.property import Property, check_property
from happysim.spec.report import Report
from happysim.spec.stop_reason import stop_in
from happysim.spec.suite import Suite
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict

# The most failures of a suite that one message has.
_FAILURES_MAX = 7


class Verified(NamedTuple):
    """The `verdicts` of a call's properties, and the message of its `failure` or ""."""

    verdicts: list[Verdict]
    failure: str = ""


class _WithSavedRuns(Observer):
    """Replays the saved traces of `properties` before their searches."""

    def __init__(self, properties: list[Property]) -> None:
        modules = (sys.modules.get(prop.module) for prop in properties)
        files = filter(None, (getattr(module, "__file__", None) for module in modules))
        self._saved = SavedViolations(SavedRuns(Path.cwd(), None, map(Path, files)), TimeShares())

    def known_verdicts(self, queued: QueuedSearch) -> dict[Property, Verdict]:
        """Return the verdicts of the saved traces; see `Observer`."""
        known = self._saved.on_saved_steps(queued.search, inf)
        return known | self._saved.near_saved_runs(queued.search, known)

    def on_end(self, queued: QueuedSearch) -> None:
        """Add the doubts that the replays have met; see `Observer`."""
        if queued.report is not None:
            queued.report = self._saved.with_notes(queued.report)


def members_of(subject: object) -> list[Property]:
    """Return a copy of the property `subject`, or of each member of that suite."""
    if isinstance(subject, Suite):
        return [
            replace(each, name=f"{subject.name}.{each.name}", case_of=each, is_in_suite=True)
            for each in map(check_property, subject)
        ]
    prop = check_property(subject)
    return [replace(prop, case_of=prop)]


def verdict_with_notes(prop: Property, report: Report) -> Verdict:
    """Return the verdict on `prop`, with the notes of its `report` that concern it."""
    verdict = report[prop]
    if isinstance(verdict, Unknown):
        verdict = _with_offer(verdict, report)
    return replace(verdict, notes=(*verdict.notes, *report.notes_on(prop)))


def _with_offer(verdict: Unknown, report: Report) -> Unknown:
    """Return the sample `verdict` with the bound that gives a proof as its advice, if one does."""
    sample = budget_sample_of(verdict)
    stop = stop_in(verdict.reason)
    if not (stop and sample and sample.missing_proof):
        return verdict
    if not (offer := proved_bound_in(report)):
        return verdict
    advice = f"; {sample.missing_proof.line(offer=offer)}"
    return replace(verdict, reason=replace(stop, advice=advice).reason)


def weakest(verdicts: Sequence[Verdict]) -> Verdict:
    """Return that one of the passing `verdicts` which shows least."""

    def weakness(verdict: Verdict) -> tuple[bool, bool, bool]:
        return verdict.unknown, isinstance(verdict, Holds) and not verdict.exhaustive, verdict.holds

    return max(verdicts, key=weakness)


def joined(failures: Sequence[str]) -> str:
    """Return one message for the texts `failures`. The longest, which has a diagram, is first."""
    texts = sorted(failures, key=lambda text: -text.count("\n"))
    if len(texts) > _FAILURES_MAX:
        texts[_FAILURES_MAX:] = [f"and {len(texts) - _FAILURES_MAX} more"]
    return "\n".join(texts)


def verify_alone(properties: list[Property], options: Mapping[str, Any]) -> Verified:
    """Check `properties` outside pytest. `options` are the keywords of `verify`."""
    write = partial(print, file=sys.stderr)
    is_ascii = not is_unicode(getattr(sys.stderr, "encoding", None))
    screen = Screen(write, partial(ProgressLog, write=write), is_ascii=is_ascii)
    reporter = Reporter(screen, Path(TRACE_FOLDER))
    observer = _WithSavedRuns(properties)
    observer.time_shares = reporter.limits.shares
    reports = _reports_on(properties, options, observer)
    violations: dict[int, Failure] = {}
    rows = []
    for prop, report in reports.items():
        result = result_of(prop, report)
        found, place = result.verdict, place_of(prop)
        if result.status is ResultStatus.PASSED:
            continue
        seconds = options.get("seconds") or prop.scenario.bounds.seconds
        if (raised := raised_in(report)) is not None and raised is not found:
            violations.setdefault(id(raised), Failure(raised, "", seconds))
        if isinstance(found, Broken) and found.schedule is not None:
            failure = Failure(with_approximations(found, report), place, seconds)
            violations.setdefault(id(found), failure)
        else:
            rows.append(row_of(str(report.scenario), result, report, place))
    texts = []
    group = FailureGroup(reporter, properties[0].is_in_suite, len(properties))
    for key, shown in group.shown(violations):
        if shown.is_repeat:
            continue
        error = error_behind(violations[key].verdict)
        texts.append(shown.text_and_command + (f"\n{error_as_text(error)}" if error else ""))
    if reporter.limits.is_interrupted:
        write(joined(texts))
        raise KeyboardInterrupt
    texts += ["\n".join(verdict_lines([row], screen, False)) for row in rows]
    for failure in violations.values():
        if error := error_behind(failure.verdict):
            raise type(error)(joined(texts))
    return Verified([verdict_with_notes(*each) for each in reports.items()], joined(texts))


def _reports_on(
    properties: list[Property], options: Mapping[str, Any], observer: Observer
) -> dict[Property, Report]:
    limits = dict(options)
    by = limits.pop("by", None)
    budget = PolicyOptions(None, {}, budget=limits.pop("budget", None)).default_budget
    queue = []
    for scenario, group, policy in group_by_policy(properties, lambda own: by or own):
        recording, home = scenario.collecting_errors(), sys.modules.get(group[0].module)
        queue.append(QueuedSearch(Search(recording, group, policy, limits, home, budget=budget)))
    with closing(Runner(observer)) as runner:
        runner.run(queue)
    if runner.is_interrupted:
        raise KeyboardInterrupt
    reports = with_inconclusive([each.report for each in queue if each.report is not None])
    searched = zip(queue, reports, strict=True)
    return {prop: report for queued, report in searched for prop in queued.properties}
