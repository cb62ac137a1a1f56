"""The searches that follow an exception, so that it hides no violation of another property.

The first search ends at the exception. Two more, with the same strategy, get a share of its limits:

- In one, an exception only ends its run, and the search goes on along the runs that avoid it.
- The other is of a copy of the scenario in which a step that raises crashes its node
  (`AfterRaise`). It checks only safety, because a protocol need not be live without that node.

The user is waiting to see the exception. So they also get only a part of the work that found it,
unless they belong to a suite, or to a long check that has reported it already.

Only a run is taken from these searches: a witness, or a counterexample in which
`flaw_past_exception` finds no flaw. Nothing else holds.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import fields, is_dataclass, replace
from math import ceil, inf
from typing import Any, NamedTuple

from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.note import Note, NoteKind
from happysim.model.raised import AfterRaise
from happysim.search.engines import Subject, subject_of
from happysim.search.validation import flaw_past_exception, run_with
from happysim.spec.budget import SECOND, SECONDS, follow_up_budget
from happysim.spec.exception_rule import ExceptionRule
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario, Turn
from happysim.spec.stop_reason import HANDLER_RAISED
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Unknown, Verdict

Search = Callable[[Scenario, Sequence[Property], Bounds], Report]

# The largest part of its limits that an ordinary check spends after an exception.
_SHARE = 0.1
# It also adds at most this part to the wait for the exception.
_WAIT_SHARE = 0.25
# The floors of that rule: nominal CPU seconds, wall-clock seconds, and states or runs of nodes.
# Those of programs are far more costly, so only the minimums below apply to them.
_FLOOR_BUDGET = 0.2
_FLOOR_SECONDS = 2.0
_FLOOR_STATES = 10_000
_FLOOR_RUNS = 100
# Limits are not cut below these, which take little time.
_STATES_MIN = 500
_RUNS_MIN = 10
# The states of a search that has no limit of which to take a part: of nodes, and of programs.
_STATES, _STATES_OF_PROGRAMS = 100_000, 2_000
# The values of `Report.stopped` after which no other search may start.
_FINAL_STOPS = "interrupt", "memory", "worker", "disk", "disk full"


def exception_in(report: Report) -> Broken | None:
    """Return the counterexample to `no_handler_raises` in `report`, if there is one."""
    found = (each for prop, each in report.verdicts.items() if prop.sort is Sort.NO_RAISE)
    return next((each for each in found if isinstance(each, Broken)), None)


def ends_early(bounds: Bounds) -> bool:
    """Return whether a search with `bounds` should leave what follows an exception to others.

    An exhaustive strategy that the user has chosen without any limit goes on to its end.
    """
    can = capabilities(bounds.by)
    has_limit = bounds.max_worlds or bounds.has_time_limit or bounds.budget
    return _can_repeat(bounds.by) and bool(has_limit or can.has_all_searches or can.is_sampling)


def without_proofs(report: Report) -> Report:
    """Return `report`, of a search that ignored an exception, with no verdict that lacks a run."""
    verdicts = {
        prop: each if each.unknown or _has_run(each) else Unknown(prop, reason=HANDLER_RAISED)
        for prop, each in report.verdicts.items()
    }
    return replace(report, verdicts=verdicts)


class _Amounts(NamedTuple):
    """An amount of search in the unit of each limit. A `budget` is in nominal CPU seconds."""

    budget: float
    seconds: float
    states: float
    runs: float


def _allowed_after(report: Report, bounds: Bounds, work: int) -> _Amounts:
    """Return the most that may follow a search with `bounds` that gave `report` for `work`."""
    least = _Amounts(_FLOOR_BUDGET, _FLOOR_SECONDS, _FLOOR_STATES, _FLOOR_RUNS)
    if report.scenario.tables.has_programs:
        least = least._replace(states=0, runs=0)
    if bounds.budget is not None:  # Not every engine takes turns.
        work = max(work, bounds.budget.work)
    spent = _Amounts(work / SECOND, report.seconds, report.worlds, report.runs)
    pairs = zip(least, spent, strict=True)
    return _Amounts(*(max(floor, _WAIT_SHARE * amount) for floor, amount in pairs))


class FurtherSearches:
    """The searches for `properties` after the one with `bounds` that has given `report`.

    That one has reported an exception, or else has skipped one, and has done `work`. `search` makes
    a single search.
    """

    def __init__(
        self,
        report: Report,
        properties: Sequence[Property],
        bounds: Bounds,
        search: Search,
        work: int = 0,
    ) -> None:
        self._report, self._properties, self._bounds = report, properties, bounds
        self._search, self._scenario = search, report.scenario
        self._exception = exception_in(report)
        self._began = time.perf_counter() - report.seconds
        is_whole = self._exception is None or is_of_suite(self._scenario)
        self._share = 1.0 if is_whole else _SHARE
        self._allowed = (
            _Amounts(inf, inf, inf, inf) if is_whole else _allowed_after(report, bounds, work)
        )

    def joined_report(self) -> Report:
        """Make the searches, and return the first report with their findings."""
        # Under a call limit, each further hang would cost that long.
        may_go_on = _can_repeat(self._bounds.by) and self._scenario.call_seconds is None
        if may_go_on and self._open() and self._is_worthwhile:
            self._make_searches()
        return self._report

    @property
    def _is_worthwhile(self) -> bool:
        """Whether the searches may repay their cost.

        With a real server they spend their share on the first runs. That is too much for only
        `no_deadlock`, whose usual purpose is to run the assertions that have just failed.
        """
        programs = self._scenario.tables.programs
        if programs is None or not programs.has_servers or self._share == 1:
            return True
        return not all(prop.is_of_deadlock for prop in self._open())

    def _make_searches(self) -> None:
        can = capabilities(self._bounds.by)
        has_avoided = self._exception is None or self._report.complete
        if can.is_sampling or can.is_simulated or subject_of(self._scenario) is not Subject.NODES:
            # Time or chance may force the exception, and the runs with a crash include the others.
            covered = self._search_with_crashes(self._share)
            if not has_avoided:
                self._search_around([e for e in self._open() if e not in covered], self._share)
            return
        # An untimed node can put the step off forever, so its crash adds little.
        if not has_avoided:
            self._search_around(self._open(), self._share)
        self._search_with_crashes(self._share / 4)

    def _open(self) -> list[Property]:
        """Return the undecided properties. One that must break gains nothing from an exception."""
        asked = (e for e in self._properties if e.sort is not Sort.NO_RAISE and not e.must_break)
        return [prop for prop in asked if self._report[prop].unknown]

    @property
    def _is_over(self) -> bool:
        seconds = self._bounds.seconds
        is_late = seconds is not None and time.perf_counter() - self._began >= seconds
        return is_late or self._report.stopped in _FINAL_STOPS or self._report.has_hung

    def _search_around(self, properties: Sequence[Property], share: float) -> None:
        """Check `properties` on the runs in which nothing raises."""
        if (more := self._further(self._scenario, properties, share)) is None:
            return
        first = self._report
        if not first.is_simulated and more.worlds >= first.worlds:
            # It has visited the same states first.
            sizes = {name: getattr(more, name) for name in ("worlds", "steps", "depth", "complete")}
            first = replace(first, **sizes, stopped=None if more.complete else first.stopped)
        self._join(first, more, {prop: more[prop] for prop in properties})

    def _search_with_crashes(self, share: float) -> list[Property]:
        """Check the invariants with nodes down. Return those for which this search is valid."""
        # A property that raises because a node is down must not end the search for the others.
        changes: dict[str, Any] = {"after_raise": AfterRaise.CRASH, "errors": {}}
        copies = {
            prop: replace(prop, scenario=replace(prop.scenario, **changes), case_of=prop)
            for prop in self._open()
            if _is_of_safety(prop)
        }
        more = self._further(replace(self._scenario, **changes), [*copies.values()], share)
        if more is None:
            return []
        verdicts: dict[Property, Verdict] = {}
        for prop, copy in copies.items():
            verdict = more[copy]
            if not isinstance(verdict, Broken):
                verdicts[prop] = replace(verdict, of=prop)
            elif (confirmed := self._confirmed(verdict)) is not None:
                verdicts[prop] = confirmed
        self._join(self._report, more, verdicts)
        return [*verdicts]

    def _confirmed(self, found: Broken) -> Broken | None:
        """Return the counterexample `found` of the search with crashes, or None if it is none."""
        scenario = found.of.scenario
        if found.reason in (scenario.errors or ()) or flaw_past_exception(found):
            return None
        scenario = replace(scenario, errors=None if self._scenario.errors is None else {})
        plain = run_with(found, AfterRaise.END, found.of)
        if plain is not None and plain.wrong is not None:  # No step of it raises.
            scenario = replace(scenario, after_raise=AfterRaise.END)
        return replace(found, of=replace(found.of, scenario=scenario))

    def _further(
        self, scenario: Scenario, properties: Sequence[Property], share: float
    ) -> Report | None:
        """Search `scenario` with a `share` of the limits, and ignore exceptions, if possible."""
        if not properties or self._is_over:
            return None
        bounds, rule = self._limits(share), ExceptionRule(ignores_all=True)
        try:
            with rule.in_force():
                return without_proofs(self._search(scenario, properties, bounds))
        except HandlerDiffers:
            raise
        except HappysimError as error:
            # The exception must still be reported.
            note = Note(NoteKind.WARNING, f"the search past the exception was given up: {error}")
            self._report = replace(self._report, warnings=(*self._report.warnings, note))
            return None

    def _limits(self, share: float) -> Bounds:
        """Return the bounds of a search that gets a `share` of the limits."""
        bounds, can = self._bounds, capabilities(self._bounds.by)
        most = _Amounts(*(amount * share / self._share for amount in self._allowed))
        states = bounds.max_worlds and _part(bounds.max_worlds, share, _STATES_MIN, most.states)
        budget = bounds.budget and follow_up_budget(min(share * bounds.budget.seconds, most.budget))
        if not (states or budget or bounds.has_time_limit or can.is_sampling or can.is_simulated):
            if can.has_all_searches:
                budget = follow_up_budget(min(share * SECONDS, most.budget))
            else:
                states = _STATES_OF_PROGRAMS if self._scenario.tables.has_programs else _STATES
                states = _part(states, 1, _STATES_MIN, most.states)
        seconds = bounds.seconds
        if seconds is not None:
            left = max(1e-9, seconds - (time.perf_counter() - self._began))
            seconds = (
                min(left, share * seconds, most.seconds) if bounds.has_time_limit else Turn(left)
            )
        limits: dict[str, Any] = {"max_worlds": states, "seconds": seconds, "budget": budget}
        return replace(bounds, by=_smaller(bounds.by, share, most.runs), coverage=False, **limits)

    def _join(self, first: Report, more: Report, verdicts: dict[Property, Verdict]) -> None:
        """Add to `first` the runs among `verdicts`, which are from the search of `more`."""
        joined = dict(first.verdicts)
        for prop, verdict in verdicts.items():
            if _has_run(verdict):
                joined[prop] = verdict
            elif self._exception is not None:
                joined[prop] = Unknown(prop, reason=HANDLER_RAISED, notes=joined[prop].notes)
        is_turn_over = more.stopped == "seconds" and isinstance(self._bounds.seconds, Turn)
        is_stopped = is_turn_over or more.stopped == "interrupt"
        is_of_runs = first.is_simulated or first.stopped == "runs"
        added = ("worlds", "steps", "runs") if is_of_runs else ("runs",)
        counts = {name: getattr(first, name) + getattr(more, name) for name in added}
        self._report = replace(
            first,
            verdicts=joined,
            stopped=more.stopped if is_stopped else first.stopped,
            seconds=first.seconds + more.seconds,
            **counts,
        )


def _has_run(verdict: Verdict) -> bool:
    return getattr(verdict, "schedule", None) is not None


def _is_of_safety(prop: Property) -> bool:
    if recoveries_in(prop):
        return False
    if prop.sort is Sort.MONITOR:
        return not prop.is_of_liveness
    return prop.sort in (Sort.ALWAYS, Sort.STEP_ALWAYS) or prop.sort.is_of_clients


def _can_repeat(policy: Policy) -> bool:
    """Return whether `policy` is one of ours that searches or samples, and keeps no file."""
    can = capabilities(policy)
    is_ours = getattr(policy.explore, "__module__", "").startswith("happysim.")
    has_file = getattr(policy, "checkpoint", None) or getattr(policy, "resume", None)
    has_runs = can.uses_tables or can.is_simulated
    return is_ours and has_runs and is_dataclass(policy) and not (can.has_schedule or has_file)


def _part(limit: int, share: float, least: int, most: float) -> int:
    return max(ceil(min(share * limit, most)), min(int(limit), least))


def _smaller(policy: Any, share: float, most: float) -> Any:
    """Return `policy` with a `share` of its runs, and at `most` so many."""
    changes: dict[str, Any] = {}
    if isinstance(runs := getattr(policy, "runs", None), int):
        changes["runs"] = _part(runs, share, _RUNS_MIN, most)
    if not capabilities(policy).is_simulated:  # Its workers would not know the `ExceptionRule`.
        changes |= {"workers": 1, "executor": None}
    names = {each.name for each in fields(policy)}
    return replace(policy, **{name: changes[name] for name in names & changes.keys()})
