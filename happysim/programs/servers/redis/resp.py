"""RESP2 and RESP3, the wire formats of Redis: https://redis.io/docs/latest/develop/reference/."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from happysim.programs.server_engine import ServerError

Command = tuple[bytes, ...]
_BULK, _AGGREGATE = b"$=!", b"*~>%|"
_WORD = re.compile(r"[^\s'\"]+")
_TOKEN = re.compile(r"(?!\d{24})([0-9a-f]{8})[0-9a-f]{16,}")
_WORD_MAX, _LINE_MAX = 40, 160


class Frame(NamedTuple):
    """One RESP value. `kind` is its type byte.

    `value` is bytes, a list of frames (a map is flattened), or None.
    """

    kind: bytes
    value: Any

    @property
    def is_error(self) -> bool:
        return self.kind in b"-!"

    def encoded(self) -> bytes:
        kind, value = self
        if value is None:
            return b"_\r\n" if kind == b"_" else kind + b"-1\r\n"
        if kind in _AGGREGATE:
            count = len(value) // (2 if kind in b"%|" else 1)
            return b"%b%d\r\n%b" % (kind, count, b"".join(map(Frame.encoded, value)))
        if kind in _BULK:
            return b"%b%d\r\n%b\r\n" % (kind, len(value), value)
        return b"%b%b\r\n" % (kind, value)

    def plain(self) -> Any:
        """Return this frame as nested lists of bytes, integers and None."""
        if type(self.value) is list:
            return [each.plain() for each in self.value]
        return int(self.value) if self.kind == b":" else self.value


def parse(data: bytes, at: int = 0) -> tuple[Frame, int] | None:
    """Return the frame at offset `at` of `data` and the offset after it; None if incomplete."""
    end = data.find(b"\r\n", at)
    if end < 0:
        return None
    kind, line, at = data[at : at + 1], data[at + 1 : end], end + 2
    if kind not in b"$=!*~>%|":
        return Frame(kind, None if kind == b"_" else line), at
    if (size := int(line)) < 0:
        return Frame(kind, None), at
    if kind in _BULK:
        end = at + size + 2
        return (Frame(kind, data[at : end - 2]), end) if end <= len(data) else None
    items = []
    for _ in range(size * (2 if kind in b"%|" else 1)):
        if (found := parse(data, at)) is None:
            return None
        items.append(found[0])
        at = found[1]
    return Frame(kind, items), at


def frames_in(data: bytes) -> Iterator[tuple[Frame, int]]:
    """Yield the complete frames of `data`, each with the offset after it."""
    at = 0
    while found := parse(data, at):
        yield found
        at = found[1]


def commands_in(data: bytes) -> Iterator[tuple[Command, int]]:
    """Yield the complete commands of a client's `data`, each with the offset after it."""
    at = 0
    while at < len(data):
        if data[at : at + 1] != b"*":  # An inline command, as typed into telnet.
            line, newline, _ = data[at:].partition(b"\n")
            if not newline:
                return
            words, at = line.split(), at + len(line) + 1
        else:
            try:
                found = parse(data, at)
            except ValueError:
                raise ServerError(f"{data[at : at + 40]!r} is not a Redis command") from None
            if found is None:
                return
            words, at = found[0].plain() or [], found[1]
        if not all(type(each) is bytes for each in words):
            raise ServerError(f"{words!r:.80} is not a Redis command")
        if words:
            yield (words[0].upper(), *words[1:]), at


@lru_cache(maxsize=1 << 10)
def commands_of(request: bytes) -> tuple[Command, ...]:
    """Return the commands of a complete `request`."""
    return tuple(command for command, _ in commands_in(request))


def encoded(*words: Any) -> bytes:
    """Encode the command `words` as a RESP array of bulk strings."""
    parts = [each if type(each) is bytes else str(each).encode() for each in words]
    return b"*%d\r\n%b" % (len(parts), b"".join(b"$%d\r\n%b\r\n" % (len(e), e) for e in parts))


def word_text(word: bytes) -> str:
    """Return a key or a value as a short text, in quotes if it needs them."""
    text = word[: 4 * _LINE_MAX].decode(errors="backslashreplace")
    text = _TOKEN.sub(r"\1...", text)
    if _WORD.fullmatch(text) and text.isprintable():
        return _cut(text, _WORD_MAX)
    return repr(_cut(" ".join(text.split()), _WORD_MAX))


def commands_text(commands: Sequence[Command]) -> str:
    """Return `commands` as one line."""
    return _cut("; ".join(" ".join(map(word_text, each)) for each in commands), _LINE_MAX)


def reply_text(reply: bytes) -> str:
    """Return the frames of `reply` as one line. Of a transaction, only the result is shown."""
    frames = [frame for frame, _ in frames_in(reply)]
    if Frame(b"+", b"QUEUED") in frames:
        frames = frames[-1:]
    return _cut("; ".join(map(_frame_text, frames)) or word_text(reply), _LINE_MAX)


def _frame_text(frame: Frame) -> str:
    if frame.value is None:
        return "nil"
    if type(frame.value) is list:
        return f"[{', '.join(map(_frame_text, frame.value))}]"
    if frame.is_error:
        return _cut(frame.value.decode(errors="backslashreplace").partition("\n")[0], 2 * _WORD_MAX)
    return word_text(frame.value)


def _cut(text: str, most: int) -> str:
    return text if len(text) <= most else f"{text[: most - 3]}..."
