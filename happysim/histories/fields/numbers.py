"""Parses localized numbers: `1,234.5`, `1.234,5`, `1 234,5`, `1,5E+03`.

The decimal mark is decided for the whole file. If the file does not settle it and it matters, as
with `1.200` beside `900`, the file is rejected.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Iterator
from decimal import Decimal
from itertools import chain

from happysim.histories.recording import FileError, Records

_PLAIN = re.compile(r"[+-]?\d+")
_PLAIN_WITH_UNIT = re.compile(r"[+-]?\d{1,6}\s*[^\W\d_]{1,12}")
_NUMBER = re.compile(r"([+-]?)(\d[\d.,' \u00a0\u202f\u2009]*|[.,]\d+)(?:[eE]([+-]?\d+))?")
_WITH_UNIT = re.compile(rf"{_NUMBER.pattern}\s*[^\W\d_]{{0,12}}")
_SPACES = re.compile(r"(?<=\d)['\u00a0\u202f\u2009 ](?=\d{3}(?!\d))")
_GROUPED = re.compile(r"\d{1,3}(?:([.,])\d{3})(?:\1\d{3})*")
_TIMES = ("invoked", "returned", "duration", "time")
# The groups of fields whose numbers are compared with each other.
_COMPARED = (_TIMES, ("value", "result"))
# The value `1,2` of a compare-and-set is two numbers.
_SWAP = re.compile(r"cas|compare|put.?if", re.IGNORECASE)
_LENGTH_MAX = 400  # anything longer is not a plausible number
# A spreadsheet shows a long number with at most this many digits, and the rest is lost.
_LONG_EXPONENT, _DIGITS_KEPT = 11, 15


LOST = (
    "has lost its last digits in a spreadsheet; format the column as text there, or use the "
    "original file"
)


def plain_letters(text: str) -> str:
    """Return `text` with full-width digits and letters replaced by ordinary ones."""
    return text if text.isascii() else unicodedata.normalize("NFKC", text).replace("\u2212", "-")


class Numbers:
    """Parses the numbers of one file. `decimal` is the file's decimal mark, "." or ","."""

    def __init__(self) -> None:
        self.decimal = "."

    @classmethod
    def of(cls, records: Records) -> Numbers:
        """Infer the decimal mark from `records`. Raises `FileError` if it is ambiguous."""
        made, unclear = cls(), list[tuple[int, str]]()
        made.decimal = ""
        for names in _COMPARED:
            columns = [records.columns[name] for name in names if name in records.columns]
            grouped = [each for column in columns for each in made._grouped(records, column)]
            if made.decimal or not grouped:
                continue
            texts = [plain_letters(text) for text in chain(*columns)]
            marks = {_mark(text) for _, text in grouped}
            has_plain = any(_PLAIN.fullmatch(text) and len(text) < 7 for text in texts)
            # Only a comma is in doubt here, because programs often print `1.200s` beside `900ms`.
            if names is _TIMES and "," in marks:
                has_plain = has_plain or any(map(_PLAIN_WITH_UNIT.fullmatch, texts))
            if has_plain or len(marks) > 1:
                unclear += grouped
        if unclear and not made.decimal:
            line, text = unclear[0]
            raise FileError.at(
                line,
                f"{text!r} may be {re.sub('[.,]', '', text)} or {text.replace(',', '.')}, and no "
                "other number in the file decides it; write it without a thousands separator",
            )
        made.decimal = made.decimal or "."
        return made

    def _grouped(self, records: Records, column: list[str]) -> Iterator[tuple[int, str]]:
        """Infer the decimal mark from `column`, and yield (line, text) for cells such as `1,200`.

        In those cells the mark could be either a decimal mark or a thousands separator.
        """
        joined = plain_letters("".join(column))
        has_commas = "," in joined
        if not has_commas and "." not in joined:
            return
        cells = zip(records.lines, column, records.column("op"), strict=True)
        for line, cell, name in records.limits.each(cells):
            if self.decimal == "." and not has_commas:
                return
            is_pair = _SWAP.search(name or "") and column is records.columns.get("value")
            if not is_pair and self._infer_decimal_mark(line, text := plain_letters(cell)):
                yield line, text

    def _infer_decimal_mark(self, line: int, text: str) -> bool:
        """Learn the file's decimal mark from `text`. Return whether it is ambiguous: `1,200`."""
        if len(text) > _LENGTH_MAX or text.isdecimal() or (self.decimal == "." and "," not in text):
            return False
        match = _WITH_UNIT.fullmatch(text)
        if match is None or not re.search("[.,]", text):
            return False
        digits = _SPACES.sub("", match[2].rstrip())  # The match includes a space before a unit.
        marks = re.sub("[^.,]", "", digits)
        if _GROUPED.fullmatch(digits) and match[3] is None and digits[0] != "0":
            if len(marks) == 1:
                return True
            self._decide("." if marks[0] == "," else ",", line, text)
        elif len(marks) == 1 or (len(set(marks)) == 2 and marks.count(marks[-1]) == 1):
            self._decide(marks[-1], line, text)
        return False

    def _decide(self, decimal: str, line: int, text: str) -> None:
        if self.decimal not in ("", decimal):
            raise FileError.at(
                line,
                f"{text!r} has a different decimal mark than the numbers before it; use "
                "the same one throughout",
            )
        self.decimal = decimal

    def read(self, text: str) -> Decimal | None:
        """Return `text` as a number, or None if it is not one."""
        if len(text) > _LENGTH_MAX:
            return None
        if text.isdecimal():
            return Decimal(text)
        match = _NUMBER.fullmatch(text)
        if match is None:
            return None
        other = "," if self.decimal == "." else "."
        whole, mark, part = _SPACES.sub("", match[2]).partition(self.decimal)
        if other in whole:
            if not _GROUPED.fullmatch(whole):
                return None
            whole = whole.replace(other, "")
        if not (whole + part).isdecimal():
            return None
        exponent = int(match[3] or 0)
        if abs(exponent) > 400:
            return None
        return Decimal(f"{match[1]}{whole or 0}{mark and '.'}{part}e{exponent}")


def has_lost_digits(text: str) -> bool:
    """Return whether a spreadsheet has truncated a long number, as in `1.70E+12`."""
    match = re.fullmatch(r"[+-]?\d(?:[.,](\d*))?[eE]\+(\d+)", text)
    return match is not None and int(match[2]) >= _LONG_EXPONENT > len(match[1] or "")


def are_rounded(numbers: Iterable[str]) -> bool:
    """Return whether a spreadsheet seems to have rounded `numbers` to 15 significant digits.

    That is so if some have more digits, and all of those extra digits are zeros.
    """
    long = [each for each in numbers if len(each) > _DIGITS_KEPT and each.isdecimal()]
    return bool(long) and all(set(each[_DIGITS_KEPT:]) == {"0"} for each in long)


def _mark(text: str) -> str:
    return "," if "," in text else "."
