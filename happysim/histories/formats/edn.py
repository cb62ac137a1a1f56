"""A parser for EDN, the notation of Jepsen's histories.

We have our own because each map must know its line, unregistered tags such as Jepsen's must be
accepted, and histories are long. A keyword is read as its name: `:read` as "read".
"""

from __future__ import annotations

import re
from bisect import bisect_left
from typing import Any, NamedTuple

from happysim.histories.recording import FileError

_TOKEN = re.compile(
    r"""(?:[\s,]+|;[^\n]*)*+(?:
    (?P<flat>\{[^"{}\[\]();\#\\]*\})
    |(?P<vector>\[[^"{}\[\]();\#\\]*\])
    |(?P<atom>[^\s,\[\](){}";\#\\]+)
    |(?P<open>\#?\{|[\[(])
    |(?P<close>[\])}])
    |(?P<string>"(?:[^"\\]|\\.)*+")(?=[\s,;\])}]|$)
    |(?P<skip>\#_)
    |(?P<special>\#\#[A-Za-z-]+)
    |(?P<tag>\#[^\s,\[\](){}";]+)
    |(?P<char>\\(?:[a-z]+|.))
    |(?P<end>$))""",
    re.VERBOSE | re.DOTALL,
)
_NUMBER = re.compile(r"[+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?[NM]?")
_DIGITS_MAX = 400  # what is longer is no number that a client had
_CLOSES = {"{": "}", "#{": "}", "[": "]", "(": ")"}
_WORDS = {"nil": None, "true": True, "false": False}
_CHARS = {"\\newline": "\n", "\\space": " ", "\\tab": "\t", "\\return": "\r"}
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f", '"': '"', "\\": "\\"}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)


class Map(dict[Any, Any]):
    """A map, with the line on which it begins."""

    line = 0


class _Open(NamedTuple):
    kind: str
    at: int
    items: list[Any]


_SKIP = object()  # stands before a value that `#_` leaves out


def read_edn(text: str) -> list[Any]:
    """The values of a text, one after the other."""
    reader = _Reader(text)
    atoms = _Atoms()
    at = 0
    for match in _TOKEN.finditer(text):
        if match.start() != at:
            break
        at = match.end()
        kind = match.lastgroup or ""
        token = match[kind]
        if kind == "flat":
            # Most maps and vectors hold no others, and no text; that is worth a way of their own.
            items = [atoms[each] for each in token[1:-1].replace(",", " ").split()]
            reader.add(_closed(_Open("{", 0, items), reader.line(match.start(kind))))
        elif kind == "vector":
            reader.add(tuple(map(atoms.__getitem__, token[1:-1].replace(",", " ").split())))
        elif kind == "atom":
            reader.add(atoms[token])
        else:
            reader.take(kind, token, match.start(kind))
    return reader.values(at)


class _Atoms(dict[str, Any]):
    """What each atom stands for, worked out once."""

    def __missing__(self, token: str) -> Any:
        made = self[token] = _atom(token)
        return made


class _Reader:
    """What was read so far: values, and lists and maps that are open."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.ends = [match.start() for match in re.finditer("\n", text)]
        self.open = [_Open("", 0, [])]

    def line(self, at: int) -> int:
        """The line of a place in the text."""
        return bisect_left(self.ends, at) + 1

    def add(self, value: Any) -> None:
        """Put a value where it stands, or leave it out."""
        items = self.open[-1].items
        if items and items[-1] is _SKIP:
            items.pop()
        else:
            items.append(value)

    def take(self, kind: str, token: str, at: int) -> None:
        """Take a token that is no atom."""
        if kind == "open":
            self.open.append(_Open(token, at, []))
        elif kind == "close":
            opened = self.open.pop()
            if not self.open or _CLOSES[opened.kind] != token:
                raise FileError.at(self.line(at), f"{token!r} closes nothing that is open")
            self.add(_closed(opened, self.line(opened.at)))
        elif kind == "skip":
            self.open[-1].items.append(_SKIP)
        elif kind not in ("tag", "end"):
            self.add(_other(kind, token))

    def values(self, at: int) -> list[Any]:
        """All values, where the text was read up to its end."""
        if at < len(self.text):
            rest = self.text[at:].lstrip(" \t\n,")
            what = "text in quotes that do not end well" if rest[0] == '"' else f"{rest[0]!r}"
            where = self.line(len(self.text) - len(rest))
            raise FileError.at(where, f"{what}, which is no EDN")
        if len(self.open) > 1:
            opened = self.open[-1]
            raise FileError.at(
                self.line(opened.at),
                f"{opened.kind!r} is never closed; the file may have been cut off",
            )
        return self.open[0].items


def _closed(opened: _Open, line: int) -> Any:
    items = opened.items
    if opened.kind == "#{":
        return tuple(sorted(items, key=repr))
    if opened.kind != "{":
        return tuple(items)
    try:
        made = Map(zip(items[::2], items[1::2], strict=False))
    except TypeError:
        raise FileError.at(line, "a map is the key of another") from None
    made.line = line
    if len(made) * 2 != len(items):
        raise FileError.at(line, "a map needs a value for each key, and each key once")
    return made


def _atom(token: str) -> Any:
    """A number, a word with a meaning, or a keyword or symbol as its name."""
    if token in _WORDS:
        return _WORDS[token]
    if _NUMBER.fullmatch(token) is None or len(token) > _DIGITS_MAX:
        return token.removeprefix(":")
    digits = token.rstrip("NM")
    return int(digits) if digits.lstrip("+-").isdecimal() else float(digits)


def _other(kind: str, token: str) -> Any:
    """A text, a character, or a number that is none."""
    if kind == "string":
        return _ESCAPE.sub(_unescaped, token[1:-1]) if "\\" in token else token[1:-1]
    if kind == "char":
        return _CHARS.get(token, token[1:])
    return {"##Inf": float("inf"), "##-Inf": -float("inf")}.get(token, float("nan"))


def _unescaped(match: re.Match[str]) -> str:
    escaped = match[1]
    return chr(int(escaped[1:], 16)) if len(escaped) > 1 else _ESCAPES.get(escaped, escaped)
