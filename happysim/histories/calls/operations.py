"""Converts a file's function names, keys and values to operations of a sequential specification."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields, is_dataclass, replace
from functools import lru_cache
from typing import Any, NamedTuple

from happysim.histories.fields.numbers import Numbers, plain_letters
from happysim.histories.fields.values import Values, pair_of
from happysim.histories.recording import FileError, Record, RecordedCall
from happysim.spec.objects import Append, Cas, Delete, Get, Put, PutIf, Read, Write
from happysim.spec.queue_and_lock import Acquire, Dequeue, Enqueue, Release
from happysim.worlds.events import lanes_of

_NAMES = {
    "read": "read r get select load",
    "write": "write w put set store",
    "cas": "cas compare_and_set compare_and_swap compareandset compareandswap put_if putif",
    "append": "append",
    "delete": "delete del remove",
    "enqueue": "enqueue enq",
    "dequeue": "dequeue deq",
    "acquire": "acquire lock",
    "release": "release unlock",
}
_KINDS = {name: kind for kind, names in _NAMES.items() for name in names.split()}
_YES = {"true", "yes", "1", "ok", "success"}
_NO = {"false", "no", "0", "fail", "failed"}

# The class of an operation of one's own, by its name in the file.
Operations = Mapping[str, Callable[..., Any]]


class TimedCall(NamedTuple):
    """A call as `History.timed` takes it."""

    client: str
    operation: Any
    invoked: int
    returned: int | None
    result: Any


def timed_calls(
    calls: Sequence[RecordedCall], numbers: Numbers | None, own: Operations | None
) -> list[TimedCall]:
    """Each call with its operation. Raises `FileError` for one that no object here knows."""
    known = {_plain(name): make for name, make in (own or {}).items()}
    kinds = [_kind(call, known) for call in calls]
    calls = _keyed(calls, kinds)
    appends = "append" in kinds
    lists = appends and any(isinstance(each.result, list | tuple) for each in calls)
    values = Values(numbers, are_texts=appends and not lists)
    if values.are_texts and numbers is not None:
        calls = _texts(calls, kinds)
    echoes = _echoes(calls, kinds, known)
    made = []
    for call, kind in zip(calls, kinds, strict=True):
        if kind in known:
            operation, result = _own(call, known[kind], values), values.read(call.result, call.line)
            result = None if kind in echoes else result
        else:
            operation, result = _standard(call, kind, values, is_keyed=appends, is_list=lists)
        returned = call.returned
        made.append(TimedCall(call.client, operation, call.invoked, returned, result))
    return made


def in_lanes(calls: Sequence[TimedCall]) -> list[TimedCall]:
    """The calls with a lane each in the place of a client: `c/2` has what it did besides."""
    if not calls:
        return []
    clients, _, invoked, returned, _ = zip(*calls, strict=True)
    lanes = lanes_of(clients, invoked, returned)
    return [call._replace(client=lane) for call, lane in zip(calls, lanes, strict=True)]


def kind_of(entry: Record) -> str:
    """The ordinary name of the operation of an entry; empty for others."""
    return _KINDS.get(_plain(str(entry.fields.get("op") or "")), "")


@lru_cache(maxsize=256)
def _plain(name: str) -> str:
    name = plain_letters(name).strip(" .:")
    return re.sub(r"[\s_-]+", "_", re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name)).lower()


def _kind(call: RecordedCall, known: Mapping[str, Any]) -> str:
    """What a call is: a name of one's own, or the ordinary name of an operation."""
    name = _plain(call.name)
    if name in known:
        return name
    if name in _KINDS:
        return _KINDS[name]
    if not name:
        raise FileError.at(call.line, "the call has no operation; is it the line of a call?")
    there = ", ".join([*known, *_NAMES])
    hint = "give its class, as in --model module:Object, whose module has a class of that name"
    raise FileError.at(call.line, f"no operation {call.name!r} is known, but {there}; {hint}")


def _keyed(calls: Sequence[RecordedCall], kinds: Sequence[str]) -> Sequence[RecordedCall]:
    """The calls with their keys, which Jepsen has beside the value: `[key value]`."""
    without = [each for each in calls if each.key in (None, "")]
    if len(without) < len(calls):
        if without:
            raise FileError.at(without[0].line, "the call has no key, and others have one")
        return calls
    pairs = [each.value for each in calls]
    reads = [each for each, kind in zip(calls, kinds, strict=True) if kind == "read"]
    if not reads or not all(isinstance(each, list | tuple) and len(each) == 2 for each in pairs):
        return calls
    if any(each.value[1] is not None for each in reads):
        return calls
    return [_split(each) for each in calls]


def _split(call: RecordedCall) -> RecordedCall:
    result = call.result
    if isinstance(result, list | tuple) and len(result) == 2 and result[0] == call.value[0]:
        result = result[1]
    return replace(call, key=call.value[0], value=call.value[1], result=result)


def _texts(calls: Sequence[RecordedCall], kinds: Sequence[str]) -> Sequence[RecordedCall]:
    """Appended texts as they were, before a spreadsheet took them for numbers."""
    pieces = [
        str(each.value or "") for each, kind in zip(calls, kinds, strict=True) if kind != "read"
    ]
    found = [
        each for each, kind in zip(calls, kinds, strict=True) if kind == "read" and each.result
    ]
    if found and all(re.fullmatch(r"\d+(\.0)?", str(each.result)) for each in found):
        if any(re.match(r"0\d*$", piece) for piece in pieces):
            raise FileError.at(
                found[0].line,
                f"a spreadsheet may have taken the zeros from the beginning "
                f"of {found[0].result!r}; save the column as text there, or take the file from "
                "before",
            )
        if not any("." in piece for piece in pieces):
            return [
                replace(each, result=str(each.result).removesuffix(".0")) if each.result else each
                for each in calls
            ]
    return calls


def _standard(
    call: RecordedCall, kind: str, values: Values, *, is_keyed: bool, is_list: bool
) -> tuple[Any, Any]:
    """The operation and the result of a call that everybody knows."""
    line, has_key = call.line, is_keyed or call.key not in (None, "")
    key = values.keys.read(call.key, line)
    if kind == "cas":
        pair = pair_of(call.value)
        if pair is None:
            raise FileError.at(
                line,
                f"a compare-and-set needs the value that it expects and the new one, "
                f"as in [1 2], and not {call.value!r}",
            )
        old, new = (values.read(each, line) for each in pair)
        return PutIf(key, old, new) if has_key else Cas(old, new), _done(call)
    if kind in ("acquire", "release"):
        return (Acquire if kind == "acquire" else Release)(key), _done(call)
    if kind in ("read", "dequeue"):
        result = None if call.returned is None else values.read(call.result, line)
        result = () if result is None and is_list and call.returned is not None else result
        if kind == "dequeue":
            return Dequeue(key), result
        return Get(key) if has_key else Read(), result
    value = values.read(call.value, line)
    if value is None and values.numbers is not None and kind != "delete":
        raise FileError.at(line, f"the {call.name} has no value")
    if kind == "append":
        return Append(key, (value,) if is_list else value), None
    if kind == "delete":
        return Delete(key), None
    if kind == "enqueue":
        return Enqueue(value, key), None
    return Put(key, value) if has_key else Write(value), None


def _done(call: RecordedCall) -> bool | None:
    """Whether a call did what it was to do; None where it never returned."""
    if call.returned is None:
        return None
    word = str(call.result).strip().lower().removesuffix(".0")
    if word in _YES | _NO and not isinstance(call.result, list | tuple):
        return word in _YES
    if call.ends_well:
        return True
    raise FileError.at(
        call.line,
        f"the result of {call.name!r} is {call.result!r}, which does not say "
        "whether it did what it was to do; write true or false",
    )


def _echoes(
    calls: Sequence[RecordedCall], kinds: Sequence[str], known: Mapping[str, Any]
) -> set[str]:
    """The operations of one's own that have no result: Jepsen repeats their argument there."""
    found = {kind for kind in kinds if kind in known}
    for call, kind in zip(calls, kinds, strict=True):
        if call.returned is not None and (call.value is None or call.result != call.value):
            found.discard(kind)
    return found


def _own(call: RecordedCall, make: Callable[..., Any], values: Values) -> Any:
    """An operation of one's own: its fields are `key` and `value`, or take the values in turn."""
    value = values.read(call.value, call.line)
    names = [each.name for each in fields(make)] if is_dataclass(make) else None
    given: list[Any] = [] if value is None else [value]
    if names is not None and len(names) > 1 and isinstance(value, tuple):
        given = list(value)
    if call.key not in (None, ""):
        given.insert(0, values.read(call.key, call.line))
    try:
        return make(*given)
    except TypeError as error:
        raise FileError.at(
            call.line,
            f"{call.name!r} with {given!r} is no {getattr(make, '__name__', make)}: {error}",
        ) from None
