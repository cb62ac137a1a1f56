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
_START = re.compile(r'\{\s*"|\{\}$')
# The opening brace of anything but a part of a prefix, such as `{app.py:12} `.
_BRACE = re.compile(r"\{(?![\w./:-]+\}\s)")
_TORN = re.compile(f'{_BRACE.pattern}|":')
# A key, also with the escaped or doubled quotes of a line that was quoted as a whole.
_KEY = re.compile(r"""["']([\w.@-]+)\\?["']+\s*:""")
# Python names a thread `Thread-1 (target)`, and some functions `<lambda>` or `<module>`.
_WORD = re.compile(r"Thread-\d+ \(\S+\)|<(lambda|module)>|[\w./+-]+")
_FRAME = re.compile(r'File "[^"]*", line \d')
# The end of an object's last value.
_END = re.compile(r'[\w"\]]\}+$')
# Control characters that no terminal output has. A crash leaves zero bytes in place of lines, or
# on flash memory the byte 0xff.
_BINARY = re.compile("[\x00-\x06\x10-\x1a]|\udcff{4}")
# A whole dict or struct, as Python, Go or Node.js prints it.
_PRINTED = re.compile(r"""\{ ?'?\w+'?:[^"]*\}""")
_FIELD = re.compile(r"([\w.@-]+)'?:")
# The second line of JSON that has been printed with an indent.
_INDENTED_KEY = re.compile(r'\s+"[^"]*":')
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
        self._starts_of_indented = {
            part.number
            for part, following in pairwise(parts)
            if part.text.endswith("{") and _INDENTED_KEY.match(following.text)
        }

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
        keys, lacks_start = _KEY.findall(part.text), part.text.count("}") > part.text.count("{")
        if lacks_start and (keys or _END.search(part.text)):
            return True
        return not self._keys.isdisjoint(part.value or keys)

    def _is_other(self, part: Part) -> bool:
        """Return whether the brace in `part` opens other data than an event, such as settings."""
        if part.number in self._starts_of_indented:  # Its keys are on the next lines.
            return True
        brace = _BRACE.search(part.text)
        printed = brace and _PRINTED.fullmatch(part.text, brace.start())
        return printed is not None and self._keys.isdisjoint(_FIELD.findall(printed[0]))

    def is_start_of_prefix(self, part: Part) -> bool:
        """Return whether `part` is text that the usual prefix may begin with."""
        return part.value is None and self._shape.startswith(part.shape)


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
