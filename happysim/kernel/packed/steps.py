"""The steps from a packed state, as additions to its key. This is the reference kernel's hot loop.

The change to the acting process's cell is precomputed, and the change to each receiver's cell is
looked up. So most steps cost one or two additions and one lookup in the visited set.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Iterable, Iterator, MutableSequence
from functools import partial
from operator import getitem
from typing import Any, Protocol

from happysim.kernel.contract import Exploration, Model, Move, Plan
from happysim.kernel.packed.checks import CachedChecks
from happysim.kernel.packed.packing import BITS, MASK, Packing

# A precomputed move: the increment of the key, that of the local key, and the messages sent.
SimpleMove = tuple[int, int, tuple[tuple[int, int], ...]]
# The same for a move that needs more than additions, and then that move and its process's slot.
SpecialMove = tuple[int, int, tuple[tuple[int, int], ...], Move, int]
# The key and the local key after a step, and whether step properties must be checked on it.
Step = tuple[int, int, bool]


class RunningSearch(Protocol):
    """What the steps use of a `ReferenceSearch`, which explains these attributes."""

    plan: Plan
    found: Exploration
    packing: Packing
    checks: CachedChecks
    seen: set[int]
    keys: list[int]
    parents: MutableSequence[int]
    queue: deque[tuple[int, int, int, int]]


class _Cache(dict[int, Any]):
    """A dict that computes its missing entries. A lookup is faster than a call of `cache`."""

    def __init__(self, compute: Callable[[int], Any]) -> None:
        super().__init__()
        self._compute = compute

    def __missing__(self, key: int) -> Any:
        value = self[key] = self._compute(key)
        return value


def _moves(
    model: Model, slot: int, partitions: bool, cell: int
) -> tuple[list[SimpleMove], list[SpecialMove], bool]:
    """Return the simple and the special moves of process `slot`, and whether all are faults.

    `cell` is the number of its local state and inbox. A move is special if it raises, or needs the
    partition, the history or a fault budget.
    """

    def prepare(move: Move) -> SimpleMove:
        if move.cell < 0:  # Its handler raises, so no state follows.
            return 0, 0, ()
        shift = BITS * slot
        change = model.state(slot, move.cell) - model.state(slot, cell)
        return (move.cell - cell) << shift, change << shift, move.sends

    ordinary, faults = model.moves(slot, cell)
    simple, special = [], []
    for move in ordinary:
        raises = move.cell < 0
        may_be_blocked = partitions and move.source >= 0
        if move.record or raises or may_be_blocked:
            special.append((*prepare(move), move, slot))
        else:
            simple.append(prepare(move))
    special += [(*prepare(move), move, slot) for move in faults]
    return simple, special, not ordinary


def _arrivals(model: Model, slot: int, cell: int) -> _Cache:
    """Map each list of messages to what it adds to a key and a local key when it reaches `slot`.

    `cell` is the number of the local state and inbox of that process.
    """

    def increments(batch: int) -> tuple[int, int]:
        shift = BITS * slot
        after = model.put(slot, cell, batch)
        local_change = model.state(slot, after) - model.state(slot, cell)
        return (after - cell) << shift, local_change << shift

    return _Cache(increments)


def _partition_changes(model: Model, shift: int, fault_state: int) -> list[int]:
    """Return what each partition or heal that `fault_state` allows adds to a key."""
    return [(after - fault_state) << shift for after in model.ledger_moves(fault_state)]


class Steps:
    """The steps of `model`, for one search."""

    def __init__(self, model: Model, search: RunningSearch) -> None:
        self._model = model
        self._search = search
        self._found = search.found
        self._checks = search.checks
        self._shifts = search.packing.shifts
        self._fault_state_shift = search.packing.fault_state_shift
        self._history_shift = search.packing.history_shift
        self._has_history = search.plan.histories
        # The states to which a step need not be yielded.
        self._finished: Container[int] = search.seen

        slots = range(search.packing.slots)
        partitions = search.plan.partitions
        # By slot and cell.
        self._moves = [_Cache(partial(_moves, model, slot, partitions)) for slot in slots]
        self._arrivals = [_Cache(partial(_arrivals, model, slot)) for slot in slots]
        # By fault state.
        self._partition_changes = _Cache(
            partial(_partition_changes, model, self._fault_state_shift)
        )

    def leaving(self, key: int, local_key: int, index: int, depth: int) -> Iterable[Step]:
        """Yield the steps from the state `key` that leave the search something to do.

        The others are dealt with here. A step to a visited state is counted, if it needs no check.
        A step whose handler raises is counted and reported.
        """
        cells = [key >> shift & MASK for shift in self._shifts]
        # Local variables are faster than attributes.
        arrivals, finished, checks = self._arrivals, self._finished, self._checks
        checks_steps = checks.checker.judges_steps
        omitted = 0
        all_special: list[SpecialMove] = []
        for simple, special, _ in map(getitem, self._moves, cells):  # each process's moves
            for change, own_local_change, sends in simple:
                after = key + change
                local_change = own_local_change
                for target, batch in sends:
                    arrival, local_arrival = arrivals[target][cells[target]][batch]
                    after += arrival
                    if local_arrival:
                        local_change += local_arrival
                if after not in finished:
                    local_after = local_key + local_change
                    if checks_steps or local_after not in checks.outside_local_keys:
                        yield after, local_after, checks_steps
                elif checks_steps and (
                    (local_key, local_key + local_change) not in checks.passed_steps
                ):
                    yield after, local_key + local_change, True
                else:
                    omitted += 1
            if special:
                all_special += special
        self._found.steps += omitted
        if all_special:
            yield from self._special_steps(key, local_key, index, cells, all_special)
        for change in self._partition_changes[key >> self._fault_state_shift & MASK]:
            yield key + change, local_key, checks_steps

    def _special_steps(
        self, key: int, local_key: int, index: int, cells: list[int], special: list[SpecialMove]
    ) -> Iterator[Step]:
        """Do the work of `leaving` for the `special` moves, which need more than additions."""
        model = self._model
        checks_steps = self._checks.checker.judges_steps
        fault_state = key >> self._fault_state_shift & MASK
        history = key >> self._history_shift
        for change, local_change, sends, move, slot in special:
            if move.source >= 0 and model.blocked(fault_state, move.source, slot):
                continue
            paid = 0
            if move.cost:
                faults_after = model.pay(fault_state, move.cost)
                if faults_after < 0:  # Its budget is used up.
                    continue
                paid = (faults_after - fault_state) << self._fault_state_shift
            if move.cell < 0:  # Its handler raises.
                self._found.steps += 1
                self._checks.report_exception(index, slot, move)
                continue
            recorded = 0
            if move.record and self._has_history:
                recorded = (model.record(history, move.record) - history) << self._history_shift
            after = key + change + paid + recorded
            local_after = local_key + local_change + recorded
            for target, batch in sends:
                arrival, local_arrival = self._arrivals[target][cells[target]][batch]
                after += arrival
                local_after += local_arrival
            # Step properties do not see a delivery that only consumes an ignored message.
            needs_check = checks_steps and not (move.cost and move.source >= 0 and move.is_ignored)
            if needs_check or after not in self._finished:
                yield after, local_after, needs_check
            else:
                self._found.steps += 1

    def is_quiescent(self, key: int, index: int) -> bool:
        """Return whether only faults are enabled in the state `key`, which was just expanded."""
        for moves in self._moves:
            _, _, has_only_faults = moves[key & MASK]
            if not has_only_faults:
                return False
            key >>= BITS
        return True

    def finish(self) -> None:
        """Complete the counts at the end of the search. Only a depth limit leaves any open."""
