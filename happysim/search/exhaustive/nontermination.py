"""Finds a run that never becomes quiescent: a cycle of states without faults.

If there is none, all runs end, and `stages/endless_runs.py` has nothing to do.

In a cycle, each process returns to its local state, and each delivered message is sent again. There
are few local steps, so those that cannot be in any cycle are quickly eliminated. In most
terminating protocols that is all of them. Global states are searched only if some remain.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import cache

from happysim.content.strong_components import components
from happysim.kernel.contract import Model, Numbers
from happysim.model.choice import Choice
from happysim.worlds.symmetry.symmetry import Symmetry
from happysim.worlds.tables.rows import FREE, IGNORED, Move, Numbering
from happysim.worlds.tables.tables import Tables

# The most states to search. This runs in Python after the main search, and must add little time.
_WORLDS_MAX = 1_000


def may_repeat(tables: Tables, histories: bool, symmetry: Symmetry | None) -> bool:
    """Return False if no cycle without faults can be made of the local steps in `tables`.

    Call it after a complete search, which has used that `symmetry`. With `histories`, a step that
    extends the clients' history cannot be in a cycle.
    """
    # A search by fields has left most local states out of the tables.
    if tables.joint or tables.first_states or (symmetry and tables.tracks_connections):
        return True
    shapes = _Shapes(tables, symmetry)
    left = [
        (shapes.of_state(slot, before), shapes.of_state(slot, effect.state), message, effect)
        for slot in range(len(tables.processes))
        for before, message, effect in tables.free_effects(slot)
        if effect.state >= 0 and not (histories and effect.record)
    ]
    while left:
        count = len(left)
        successors: list[list[int]] = [[] for _ in shapes.states.values]
        for before, after, _, _ in left:
            successors[before].append(after)
        component = components(successors)
        left = [step for step in left if component[step[0]] == component[step[1]]]
        if tables.network.kind != "duplicating":  # There, a message can be delivered repeatedly.
            sent = {shapes.of_message(m) for *_, effect in left for m in tables.sent_by(effect)}
            left = [step for step in left if step[2] < 0 or shapes.of_message(step[2]) in sent]
        if len(left) == count:
            return True
    return False


class _Shapes:
    """Local states and messages without the parts that change outside a process's own steps.

    Those are the connections, which a peer changes too, and the names that `symmetry` permutes.
    """

    def __init__(self, tables: Tables, symmetry: Symmetry | None) -> None:
        self._tables = tables
        self._symmetry = symmetry
        self._symmetric = [slot for slots in symmetry.sets for slot in slots] if symmetry else []
        self.states = Numbering()
        self.of_state = cache(self._of_state)
        self.of_message = cache(self._of_message)

    def _of_state(self, slot: int, state: int) -> int:
        if symmetry := self._symmetry:
            views = (symmetry.state_signature(slot, state, other) for other in self._symmetric)
            return self.states.number(tuple(sorted(views)))
        if self._tables.tracks_connections:
            value = self._tables.states[slot].values[state]
            return self.states.number((slot, value._replace(network=None)))
        return self.states.number((slot, state))

    def _of_message(self, message: int) -> Hashable:
        if symmetry := self._symmetry:
            views = (symmetry.envelope_signature(message, other) for other in self._symmetric)
            return tuple(sorted(views))
        return message


def endless_cycle(
    model: Model,
    starts: Sequence[Numbers],
    histories: bool,
    is_outside: Callable[[Numbers], bool],
) -> list[Choice]:
    """Return the steps of a cycle without faults that is reachable from `starts`, or [].

    `histories` says whether the clients' history is part of a state. The search gives up after
    `_WORLDS_MAX` states.
    """
    # Search depth first along steps that may be in a cycle. Queue the targets of the others.
    waiting, visited = list(starts), set[Numbers]()
    while waiting:
        start = waiting.pop()
        if start in visited or is_outside(start):
            continue
        visited.add(start)
        path = [_steps(model, start, histories)]
        taken = list[Choice]()
        place = {start: 0}
        while path:
            step = next(path[-1], None)
            if step is None:
                path.pop()
                place.popitem()
                del taken[-1:]
                continue
            choice, after = step
            if choice is None:
                waiting.append(after)
            elif after in place:
                return [*taken[place[after] :], choice]
            elif after not in visited and not is_outside(after):
                if len(visited) >= _WORLDS_MAX:
                    return []
                visited.add(after)
                place[after] = len(path)
                taken.append(choice)
                path.append(_steps(model, after, histories))
    return []


def _steps(
    model: Model, numbers: Numbers, histories: bool
) -> Iterator[tuple[Choice | None, Numbers]]:
    """Yield (choice, next world) for each step from the world `numbers`.

    The choice is None if the step cannot be in a fault-free cycle.
    """
    *cells, fault_state, history = numbers
    for slot, cell in enumerate(cells):
        free, other = model.moves(slot, cell)
        for move in (*free, *other):
            assert isinstance(move, Move)
            paid = model.pay(fault_state, move.cost) if move.cost else fault_state
            is_held = move.source >= 0 and model.blocked(fault_state, move.source, slot)
            if move.cell < 0 or paid < 0 or is_held:
                continue
            after = cells.copy()
            after[slot] = move.cell
            for target, batch in move.sends:
                after[target] = model.put(target, after[target], batch)
            known = model.record(history, move.record) if histories and move.record else history
            may_return = move.cost in (FREE, IGNORED)
            yield move.choice if may_return else None, (*after, paid, known)
    for moved in model.ledger_moves(fault_state):
        yield None, (*cells, moved, history)
