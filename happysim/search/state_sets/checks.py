"""What is checked on the combinations of a box: properties, the state constraint, and exceptions.

Each check sorts the states and steps of a process into classes, by the parts that it has read so
far. It is evaluated on one example of each. If it then reads another part, the classes are refined.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from typing import Any

from happysim.kernel.state_sets.contract import FAILED, NONE, PASSED, REFINED, Scope
from happysim.search import outside_bound
from happysim.search.property_checker import OUTSIDE_BOUND, RULED_OUT
from happysim.search.runs import work as prices
from happysim.search.state_sets.region import NOT_PER_NODE, Exit, Region
from happysim.search.state_sets.sizes import Quantity
from happysim.search.unreachable_states import raise_unless_of_user_code
from happysim.spec.memoization.memoized_property import (
    OF_STATES,
    Evaluation,
    MemoizedProperty,
    are_local,
)
from happysim.spec.property import Property, Sort
from happysim.worlds.tables.rows import Numbering
from happysim.worlds.world import World

# The mask in which the bit of every field is set.
ALL_FIELDS = -1
# A local state before a step, or `NONE` if there is no step, and the local state after it.
_Pair = tuple[int, int]


class Check:
    """The base of all checks in `region`. It evaluates `function`, which takes so many `worlds`.

    Attributes:
        function: What it evaluates, if anything.
        obstacle: Why the last `FAILED` cannot be a violation that a run would show, or "".
        prop: The property that it checks, if any.
    """

    prop: Property | None = None
    scope = Scope(states=False, steps=False)

    def __init__(self, region: Region, function: MemoizedProperty | None, worlds: int = 1) -> None:
        self._region, self._graph = region, region.graph
        self.function = function
        self._worlds = worlds
        # The keys of the parts that were read, by process and then for the shared state.
        self._reads: list[dict[tuple[Any, ...], None]] = [{} for _ in range(self._graph.count + 1)]
        self._known_reads: set[tuple[Any, ...]] = set()
        self.obstacle = ""
        self._reset_classes()

    def _reset_classes(self) -> None:
        self._classes: dict[tuple[int, int, int], int] = {}
        self._numbers = Numbering(None)
        self._examples: dict[int, _Pair] = {}

    def class_of(self, slot: int, before: int, after: int) -> int:
        """See `SetModel.class_of`."""
        number = self._classes.get((slot, before, after))
        if number is None:
            self._graph.work += prices.SET_CLASS
            number = NONE
            if self._is_of_interest(slot, before, after):
                number = self._numbers.number(self._marks(slot, before, after))
                self._examples.setdefault(number, (before, after))
            self._classes[slot, before, after] = number
        return number

    def evaluate(self, classes: Sequence[int]) -> int:
        """See `SetModel.evaluate`."""
        raise NotImplementedError

    def marks_of(self, slot: int, state: int) -> Hashable:
        """Return a value that is the same for the local states that it cannot tell apart."""
        return self._marks(slot, NONE, state)

    def fields_read(self, slot: int) -> int:
        """Return a mask of the fields of process `slot` that it has read."""
        mask = 0
        for _, part, *indexes in self._reads_of(slot):
            if part == "state":
                return ALL_FIELDS
            if part == "field":
                mask |= 1 << indexes[1]
        return mask

    def reads_timers(self, slot: int) -> bool:
        """Return whether it has read the timers of process `slot`."""
        return any(part in ("state", "timers") for _, part, *_ in self._reads_of(slot))

    def _reads_of(self, slot: int) -> Iterable[tuple[Any, ...]]:
        return self._reads[slot]

    def _is_of_interest(self, slot: int, before: int, after: int) -> bool:
        """Return whether a state or step must be checked. By default, all but raising ones are."""
        return after != NONE

    def _exit_of(self, slot: int, before: int, after: int) -> Exit | None:
        is_step = NONE not in (before, after) and slot < self._graph.count
        return self._region.exit_of(slot, after) if is_step else None

    def _exit_among(self, classes: Sequence[int]) -> Exit | None:
        exits = (self._exit_of(slot, *self._examples[each]) for slot, each in enumerate(classes))
        return next(filter(None, exits), None)

    def _arguments(self, pair: _Pair) -> tuple[int, ...]:
        """Return the state that a process with `pair` has in each world of the function."""
        before, after = pair
        return (after,) if self._worlds == 1 else (before or after, after)

    def _marks(self, slot: int, before: int, after: int) -> Hashable:
        marks: list[Hashable] = []
        if self._reads[slot]:
            parts = self._arguments((before, after))
            worlds = [self._graph.world_with(slot, each) for each in parts]
            marks = [_mark(worlds[read[0]], read[1:]) for read in self._reads[slot]]
        return slot, self._exit_of(slot, before, after), *marks

    def _evaluation(self, classes: Sequence[int]) -> Evaluation | None:
        """Evaluate the function on the examples of `classes`. Return None if they were too coarse.

        An error counts as a failure. If the state is reachable, its replay raises again.
        """
        assert self.function is not None
        columns = zip(*[self._arguments(self._examples[each]) for each in classes], strict=True)
        evaluations = self.function.evaluations
        surcharges = self._graph.tables.surcharges
        charged = surcharges.total
        try:
            result = self.function(*map(self._graph.world, columns))
        except BaseException as error:
            raise_unless_of_user_code(error)
            result = Evaluation(str(error), local=True, reads=self._all_reads())
        calls = self.function.evaluations - evaluations
        self._graph.work += prices.SET_COMBINATION + prices.CHECK * calls
        self._graph.work += surcharges.total - charged
        return None if self._refine(result.reads) else result

    def _all_reads(self) -> tuple[tuple[Any, ...], ...]:
        parts = [("state", slot) for slot in range(self._graph.count)]
        history = [("history",)] if self._graph.shared.keeps_history else []
        return tuple([(at, *part) for at in range(self._worlds) for part in (*parts, *history)])

    def _refine(self, reads: tuple[tuple[Any, ...], ...]) -> bool:
        """Let the classes distinguish the parts `reads`. Return whether any of them is new."""
        if self._known_reads.issuperset(reads):
            return False
        for read in reads:
            if are_local([read]):
                self._reads[read[2] if read[1] in OF_STATES else -1][read] = None
        self._known_reads.update(reads)
        self._reset_classes()
        return True


def _mark(world: World, key: tuple[Any, ...]) -> Hashable:
    """Return `world.mark(key)`, or None for a field that the node has only after an upgrade."""
    if key[0] == "field":
        _, slot, index = key
        if index >= len(world.tables.fields_by_cell[slot][world.cells[slot]]):
            return None
    return world.mark(key)


class ConstraintCheck(Check):
    """Checks that the state constraint accepts exactly the combinations that `region` keeps.

    Attributes:
        has_cut: Whether the constraint has rejected a state.
        cuts: The smallest size of each quantity that the search's own bound has cut.
    """

    def __init__(self, region: Region) -> None:
        super().__init__(region, region.constraint)
        self.scope = Scope(states=region.constraint is not None, steps=False)
        self.has_cut = False
        self.cuts: dict[Quantity, int] = {}

    def _reads_of(self, slot: int) -> Iterable[tuple[Any, ...]]:
        if not self._region.is_per_node:
            return super()._reads_of(slot)
        assert self.function is not None
        reads = self.function.all_reads()
        return [read for read in reads if read[1] in OF_STATES and read[2] == slot]

    def evaluate(self, classes: Sequence[int]) -> int:
        """See `SetModel.evaluate`."""
        leaving = self._exit_among(classes)
        if leaving is not None and leaving.excess is not None:
            quantity, size = leaving.excess
            self.cuts[quantity] = min(size, self.cuts.get(quantity, size))
            return PASSED
        self.has_cut |= leaving is not None
        if self._region.is_per_node:
            return PASSED
        result = self._evaluation(classes)
        if result is None:
            return REFINED
        expected = (None,) if leaving is None else (OUTSIDE_BOUND, RULED_OUT)
        if result.local and result.wrong in expected:
            return PASSED
        self.obstacle = NOT_PER_NODE
        return FAILED


class RaiseCheck(Check):
    """Fails for each step in which a handler raises."""

    def __init__(self, region: Region) -> None:
        super().__init__(region, None)

    def _is_of_interest(self, slot: int, before: int, after: int) -> bool:
        return NONE in (before, after) or slot == self._graph.count

    def evaluate(self, classes: Sequence[int]) -> int:
        """See `SetModel.evaluate`."""
        return FAILED


class PropertyCheck(Check):
    """Evaluates `function`, which is `prop` or one of its parts. See `idle.py` for `quiescent`.

    Attributes:
        is_outside: Whether the last `FAILED` was in a state that `within` cuts off.
        checks_outside: Whether such states are checked.
    """

    def __init__(self, region: Region, prop: Property, function: MemoizedProperty) -> None:
        is_of_steps = prop.sort is Sort.STEP_ALWAYS
        super().__init__(region, function, 2 if is_of_steps else 1)
        faults = region.graph.tables.faults
        # A step property also sees the faults of the network, which change no local state.
        has_hidden_steps = bool(faults.drops or faults.duplicates or faults.blocks_links)
        has_hidden_steps |= region.graph.tables.loses_in_outages
        # So does the delivery of an ignored message, which is a step on ordered links.
        has_hidden_steps |= region.graph.network.is_weaker
        # A real step may change a value, and leave the state that stands for it as it is.
        has_hidden_steps |= region.graph.merges_values
        self.scope = Scope(states=has_hidden_steps or not is_of_steps, steps=is_of_steps)
        self.prop, self.is_outside = prop, False
        self.checks_outside = outside_bound.is_checked(prop) and region.graph.has_real_runs
        self._needs_idle = prop.sort is Sort.QUIESCENT

    def has_passed(self, *worlds: World) -> bool:
        """Return whether the function has passed on states that it cannot tell from `worlds`."""
        assert self.function is not None
        result = self.function.cached(*worlds)
        return result is not None and result.wrong is None

    def _is_of_interest(self, slot: int, before: int, after: int) -> bool:
        leaving = self._exit_of(slot, before, after)
        if after == NONE or not (leaving is None or (leaving.is_by_within and self.checks_outside)):
            return False
        if self._needs_idle and slot < self._graph.count:
            return self._graph.is_idle(slot, after)
        return True

    def evaluate(self, classes: Sequence[int]) -> int:
        """See `SetModel.evaluate`."""
        self.is_outside = self._exit_among(classes) is not None
        if self.is_outside and not self.checks_outside:
            return PASSED
        result = self._evaluation(classes)
        if result is None:
            return REFINED
        if not result.local:
            self.obstacle = "it reads messages in flight, fault budgets or the partition"
        return PASSED if result.local and result.wrong is None else FAILED
