"""Normalizes the values that calls wrote and read, so that different spellings are one value.

`1.0` and the text "1" are both 1, because a spreadsheet writes a column with an empty cell that
way. In a history that appends strings, strings are kept as they are.
"""

from __future__ import annotations

import re
import unicodedata
from decimal import Decimal
from typing import Any

from happysim.histories.fields.numbers import LOST, Numbers, has_lost_digits, plain_letters
from happysim.histories.recording import FileError

_EMPTY = {"", "nil", "null", "none", "n/a", "#n/a", "nan"}
_ERRORS = re.compile(r"#(?:DIV/0!|REF!|NAME\?|VALUE!|NUM!|NULL!|##+)", re.IGNORECASE)
_CANONICAL = re.compile(r"-?(?:0|[1-9]\d*)(?:\.0+|\.\d*[1-9])?")
_POINTED = re.compile(r"\d+\.\d+")
_ZEROS = re.compile(r"\.0+$")


class Values:
    """Reads the values of one file. `numbers` is None where values have types of their own."""

    def __init__(self, numbers: Numbers | None, *, are_texts: bool = False) -> None:
        self.numbers = numbers
        self.are_texts = are_texts
        self._known: dict[str, Any] = {}
        self.keys: Values = Values(numbers) if are_texts and numbers is not None else self
        self._spelled: dict[Decimal, tuple[str, int]] = {}

    def read(self, value: Any, line: int) -> Any:
        """A value as one that can be compared and hashed."""
        if isinstance(value, str):
            if value not in self._known:
                self._known[value] = self._text(value, line)
            return self._known[value]
        if isinstance(value, float):
            return int(value) if value.is_integer() else value
        if isinstance(value, list | tuple):
            return tuple(self.read(each, line) for each in value)
        if isinstance(value, dict):
            pairs = ((str(name), self.read(each, line)) for name, each in value.items())
            return tuple(sorted(pairs, key=lambda pair: pair[0]))
        return "" if value is None and self.are_texts else value

    def _text(self, text: str, line: int) -> Any:
        if self.are_texts:
            return text
        if self.numbers is None:
            return _number(Decimal(text), text) if _CANONICAL.fullmatch(text) else text
        text = plain_letters(text)
        if text.lower() in _EMPTY:
            return None
        if text.lower() in ("true", "false"):
            return text.lower() == "true"
        if _ERRORS.fullmatch(text):
            raise FileError.at(line, f"{text} is an error of a spreadsheet, and no value")
        number = self.numbers.read(text)
        if number is None:
            return _listed(text, lambda each: self._text(each, line))
        if has_lost_digits(text):
            raise FileError.at(line, f"{text} {LOST}")
        self._check_spelling(number, text, line)
        return _number(number, text)

    def _check_spelling(self, number: Decimal, text: str, line: int) -> None:
        """Raise where one number has two forms that may be two values, as 1.1 and 1.10."""
        assert self.numbers is not None
        form = text.lstrip("+-").replace(self.numbers.decimal, ".")
        if not form.isdecimal():
            if not _POINTED.fullmatch(form):
                return  # with an exponent, or with marks between thousands
            form = _ZEROS.sub("", form)
        known, where = self._spelled.setdefault(number, (form, line))
        if form != known:
            raise FileError.at(
                line,
                f"{text!r} and {known!r} of line {where} may be one value or two; "
                "write both in one way",
            )


def _number(number: Decimal, text: str) -> Any:
    """A number as Python has it, or its text where that would round it."""
    if number == number.to_integral_value():
        return int(number)
    made = float(number)
    return made if Decimal(repr(made)) == number else text


def _listed(text: str, read: Any) -> Any:
    """The values of `[1 2]` or `(1, 2)`; any other text as it is."""
    match = re.fullmatch(r"\[(.*)\]|\((.*)\)", text)
    if match is None:
        return unicodedata.normalize("NFC", text)
    inner = (match[1] or match[2] or "").strip()
    return tuple(read(each) for each in re.split(r"\s*[,;\s]\s*", inner)) if inner else ()


def pair_of(value: Any) -> tuple[Any, Any] | None:
    """The two values of a compare-and-set: a list, or a text such as `1 2`, `1->2` or `1,2`."""
    if isinstance(value, str):
        parts = re.split(r"\s*(?:[-=]?>|→|[,;/|]|\s)\s*", value.strip(" ()[]{}"))
        return (parts[0], parts[1]) if len(parts) == 2 and all(parts) else None
    if isinstance(value, list | tuple) and len(value) == 2:
        return value[0], value[1]
    return None
