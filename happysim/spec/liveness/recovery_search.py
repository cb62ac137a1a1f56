"""The search behind `recovers`: is a goal reachable from a state without any new fault?"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import cycle
from weakref import WeakKeyDictionary

from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.spec.property import Property, PropertyError
from happysim.worlds.tables.rows import FAIL, Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

_Numbers = tuple[int, ...]


class RecoverySearch:
    """Searches for fault-free runs to `goal`, visiting at most `worlds_max` states each time."""

    def __init__(self, goal: Property, worlds_max: int) -> None:
        self.goal, self.worlds_max = goal, worlds_max
        # The result for each state that was checked, or that lies on a run to the goal.
        self._known: WeakKeyDictionary[Tables, dict[_Numbers, bool | str]] = WeakKeyDictionary()

    def __reduce__(self) -> tuple[object, ...]:
        return RecoverySearch, (self.goal, self.worlds_max)

    def judge(self, world: World) -> bool | str:
        """Return True if a fault-free run from `world` reaches the goal, and else a message."""
        if not isinstance(world, World):
            raise PropertyError(
                f"{self.goal.name}: @recovers explores possible futures, which a simulation "
                "cannot do; check it with a search, or use @eventually"
            )
        numbers = world.numbers
        if world.history_number >= 0:
            _ = world.history  # Log it as read, because the goal may read a later history.
        known = self._known.setdefault(world.tables, {})
        if numbers not in known:
            unwatched = World(world.tables, world.cells, world.ledger, world.history_number)
            with world.tables.using_up(True):
                known[numbers] = self._search(unwatched, known)
        return known[numbers]

    def _search(self, first: World, known: dict[_Numbers, bool | str]) -> bool | str:
        goal = self.goal
        before: dict[_Numbers, _Numbers | None] = {first.numbers: None}
        for count, world in enumerate(_worlds_from(first, before)):
            if known.get(world.numbers) is True or goal.ask(goal.function, world) is None:
                at: _Numbers | None = world.numbers
                while at is not None:
                    known.setdefault(at, True)
                    at = before[at]
                return True
            if count == self.worlds_max:
                why = f"no calm run from here was found to get there (calm_worlds={count})"
                break
        else:
            why = "no calm run from here gets there"
        return "; ".join(filter(None, (goal.ask(goal.function, first), why)))


def _worlds_from(first: World, before: dict[_Numbers, _Numbers | None]) -> Iterator[World]:
    """Yield each state that is reachable without faults, and record its parent in `before`.

    Two orders alternate. Breadth first ensures that no state is postponed forever. The other takes
    the deepest state among those with the fewest timers and actions on their path, because
    protocols normally make progress that way.
    """
    start = (0, 0, 0, first)
    nearest, likeliest, done = deque([start]), [start], set[int]()
    for take in cycle((lambda: heappop(likeliest), nearest.popleft)):
        if len(done) == len(before):
            return
        timers, height, number, world = take()
        if number in done:
            continue
        done.add(number)
        yield world
        for choice, slot, move in world.enabled():
            if _is_fault_free(choice, move):
                after = world.take(choice, slot, move)
                if after.numbers not in before:
                    more = timers + (choice.kind in (Kind.FIRE, Kind.ACT))
                    entry = more, height - 1, len(before), after
                    before[after.numbers] = world.numbers
                    nearest.append(entry)
                    heappush(likeliest, entry)


def _is_fault_free(choice: Choice, move: Move | int) -> bool:
    if isinstance(move, Move) and move.raised is not None:
        return False
    # A node that has failed has to crash before it can restart.
    if not choice.is_fault or (isinstance(move, Move) and move.cost == FAIL):
        return True
    return choice.kind is Kind.MEND or (
        choice.kind in REPAIRS and not (choice.what or choice.crashing)
    )
