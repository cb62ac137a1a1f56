"""Tries the changes to a counterexample one by one, up to a limit on their work."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import dropwhile, takewhile
from typing import Protocol

from happysim.errors import HappysimError, InternalError
from happysim.sandbox.cap import CutShort
from happysim.sandbox.watchdog import within_half_the_time
from happysim.search.liveness.lassos import in_space
from happysim.search.schedule import Run, initial_world
from happysim.search.validation import forbidden_step
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken
from happysim.step.call_limit import CallTooLong, can_limit_calls, limited
from happysim.trace.explanation.candidates import (
    Race,
    Rank,
    deviations_of,
    faults_of,
    ordering_of,
    races_of,
)
from happysim.trace.explanation.changes import Change, without_fault, without_race
from happysim.trace.explanation.endings import Evidence
from happysim.trace.explanation.original import Original, Step, UnknownMessage, identity_of
from happysim.trace.explanation.searched import Limits, SearchedRuns
from happysim.trace.explanation.selection import has_room, in_listed_order
from happysim.trace.explanation.states import OutOfWork, Refuted
from happysim.trace.needs import Explanation, Fault, Need, Schedule
from happysim.worlds.world_parts import HistoryNotKept

# In cached steps. That is about a second of CPU time.
WORK_MAX = 20_000
# A change that has been begun may go on up to this many times that.
_OVERRUN = 1.25
# The limit would allow only a few changes to a longer run.
_STEPS_MAX = 1_000
# A changed run may reach a handler that never returns. It is ended after this CPU time.
_HANG_SECONDS = 10.0
# A long run has many races of delivered messages. They leave this much work to the missing ones.
_WORK_FOR_MISSING = WORK_MAX // 2
# Validating a step of a passing run, in cached steps.
_VALIDATION_COST = 3


class NearestRuns(Protocol):
    """Makes the nearest runs of one counterexample, the `original`."""

    original: Original

    @property
    def work(self) -> int:
        """The work so far, in cached steps. It does not depend on earlier searches."""

    def fails_unchanged(self) -> bool:
        """Return whether the run without a change fails. If not, a pass would show nothing."""

    def passing_runs(self, changes: Sequence[Change]) -> list[Evidence]:
        """Return the continued nearest runs for `changes`. Raises `Refuted` unless all pass."""


def explain(verdict: Broken, run: Run) -> Explanation:
    """Return what `run`, the counterexample of `verdict`, needs.

    Under a limit on time, this leaves half of it to the diagram, which matters more.
    """
    try:
        with within_half_the_time():
            found = _replayed(verdict, run, is_brief=False)
    except CutShort:
        found = Explanation(other_faults=tuple(faults_of(run)), is_cut_short=True)
    found = found or Explanation(other_faults=tuple(faults_of(run)))
    other_faults = sorted([*found.other_faults, *deviations_of(run)])
    return replace(found, other_faults=tuple(other_faults))


def faults_of_failure(verdict: Broken, run: Run) -> list[Fault]:
    """Return the faults without which the steps of `run` pass, even if a later one would fail.

    That tells two bugs apart. For `explain`, the deeper one hides what the other needs.
    """
    found = _replayed(verdict, run, is_brief=True)
    return found.needed_faults if found else []


def _replayed(verdict: Broken, run: Run, is_brief: bool) -> Explanation | None:
    """Return the needs of `run`, or None if it cannot be replayed with changes.

    If it `is_brief`, only faults are tried, and an invariant is checked after no further timer.
    """
    tables = run.world.tables
    may_hang = tables.call_seconds is not None
    is_costly = tables.has_programs or tables.externals or may_hang
    if is_costly or not 0 < len(run.schedule) <= _STEPS_MAX:
        return None
    world = initial_world(verdict.of.scenario, verdict.start)
    explained = partial(_explained, verdict, run, is_brief)
    if verdict.rules.kind is RunKind.SIMULATED:
        from happysim.trace.explanation import simulated  # noqa: PLC0415 - seldom needed

        # The first run is without a change, so it takes two to learn anything.
        if 2 * simulated.work_of_run(world, len(run.schedule)) > WORK_MAX:
            return Explanation(other_faults=tuple(faults_of(run)), is_cut_short=True)
        return explained(partial(simulated.SimulatedRuns, verdict, run, world, is_brief))
    searched = partial(SearchedRuns, verdict, run, world, Limits(_OVERRUN * WORK_MAX, is_brief))
    if verdict.cycle is not None:
        rules = verdict.rules.beyond_bound()
        return in_space(verdict.of, world, rules, lambda space: explained(partial(searched, space)))
    if verdict.of.sort is Sort.EVENTUALLY:  # Without its times, a simulated run has no deadline.
        return None
    with world.tables.using_up(True):
        return explained(searched)


def _explained(
    verdict: Broken, run: Run, is_brief: bool, make_runs: Callable[[], NearestRuns]
) -> Explanation | None:
    """Return the explanation by the runs of `make_runs`, or None if they cannot give one."""
    try:
        runs = make_runs()
        if not runs.fails_unchanged():
            return None
    except (InternalError, HistoryNotKept):
        raise
    except OutOfWork:
        return Explanation(other_faults=tuple(faults_of(run)), is_cut_short=True)
    except (Refuted, UnknownMessage, HappysimError):
        return None  # The failure is an error in the model, which ends any replay.
    return _Trials(verdict, runs).explanation(tries_orders=not is_brief)


class _Trials:
    """Collects the needs of the counterexample of `verdict` that its nearest `runs` confirm."""

    def __init__(self, verdict: Broken, runs: NearestRuns) -> None:
        self._verdict = verdict
        self._runs = runs
        self._original = runs.original
        run = runs.original.run
        self._passing_runs = runs.passing_runs
        if can_limit_calls():
            self._passing_runs = limited(runs.passing_runs, _HANG_SECONDS)
        self._lies = [run.schedule[fault.steps[0] - 1] for fault in deviations_of(run)]
        self._fixed_picks = self._lies
        if run.kind is RunKind.SIMULATED:  # A step that has moved in time picks at random.
            self._fixed_picks = [step for step in run.schedule if step.choosing]
        self._validation_work = 0
        # To confirm a stall can take all of `WORK_MAX`, which would leave nothing for a change.
        self._work_of_unchanged = runs.work
        self._is_cut_short = False

    @property
    def _work(self) -> int:
        return self._runs.work - self._work_of_unchanged + self._validation_work

    def explanation(self, tries_orders: bool) -> Explanation:
        original = self._original
        faults = faults_of(original.run)
        needs = []
        for fault in sorted({*faults, *original.repeats}):
            passing_run = self._passing_run([without_fault(fault, original)])
            if passing_run is not None:
                needs.append(Need(fault, passing_run))
        needed = {need.cause for need in needs}
        others = tuple(fault for fault in faults if fault not in needed)
        races = self._needed_races(len(needs) + len(self._lies)) if tries_orders else {}
        for race in in_listed_order(races):
            needs.append(Need(ordering_of(race, original), races[race]))
        return Explanation(tuple(needs), others, True, self._is_cut_short)

    def _needed_races(self, faults: int) -> dict[Race, Schedule]:
        """Return the races to list after so many `faults`, each with its passing run."""
        needed: dict[Race, Schedule] = {}
        tried = set[tuple[Step, Step, bool]]()
        for race in races_of(self._original, _ends_at_failure(self._verdict)):
            if self._is_cut_short:
                break
            sooner = race._replace(rank=Rank.DELIVERED)
            if race.rank is Rank.EARLY and sooner in needed:  # From here on, it takes up room.
                needed[race] = needed.pop(sooner)
            key = race.first, race.second, race.of_reply
            if key in tried or not has_room(race, faults, needed) or self._must_save_work(race):
                continue
            tried.add(key)
            passing_run = self._passing_run(without_race(race, self._original))
            if passing_run is None:
                if race.is_at_sender and not race.of_reply:
                    needed |= self._needed_reply(race._replace(of_reply=True))
            elif race.rank is not Rank.TIMEOUT or not self._times_out(race.first, passing_run):
                needed[race] = passing_run
        return needed

    def _must_save_work(self, race: Race) -> bool:
        """Return whether `race` has to wait until the missing messages have been tried."""
        is_scarce = self._work > WORK_MAX - _WORK_FOR_MISSING
        return is_scarce and race.rank is Rank.DELIVERED and bool(self._original.missing)

    def _times_out(self, timeout: Step, schedule: Schedule) -> bool:
        """Return whether `schedule` has only put off `timeout`, because nothing ends its wait."""
        earlier = self._original.run.schedule[: timeout.number - 1]
        count = [*map(identity_of, earlier)].count(timeout.identity)
        return [*map(identity_of, schedule)].count(timeout.identity) > count

    def _needed_reply(self, race: Race) -> dict[Race, Schedule]:
        """Return `race` with its passing run, if a reply to its message makes the run pass."""
        passing_run = self._passing_run(without_race(race, self._original))
        if passing_run is None:
            return {}
        request = identity_of(race.second.choice)
        later = dropwhile(lambda step: identity_of(step) != request, passing_run)
        before_first = takewhile(lambda step: identity_of(step) != race.first.identity, later)
        has_reply = any((step.node, step.source) == race.second.link for step in before_first)
        return {race: passing_run} if has_reply else {}

    def _passing_run(self, changes: Sequence[Change]) -> Schedule | None:
        """Return one of the nearest runs for `changes`, if there is any and all of them pass."""
        if not changes:
            return None
        self._is_cut_short |= self._work >= WORK_MAX
        if self._is_cut_short:
            return None
        try:
            schedules = (evidence() for evidence in self._passing_runs(changes))
            return next(filter(self._is_valid, schedules), None)
        except (CallTooLong, OutOfWork):
            self._is_cut_short = True
        except (InternalError, HistoryNotKept):
            raise
        except (Refuted, HappysimError):  # A changed run may also have another bug.
            pass
        return None

    def _is_valid(self, schedule: Schedule) -> bool:
        """Return whether the scenario allows `schedule`, and it makes no second change."""
        self._validation_work += _VALIDATION_COST * len(schedule)
        if self._changes_a_pick(schedule):
            return False
        return forbidden_step(replace(self._verdict, schedule=schedule)) is None

    def _changes_a_pick(self, changed: Schedule) -> bool:
        """Return whether a lie or another fixed pick differs in `changed`."""
        if not self._fixed_picks:
            return False
        picks: dict[object, set[str]] = {}
        for step in changed:
            picks.setdefault(identity_of(step), set()).add(step.choosing)
        return any(
            fixed.choosing not in picks.get(identity_of(fixed), {fixed.choosing})
            for fixed in self._fixed_picks
        )


def _ends_at_failure(verdict: Broken) -> bool:
    """Return whether the last step of `verdict` violates its property, and not what follows it."""
    prop = verdict.of
    looks_ahead = prop.sort in (Sort.QUIESCENT, Sort.EVENTUALLY) or recoveries_in(prop)
    return verdict.cycle is None and not looks_ahead
