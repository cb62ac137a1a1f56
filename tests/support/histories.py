"""Random histories, and a brute-force linearizability check that tries every order of calls.

The register, map, queue and lock are defined again here, so that they share no bug with happysim's
own objects. `python -m tests.support.histories 100000` compares that many histories.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from benchmarks.models.histories import Timed
from happysim import (
    Append,
    Cas,
    CasRegister,
    Delete,
    Get,
    History,
    KeyValue,
    Put,
    PutIf,
    Read,
    Register,
    SequentialObject,
    Write,
    linearize,
)
from happysim.content.prng import Random
from happysim.spec import queue_and_lock as shipped
from happysim.spec.linearizability import numbering
from happysim.spec.linearizability.calls import Calls
from happysim.spec.linearizability.patterns import violation_in

Step = Callable[[Any, Any], tuple[Any, Any]]


def same(left: Any, right: Any) -> bool:
    return type(left) is type(right) and left == right


def step_register(value: Any, operation: Any) -> tuple[Any, Any]:
    match operation:
        case Read():
            return value, value
        case Write(new):
            return new, None
    if same(value, operation.expect):
        return operation.update, True
    return value, False


def step_map(pairs: Any, operation: Any) -> tuple[Any, Any]:
    held = dict(pairs)
    value, result = held.pop(operation.key, ""), None
    match operation:
        case Get():
            result = value
        case Put():
            value = operation.value
        case Append():
            value += operation.value
        case Delete():
            value = ""
        case PutIf():
            result = value == operation.expect
            value = operation.update if result else value
    if value:
        held[operation.key] = value
    return tuple(sorted(held.items())), result


def step_queue(state: Any, operation: Any) -> tuple[Any, Any]:
    if operation[0] == "put":
        return (*state, operation[1]), None
    return state[1:], state[0] if state else "empty"


def step_lock(holder: Any, operation: Any) -> tuple[Any, Any]:
    what, who = operation
    if what == "acquire":
        return (who, True) if holder is None else (holder, False)
    return (None, True) if holder == who else (holder, False)


def step_keyed(pairs: Any, operation: Any) -> tuple[Any, Any]:
    """Apply `operation` to the queue or lock of its key."""
    held = dict(pairs)
    value = held.get(operation.key, ())
    match operation:
        case shipped.Enqueue():
            value, result = (*value, operation.value), None
        case shipped.Dequeue():
            value, result = value[1:], value[0] if value else None
        case shipped.Acquire():
            value, result = ("taken",), not value
        case _:
            value, result = (), bool(value)
    return tuple(sorted({**held, operation.key: value}.items())), result


class Queue(SequentialObject):
    """Defined as a user would."""

    initial = ()
    apply = staticmethod(step_queue)  # type: ignore[assignment]


class Lock(SequentialObject):
    initial = None
    apply = staticmethod(step_lock)  # type: ignore[assignment]


class Bare(SequentialObject):
    """An object with this file's semantics, and without hints or partitioning."""

    def __init__(self, kind: Kind) -> None:
        self.initial, self.apply = kind.initial, kind.step  # type: ignore[method-assign]

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        raise NotImplementedError


@dataclass(frozen=True)
class Kind:
    """A sequential object with its reference semantics, initial state and operations."""

    object: SequentialObject
    step: Step
    initial: Any
    operation: Callable[[Random], Any]


def _value(random: Random) -> Any:
    return random.choice((0, 1, 2, True))


def _text(random: Random) -> str:
    return random.choice(("", "a", "b", "ab"))


def _register_operation(random: Random) -> Any:
    return Read() if random.below(2) else Write(_value(random))


def _cas_operation(random: Random) -> Any:
    if random.below(3):
        return _register_operation(random)
    return Cas(_value(random), _value(random))


def _map_operation(random: Random) -> Any:
    key = random.choice(("x", "x", "y"))
    kind = random.choice((Get, Get, Put, Append, Delete, PutIf))
    return kind(key, *[_text(random) for _ in range({Put: 1, Append: 1, PutIf: 2}.get(kind, 0))])


def _queue_operation(random: Random) -> Any:
    return ("take",) if random.below(2) else ("put", 1 + random.below(3))


def _lock_operation(random: Random) -> Any:
    return random.choice(("acquire", "release")), random.choice(("a", "b"))


def _queues_operation(random: Random) -> Any:
    key = random.choice("xxy")
    return (
        shipped.Dequeue(key)
        if random.below(2)
        else shipped.Enqueue(random.choice((1, 2, None)), key)
    )


def _locks_operation(random: Random) -> Any:
    return random.choice((shipped.Acquire, shipped.Release))(random.choice("xxy"))


KINDS = {
    "register": Kind(Register(0), step_register, 0, _register_operation),
    "cas": Kind(CasRegister(0), step_register, 0, _cas_operation),
    "map": Kind(KeyValue(""), step_map, (), _map_operation),
    "queue": Kind(Queue(), step_queue, (), _queue_operation),
    "lock": Kind(Lock(), step_lock, None, _lock_operation),
    "queues": Kind(shipped.Queue(), step_keyed, (), _queues_operation),
    "locks": Kind(shipped.Lock(owners=False), step_keyed, (), _locks_operation),
}


def some_calls(random: Random, kind: Kind, calls_max: int) -> list[Timed]:
    """Return calls on a correct object, with some left pending and some results swapped."""
    busy = [0] * (1 + random.below(5))
    span = random.choice((3, 8, 20))
    moments, open_share = [], random.choice((0, 0, 3))
    calls: list[Timed] = []
    for _ in range(1 + random.below(calls_max)):
        client = random.below(len(busy))
        begin = busy[client] + random.below(4)
        end = begin + 1 + random.below(span)
        busy[client] = end + 1
        moments.append((begin + random.below(end - begin + 1), len(calls)))
        calls.append((f"c{client}", kind.operation(random), begin, end, None))
    state, given = kind.initial, [None, 0, "a", False]
    for _, at in sorted(moments):
        client, operation, begin, ended, _ = calls[at]
        is_open = random.below(10) < open_share
        if is_open and random.below(2):
            calls[at] = client, operation, begin, None, None
            continue
        state, result = kind.step(state, operation)
        given.append(result)
        calls[at] = client, operation, begin, None if is_open else ended, result
    for _ in range(random.choice((0, 0, 1, 1, 2))):
        at = random.below(len(calls))
        calls[at] = (*calls[at][:4], random.choice(given))
    return calls


def placed_most(calls: Sequence[Timed], step: Step, state: Any) -> int:
    """Return the number of completed calls in the longest valid order, trying every order."""
    most, wanted_most = 0, returned(calls)
    first = min((call[3] for call in calls if call[3] is not None), default=0)
    for at, (_, operation, begin, end, wanted) in enumerate(calls):
        if begin > first or most == wanted_most:
            continue
        following, result = step(state, operation)
        if end is None or same(result, wanted):
            rest = [*calls[:at], *calls[at + 1 :]]
            most = max(most, (end is not None) + placed_most(rest, step, following))
    return most


def returned(calls: Sequence[Timed]) -> int:
    return sum(call[3] is not None for call in calls)


@contextmanager
def as_if_long() -> Iterator[None]:
    """Make searches in this block use the heuristics for long searches from the start."""
    vars(numbering)["Calls"] = partial(Calls, helps_after=0, looks_ahead_after=0)
    try:
        yield
    finally:
        vars(numbering)["Calls"] = Calls


def compare(seed: int, count: int, calls_max: int = 8) -> dict[bool, int]:
    """Check random histories of every object both ways, and return the count of each verdict."""
    random, found = Random(seed, "histories"), {True: 0, False: 0}
    for number in range(count):
        name = [*KINDS][number % len(KINDS)]
        kind = KINDS[name]
        calls = some_calls(random, kind, calls_max)
        most = placed_most(calls, kind.step, kind.initial)
        expected, history = most == returned(calls), History.timed(calls)
        verdict, plain = linearize(history, kind.object), linearize(history, Bare(kind))
        assert verdict.holds is plain.holds is expected, f"{name} {calls}: {verdict.explanation}"
        with as_if_long():
            assert linearize(history, kind.object).holds is expected, f"{name} {calls}"
        if expected:
            check_witness(verdict.order, calls, kind)
            check_witness(plain.order, calls, kind)
        assert sum(call.done for call in plain.order) == most, f"{name} {calls}"
        found[expected] += 1
    return found


def check_witness(order: Sequence[Any], calls: Sequence[Timed], kind: Kind) -> None:
    """Raise if `order` lacks a completed call, or contradicts real time or the results."""
    state, left = kind.initial, [*calls]
    for call in order:
        client = call.client.split("/")[0]
        fits = [
            each
            for each in left
            if each[:2] == (client, call.operation) and (each[3] is not None) is call.done
            if not call.done or same(each[4], call.result)
        ]
        # Among identical calls, assume the earliest.
        each = min(fits, key=lambda each: each[2])
        left.remove(each)
        assert not any(other[3] is not None and other[3] < each[2] for other in left), order
        state, result = kind.step(state, call.operation)
        assert not call.done or same(result, call.result), order
    assert returned(left) == 0, order


def evident_violation(calls, object):
    """Return the violation that the patterns find among timed calls on one key, or None."""
    events = History.timed(calls).events
    return violation_in(events, object, range(len(calls)))


if __name__ == "__main__":
    print(compare(int(sys.argv[2]) if sys.argv[2:] else 1, int(sys.argv[1])))  # noqa: T201
