"""Reads a sequence of EDN maps or JSON objects into columns.

Nearly all lines of a long history have the same keys in the same order. A regular expression for
that layout splits a block of lines into columns of tokens, and each column is parsed in one call.
The general parser reads the other lines, and any block that the fast path cannot account for.
"""

from __future__ import annotations

import json
import re
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Collection, Sequence
from contextlib import suppress
from itertools import chain
from typing import Any

from happysim.histories.fields.columns import KeptColumns
from happysim.histories.fields.edn_types import Keyword
from happysim.histories.recording import FileError, Table, picked, shown
from happysim.spec.linearizability.limits import Limits

BLOCK = 1 << 17  # characters
SAMPLE = 1 << 13  # characters from which a layout is learnt
_CLOSES = {"[": "]", "(": ")"}
_SIMPLE_KEY = re.compile(r"[\w?/.-]+", re.ASCII)
_ESCAPED = re.compile(r"[^ !#-\[\]-~]")
_STRING = r'"(?:[^"\\\n]++|\\.)*+"'


def _nested(depth: int) -> str:
    """Return a regular expression for balanced brackets on one line, nested up to `depth` deep."""
    inner = f"|{_nested(depth - 1)}" if depth > 1 else ""
    return rf"""[\[{{(](?:[^\[\]{{}}()"\n;\\]++|{_STRING}{inner})*+[\]}})]"""


# Exactly one value. All repeats are possessive, so matching takes linear time.
_ATOM = r"[\w:.+/?*-]++"
_VALUE = rf"({_ATOM}|{_STRING}|\#?{_nested(4)})"
# Narrower patterns match faster. Lines that they miss are left to the general parser.
_NARROW = (
    ({int}, r"([0-9-]++)"),
    ({int, float, bool, type(None), Keyword}, f"({_ATOM})"),
    ({str}, r'("[^"\\\n]*+")'),
)


def _token(key: str, entries: Sequence[dict[str, Any]]) -> str:
    """Return the narrowest regular expression for the values that `entries` have under `key`."""
    kinds = {type(each[key]) for each in entries if key in each}
    is_escaped = kinds == {str} and any(_ESCAPED.search(each.get(key, "")) for each in entries)
    fitting = (pattern for types, pattern in _NARROW if kinds <= types and not is_escaped)
    return next(fitting, _VALUE)


def line_at(text: str, at: int) -> int:
    """Return the 1-based number of the line of `text` that contains offset `at`."""
    return text.count("\n", 0, at) + 1


class Syntax(ABC):
    """The parser interface that EDN and JSON implement for `EntryReader`.

    `entry_start`, `key_form` and `between_keys` are regular expressions for the parts of a map on
    one line. `nil` is the spelling of null.
    """

    name: str
    nil: str
    entry_start: str
    key_form: str
    between_keys: str

    def __init__(self, limits: Limits) -> None:
        self.limits = limits

    @abstractmethod
    def skip(self, text: str, at: int) -> int:
        """Return the position after the blanks, commas and comments at `at`."""

    @abstractmethod
    def value(self, text: str, at: int) -> tuple[Any, int]:
        """Return the immutable value that starts at `at`, and its end."""

    @abstractmethod
    def entry(self, text: str, at: int) -> tuple[Any, int]:
        """Like `value`, but return a map as a dict by the names of its keys."""

    def values(self, text: str) -> list[Any]:
        """Return all values in `text`."""
        made, at = [], 0
        while (at := self.skip(text, at)) < len(text):
            value, at = self.value(text, at)
            made.append(value)
        return made

    def column(self, tokens: list[str]) -> list[Any]:
        """Return the value of each token. Raises ValueError or FileError if one is invalid."""
        if tokens[0][0].isdigit() or tokens[0] == self.nil:
            joined = ",".join(tokens)
            rest = joined.replace(self.nil, "").encode().translate(None, b"0123456789,")
            # A float holds 15 digits exactly.
            if not rest or (not rest.strip(b".") and max(map(len, tokens)) <= 16):
                with suppress(ValueError):
                    return [*json.loads(f"[{joined.replace(self.nil, 'null')}]")]
        distinct = set(tokens)
        values, _ = self.value(f"[{','.join(distinct)}]", 0)
        return [*map(dict(zip(distinct, values, strict=True)).__getitem__, tokens)]


class EntryReader:
    """Reads the EDN maps or JSON objects in `text` into `table`, one row each.

    Columns with `named` headings are always kept.
    """

    def __init__(self, text: str, syntax: Syntax, named: Collection[str]) -> None:
        self._text, self._syntax, self._kept = text, syntax, KeptColumns(named)
        self.table = Table(syntax.name)
        self._layout: tuple[tuple[str, ...], re.Pattern[str]] | None = None

    def read_all(self) -> Table:
        """Read a text that has nothing but entries, or one list of them."""
        text = self._text
        at = self._syntax.skip(text, self.read(self._syntax.skip(text, 0)))
        if at < len(text):
            is_closer = text[at] in _CLOSES.values()
            why = "closes nothing that is open" if is_closer else "follows the list of entries"
            raise FileError.at(line_at(text, at), f"{text[at]!r} {why}")
        return self.table

    def read(self, at: int) -> int:
        """Read the maps, or list of maps, at offset `at` into `table`. Return the next offset."""
        text, opened = self._text, []
        while text[at : at + 1] in _CLOSES:
            opened.append(at)
            at = self._syntax.skip(text, at + 1)
        at = self._read_blocks(at)
        for start in reversed(opened):
            at = self._syntax.skip(text, at)
            if not text.startswith(_CLOSES[text[start]], at):
                raise FileError.at(
                    line_at(text, start),
                    f"{text[start]!r} is never closed; the file may have been cut off",
                )
            at += 1
        self.table.headings = [*self._kept.headings]
        return at

    def _read_blocks(self, at: int) -> int:
        text, line, size = self._text, line_at(self._text, at), SAMPLE
        while at < len(text) and text[at] not in "])":
            self._syntax.limits.check()
            end = text.find("\n", at + BLOCK, at + 8 * BLOCK) + 1
            if not (end and self._layout and self._add_block(text[at:end], line)):
                entries, lines, end = self._entries(text, at, at + size, line)
                self._add(self._columns(entries), lines)
                self._learn(entries)
                size = BLOCK
            else:
                size = SAMPLE
            line += text.count("\n", at, end)
            at = end
        return at

    def _entries(self, text: str, at: int, end: int, line: int) -> tuple[list[Any], list[int], int]:
        """Parse the maps that start between the offsets `at`, which is on `line`, and `end`.

        Returns them, their line numbers, and the offset at which parsing stopped.
        """
        entries, lines, counted = [], [], at
        while (at := self._syntax.skip(text, at)) < min(end, len(text)) and text[at] not in "])":
            line, counted = line + text.count("\n", counted, at), at
            entry, at = self._syntax.entry(text, at)
            if not isinstance(entry, dict):
                raise FileError.at(line, f"{shown(entry)} is not a map with the fields of a call")
            entries.append(entry)
            lines.append(line)
        return entries, lines, at

    def _columns(self, entries: Sequence[dict[str, Any]]) -> dict[str, list[Any]]:
        names = filter(self._kept.keeps, dict.fromkeys(chain.from_iterable(entries)))
        return {name: [each.get(name) for each in entries] for name in names}

    def _add(self, columns: dict[str, list[Any]], lines: Sequence[int]) -> None:
        table = self.table
        for name in columns:
            if name not in table.columns:
                table.columns[name] = [None] * len(table.lines)
        for name, column in table.columns.items():
            column.extend(columns.get(name) or [None] * len(lines))
        table.lines += lines

    def _learn(self, entries: Sequence[dict[str, Any]]) -> None:
        """Compile the fast path's regex for the most common key sequence in `entries`."""
        syntax = self._syntax
        for keys, _ in Counter(map(tuple, entries)).most_common(1):
            if 0 < len(keys) <= 32 and all(map(_SIMPLE_KEY.fullmatch, keys)):
                pairs = (
                    syntax.key_form.format(re.escape(key)) + _token(key, entries) for key in keys
                )
                pattern = (
                    rf"^ *+{syntax.entry_start}{syntax.between_keys.join(pairs)} *+\}}[ ,]*+\n"
                )
                self._layout = keys, re.compile(pattern, re.MULTILINE | re.ASCII)

    def _add_block(self, block: str, line: int) -> bool:
        """Parse `block`, which starts on `line`, with the learned regular expression (fast path).

        Returns False, and adds nothing, if the general parser must read the block.
        """
        assert self._layout is not None
        keys, pattern = self._layout
        parts, step = pattern.split(block), len(keys) + 1
        gaps = parts[::step]
        if len(gaps) == 1:
            return False
        if sum(map(len, gaps)) > len(block) // 2:
            self._layout = None  # learn it again from the next entries
        try:
            columns = {key: self._syntax.column(parts[at::step]) for at, key in enumerate(keys, 1)}
            columns = {key: column for key, column in columns.items() if self._kept.keeps(key)}
            if any(gaps):
                self._add(*self._with_gaps(columns, gaps, line))
            else:
                self._add(columns, range(line, line + len(gaps) - 1))
        except (FileError, ValueError):
            # The general parser reports the error with its line, if it is one.
            return False
        return True

    def _with_gaps(
        self, columns: dict[str, list[Any]], gaps: list[str], line: int
    ) -> tuple[dict[str, list[Any]], list[int]]:
        """Parse the `gaps` that the regular expression skipped, and merge them into `columns`.

        Returns the merged columns and their line numbers, in file order.
        """
        lines, other_lines, others = list[int](), list[int](), list[Any]()
        for gap in gaps:
            if gap:
                entries, found, end = self._entries(gap, 0, len(gap), line)
                if end < len(gap):
                    raise ValueError
                others += entries
                other_lines += found
                line += gap.count("\n")
            lines.append(line)
            line += 1
        count, more = len(gaps) - 1, self._columns(others)
        lines[count:] = other_lines
        order = sorted(range(len(lines)), key=lines.__getitem__)
        merged = {
            name: columns.get(name, [None] * count) + more.get(name, [None] * len(others))
            for name in columns | more
        }
        return {name: picked(each, order) for name, each in merged.items()}, sorted(lines)
