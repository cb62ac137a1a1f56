"""A parser for JSON arrays and JSON lines that keeps the line of each object.

It accepts trailing commas, blank lines and comment lines, and rejects duplicate keys.
"""

from __future__ import annotations

import json
import re
from bisect import bisect_left
from typing import Any

from happysim.histories.formats.edn import Map
from happysim.histories.recording import FileError

_BETWEEN = re.compile(r"(?:[\s,]+|//[^\n]*|\#[^\n]*)*")


class _Twice(ValueError):
    """A key that stands twice in one object."""


def _object(pairs: list[tuple[str, Any]]) -> Map:
    made = Map(pairs)
    if len(made) != len(pairs):
        names = [name for name, _ in pairs]
        raise _Twice(next(name for name in names if names.count(name) > 1))
    return made


def read_json(text: str) -> list[Any]:
    """The values of a text: those of its one array, or of its one object that holds an array."""
    ends = [match.start() for match in re.finditer("\n", text)]
    decoder = json.JSONDecoder(object_pairs_hook=_object)
    made: list[Any] = []
    at = _after_blanks(text, 0)
    is_array = text.startswith("[", at)
    at = _after_blanks(text, at + is_array)
    while at < len(text):
        line = bisect_left(ends, at) + 1
        if is_array and text[at] == "]":
            rest = _after_blanks(text, at + 1)
            if rest < len(text):
                raise FileError.at(bisect_left(ends, rest) + 1, "there is text after the array")
            return made
        try:
            value, at = decoder.raw_decode(text, at)
        except _Twice as error:
            raise FileError.at(line, f"the key {str(error)!r} stands twice") from None
        except json.JSONDecodeError as error:
            where = f"no JSON: {error.msg} at letter {error.colno}"
            raise FileError.at(error.lineno, where) from None
        except ValueError:
            raise FileError.at(line, "a number with thousands of digits") from None
        except RecursionError:
            raise FileError.at(line, "lists in lists, too deep to be a call") from None
        if isinstance(value, Map):
            value.line = line
        made.append(value)
        at = _after_blanks(text, at)
    if is_array:
        raise FileError.at(len(ends) + 1, "the array has no end; the file may have been cut off")
    return _inner(made)


def _inner(made: list[Any]) -> list[Any]:
    """The calls where they are the one list in an object, beside what describes them."""
    if len(made) == 1 and isinstance(made[0], Map):
        lists = [each for each in made[0].values() if isinstance(each, list)]
        if len(lists) == 1 and lists[0] and all(isinstance(each, Map) for each in lists[0]):
            for each in lists[0]:
                each.line = made[0].line
            return lists[0]
    return made


def _after_blanks(text: str, at: int) -> int:
    match = _BETWEEN.match(text, at)
    return match.end() if match else at
