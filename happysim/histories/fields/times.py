"""Converts the times of calls, as numbers with units or as dates, preserving their exact order."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from decimal import Decimal, localcontext
from itertools import chain
from typing import Any, NamedTuple

from happysim.histories.fields.columns import unit_of
from happysim.histories.fields.dates import dated
from happysim.histories.fields.edn_types import Tagged
from happysim.histories.fields.numbers import (
    LOST,
    Numbers,
    are_rounded,
    has_lost_digits,
    plain_letters,
)
from happysim.histories.recording import FileError, Records, shown

# The power of ten that converts each unit to seconds. Minutes are handled separately.
_POWERS = {"": 0, "s": 0, "ms": -3, "us": -6, "ns": -9}
_EPOCH_SECONDS = 10**9, 10**10  # from the year 2001 to 2286
_SIMPLE = re.compile(r"\d{1,40}(?:\.\d{1,40})?")
_WITH_UNIT = re.compile(r"(.*\d)\s*([a-zµμ]+)", re.IGNORECASE)
_NO_TIME = {"", "-", "--", "nil", "null", "none", "n/a", "#n/a", "nan", "nat"}
# What Go and .NET write for a time that was never set.
_ZERO_TIME = re.compile(r"0001-01-01[T ]00:00:00[.0]*(?:Z| ?\+00:?00(?: UTC)?)?")
_FLOAT_DIGITS, _DIGITS_MAX = 15, 40


class Clock(NamedTuple):
    """The parsed timestamps of a file, by field, with None for an empty cell.

    Multiplying by `scale` converts them to `unit`, which is empty if the file does not state one.
    """

    times: dict[str, list[Any]]
    unit: str
    scale: float = 1.0
    are_dates: bool = False

    @property
    def is_coarse(self) -> bool:
        """Whether these are calendar times in whole seconds, too coarse to order most calls."""
        low, high = _EPOCH_SECONDS
        if self.scale > 1:
            return False
        second = round(1 / self.scale)
        return all(
            low * second <= time and (self.are_dates or time < high * second) and not time % second
            for name, column in self.times.items()
            for time in column
            if time is not None and name != "duration"
        )


def read_times(records: Records, names: Sequence[str], numbers: Numbers) -> Clock:
    """Parse the time columns `names` of `records`. Raises `FileError` for an invalid cell."""
    columns = {name: records.columns[name] for name in names if name in records.columns}
    units = {records.units.get(name, "") for name in columns}
    if len(units) == 1 and (unit := units.pop()) in _POWERS and numbers.decimal == ".":
        plain = _of_digits(columns) if records.table.is_text else _of_numbers(columns)
        if plain is not None:
            return Clock(plain, unit and "s", 10.0 ** _POWERS[unit])
    texts = {name: [*map(_text, records.limits.each(each))] for name, each in columns.items()}
    return _of_texts(texts, records, numbers)


def _of_numbers(columns: dict[str, list[Any]]) -> dict[str, list[Any]] | None:
    """Return EDN or JSON `columns` unchanged if they hold only finite numbers; otherwise None."""
    kinds = set(map(type, chain(*columns.values()))) - {type(None)}
    # The sum of a start and a duration would be rounded.
    if kinds <= {int} or (kinds <= {int, float} and "duration" not in columns):
        with suppress(OverflowError):
            if math.isfinite(sum(filter(None, chain(*columns.values())))):
                return columns
    return None


def _of_digits(columns: dict[str, list[str]]) -> dict[str, list[Any]] | None:
    """Parse `columns` of plain numerals as ints or floats (the fast path).

    Returns None if a cell has another form, or if rounding could change the order of two times.
    """
    digits = "".join(map("".join, columns.values())).encode(errors="replace")
    marks = digits.translate(None, b"0123456789")
    if marks.strip(b".") or (marks and "duration" in columns):
        return None
    kind = float if marks else int
    try:
        made = {name: _converted(kind, each) for name, each in columns.items()}
    except ValueError:
        return None
    if not marks and max(filter(None, chain(*made.values())), default=0) < 10**_FLOAT_DIGITS:
        return made
    longest = max(map(len, chain(*columns.values())))
    if longest <= _FLOAT_DIGITS:
        return made
    if longest > _DIGITS_MAX or any(map(are_rounded, columns.values())):
        return None
    return made if len({*chain(*made.values())}) == len({*chain(*columns.values())}) else None


def _converted(kind: Callable[[str], Any], cells: list[str]) -> list[Any]:
    return [*map(kind, cells)] if all(cells) else [kind(x) if x else None for x in cells]


def _text(cell: Any) -> str:
    text = str(cell.value if isinstance(cell, Tagged) else cell).strip()
    if text.startswith("0001-01-01") and _ZERO_TIME.fullmatch(text):
        return ""
    if text.isascii() and text[:1].isdecimal():
        return text
    text = plain_letters(text)
    return "" if text.lower() in _NO_TIME else text


def _of_texts(texts: dict[str, list[str]], records: Records, numbers: Numbers) -> Clock:
    cells = {
        name: [cell for cell in zip(records.lines, each, strict=True) if cell[1]]
        for name, each in texts.items()
    }
    moments = [*chain(*(each for name, each in cells.items() if name != "duration"))]
    by_date = dated(moments, records.limits)
    times: dict[str, list[Any]] = {}
    first: dict[str, tuple[str, int, str]] = {}  # the first cell with a unit, and without one
    for name, column in cells.items():
        made: dict[str, Decimal] = {}
        for line, text in records.limits.each(column):
            if by_date is not None and name != "duration":
                made[text], unit = by_date[text], "s"
            else:
                made[text], unit = _number(name, line, text, records.units.get(name, ""), numbers)
            first.setdefault(unit and "s", (name, line, text))
        if records.table.is_text and are_rounded(made):
            raise _lost(name, *column[0])
        times[name] = [*map(made.get, texts[name])]
    if len(first) > 1:
        (name, line, text), (_, other_line, other) = first[""], first["s"]
        raise FileError.at(
            line,
            f"{text!r} has no unit, but {other!r} on line {other_line} has one; "
            f"put the unit in the name of the column, as in '{name}_ms'",
        )
    return Clock(times, next(iter(first), ""), are_dates=by_date is not None)


def _number(name: str, line: int, text: str, unit: str, numbers: Numbers) -> tuple[Decimal, str]:
    if unit in ("", "s") and _SIMPLE.fullmatch(text) and numbers.decimal == ".":
        return Decimal(text), unit
    match, digits = _WITH_UNIT.fullmatch(text[:100]), text
    own = None if match is None or len(text) > 100 else unit_of(match[2])
    if match is not None and own is not None:
        digits, unit = match[1], own
    if has_lost_digits(digits):
        raise _lost(name, line, text)
    number = numbers.read(digits)
    if number is None:
        raise FileError.at(line, f"{name} is {shown(text)}, which is not a time")
    with localcontext(prec=60):
        return number * 60 if unit == "min" else number.scaleb(_POWERS[unit]), unit


def _lost(name: str, line: int, text: str) -> FileError:
    return FileError.at(line, f"{name} is {text!r}, which {LOST}")
