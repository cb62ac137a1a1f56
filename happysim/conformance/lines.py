"""Finds the JSON objects in the lines of a log, among prefixes, banners and tracebacks.

A prefix may have any format. Events have the *shape* of prefix that is common in their file.
An object behind any other text may be a mere quotation, as in `received {"put": 1}`.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import Any, NamedTuple

from happysim.conformance.containers import Line, Writer
from happysim.content.input_files import NESTING_MAX, is_too_deep, too_deep_text
from happysim.histories.recording import TooLarge

_DECODER = json.JSONDecoder()
_LOST = "\N{REPLACEMENT CHARACTER}"
_START = re.compile(r'\{\s*"|\{\}$')
# The opening brace of anything but a part of a prefix, such as `{app.py:12} `.
_BRACE = re.compile(r"\{(?![\w./:-]+\}\s)")
_TORN = re.compile(f'{_BRACE.pattern}|":')
# A key, also with the escaped or doubled quotes of a line that was quoted as a whole.
_KEY = re.compile(r'"([\w.@-]+)\\?"+\s*:')
_PYTHON_KEY = re.compile(r"'([\w.@-]+)\\?'+\s*:")
# Python names a thread `Thread-1 (target)`, and some functions `<lambda>` or `<module>`.
_WORD = re.compile(r"Thread-\d+ \(\S+\)|<(lambda|module)>|[\w./+-]+")
_FRAME = re.compile(r'File "[^"]*", line \d')
# The end of an object's last value.
_END = re.compile(r'[\w"\]]\}+$')
# Control characters that no terminal output has. A crash leaves zero bytes in place of lines, or
# on flash memory the byte 0xff.
_BINARY = re.compile("[\x00-\x06\x10-\x1a]|\udcff{4}")
# What journalctl and grep print in place of lines with binary data.
_LEFT_OUT = re.compile(r"\[[\d.]+[BKM] blob data\]$|\b[Bb]inary file (.+ )?matches$")
# The start of a dict or struct as Python, Go, Java or Node.js prints it, which is not JSON.
_PRINTED = re.compile(r"\{ ?'?[\w.@-]+'?[:=]")
_FIELD = re.compile(r"""(?<![\w.@-])([\w.@-]+)["']?[:=]""")
# The second line of an object that has been printed with an indent.
_INDENTED_KEY = re.compile(r"""\s+("[^"]*"|'?[\w.@-]+'?):""")
# What a byte that is not valid UTF-8 was decoded to.
_STRAY_BYTE = re.compile("[\udc80-\udcff]")
# A shape is common if it occurs at least this fraction as often as the most frequent one.
_COMMON = 0.25


class Part(NamedTuple):
    """A JSON object `value` behind the prefix `text` in `line`. If `value` is None, only text.

    `written` has what a container runtime says about the line. `source` is the text of `value`.
    """

    number: int
    value: Any
    line: str = ""
    text: str = ""
    is_in_traceback: bool = False
    written: Line = Line(0, "")
    source: str = ""

    @property
    def shape(self) -> str:
        """The words and the punctuation before the first brace: `w:w:` for `INFO:root:`."""
        return "".join(_WORD.sub("w", _BRACE.split(self.text, maxsplit=1)[0]).split())

    @property
    def has_damaged_bytes(self) -> bool:
        """Whether its object has invalid UTF-8, or other text in its line is binary data."""
        return bool(_STRAY_BYTE.search(self.source) or _BINARY.search(self.text))

    @property
    def is_left_out(self) -> bool:
        """Whether it is a tool's remark in place of lines that the tool did not print."""
        return self.value is None and _LEFT_OUT.search(self.text) is not None

    @property
    def has_garbled_key(self) -> bool:
        """Whether a key of its object has lost a character, and so may have been any key."""
        return _LOST in self.source and any(_LOST in key for key in self.value)

    def keys_of_garbled_values(self) -> set[str]:
        """Return the keys whose value has lost a character."""
        if _LOST not in self.source:
            return set()
        return {key for key, value in self.value.items() if _LOST in str(value)}

    def ambiguous_keys(self) -> set[str]:
        """Return the keys that are repeated with another value, or have such a key inside."""
        key_count = self.source.count('":') + self.source.count('" :')
        if not self.source or key_count <= len(self.value):
            return set()
        marked = _MARKING_DECODER.decode(self.source)
        return {key for key, value in self.value.items() if _differ(value, marked[key])}


def _marking_conflicts(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Return `pairs` as a dict, with `...` for a key that has several values."""
    found: dict[str, Any] = {}
    for key, value in pairs:
        found[key] = ... if _differ(found.get(key, value), value) else value
    return found


def _differ(first: Any, second: Any) -> bool:
    # The decoder has only one NaN, which is not equal to itself.
    return first is not second and first != second


_MARKING_DECODER = json.JSONDecoder(object_pairs_hook=_marking_conflicts)


class Layout:
    """The prefix and the keys that are usual among the objects in `parts`."""

    def __init__(self, parts: list[Part]) -> None:
        objects = [each for each in parts if each.value and not each.is_in_traceback]
        self._counts = Counter(key for each in objects for key in each.value)
        shapes = Counter(e.shape for e in [e for e in objects if not self.is_alone(e)] or objects)
        least = _COMMON * max(shapes.values(), default=0)
        self._shape = min((each for each in shapes if shapes[each] >= least), key=len, default="")
        usual = {frozenset(each.value) for each in parts if each.value and self.is_usual(each)}
        self._keys = frozenset[str]().union(*usual)
        # An exception may quote a request, which has some keys of events but seldom these.
        self._shared_keys = self._keys.intersection(*usual) or self._keys
        self._indented = _indented_objects(parts)

    def is_alone(self, part: Part) -> bool:
        """Return whether the object `part` has a prefix and no key of another, as in a banner."""
        return bool(part.text) and all(self._counts[key] == 1 for key in part.value)

    def is_usual(self, part: Part) -> bool:
        """Return whether `part` has the usual prefix, or none."""
        return not _TORN.search(part.text) and part.shape in ("", self._shape)

    def resembles_event(self, part: Part) -> bool:
        """Return whether `part` starts as the usual objects do, or has one of their keys."""
        if _BRACE.search(part.text) and part.shape == self._shape and not self._is_other(part):
            return True
        if part.is_in_traceback:  # Its source may have any key, but a torn one ends in an event.
            return part.line.endswith("}") and not self._shared_keys.isdisjoint(part.value or ())
        keys = _KEY.findall(part.text)
        python_keys = {*_PYTHON_KEY.findall(part.text)}
        lacks_start = part.text.count("}") > part.text.count("{")
        if lacks_start and (keys or python_keys or _END.search(part.text)):
            return True
        # The remains of an event have JSON's quotes. With Python's, only a whole event counts.
        if self._shared_keys <= python_keys and len(self._keys & python_keys) > 1:
            return True
        return not self._keys.isdisjoint(part.value or keys)

    def _is_other(self, part: Part) -> bool:
        """Return whether the brace in `part` opens other data than an event, such as settings."""
        if part.number in self._indented:
            return self._keys.isdisjoint(self._indented[part.number])
        fields = _FIELD.findall(_printed_object(part.text))
        return bool(fields) and self._keys.isdisjoint(fields)

    def is_start_of_prefix(self, part: Part) -> bool:
        """Return whether `part` is text that the usual prefix may begin with."""
        return part.value is None and self._shape.startswith(part.shape)


def _printed_object(text: str) -> str:
    """Return the whole object that ends `text` if it is in another notation than JSON, or ""."""
    brace = _BRACE.search(text)
    rest = text[brace.start() :].removesuffix(",") if brace else ""
    is_whole = rest.endswith("}") and rest.count("{") == rest.count("}")
    return rest if is_whole and _PRINTED.match(rest) else ""


def _indented_objects(parts: list[Part]) -> dict[int, set[str]]:
    """Return the keys of each object that has them on further lines, by its first line."""
    found: dict[int, set[str]] = {}
    inside: set[str] | None = None
    for part, following in pairwise(parts):
        if part.text.endswith("{") and _INDENTED_KEY.match(following.text):
            inside = set() if inside is None else inside
            found[part.number] = inside
        if inside is not None and following.line[:1].isspace():
            inside.update(_FIELD.findall(following.text))
        else:
            inside = None
    return found


def parts_of(lines: Iterable[Line]) -> Iterator[Part]:
    """Yield the objects in `lines`, and the text that is more than a prefix or a suffix.

    Raises `TooLarge` if an object is nested too deeply.
    """
    in_traceback: dict[Writer, bool] = {}
    for written in lines:
        line = written.text.rstrip()
        is_in_traceback = in_traceback.get(written.writer, False)
        for value, text, source in _split(line, written.number):
            yield Part(written.number, value, line, text, is_in_traceback, written, source)
        # A frame is followed by indented source, and the last one by the exception.
        is_indented = "    " in line.rpartition("| ")[2]
        is_frame = bool(_FRAME.search(line))
        in_traceback[written.writer] = is_frame or (is_in_traceback and is_indented)


def _split(line: str, number: int) -> Iterator[tuple[Any, str, str]]:
    """Yield the `value`, `text` and `source` of each part of `line`."""
    done = 0
    for match in _START.finditer(line):
        start = match.start()
        if start < done:
            continue
        try:
            value, end = _DECODER.raw_decode(line, start)
        except ValueError:
            continue
        except RecursionError:
            raise TooLarge.at(number, too_deep_text()) from None
        brackets = line.count("[", start, end) + line.count("{", start, end)
        if brackets > NESTING_MAX and is_too_deep(value):
            raise TooLarge.at(number, too_deep_text())
        if _TORN.search(line, done, start):
            # An object that does not end the line is nested in the torn one.
            if end < len(line):
                continue
            yield None, line[done:start], ""
        yield value, line[done:start], line[start:end]
        done = end
    rest = line[done:]
    if rest and (not done or _TORN.search(rest) or _BINARY.search(rest)):
        yield None, rest, ""
