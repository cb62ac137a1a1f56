"""Saves and loads trace files, named `<folder>/<protocol>/<property>--<8 digits>.trace`."""

from __future__ import annotations

import glob
import os
import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from happysim._files import write_file
from happysim.content.input_files import FILE_MAX, BadInput, check_size, decoded, read_bytes
from happysim.trace.file.format import (
    HEADER,
    MAGIC,
    NAME,
    VERSION,
    Trace,
    TraceError,
    accept_text,
    dumps,
    portable,
)
from happysim.trace.file.normalize_lines import comments_of, lines_of
from happysim.trace.file.parser import loads
from happysim.trace.file.project_settings import project_of

# The default folder of traces. It is a cache, so it ignores itself in git.
_IGNORED = ".happysim"
# The header `found` of a trace that is deleted once the shrunk one is saved. It changes the digest
# in the name, so such a file is never the final trace of another failure.
NOT_SHRUNK = "not shrunk yet"
# A larger file is checked in blocks of this size before it is loaded.
_BLOCK_BYTES = 1 << 20
# A crash leaves such bytes in a file. No encoding of a trace has them.
_ZEROS = bytes(16)
_END = re.compile(rb"[\r\n][ \t]*+end[ \t]*+(?:[\r\n]|$)")
_RESTORE = "restore it from version control, or save the trace again"


def saved(prop: str, folder: Path) -> list[Path]:
    """Return the traces below `folder` that are named after `prop`, or one of its old names.

    Other properties may share a file name, so compare the header too.
    """
    if not folder.is_dir():
        return []
    project = project_of(prop.partition(":")[0])
    found = set[Path]()
    for each in (prop, *project.renames.former(prop)):
        module, _, name = each.partition(":")
        # A trace may be older than the project's `traces_by_package`.
        for place in {project.folder_of(module), module.rpartition(".")[2]}:
            stems = {f"{portable(place)}/{portable(name)}"}
            if NAME.fullmatch(each):  # Older releases saved such a name as it is.
                stems.add(f"{place}/{name}")
            found.update(*(folder.glob(f"{glob.escape(stem)}--*.trace") for stem in stems))
    return sorted(found)


def newest_first(paths: Iterable[Path]) -> list[Path]:
    """Sort the files `paths` by age. Omit those that another process has replaced meanwhile."""
    times = {}
    for path in paths:
        with suppress(FileNotFoundError):
            times[path] = path.stat().st_mtime_ns
    return sorted(times, key=times.__getitem__, reverse=True)


def read(path: Path) -> Trace:
    """Load the trace at `path`. Raises `TraceError` if it is missing, binary or malformed."""
    try:
        size = path.stat().st_size
        check_size(size, FILE_MAX)
        if size > _BLOCK_BYTES:
            _check_large_file(path)
        text = decoded(read_bytes(path, FILE_MAX))
    except OSError as error:
        why = "it is a folder; name one .trace file in it" if path.is_dir() else error.strerror
        raise TraceError(f"{path}: cannot be read as a trace: {why}") from None
    except BadInput as error:
        raise TraceError(f"{path}: cannot be read as a trace: {error}") from None
    return loads(text, str(path))


def _check_large_file(path: Path) -> None:
    """Raise `TraceError` if the file at `path` cannot be a trace, without loading all of it."""
    with path.open("rb") as file:
        block = file.read(_BLOCK_BYTES)
        start = decoded(block, "replace")
        # Any number of comments may precede the first line.
        has_content = any(line.lstrip()[:1] not in ("", "#") for line in start.splitlines())
        if has_content and not HEADER.search(start):
            raise TraceError(
                f"{path}, line 1: not a trace: it should begin with `{MAGIC}{VERSION}`"
            )
        while block:
            if _ZEROS in block:
                raise TraceError(f"{path}: a part of the file has only zero bytes; {_RESTORE}")
            block = file.read(_BLOCK_BYTES)
        file.seek(-_BLOCK_BYTES, os.SEEK_END)
        # Without its zero bytes, ASCII text is the same in every Unicode encoding.
        if not _END.search(file.read().replace(b"\0", b"")):
            raise TraceError(
                f"{path}: the file is truncated: it has no last line `end`; {_RESTORE}"
            )


# Enough bytes to recognize a trace, even if hundreds of pages of comments precede its first line.
_HEAD_BYTES = 1 << 20


def _text_of(path: Path) -> str:
    """Return the text at `path` as it was saved, whatever git or an editor did to its encoding."""
    try:
        return re.sub(r"\r\n?", "\n", decoded(read_bytes(path, FILE_MAX), "replace"))
    except BadInput as error:
        raise TraceError(f"{path}: cannot be read as a trace: {error}") from None


def is_trace(path: Path) -> bool:
    """Return whether the file at `path` starts like a happysim trace of any version."""
    try:
        with path.open("rb") as file:
            head = file.read(_HEAD_BYTES)
        # The last character may be cut in half.
        lines = lines_of(decoded(head, "replace"))
    except BadInput:
        # It is not skipped as another tool's file, so that `read` names its encoding.
        return MAGIC.encode() in head.replace(b"\0", b"")
    except OSError:
        return False
    return next(filter(None, lines), "").lstrip().startswith(MAGIC)


def save(trace: Trace, folder: Path) -> Path:
    """Write `trace` below `folder`, and return its path. No other file is touched.

    The name includes a digest of the text. Raises `TraceError` if a file of that name was edited
    in more than its comments, or if the folder is not writable.

    A file that has the same run stays as it is, unless it has no `setup` or another.
    """
    path = folder / trace.name
    saved = _with_same_run(path, trace)
    if saved is None:
        return _write(path, dumps(trace), may_replace=False)
    # An earlier release has saved fewer parts.
    has_setup = bool(saved.setup) and saved.setup.items() <= trace.setup.items()
    if has_setup or not trace.setup:
        return path
    return _write(path, _comments_in(path) + dumps(trace), may_replace=True)


def _with_same_run(path: Path, trace: Trace) -> Trace | None:
    """Return the trace at `path`, if it is what another search would have saved for `trace`."""
    with suppress(TraceError, OSError):
        saved = read(path)
        expected = replace(trace, search_size=saved.search_size, setup=saved.setup)
        text = dumps(replace(expected, accepted=saved.accepted))
        if _without_comments(_text_of(path)) == _without_comments(text):
            return saved
    return None


def _without_comments(text: str) -> list[str]:
    return [line for line in lines_of(text) if line]


def _comments_in(path: Path) -> str:
    return "".join(f"{comment}\n" for comment in comments_of(_text_of(path)))


def overwrite(path: Path, old: Trace, new: Trace) -> Path:
    """Replace the trace `old` at `path` by `new`, and return its path.

    A file that is named by its digest gets a new name, and any other keeps its name. All
    comments are kept, above the first line. Raises `TraceError` as `save` does.
    """
    comments = _comments_in(path)
    target = path.with_name(Path(new.name).name) if old.is_as_saved else path
    is_merged = target != path and _with_same_run(target, new) is not None
    if is_merged and _comments_in(target) != comments:
        comments = _comments_in(target) + comments
    _write(target, comments + dumps(new), may_replace=target == path or is_merged)
    if target != path:
        path.unlink()
    return target


def back_up(path: Path, trace: Trace) -> Path:
    """Copy `trace` from `path` to the ignored folder, under a name that is not replayed."""
    copy = Path(_IGNORED, "replaced", f"{Path(trace.name).name}.old")
    return _write(copy, _text_of(path), may_replace=True)


def accept(path: Path, trace: Trace, steps: int) -> None:
    """Set the header `accept` of `trace`, the file at `path`, to `steps`. No other line changes."""
    lines = re.findall(r"[^\r\n]*(?:\r\n?|\n|$)", decoded(path.read_bytes()))
    at = trace.lines.get("accept", trace.lines["property"]) - 1
    margin, text, end = lines[at].partition(lines[at].strip())
    kept = [] if text.startswith("accept") else [lines[at]]
    lines[at : at + 1] = [*kept, f"{margin}accept: {accept_text(steps)}{end}"]
    _write(path, "".join(lines), may_replace=True)


def _make_ignored_folder(folder: Path) -> None:
    """Create `folder` with a `.gitignore`, or finish that if a full disk has prevented it.

    A folder with files but no `.gitignore` is left alone, because the user has deleted that.
    """
    folder.mkdir(parents=True, exist_ok=True)
    if not any(folder.iterdir()):
        write_file(folder / ".gitignore", [b"*\n"])


def _write(path: Path, text: str, may_replace: bool) -> Path:
    try:
        for folder in reversed(path.parents):
            if folder.name == _IGNORED:
                _make_ignored_folder(folder)
        path.parent.mkdir(parents=True, exist_ok=True)
        if path.exists() and not may_replace:
            if _text_of(path) == text:
                return path
            raise TraceError(f"{path} was edited after it was saved; move or delete it")
        write_file(path, [text.encode()])
    except OSError as error:
        raise TraceError(f"{path}: cannot be written: {error}") from None
    return path
