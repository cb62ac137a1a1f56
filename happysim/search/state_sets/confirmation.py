"""The second witness of a proof over sets of states: it must cover the states of real runs.

Each local state that the check's guided runs have recorded (`vacuity/reached.py`) is looked up. If
the proof lacks it, its run is repeated, because a guided run may be a guess. Then all states of
some more recorded runs are looked up, and of some random ones. These runs take their steps by the
rules of `World`, and evaluate no property. So they can withhold a proof, but never accuse a design.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import count, islice

from happysim.content.plain_text import count_of
from happysim.content.prng import Random
from happysim.model.choice import Choice, Kind
from happysim.model.note import Note, NoteKind
from happysim.model.waivers import UNCONFIRMED_PROOFS
from happysim.search.checked_search import CheckedSearch
from happysim.search.property_checker import bound
from happysim.search.runs import work as prices
from happysim.search.runs.walk import Enabled
from happysim.search.state_sets.extent import Extent
from happysim.search.state_sets.run_sizes import RunSizes, exceeded
from happysim.search.state_sets.sizes import Quantity
from happysim.search.unreachable_states import raise_unless_of_user_code
from happysim.search.vacuity.reached import Path, Reached
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.world import World

# The runs get this part of the work of the proof. They take less time, as most steps are cached.
_PART_OF_PROOF = 1 / 12
# A proof without a bound of its own gets at least this much, which is enough for a few runs.
_WORK_MIN = prices.SECOND // 60
# They cannot pause for a limit or for another search, so they get at most this much.
_WORK_MAX = prices.SECOND
# The random runs take these numbers of steps in turn, at most.
_LENGTHS = (32, 128, 512)
# They inject a fault in one of so many steps, in turn. Rare faults fall late in a run.
_FAULT_RARITIES = (8, 2, 32, 4, 16)
# A small scenario is exhausted once so many runs in a row have visited no new state.
_QUIET_RUNS = 8
# So many runs to local states that the proof lacks are repeated. The first real one suffices.
_SUSPECTS_MAX = 4
_REPAIRS = (Kind.RESTART, Kind.HEAL, Kind.MEND)

UNCONFIRMED = "it has left out a state that a run reaches"


class _Uncovered(Exception):
    """A run has reached what the proof lacks. The message names that."""


def disagreement(
    search: CheckedSearch,
    extent: Extent,
    limits: Mapping[Quantity, int],
    reached: Reached,
    work: int,
) -> Note | None:
    """Return a note if a run of `search` leaves the `extent` of a finished attempt.

    The runs stay within the `limits` that the attempt has cut at. They begin with those that
    `reached` has, and get a part of the `work` that the proof has taken.
    """
    if UNCONFIRMED_PROOFS in search.tables.allows:
        return None
    work_max = min(_PART_OF_PROOF * work, _WORK_MAX)
    if not limits:
        work_max = max(work_max, _WORK_MIN)
    runs = _Runs(search, extent, limits, RunSizes(extent.graph))
    try:
        if not limits:  # Most states that a bounded proof lacks are beyond its bound.
            runs.repeat(_suspects(extent, reached), _WORK_MAX)
        runs.repeat(reached.runs, work_max / 2)
        runs.walk(work_max)
    except _Uncovered as uncovered:
        return _note(str(uncovered), runs.schedule)
    except BaseException as error:
        raise_unless_of_user_code(error)
        return _note(f"an error ({type(error).__name__})", runs.schedule)
    return None


def _suspects(extent: Extent, reached: Reached) -> list[Path]:
    """Return the first runs of `reached` to local states that `extent` lacks."""
    paths = reached.local_states.items()
    outside = (path for local, path in paths if not extent.has_local_state(*local))
    return list(islice(outside, _SUSPECTS_MAX))


def _note(missing: str, schedule: Sequence[Choice]) -> Note:
    where = "at its start"
    if schedule:
        where = f"in {count_of(len(schedule), 'step')}, of which the last is `{schedule[-1]}`"
    text = (
        f"there is no proof, because the search over sets of states has left out {missing} that a "
        f"run reaches {where}. This is a bug of happysim and not of your design; please report it. "
        f'To accept the proof anyway, pass allows=["{UNCONFIRMED_PROOFS}"] to World.of'
    )
    return Note(NoteKind.WARNING, text, detail=UNCONFIRMED_PROOFS)


class _Runs:
    """Runs of `search` within `limits`, which raise `_Uncovered` if they leave `extent`.

    Attributes:
        schedule: The steps of the last run.
    """

    def __init__(
        self, search: CheckedSearch, extent: Extent, limits: Mapping[Quantity, int], sizes: RunSizes
    ) -> None:
        self._tables = search.tables
        self._extent = extent
        self._limits = limits
        self._sizes = sizes
        within = search.bounds.within
        self._constraint = within and MemoizedProperty("within", bound(within))
        self._starts = [search.checker.world_of(start.numbers) for start in search.starts.values()]
        self._call_price = prices.budget_of_call(search)
        self._random = Random(1, "confirmation")
        self._work = 0
        self._visited: set[tuple[int, ...]] = set()
        # Pairs of a process and a local state: those that a step was tried to, and those whose
        # steps were listed.
        self._tried: set[tuple[int, int]] = set()
        self._listed: set[tuple[int, int]] = set()
        self.schedule: list[Choice] = []

    def repeat(self, paths: Sequence[Path], work_max: float) -> None:
        """Follow `paths` until the work is `work_max`. A path may be a guess that soon ends."""
        known: dict[tuple[tuple[int, ...], Choice], World | None] = {}
        for start, schedule in paths:
            world = self._begin(start)
            for choice in schedule:
                if self._work >= work_max:
                    return
                if world is None:
                    break
                key = world.numbers, choice
                if key in known:
                    self._work += 1
                    self.schedule.append(choice)
                else:
                    self._work += self._call_price
                    step = find(world, choice)
                    known[key] = step and self._after(world, step)
                world = known[key]

    def walk(self, work_max: float) -> None:
        """Make random runs until the work is `work_max`, or they visit nothing new."""
        quiet_runs = 0
        for number in count():
            if self._work >= work_max or quiet_runs == _QUIET_RUNS * len(self._starts):
                return
            visited = len(self._visited)
            rarity = _FAULT_RARITIES[number % len(_FAULT_RARITIES)]
            world = self._begin(self._random.below(len(self._starts)))
            for _ in range(_LENGTHS[number % len(_LENGTHS)]):
                if world is None or self._work >= work_max:
                    break
                world = self._after_any(world, rarity)
            quiet_runs = 0 if len(self._visited) > visited else quiet_runs + 1

    def _begin(self, start: int) -> World | None:
        self.schedule = []
        world = self._starts[start]
        return world if self._arrive(world, world) else None

    def _after_any(self, world: World, fault_rarity: int) -> World | None:
        """Return the state after a random step that stays inside the bounds, if there is one."""
        for step in self._in_order(self._enabled(world), fault_rarity):
            if (after := self._after(world, step)) is not None:
                return after
        return None

    def _enabled(self, world: World) -> list[Enabled]:
        steps = list(world.enabled())
        self._work += prices.SET_LISTED_STEP * len(steps)
        for slot in range(len(world.cells)):
            local = slot, world.state_number(slot)
            if local not in self._listed:
                self._listed.add(local)
                self._work += self._call_price * sum(step[1] == slot for step in steps)
        if self._tables.network.kind == "ordered":  # An ignored message is in the way there.
            return steps
        return [step for step in steps if not is_ignored(step[2])]

    def _in_order(self, steps: list[Enabled], fault_rarity: int) -> Iterator[Enabled]:
        """Yield `steps` in random order, but first those that may leave the proof."""
        yield from filter(self._may_leave, steps)
        groups = [
            [step for step in steps if not _is_fault(step)],
            [step for step in steps if _is_fault(step)],
        ]
        if self._random.below(fault_rarity) == 0:
            groups.reverse()
        for group in groups:
            while group:
                new = list(filter(self._is_new, group))
                step = self._of_random_kind(new if new and self._random.below(4) else group)
                group.remove(step)
                yield step

    def _of_random_kind(self, steps: list[Enabled]) -> Enabled:
        """Return one of `steps`. Many partitions or messages must not crowd out the others."""
        kind = self._random.choice(list(dict.fromkeys(choice.kind for choice, _, _ in steps)))
        return self._random.choice([step for step in steps if step[0].kind is kind])

    def _is_new(self, step: Enabled) -> bool:
        _, slot, move = step
        if not isinstance(move, Move):
            return False
        return (slot, self._tables.state(slot, move.cell)) not in self._tried

    def _may_leave(self, step: Enabled) -> bool:
        _, slot, move = step
        if not isinstance(move, Move):
            return False
        if move.raised is not None:
            return True
        state = self._tables.state(slot, move.cell)
        return (slot, state) not in self._tried and not self._extent.has_local_state(slot, state)

    def _after(self, world: World, step: Enabled) -> World | None:
        """Take `step` in `world`. Return the next state, or None if that is outside the bounds."""
        choice, slot, move = step
        self.schedule.append(choice)
        if isinstance(move, Move):
            if move.raised is not None:
                raise _Uncovered("an exception")
            self._tried.add((slot, self._tables.state(slot, move.cell)))
        after = world.take(choice, slot, move)
        if self._arrive(world, after):
            return after
        self.schedule.pop()
        return None

    def _arrive(self, before: World, after: World) -> bool:
        """Return whether `after` is inside the bounds. If so, the proof must cover it."""
        self._work += prices.MEASURED_STEP
        if self._constraint is not None and self._constraint(after).wrong is not None:
            return False
        if self._limits and exceeded(self._sizes.largest([after]), self._limits):
            return False
        if missing := self._extent.missing(before, after):
            raise _Uncovered(missing)
        self._visited.add(after.numbers)
        return True


def _is_fault(step: Enabled) -> bool:
    choice, _, move = step
    if choice.kind in _REPAIRS or is_ignored(move):
        return False
    return not isinstance(move, Move) or bool(move.cost)
