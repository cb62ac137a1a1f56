"""Removes the messages that no later event of a log can deliver, drop or duplicate.

A log does not show that a message was lost, so lost messages would pile up in each state of the
search. Removing them is exact on a network without order, unless a property reads the messages in
flight.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import product
from typing import Any, NamedTuple

from happysim.conformance.matching import Matcher
from happysim.conformance.ordering import Chain
from happysim.model.choice import OF_MESSAGES
from happysim.worlds.step_data import Step
from happysim.worlds.tables.rows import Cell
from happysim.worlds.world import World

# So many of the newest messages in an inbox always stay, for the report of a mismatch.
_NEWEST_KEPT = 16
_ATOMS = int, str
_UNKNOWN = object()

# The keys that lead to a value in nested arguments, such as ("entry", "term").
_Path = tuple[str, ...]


class _Pattern(NamedTuple):
    """What an event says about its step: its arguments have `values` at `paths`.

    `node` is "" if the event names none.
    """

    node: str
    name: str
    paths: tuple[_Path, ...]
    values: tuple[Any, ...]


class LostMessages:
    """An index of the events in `chains`, to find the messages that none of the later ones fits."""

    def __init__(self, chains: list[Chain], matcher: Matcher) -> None:
        self._matcher = matcher
        # By node and name of a step: each combination of arguments that its events mention.
        self._logged_paths: dict[tuple[str, str], set[tuple[_Path, ...]]] = defaultdict(set)
        # By pattern, and then by file: the position of the last such event.
        self._last_positions: dict[_Pattern, dict[int, int]] = defaultdict(dict)
        for file, chain in enumerate(chains):
            for position, entry in enumerate(chain.entries):
                may_be_fault = entry.names & {"drop", "duplicate"}
                atoms = {} if may_be_fault else _atoms_in(entry.event.arguments)
                paths, values = tuple(atoms), tuple(atoms.values())
                names = [entry.choice.what] if entry.choice else entry.names
                for name in names:
                    self._logged_paths[entry.node, name].add(paths)
                    self._last_positions[_Pattern(entry.node, name, paths, values)][file] = position

    def removed_from(self, world: World, positions: tuple[int, ...]) -> World:
        """Return `world` without the older messages that no event from `positions` on can fit."""
        tables = world.tables
        if tables.network.consumes_no_ops:
            return world
        cells = []
        for slot, cell in enumerate(world.cells):
            state, inbox = tables.cells[slot].values[cell]
            # Messages are numbered in the order in which they were first sent.
            older = sorted(tables.network.heads(inbox))[:-_NEWEST_KEPT]
            lost = {
                number
                for number in older
                if not self._may_be_needed(self._matcher.message(world, number), positions)
            }
            kept = tuple(item for item in inbox if _message_number(item) not in lost)
            cells.append(tables.cells[slot].number(Cell(state, kept)))
        return World(tables, tuple(cells), world.ledger, world.history_number)

    def _may_be_needed(self, delivery: Step, positions: tuple[int, ...]) -> bool:
        """Return whether an unlogged step, or an event from `positions` on, may use a message."""
        names = delivery.name, delivery.choice.what, *OF_MESSAGES
        for node, name in product((delivery.node, ""), names):
            for paths in self._logged_paths.get((node, name), ()):
                values = tuple(_atom_at(delivery.arguments, path) for path in paths)
                if _UNKNOWN in values:
                    return True
                last_positions = self._last_positions.get(_Pattern(node, name, paths, values), {})
                if any(last >= positions[file] for file, last in last_positions.items()):
                    return True
        return not self._matcher.mapping.unlogged.isdisjoint((delivery.node, *names))


def _message_number(item: int | tuple[int, int]) -> int:
    """Return the message in an `item` of an inbox, which may come with its number of copies."""
    return item if isinstance(item, int) else item[0]


def _atoms_in(logged: Any, path: _Path = ()) -> dict[_Path, int | str]:
    """Return the integers and strings in the nested objects `logged`, by their paths."""
    if type(logged) in _ATOMS:
        return {path: logged}
    atoms: dict[_Path, int | str] = {}
    if isinstance(logged, dict):
        for key, inner in logged.items():
            atoms.update(_atoms_in(inner, (*path, key)))
    return atoms


def _atom_at(value: Any, path: _Path) -> Any:
    """Return the integer or string at `path` in a `value` of the model.

    The result is None if there is certainly none. It is `_UNKNOWN` if the model has something else
    that a logged atom may stand for, such as a member of an enum.
    """
    for key in path:
        if value is None or type(value) in _ATOMS:
            return None
        if isinstance(value, dict):
            value = value.get(key, _UNKNOWN)
        else:
            value = getattr(value, str(key), _UNKNOWN)
    return value if value is None or type(value) in _ATOMS else _UNKNOWN
