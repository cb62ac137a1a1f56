"""Stochastic local search for a shorter counterexample, with a fixed seed.

A 1-minimal schedule can still hold a needless election, because removing it takes several changes
at once. This search is a random walk over counterexamples: it edits the current one as a plan (see
`plans.py` and `edits.py`), replays the result, and moves there if the property still fails. Like
simulated annealing at a constant temperature, it also accepts runs of equal length, and sometimes
longer ones, to leave a local minimum. The likeliest edits are not left to luck: it first tries to
delete each retry of a call, and each step of the best run with the steps that it causes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise

from happysim.content.prng import Random
from happysim.errors import ProtocolError
from happysim.model.choice import Choice, Kind
from happysim.search.run_checker import RunChecker, checker_of
from happysim.search.runs.work import call_cost
from happysim.search.schedule import Run
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.edits import Editor, Plan, swapped
from happysim.search.shrinking.plans import PlanMatcher, PlanRun, Step
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.worlds.tables.rows import NOWHERE, Move
from happysim.worlds.world import World

# The most work of one search, in replayed steps; see `LocalSearch.effort`. It takes a few seconds.
EFFORT_MAX = 200_000
# It gives up after this many steps times the square of the length without an improvement, because
# both the number of edits and the cost of each grow with the length.
_PATIENCE = 100
# Quick shrinking also gives up after this much work without an improvement.
_QUICK_PATIENCE = 15_000
# With a probability of 1 / this, a candidate may be one step longer than the current run. The draw
# is repeated for each further step.
_UPHILL_ODDS = 7
# The most steps by which the walk may exceed the best run, or pay for the removal of a fault.
_DETOUR_MAX = 4
# A replay is abandoned once more steps than this have matched nothing.
_MISSES_MAX = 3
# Repairs to try for each step that an edit has saved.
_REPAIRS_PER_STEP = 2
# How often each deletion from the best run is tried, because its repairs are random.
_SWEEPS = 4
# If a plan ends without a violation, up to this many steps continue its last step.
_CONTINUATION_MAX = 3
_SEED = 0


def suits_local_search(world: World, schedule: Sequence[Choice]) -> bool:
    """Return whether the local search can edit `schedule`, which starts in `world`.

    It cannot make up clock readings, and the steps of programs and external nodes are too slow.
    """
    return not (world.tables.costly_slots or any(choice.reading for choice in schedule))


def _faults(plan: Plan) -> int:
    return sum(step.choice.is_fault for step in plan)


def _cost(run: PlanRun) -> tuple[int, int]:
    return _faults(run.steps), len(run.steps)


class _CachedChecker(RunChecker):
    """Checks a property of states or steps once for each combination of the values it reads."""

    def __init__(self, prop: Property) -> None:
        self._prop, self._cached = prop, MemoizedProperty.of(prop)
        self._is_of_steps = prop.sort is Sort.STEP_ALWAYS
        self._is_quiescent = prop.sort is Sort.QUIESCENT

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        if self._is_of_steps:
            return self._cached(before, after).wrong
        if self._is_quiescent and not self._prop.applies_to(after):
            return None
        return self._cached(after).wrong


class LocalSearch:
    """Searches near the counterexample `start` for ones with fewer faults or steps.

    Args:
        start: A run that violates `prop`.
        prop: The property.
        breaks: Returns whether a run fails in the same way as `start`.
        within: The state constraint, if there is one.
    """

    _patience, _continuation_max = _PATIENCE, _CONTINUATION_MAX

    def __init__(
        self,
        start: Run,
        prop: Property,
        breaks: Callable[[Run], bool],
        within: Callable[[World], bool] | None,
    ) -> None:
        self._prop, self._breaks, self._within = prop, breaks, within
        self._random = Random(_SEED, "shrink")
        self._matcher = PlanMatcher(start.worlds[0].tables)
        self._editor = Editor(self._matcher, self._random)
        self._checker = RunChecker() if prop.sort is Sort.NO_RAISE else None
        if prop.sort not in (Sort.NO_RAISE, Sort.MONITOR):
            self._checker = _CachedChecker(prop)
        self._best = self._current = self._matcher.planned(start)
        self._steps, self._other_effort, self._call_cost = 0, 0, call_cost(start.world)

    @property
    def effort(self) -> int:
        """The work so far: replayed steps, candidates, and the cost of distinct handler calls."""
        return self._steps + self._other_effort + self._call_cost * len(self._matcher.calls)

    def improvements(self, effort_max: int, deadline: Deadline) -> Iterator[list[Choice]]:
        """Yield schedules that violate the property, each with fewer faults or else fewer steps.

        Stop at `effort_max`, at `deadline`, or after a long time without progress.
        """
        improved_at, effort_then, deletions = 0, 0, self._deletions()
        while self._steps < improved_at + self._patience * len(self._best.steps) ** 2:
            if self.effort >= effort_max or deadline.has_passed():
                return
            if deadline.is_futile(self.effort - effort_then, _QUICK_PATIENCE):
                return
            # Other runs may hit other bugs in the user's code, which are not the one to show.
            with suppress(ProtocolError, PropertyError):
                base = self._best if deletions else self._current
                plan = deletions.pop() if deletions else self._editor.edited(base)
                self._current = self._neighbour(base, plan) or self._current
            if _cost(self._current) < _cost(self._best):
                self._best, improved_at, effort_then = self._current, self._steps, self.effort
                deletions = self._deletions()
                yield [match.choice for match in self._best.matches]

    def _deletions(self) -> list[Plan]:
        bursts = self._editor.deletions(self._best.steps)[::-1] * _SWEEPS
        return bursts + self._editor.without_retries(self._best)

    def _neighbour(self, current: PlanRun, plan: Plan) -> PlanRun | None:
        """Replay `plan`, an edit of `current`, and return the result if it is a counterexample."""
        self._steps += 1
        if plan[: len(current.steps)] == current.steps:
            return None
        length_max = self._length_max(plan)
        repairs = _REPAIRS_PER_STEP * (len(current.steps) - len(plan))
        if self._matcher.is_ordered and self._random.below(2):
            # The replay puts back those that the edited plan still needs.
            fillers = self._matcher.fillers(current)
            plan = [step for step in plan if step.id not in fillers]
        run = self._replay(plan, current, length_max)
        for _ in range(repairs):
            if run.wrong is not None or not run.missed or len(plan) >= length_max:
                break
            if (longer := self._editor.repaired(plan, run)) is None:
                continue
            other = self._replay(longer, run, length_max)
            is_closer = len(other.missed) < len(run.missed) and run.missed[0] not in other.missed
            if other.wrong is not None or is_closer:
                plan, run = longer, other
        return self._accepted(run, length_max)

    def _accepted(self, run: PlanRun, length_max: int) -> PlanRun | None:
        """Return the counterexample of at most `length_max` steps that `run` gives, if any."""
        if run.wrong is None or not self._breaks(run.as_run()):
            return None
        return self._matcher.replanned(run)

    def _length_max(self, plan: Plan) -> int:
        """Draw the most steps that a replay of the edited `plan` may take and still be accepted.

        It sometimes exceeds the current run's length, so that the search can leave a local minimum.
        """
        length, longest = len(self._current.steps), len(self._best.steps) + _DETOUR_MAX
        if _faults(plan) < _faults(self._current.steps):
            return length + _DETOUR_MAX
        while length < longest and not self._random.below(_UPHILL_ODDS):
            length += 1
        return length

    def _replay(self, plan: Plan, base: PlanRun, length_max: int) -> PlanRun:
        """Replay `plan` up to `length_max` steps, reusing its common prefix with the run `base`."""
        pairs = enumerate(zip(plan, base.steps, strict=False))
        same = next((at for at, (a, b) in pairs if a is not b), min(len(plan), len(base.steps)))
        run = PlanRun(plan[:same], base.matches[:same], base.worlds[: same + 1])
        checker = self._checker or self._monitor_after(run)
        places = {step.id: at for at, step in enumerate(run.steps)}
        for step, message in self._steps_to_replay(plan[same:], places, run):
            self._steps += 1
            if self._take(step, message, run, checker):
                places[step.id] = len(run.steps) - 1
            else:
                run.missed.append(step)
            is_hopeless = len(run.steps) >= length_max or len(run.missed) > _MISSES_MAX
            if run.wrong is not None or is_hopeless:
                break
        planned = {step.id for step in plan}
        run.missed = [step for step in run.missed if step.id in planned]
        return run

    def _steps_to_replay(
        self, plan: Plan, places: dict[int, int], run: PlanRun
    ) -> Iterator[tuple[Step, int]]:
        """Yield each step to replay, with the number of the message that it delivers.

        These are the steps of `plan`, the deliveries that clear a FIFO link for one of them, and a
        few more at the end. `places` has the position in `run` of each step's id. The caller
        extends `run` and `places` between items.
        """
        matcher, left = self._matcher, plan[::-1]
        while left:
            step = left.pop()
            cause, choice = places.get(step.cause), step.choice
            if step.source != NOWHERE:
                sent = () if cause is None else run.matches[cause].sent
                message = matcher.message_for(step, sent, run)
                if message == NOWHERE and (others := self._substitutes(step, sent, left, run)):
                    pair = step.node, self._random.choice(others)
                    *left, step = (swapped(each, *pair) for each in (*left, step))
                    message = matcher.message_for(step, sent, run)
                yield from self._after_those_ahead(step, message, run)
                continue
            what = choice.what
            if choice.kind is Kind.ACT:
                what = matcher.actions.like(what, run.worlds, cause, step.node)
            elif step.label:
                what = matcher.call_timers.like(what, step.label, run.worlds[-1], step.node)
            same = what == choice.what
            yield step if same else step._replace(choice=replace(choice, what=what)), NOWHERE
        for _ in range(self._continuation_max):
            length = len(run.steps)
            if not length or not (sequels := matcher.sequels(run)):
                return
            option = self._random.choice(sequels)
            step = matcher.step_for(run, length, run.matches[-1].node, option)
            message = option if isinstance(option, int) else NOWHERE
            yield from self._after_those_ahead(step, message, run)
            if len(run.steps) == length:
                return

    def _substitutes(self, step: Step, sent: Sequence[int], left: Plan, run: PlanRun) -> list[int]:
        """Return the processes that can take over the role of the receiver of `step`.

        Its cause has now `sent` such a message to them instead, as it does once a reconfiguration
        is deleted. Neither `run` nor the steps that are `left` deliver that message.
        """
        others = self._matcher.other_receivers(step, sent)
        siblings = (each for each in (*run.steps, *left) if others and each.cause == step.cause)
        busy = {each.node for each in siblings}
        return [each for each in others if each not in busy]

    def _after_those_ahead(
        self, step: Step, message: int, run: PlanRun
    ) -> Iterator[tuple[Step, int]]:
        for ahead in self._matcher.ahead_of(message, run.worlds[-1]):
            yield self._matcher.delivery(run, len(run.steps), ahead), ahead
        yield step, message

    def _take(self, step: Step, message: int, run: PlanRun, checker: RunChecker) -> bool:
        """Extend `run` by `step`, and return whether that was possible."""
        before = run.worlds[-1]
        match = self._matcher.match(step, message, before)
        if match is None:
            return False
        choice, node, move, _, _ = match
        if isinstance(move, Move) and move.raised is not None:
            if not self._prop.is_broken_by(move.raised):
                return False
            run.wrong = move.raised.reason
        else:
            after = before.take(choice, node, move)
            if self._within is not None and not self._within(after):
                return False
            run.worlds.append(after)
            run.wrong = checker.step(before, choice, after)
        run.steps.append(step)
        run.matches.append(match)
        return True

    def _monitor_after(self, run: PlanRun) -> RunChecker:
        """Return a new monitor that has seen `run`."""
        checker = checker_of(self._prop)
        checker.first(run.worlds[0])
        for match, (before, after) in zip(run.matches, pairwise(run.worlds), strict=True):
            checker.step(before, match.choice, after)
        self._steps += len(run.steps)
        return checker


class WholeRunSearch(LocalSearch):
    """A local search for a property that is too costly to check after each step, or cannot be.

    `evaluate` gets a candidate and the most steps that are acceptable. It returns the violating run
    to which the candidate leads, or None, and the cost of finding that out in replayed steps.
    """

    _patience, _continuation_max = _PATIENCE // 2, 0

    def __init__(
        self,
        start: Run,
        prop: Property,
        evaluate: Callable[[Run, int], tuple[Run | None, int]],
        within: Callable[[World], bool] | None = None,
    ) -> None:
        super().__init__(start, prop, bool, within)
        self._checker, self._evaluate = RunChecker(), evaluate

    def _accepted(self, run: PlanRun, length_max: int) -> PlanRun | None:
        if len(run.missed) > _MISSES_MAX or run.wrong is not None:
            return None
        found, effort = self._evaluate(run.as_run(), length_max)
        self._other_effort += effort
        return None if found is None else self._matcher.planned(found)
