"""Fast-forwards the counters of a run that seems stuck, in case it is only counting ticks.

A lease of 100,000 ticks outlasts any continuation. So if numbers in the nodes keep rising or
falling, runs are also made from the states that lie further along that trend, just before a counter
reaches a likely limit. Those states are guesses: they can only clear a state of the suspicion that
it is dead.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from functools import partial
from types import CodeType
from typing import Any, NamedTuple

from happysim.model.choice import Kind
from happysim.model.node import Node
from happysim.spec.liveness.continuation import Continuation, Start
from happysim.step.local_step import NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.tables.renumber import renumber, with_faults
from happysim.worlds.tables.rows import Cell
from happysim.worlds.world import World

# No counter is moved further than this, because a handler may loop over it.
_VALUE_MAX = 6_048_000
# The limits that are tried for a counter which no message carries, besides its node's constants.
_ROUND_LIMITS = (1000, 3600, 5000, 10_000, 50_000, 86_400, 100_000, 500_000, 1_000_000)
# A counter is moved to this many rounds before a limit, and so many such states are tried.
_ROUNDS_BEFORE, _JUMPS_MAX = 4, 24
_NUMBER = re.compile(r"\d+(?:\.\d+)?")


class _Counter(NamedTuple):
    """A number at `path` in the fields of process `slot`, which changes by `slope` in a round."""

    slot: int
    path: tuple[int, ...]
    value: float
    slope: float


def fast_forwarded(run: Continuation) -> Iterator[tuple[Start, int]]:
    """Yield the last state of `run` with its counters moved on, and the rounds to a limit from it.

    These states have tables of their own, because no run may reach them.
    """
    delays = run.pause()
    counters = [] if run.ending else _counters(run)
    if not (jumps := _jumps(run, counters)):
        return
    cells = (each[state] for each, state in zip(run.steps.empty_cells, run.states, strict=True))
    last = World(run.tables, tuple(cells), run.fault_state, max(run.history, 0))
    tables = with_faults(run.tables, run.tables.faults)
    last = renumber(last, tables)
    history = last.history_number if run.history >= 0 else -1
    for rounds, left in jumps:
        states = [each.values[last.state_number(at)] for at, each in enumerate(tables.states)]
        for slot, path, value, slope in counters:
            fields = _replaced(states[slot].fields, path, value + rounds * slope)
            states[slot] = states[slot]._replace(fields=fields)
        numbers = zip(tables.cells, tables.states, states, strict=True)
        moved = tuple(each.number(Cell(known.number(state), ())) for each, known, state in numbers)
        world = World(tables, moved, last.ledger, history)
        yield Start(world, partial(run.observer.moved_to, world), delays), left


def _counters(run: Continuation) -> list[_Counter]:
    """Return the numbers that kept rising or falling in the second half of `run`."""
    half = run.rounds // 2
    found: list[_Counter] = []
    changes: list[float] = []
    for slot, name in enumerate(run.tables.names):
        steps = (each for each in run.taken[run.round_ends[half] :] if each.choice.node == name)
        states = [run.tables.states[slot].values[each.state] for each in steps]
        fields = [each.fields for each in states if isinstance(each, NodeState)]
        for path, first, last in _trends((), fields) if fields else ():
            # Copies of one counter lag behind it by a little, and must not drift apart.
            alike = (each for each in changes if abs(each - last + first) <= abs(each) / 16)
            changes.append(next(alike, last - first))
            found.append(_Counter(slot, path, last, changes[-1] / (run.rounds - half - 1)))
    return found


def _jumps(run: Continuation, counters: list[_Counter]) -> list[tuple[int, int]]:
    """Return the rounds by which to move `counters`, each with the rounds then left to a limit."""
    recent = run.taken[run.round_ends[-min(run.rounds, _ROUNDS_BEFORE)] :]
    texts = (each.choice.what for each in recent if each.choice.kind is Kind.DELIVER)
    sent = {float(number) for text in texts for number in _NUMBER.findall(text)}
    likely, others = dict[int, int](), dict[int, int]()
    for slot, _, value, slope in counters:
        moving = {abs(each.value) for each in counters}
        constants = {abs(each) for each in _constants(run, slot)} - moving
        # A constant may be the limit itself, or a period: `ticks % 3600 == 0`.
        limits = [
            (value // each + 1) * each for each in constants if each > abs(slope) * run.rounds
        ]
        is_sent = any(abs(each - value) <= _ROUNDS_BEFORE * abs(slope) for each in sent)
        guesses = (*_ROUND_LIMITS[: 0 if is_sent else None], _VALUE_MAX)
        left = math.ceil(max(_ROUNDS_BEFORE, 1 / abs(slope)))
        for jumps, some in ((likely, limits), (others, guesses)) if slope > 0 else ((likely, [0]),):
            for limit in sorted(each for each in some if each <= _VALUE_MAX):
                if (rounds := round((limit - value) / slope) - left) > 0:
                    jumps.setdefault(rounds, left)
    return [*(likely | others).items()][:_JUMPS_MAX]


def _constants(run: Continuation, slot: int) -> Iterator[float]:
    """Yield the numbers in the fields of the node `slot`, and those that its methods name."""
    process, state = run.tables.processes[slot], run.tables.states[slot].values[run.states[slot]]
    assert isinstance(process, NodeProcess)
    values = [*_numbers_in(state.fields)]
    for base in process.at(state).kind.__mro__:
        for attribute in vars(base).values() if base not in Node.__mro__ else ():
            code = getattr(attribute, "__code__", None)
            values += [attribute] if code is None else _named_in(code, attribute.__globals__)
    return (each for each in values if type(each) in (int, float) and 0 < abs(each) <= _VALUE_MAX)


def _named_in(code: CodeType, variables: dict[str, Any]) -> list[Any]:
    values = [*code.co_consts, *map(variables.get, code.co_names)]
    inner = (each for each in code.co_consts if isinstance(each, CodeType))
    return values + [value for each in inner for value in _named_in(each, variables)]


def _numbers_in(frozen: Any) -> Iterator[float]:
    if (number := _number(frozen)) is not None:
        yield number
    elif type(frozen) is tuple:
        for each in frozen:
            yield from _numbers_in(each)


def _trends(
    path: tuple[int, ...], values: list[Any]
) -> Iterator[tuple[tuple[int, ...], float, float]]:
    """Yield the path, first and last value of each number that only rises or falls in `values`."""
    if values[0] == values[-1]:
        return
    numbers = [each for each in map(_number, values) if each is not None]
    if len(numbers) == len(values):
        if sorted(numbers) in (numbers, numbers[::-1]):
            yield path, numbers[0], numbers[-1]
    elif all(type(each) is tuple and len(each) == len(values[0]) for each in values):
        for at, parts in enumerate(zip(*values, strict=True)):
            yield from _trends((*path, at), [*parts])


def _number(frozen: Any) -> float | None:
    """Return the frozen value of a number, unless it is too large to compute with."""
    is_float = type(frozen) is tuple and frozen[:1] == (float,)
    number = float.fromhex(frozen[1]) if is_float else frozen if type(frozen) is int else None
    return number if number is not None and abs(number) < 2**53 else None


def _replaced(frozen: Any, path: tuple[int, ...], value: float) -> Any:
    if not path:
        return round(value) if type(frozen) is int else (float, float(value).hex())
    at = path[0]
    return (*frozen[:at], _replaced(frozen[at], path[1:], value), *frozen[at + 1 :])
