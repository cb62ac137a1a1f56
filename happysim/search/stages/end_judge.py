"""Asks of many states whether a run can end from there, within a limit on the work."""

from __future__ import annotations

import math
from collections.abc import Callable

from happysim.spec.constraint import Predicate
from happysim.spec.continuation_rule import ContinuationRule, fault_free_steps
from happysim.worlds.tables.rows import Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The most steps of one walk. It needs a limit, because a model with `max_depth` may be infinite.
_WALK_STEPS = 200

Judge = Callable[[World], bool | str]


class LimitedJudge:
    """Asks `judge` about each state until that has cost `work_max`, and then passes the rest.

    It also stops once `is_futile` is true for the tables of the search.
    """

    def __init__(self, judge: Judge, work_max: int, is_futile: Callable[[Tables], bool]) -> None:
        self._judge = judge
        self._is_futile = is_futile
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
        elif self._work_left < math.inf and self._is_futile(world.tables):
            self._work_left = 0
        return answer


class WalkingJudge:
    """Gives the answers of `judge` for all states of a finite model, but seldom asks it.

    A state can end if one of its fault-free successors can. So it follows one run inside `within`
    to a state that has passed, and passes all states on the way. Most states then cost one step.
    """

    def __init__(self, judge: Judge, within: Predicate | None) -> None:
        self._judge = judge
        self._within = within
        self._rule: ContinuationRule | None = None
        self._passed: set[tuple[int, ...]] = set()

    def __call__(self, world: World) -> bool | str:
        if self._rule is None or self._rule.tables is not world.tables:
            self._rule = ContinuationRule(world.tables, self._within)
            self._passed.clear()
        path: set[tuple[int, ...]] = set()
        last = world
        with world.tables.using_up(True):
            while last.numbers not in self._passed and len(path) < _WALK_STEPS:
                path.add(last.numbers)
                following = _new_successor(last, path, self._rule)
                if following is None:
                    break
                last = following
        if last.numbers not in self._passed and self._judge(last) is not True:
            return self._judge(world)
        self._passed |= path
        return True


def _new_successor(
    world: World, path: set[tuple[int, ...]], rule: ContinuationRule
) -> World | None:
    """Return the first fault-free successor of `world` that is not on `path` and obeys `rule`."""
    for choice, slot, move in fault_free_steps(world):
        if isinstance(move, Move) and move.raised is not None:
            continue
        after = world.take(choice, slot, move)
        if after.numbers not in path and rule.allows(after):
            return after
    return None
