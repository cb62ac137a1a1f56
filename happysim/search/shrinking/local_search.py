"""Stochastic local search for a shorter counterexample, with a fixed seed.

A 1-minimal schedule can still hold a needless election, because removing it takes several changes
at once. This search is a random walk over counterexamples: it edits the current one as a plan (see
`plans.py` and `edits.py`), replays the result, and moves there if the property still fails. Like
simulated annealing at a constant temperature, it also accepts runs of equal length, and sometimes
longer ones, to leave a local minimum.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import pairwise

from happysim.content.prng import Random
from happysim.errors import ProtocolError
from happysim.model.choice import Choice
from happysim.search.run_checker import RunChecker, checker_of
from happysim.search.schedule import Run
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.edits import Editor, Plan
from happysim.search.shrinking.plans import PlanMatcher, PlanRun, Step
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.worlds.tables.rows import NOWHERE, Move
from happysim.worlds.world import World

# The search replays at most this many steps, which takes a few seconds.
EFFORT_MAX = 150_000
# It gives up after this many steps times the square of the length without an improvement, because
# both the number of edits and the cost of each grow with the length.
_PATIENCE = 100
# With a probability of 1 / this, a candidate may be one step longer than the current run. The draw
# is repeated for each further step.
_UPHILL_ODDS = 7
# The most steps by which the walk may exceed the best run, or pay for the removal of a fault.
_DETOUR_MAX = 4
# A replay is abandoned once more steps than this have matched nothing.
_MISSES_MAX = 3
# Repairs to try for each step that an edit has saved.
_REPAIRS_PER_STEP = 2
# If a plan ends without a violation, up to this many deliveries continue its last step.
_CONTINUATION_MAX = 3
_SEED = 0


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
        # Steps replayed, plus one for each candidate.
        self.effort = 0

    def improvements(self, effort_max: int, deadline: Deadline) -> Iterator[list[Choice]]:
        """Yield schedules that violate the property, each with fewer faults or else fewer steps.

        Stop after `effort_max` replayed steps, at `deadline`, or after a long time without
        progress.
        """
        improved_at = 0
        while self.effort < min(effort_max, improved_at + _PATIENCE * len(self._best.steps) ** 2):
            if deadline.has_passed():
                return
            # Other runs may hit other bugs in the user's code, which are not the one to show.
            with suppress(ProtocolError, PropertyError):
                self._current = self._neighbour() or self._current
            if _cost(self._current) < _cost(self._best):
                self._best, improved_at = self._current, self.effort
                yield [match.choice for match in self._best.matches]

    def _neighbour(self) -> PlanRun | None:
        """Try one edit of the current run, and return the result if it is a counterexample."""
        self.effort += 1
        current = self._current
        plan = self._editor.edited(current)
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
        sent = {step.id: match.sent for step, match in zip(run.steps, run.matches, strict=True)}
        for step, message in self._steps_to_replay(plan[same:], sent, run):
            self.effort += 1
            if self._take(step, message, run, checker):
                sent[step.id] = run.matches[-1].sent
            else:
                run.missed.append(step)
            is_hopeless = len(run.steps) >= length_max or len(run.missed) > _MISSES_MAX
            if run.wrong is not None or is_hopeless:
                break
        planned = {step.id for step in plan}
        run.missed = [step for step in run.missed if step.id in planned]
        return run

    def _steps_to_replay(
        self, plan: Plan, sent: dict[int, tuple[int, ...]], run: PlanRun
    ) -> Iterator[tuple[Step, int]]:
        """Yield each step to replay, with the number of the message that it delivers.

        These are the steps of `plan`, the deliveries that clear a FIFO link for one of them, and a
        few deliveries at the end. `sent` has the messages sent by each step's id. The caller
        extends `run` and `sent` between items.
        """
        matcher = self._matcher
        for step in plan:
            message = NOWHERE
            if step.source != NOWHERE:
                message = matcher.message_for(step, sent.get(step.cause, ()), run)
            yield from self._after_those_ahead(step, message, run)
        for _ in range(_CONTINUATION_MAX):
            length = len(run.steps)
            if not length or not run.matches[-1].sent:
                return
            message = self._random.choice(run.matches[-1].sent)
            yield from self._after_those_ahead(matcher.delivery(run, length, message), message, run)
            if len(run.steps) == length:
                return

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
        self.effort += len(run.steps)
        return checker
