"""The JSON lines between the checker and an external node; see `happysim guide external`."""

from __future__ import annotations

import dataclasses
import enum
import json
import math
import re
from collections.abc import Callable, Sequence
from itertools import groupby, zip_longest
from operator import itemgetter
from typing import Any, NamedTuple

from happysim.content.input_files import NESTING_MAX, is_too_deep
from happysim.model.commands import InvalidRequest

# The error codes that Maelstrom's protocol defines as definite: the operation had no effect.
_DEFINITE_ERRORS = (1, 10, 11, 12, 14, 20, 21, 22, 30)
VERSION = 1
# Timer names become part of a step's text, which has to be parsed again.
_TIMER_NAME = re.compile(r"[\w.:/-]+", re.ASCII)
_SHOWN = 300
# Bounds the memory of `ParsedLines` to a few MiB.
_CACHED_LINES_MAX = 2048
# A longer line, such as a whole log, seldom recurs.
_CACHED_BYTES_MAX = 512
Object = dict[str, Any]


class Misbehaved(Exception):
    """A child broke the protocol. The text completes the sentence "the node ..."."""


class Reply(NamedTuple):
    """A child's output for one input: its sends, closes and writes, then a `done` or `ask` line."""

    raw: bytes
    effects: tuple[Object, ...]
    last: Object

    @property
    def sorted_effects(self) -> Sequence[Object]:
        """Its effects, sorted by peer between any two writes. Those for one peer keep their order.

        Go and Rust iterate over maps in a random order. Links are independent, so no node can
        observe that order, but a run must not depend on it.
        """
        if len(self.effects) < 2:
            return self.effects
        groups = groupby(self.effects, key=lambda effect: "disk" in effect)
        return [effect for _, group in groups for effect in sorted(group, key=_peer_of)]

    @property
    def lines(self) -> list[bytes]:
        """The reply as canonical JSON lines, in which spacing and key order do not matter."""
        return [encode(each) for each in (*self.sorted_effects, self.last)]

    def is_like(self, other: Reply) -> bool:
        """Return whether `other` has the same `lines`."""
        mine = *self.sorted_effects, self.last
        theirs = *other.sorted_effects, other.last
        # `==` would not distinguish 1 from true. Equal short lines are usually one object.
        return all(
            one is two or encode(one) == encode(two) for one, two in zip_longest(mine, theirs)
        )


def _peer_of(effect: Object) -> str:
    return effect.get("dest") or effect.get("disconnect") or ""


def encode(value: Any) -> bytes:
    """Encode `value` as one JSON line. Raises `TypeError` or `ValueError` if it is not JSON."""
    return _ENCODER.encode(value).encode() + b"\n"


def shown(line: bytes) -> str:
    """Return the start of `line`, for an error message."""
    text = line[:_SHOWN].decode(errors="replace").rstrip("\r\n")
    return f"{text}..." if len(line) > _SHOWN else text


def parse(line: bytes) -> Object:
    """Return the object in a line of a child's output. Raises `Misbehaved` if it is invalid."""
    try:
        value = _DECODER.decode(line.decode())
    except ValueError:
        value = None
    except RecursionError:
        raise _too_deep(line) from None
    if not isinstance(value, dict):
        raise Misbehaved(
            f"printed a line that is not a JSON object: {shown(line)!r}. Write logs to stderr"
        )
    if line.count(b"[") + line.count(b"{") > NESTING_MAX and is_too_deep(value):
        raise _too_deep(line)
    if problem := _problem_of(value):
        raise Misbehaved(f"printed {shown(line)}, but {problem}")
    return value


def _too_deep(line: bytes) -> Misbehaved:
    return Misbehaved(f"printed JSON that is nested over {NESTING_MAX} deep: {shown(line)}")


class ParsedLines(dict[bytes, Object]):
    """Caches `parse`, because most lines recur, such as heartbeats. Do not change its objects."""

    def __missing__(self, line: bytes) -> Object:
        if len(self) >= _CACHED_LINES_MAX:
            self.clear()
        parsed = parse(line)
        if len(line) <= _CACHED_BYTES_MAX:
            self[line] = parsed
        return parsed


def body_of(message: Any) -> Any:
    """Return the JSON body for a Python message. `Write(1)` is `{"type": "write", "value": 1}`."""
    return _plain(message) if dataclasses.is_dataclass(message) else message


def results_in(body: Object) -> list[Any]:
    """Return the client's result for the response `body`, as a list of one.

    The list is empty for an indefinite error, after which the call may or may not have happened.
    """
    if body.get("type") != "error":
        return [_result_of(body.get("value"))]
    if body.get("code") not in _DEFINITE_ERRORS:
        return []
    return [InvalidRequest(f"error {body['code']}", str(body.get("text", "")))]


def _result_of(value: Any) -> Any:
    """Return a JSON value as an immutable result: a list as a tuple, an object as its pairs."""
    if isinstance(value, dict):
        return tuple((key, _result_of(each)) for key, each in value.items())
    return tuple(map(_result_of, value)) if isinstance(value, list) else value


def _plain(value: Any) -> Any:
    if isinstance(value, enum.Enum):
        return value.name
    if not dataclasses.is_dataclass(value):
        raise TypeError(f"a {type(value).__name__} has no JSON form")
    name = re.sub(r"(?<=[a-z\d])(?=[A-Z])", "_", type(value).__name__).lower()
    fields = {each.name: getattr(value, each.name) for each in dataclasses.fields(value)}
    return {"type": name, **fields}


def _in_order(pairs: list[tuple[str, Any]]) -> Object:
    """Build a JSON object from `pairs` with its keys in canonical order: `type`, then sorted."""
    ordered = dict(sorted(pairs, key=_KEY))
    if "type" in ordered:
        return {"type": ordered.pop("type"), **ordered}
    return ordered


def _finite(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise ValueError(text)
    return number


_KEY = itemgetter(0)
_ENCODER = json.JSONEncoder(separators=(",", ":"), allow_nan=False, default=_plain)
_DECODER = json.JSONDecoder(
    object_pairs_hook=_in_order, parse_float=_finite, parse_constant=_finite
)


def _is_delay(seconds: Any) -> bool:
    pair = seconds if isinstance(seconds, list) else [seconds, seconds]
    are_numbers = len(pair) == 2 and all(type(each) in (int, float) for each in pair)
    return are_numbers and bool(0 <= pair[0] <= pair[1])


def _are_timers(timers: Any) -> bool:
    return isinstance(timers, dict) and all(
        _TIMER_NAME.fullmatch(name) and _is_delay(seconds) for name, seconds in timers.items()
    )


_Rule = tuple[Callable[[Any], object], str]
_ANY: _Rule = (lambda _: True, "")
_TEXT: _Rule = (lambda value: isinstance(value, str), "a string")
_BOOLEAN: _Rule = (lambda value: type(value) is bool, "true or false")
# By the field that identifies a kind of line: its fields, each with a test and its description.
_LINES: dict[str, dict[str, _Rule]] = {
    "done": {
        "done": (lambda value: value is True, "true"),
        "view": (lambda value: isinstance(value, dict), "an object"),
        "timers": (
            _are_timers,
            "an object from names (letters, digits and _.:/-) to seconds or [low, high]",
        ),
        "reset": (
            lambda value: isinstance(value, list) and all(type(each) is str for each in value),
            "a list of timer names",
        ),
        "key": _ANY,
        "failed": _TEXT,
        "version": (lambda value: value == VERSION, f"{VERSION}, which this happysim speaks"),
    },
    "dest": {"dest": _TEXT, "body": _ANY, "src": _TEXT, "reply": _BOOLEAN},
    "disk": {"disk": _ANY},
    "ask": {
        "ask": (
            lambda value: value in ("choice", "clock", "connection"),
            '"choice" or "clock", or on tcp() "connection"',
        ),
        "options": (lambda value: isinstance(value, list) and value, "a nonempty list"),
        "peer": _TEXT,
    },
    "disconnect": {
        "disconnect": _TEXT,
        "connection": (lambda value: type(value) is int, "the number of a connection"),
    },
}


def _problem_of(line: Object) -> str:
    kind = next((each for each in _LINES if each in line), None)
    if kind is None:
        return f"a line needs one of the fields {', '.join(_LINES)}"
    rules = _LINES[kind]
    for field, value in line.items():
        if field not in rules:
            return f'a "{kind}" line has no field {field!r:.60}; it can have {", ".join(rules)}'
        # Many JSON libraries write an empty map or list as null.
        if not rules[field][0](value) and (value is not None or field == kind):
            return f'"{field}" must be {rules[field][1]}'
    return _missing_from(line)


def _missing_from(line: Object) -> str:
    if line.get("ask") == "connection" and line.get("peer") is None:
        return 'a question about a connection needs a "peer"'
    if "dest" in line and "body" not in line:
        return 'a message needs a "body"'
    if line.get("ask") == "choice" and not line.get("options"):
        return 'a choice needs "options"'
    if unset := set(line.get("reset") or ()).difference(line.get("timers") or ()):
        return f'the timer {min(unset)!r:.60} in "reset" is not in "timers"'
    return ""
