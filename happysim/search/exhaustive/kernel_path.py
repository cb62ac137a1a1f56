"""Converts a kernel's path, which is a list of numbered states, to a schedule of choices."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Sequence

from happysim.kernel.contract import Numbers
from happysim.model.choice import Choice
from happysim.worlds.step_lookup import find
from happysim.worlds.symmetry.symmetry import Symmetry
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World


def choices_along(
    start: World,
    path: Sequence[Numbers],
    histories: bool,
    reduced_state: Callable[[Numbers], Numbers] = lambda numbers: numbers,
) -> list[Choice]:
    """Return the choices that lead from `start` along `path`, a list of numbered states.

    `histories` says whether the clients' history is part of a state. `reduced_state` removes the
    messages that the search omitted; a step without them is also a step with them. With symmetry
    reduction, a step of `path` may hold only up to a permutation, so the choices lead through
    permutations of the states of `path`.
    """
    end = None if histories else -1
    symmetry = start.tables.symmetry
    world, swaps = _reduced_world(start, reduced_state), list[int]()
    taken: list[Choice] = []
    for wanted in path[1:]:
        numbers = wanted
        for swap in swaps:
            assert symmetry is not None
            numbers = symmetry.world(swap, numbers)
        steps: dict[Numbers, tuple[Choice, World]] = {}
        for choice, slot, move in world.enabled():
            if not isinstance(move, Move) or move.raised is None:
                after = world.take(choice, slot, move)
                steps.setdefault(reduced_state(after.numbers)[:end], (choice, after))
        found = steps.get(numbers[:end])
        if found is None and symmetry is not None:
            more, reached = _swaps_to(symmetry, numbers, steps.keys(), end)
            swaps += more
            found = steps.get(reached[:end])
        if found is None:
            raise AssertionError("a path of the kernel holds a step that the world does not have")
        taken.append(found[0])
        world = _reduced_world(found[1], reduced_state)
    return taken


def _reduced_world(world: World, reduced_state: Callable[[Numbers], Numbers]) -> World:
    """Return `world` without the messages that `reduced_state` omits, as the search saw it."""
    cells = reduced_state(world.numbers)[:-2]
    return World(world.tables, cells, world.ledger, world.history_number)


def _swaps_to(
    symmetry: Symmetry, numbers: Numbers, wanted: Collection[Numbers], end: int | None
) -> tuple[list[int], Numbers]:
    """Find swaps of symmetric processes that turn the world `numbers` into one of `wanted`.

    Return them and that world, or ([], `numbers`) if there are none. Only `[:end]` of a world is
    compared, so -1 leaves out the history.
    """
    paths: dict[Numbers, list[int]] = {numbers: []}
    waiting = deque([numbers])
    while waiting:
        here = waiting.popleft()
        if here[:end] in wanted:
            return paths[here], here
        for swap in range(len(symmetry.swaps)):
            image = symmetry.world(swap, here)
            if image not in paths:
                paths[image] = [*paths[here], swap]
                waiting.append(image)
    return [], numbers


def enabled_raising_choice(world: World, wanted: Choice) -> Choice:
    """Return the raising step `wanted` if `world` enables it, or else another that raises."""
    if find(world, wanted) is not None:
        return wanted
    moves = ((choice, move) for choice, _, move in world.enabled() if isinstance(move, Move))
    return next((choice for choice, move in moves if move.raised is not None), wanted)
