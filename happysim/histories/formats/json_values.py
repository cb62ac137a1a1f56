"""A parser for JSON arrays and JSON lines.

Between entries it accepts trailing commas, blank lines and comment lines. It rejects duplicate
keys. A number with more digits than a float holds is read exactly.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection
from decimal import Decimal
from typing import Any

from happysim.content.input_files import NESTING_MAX
from happysim.histories.fields.columns import field_of
from happysim.histories.fields.edn_types import MapValue, too_deep
from happysim.histories.formats.entry_reader import EntryReader, Syntax, line_at
from happysim.histories.recording import FileError, Table
from happysim.spec.linearizability.limits import Limits

_BETWEEN = re.compile(r"(?:[\s,]+|//[^\n]*|\#[^\n]*)*+")
_KEY = re.compile(r'\s*[{,]\s*"((?:[^"\\]|\\.)*+)"\s*:\s*')
_LIST_OF_OBJECTS = re.compile(r"\[\s*(?=\{)")
_CONTAINERS = frozenset({list, dict})
_EXPONENT_MAX = 9999
_LONG = 1 << 20  # characters
_BYTES_A_CHARACTER = 12  # of parsed short numbers, as a list and as a tuple


class _DuplicateKey(ValueError):
    """A key occurs twice in one JSON object."""


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    made = dict(pairs)
    if len(made) != len(pairs):
        raise _DuplicateKey(next(name for name, _ in pairs if made.pop(name, pairs) is pairs))
    return made


def _float(text: str) -> float | Decimal:
    number = float(text)
    shortest = repr(number)
    if not number and abs(Decimal(text).adjusted()) > _EXPONENT_MAX:
        raise ValueError
    # Adding zero turns -0.0 into 0.0, which it equals.
    return number + 0.0 if shortest == text or Decimal(shortest) == Decimal(text) else Decimal(text)


def _immutable(value: Any, depth: int) -> Any:
    """Convert a list to a tuple or a dict to a `MapValue`, recursively.

    Raises RecursionError beyond `NESTING_MAX` levels.
    """
    if depth > NESTING_MAX:
        raise RecursionError
    items = value if type(value) is list else [*value.values()]
    if not _CONTAINERS.isdisjoint(map(type, items)):
        items = [_immutable(x, depth + 1) if type(x) in _CONTAINERS else x for x in items]
    return tuple(items) if type(value) is list else MapValue.of([*value], items)


class Json(Syntax):
    """Reads JSON values."""

    name, nil = "JSON", "null"
    entry_start, key_form, between_keys = r"\{ *+", '"{}": *+', ", *+"
    _decoder = json.JSONDecoder(object_pairs_hook=_object, parse_float=_float)

    def skip(self, text: str, at: int) -> int:
        match = _BETWEEN.match(text, at)
        return match.end() if match else at

    def entry(self, text: str, at: int) -> tuple[Any, int]:
        if text.find("}", at, at + _LONG) < 0:
            # The decoder cannot be interrupted, so the memory is checked beforehand.
            self.limits.check((text.find("}", at) - at) * _BYTES_A_CHARACTER)
        return self.value(text, at, as_entry=True)

    def value(self, text: str, at: int, *, as_entry: bool = False) -> tuple[Any, int]:
        try:
            made, end = self._decoder.raw_decode(text, at)
            if as_entry and type(made) is dict:
                for name, each in made.items():
                    if type(each) in _CONTAINERS:
                        made[name] = _immutable(each, 2)
                return made, end
            return _immutable(made, 1) if type(made) in _CONTAINERS else made, end
        except _DuplicateKey as error:
            raise FileError.at(line_at(text, at), f"the key {str(error)!r} occurs twice") from None
        except json.JSONDecodeError as error:
            what = f"invalid JSON in column {error.colno}: {error.msg}"
            raise FileError.at(error.lineno, what) from None
        except (ValueError, ArithmeticError):
            raise FileError.at(line_at(text, at), "a number has thousands of digits") from None
        except RecursionError:
            raise too_deep(line_at(text, at)) from None


def read_json(text: str) -> list[Any]:
    """Return all values in `text`."""
    return Json(Limits()).values(text)


def json_table(text: str, named: Collection[str], limits: Limits) -> Table:
    """Parse `text` as JSON lines, an array of objects, or an object with one such array.

    Each object becomes a row. The columns with the `named` keys are always kept.
    """
    syntax = Json(limits)
    at, tables = syntax.skip(text, 0), list[Table]()
    while key := _KEY.match(text, at):
        at = key.end()
        if _has_entries(syntax, text, key[1], at):
            reader = EntryReader(text, syntax, named)
            at = reader.read(at)
            tables.append(reader.table)
        else:
            _, at = syntax.value(text, at)
    at = syntax.skip(text, at)
    if not tables or not text.startswith("}", at) or syntax.skip(text, at + 1) < len(text):
        return EntryReader(text, syntax, named).read_all()
    if len(tables) > 1:
        raise FileError.at(tables[1].lines[0], "there is a second list of calls; keep only one")
    return tables[0]


def _has_entries(syntax: Json, text: str, key: str, at: int) -> bool:
    """Return whether the value at `at` is a list of objects with the fields of calls."""
    start, field = _LIST_OF_OBJECTS.match(text, at), field_of(key)
    if start is None or (field is not None and field[0] in ("value", "result")):
        return False
    first, _ = syntax.entry(text, start.end())
    fields = {found[0] for found in map(field_of, first) if found is not None}
    return len(fields) > 1 and not fields.isdisjoint(("op", "value"))
