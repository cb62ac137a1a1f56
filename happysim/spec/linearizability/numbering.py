"""Splits a history by key and encodes each partition's calls as numbers.

`kernel/native/src/order_search/numbering.rs` has the same loops, because they take longer than most
searches.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Any, NamedTuple

from happysim.content.codec import native_part
from happysim.content.freeze import Frozen, freeze
from happysim.spec.linearizability.calls import APPEND, ASKED, FALSE, READ, Calls, Step
from happysim.spec.linearizability.evaluators import STEPS, ModelEvaluator, ValueEvaluator
from happysim.spec.linearizability.interner import Interner
from happysim.spec.objects import KeyValue, ObjectError, SequentialObject
from happysim.worlds.client_history.events import Events


class Numbered(NamedTuple):
    """The calls on one key, encoded as numbers for the search, with their rows in the history."""

    completed: Sequence[int]
    opened: Sequence[int]
    calls: Calls
    evaluator: ModelEvaluator | ValueEvaluator


def rows_by_key(events: Events, object: SequentialObject) -> list[tuple[Any, Sequence[int]]]:
    """Partition `events` by `object.key`. Return each key with the rows of its calls."""
    if type(object).key is SequentialObject.key:
        return [(None, range(len(events.clients)))] if events.clients else []
    key_of = attrgetter("key") if type(object) is KeyValue else object.key
    rows = (native_part("group_rows") or _group_rows)(events, key_of, _freeze_key)
    if None in rows and len(rows) > 1:
        raise ObjectError(
            f"{type(object).__name__}.key() gives None for {events.operations[rows[None][0]]!r} "
            "but a key for other operations; give one for every operation, or for none"
        )
    return [(key_of(events.operations[own[0]]), own) for own in rows.values()]


def _freeze_key(key: Any) -> Frozen:
    return freeze(key, "the key")


def _group_rows(
    events: Events, key_of: Callable[[Any], Any], freeze_key: Callable[[Any], Frozen]
) -> dict[Frozen, list[int]]:
    rows: dict[Frozen, list[int]] = {}
    for row, operation in enumerate(events.operations):
        rows.setdefault(freeze_key(key_of(operation)), []).append(row)
    return rows


def numbered(events: Events, object: SequentialObject, key: Any, rows: Sequence[int]) -> Numbered:
    """Encode the calls on `key`, which are `rows` of `events`, as numbers for the search."""
    contents = Interner()
    default = freeze(object.default) if isinstance(object, KeyValue) else None
    number_calls = native_part("number_calls") or _number_calls
    columns, known, steps, observers = number_calls(
        events, rows, contents.numbers, STEPS.get(type(object), {}), default
    )
    completed, opened, invoked, returned, operations, results, *of_open = columns
    evaluator: ModelEvaluator | ValueEvaluator
    if steps is not None:
        evaluator = ValueEvaluator(object, contents, known, key)
    else:
        steps = [(ASKED, 0, 0)] * len(known)
        answered = [(events.operations[row], events.results[row]) for row in completed]
        both = zip([*operations, *of_open[1]], [*completed, *opened], strict=True)
        asked = {number: events.operations[row] for number, row in both}
        evaluator = ModelEvaluator(object, contents, asked, answered)
        observers = bytes([bool(object.observes(*call)) for call in answered])
    calls = Calls(
        invoked, returned, operations, results, observers, of_open[0], of_open[1], steps,
        evaluator.initial,
    )  # fmt: skip
    return Numbered(completed, opened, calls, evaluator)


def _number_calls(
    events: Events,
    rows: Sequence[int],
    numbers: dict[Frozen, int],
    table: Mapping[Any, Step],
    default: Frozen,
) -> tuple[list[list[int]], list[Frozen], list[Step] | None, bytes]:
    """Encode the calls at the indexes `rows` as columns of numbers, interning values in `numbers`.

    `table` gives the opcode of each built-in operation class, and `default` is the value that a
    delete writes. Returns the columns, the distinct operations, their opcodes, and a read-only flag
    per call. The opcodes are None unless `table` covers every operation.
    """
    returned: Sequence[Any] = events.returned
    completed = sorted([row for row in rows if returned[row] is not None], key=returned.__getitem__)
    opened = [row for row in rows if returned[row] is None]
    known: dict[Any, int] = {}
    asked, answered = events.operation_contents, events.result_contents
    operations = [known.setdefault(asked[row], len(known)) for row in completed]
    results = [numbers.setdefault(answered[row], len(numbers)) for row in completed]
    columns = [
        completed,
        opened,
        [events.invoked[row] for row in completed],
        [returned[row] for row in completed],
        operations,
        results,
        [events.invoked[row] for row in opened],
        [known.setdefault(asked[row], len(known)) for row in opened],
    ]
    steps = list[Step]()
    for operation in known:
        step = table.get(operation[0]) if type(operation) is tuple else None
        if step is None:
            return columns, [*known], None, b""
        code, a, b = step
        if code not in (READ, APPEND):
            a = numbers.setdefault(operation[a] if a else default, len(numbers))
            step = code, a, b and numbers.setdefault(operation[b], len(numbers))
        steps.append(step)
    kinds = zip(operations, results, strict=True)
    observers = bytes([steps[at][0] == READ or result == FALSE for at, result in kinds])
    return columns, [*known], steps, observers
