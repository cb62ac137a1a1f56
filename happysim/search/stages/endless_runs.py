"""After a search for `no_deadlock` or `quiescent`, looks for a state from which no run ends.

That search has checked only the states in which a run stops. Such a state violates `no_deadlock`.
For `quiescent` it is a doubt, because the property has not been seen to fail.

A second search, with its own cache of steps, continues each state without new faults. It visits all
states if the first one did, and otherwise a fixed number. If all runs end, it is left out.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace

from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.note import Note, doubt, sampled, unexplored
from happysim.search.stages.watched import EndedSearch, search_under_watchdog
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.vacuity.notes import passing_in
from happysim.spec.declared_bounds import with_assumption
from happysim.spec.judging.quiescence import LIVELOCKS
from happysim.spec.liveness.fairness import Liveness
from happysim.spec.liveness.livelock import search_for_end
from happysim.spec.liveness.recovery_search import RECOVERY, RecoverySearch
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.spec.witness import IS_COMPANION, expects_run
from happysim.worlds.world import World

# The states of a second search that cannot visit them all.
_SAMPLE_STATES = 1000
# Within a budget, it is a sample if the first search has visited more states. These take seconds.
_BUDGET_STATES = 20_000
# The work of its continuations for each state that it may visit, in the unit of `Surcharges`. That
# is some 25 steps. Most states need fewer, but one that stays undecided needs thousands.
_WORK_PER_STATE = 200
# The least seconds that it gets if the first search has used up a time limit.
_SECONDS_MIN = 2.0
# The last steps of the run to such a state that a doubt shows.
_STEPS_SHOWN = 8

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
    if can.is_simulated or can.has_schedule or not (can.uses_tables and _IS_WANTED.get()):
        return report
    # Programs have their own check of termination.
    if not search.starts or search.starts[0].tables.has_programs or report.stopped == "memory":
        return report
    if not passing_in(report, search.properties) and not _expects_deadlock(report, search):
        return report
    verdicts = dict(report.verdicts)
    for prop in search.properties:
        if _needs_search(report[prop], report):
            try:
                verdicts[prop] = _judged(prop, report, search)
            except KeyboardInterrupt:
                return replace(report, stopped="interrupt")
    return replace(report, verdicts=verdicts)


def _expects_deadlock(report: Report, search: EndedSearch) -> bool:
    is_wanted = any(prop.is_of_deadlock and prop.must_break for prop in search.properties)
    return is_wanted and report.stopped != "interrupt" and not report.has_hung


def _needs_search(verdict: Verdict, report: Report) -> bool:
    prop = verdict.of
    if prop.sort is not Sort.QUIESCENT or prop.divergence or verdict.broken:
        return False
    if isinstance(verdict, Holds) and verdict.all_runs_end:
        return False
    if prop.is_of_deadlock:
        return LIVELOCKS.of(prop.function) is not None
    # Without a quiescent state, the verdict already says that there was nothing to check.
    return not expects_run(prop) and (verdict.holds or report.quiescent_worlds > 0)


def _judged(prop: Property, report: Report, search: EndedSearch) -> Verdict:
    """Return the verdict on `prop` after the second search."""
    verdict = report[prop]
    scenario = with_assumption(report.scenario, search.bounds.assuming).afresh()
    if livelocks := LIVELOCKS.of(prop.function):
        judge = livelocks.judge
        searches = livelocks.searches
    else:
        ending = search_for_end(scenario, prop.name, prop.applies_to)
        judge = ending.judge
        searches = [ending].copy
    bounds = _bounds(verdict, report, search)
    work_max = _WORK_PER_STATE * (bounds.max_worlds or max(report.worlds, _BUDGET_STATES))
    limited = _LimitedJudge(judge, work_max)
    probe = _probe(replace(prop, scenario=scenario), limited, searches()[0])
    try:
        second = search_under_watchdog(scenario, [probe], bounds, None)
    except HandlerDiffers:
        raise
    except HappysimError as error:  # A continuation has no clock, and may leave the bounds.
        return _with_note(verdict, _unchecked(prop, str(error).partition("\n")[0]))
    if second.report.stopped == "interrupt" and second.watchdog.ended is None:
        raise KeyboardInterrupt
    found = second.report[probe]
    if isinstance(found, Broken):
        if not prop.is_of_deadlock:
            return _with_note(verdict, _doubt(prop, f"no run becomes quiescent {_after(found)}"))
        assuming = with_assumption(prop.scenario, search.bounds.assuming)
        judged = prop if assuming is prop.scenario else replace(prop, scenario=assuming)
        return replace(found, of=judged, shortest=found.shortest and verdict.holds)
    tables = second.report.scenario.tables
    if any(each.suspicion(tables) for each in searches()):
        return _with_note(verdict, _doubt(prop, "from some state, no run to an end was found"))
    is_undecided = limited.has_given_up or any(each.undecided(tables) for each in searches())
    if verdict.holds and (is_undecided or not second.report.complete):
        text = "whether a run can always end was checked only in a sample of the states"
        return _with_note(verdict, sampled(text, "runs that never end", prop.name))
    return verdict


class _LimitedJudge:
    """Asks `judge` about each state until that has cost `work_max`, and then passes the rest."""

    def __init__(self, judge: Callable[[World], bool | str], work_max: int) -> None:
        self._judge = judge
        self._work_left: float = work_max
        self.has_given_up = False

    def __call__(self, world: World) -> bool | str:
        # Log the whole state as read, whether or not `judge` is asked, and nothing else.
        *cells, fault_state, history = world.numbers
        if history >= 0:
            _ = world.history
        world = World(world.tables, tuple(cells), fault_state, history)
        if self._work_left <= 0:
            self.has_given_up = True
            return True
        before = world.tables.surcharges.total
        answer = self._judge(world)
        self._work_left -= world.tables.surcharges.total - before
        if answer is not True:
            self._work_left = math.inf  # A replay has to confirm it.
        return answer


def _probe(
    prop: Property, judge: Callable[[World], bool | str], search: RecoverySearch
) -> Property:
    """Return an invariant for `prop` that asks `judge`, and that engines treat as `recovers`."""

    def can_end(world: World) -> bool | str:
        return judge(world)

    RECOVERY.put(can_end, search)
    IS_COMPANION.put(can_end, True)
    liveness = Liveness(can_simulate=False)
    return Property(Sort.ALWAYS, prop.scenario, can_end, prop.name, liveness=liveness)


def _bounds(verdict: Verdict, report: Report, search: EndedSearch) -> Bounds:
    """Return the bounds of the second search, after a first one that has given `verdict`."""
    first = search.bounds
    seconds = None
    if first.seconds is not None and first.has_time_limit:
        seconds = max(_SECONDS_MIN, first.seconds - report.seconds)
    bounds = replace(first, budget=None, seconds=seconds, coverage=False)
    is_too_large = first.budget is not None and report.worlds > _BUDGET_STATES
    if verdict.holds and not (report.counts_sets or is_too_large):
        # It has more states than a first search that has left out partitions or dead messages.
        return replace(bounds, by=Bfs(), max_worlds=first.budget and 2 * _BUDGET_STATES)
    return replace(bounds, by=Portfolio(), max_worlds=_SAMPLE_STATES)


def _after(found: Broken) -> str:
    steps = [str(step) for step in found.schedule or ()]
    if not steps:
        return "from the initial state"
    more = ["..."] if len(steps) > _STEPS_SHOWN else []
    return f"after: {', '.join([*more, *steps[-_STEPS_SHOWN:]])}"


def _doubt(prop: Property, text: str) -> Note:
    note = unexplored(f"{prop.name} does not check some runs: {text}", "endless runs", prop.name)
    return doubt(note, "let those runs end, or state the goal with leads_to", waiver="endless-runs")


def _unchecked(prop: Property, why: str) -> Note:
    text = f"whether a run can always end was not checked: {why}"
    return unexplored(text, "runs that never end", prop.name)


def _with_note(verdict: Verdict, note: Note) -> Verdict:
    return replace(verdict, notes=(*verdict.notes, note))
