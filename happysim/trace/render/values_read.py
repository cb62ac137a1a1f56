"""Finds the values that a property reads from programs, and the steps that change them."""

from __future__ import annotations

from collections.abc import Container
from contextlib import suppress
from itertools import product
from typing import Any

from happysim.content.plain_text import unescaped
from happysim.content.styled_text import clip
from happysim.errors import ScenarioError
from happysim.model.program_control import ValuesRead
from happysim.search.schedule import Run
from happysim.spec.property import Property, PropertyError, Sort
from happysim.trace.render.program_steps import local_of, programs_in, servers_in
from happysim.worlds.past import pasts_of
from happysim.worlds.world import World

_OF_ONE_STATE = (Sort.ALWAYS, Sort.REACHABLE, Sort.QUIESCENT, Sort.EVENTUALLY)
# The results of the property's server queries are shown only in longer runs than this, where they
# point to the steps that matter.
_SHORT_RUN = 24
_QUERY_MAX, _QUERIES_MAX = 300, 10


class _WithProgram(World):
    """The state `last`, but with the program `name` as it is in the state `earlier`."""

    def __init__(self, last: World, name: str, earlier: World) -> None:
        super().__init__(last.tables, last.cells, last.ledger, last.history_number)
        self._name, self._earlier = name, earlier

    def __getitem__(self, name: str) -> Any:
        return self._earlier[name] if name == self._name else super().__getitem__(name)


def changes_read(run: Run, shown: Container[int] | None) -> dict[int, list[tuple[str, str, str]]]:
    """Return, for each step in `shown`, the values that the property reads and that changed.

    Each is a tuple of its program, its expression and its new text.
    """
    prop, programs = run.judged, run.worlds[0].tables.programs
    if prop is None or programs is None or len(names := programs_in(run.worlds[0])) <= 1:
        return {}
    if len(run.schedule) <= _SHORT_RUN:
        names = [each for each in names if each not in servers_in(run.worlds[0])]
    numbers = [each for each in range(1, len(run.worlds)) if shown is None or each in shown]
    states = {*numbers, *(number - 1 for number in numbers)}
    known, read = vars(run).get("read", (set(), {}))  # A run is drawn many times.
    if not states <= known:
        with programs.reading() as read:
            _evaluate(prop, run, sorted(states))
            # An `and` or an `all` reaches some programs only once the others are as at the end.
            if prop.sort in _OF_ONE_STATE:
                for name, at in product(names, sorted(states)):
                    if (name, local_of(run.worlds[at], name).name) not in read:
                        with suppress(PropertyError, ScenarioError):
                            prop.judge(_WithProgram(run.world, name, run.worlds[at]))
        vars(run)["read"] = states, read
    found: dict[int, list[tuple[str, str, str]]] = {}
    last: dict[tuple[str, str], str] = {}
    for number in numbers:
        last |= _values(read, run, number - 1, names)
        now = _values(read, run, number, names)
        found[number] = [
            (*key, clip(unescaped(text), _QUERY_MAX, "..."))
            for key, text in now.items()
            if last.get(key) != text
        ]
    return found


def last_values(run: Run, of_servers: bool = True) -> list[str]:
    """Return what the property reads in the last state of `run`, as `expression = value`.

    These are its database queries if `of_servers`, and otherwise the values of the other programs.
    """
    prop, programs = run.judged, run.worlds[0].tables.programs
    if prop is None or programs is None or prop.sort not in _OF_ONE_STATE:
        return []
    if len(run.worlds) == len(run.schedule):  # A program has raised.
        return []
    with programs.reading() as read, suppress(PropertyError):
        prop.judge(run.world)
    return [
        clip(f"{name}.{source} = {unescaped(text)}", _QUERY_MAX, "...")
        for (name, _), values in read.items()
        for source, text in values.items()
        if (name in servers_in(run.world)) == of_servers
    ][:_QUERIES_MAX]


def _evaluate(prop: Property, run: Run, states: list[int]) -> None:
    """Evaluate `prop` in the `states` of `run`, ignoring its results and errors.

    The caller records which values it reads, also through a `Past`.
    """
    pasts = [each for each in pasts_of(prop.function) if each.programs]
    for at in states:
        with suppress(PropertyError, ScenarioError):
            if prop.sort is Sort.STEP_ALWAYS and at:
                prop.judge(*run.worlds[at - 1 : at + 1])
            elif prop.sort in _OF_ONE_STATE:
                prop.judge(run.worlds[at])
                for past, name in product(pasts, programs_in(run.worlds[at])):
                    past.after(past.initial, run.worlds[at][name])


def _values(read: ValuesRead, run: Run, at: int, names: list[str]) -> dict[tuple[str, str], str]:
    return {
        (name, source): text
        for name in names
        for source, text in read.get((name, local_of(run.worlds[at], name).name), {}).items()
    }
