"""Converts the times of calls, as numbers with units or as dates, preserving their exact order."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from decimal import Decimal, localcontext
from typing import NamedTuple

from happysim.histories.fields.columns import unit_of
from happysim.histories.fields.dates import dated
from happysim.histories.fields.numbers import LOST, Numbers, are_rounded, has_lost_digits
from happysim.histories.recording import FileError

# Powers of ten; minutes have none.
_POWERS = {"": 0, "s": 0, "ms": -3, "us": -6, "ns": -9}
_SINCE_1970 = 10**9  # seconds; so many had passed in 2001
_SIMPLE = re.compile(r"\d{1,40}(?:\.\d{1,40})?")
_WITH_UNIT = re.compile(r"(.*\d)\s*([a-zµμ]+)", re.IGNORECASE)


class TimeText(NamedTuple):
    """A time as a file has it: its line, the field that it is of, and its text."""

    line: int
    field: str
    text: str


class Clock(NamedTuple):
    """The time of each text, and the unit of them all ("": not known)."""

    times: dict[tuple[str, str], Decimal]  # by field and text
    unit: str

    @property
    def is_coarse(self) -> bool:
        """Whether these are moments of a calendar, and whole seconds: too long for most calls."""
        return all(time >= _SINCE_1970 and time == int(time) for time in self.times.values())


def read_times(texts: Sequence[TimeText], units: dict[str, str], numbers: Numbers) -> Clock:
    """All times of a file, comparable. Raises `FileError` for what is none, or of another kind."""
    starts = [(each.line, each.text) for each in texts if each.field != "duration"]
    by_date = dated(starts)
    made: dict[tuple[str, str], Decimal] = {}
    kinds: dict[str, tuple[TimeText, str]] = {}
    for each in texts:
        key = each.field, each.text
        if key in made:
            continue
        if by_date is not None and each.field != "duration":
            made[key], unit = by_date[each.text], "s"
        else:
            made[key], unit = _number(each, units, numbers)
        kinds.setdefault(unit and "s", (each, unit))
    if len(kinds) > 1:
        with_unit, without = kinds["s"][0], kinds[""][0]
        raise FileError.at(
            without.line,
            f"{without.text!r} has no unit, and {with_unit.text!r} of line "
            f"{with_unit.line} has one; name the column '{without.field}_ms', or whichever it is",
        )
    for field in {each.field for each in texts}:
        if are_rounded(each.text for each in texts if each.field == field):
            _refuse_lost(next(each for each in texts if each.field == field))
    return Clock(made, next(iter(kinds), ""))


def _number(each: TimeText, units: dict[str, str], numbers: Numbers) -> tuple[Decimal, str]:
    text, unit = each.text, units.get(each.field, "")
    if unit in ("", "s") and _SIMPLE.fullmatch(text) and numbers.decimal == ".":
        return Decimal(text), unit
    match = _WITH_UNIT.fullmatch(text)
    own = None if match is None else unit_of(match[2])
    if match is not None and own is not None:
        text, unit = match[1], own
    if has_lost_digits(text):
        _refuse_lost(each)
    number = numbers.read(text)
    if number is None:
        raise FileError.at(each.line, f"{each.field} is {each.text!r}, which is no time")
    with localcontext(prec=60):
        return number * 60 if unit == "min" else number.scaleb(_POWERS[unit]), unit


def _refuse_lost(each: TimeText) -> None:
    raise FileError.at(each.line, f"{each.field} is {each.text!r}, which {LOST}")


def places(times: Iterable[Decimal]) -> dict[Decimal, int]:
    """The place of each time in their order."""
    return {time: place for place, time in enumerate(sorted(set(times)))}
