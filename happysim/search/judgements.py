"""What properties were asked of which worlds, and what they said: so that they can be asked again.

A search that goes on from a checkpoint does not look again at the worlds met before. Where code has
changed since, each property is asked once more what it was asked. It must say the same, and may
read no other parts of a world than it did. A property depends on what it reads and on nothing else,
so it then says the same of all those worlds.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.errors import CheckpointError
from happysim.kernel.contract import Numbers
from happysim.spec.memoization.memoized_property import Evaluation, MemoizedProperty
from happysim.worlds.rows import Cell, Numbering
from happysim.worlds.tables import Tables
from happysim.worlds.world import World


class Journaled(MemoizedProperty):
    """Keeps each question, in order: the number of the judgement, and the world or the two."""

    def __init__(self, *of: Any) -> None:
        super().__init__(*of)
        self.judgements = Numbering()
        self.asked: list[tuple[int, tuple[Numbers, ...]]] = []

    def _evaluate(self, worlds: tuple[World, ...]) -> Evaluation:
        made = super()._evaluate(worlds)
        number = self.judgements.number(made)
        self.asked.append((number, tuple([world.numbers for world in worlds])))
        return made


def as_data(tables: Tables, properties: Sequence[Journaled]) -> dict[str, Any]:
    """All that the properties were asked, as JSON takes it."""
    return {
        "cells": [cells.values for cells in tables.cells],
        "properties": [
            {"judgements": each.judgements.values, "asked": each.asked} for each in properties
        ],
    }


def restore(
    tables: Tables, properties: Sequence[Journaled], data: dict[str, Any], ask_again: bool
) -> None:
    """Give the properties what they were asked; or, to `ask_again`, have them answer it.

    Raises `CheckpointError` where one says something else than it did.
    """
    cells = [
        [numbers.number(Cell(state, tuples(inbox))) for state, inbox in saved]
        for numbers, saved in zip(tables.cells, data["cells"], strict=True)
    ]

    def numbers_now(world: list[int]) -> Numbers:
        *local, ledger, history = world
        return (*[known[at] for known, at in zip(cells, local, strict=True)], ledger, history)

    for prop, saved in zip(properties, data["properties"], strict=True):
        judgements = [Evaluation(*tuples(each)) for each in saved["judgements"]]
        asked = [(int(said), tuple(map(numbers_now, worlds))) for said, worlds in saved["asked"]]
        if ask_again:
            for said, worlds in asked:
                _ask_again(tables, prop, worlds, judgements[said])
        else:
            for each in judgements:
                prop.judgements.number(each)
            prop.asked = asked


def _ask_again(
    tables: Tables, prop: Journaled, worlds: tuple[Numbers, ...], before: Evaluation
) -> None:
    now = prop(*[World(tables, world[:-2], world[-2], world[-1]) for world in worlds])
    if now.wrong != before.wrong or not set(now.reads) <= set(before.reads):
        raise CheckpointError(
            f"{prop.name} gives other results than at the checkpoint; start a new search"
        )


def tuples(value: Any) -> Any:
    """Lists, at any depth, as tuples."""
    return tuple(map(tuples, value)) if isinstance(value, list) else value
