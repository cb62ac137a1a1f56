"""Guesses the values in the cells of a text table, so that different spellings are one value.

`1.0` and `1` are both 1, because a spreadsheet writes a column with an empty cell that way.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from happysim.histories.fields.edn_types import Simplifier, number_of
from happysim.histories.fields.numbers import LOST, Numbers, has_lost_digits, plain_letters
from happysim.histories.fields.python_literals import python_collection
from happysim.histories.recording import FileError
from happysim.spec.linearizability.limits import Limits

_EMPTY = {"", "nil", "null", "none", "n/a", "#n/a", "nan"}
_ERRORS = re.compile(r"#(?:DIV/0!|REF!|NAME\?|VALUE!|NUM!|NULL!|##+)", re.IGNORECASE)
_POINTED = re.compile(r"\d+\.\d+")
_ZEROS = re.compile(r"\.0+$")
_DIGITS_KEPT = 15  # by a spreadsheet
# Cells with one possible spelling, each followed by a line end: short whole numbers, or nothing.
_INTEGERS = re.compile(r"(?:[1-9][0-9]{0,14}+\n|0?\n)*+")
_FLAT_LIST = re.compile(r"""\[([^\[\](){}"]*)\]|\(([^\[\](){}"]*)\)""")


class Values:
    """Infers typed values from the text cells of one table.

    `structure` is the parser for cells with nested brackets or quotes.
    """

    def __init__(
        self, numbers: Numbers, structure: Callable[[str, int], Any], limits: Limits
    ) -> None:
        self.numbers, self._structure, self._limits = numbers, structure, limits
        self._known: dict[str, Any] = {}
        self._spelled: dict[Decimal, tuple[str, int]] = {}
        # The lines and cells with more digits than a spreadsheet keeps.
        self.long_numbers: list[tuple[int, str]] = []

    def read_all(self, lines: Sequence[int], columns: Sequence[Sequence[Any]]) -> list[list[Any]]:
        """Parse the text cells of `columns` together, because writes and reads must compare equal.

        `lines` has each row's line in the file, for errors.
        """
        if all(map(_are_integers, columns)):
            return [[int(cell) if cell else None for cell in column] for column in columns]
        made: list[list[Any]] = [[] for _ in columns]
        for row, line in enumerate(self._limits.each(lines)):
            for column, values in zip(columns, made, strict=True):
                values.append(self.read(column[row], line))
        return made

    def read(self, cell: Any, line: int) -> Any:
        """Return the value of a cell, or of a tuple of cells."""
        if isinstance(cell, tuple):
            return tuple(self.read(each, line) for each in cell)
        if isinstance(cell, bool):  # a result derived from a status code
            return cell
        if cell is not None and cell not in self._known:
            self._known[cell] = self._text(plain_letters(cell), line)
        return self._known.get(cell)

    def _text(self, text: str, line: int) -> Any:
        word = text.lower()
        if word in _EMPTY:
            return None
        if word in ("true", "false"):
            return word == "true"
        if _ERRORS.fullmatch(text):
            raise FileError.at(line, f"{text} is a spreadsheet error, not a value")
        number = self.numbers.read(text)
        if number is None:
            return self._other(text, line)
        if has_lost_digits(text):
            raise FileError.at(line, f"{text} {LOST}")
        if len(text) > _DIGITS_KEPT and text.isdecimal():
            self.long_numbers.append((line, text))
        self._check_spelling(number, text, line)
        return number_of(number)

    def _other(self, text: str, line: int) -> Any:
        """Parse `text` as a collection such as `[1 2]`; return other text unchanged."""
        if (literal := python_collection(unicodedata.normalize("NFC", text))) is not None:
            return Simplifier(numbers=True).all([literal])[0]
        if match := _FLAT_LIST.fullmatch(text):
            inner = (match[1] or match[2] or "").strip()
            return self.read(tuple(re.split(r"[,;\s]+", inner)), line) if inner else ()
        text = unicodedata.normalize("NFC", text)
        if text.startswith(("[", "(", "{", "#{")):
            return Simplifier(numbers=True).all([self._structure(text, line)])[0]
        return text

    def _check_spelling(self, number: Decimal, text: str, line: int) -> None:
        """Raise if one number has two spellings that may be different values, as 1.1 and 1.10."""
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
                "spell both the same way",
            )


def _are_integers(column: Sequence[Any]) -> bool:
    try:
        joined = "\n".join(column) + "\n"
    except TypeError:  # the column has pairs or booleans, or is missing
        return all(cell in (None, "") for cell in column)
    return joined.count("\n") == len(column) and _INTEGERS.fullmatch(joined) is not None


def pair_of(value: Any) -> tuple[Any, Any] | None:
    """Return the two values of a compare-and-set, from a list or from `1 2`, `1->2` or `1,2`."""
    if isinstance(value, str):
        parts = re.split(r"\s*(?:[-=]?>|→|[,;/|]|\s)\s*", value.strip(" ()[]{}"))
        return (parts[0], parts[1]) if len(parts) == 2 and all(parts) else None
    if isinstance(value, tuple) and len(value) == 2:
        return value[0], value[1]
    return None
