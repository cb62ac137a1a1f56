"""The one way to write a file: whole or not at all, and never over a file that is not ours.

`write_file` is for a path that happysim has chosen. A path that the user names may hold anything,
so it goes through `check_output` before the work, and `write_output` or `append_output` after it.
"""

from __future__ import annotations

import errno
import os
import re
import shutil
import stat
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO, NamedTuple

from happysim.errors import HappysimError

# A draft's name has this much of its file's, so that it fits even if that name is the longest.
_NAME_CHARACTERS = 40
# The start of a file that is searched for its mark. A PDF has its metadata after the drawing.
_MARK_BYTES = 16 << 20
_STDOUT_AND_STDERR = (1, 2)


class OutputError(HappysimError):
    """An output file cannot be written, or its path holds a file that must not be replaced."""


class FileKind(NamedTuple):
    """The files of one command: their `name` in a message, and the `mark` that each has."""

    name: str
    mark: re.Pattern[bytes]


def write_file(path: Path, parts: Iterable[bytes], *, sync: bool = False) -> None:
    """Replace the file at `path` by `parts` in one step. Raises `OSError` if that fails.

    With `sync`, the data reaches the disk before the file gets its name.
    """
    draft = draft_for(path)
    try:
        with draft.open("xb") as file:
            file.writelines(parts)
            if sync:
                file.flush()
                os.fsync(file.fileno())
        put_in_place(draft, path)
    finally:
        draft.unlink(missing_ok=True)


def draft_for(path: Path) -> Path:
    """Return an unused path for the next content of `path`, in the folder that holds its data."""
    target = Path(os.path.realpath(path))
    unique = os.urandom(8).hex()  # noqa: TID251 - other processes must not choose the same
    return target.parent / f"{target.name[:_NAME_CHARACTERS]}.{unique}.part"


def put_in_place(draft: Path, path: Path) -> None:
    """Rename `draft` to `path`. A symbolic link there stays, and so do the file's permissions."""
    target = os.path.realpath(path)
    # The file may be new, or its file system may have no permissions.
    with suppress(OSError):
        shutil.copymode(target, draft)
    draft.replace(target)


def check_writable(path: Path, size: int = 1) -> None:
    """Raise `OSError` unless a file of `size` bytes could replace `path`. Nothing changes."""
    with suppress(FileNotFoundError):
        mode = path.stat().st_mode
        if stat.S_ISDIR(mode):
            raise OSError(errno.EISDIR, "a folder has that name")
        if not stat.S_ISREG(mode):
            raise OSError(errno.EINVAL, "that is not a regular file")
        if not os.access(path, os.W_OK):
            raise OSError(errno.EACCES, "it is read-only")
    draft = draft_for(path)
    if not draft.parent.is_dir():
        raise OSError(errno.ENOENT, f"there is no folder {draft.parent}")
    try:
        draft.write_bytes(bytes(size))
    finally:
        draft.unlink(missing_ok=True)


def check_output(path: Path, kind: FileKind) -> None:
    """Raise `OutputError` unless `path` is free, empty, a stream or a file of `kind`."""
    with _as_output_error(path):
        if not _is_stream(path):
            _check_kind(path, kind)
            check_writable(path)


def check_folder(folder: Path) -> None:
    """Raise `OutputError` if a file stands where `folder` is, or would be created."""
    for path in (folder, *folder.parents):
        if os.path.isfile(path):  # noqa: PTH113 - `Path` raises for a name that is too long
            raise OutputError(f"{path} is a file, and not a folder; name a folder for the traces")


def write_output(path: Path, content: bytes, kind: FileKind) -> None:
    """Write `content`, a file of `kind`, to `path`. Raises `OutputError` as `check_output` does."""
    check_output(path, kind)
    with _as_output_error(path):
        if _is_stream(path):
            with _opened_at_end(path) as stream:
                stream.write(content)
        else:
            write_file(path, [content])


def append_output(path: Path, content: bytes) -> None:
    """Append `content` to `path`, or nothing of it. Raises `OutputError` if that fails.

    The file is not replaced, because other programs may be appending to it too.
    """
    with _as_output_error(path):
        size = path.stat().st_size if path.exists() else 0
        try:
            with _opened_at_end(path) as file:
                file.write(content)
        except OSError:
            if path.is_file() and not _is_stream(path):
                os.truncate(path, size)
            raise


def _check_kind(path: Path, kind: FileKind) -> None:
    if not path.is_file():
        return
    with path.open("rb") as file:
        start = file.read(_MARK_BYTES)
    if start and not kind.mark.search(start):
        raise OutputError(f"{path} exists, and is not {kind.name}; name another file, or delete it")


def _is_stream(path: Path) -> bool:
    """Return whether `path` is a pipe, a terminal or this process's output, and so has no draft."""
    return path.is_fifo() or path.is_char_device() or _own_descriptor(path) is not None


def _own_descriptor(path: Path) -> int | None:
    """Return the descriptor of stdout or stderr, if `path` is that file, as `/dev/stdout` is."""
    for descriptor in _STDOUT_AND_STDERR:
        with suppress(OSError):  # The file is new, or the descriptor is closed.
            if os.path.samestat(path.stat(), os.fstat(descriptor)):
                return descriptor
    return None


def _opened_at_end(path: Path) -> BinaryIO:
    descriptor = _own_descriptor(path)
    if descriptor is None:
        return path.open("ab")
    # A second `open` would have a position of its own, so later output would overwrite the content.
    return os.fdopen(descriptor, "wb", closefd=False)


@contextmanager
def _as_output_error(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise OutputError(f"{path} cannot be written: {error.strerror or error}") from None
