"""Shims for `open` and the `os` file functions, which redirect them to the program's disk."""

from __future__ import annotations

import builtins
import importlib
import io
import os
import tempfile
from collections.abc import Callable, Iterator
from functools import cache, partial
from pathlib import Path
from typing import Any
from zlib import crc32

from happysim.programs.shims.files import Folder
from happysim.programs.shims.stand_in import stand_in
from happysim.programs.shims.time_and_random import ProgramSurroundings
from happysim.sandbox.intercept import surrounded
from happysim.sandbox.virtual import WALL_START

_WRITES = ("write", "pwrite", "writev", "ftruncate", "truncate")
_OTHERS = (
    *("open", "close", "read", "readinto", "pread", "lseek", "fsync", "fdatasync", "isatty"),
    *("set_inheritable", "stat", "lstat", "fstat", "access", "chmod", "utime", "listdir"),
    *("scandir", "mkdir", "rmdir", "remove", "unlink", "rename", "replace"),
)
# Python's own files, written in Python: they call `os`, and what they buffer has content.
_pyio: Any = importlib.import_module("_pyio")


@cache
def lead_files() -> None:
    """Put the stand-ins in place, once and for good."""
    for name in (*_WRITES, *_OTHERS):
        if hasattr(os, name):
            stand_in(os, name, partial(_call, name))
    stand_in(tempfile, "_get_candidate_names", _temporary_names)
    stand_in(builtins, "open", _open)
    stand_in(io, "open", _open)
    # Since Python 3.13 `pathlib` holds these itself.
    if globber := getattr(importlib.import_module("glob"), "_StringGlobber", None):
        for name in vars(globber).keys() & {"scandir", "lstat"}:
            if getattr(globber, name) is getattr(os, name).__wrapped__:
                setattr(globber, name, getattr(os, name))


def _temporary_names(around: ProgramSurroundings, real: Any) -> Iterator[str]:
    return (f"{number:08}" for number in range(tempfile.TMP_MAX))


def _open(around: ProgramSurroundings, real: Any, file: Any, *args: Any, **how: Any) -> Any:
    if around.folder is None or around.folder.real(file) is None:
        return real(file, *args, **how)
    made = _pyio.open(file, *args, **how)
    buffer = getattr(made, "buffer", made)
    around.folder.files.add(getattr(buffer, "raw", buffer))
    return made


def _call(name: str, around: ProgramSurroundings, real: Any, *args: Any, **how: Any) -> Any:
    folder = around.folder
    if folder is None or not args:
        return real(*args, **how)
    if how.get("dir_fd") in folder.open:
        inside = surrounded(None, folder.path_of, how.pop("dir_fd"))
        args = (inside / args[0], *args[1:])
    first = args[0].fileno() if hasattr(args[0], "fileno") else args[0]
    paths = (first, *args[1:2]) if name in ("rename", "replace") else (first,)
    led = [folder.real(each) for each in paths]
    if None in led:
        return real(*args, **how)
    call = partial(folder.opened if name == "open" else real, *led, *args[len(led) :], **how)
    try:
        return surrounded(None, _on_disk, name, folder, first, call)
    except OSError as error:
        named = () if isinstance(first, int) else (os.fspath(first),)
        raise OSError(error.errno, error.strerror, *named) from None


def _on_disk(name: str, folder: Folder, first: Any, call: Callable[[], Any]) -> Any:
    real = folder.real(first)
    if name in ("fsync", "fdatasync"):
        return folder.sync(real)
    if name == "scandir":
        inside = folder.path_of(first) if isinstance(first, int) else first
        return _Entries([_Entry(inside, each) for each in sorted(os.listdir(real))])  # noqa: PTH208
    if name in _WRITES:
        folder.before_write(real)
    found = call()
    if name in _WRITES and first in folder.open and folder.open[first][1] & os.O_DSYNC:
        folder.sync(real)
    if name == "close":
        del folder.open[first]
    if name.endswith("stat"):
        # Times and numbers of files differ from run to run.
        path = folder.path_of(first) if isinstance(first, int) else Path(first).absolute()
        shown = (found.st_mode, crc32(bytes(path)), 0, 1, 0, 0, found.st_size, *[WALL_START] * 3)
        times = {f"st_{each}time_ns": WALL_START * 10**9 for each in "amc"}
        return os.stat_result(shown, {"st_blksize": io.DEFAULT_BUFFER_SIZE, **times})
    return sorted(found) if name == "listdir" else found


class _Entry:
    """Stands for an `os.DirEntry`."""

    def __init__(self, folder: Any, name: str) -> None:
        self.name, self.path = name, os.path.join(folder, name)  # noqa: PTH118 - as it was spelt

    def __fspath__(self) -> str:
        return self.path

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return Path(self).is_dir()

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return Path(self).is_file()

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        return Path(self).stat()

    def is_symlink(self) -> bool:
        return False

    is_junction = is_symlink


class _Entries(Iterator[_Entry]):
    """What `os.scandir` gives."""

    def __init__(self, entries: list[_Entry]) -> None:
        self.left = iter(entries)

    def __next__(self) -> _Entry:
        return next(self.left)

    def __enter__(self) -> _Entries:
        return self

    def close(self, *error: object) -> None:
        """Nothing is open."""

    __exit__ = close
