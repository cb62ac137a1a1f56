"""Fast-forwards the counters of a run that seems stuck, in case it is only counting ticks.

A lease of 100,000 ticks outlasts any continuation. So if a number in a node keeps rising or
falling, and no message carries it, runs are also made from states in which it has gone much
further. Those states are guesses: they can only clear a state of the suspicion that it is dead.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from happysim.model.choice import Kind
from happysim.spec.liveness.continuation import Continuation, Start
from happysim.step.local_step import NodeState
from happysim.worlds.tables.renumber import renumber, with_faults
from happysim.worlds.tables.rows import Cell
from happysim.worlds.world import World

# The values at which a rising counter may have its limit. A falling one has it at 0.
_LIMITS = [digit * 10**power for power in range(2, 7) for digit in (1, 2, 3, 5, 6)]
# A counter is moved to this many rounds before a limit, and so many counters are tried.
_ROUNDS_BEFORE, _COUNTERS_MAX = 4, 3
_NUMBER = re.compile(r"\d+(?:\.\d+)?")


class _Counter(NamedTuple):
    """A number at `path` in the fields of process `slot`, which changes by `slope` in a round."""

    slot: int
    path: tuple[int, ...]
    value: float
    slope: float


def fast_forwarded(run: Continuation) -> Iterator[Start]:
    """Yield the last state of `run` with its counters moved on by more and more rounds.

    These states have tables of their own, because no run may reach them.
    """
    counters = [*_counters(run)]
    jumps = {
        rounds
        for each in counters[:_COUNTERS_MAX]
        for limit in (_LIMITS if each.slope > 0 else [0])
        if (rounds := (limit - each.value) / each.slope - _ROUNDS_BEFORE) > 0
    }
    if not jumps:
        return
    cells = (each[state] for each, state in zip(run.steps.empty_cells, run.states, strict=True))
    last = World(run.tables, tuple(cells), run.fault_state, max(run.history, 0))
    tables = with_faults(run.tables, run.tables.faults)
    last = renumber(last, tables)
    history = last.history_number if run.history >= 0 else -1
    steps = ((tables.slot_of[each.choice.node], each.delays) for each in run.taken)
    delays = {(slot, timer): (low, high) for slot, some in steps for timer, low, high in some}
    for rounds in sorted(jumps):
        states = [each.values[last.state_number(at)] for at, each in enumerate(tables.states)]
        for slot, path, value, slope in counters:
            fields = _replaced(states[slot].fields, path, value + rounds * slope)
            states[slot] = states[slot]._replace(fields=fields)
        numbers = zip(tables.cells, tables.states, states, strict=True)
        moved = tuple(each.number(Cell(known.number(state), ())) for each, known, state in numbers)
        world = World(tables, moved, last.ledger, history)
        yield Start(world, partial(run.observer.moved_to, world), delays)


def _counters(run: Continuation) -> Iterator[_Counter]:
    """Yield the numbers that kept rising or falling in the second half of `run`, in no message."""
    marks = [run.rounds // 2, 3 * run.rounds // 4, run.rounds]
    recent = run.taken[run.round_ends[-min(run.rounds, _ROUNDS_BEFORE)] :]
    texts = (each.choice.what for each in recent if each.choice.kind is Kind.DELIVER)
    sent = {float(number) for text in texts for number in _NUMBER.findall(text)}
    for slot, name in enumerate(run.tables.names):
        numbers = [_state_after(run, slot, name, rounds) for rounds in marks]
        states = [run.tables.states[slot].values[each] for each in numbers]
        if isinstance(states[0], NodeState):
            for path, first, last in _trends((), *(each.fields for each in states)):
                slope = (last - first) / (marks[-1] - marks[0])
                if not any(abs(each - last) <= _ROUNDS_BEFORE * abs(slope) for each in sent):
                    yield _Counter(slot, path, last, slope)


def _state_after(run: Continuation, slot: int, name: str, rounds: int) -> int:
    steps = reversed(run.taken[: run.round_ends[rounds - 1]])
    return next((each.state for each in steps if each.choice.node == name), run.first_states[slot])


def _trends(path: tuple[int, ...], *values: Any) -> Iterator[tuple[tuple[int, ...], float, float]]:
    """Yield the path, first and last value of each number that is monotonic in three `values`."""
    first, middle, last = map(_number, values)
    if first is not None and middle is not None and last is not None:
        if first < middle < last or first > middle > last:
            yield path, first, last
    elif values[0] != values[-1] and all(type(each) is tuple for each in values):
        same_shape = len({*map(len, values)}) == 1
        for at, parts in enumerate(zip(*values, strict=True)) if same_shape else ():
            yield from _trends((*path, at), *parts)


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
