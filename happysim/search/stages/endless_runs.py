"""After a search for `no_deadlock` or `quiescent`, looks for a state from which no run ends.

That search has checked only the states in which a run stops. Such a state violates `no_deadlock`.
For `quiescent` it is a doubt, because the property has not been seen to fail.

A proof of `no_deadlock` needs a second search, which continues each state without new faults. If
that cannot end, the verdict is a sample. Doubts come only from a look of fixed size, so they do not
depend on the main search. If no search can continue the states, that look makes simulated runs.
If all runs end, nothing is done.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from functools import cached_property, partial
from typing import NamedTuple

from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.note import Note, NoteKind, doubt, unexplored
from happysim.search import jobs
from happysim.search.stages.end_judge import Judge, LimitedJudge, WalkingJudge
from happysim.search.stages.follow_up_limits import (
    LimitReached,
    cap_after,
    limited,
    unfinished,
    without_proof,
)
from happysim.search.stages.stopped_clocks import StoppedClocks
from happysim.search.stages.watched import EndedSearch
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.vacuity.notes import passing_in
from happysim.spec.declared_bounds import with_assumption
from happysim.spec.judging.quiescence import LIVELOCKS
from happysim.spec.liveness.callers import callers_in, finite_callers_in, have_ended
from happysim.spec.liveness.fairness import Liveness
from happysim.spec.liveness.livelock import Livelocks, can_end_from_start, search_for_end
from happysim.spec.liveness.properties import every_call_is_answered
from happysim.spec.liveness.recovery_search import RECOVERY, RecoverySearch
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.spec.witness import IS_COMPANION, expects_run
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

_TITLE = "the search for runs that never end"
# The states of the look. That of `quiescent` is larger, because it also stands behind a proof.
_LOOK_STATES = 1000
_QUIESCENT_STATES = 3000
# Within a budget, a proof of more states than these becomes a sample. They take about ten seconds.
_BUDGET_STATES = 200_000
# The work of the continuations for each state that a search may visit, in the unit of `Surcharges`.
# That is some 25 steps. Most states need fewer, but one that stays undecided needs thousands.
_WORK_PER_STATE = 200
# A search of all states gets the work for at least so many.
_PAID_STATES = 20_000
# The CPU seconds that each state adds to the cap on time: about ten times what it takes.
_CAP_PER_STATE = 0.001
# The last steps of the run to such a state that a doubt shows.
_STEPS_SHOWN = 8
_TOO_MANY = "there are too many states"
_UNTIMED = "the timing may rule out the runs that end"
_USUAL_ANSWER = "let those runs end, or state the goal with leads_to"

_IS_WANTED = ContextVar("endless runs are sought", default=True)


@contextmanager
def without_endless_runs() -> Iterator[None]:
    """Return a context in which searches check only the states in which a run stops."""
    token = _IS_WANTED.set(False)
    try:
        yield
    finally:
        _IS_WANTED.reset(token)


def with_endless_runs(report: Report, search: EndedSearch) -> Report:
    """Return `report` of `search` with a violation or a doubt for each state that cannot end."""
    can = capabilities(search.bounds.by)
    if can.has_schedule or not ((can.uses_tables or can.is_simulated) and _IS_WANTED.get()):
        return report
    # Programs have their own check of termination.
    if not search.starts or search.starts[0].tables.has_programs or report.stopped == "memory":
        return report
    if not passing_in(report, search.properties) and not _expects_deadlock(report, search):
        return report
    verdicts = dict(report.verdicts)
    stopped = report.stopped
    for prop in search.properties:
        if not _needs_search(report[prop], report, search.starts[0]):
            continue
        try:
            if stopped != "interrupt":
                verdicts[prop] = _Ends(prop, report, search).verdict()
        except KeyboardInterrupt:
            stopped = "interrupt"
        if stopped == "interrupt":
            verdicts[prop] = without_proof(report[prop], unfinished(_TITLE, "it was interrupted"))
    return replace(report, verdicts=verdicts, stopped=stopped)


def _expects_deadlock(report: Report, search: EndedSearch) -> bool:
    is_wanted = any(prop.is_of_deadlock and prop.must_break for prop in search.properties)
    return is_wanted and report.stopped != "interrupt" and not report.has_hung


def _needs_search(verdict: Verdict, report: Report, start: World) -> bool:
    prop = verdict.of
    if prop.sort is not Sort.QUIESCENT or prop.divergence or verdict.broken:
        return False
    if isinstance(verdict, Holds) and verdict.all_runs_end:
        return False
    if report.is_simulated and (expects_run(prop) or is_of_suite(report.scenario)):
        return False
    if prop.is_of_deadlock:
        livelocks = LIVELOCKS.of(prop.function)
        return livelocks is not None and livelocks.has_work(start.tables)
    if report.is_simulated:  # Without a quiescent state, it says that there was nothing to check.
        notes = (note for note in report.notes_on(prop) if note.subject == prop.name)
        return all(note.kind not in (NoteKind.VACUOUS, NoteKind.ACCEPTED) for note in notes)
    return not expects_run(prop)


class _Outcome(NamedTuple):
    """What a search has seen: the run to a state that cannot end, or whether one `may_be_stuck`.

    `gap` says why it has not shown that each state can end, or is empty if it has.
    """

    found: Broken | None = None
    may_be_stuck: bool = False
    gap: str = ""


class _Ends:
    """Decides whether the runs of `prop` can end, after the `search` that has given `report`."""

    def __init__(self, prop: Property, report: Report, search: EndedSearch) -> None:
        self._prop = prop
        self._report = report
        self._bounds = search.bounds
        self._has_timing = search.starts[0].tables.declared.timing is not None
        self._livelocks: Livelocks | None = LIVELOCKS.of(prop.function)

    @cached_property
    def _scenario(self) -> Scenario:
        return with_assumption(self._report.scenario, self._bounds.assuming).afresh()

    def verdict(self) -> Verdict:
        """Return the verdict on the property."""
        verdict = self._report[self._prop]
        try:
            return limited(partial(self._judged, verdict), self._report, self._bounds)
        except HandlerDiffers:
            raise
        except (HappysimError, LimitReached) as error:
            return without_proof(verdict, unfinished(_TITLE, error))

    def _judged(self, verdict: Verdict) -> Verdict:
        if self._report.is_simulated:
            note = self._doubt_from_runs()
            return verdict if note is None else _with_note(verdict, note)
        look = None
        if self._livelocks and verdict.holds:
            whole = self._all_states(self._livelocks)
            if whole.found is not None:
                return self._violation(whole.found)
            if whole.gap:
                verdict = without_proof(verdict, unfinished(_TITLE, whole.gap))
            else:
                look = whole
        if look is None:
            look = self._look(self._livelocks or self._prop.applies_to)
        if look.found is not None and self._livelocks:
            return self._violation(look.found)
        note = self._doubt_after(look)
        return verdict if note is None else _with_note(verdict, note)

    def _violation(self, found: Broken) -> Broken:
        prop = self._prop
        assuming = with_assumption(prop.scenario, self._bounds.assuming)
        judged = prop if assuming is prop.scenario else replace(prop, scenario=assuming)
        return replace(found, of=judged, shortest=found.shortest and self._report[prop].holds)

    # -- doubts ----------------------------------------------------------------------------------

    def _doubt_after(self, look: _Outcome) -> Note | None:
        report = self._report
        has_had_ends = self._livelocks or report[self._prop].holds or report.quiescent_worlds
        if not has_had_ends and (look.found is None or not look.found.schedule):
            return None  # The verdict already says that no state is quiescent.
        if look.found is not None:
            return self._doubt(f"no run becomes quiescent {_after(look.found)}")
        if look.may_be_stuck:
            return self._doubt("from some state, no run to an end was found")
        if look.gap and self._has_timing:
            return self._doubt_from_runs()
        has_ended = self._end_of_callers()
        if has_ended is None:
            return None
        callers = self._look(has_ended)
        if callers.found is not None:
            return self._doubt_on_callers(_after(callers.found))
        return self._doubt_on_callers("from some state") if callers.may_be_stuck else None

    def _doubt_from_runs(self) -> Note | None:
        if self._livelocks is None:
            text = self._missed([self._goal(self._prop.applies_to, "no state is quiescent")])
            return self._doubt(text) if text else None
        goals = [self._goal(self._livelocks.is_done_or_terminal, "done(world) is false")]
        if self._scenario.tables.clients:
            answered = every_call_is_answered(self._scenario, may_give_up=True)
            goals.append(replace(answered, scenario=self._scenario))
        if text := self._missed(goals):
            return self._doubt(text)
        has_ended = self._end_of_callers()
        if has_ended is not None and self._missed([self._goal(has_ended, "")]):
            return self._doubt_on_callers("in a simulated run")
        return None

    def _missed(self, goals: list[Property]) -> str:
        from happysim.sim import missed_goals  # noqa: PLC0415 - seldom needed

        bounds = Bounds(by=missed_goals.runs_for_goals(self._bounds.by))
        report = jobs.search(self._scenario, bounds, goals, may_go_on=False)
        if report.stopped == "interrupt":
            raise KeyboardInterrupt
        return missed_goals.missed_goal(report, goals)

    def _goal(self, is_met: Callable[[World], bool], unmet: str) -> Property:
        def goal(world: World) -> bool | str:
            return is_met(world) or unmet or False

        return Property(Sort.EVENTUALLY, self._scenario, goal, self._prop.name)

    def _end_of_callers(self) -> Callable[[World], bool] | None:
        """Return a test for the end of the callers that are expected to end, or None if none is.

        That is all of them if some run ends them all, and otherwise those whose code can end.
        """
        if self._livelocks is None or self._livelocks.has_done:
            return None
        start = next(iter(self._scenario.worlds.values()))
        callers = callers_in(start)
        finite = finite_callers_in(start)
        if callers != finite and not can_end_from_start(
            self._scenario, partial(have_ended, callers)
        ):
            callers = finite
        return partial(have_ended, callers) if callers else None

    def _doubt_on_callers(self, where: str) -> Note:
        text = f"a client that is written to end may go on forever {where}"
        return self._doubt(text, "say what a finished run is, with done=lambda world: ...")

    def _doubt(self, text: str, answer: str = _USUAL_ANSWER) -> Note:
        name = self._prop.name
        note = unexplored(f"{name} does not check some runs: {text}", "endless runs", name)
        return doubt(note, answer, waiver="endless-runs")

    # -- searches --------------------------------------------------------------------------------

    def _look(self, end: Livelocks | Callable[[World], bool]) -> _Outcome:
        """Search a fixed number of states for a livelock, or for one that cannot reach `end`."""
        states = _LOOK_STATES if self._livelocks else _QUIESCENT_STATES
        bounds = replace(self._bounds, by=Portfolio(), max_worlds=states)
        if isinstance(end, Livelocks):
            return self._searched(end.judge, end.searches, bounds, states)
        ending = search_for_end(self._scenario, self._prop.name, end)
        return self._searched(ending.judge, [ending].copy, bounds, states)

    def _all_states(self, livelocks: Livelocks) -> _Outcome:
        report = self._report
        has_limit = self._bounds.budget is not None or report.counts_sets
        if has_limit and report.worlds > _BUDGET_STATES:
            return _Outcome(gap=_TOO_MANY)
        # It has more states than a first search that has left out partitions or dead messages.
        states_max = 2 * _BUDGET_STATES if has_limit else None
        bounds = replace(self._bounds, by=Bfs(), max_worlds=states_max)
        judge: Judge = livelocks.judge
        if not self._has_timing:  # Time may rule out the step of a walk.
            judge = WalkingJudge(judge, bounds.within)
        states = max(report.worlds, _PAID_STATES)
        search = partial(self._searched, judge, livelocks.searches, bounds, states)
        seconds = cap_after(report) + _CAP_PER_STATE * report.worlds
        try:
            return limited(search, report, self._bounds, seconds)
        except LimitReached as error:  # The look must still follow, because it may give a doubt.
            return _Outcome(gap=str(error))

    def _searched(
        self,
        judge: Judge,
        searches: Callable[[], list[RecoverySearch]],
        bounds: Bounds,
        states: int,
    ) -> _Outcome:
        """Ask `judge`, which makes the `searches`, within `bounds` and the work for `states`."""
        scenario = self._scenario

        def is_futile(tables: Tables) -> bool:
            # Each undecided state takes seconds, except one that only a timing leaves open.
            return not self._has_timing and any(search.undecided(tables) for search in searches())

        limited_judge = LimitedJudge(judge, _WORK_PER_STATE * states, is_futile)
        probe = _probe(replace(self._prop, scenario=scenario), limited_judge, searches()[0])
        bounds = replace(bounds, budget=None, seconds=None, coverage=False)
        try:
            second = _search(scenario, bounds, probe)
        except HandlerDiffers:
            raise
        except HappysimError as error:  # A continuation has no clock, and may leave the bounds.
            if not self._has_timing:
                raise
            return _Outcome(gap=str(error))
        found = second[probe]
        if isinstance(found, Broken):
            return _Outcome(found)
        tables = second.scenario.tables
        if any(search.undecided(tables) for search in searches()):
            may_be_stuck = any(search.suspicion(tables) for search in searches())
            gap = "from some state, no run to an end was found"
            return _Outcome(may_be_stuck=may_be_stuck, gap=gap)
        if found.holds and not limited_judge.has_given_up:
            return _Outcome()
        return _Outcome(gap=_UNTIMED if self._has_timing else _TOO_MANY)


def _search(scenario: Scenario, bounds: Bounds, probe: Property) -> Report:
    """Search as the main search did, whose states may be finite only while clocks stand still."""
    scenario.renew()
    clocks = StoppedClocks(bounds, None, scenario.renew)
    report = None  # It stays None if a stopped clock is read.
    with clocks:
        report = jobs.search(scenario, bounds, [probe])
    if report is None:
        report = jobs.search(scenario, clocks.restart(), [probe])
    if report.stopped == "interrupt":
        raise KeyboardInterrupt
    return report


def _probe(prop: Property, judge: Judge, search: RecoverySearch) -> Property:
    """Return an invariant for `prop` that asks `judge`, and that engines treat as `recovers`."""

    def can_end(world: World) -> bool | str:
        return judge(world)

    RECOVERY.put(can_end, search)
    IS_COMPANION.put(can_end, True)
    liveness = Liveness(can_simulate=False)
    return Property(Sort.ALWAYS, prop.scenario, can_end, prop.name, liveness=liveness)


def _after(found: Broken) -> str:
    steps = [str(step) for step in found.schedule or ()]
    if not steps:
        return "from the initial state"
    more = ["..."] if len(steps) > _STEPS_SHOWN else []
    return f"after: {', '.join([*more, *steps[-_STEPS_SHOWN:]])}"


def _with_note(verdict: Verdict, note: Note) -> Verdict:
    return replace(verdict, notes=(*verdict.notes, note))
