"""Reads the log formats of Docker and Kubernetes: who wrote each line, when, and where it ends.

- The CRI format, in `/var/log/pods`: `TIME STREAM TAG TEXT`. A long line is split into records with
  the tag `P` and a last one with `F` (Kubernetes design proposal "kubelet-cri-logging").
- Docker's json-file driver: `{"log": TEXT, "stream": STREAM, "time": TIME}`. A long line is split
  too, and only its last record ends in a newline.
- `docker compose logs` and `docker service logs` put `NAME | ` before each line, and
  `kubectl logs --prefix` puts `[pod/POD/CONTAINER] `. With `--timestamps` the time is there too.
- `stern` puts `POD CONTAINER ` before the time.
- `grep` puts `FILE:` before a whole record, and with `-n` or `-b` a number and a colon.
  Lines of context have hyphens instead of the colons.
- `tail` and `kubectl cluster-info dump` put a heading above the lines of each file or container.
- Any other prefix before a runtime's time names no container, because it may be a level or a count.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import pairwise
from typing import Any, NamedTuple

from happysim.conformance.watched_line import WatchedRecord
from happysim.content.input_files import MIB
from happysim.histories.recording import TooLarge

LINE_MAX = 16 * MIB  # characters
_TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)"
_FRACTION = re.compile(r"\.(\d+)")
# Without a container's name, only the nanoseconds distinguish a runtime's time from a logger's.
_RUNTIME_TIME = re.compile(rf"(?=\S+\.\d{{9}}\D)(?P<time>{_TIME}) ")
_CRI = re.compile(rf"(?P<time>{_TIME}) (?P<stream>stdout|stderr) (?P<tag>[PF])(?::\S+)?(?: |$)")
# A logger may write `INFO | ` or `1714557600.5 | `.
_NOT_A_NAME = (
    r"(?i:trace|debug|info|notice|success|warn|warning|error|critical|fatal|\d[\dTZ._-]*) "
)
_NAMED = re.compile(
    rf"(?:(?P<early>{_TIME}) (?=\S+@))?"
    rf"(?:\[(?P<pod>pod/[^\s\]]+)\] |(?!{_NOT_A_NAME})(?P<service>\w[\w.@-]*) +\|(?: |$))"
    rf"(?:(?P<time>{_TIME}) )?"
)
_STERN = re.compile(
    rf"(?P<name>(?:(?!{_NOT_A_NAME})[a-z0-9][a-z0-9.-]* ){{2,3}}){_RUNTIME_TIME.pattern}"
)
# A logger may be named `raft.log`, so the file must have a folder, or a runtime's time after it.
_GREP = re.compile(rf"(?P<file>[\w./-]*/[\w.-]+\.log|[\w.-]+\.log(?=:{_TIME})):")
# Before a runtime's record, any name but a level is that of a file.
_GREP_OF_RECORD = re.compile(
    rf"(?:(?!\d+:|{_NOT_A_NAME.rstrip()}:)(?P<file>(?:[A-Z]:)?[\w.~@+=/\\-]+):)?(?:\d+:){{0,2}}"
)
_CONTEXT_NUMBERS = re.compile(r"(?:(?!\d{4}-\d\d-\d\d[T ])\d+-){0,2}")
_RECORD_START = re.compile(rf"{_TIME} |\{{")
_HEADING = re.compile(r"==> (.+) <==|==== START logs for (container .+) ====")
_RECORD_KEYS = frozenset({"log", "stream", "time", "attrs"})
# `docker logs --timestamps` repeats the time before each piece of a long line.
_PIECE_BYTES = 16 * 1024
_REPEATED_TIME = re.compile(f"{_TIME} ".encode())


class Writer(NamedTuple):
    """A stream of a container, whose lines are in order. A part that the log omits is ""."""

    container: str = ""
    stream: str = ""


class Line(NamedTuple):
    """A line as a process wrote it, with any prefix. It begins in line `number` of its file.

    Attributes:
        time: When the runtime read it, in nanoseconds since 1970, if the log says so.
        is_garbled: True if the runtime has destroyed a character by splitting the line.
    """

    number: int
    text: str
    writer: Writer = Writer()
    time: int | None = None
    is_garbled: bool = False


class _Record(NamedTuple):
    """A `line` of a file. If it `is_partial`, the `content` of its writer's next one follows it."""

    line: Line
    content: str = ""
    is_partial: bool = False


def written_lines(
    texts: Iterable[str], unwraps: bool = True, grepped: Sequence[str] = ()
) -> list[Line]:
    """Return the lines that the processes wrote, given the `texts` of the lines of a file.

    If `unwraps` is false, the records of the json-file driver stay as they are. `grepped` is the
    result of `grepped_files`. Raises `TooLarge` if the pieces of a line exceed `LINE_MAX`.
    """
    lines: list[Line] = []
    # The index in `lines` of each writer's unfinished line.
    unfinished: dict[Writer, int] = {}
    # By its index: the pieces of each line that a runtime has split, and their total length.
    pieces: dict[int, list[str]] = {}
    lengths: dict[int, int] = {}
    heading = ""
    for number, marked in enumerate(texts, 1):
        # Files that were concatenated may each begin with a byte order mark.
        text = marked.replace("\ufeff", "")
        if found := _HEADING.fullmatch(text):
            heading = found[1] or found[2]
        file, text = _split_grep_prefix(_context_as_match(text, grepped))
        source = file or heading
        line, content, is_partial = _record_behind_any_prefix(number, text, unwraps)
        if source and not line.writer.container:
            line = line._replace(writer=Writer(source, line.writer.stream))
        index = unfinished.pop(line.writer, None)
        if index is None:
            index = len(lines)
            lines.append(line)
        else:
            first = lines[index]
            pieces.setdefault(index, [first.text]).append(content)
            lengths[index] = lengths.get(index, len(first.text)) + len(content)
            check_length(first.number, lengths[index])
        if is_partial:
            unfinished[line.writer] = index
    for index, parts in pieces.items():
        lines[index] = _joined(lines[index], parts)
    return lines


def check_length(number: int, length: int) -> None:
    """Raise `TooLarge` if the line with this `number` and `length` is past the limit."""
    if length > LINE_MAX:
        raise TooLarge.at(number, f"it has more than {LINE_MAX:,} characters, which is the limit")


def grepped_files(texts: Iterable[str]) -> list[str]:
    """Return the files that `grep` names in `texts`, longest first; "" if it gives only numbers."""
    files: set[str] = set()
    for text in texts:
        file, rest = _split_grep_prefix(text)
        if rest != text:
            files.add(file)
    return sorted(files, key=lambda file: (-len(file), file))


def _context_as_match(text: str, files: Sequence[str]) -> str:
    """Return `text` with `FILE:12:` for the `FILE-12-` of a line of context in one of `files`."""
    for file in files:
        match_prefix = file and f"{file}:"
        context_prefix = file and f"{file}-"
        if file and text.startswith(match_prefix):
            break
        if not text.startswith(context_prefix):
            continue
        if numbers := _CONTEXT_NUMBERS.match(text, len(context_prefix)):
            as_match = match_prefix + numbers[0].replace("-", ":") + text[numbers.end() :]
            if _split_grep_prefix(as_match)[1] != as_match:
                return as_match
    return text


def _split_grep_prefix(text: str) -> tuple[str, str]:
    """Return the file that `grep` has named before the line `text`, or "", and the line itself."""
    found = _GREP_OF_RECORD.match(text)
    if found and found[0]:
        rest = text[found.end() :]
        line = _record(0, rest, unwraps=True).line
        if line.time is not None or line.writer.container.startswith("pod/"):
            return found["file"] or "", rest
    if found := _GREP.match(text):
        return found["file"], text[found.end() :]
    return "", text


def reads_records(function: Callable[[Any], Any], texts: Iterable[str], text_key: str) -> bool:
    """Return whether the mapping `function` unwraps the json-file records among `texts` itself.

    It does if it reads the key `log` of a record, and no key that records lack but `text_key`.
    """
    lines = (text[text.index("{") :] for text in texts if "{" in text)
    for record in filter(None, map(_json_record, lines)):
        watched = WatchedRecord({**record, text_key: ""})
        with suppress(Exception):  # It is raised again, with its place, when the line is mapped.
            function(watched)
        if not watched.read <= {*_RECORD_KEYS, text_key}:
            return False
        if "log" in watched.read:
            return True
    return False


def _record_behind_any_prefix(number: int, text: str, unwraps: bool) -> _Record:
    """Read `text` in a known format, or else from the first runtime's time before any brace."""
    whole = _record(number, text, unwraps)
    if whole.line.time is not None or whole.line.writer.container:
        return whole
    for found in _RECORD_START.finditer(text):
        record = _record(number, text[found.start() :], unwraps)
        if found[0] == "{":
            return whole if record.line.time is None else record
        if record.line.time is not None:
            # A mapping may read the prefix, through its `text_key`.
            line = record.line._replace(text=text[: found.start()] + record.line.text)
            return record._replace(line=line)
    return whole


def _record(number: int, text: str, unwraps: bool) -> _Record:
    if unwraps and (record := _json_record(text)):
        content = record["log"].removesuffix("\n")
        # The driver's options `tag` and `labels` name the container here.
        container = json.dumps(record["attrs"]) if record.get("attrs") else ""
        writer = Writer(container, record["stream"])
        line = Line(number, content, writer, _nanoseconds(record["time"]))
        return _Record(line, content, is_partial=content == record["log"])
    if found := _CRI.match(text):
        line = Line(number, text, Writer("", found["stream"]), _nanoseconds(found["time"]))
        return _Record(line, text[found.end() :], is_partial=found["tag"] == "P")
    if found := _NAMED.match(text):
        writer, time = Writer(found["pod"] or found["service"]), found["early"] or found["time"]
    elif found := _RUNTIME_TIME.match(text):
        writer, time = Writer(), found["time"]
    elif found := _STERN.match(text):
        writer = Writer(found["name"].rstrip())
        time = found["time"]
    else:
        return _Record(Line(number, text))
    if time is None:
        return _Record(Line(number, text, writer))
    text = found[0] + _without_repeated_times(text[found.end() :])
    return _Record(Line(number, text, writer, _nanoseconds(time)))


def _json_record(text: str) -> dict[str, Any] | None:
    """Return the record of the json-file driver that `text` is, or None."""
    if '"stream"' not in text:
        return None
    try:
        record = json.loads(text)
    except (ValueError, RecursionError):
        return None
    if not isinstance(record, dict) or not record.keys() <= _RECORD_KEYS:
        return None
    has_texts = isinstance(record.get("log"), str) and isinstance(record.get("time"), str)
    return record if has_texts and record.get("stream") in ("stdout", "stderr") else None


def _nanoseconds(time: str) -> int | None:
    """Return the RFC 3339 `time` in nanoseconds since 1970, or None if it is not valid."""
    try:
        seconds = datetime.fromisoformat(_FRACTION.sub("", time)).timestamp()
    except (ValueError, OverflowError):
        return None
    fraction = _FRACTION.search(time)
    digits = fraction[1][:9] if fraction else ""
    return int(seconds) * 10**9 + int(digits.ljust(9, "0"))


def _joined(line: Line, pieces: list[str]) -> Line:
    """Return `line` with the text of its `pieces`. Runtimes split lines also inside a character."""
    text = "".join(pieces)
    with suppress(UnicodeEncodeError):  # A JSON record may have any surrogate, and not only bytes.
        text = text.encode(errors="surrogateescape").decode(errors="surrogateescape")
    is_garbled = any(one[-1:] + other[:1] == "\ufffd\ufffd" for one, other in pairwise(pieces))
    return line._replace(text=text, is_garbled=is_garbled)


def _without_repeated_times(content: str) -> str:
    data = content.encode(errors="surrogateescape")
    end = _PIECE_BYTES
    while found := _REPEATED_TIME.match(data, end):
        data = data[:end] + data[found.end() :]
        end += _PIECE_BYTES
    return data.decode(errors="surrogateescape")
