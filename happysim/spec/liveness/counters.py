"""Fast-forwards the counters of a run that seems stuck, in case it is only counting ticks.

A lease of 100,000 ticks outlasts any continuation. So the numbers, durations and dates that keep
rising or falling are moved along their trend: in fields, adopted objects and their clocks, timers'
data and messages. The length of a list and the variables of a script cannot be moved. The result is
a guess, in tables of its own, and is never part of a counterexample.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Hashable, Iterator
from contextlib import suppress
from datetime import date, timedelta
from decimal import Decimal
from fractions import Fraction
from functools import partial
from itertools import pairwise
from typing import Any, NamedTuple

from happysim.content.freeze import freeze, thaw
from happysim.content.snapshots import tree
from happysim.content.snapshots.restoring import restored
from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.message_class import message_class
from happysim.model.timer import ANY_TIMER, DataTimer
from happysim.spec.liveness.branch_distances import amount
from happysim.spec.liveness.continuation import Continuation, Start
from happysim.step.local_step import NodeState
from happysim.worlds.tables.renumber import with_faults
from happysim.worlds.world import World

# No counter is moved by more rounds than this, because a handler may loop over it.
ROUNDS_MAX = 6_048_000
# The rounds that are skipped for limits that no condition shows, as in a heap or a call of `max`.
_BLIND_ROUNDS = (1000, 10_000, 100_000, ROUNDS_MAX, *(2**each for each in range(9, 22)))
# The classes whose values are moved as a whole.
_AMOUNTS = (float, date, timedelta, Decimal, Fraction)

# Values, each with the round in which it was seen.
_Samples = list[tuple[int, Any]]


class Counter(NamedTuple):
    """The amount at `path` in the frozen value `holder`, which changes by `slope` in a round.

    A holder is the fields of a process, one of its timers, or a class of messages. The amount
    changes only by multiples of `stride`, unless that is 0.
    """

    holder: Hashable
    path: tuple[int, ...]
    slope: float
    stride: int


def counters_of(run: Continuation, since: int) -> list[Counter]:
    """Return the amounts that only rose or only fell in `run`, from the round `since` on."""
    tables, samples = run.tables, dict[Hashable, _Samples]()
    begin, has_messages = run.round_ends[since - 1] if since else 0, bool(run.in_flight)
    for at, effect in enumerate(run.taken[begin:], begin):
        slot, now = tables.slot_of[effect.choice.node], bisect_right(run.round_ends, at)
        held = [*_holders(slot, tables.states[slot].values[effect.state])]
        if has_messages:
            for message in tables.sent_by(effect):
                envelope = tables.envelopes.values[message]
                held.append((_route(envelope), envelope.message))
        for holder, value in held:
            samples.setdefault(holder, []).append((now, value))
    # Clocks are moved too, and the readings that nodes keep, in any usual unit, must keep up.
    paces = (run.clock_pace / unit for unit in (1, 1e3, 1e6, 1e9))
    found = [Counter("clock", (), each, 0) for each in paces if each]
    for holder, values in samples.items():
        for path, slope, stride in _trends((), values, run.rounds):
            # Copies of one counter lag behind it by a little, and must not drift apart.
            alike = (e.slope for e in found if abs(e.slope - slope) <= abs(e.slope) / 16)
            found.append(Counter(holder, path, next(alike, slope), stride))
    return found


def blind_jumps(run: Continuation) -> Iterator[Start]:
    """Yield the last state of `run` with its counters moved on by various amounts, if any."""
    if counters := counters_of(run, run.rounds // 2):
        for rounds in _BLIND_ROUNDS:
            with suppress(OverflowError):  # A date has left the calendar.
                yield moved_on(run, counters, rounds)


def moved_on(run: Continuation, counters: list[Counter], rounds: int) -> Start:
    """Return the last state of `run` in new tables, with `counters` moved on by `rounds` rounds."""
    old, tables = run.tables, with_faults(run.tables, run.tables.faults)
    tables.caches_by_field = False

    def moved(holder: Hashable, value: Any) -> Any:
        for each in counters:
            if each.holder == holder:
                by = each.slope * rounds
                by = round(by / each.stride) * each.stride if each.stride else by
                value = _moved(value, each.path, by)
        return value

    states, messages, delays = [], [], run.delays_left()
    for slot, number in enumerate(run.states):
        state = old.states[slot].values[number]
        if isinstance(state, NodeState):
            fields, *data = (moved(*each) for each in _holders(slot, state))
            timers = dict(zip(filter(_has_data, state.timers), data, strict=True))
            renamed = {each: DataTimer(each.name, it, each.aliases) for each, it in timers.items()}  # type: ignore[attr-defined]
            delays |= {(slot, renamed[e]): delays[slot, e] for e in renamed if (slot, e) in delays}
            pending = sorted({renamed.get(each, each) for each in state.timers})
            state = state._replace(fields=fields, timers=tuple(pending))
        states.append(tables.states[slot].number(state))
    for each in map(old.envelopes.values.__getitem__, run.in_flight):
        message = moved(_route(each), each.message)
        messages.append(tables.envelopes.imported(each._replace(message=message)))
    fault_state = tables.fault_budgets.number(old.fault_budgets.values[run.fault_state])
    history = run.history
    if history >= 0:
        history = tables.histories.number(World(old, (), run.fault_state, history).history)
    world = World(tables, tables.cells_of(states, messages), fault_state, history)
    start = Start(world, partial(run.observer.moved_to, world), delays)
    return run.resumed(start, messages, rounds)


def _has_data(timer: str) -> bool:
    return isinstance(timer, DataTimer) and timer.name != ANY_TIMER


def _holders(slot: int, state: Any) -> Iterator[tuple[Hashable, Any]]:
    """Yield a key and a frozen value for the fields of `state`, and for each timer with data."""
    if isinstance(state, NodeState):
        yield slot, state.fields
        timers: list[Any] = [*filter(_has_data, state.timers)]
        for at, timer in enumerate(timers):
            yield (slot, timer.name, sum(e.name == timer.name for e in timers[:at])), timer.data


def _route(envelope: Any) -> Hashable:
    return envelope.source, envelope.target, message_class(envelope.text)


def _trends(
    path: tuple[int, ...], samples: _Samples, now: int
) -> Iterator[tuple[tuple[int, ...], float, int]]:
    """Yield the path, slope and stride of each amount in `samples` that still moves at `now`."""
    last = samples[-1][1]
    if samples[0][1] == last:
        return
    if _value(last) is not None:
        changes = [after for before, after in pairwise(samples) if after[1] != before[1]]
        amounts = ((at, amount(_value(each))) for at, each in changes)
        points = [(at, each) for at, each in amounts if each is not None]
        if slope := _slope(points, now):
            steps: list[Any] = [b - a for (_, a), (_, b) in pairwise(points)]
            yield path, slope, math.gcd(*steps) if {*map(type, steps)} == {int} else 0
    elif parts := _parts(last):
        rows = [(at, _parts(each)) for at, each in samples]
        for index in range(len(parts)):
            column = [(at, row[index]) for at, row in rows if index < len(row)]
            yield from _trends((*path, index), column, now)


def _slope(points: list[tuple[int, float]], now: int) -> float:
    """Return the change in a round, or 0 if `points` have no trend that lasts until `now`."""
    # Whole rounds count: from the last change in one to that in another.
    whole = [each for each in dict(points).items() if each[0] < now]
    if len(whole) < 2 or not _has_trend([each for _, each in points]):
        return 0
    (began, first), (ended, last) = whole[0], whole[-1]
    has_stopped = now - ended > 1 + 4 * (ended - began) / (len(whole) - 1)
    return 0 if has_stopped else (last - first) / (ended - began)


def _has_trend(values: list[float]) -> bool:
    """Return whether `values` only rise or fall, or zigzag and end beyond where they began."""
    third = len(values) // 3
    ends = [(min(e), max(e)) for e in (values[:third], values[-third:])] if third > 3 else []
    is_drifting = bool(ends) and (ends[0][1] < ends[1][0] or ends[1][1] < ends[0][0])
    turns = sum((b - a) * (c - b) < 0 for (a, b), (_, c) in pairwise(pairwise(values)))
    return not turns or (is_drifting and turns > 3)


def _parts(frozen: Any) -> tuple[Any, ...]:
    if type(frozen) is Snapshot:
        return () if frozen.uncopied else (frozen.tree,)
    is_plain = type(frozen) is tuple and frozen[:1] not in ((tree.AGAIN,), (tree.BOOL,))
    return frozen if is_plain else ()


def _value(frozen: Any) -> Any:
    """Return the amount that `frozen` stands for, as a field or in a snapshot, or else None."""
    if type(frozen) is int:
        return frozen
    if type(frozen) is not tuple or len(frozen) < 2:
        return None
    tag = frozen[0]
    if tag is float or tag == tree.FLOAT:
        return float.fromhex(frozen[1]) if type(frozen[1]) is str else None
    if isinstance(tag, type) and issubclass(tag, _AMOUNTS):
        return thaw(frozen)
    is_object = tag in (tree.REDUCED, tree.INSTANCE) and type(frozen[1]) is tree.Constant
    if is_object and issubclass(frozen[1].value, _AMOUNTS) and not _refers_back(frozen):
        return restored(frozen)
    return None


def _refers_back(part: Any) -> bool:
    return type(part) is tuple and (part[:1] == (tree.AGAIN,) or any(map(_refers_back, part)))


def _moved(frozen: Any, path: tuple[int, ...], by: float) -> Any:
    """Return `frozen` with `by` added to the amount at `path`, if there is one."""
    if path:
        at, parts = path[0], _parts(frozen)
        if at >= len(parts):
            return frozen
        part = _moved(parts[at], path[1:], by)
        if type(frozen) is Snapshot:
            # Its second tree has the same paths, except inside a global.
            held = frozen.held and frozen.held._replace(tree=_moved(frozen.held.tree, path[1:], by))
            return Snapshot(part, shared=frozen.shared, aliases=frozen.aliases, held=held)
        return (*frozen[:at], part, *frozen[at + 1 :])
    if (value := _value(frozen)) is None or not math.isfinite(by):
        return frozen
    if isinstance(value, date | timedelta):
        value += timedelta(microseconds=by)
    else:
        value += round(by) if type(value) is int else type(value)(by)
    is_in_snapshot = type(frozen) is tuple and type(frozen[0]) is str
    return Snapshot.of(value).tree if is_in_snapshot else freeze(value)
