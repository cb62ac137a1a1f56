"""One search over boxes, in one mode and within one bound, and what it has found out."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from happysim.errors import ScheduleError
from happysim.kernel.state_sets import search as reference
from happysim.kernel.state_sets.contract import (
    FINISHED,
    FOUND,
    TICKS,
    Counts,
    Failure,
    Label,
    Prices,
    SetSearch,
    Start,
)
from happysim.kernel.switch import kernel
from happysim.model.choice import Choice
from happysim.model.note import Note, origin
from happysim.search import outside_bound
from happysim.search.checked_search import CheckedSearch
from happysim.search.property_checker import Finding
from happysim.search.runs import work as prices
from happysim.search.schedule import follow_under
from happysim.search.state_sets.checks import Check, ConstraintCheck, PropertyCheck, RaiseCheck
from happysim.search.state_sets.convergence import AgreementCheck, why_messages_may_stay
from happysim.search.state_sets.counterexample import RunBuilder, schedule_of
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.idle import NEEDS_MESSAGES, is_checked_when_idle
from happysim.search.state_sets.link_order import in_link_order
from happysim.search.state_sets.model import Mode, Model, repeats_all
from happysim.search.state_sets.obstacles import no_replay
from happysim.search.state_sets.region import Region
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.run_rules import UNTIMED
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Verdict, found_after
from happysim.spec.witness import expects_run

# The work between two looks at the limits, and at which attempt is next.
SLICE = prices.SECOND // 100
# With more pending copies of one message, the exact mode is taken to be endless.
_COPIES_MAX = 32
# The messages that a pass has dropped are tested after so many boxes, and whenever it has grown by
# this factor. A wrong assumption that is found early saves the rest of the pass.
_FIRST_TEST, _TEST_GROWTH = 256, 3
# With fewer waiting boxes than this for each expanded one, a pass is near its end. It skips a test,
# because its last boxes may refute more, and one new pass can then make up for all.
_WAITING_NEAR_END = 1 / 3
_ORIGIN = origin("found by the search over sets of local states")


@dataclass
class Findings:
    """What all attempts of one search have found, each by a run that replays.

    Attributes:
        verdicts: The verdict on each property that is violated or reached.
        cut_off: The note on each property that is violated just outside `within`.
        decided: The properties that need no run any more, because of this search or another.
    """

    verdicts: dict[Property, Verdict] = field(default_factory=dict)
    cut_off: dict[Property, Note] = field(default_factory=dict)
    decided: set[Property] = field(default_factory=set)


class Attempt:
    """Checks the properties in `functions`, which has their memoized parts, from `starts`.

    `starts` has the names of the initial states of `search` that are inside `region`. New verdicts
    go to `findings`.

    Attributes:
        open: The properties that no combination has violated or reached so far.
        undecidable: Why it has given up on a property.
        is_finished: Whether it has visited all boxes, so that nothing violates those in `open`.
        own_work: The work of its calls of `advance`.
    """

    def __init__(
        self,
        search: CheckedSearch,
        starts: Sequence[str],
        mode: Mode,
        region: Region,
        functions: Mapping[Property, Sequence[MemoizedProperty]],
        findings: Findings,
    ) -> None:
        self._search, self._names, self._findings = search, starts, findings
        self.mode, self.region = mode, region
        self.constraint = ConstraintCheck(region)
        self.checks: list[Check] = [self.constraint, RaiseCheck(region)]
        for prop, parts in functions.items():
            if prop.divergence:
                self.checks.append(AgreementCheck(region, prop))
            else:
                self.checks += [PropertyCheck(region, prop, part) for part in parts]
        self._no_raise = next(each for each in search.properties if each.sort is Sort.NO_RAISE)
        self.open = dict.fromkeys([*functions, self._no_raise])
        self.undecidable: dict[Property, str] = {}
        self.is_finished = self._has_pass_ended = False
        # The expanded boxes at the next test of the dropped messages, and a test that has begun.
        self._next_test = _FIRST_TEST
        self._questions: Iterator[None] | None = None
        self.model = Model(mode, region, self.checks)
        self.own_work = 0
        self._replays = True
        self.starts = self._current_starts()
        scopes = [check.scope for check in self.checks]
        if mode.omits_steps:  # A step property must pass the steps that change nothing.
            scopes = [scope._replace(states=scope.states or scope.steps) for scope in scopes]
        loops: Any = reference if kernel().name == "reference" else kernel()
        self._kernel: SetSearch = loops.StateSetSearch(
            self.model, self.starts, scopes, Prices(**prices.SET_KERNEL)
        )
        self._begin_pass()

    @property
    def counts(self) -> Counts:
        """The counts of its kernel."""
        return Counts(*self._kernel.counts())

    @property
    def work(self) -> int:
        """The work of its kernel, and all that is counted for the local steps of any attempt."""
        return self.counts.ticks // TICKS + self.model.work()

    @property
    def invariants(self) -> list[Property]:
        """Those of `open` for which no run is expected."""
        return [prop for prop in self.open if not expects_run(prop)]

    def end_at_any_alarm(self) -> None:
        """Raise `Declined` in place of a replay, and check nothing outside the bound."""
        self._replays = False
        for check in self.checks:
            if isinstance(check, PropertyCheck):
                check.checks_outside = False

    def advance(self, work: int) -> None:
        """Search for about `work`, or until something is found. Raises `Declined`."""
        work_before = self.work
        try:
            self._advance_to(work_before + work)
        finally:
            self.own_work += max(1, self.work - work_before)

    def _advance_to(self, work_max: int) -> None:
        if self._questions is None:
            self._advance_kernel(work_max)
        if self._questions is None:
            return
        model_work_max = work_max - self.counts.ticks // TICKS
        for _ in self._questions:
            if self.model.work() >= model_work_max:
                return
        self._questions = None
        is_confirmed = self.mode.learn()
        self.mode.check_fields(self.checks)
        if is_confirmed and self.starts == self._current_starts():
            self.is_finished = self._has_pass_ended
            converging = [prop for prop in self.open if prop.divergence]
            if self.is_finished and (why := why_messages_may_stay(self.region, converging)):
                self.undecidable |= dict.fromkeys(converging, why)
                self.close(converging)
        else:
            self._begin_pass()

    def _advance_kernel(self, work_max: int) -> None:
        status = self._kernel.advance(work_max)
        self._has_pass_ended = status == FINISHED
        if status == FOUND:
            self._examine(Failure(*self._kernel.failure()))
        elif self._has_pass_ended or self._is_test_due():
            self._next_test = max(self._next_test, _TEST_GROWTH * self.counts.expanded)
            self._questions = self.mode.ask_open_questions()
        elif self.counts.most_copies > _COPIES_MAX:
            raise Declined("copies of a message pile up")

    def _is_test_due(self) -> bool:
        counts = self.counts
        is_near_end = counts.waiting < _WAITING_NEAR_END * counts.expanded
        return counts.expanded >= self._next_test * (_TEST_GROWTH if is_near_end else 1)

    def close(self, properties: Collection[Property]) -> None:
        """Stop checking `properties`."""
        for prop in properties:
            self.open.pop(prop, None)
        for index, check in enumerate(self.checks):
            if check is not self.constraint and self._property_of(check) in properties:
                self._kernel.close_check(index)

    def _current_starts(self) -> list[Start]:
        return [self.mode.start_of(self._search.starts[name]) for name in self._names]

    def _begin_pass(self) -> None:
        self.starts = self._current_starts()
        self._kernel.set_starts(self.starts)
        for each in self.mode.liveness:
            each.begin()
        self._kernel.begin_pass()

    def _property_of(self, check: Check) -> Property:
        return check.prop or self._no_raise

    # -- failures --------------------------------------------------------------------------------

    def _examine(self, failure: Failure) -> None:
        if not self._replays:
            raise Declined("a check has failed")
        self.mode.check_fields(self.checks)
        check = self.checks[failure.check]
        if check is self.constraint:
            raise Declined(check.obstacle)
        prop = self._property_of(check)
        if isinstance(check, PropertyCheck) and check.is_outside:
            check.checks_outside = False
            if prop not in self._findings.cut_off:
                self._note_cut_off(prop, *self._run_to(failure, prop))
            check.obstacle = ""
            return
        if check.obstacle:
            self.undecidable[prop] = check.obstacle
        elif not self.region.graph.has_real_runs:
            if prop is self._no_raise:
                raise Declined(self.region.graph.alarm(prop))
            self.undecidable[prop] = self.region.graph.alarm(prop)
        elif is_checked_when_idle(prop):
            self.undecidable[prop] = NEEDS_MESSAGES
        elif prop not in self._findings.decided and not self._confirm(prop, failure):
            if prop is self._no_raise:
                raise Declined(no_replay(prop, self._search.tables))
            self.undecidable[prop] = no_replay(prop, self._search.tables)
        self.close([prop])

    def _run_to(self, failure: Failure, prop: Property) -> tuple[str, list[Choice]]:
        """Return the name of an initial state, and the steps of a run from it to `failure`."""
        index, path = self._kernel.path()
        tables, start = self._search.tables, self.starts[index]
        moves = [(slot, Label(*label)) for slot, label in path]
        arcs = RunBuilder(self.model, start, repeats_all(tables)).run_to(moves, failure)
        arcs = self.mode.completed(start, arcs)
        if not expects_run(prop):
            self.mode.check_run(self._search.starts[self._names[index]], arcs)
        may_duplicate = bool(tables.faults.duplicates) and tables.network.kind != "duplicating"
        schedule = schedule_of(arcs, start, may_duplicate)
        if self.region.graph.network.is_weaker:
            schedule = in_link_order(self._search.starts[self._names[index]], schedule)
        return self._names[index], schedule

    def _confirm(self, prop: Property, failure: Failure) -> bool:
        """Replay a run to `failure`. Return whether it decides `prop`, and keep that verdict."""
        search = self._search
        start, schedule = self._run_to(failure, prop)
        try:
            run = follow_under(search.rules, search.starts[start], schedule, prop)
        except ScheduleError:
            return False  # It needs more copies of a message than there are.
        if run.wrong is None:
            if prop is self._no_raise:
                run.worlds[-1].choices()  # This raises the `ProtocolError` of a next step.
            return False
        verdict = search.verdict(prop, Finding(0, run.wrong), run.schedule, start)
        verdict = found_after(verdict, len(run.schedule), Unit.LEVELS)
        self._findings.verdicts[prop] = replace(verdict, notes=(_ORIGIN,))
        self._findings.decided.add(prop)
        return True

    def _note_cut_off(self, prop: Property, start: str, schedule: list[Choice]) -> None:
        """Keep a note if `schedule`, whose last step leaves `within`, violates `prop`."""
        first = self._search.starts[start]
        rules = self._search.rules
        try:
            if follow_under(rules, first, schedule[:-1], prop).wrong is not None:
                return
            last = follow_under(UNTIMED, first, schedule).world
            if rules.constraint is None or rules.constraint(last):
                return  # The order of the links has changed the run.
            reason = follow_under(rules.beyond_bound(), first, schedule, prop).wrong
        except (ScheduleError, PropertyError):  # The bound may be there to keep it from raising.
            return
        if reason is not None:
            self._findings.cut_off[prop] = outside_bound.violation_note(prop, start, schedule)
