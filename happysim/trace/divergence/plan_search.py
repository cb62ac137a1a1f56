"""Local search for a violation among edited copies of a saved schedule.

First the schedule is followed in a few fixed styles (`plan_follower.py`). Then the runs that most
resemble the recorded one are edited, systematically (`plan_sweeps.py`) and at random
(`plan_edits.py`). The rest of the run is followed again, so that edits add up.

All draws are seeded and the budget counts work, so the result is deterministic.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from heapq import heappop, heappush

from happysim.content.prng import Random
from happysim.model.choice import Choice
from happysim.search.run_checker import checker_of
from happysim.search.runs.work import PLAN_CALL, PLAN_CHECK, PLAN_LONG_CHECK
from happysim.search.schedule import Run
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.trace.divergence.nearby_search import confirmed
from happysim.trace.divergence.plan_edits import Edit, PlanEditor
from happysim.trace.divergence.plan_follower import PlanFollower, Style
from happysim.trace.divergence.plan_steps import Fit, Point
from happysim.trace.divergence.plan_sweeps import PlanSweeper, Sweep
from happysim.trace.file.format import Trace
from happysim.worlds.tables.rows import NOWHERE
from happysim.worlds.world import World

# These only add steps that the trace never names, so their runs count as following it.
_FAITHFUL = (
    Style(misses=4, is_lenient=False),
    Style(misses=4, seeks_effects=True),
    Style(misses=4, is_eager=True),
)
_WIDE = (
    Style(misses=3, is_wide=True, seeks_effects=True),
    Style(misses=3, is_wide=True, turn=3),
    Style(misses=3, is_wide=True, prefers_newest=True, turn=1),
)
# The most steps after the end of a plan: if the property is checked in quiescent states, or not.
_DRAIN_STEPS, _TAIL_STEPS = 100, 12
# The sources of runs without detours get a head start of this many handler calls.
_HEAD_START = 30
# A run's priority falls by one point of its score for this many edits of it.
_USES_PER_POINT = 12
# Each edit that led to a run costs this many points, so that needless ones do not pile up.
_EDIT_POINTS = 2
# The share of edited runs that continue after their plan.
_WITH_TAIL = 0.15
# This many added steps cost a point.
_STEPS_PER_POINT = 8
# The first edits are made to the run that follows the trace, because most bugs need only one edit.
# So are these shares of the later edits: of a sweep, while it has any left, and of the random ones.
_FIRST_EDITS, _SWEEPS_OF_ROOT, _RANDOM_OF_ROOT = 30, 0.75, 0.45
# The search ends after this many random edits during which no run has ended in a new state.
_QUIET_RUNS = 150


class _Source(Enum):
    """Where runs come from, besides the sweeps."""

    STYLES = auto()
    RANDOM = auto()


@dataclass
class _Candidate:
    """A run that may be edited, and is itself the result of so many `edits`.

    `trouble` is the index of its first step that is off course. `sweeps` has its untried edits.
    """

    points: list[Point]
    score: int
    trouble: int
    edits: int
    uses: int = 0
    sweeps: dict[Sweep, Iterator[Edit]] = field(default_factory=dict)


class PlanSearch:
    """Searches from `world` for a run like `trace` that violates `prop`, or reaches it.

    With `any_failure`, a handler that raises counts too. `followed` is the most saved steps that
    one run took with their saved values, and `closest` is that run, with the saved deliveries that
    are now ignored. `worlds` has the numbers of the states that were checked. `speed` is that of
    the scenario's handlers, relative to those of plain nodes.
    """

    def __init__(
        self, trace: Trace, prop: Property, world: World, any_failure: bool, speed: float
    ) -> None:
        self._trace, self._prop, self._first = trace, prop, world
        self._no_raise = prop if prop.sort is Sort.NO_RAISE else None
        if any_failure and self._no_raise is None:
            self._no_raise = no_handler_raises(prop.scenario)
        self._follower = PlanFollower(trace, world, prop.scenario.bounds.constraint)
        self._random, self._memo = Random(0, "plans"), MemoizedProperty.of(prop)
        self._editor = PlanEditor(self._follower, self._random)
        self._sweeper = PlanSweeper(self._follower, self._editor)
        self._check_work = PLAN_LONG_CHECK if any(recoveries_in(prop)) else PLAN_CHECK
        self._call_work = int(PLAN_CALL / speed)
        self._calls_before, self._other_work = world.tables.misses, 0
        self._calls_until = world.tables.misses
        self._styles = [*_WIDE]
        self._queue: list[tuple[int, int, _Candidate]] = []
        self._spent: dict[Sweep | _Source, int] = dict.fromkeys([*Sweep, *_Source], 0)
        self._spent |= dict.fromkeys([Sweep.ROLES, *_Source], _HEAD_START * self._call_work)
        self._root: _Candidate | None = None
        self._best: _Candidate | None = None
        self._ends: set[tuple[int, ...]] = set()
        self.worlds: set[tuple[int, ...]] = set()
        self._runs = self._edits = self._quiet_runs = self.followed = 0
        self.closest: list[Choice] = []

    @property
    def work(self) -> int:
        """The cost so far, in cached steps."""
        calls = self._first.tables.misses - self._calls_before
        checks = self._check_work * self._memo.evaluations
        return self._follower.work + self._call_work * calls + checks + self._other_work

    @property
    def visited(self) -> list[Point]:
        """A run to each state of the runs so far: first the initial state, then the trace's."""
        runs = [*filter(None, [self._root]), *(each for _, _, each in self._queue)]
        found: dict[tuple[int, ...], Point] = {}
        for point in (self._follower.first, *(each for run in runs for each in run.points)):
            found.setdefault(point.world.numbers, point)
        return [*found.values()]

    def follow(self) -> tuple[Property, Run] | None:
        """Follow the trace, adding only steps that it never names. Return a violation, or None."""
        follower = self._follower
        for style in _FAITHFUL:
            end = follower.follow(follower.first, follower.saved.steps, style)
            same = {each.step.id for each in end.since() if each.fit is Fit.SAME}
            if (followed := sum(each >= 0 for each in same)) > self.followed:
                taken = (each for each in end.since() if each.match or each.fit is Fit.SAME)
                self.closest = [e.match.choice if e.match else e.step.choice for e in taken]
                self.followed = followed
            if found := self._add(follower.first, end, edits=0):
                return found
        self._root, self._calls_until = self._best, self._first.tables.misses
        return None

    def run(self, work: int) -> tuple[Property, Run] | None:
        """After `follow`, try other runs until `work` is spent. Return a violation, or None."""
        follower, found, spent = self._follower, None, self._spent
        # Other searches may have called handlers in the meantime.
        self._calls_before += self._first.tables.misses - self._calls_until
        while found is None and self.work < work and self._quiet_runs < _QUIET_RUNS:
            # Each source of runs gets the same work, so that costly runs do not starve cheap ones.
            source, before = min(spent, key=spent.__getitem__), self.work
            if source is _Source.STYLES and self._styles:
                end = follower.follow(follower.first, follower.saved.steps, self._styles.pop(0))
                found = self._add(follower.first, end, edits=0)
            else:
                parent, (start, at, plan, style, needed) = self._next_edit(source)
                found = self._add(start, follower.follow(at, plan, style, needed), parent.edits + 1)
            spent[source] += self.work - before
        self._calls_until = self._first.tables.misses
        return found

    def _next_edit(self, source: Sweep | _Source) -> tuple[_Candidate, Edit]:
        """Return a run and its next edit in the sweep `source`, or else a random edit."""
        self._edits += 1
        root, is_early = self._root, self._edits <= _FIRST_EDITS
        assert root is not None
        if source is Sweep.SEQUELS:
            # Only a run that has regained recorded effects, or lacks none, is worth continuing.
            best = self._best or root
            is_close = best is not root or best.trouble == len(best.points)
            if is_close and (edit := self._swept(best, source)):
                return best, edit
        elif isinstance(source, Sweep):
            is_of_root = is_early or self._is_drawn(_SWEEPS_OF_ROOT)
            if is_of_root and (edit := self._swept(root, source)):
                return root, edit
            parent = self._promising()
            if edit := self._swept(parent, source):
                return parent, edit
        parent = root if is_early or self._is_drawn(_RANDOM_OF_ROOT) else self._promising()
        self._quiet_runs += 1
        edit = self._editor.edit(parent.points, parent.trouble)
        return parent, edit._replace(style=self._style())

    def _swept(self, parent: _Candidate, sweep: Sweep) -> Edit | None:
        if sweep not in parent.sweeps:
            parent.sweeps[sweep] = self._sweeper.sweep(sweep, parent.points, parent.trouble)
        return next(parent.sweeps[sweep], None)

    # -- checking and ranking runs ---------------------------------------------------------------

    def _add(self, start: Point, end: Point, edits: int) -> tuple[Property, Run] | None:
        """Check the steps from `start` to `end`, and keep that run if its last state is new.

        It is the result of so many `edits`.
        """
        states = end.states
        is_new, self._runs = states not in self._ends, self._runs + 1
        self._ends.add(states)
        if is_new:
            self._quiet_runs = 0
            self._keep(end, edits)
        if self._prop.sort is Sort.QUIESCENT:
            end = self._tail(end, _DRAIN_STEPS)
        elif self._trace.cycle is None and (not edits or self._is_drawn(_WITH_TAIL)):
            end = self._tail(end, _TAIL_STEPS)
        if self._seems_wrong(start, end, is_new) and (found := self._confirmed(end, edits > 0)):
            return found
        raising, self._follower.raising = self._follower.raising, []
        if raising and self._no_raise is not None:
            return confirmed(self._trace, self._no_raise, self._first, raising[0], None)
        return None

    def _keep(self, end: Point, edits: int) -> None:
        follower, points = self._follower, end.since()
        last = {each.step.id: at for at, each in enumerate(points) if each.step.id >= 0}
        progress = {at: follower.progress(points[at]) for at in last.values()}
        added = sum(each.step.id < 0 and each.match is not None for each in points)
        score = sum(done for done, _ in progress.values()) - added // _STEPS_PER_POINT
        trouble = min((at for at, (a, b) in progress.items() if a < b), default=len(points))
        candidate = _Candidate(points, score, trouble, edits)
        self._other_work += len(points) // 2
        self._enqueue(candidate)
        if self._best is None or score - edits > self._best.score - self._best.edits:
            self._best = candidate

    def _enqueue(self, candidate: _Candidate) -> None:
        self._runs += 1
        points = candidate.score - _EDIT_POINTS * candidate.edits
        priority = candidate.uses - _USES_PER_POINT * points
        heappush(self._queue, (priority, self._runs, candidate))

    def _promising(self) -> _Candidate:
        """Pick the run to edit that has the best score, for its edits and its uses so far."""
        parent = heappop(self._queue)[2]
        parent.uses += 1
        self._enqueue(parent)
        return parent

    def _seems_wrong(self, start: Point, end: Point, is_new: bool) -> bool:
        """Return whether the run `end` may violate the property after `start`."""
        sort, points = self._prop.sort, [each for each in end.since(start) if each.match]
        known = len(self.worlds)
        self.worlds.update(each.world.numbers for each in (start, *points))
        self._other_work += len(points)
        if self._trace.cycle is not None:
            if is_new:
                self._other_work += PLAN_LONG_CHECK
            return is_new
        if sort.is_of_runs:
            self._other_work += PLAN_CHECK * len(end.since())
            return len(self.worlds) > known
        if sort is Sort.QUIESCENT:
            self._other_work += PLAN_CHECK
            return checker_of(self._prop).first(end.world) is not None
        if sort is Sort.STEP_ALWAYS:
            pairs = ((each.parent.world, each.world) for each in points if each.parent)
            return any(self._memo(*each).wrong is not None for each in pairs)
        is_of_states = sort is not Sort.NO_RAISE
        return is_of_states and any(self._memo(each.world).wrong is not None for each in points)

    def _confirmed(self, end: Point, is_edited: bool) -> tuple[Property, Run] | None:
        schedule, cycle = end.schedule, self._trace.cycle
        if cycle:
            stem = len(self._follower.saved.steps) - cycle
            points = [each for each in end.since() if each.match]
            starts = (at for at, each in enumerate(points) if each.step.id >= stem)
            cycle = len(points) - next(starts, len(points))
        # A stall may depend on the phase between timers, which is costly to vary. The replay has
        # done that for the saved steps, so it is repeated only for the runs that add to them.
        is_thorough = not is_edited and not {*map(str, schedule)} <= {*self._trace.schedule}
        return confirmed(self._trace, self._prop, self._first, schedule, cycle, is_thorough)

    def _tail(self, at: Point, steps: int) -> Point:
        """Continue `at` without faults: the newest message first, and else a timer or action."""
        follower = self._follower
        for _ in range(steps):
            ages = {message: age for age, message in enumerate(at.origins)}
            waiting = sorted(follower.deliverable(at), key=lambda each: -ages.get(each, -1))
            taken = (follower.take(at, follower.delivery(each), each) for each in waiting)
            after = next((each for each in taken if each and each.match), None)
            if after is None and not (events := self._editor.events(at)):
                break
            at = after or follower.take(at, self._random.choice(events), NOWHERE) or at
        return at

    def _is_drawn(self, probability: float) -> bool:
        return self._random.unit() < probability

    def _style(self) -> Style:
        draw, below = self._is_drawn, self._random.below
        flags = draw(0.3), draw(0.1), draw(0.1), draw(0.4)
        return Style(max(0, below(4) - 1), *flags, turn=below(16), adds_events=draw(0.3))
