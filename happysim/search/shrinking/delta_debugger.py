"""Shrinks a schedule that violates a property, by delta debugging.

A schedule fully determines a run, so shrinking edits only schedules. Each candidate is replayed
from the initial state. Choices that are no longer enabled, or that leave the search's bound, are
skipped, and the run ends at the first violation. The steps actually taken become the candidate's
schedule, so each candidate that violates the property is a valid counterexample.

Shrinking is deterministic, because candidates are tried in a fixed order. It terminates, because
one is kept only if its measure (faults, choices, delayed messages, switches between nodes) is
lexicographically smaller, and a tuple of natural numbers cannot decrease forever.

The result is 1-minimal: deleting any one choice, with those that this disables, removes the
violation, or turns it into another failure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import accumulate, chain, takewhile
from typing import Any

from happysim.errors import NotReproduced, ProtocolError
from happysim.model.choice import Choice, Kind
from happysim.model.raised import raised_in
from happysim.search.run_checker import ResumableMonitor, RunChecker
from happysim.search.runs.work import NO_RECOVERY_COST, RECOVERY_COST
from happysim.search.schedule import Run, follow_under, initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.delayed import count_delayed, less_delayed
from happysim.search.shrinking.local_search import LocalSearch, WholeRunSearch
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.shrinking.shortest import measure
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.verdict import Broken
from happysim.worlds.step_lookup import find, is_skipped
from happysim.worlds.world import World

# Up to this length, choices that are no longer enabled are skipped instead of replaced.
_LONG = 40
# Above this length, shrinking first tries to delete whole processes.
_VERY_LONG = 200
# The first, coarse pass deletes spans of at least 1/`_PARTS` of a schedule, and `_COARSE` steps.
_PARTS, _COARSE = 32, 8
# The most steps to replay just for reordering.
_REORDERING_MAX = 40_000
# The most steps to spend on reducing delayed messages: by reordering, and by searching.
_DELAYS_BY_ORDER, _DELAYS_BY_SEARCH = 4_000, 1_000
# Quick shrinking of programs ends after this many new states without a gain. They are slow to make.
_NEW_STATES_MAX = 100
# To try each deletion from a run of more than this many steps takes most of the effort.
_LONG_RUN = 1000
# So quick shrinking of such a run ends after this many replayed steps without a gain.
_STEPS_WITHOUT_GAIN_MAX = 100_000


class _OutOfEffortError(Exception):
    """The limit on replayed steps, on futile work or on time has been reached."""


def _delayed(run: Run) -> int:
    return count_delayed(run) if len(run.schedule) <= _LONG else 0


def _is_better(run: Run, best: Run) -> bool:
    new, old = measure(run.schedule), measure(best.schedule)
    if new[:2] != old[:2]:
        return new < old
    return (_spared(run), _delayed(run), new) < (_spared(best), _delayed(best), old)


def _spared(run: Run) -> int:
    return sum(len(choice.spared) for choice in run.schedule if choice.is_crash)


def _moves(schedule: Sequence[Choice]) -> Iterator[tuple[int, list[Choice]]]:
    """Yield `schedule` with one delivery moved earlier or one timer later.

    Each comes with the number of leading steps that are unchanged.
    """
    for here, choice in enumerate(schedule):
        later = range(len(schedule) - 1, here, -1) if choice.kind is Kind.FIRE else ()
        for there in range(here) if choice.kind is Kind.DELIVER else later:
            moved = list(schedule)
            moved.insert(there, moved.pop(here))
            yield min(here, there), moved


def _last(known: str, name: str) -> str:
    return name or known


class DeltaDebugger:
    """Shrinks the schedule of `broken` by deleting and moving steps, while it still fails.

    `progress` is called with each better schedule. It replays at most `effort_max` steps.
    """

    def __init__(
        self,
        broken: Broken,
        progress: Callable[[tuple[Choice, ...]], None] | None,
        effort_max: int,
        deadline: Deadline,
        failure: SameFailure | None = None,
    ) -> None:
        self.failure = failure or SameFailure(broken)
        self.broken, self.deadline = broken, deadline
        self.prop: Property = broken.of
        self.world: World = initial_world(broken.of.scenario, broken.start)
        self.progress = progress
        self.tried: set[tuple[Choice, ...]] = set()
        # The steps replayed so far, and their limit.
        self.effort, self.effort_max = 0, effort_max
        # For programs: the states that candidates have reached, and their number at the last gain.
        self.states, self.gained_at = set[object](), 0
        self.effort_at_gain = 0
        self.reordering = 0  # the steps of the candidates that only reorder
        self.delay_effort_left = _DELAYS_BY_ORDER
        self.delay_reduced: set[tuple[Choice, ...]] = set()
        # Whether a choice that is no longer enabled is replaced by a similar one.
        self.similar = self.is_shortened = False
        # A candidate must end in a happysim error if and only if the original does.
        self.errors = broken.of.scenario.errors or {}
        self.is_error = broken.reason in self.errors
        # Whether the check of a state is a run of its own.
        divergence = None if self.is_error or raised_in(broken.reason) else self.prop.divergence
        self.is_continued = divergence is not None and divergence.covers(self.world.tables)
        assert broken.schedule is not None
        # Deleting a choice invalidates the timestamps of a simulation.
        self.rules = broken.rules.without_times() if broken.schedule else broken.rules
        untimed = [replace(e, at=None) for e in broken.schedule if not is_skipped(e, self.world)]
        # Snapshots of the monitor along the best run, by the number of steps.
        self.snapshots: dict[int, Any] = {}
        monitor = self.monitor_from(0)
        self.best = self.follow(self.world, untimed, monitor)
        self.snapshots = monitor.snapshots if monitor is not None else {}
        # No step can be deleted from a run that a search has proved shortest.
        self.is_shortest = broken.shortest and len(self.best.schedule) == len(broken.schedule)
        # The engine that found a violation may have described it in other words.
        if self.best.wrong is not None and raised_in(broken.reason) is None:
            self.failure.expect(self.best.wrong)
        if not self.breaks(self.best):
            raise NotReproduced.of(self.prop.name)

    def follow(self, world: World, schedule: Sequence[Choice], monitor: RunChecker | None) -> Run:
        """Replay `schedule` from `world`, within the bound of the original search."""
        run = follow_under(
            self.rules,
            world,
            schedule,
            self.prop,
            skip_missing=True,
            similar=self.similar,
            checker=monitor,
        )
        self.effort += len(run.schedule)
        return run

    def step(self, world: World, choice: Choice) -> Run:
        """Take one `choice` in `world`, unless the deadline has passed."""
        if self.deadline.is_over_limit():
            raise _OutOfEffortError
        return self.follow(world, [choice], None)

    def monitor_from(self, same: int) -> ResumableMonitor | None:
        """Return a monitor for a candidate that shares `same` leading steps with the best schedule.

        It resumes from the latest snapshot at or before that step. Return None if the property is
        not a monitor.
        """
        if self.prop.sort is not Sort.MONITOR:
            return None
        at = max((at for at in self.snapshots if at <= same), default=0)
        return ResumableMonitor(self.prop, at, self.snapshots.get(at))

    def breaks(self, run: Run) -> bool:
        if run.wrong is None or self.is_error != (run.wrong in self.errors):
            return False
        verdict = partial(
            replace, self.broken, schedule=run.schedule, reason=run.wrong, run_kind=run.kind
        )
        return self.failure.accepts(run.wrong, len(run.schedule), verdict)

    def shrunk(self, reorders: bool = True) -> Broken:
        """Shrink, and return the verdict with the best schedule found within the limits.

        Its `minimal` is False if the limit on replayed steps or on time was reached. Without
        `reorders`, steps are only deleted.
        """
        try:
            self.run(reorders)
            is_minimal = self.effort < self.effort_max
        except _OutOfEffortError:
            is_minimal = False
        schedule, reason = self.best.schedule, reason_or_empty(self.best.wrong)
        return replace(
            self.broken,
            schedule=schedule,
            reason=reason,
            minimal=is_minimal,
            run_kind=self.rules.kind,
        )

    def search_locally(self, effort_max: int) -> None:
        """Look for a shorter counterexample by random edits, with about `effort_max` work."""
        checked = set[object]()
        failure_cost = RECOVERY_COST if self.is_continued else NO_RECOVERY_COST

        def at_its_end(run: Run, length_max: int) -> tuple[Run | None, int]:
            is_new = run.world.numbers not in checked
            checked.add(run.world.numbers)
            wrong = self.follow(run.world, [], None).wrong
            if wrong is None or not self.failure.matches(wrong):
                return None, RECOVERY_COST if is_new else 0
            return run, failure_cost if is_new else 0

        if self.is_continued or recoveries_in(self.prop):
            search: LocalSearch = WholeRunSearch(
                self.best, self.prop, at_its_end, self.rules.constraint
            )
        else:
            search = LocalSearch(self.best, self.prop, self.breaks, self.rules.constraint)
        with suppress(_OutOfEffortError):
            for schedule in search.improvements(effort_max, self.deadline):
                self.attempt(0, schedule)

    def run(self, reorders: bool) -> None:
        """Apply the shrinking passes until none of them improves the schedule."""
        passes: list[Callable[[], bool]] = [self.simplify_crashes]
        if not self.is_shortest:
            if not self.is_shortened:
                self.shorten()
            passes = [self.delete_faults, self.simplify_crashes, self.delete]
        # Reordering is quadratic, and only the last steps of a long run are drawn.
        if reorders and not (self.is_shortest and len(self.best.schedule) > _VERY_LONG):
            passes += [self.reduce_delays, self.reorder]
        while any(each() for each in passes):
            pass

    def shorten(self) -> None:
        """Quickly shorten a schedule that stays long when spans of choices are simply deleted.

        Deleting a step changes the values in later messages, such as a term or an index. So here,
        disabled choices are replaced by similar ones. Each attempt replays the rest of the run, so
        this deletes whole processes first, then spans of at least 1/32 of the schedule.
        """
        self.delete_faults()
        if len(self.best.schedule) > _VERY_LONG:
            self.similar = True
            while self.delete_processes():
                pass
            self.similar = False
        self.delete(least=max(_COARSE, len(self.best.schedule) // _PARTS))
        self.similar = improved = True
        while improved and len(self.best.schedule) > _LONG:
            improved = self.delete_processes() or self.delete_faults() or self.delete()
        self.similar, self.is_shortened = False, True
        self.tried.clear()

    def delete_processes(self) -> bool:
        """Try to delete each process's steps, along with the deliveries of its messages."""
        schedule = self.best.schedule
        names = sorted({name for choice in schedule for name in (choice.node, choice.source)})
        improved = False
        for name in filter(None, names):
            kept = [c for c in self.best.schedule if name not in (c.node, c.source)]
            improved |= self.attempt(0, kept)
        return improved

    # -- passes ----------------------------------------------------------------------------------

    def delete_faults(self) -> bool:
        """Try to delete faults: all at once, then in ever smaller groups."""
        improved = False
        size = sum(choice.is_fault for choice in self.best.schedule)
        while size:
            at = 0
            while True:
                faults = [i for i, c in enumerate(self.best.schedule) if c.is_fault]
                if at >= len(faults):
                    break
                doomed = set(faults[at : at + size])
                kept = [c for i, c in enumerate(self.best.schedule) if i not in doomed]
                if self.attempt(min(doomed), kept):
                    improved = True
                else:
                    at += size
            size //= 2
        return improved

    def simplify_crashes(self) -> bool:
        """Replace a step that crashes by one of its `_simpler_crashes`."""
        schedule = self.best.schedule
        return any(
            self.attempt(at, [*schedule[:at], simpler, *schedule[at + 1 :]])
            for at, choice in enumerate(schedule)
            for simpler in _simpler_crashes(choice)
        )

    def delete(self, least: int = 1) -> bool:
        """Try to delete spans of at least `least` choices, longest first and from the end."""
        improved = False
        size = len(self.best.schedule) // 2 or 1
        while size >= least:
            end = len(self.best.schedule)
            while end > 0:
                begin = max(0, end - size)
                schedule = self.best.schedule
                if self.attempt(begin, [*schedule[:begin], *schedule[end:]]):
                    improved = True
                    end = min(begin + size, len(self.best.schedule))
                    if begin == 0:
                        break
                else:
                    end = begin
            size //= 2
        return improved

    def reduce_delays(self) -> bool:
        """Try to delay fewer messages, by moving one choice or finding another run as short."""
        best, stop = self.best, self.effort + self.delay_effort_left
        if best.schedule in self.delay_reduced or not _delayed(best):
            return False
        self.delay_reduced.add(best.schedule)
        candidates = _moves(best.schedule)
        # A monitor cannot check a step alone.
        is_slow = self.is_continued or self.world.tables.has_programs
        if self.prop.sort is not Sort.MONITOR and not is_slow:
            others = less_delayed(best, self.step, _DELAYS_BY_SEARCH)
        else:
            others = iter(())
        # Other runs may meet other bugs in the user's code, which are not the one to show.
        with suppress(ProtocolError, PropertyError):
            for same, schedule in takewhile(lambda _: self.effort < stop, candidates):
                if self.attempt(same, schedule):
                    break
            self.delay_effort_left = stop - self.effort
            return self.best is not best or any(self.attempt(0, each) for each in others)
        return False

    def reorder(self) -> bool:
        """Move choices next to others of the same node, so that the run is easier to read.

        Return whether any was moved. The replayed steps are limited, because a long run is not read
        line by line anyway.
        """
        improved = False
        while self.reordering < _REORDERING_MAX:
            moved = sum(self.move(here) for here in range(len(self.best.schedule)))
            if not moved:
                break
            improved = True
        return improved

    def move(self, here: int) -> bool:
        """Try to move the choice at `here` so that there are fewer switches between nodes."""
        for there in self.possible_places(here):
            if self.reordering >= _REORDERING_MAX:
                break
            schedule = list(self.best.schedule)
            schedule.insert(there, schedule.pop(here))
            same = min(here, there)
            self.reordering += len(schedule) - same
            if self.attempt(same, schedule):
                return True
        return False

    def places(self, here: int) -> Iterator[int]:
        """Yield the positions next to other steps of its node to try for the choice at `here`.

        A position is skipped unless the schedule would then change from one node to another less
        often.
        """
        nodes = [choice.node for choice in self.best.schedule]
        if here >= len(nodes) or not nodes[here]:
            return
        node = nodes.pop(here)
        # The nodes before and after each position.
        before = [*accumulate(["", *nodes], _last)]
        behind = [*accumulate(["", *reversed(nodes)], _last)][::-1]

        def switches(place: int) -> int:
            """Return how many changes of node the schedule gains with the choice at `place`."""
            one, other = before[place], behind[place]
            known = sum(each not in ("", node) for each in (one, other))
            return known - ("" not in (one, other) and one != other)

        earlier = (there + 1 for there in range(here - 1) if nodes[there] == node)
        later = (there for there in range(here + 1, len(nodes)) if nodes[there] == node)
        now = switches(here)
        yield from (there for there in chain(earlier, later) if switches(there) < now)

    def possible_places(self, here: int) -> Iterator[int]:
        """Yield those `places` of the choice at `here` that disable no step."""
        best = self.best
        # The state after the steps up to `reached`, without that choice.
        world = None
        reached = here
        for there in self.places(here):
            if there < here:
                if find(best.worlds[there], best.schedule[here]):
                    yield there
                continue
            passed = best.schedule[reached + 1 : there + 1]
            run = self.follow(best.worlds[here] if world is None else world, passed, RunChecker())
            if len(run.worlds) <= len(passed):
                return
            yield there
            world = run.world
            reached = there

    # -- one candidate ---------------------------------------------------------------------------

    def ends_in_agreement(self, same: int, schedule: list[Choice]) -> bool:
        """Return whether `converges` passes the last state of a candidate; see `attempt`.

        A divergence tends to last, so such a candidate is not worth a continuation of each state.
        """
        end = self.follow(self.best.worlds[same], schedule[same:], RunChecker()).world
        return self.follow(end, [], None).wrong is None

    def attempt(self, same: int, schedule: list[Choice]) -> bool:
        """Replay `schedule`, and keep it if it still fails and is simpler than the best so far.

        Return whether it was kept. Its first `same` steps must be those of the best schedule.
        """
        if tuple(schedule) in self.tried:
            return False
        is_futile = self.deadline.is_futile(len(self.states) - self.gained_at, _NEW_STATES_MAX)
        if len(self.best.schedule) > _LONG_RUN and not is_futile:
            without_gain = self.effort - self.effort_at_gain
            is_futile = self.deadline.is_futile(without_gain, _STEPS_WITHOUT_GAIN_MAX)
        if is_futile or self.effort >= self.effort_max or self.deadline.has_passed():
            raise _OutOfEffortError
        self.tried.add(tuple(schedule))
        if self.is_continued and self.ends_in_agreement(same, schedule):
            return False
        # Start after the common prefix. It has no violation, or the best run would be shorter.
        monitor = self.monitor_from(same)
        same = same if monitor is None else monitor.seen
        tail = self.follow(self.best.worlds[same], schedule[same:], monitor)
        if self.world.tables.has_programs:
            self.states.update(each.numbers for each in tail.worlds)
        run = Run(
            (*self.best.schedule[:same], *tail.schedule),
            (*self.best.worlds[:same], *tail.worlds),
            tail.wrong,
            judged=tail.judged,
            kind=tail.kind,
        )
        if not self.breaks(run) or not _is_better(run, self.best):
            return False
        if measure(run.schedule)[:2] < measure(self.best.schedule)[:2]:
            self.gained_at = len(self.states)
            self.effort_at_gain = self.effort
        self.best = run
        if monitor is not None:
            self.snapshots = {
                at: each for at, each in self.snapshots.items() if at <= same
            } | monitor.snapshots
        if self.progress is not None:
            self.progress(run.schedule)
        return True


def _simpler_crashes(choice: Choice) -> list[Choice]:
    """Return the whole handler of `choice`, its crash alone, and each that spares a link less."""
    simpler = []
    if choice.crashing:
        simpler += [replace(choice, crashing=""), Choice(Kind.CRASH, choice.node)]
    for emptied in choice.spared:
        simpler.append(choice.sparing([name for name in choice.spared if name != emptied]))
    return simpler
