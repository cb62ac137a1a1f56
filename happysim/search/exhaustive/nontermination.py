"""Finds a run that never becomes quiescent: a cycle of states without faults.

A `quiescent` property says nothing about such runs, so its verdict shows one.

In a cycle, each process returns to its local state, and each delivered message is sent again. There
are few local steps, so those that cannot be in any cycle are quickly eliminated. In most
terminating protocols that is all of them. Global states are searched only if some remain.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from happysim.content.strong_components import components
from happysim.kernel.contract import Model, Numbers
from happysim.model.choice import Choice
from happysim.worlds.tables.rows import FREE, IGNORED, Effect, Move
from happysim.worlds.tables.tables import Tables

# The most states to search. This runs in Python after the main search, and must add little time.
_WORLDS_MAX = 1_000

# For each process: the strongly connected component of each local state.
LocalComponents = list[list[int]]


def cyclic_components(tables: Tables, histories: bool) -> LocalComponents:
    """Return, by process, the strongly connected component of each local state.

    Only steps that could be in a fault-free cycle count, and [] means that there is no such cycle.
    Call it after a search. With `histories`, a step that extends the clients' history cannot be in
    a cycle.
    """
    found: LocalComponents = [[] for _ in tables.processes]
    left = [
        [each for each in tables.free_effects(slot) if _may_repeat(each[2], histories)]
        for slot in range(len(found))
    ]
    while True:
        sent = set[int]()
        for slot, steps in enumerate(left):
            after: list[list[int]] = [[] for _ in tables.states[slot].values]
            for before, _, effect in steps:
                after[before].append(effect.state)
            place = found[slot] = components(after)
            left[slot] = [each for each in steps if place[each[0]] == place[each[2].state]]
            for _, _, effect in left[slot]:
                sent.update(effect.own)
                for _, batch in effect.sends:
                    sent.update(tables.batches.values[batch])
        before_this = sum(map(len, left))
        if tables.network.kind != "duplicating":  # there, a message can be delivered repeatedly
            left = [[each for each in steps if each[1] < 0 or each[1] in sent] for steps in left]
        if not any(left):
            return []
        if sum(map(len, left)) == before_this:
            return found


def _may_repeat(effect: Effect, histories: bool) -> bool:
    return effect.state >= 0 and not (histories and effect.record)


def endless_cycle(
    model: Model,
    starts: Sequence[Numbers],
    local_components: LocalComponents | None,
    histories: bool,
    is_outside: Callable[[Numbers], bool],
) -> list[Choice]:
    """Return the steps of a cycle without faults that is reachable from `starts`, or [].

    If `local_components` is given, each process stays within one of these strongly connected
    components of its local states. `histories` says whether the clients' history is part of a
    state. The search gives up after `_WORLDS_MAX` states.
    """
    # Search depth first along steps that may be in a cycle. Queue the targets of the others.
    waiting, visited = list(starts), set[Numbers]()
    while waiting:
        start = waiting.pop()
        if start in visited or is_outside(start):
            continue
        visited.add(start)
        path = [_steps(model, start, local_components, histories)]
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
                path.append(_steps(model, after, local_components, histories))
    return []


def _steps(
    model: Model, numbers: Numbers, local_components: LocalComponents | None, histories: bool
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
            if local_components is not None:
                at, to = model.state(slot, cell), model.state(slot, move.cell)
                may_return = may_return and local_components[slot][at] == local_components[slot][to]
            yield move.choice if may_return else None, (*after, paid, known)
    for moved in model.ledger_moves(fault_state):
        yield None, (*cells, moved, history)
