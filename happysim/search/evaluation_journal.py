"""Records the evaluations of properties in a checkpoint, so that they can be repeated.

A resumed search does not revisit the states before its checkpoint. If code has changed since, each
recorded evaluation is repeated. It must give the same result, and read no other parts of the world
than before. A property depends only on the parts that it reads, so it then gives the same results
on all those states.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.errors import CheckpointError
from happysim.kernel.contract import Numbers
from happysim.spec.memoization.memoized_property import Evaluation, MemoizedProperty
from happysim.worlds.tables.rows import Cell, Numbering
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class JournaledProperty(MemoizedProperty):
    """A cached property that logs each evaluation, so that a resumed search can repeat it.

    An entry of `log` is the result's index in `results`, and the worlds that the property got.
    """

    def __init__(self, *of: Any) -> None:
        super().__init__(*of)
        self.results = Numbering()
        self.log: list[tuple[int, tuple[Numbers, ...]]] = []

    def _evaluate(self, worlds: tuple[World, ...]) -> Evaluation:
        made = super()._evaluate(worlds)
        number = self.results.number(made)
        self.log.append((number, tuple([world.numbers for world in worlds])))
        return made


def as_data(tables: Tables, properties: Sequence[JournaledProperty]) -> dict[str, Any]:
    """Return the recorded evaluations of `properties` as JSON data."""
    return {
        "cells": [cells.values for cells in tables.cells],
        "properties": [
            {"judgements": each.results.values, "asked": each.log} for each in properties
        ],
    }


def restore(
    tables: Tables, properties: Sequence[JournaledProperty], data: dict[str, Any], reevaluate: bool
) -> None:
    """Restore the recorded evaluations from `data`, or repeat them if `reevaluate` is set.

    Raises `CheckpointError` if a property now gives another result.
    """
    cells = [
        [numbers.number(Cell(state, tuples(inbox))) for state, inbox in saved]
        for numbers, saved in zip(tables.cells, data["cells"], strict=True)
    ]

    def numbers_now(world: list[int]) -> Numbers:
        *local, fault_state, history = world
        return (*[known[at] for known, at in zip(cells, local, strict=True)], fault_state, history)

    for prop, saved in zip(properties, data["properties"], strict=True):
        results = [Evaluation(*tuples(each)) for each in saved["judgements"]]
        log = [(int(result), tuple(map(numbers_now, worlds))) for result, worlds in saved["asked"]]
        if reevaluate:
            for result, worlds in log:
                _reevaluate(tables, prop, worlds, results[result])
        else:
            for each in results:
                prop.results.number(each)
            prop.log = log


def _reevaluate(
    tables: Tables, prop: JournaledProperty, worlds: tuple[Numbers, ...], before: Evaluation
) -> None:
    now = prop(*[World(tables, world[:-2], world[-2], world[-1]) for world in worlds])
    if now.wrong != before.wrong or not set(now.reads) <= set(before.reads):
        raise CheckpointError(
            f"{prop.name} gives other results than at the checkpoint; start a new search"
        )


def tuples(value: Any) -> Any:
    """Convert the lists in `value` to tuples, recursively."""
    return tuple(map(tuples, value)) if isinstance(value, list) else value
