"""`ScenarioSearch`: one search of `happysim check`, for the properties of one scenario."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any, Protocol

from happysim.front.discovery.property_files import import_file
from happysim.front.policy_options import loses_faults, policy_text
from happysim.front.reporting.failure_group import group_key
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.search_listener import SearchListener
from happysim.runner.time_slicing import explore_for, turn_as_job
from happysim.runner.worker_searches import Search, SearchesAhead
from happysim.search.check import preflight
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import INTERRUPTED
from happysim.spec.verdict import Unknown, Verdict

# While enough scenarios wait, one of a suite gets one of so many shares of the time that is left.
_SHARES = 3


class Observer(Protocol):
    """Receives the events of a search, which runs in time slices ("turns").

    A turn searches `scenario_copy`, which records the errors of handlers instead of raising them.
    """

    searches: Sequence[ScenarioSearch]
    ahead: SearchesAhead
    reporter: Reporter

    @property
    def seconds_left(self) -> float:
        """The seconds that are left of the time for the whole command, or infinity."""

    def listener_of(
        self, search: ScenarioSearch, scenario_copy: Scenario, progress: ProgressLog
    ) -> SearchListener:
        """Return the listener for the violations that one time slice of `search` finds.

        `scenario_copy` is the copy of the scenario that this slice searches.
        """

    def on_report(self, search: ScenarioSearch, report: Report, scenario_copy: Scenario) -> None:
        """Handle the `report` with which one time slice of `search` has ended."""

    def on_error(self, search: ScenarioSearch, error: Exception) -> None:
        """Record the `error` that has ended `search`."""


@dataclass(eq=False)
class ScenarioSearch:
    """The search of one scenario. It runs in time slices, which alternate with other searches."""

    observer: Observer
    number: int
    scenario: Scenario
    properties: list[Property]
    path: Path
    budgets: dict[str, Any]
    policy: Policy | None
    report: Report | None = None
    has_failed: bool = False
    is_skipped: bool = False
    _last_report: Report | None = None
    # By `key_of`: the violations of all turns. A turn starts over, and may not get as far.
    _violations: dict[tuple[int, int], tuple[Property, Verdict]] = field(default_factory=dict)

    @property
    def where(self) -> str:
        return f"{self.path}, {self.scenario}"

    @property
    def is_of_suite(self) -> bool:
        return all(each.is_in_suite for each in self.properties)

    @cached_property
    def arguments(self) -> Search:
        """What it searches, and how."""
        options = {
            **self.budgets,
            "seconds": self.budgets["seconds"] or self.scenario.bounds.seconds,
        }
        scenario, home = replace(self.scenario, errors={}), import_file(self.path, Path.cwd())
        return Search(scenario, self.properties, self.policy, options, home)

    @property
    def _suits_workers(self) -> bool:
        is_twofold = loses_faults(self.scenario.bounds.by, self.policy)
        return self.is_of_suite and not (is_twofold or self.budgets["coverage"])

    @property
    def _seconds_left(self) -> float:
        """Its part of the command's time. A suite's samples take no turns, so they leave some."""
        later = sum(each.is_pending for each in self.observer.searches[self.number + 1 :])
        return self.observer.seconds_left / (min(1 + later, _SHARES) if self.is_of_suite else 1)

    @property
    def is_pending(self) -> bool:
        """True if it is not skipped, and has ended neither with a report nor with an error."""
        return self.report is None and not (self.has_failed or self.is_skipped)

    @property
    def group(self) -> Hashable:
        """A key that the searches of one suite, or else of one scenario, share."""
        return group_key(self.properties[0], self.path)

    @property
    def is_interrupted(self) -> bool:
        return self.report is not None and self.report.stopped == "interrupt"

    def key_of(self, prop: Property) -> tuple[int, int]:
        """Return the sort key of `prop` in the output. `no_handler_raises` comes last."""
        place = self.properties.index(prop) if prop in self.properties else len(self.properties)
        return self.number, place

    @property
    def policy_note(self) -> str:
        """A line that names the search strategy if an option has changed it, and else ""."""
        own = self.scenario.bounds.by
        if self.policy is None or self.policy is own or self.is_of_suite:
            return ""
        text = f"{self.scenario}: by={policy_text(self.policy)}"
        if loses_faults(own, self.policy):
            text += f", then {policy_text(own)}, whose faults the first cannot inject"
        return text

    def keep(self, prop: Property, verdict: Verdict) -> None:
        """Keep `verdict` on `prop` if it is a violation, so that no later report lacks it."""
        if verdict.broken:
            self._violations[self.key_of(prop)] = prop, verdict

    def skip(self) -> None:
        """Skip the rest of this search, unless it has ended or has a violation to report."""
        if self.is_pending and not self._violations:
            self.is_skipped = True

    def try_first_steps(self) -> None:
        """End the search with a report or an error if its `preflight` fails."""
        try:
            self.report = preflight(
                replace(self.scenario, errors={}), self.properties, self.budgets
            )
        except KeyboardInterrupt:
            self.observer.reporter.interrupt()
        except Exception as error:
            self.has_failed = True
            self.observer.on_error(self, error)

    def advance(self, seconds: float | None) -> Report | None:
        """Search for `seconds`, or to the end if None.

        Return None if it is skipped, after an error, and after Ctrl-C if nothing is known yet.
        """
        if self.is_skipped:
            return None
        if self.observer.reporter.is_interrupted:
            return self._known_at_interrupt()
        scenario_copy = replace(self.scenario, errors={})
        try:
            with self.observer.reporter.screen.progress(str(self.scenario)) as progress:
                listener = self.observer.listener_of(self, scenario_copy, progress)
                report = self._of_worker(seconds, progress)
                report = report or self._explore(seconds, listener, scenario_copy)
                report = self._last_report = self._with_violations(report)
            self.observer.on_report(self, report, scenario_copy)
        except KeyboardInterrupt:  # Outside the search itself, as while the scenario is built.
            self.observer.reporter.interrupt()
            return self._known_at_interrupt()
        except Exception as error:  # The other scenarios are still checked.
            self.has_failed = True
            self.observer.on_error(self, error)
            return None
        return report

    def _with_violations(self, report: Report) -> Report:
        """Keep the violations of `report`, and return it with those that it has not found again."""
        for prop, verdict in report.verdicts.items():
            self.keep(prop, verdict)
        by_key = {self.key_of(prop): (prop, each) for prop, each in report.verdicts.items()}
        return replace(report, verdicts=dict((by_key | self._violations).values()))

    def _known_at_interrupt(self) -> Report | None:
        if (report := self.observer.ahead.so_far(self)) is not None:
            self._last_report = self._with_violations(report)
        report = self._last_report
        if report is None and self._violations:
            unknown: dict[Property, Verdict] = {
                prop: Unknown(prop, reason=INTERRUPTED) for prop in self.properties
            }
            report = Report(self.scenario, unknown, 0, 0, 0, 0.0, complete=False, stopped="turn")
        if report is None or report.stopped != "turn":
            return report
        return self._with_violations(report).stopped_by("interrupt")

    def _of_worker(self, turn: float | None, progress: ProgressLog) -> Report | None:
        """Return the report of a worker on this turn, or None if it is to be made here."""
        observer = self.observer
        later = [e for e in observer.searches[self.number :] if e.is_pending and e._suits_workers]
        if self not in later:
            return None
        observer.ahead.tick = lambda: progress.update(lambda lasted: f"on a worker, {lasted:.0f} s")
        return observer.ahead.report(
            later, lambda each: turn_as_job(each.arguments, turn, each._seconds_left)
        )

    def _explore(
        self, turn: float | None, progress: SearchListener, scenario_copy: Scenario
    ) -> Report:
        """Search `scenario_copy` for `turn` seconds with the policy that the command line selects.

        If the scenario's own policy injects faults that the selected one cannot, it runs
        afterwards.
        """
        declared = self.scenario.bounds
        options = {**self.arguments.options, "progress": progress}
        options["left"] = self._seconds_left
        report = explore_for(turn, scenario_copy, self.properties, by=self.policy, **options)
        if report.stopped in ("turn", "interrupt") or not loses_faults(declared.by, self.policy):
            return report
        rest = [p for p in self.properties if p.liveness.can_simulate and not _has_run(report[p])]
        if not rest:
            return report
        more = explore_for(turn, scenario_copy, rest, by=declared.by, **options)
        found = {prop: each for prop, each in more.verdicts.items() if _has_run(each)}
        stopped = more.stopped if more.stopped in ("turn", "interrupt") else report.stopped
        return replace(report, verdicts={**report.verdicts, **found}, stopped=stopped)


def _has_run(verdict: Verdict) -> bool:
    """Return whether a verdict comes with a run: a counterexample, or a witness."""
    return getattr(verdict, "schedule", None) is not None
