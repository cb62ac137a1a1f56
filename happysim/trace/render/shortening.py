"""Shortens the text of a message or a change by leaving out its least informative parts."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Container, Iterator, Sequence
from dataclasses import replace
from functools import partial

from happysim.trace.render.captions import Caption
from happysim.trace.render.timed_facts import readable

# A field of a record or a dict. Its value is captured unless it has parts.
_FIELD = re.compile(r"""(?<![\w'])(\w+=|'\w+': )(?:([\w.+-]+|'[^']*'|\(\))(?=[,)}]))?""")
_TIME = re.compile(r"[TM][+-][\d.]+|\d{7,}")
# The field at the start of a note on a change. A note on a timer has none.
_CHANGED = re.compile(r"(?:impl\.)?([\w.]+)(?:\[.*)?(?:: | = )|")
# The least occurrences of a constant field, and the least characters of a value that is left out.
_CONSTANT_MIN, _NESTED_MIN = 3, 16


def abridged(captions: Sequence[Caption], room: int, dots: str) -> Iterator[Caption]:
    """Yield `captions` with texts that fit rows of `room` characters, and with rare changes first.

    Timestamps and counters change in most steps, so they are the first to be cut off.
    """
    values = defaultdict(list)
    for text in (text for each in captions for text in (each.event, *each.notes)):
        for name, value in _FIELD.findall(text):
            values[name].append(value)
    constants = {name for name, e in values.items() if len(e) >= _CONSTANT_MIN and len({*e}) == 1}
    counts = Counter(_field_of(note) for each in captions for note in each.notes)
    counts[""] = len(captions) ** 2
    short = partial(_shortened, room=room - 2, constants=constants, dots=dots)
    for each in captions:
        read = [short(note, most=2 * room - 10) for note in each.notes[: each.kept]]
        others = [
            short(readable(e).removeprefix("impl."), most=room - 2) for e in each.notes[each.kept :]
        ]
        others.sort(key=lambda note: (counts[_field_of(note)], len(note) > room // 2))
        event = each.event
        if not each.is_needed:
            event = short(event, room=room - len(each.suffix), most=2 * room - 30)
        yield each if each.is_whole else replace(each, event=event, notes=(*read, *others))


def _field_of(note: str) -> str:
    return _CHANGED.findall(note)[0]  # type: ignore[no-any-return]


def _shortened(text: str, room: int, most: int, constants: Container[str], dots: str) -> str:
    """Try to shorten `text` to `room` characters, by writing `dots` for some of its parts.

    The fields in `constants` go first, and then timestamps. While it is longer
    than `most`, deeply nested values go too.
    """
    for is_minor in (lambda e: e[1] in constants, lambda e: _TIME.fullmatch(e[2])):
        for field in reversed([each for each in _FIELD.finditer(text) if each[2]]):
            if len(text) > room and is_minor(field):
                rest = text[field.end() :].removeprefix(f", {dots}")
                text = text[: field.start()].removesuffix(f"{dots}, ") + dots + rest
    while len(text) > most and (nested := max(_nested(text), default=None)):
        text = text[: nested[1]] + dots + text[nested[2] :]
    return text


def _nested(text: str) -> Iterator[tuple[int, int, int]]:
    """Yield the depth, start and end of each long stretch inside at least three brackets."""
    starts = []
    for at, letter in enumerate(text):
        if letter in "([{":
            starts.append(at + 1)
        elif letter in ")]}" and starts:
            start = starts.pop()
            if len(starts) > 1 and at - start >= _NESTED_MIN:
                yield len(starts), start, at
