"""A parser for EDN, the notation of Jepsen's histories.

**Source**: the specification at github.com/edn-format/edn. Beyond it, we accept what Clojure prints
in real histories: ratios, `##Inf`, records and `#object[...]`. A token that is not a valid number
is a symbol, so it equals only itself.

We have our own parser because each entry must know its line, and because histories are long.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from fractions import Fraction
from functools import lru_cache
from typing import Any

from happysim.content.input_files import NESTING_MAX
from happysim.histories.fields.edn_types import (
    Character,
    Keyword,
    MapValue,
    SetValue,
    Symbol,
    Tagged,
    too_deep,
)
from happysim.histories.formats.entry_reader import Syntax, line_at
from happysim.histories.recording import FileError
from happysim.spec.linearizability.limits import Limits

_BLANKS = re.compile(r"(?:[\s,]+|;[^\n]*)*+")
# Most maps and vectors hold only atoms, and `split` is much faster than a match for each of them.
_FLAT = r"""[^"{}\[\]();\#\\]{0,1000000}+"""
_TOKEN = re.compile(
    rf"""{_BLANKS.pattern}(?:
    (?P<flat>\#?\{{{_FLAT}\}}|\[{_FLAT}\])
    |(?P<atom>[^\s,\[\](){{}}";\#\\][^\s,\[\](){{}}";\\]*|\#\#-?(?:Inf|NaN))
    |(?P<open>\#?\{{|[\[(]|\#_|\#[^\s,\[\](){{}}";]+|\#(?="))
    |(?P<close>[\])}}])
    |(?P<string>"(?:[^"\\]++|\\.)*+")(?=[\s,;:\#\[\](){{}}]|\Z)
    |(?P<char>\\(?:u[0-9a-fA-F]{{4}}|newline|return|space|tab|backspace|formfeed|\S)(?!\w))
    )""",
    re.VERBOSE | re.DOTALL,
)
_INTEGER = re.compile(r"([+-]?(?:0|[1-9][0-9]{0,4000}))(?:N|/([1-9][0-9]{0,4000}))?")
_FLOAT = re.compile(r"[+-]?(?:0|[1-9][0-9]*)(?:\.[0-9]*)?(?:[eE][+-]?[0-9]{1,4})?M?")
_INSTANT = re.compile(r"(.*T[0-9:]{8})(?:\.([0-9]+))?(Z|[+-][0-9:]{5})")
_CLOSES = {"{": "}", "#{": "}", "[": "]", "(": ")"}
_WORDS = {"nil": None, "true": True, "false": False}
_WORDS_OF_CLOJURE = {f"##{name}": float(name) for name in ("Inf", "-Inf", "NaN")}
_CHARACTERS = {
    "newline": "\n", "space": " ", "tab": "\t", "return": "\r", "backspace": "\b", "formfeed": "\f",
}  # fmt: skip
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f", '"': '"', "\\": "\\"}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_ATOMS_MAX = 100_000
_CHECKED_EVERY = 1 << 18  # characters
_DISCARDED = object()


class Edn(Syntax):
    """Reads EDN values."""

    name, nil = "EDN", "nil"
    entry_start = r"(?:\#[A-Za-z][\w.]*+ ?)?\{ *+"
    key_form, between_keys = ":{} ++", "[ ,]++"

    def __init__(self, limits: Limits) -> None:
        super().__init__(limits)
        self._atoms = _Atoms()

    def skip(self, text: str, at: int) -> int:
        while True:
            blanks = _BLANKS.match(text, at)
            at = blanks.end() if blanks else at
            if not text.startswith("#_", at):
                return at
            _, at = self.value(text, at + 2)

    def entry(self, text: str, at: int) -> tuple[Any, int]:
        return self.value(text, at, as_entry=True)

    def value(self, text: str, at: int, *, as_entry: bool = False) -> tuple[Any, int]:
        """Parse the EDN value at offset `at` of `text`. Return it and the offset after it.

        With `as_entry`, an outermost map is a dict by the names of its keys, without any tag.
        """
        # The open collections, tags and discards, each with its position and its items so far.
        stack: list[tuple[str, int, list[Any]]] = []
        checked = at
        while match := _TOKEN.match(text, at):
            kind, at = match.lastgroup or "", match.end()
            token, start = match[kind], match.start(kind)
            if at - checked > _CHECKED_EVERY:
                checked = at
                self.limits.check()
            if kind == "open":
                stack.append((token, start, []))
                if len(stack) > NESTING_MAX:
                    raise too_deep(line_at(text, start))
                continue
            if kind == "atom":
                made = self._atoms[token]
            else:
                made = self._compound(text, start, kind, token, stack, as_entry)
            while stack and stack[-1][0] not in _CLOSES and made is not _DISCARDED:
                made = _prefixed(stack.pop()[0], made)
            if made is _DISCARDED:
                continue
            if not stack:
                return made, at
            stack[-1][2].append(made)
        raise self._unreadable(text, at, stack)

    def _compound(
        self, text: str, start: int, kind: str, token: str, stack: list[Any], as_entry: bool
    ) -> Any:
        """Return the string, character or collection that `token`, at offset `start`, completes.

        `kind` is the token's class, and `stack` has the open collections. `as_entry` is as in
        `value`.
        """
        try:
            if kind == "string":
                return _string(token[1:-1])
            if kind == "char":
                name = token[1:]
                is_code = len(name) == 5 and name[0] == "u"
                return Character(chr(int(name[1:], 16)) if is_code else _CHARACTERS.get(name, name))
            if kind == "flat":
                opener = "#{" if token[0] == "#" else token[0]
                atoms = token[len(opener) : -1].replace(",", " ").split()
                items = [*map(self._atoms.__getitem__, atoms)]
            elif stack and _CLOSES.get(stack[-1][0]) == token:
                opener, start, items = stack.pop()
            else:
                raise ValueError(f"{token!r} closes nothing that is open")
            is_entry = as_entry and not any(each[0] in _CLOSES for each in stack)
            return _collection(opener, items, is_entry)
        except ValueError as error:
            raise FileError.at(line_at(text, start), str(error)) from None

    def _unreadable(self, text: str, at: int, stack: Sequence[Any]) -> FileError:
        blanks = _BLANKS.match(text, at)
        at = blanks.end() if blanks else at
        if at < len(text):
            what = "a string with misplaced quotes" if text[at] == '"' else repr(text[at : at + 12])
            return FileError.at(line_at(text, at), f"{what} is not valid EDN")
        opener, start, _ = stack[-1] if stack else ("", at, [])
        what = f"{opener!r} is never closed" if opener in _CLOSES else "a value is missing"
        return FileError.at(line_at(text, start), f"{what}; the file may have been cut off")


def read_edn(text: str) -> list[Any]:
    """Return all values in `text`."""
    return Edn(Limits()).values(text)


class _Atoms(dict[str, Any]):
    """A cache of the value of each atom."""

    def __missing__(self, token: str) -> Any:
        if len(self) > _ATOMS_MAX:
            self.clear()
        made = self[token] = _keyword(token[1:]) if token[0] == ":" else _atom(token)
        return made


# Dictionaries compare identical keys without calling `__eq__`.
_keyword = lru_cache(maxsize=1024)(Keyword)


def _atom(token: str) -> Any:
    if match := _INTEGER.fullmatch(token):
        if match[2] is None:
            return int(match[1])
        ratio = Fraction(int(match[1]), int(match[2]))
        return ratio if ratio.denominator > 1 else ratio.numerator
    if token in _WORDS:
        return _WORDS[token]
    if _FLOAT.fullmatch(token) and not token.lstrip("+-").isdecimal():
        # Adding zero turns -0.0 into 0.0, which it equals.
        return Decimal(token[:-1]) if token[-1] == "M" else float(token) + 0.0
    return _WORDS_OF_CLOJURE.get(token) or Symbol(token)


def _collection(opener: str, items: list[Any], is_entry: bool) -> Any:
    if opener in ("[", "("):
        return tuple(items)
    if opener == "#{":
        with suppress(ValueError):
            return SetValue.of(items)
        raise ValueError("a set contains an element twice")
    keys, values = items[::2], items[1::2]
    if len(keys) == len(values):
        if not is_entry:
            with suppress(ValueError):
                return MapValue.of(keys, values)
        elif len(entry := dict(zip(map(str, keys), values, strict=True))) == len(keys):
            return entry
    raise ValueError("a map needs a value for each key, and each key once")


def _prefixed(prefix: str, value: Any) -> Any:
    """Apply the EDN `prefix` to `value`: a tag such as `#uuid`, or `#_`, which discards it."""
    if prefix == "#_":
        return _DISCARDED
    if isinstance(value, dict):
        return value
    if prefix == "#uuid" and isinstance(value, str):
        value = value.lower()
    elif prefix == "#inst" and isinstance(value, str) and (match := _INSTANT.fullmatch(value)):
        with suppress(ValueError, OverflowError):
            utc = datetime.fromisoformat(match[1] + match[3]).astimezone(UTC)
            value = f"{utc:%Y-%m-%dT%H:%M:%S}.{(match[2] or '').rstrip('0') or 0}Z"
    return Tagged(prefix[1:], value)


def _string(text: str) -> str:
    if "\\" not in text:
        return text
    made = _ESCAPE.sub(_unescaped, text)
    if "\\u" in text:
        # Java writes a character beyond U+FFFF as two escapes.
        made = made.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "surrogatepass")
    return made


def _unescaped(match: re.Match[str]) -> str:
    escaped = match[1]
    if len(escaped) > 1:
        return chr(int(escaped[1:], 16))
    if escaped not in _ESCAPES:
        raise ValueError(f"{match[0]!r} is not an escape sequence of EDN")
    return _ESCAPES[escaped]
