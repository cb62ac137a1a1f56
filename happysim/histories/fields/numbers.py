"""Parses localized numbers: `1,234.5`, `1.234,5`, `1 234,5`, `1,5E+03`.

The decimal mark is decided for the whole file. If the file does not settle it and it matters, as
with `1.200` beside `900`, the file is rejected.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Sequence
from decimal import Decimal

from happysim.histories.recording import FileError

_PLAIN = re.compile(r"[+-]?\d+")
_NUMBER = re.compile(r"([+-]?)(\d[\d.,' \u00a0\u202f\u2009]*|[.,]\d+)(?:[eE]([+-]?\d+))?")
_WITH_UNIT = re.compile(rf"{_NUMBER.pattern}\s*[^\W\d_]{{0,12}}")
_SPACES = re.compile(r"(?<=\d)['\u00a0\u202f\u2009 ](?=\d{3}(?!\d))")
_GROUPED = re.compile(r"\d{1,3}(?:([.,])\d{3})(?:\1\d{3})*")
_LENGTH_MAX = 400  # what is longer is no number that a client had
# A spreadsheet shows a long number with so many digits or fewer, and the rest is lost.
_LONG_EXPONENT, _DIGITS_KEPT = 11, 15


LOST = (
    "has lost its last digits in a spreadsheet; save the column as text there, or take the file "
    "from before"
)


def plain_letters(text: str) -> str:
    """A text with ordinary digits and letters in the place of those of full width."""
    return text if text.isascii() else unicodedata.normalize("NFKC", text).replace("\u2212", "-")


class Numbers:
    """Reads the numbers of one file, whose texts are given first: groups that are compared."""

    def __init__(self, groups: Iterable[Sequence[tuple[int, str]]] = ()) -> None:
        self.decimal = ""
        open_: list[tuple[int, str]] = []
        for texts in groups:
            grouped = [each for each in texts if self._look_at(*each)]
            plain = any(_PLAIN.fullmatch(text) and len(text) < 7 for _, text in texts)
            if grouped and (plain or len({_mark(text) for _, text in grouped}) > 1):
                open_ += grouped
        if not self.decimal:
            self.decimal = "."
            if open_:
                line, text = open_[0]
                raise FileError.at(
                    line,
                    f"{text!r} may be {re.sub('[.,]', '', text)} or "
                    f"{text.replace(',', '.')}, and no other number here tells; write it without "
                    "a mark between thousands",
                )

    def _look_at(self, line: int, text: str) -> bool:
        """Learn which mark is the decimal one; whether the text may be read in two ways."""
        if text.isdecimal() or (self.decimal == "." and "," not in text):
            return False
        match = _WITH_UNIT.fullmatch(text)
        if match is None or not re.search("[.,]", text):
            return False
        digits = _SPACES.sub("", match[2])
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
                f"{text!r} has another decimal mark than the numbers before it; write "
                "all of them in one way",
            )
        self.decimal = decimal

    def read(self, text: str) -> Decimal | None:
        """The number that a text is, if it is one."""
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
    """Whether a spreadsheet has cut a long number short, as in `1.70E+12`."""
    match = re.fullmatch(r"[+-]?\d(?:[.,](\d*))?[eE]\+(\d+)", text)
    return match is not None and int(match[2]) >= _LONG_EXPONENT > len(match[1] or "")


def are_rounded(numbers: Iterable[str]) -> bool:
    """Whether all long numbers end in zeros from the digit on that a spreadsheet does not keep."""
    long = [each for each in numbers if len(each) > _DIGITS_KEPT and each.isdecimal()]
    return bool(long) and all(set(each[_DIGITS_KEPT:]) == {"0"} for each in long)


def _mark(text: str) -> str:
    return "," if "," in text else "."
