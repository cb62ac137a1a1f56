"""Converts a file's function names, keys and values to operations of a sequential specification."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, fields, is_dataclass
from typing import Any, NamedTuple

from happysim.content.freeze import freeze
from happysim.histories.calls.names import ATTEMPTS, READS, STANDARD, plain_operation
from happysim.histories.fields.outcome_words import NO, YES, word_of
from happysim.histories.recording import (
    OK,
    FileError,
    NoAnswer,
    NoOperation,
    Operations,
    Recording,
    mapped,
    shown,
)
from happysim.spec.objects import Append, Cas, Delete, Get, Put, PutIf, Read, Write
from happysim.spec.queue_and_lock import Acquire, Dequeue, Enqueue, Release
from happysim.worlds.client_history.events import lanes_of

_NEED_VALUES = ("write", "append", "enqueue", "add", "broadcast", "transfer")
_KAFKA = ("send", "poll", "assign", "subscribe")


class TimedCall(NamedTuple):
    """One call with its start and end time, in the tuple form that `History.timed` accepts."""

    client: str
    operation: Any
    invoked: int
    returned: int | None
    result: Any


@dataclass(frozen=True)
class WorkloadOperation:
    """An operation, such as a bank transfer, checked by an invariant and not by linearizability."""

    name: str
    key: Any
    value: Any


def operations_of(found: Recording, own: Operations | None) -> tuple[list[Any], list[Any]]:
    """Return two lists: the operation object of each call in `found`, and its result.

    `own` maps names to user-defined operation classes. Raises `FileError` for an unknown name.
    """
    known = {plain_operation(name): make for name, make in (own or {}).items()}
    if not known:
        return _standard(found)
    names = mapped(plain_operation, found.names)
    others = [row for row, name in enumerate(names) if name not in known]
    standard = zip(*_standard(found.only(others), also=[*known]), strict=True)
    silent = _echoing_operations(found, names)
    operations, results = [], []
    for row, name in enumerate(names):
        if name in known:
            has_result = name not in silent and found.returned[row] is not None
            made = _own(found, row, known[name]), found.results[row] if has_result else None
        else:
            made = next(standard)
        operations.append(made[0])
        results.append(made[1])
    return operations, results


def in_lanes(calls: Sequence[TimedCall]) -> list[TimedCall]:
    """Return `calls` with clients renamed so that no client has two overlapping calls.

    A call that overlaps an earlier one of client `c` moves to a new client (a lane) named `c/2`.
    """
    if not calls:
        return []
    clients, _, invoked, returned, _ = zip(*calls, strict=True)
    lanes = lanes_of(clients, invoked, returned)
    return [TimedCall(lane, *call[1:]) for call, lane in zip(calls, lanes, strict=True)]


def check_operations(found: Recording, also: Sequence[str] = ()) -> None:
    """Raise `FileError` if a call in `found` has an unknown operation, or lacks its argument.

    `also` has the names of user-defined operations, to list in the message.
    """
    kinds = set(found.kinds)
    if unknown := kinds.difference(STANDARD):
        row = min(map(found.kinds.index, unknown))
        if not found.kinds[row]:
            raise NoOperation.at(found.lines[row], "the call has no operation")
        hint = "for your own operations, pass --model module:Object, with a class for each"
        if found.kinds[row] in _KAFKA:
            hint = "Jepsen's kafka workload is not supported"
        raise FileError.at(
            found.lines[row],
            f"unknown operation {shown(str(found.names[row]))}; the known ones are "
            f"{', '.join([*also, *STANDARD])}; {hint}",
        )
    if not found.is_text and "cas" not in kinds:
        return
    for line, kind, value in zip(found.lines, found.kinds, found.values, strict=True):
        if value is None and found.is_text and kind in _NEED_VALUES:
            raise FileError.at(line, f"the {kind} has no value")
        if kind == "cas" and not (isinstance(value, tuple) and len(value) == 2):
            raise FileError.at(
                line,
                "a compare-and-set needs the expected and the new value, as in [1 2], "
                f"not {shown(value)}",
            )


def _standard(found: Recording, also: Sequence[str] = ()) -> tuple[list[Any], list[Any]]:
    check_operations(found, also)
    kinds, values = found.kinds, found.values
    cells = zip(kinds, found.results, found.returned, strict=True)
    results = [result if kind in READS and end is not None else None for kind, result, end in cells]
    present = set(kinds)
    if "append" in present:
        values = _for_appends(found, results)
    if not present.isdisjoint(ATTEMPTS):
        rows = [row for row, kind in enumerate(kinds) if kind in ATTEMPTS]
        # A result of 0 or 1 is a success flag only if some integer result differs from its
        # argument. Otherwise it may echo the argument, such as the owner of a lock.
        has_flags = found.has_results and any(
            type(found.results[row]) is int and found.results[row] != values[row] for row in rows
        )
        # If no release has a result, every release that returned has succeeded.
        is_void = all(found.results[row] is None for row in rows if kinds[row] == "release")
        for row in rows:
            if found.returned[row] is not None:
                is_done = is_void and kinds[row] == "release"
                results[row] = is_done or _succeeded(found, row, has_flags)
    makers = _makers(has_keys=found.keys is not None or bool({"append", "delete"} & present))
    keys = found.keys or [None] * len(kinds)
    return [makers[kind](k, v) for kind, k, v in zip(kinds, keys, values, strict=True)], results


def _makers(*, has_keys: bool) -> dict[str, Callable[[Any, Any], Any]]:
    """Return a table from standard operation name to a constructor that takes (key, value)."""
    read = Read()
    return {
        kind: lambda key, value, kind=kind: WorkloadOperation(kind, key, value) for kind in STANDARD
    } | {
        "read": (lambda key, _: Get(key)) if has_keys else lambda _key, _value: read,
        "write": Put if has_keys else lambda _, value: Write(value),
        "cas": lambda key, pair: PutIf(key, *pair) if has_keys else Cas(*pair),
        "append": Append,
        "delete": lambda key, _: Delete(key),
        "enqueue": lambda key, value: Enqueue(value, key),
        "dequeue": lambda key, _: Dequeue(key),
        "acquire": lambda key, _: Acquire(key),
        "release": lambda key, _: Release(key),
    }


def _for_appends(found: Recording, results: list[Any]) -> list[Any]:
    """Return the calls' arguments for a key-value store whose values are strings or lists.

    Also replaces each nil read in `results` by the empty string or list, in place.
    """
    pairs = [*zip(found.kinds, found.values, strict=True)]
    are_lists = any(isinstance(each, tuple) for each in results) or any(
        type(value) is not str for kind, value in pairs if kind == "append"
    )
    empty = () if are_lists else ""
    for row, result in enumerate(results):
        if result is None and found.kinds[row] == "read" and found.returned[row] is not None:
            results[row] = empty
    if are_lists:
        return [(value,) if kind == "append" else value for kind, value in pairs]
    return [empty if value is None else value for _, value in pairs]


def _succeeded(found: Recording, row: int, has_flags: bool) -> bool:
    """Return whether the compare-and-set, acquire or release in `row`, which returned, succeeded.

    With `has_flags`, a result of 1 or 0 means yes or no. Raises `NoAnswer` if the result does not
    say.
    """
    result, is_ok = found.results[row], found.outcomes[row] == OK
    is_echo, word = freeze(result) == freeze(found.values[row]), word_of(result)
    if type(result) is int:
        is_answer = has_flags
    else:
        is_answer = not (is_ok and is_echo) and (found.has_results or word.isalpha())
    if is_answer and word in YES | NO:
        return word in YES
    if is_ok or (is_echo and found.has_results and result is not None):
        return True
    raise NoAnswer.at(
        found.lines[row],
        f"the result of {str(found.names[row])!r} is {shown(result)}, which does not say "
        "whether it succeeded; write true or false",
    )


def _echoing_operations(found: Recording, names: Sequence[str]) -> set[str]:
    """Return the operation `names` whose every result only echoes the argument, as in Jepsen."""
    silent = set(names)
    for name, value, result, end in zip(
        names, found.values, found.results, found.returned, strict=True
    ):
        if end is not None and (value is None or result != value):
            silent.discard(name)
    return silent


def _own(found: Recording, row: int, make: Callable[..., Any]) -> Any:
    """Build the user-defined operation for call `row` by passing its key and value to `make`.

    A tuple value is unpacked if `make` is a dataclass with several fields.
    """
    value = found.values[row]
    given: list[Any] = [] if value is None else [value]
    if is_dataclass(make) and len(fields(make)) > 1 and isinstance(value, tuple):
        given = list(value)
    if found.keys is not None:
        given.insert(0, found.keys[row])
    try:
        return make(*given)
    except TypeError as error:
        raise FileError.at(
            found.lines[row],
            f"{getattr(make, '__name__', make)} does not take the arguments {shown(given)} of "
            f"{str(found.names[row])!r}: {error}",
        ) from None
