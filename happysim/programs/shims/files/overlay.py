"""A copy-on-write overlay of the real file system, private to one run.

A path that the program changes is first copied to the same place below a temporary root, where the
kernel does the rest. The overlay follows symbolic links itself, so none can lead a write out of it.
"""

from __future__ import annotations

import errno
import importlib
import os
import re
import shutil
import stat
import tempfile
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from typing import Any

from happysim.sandbox.descriptors import SCRATCH
from happysim.sandbox.intercept import sandboxed

# The functions of `os`, without our shims or a program's mocks.
system: Any = importlib.import_module(os.name)
# The overlay needs the paths of POSIX. Without it, programs read real files and change none.
HAS_OVERLAY = os.name == "posix"
WITHOUT_OVERLAY = "on Windows, a program can only read files; use WSL, or keep the data in memory"
_LINKS_MAX = 40
_COPIED_BYTES_MAX, _COPIED_FILES_MAX = 64 << 20, 2000
_MEMORY, _MEMORY_FREE_MIN = "/dev/shm", 1 << 30
_ROOT_NAME, _ABANDONED_S = re.compile(r"happysim-(\d+)-[0-9a-f]{16}"), 24 * 3600


class NotEmulated(Exception):
    """Raised for an unsupported file operation. Its arguments are the operation and a remedy."""


def failure(code: int) -> OSError:
    """Return the error that the system raises for the errno `code`."""
    return OSError(code, os.strerror(code))


def is_below(path: str, folder: str) -> bool:
    """Return whether `path` is `folder` or inside it."""
    return path == folder or path.startswith(folder.rstrip("/") + "/")


def parent_of(path: str) -> str:
    """Return the folder that holds the absolute `path`."""
    return path.rpartition("/")[0] or "/"


def status_of(real: str) -> os.stat_result | None:
    """Return `os.lstat` of the real path `real`, or None if it does not exist."""
    try:
        found: os.stat_result = system.lstat(real)
    except (FileNotFoundError, NotADirectoryError):
        return None
    return found


def read_file(real: str) -> bytes:
    """Return the content of the real path `real`, even if the program has made it unreadable."""
    descriptor = _as_owner(real, lambda: system.open(real, os.O_RDONLY))
    try:
        return b"".join(iter(lambda: system.read(descriptor, 1 << 16), b""))
    finally:
        system.close(descriptor)


def write_file(real: str, data: bytes, mode: int) -> None:
    """Create a new file at the real path `real`, with the content `data` and permissions `mode`."""
    descriptor = system.open(real, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    try:
        system.fchmod(descriptor, mode)
        while data:
            data = data[system.write(descriptor, data) :]
    finally:
        system.close(descriptor)


def _as_owner(real: str, read: Callable[[], Any]) -> Any:
    """Call `read`. If permission for the overlay's file `real` is denied, grant it and retry."""
    try:
        return read()
    except PermissionError:
        if not real.startswith(f"{_scratch_folder()}/happysim-"):
            raise
    mode = system.stat(real).st_mode
    system.chmod(real, 0o700)
    try:
        return read()
    finally:
        system.chmod(real, mode)


@cache
def _scratch_folder() -> str:
    """Return the folder for overlays: `/dev/shm` if it has room, because `fsync` is free there."""
    with suppress(OSError):
        if system.access(_MEMORY, os.W_OK) and shutil.disk_usage(_MEMORY).free > _MEMORY_FREE_MIN:
            remove_abandoned(_MEMORY)
            return _MEMORY
    return os.path.realpath(tempfile.gettempdir())


def remove_abandoned(folder: str) -> None:
    """Remove the overlays in `folder` that killed processes of this user have left."""
    with system.scandir(folder) as entries:
        for entry in list(entries):
            if (found := _ROOT_NAME.fullmatch(entry.name)) and not status_of(f"/proc/{found[1]}"):
                with suppress(OSError):  # Another process may be doing the same.
                    status = system.lstat(entry.path)
                    is_ours = stat.S_ISDIR(status.st_mode) and status.st_uid == system.geteuid()
                    # The age protects the processes of other containers, which have other ids.
                    if is_ours and time.time() - status.st_mtime > _ABANDONED_S:  # noqa: TID251
                        _remove_tree(entry.path)


def _remove_tree(real: str) -> None:
    system.chmod(real, 0o700)
    with system.scandir(real) as entries:
        for entry in list(entries):
            (_remove_tree if entry.is_dir(follow_symlinks=False) else system.unlink)(entry.path)
    system.rmdir(real)


def _remove_root(root: str, creator: int) -> None:
    # A forked process has the finalizers of its parent. A cleaner may have come first.
    if system.getpid() == creator and status_of(root) is not None:
        sandboxed(None, _remove_tree, root)


class Overlay:
    """A copy-on-write overlay, which maps a program's absolute, resolved paths to real ones.

    At and below an `owned` path the copy hides the real file, so a missing copy means a deleted
    file. A `merged` folder has a copy too, but its entries are the real ones unless they are owned.
    """

    def __init__(self, on_copy: Callable[[str, os.stat_result], None]) -> None:
        """Create an empty overlay. `on_copy` gets each copied path and the real file's status."""
        self.root, self._on_copy = "", on_copy
        self.owned: set[str] = set()
        self.merged: set[str] = set()
        # Folders without a link in their paths, which stay so unless they are owned. Libraries
        # look at thousands of their own files.
        self._plain_folders: set[str] = set()
        self.close: Callable[[], object] = lambda: None

    def owns(self, path: str) -> bool:
        """Return whether the overlay hides the real file at `path`, or a folder above it."""
        while path and self.owned:
            if path in self.owned:
                return True
            path = path.rpartition("/")[0]
        return False

    def has_copy(self, path: str) -> bool:
        return path in self.merged or self.owns(path)

    def locate(self, path: str) -> str:
        """Return the real path to read for `path`: its copy if it has one, or else the original."""
        return self.root + path if self.has_copy(path) else path

    def status(self, path: str) -> os.stat_result | None:
        return status_of(self.locate(path))

    def resolve(self, path: str, follows: bool) -> str:
        """Resolve the links, `.` and `..` in the absolute `path`. Its last part need not exist.

        A link in the last part is kept, unless `follows`. Raises `OSError` as the system would.
        """
        found = ""
        folder, _, name = path.rpartition("/")
        if folder in self._plain_folders and name and not self.owns(folder):
            found = folder
            path = name
        left = [part for part in reversed(path.split("/")) if part]
        links = 0
        while left:
            part = left.pop()
            if part in (".", ".."):
                found = found if part == "." else found.rpartition("/")[0]
                continue
            inside = f"{found}/{part}"
            status = self.status(inside) if left or follows else None
            if status is not None and stat.S_ISLNK(status.st_mode):
                if (links := links + 1) > _LINKS_MAX:
                    raise failure(errno.ELOOP)
                target = system.readlink(self.locate(inside))
                found = "" if target.startswith("/") else found
                left += [each for each in reversed(target.split("/")) if each]
            elif left and (status is None or not stat.S_ISDIR(status.st_mode)):
                raise failure(errno.ENOENT if status is None else errno.ENOTDIR)
            else:
                found = inside
                if status is not None and stat.S_ISDIR(status.st_mode):
                    self._plain_folders.add(inside)
        return found or "/"

    def names(self, path: str) -> list[str]:
        """Return the sorted entries of the folder `path`."""
        found = set(system.listdir(self.locate(path)))
        if path in self.merged and not self.owns(path):
            inside = path.rstrip("/")
            found |= {each for each in system.listdir(path) if f"{inside}/{each}" not in self.owned}
        return sorted(found)

    def claim(self, path: str) -> str:
        """Hide the real file at `path` without copying it. Return where its replacement goes."""
        parent = parent_of(path)
        if not self.owns(parent):
            if status_of(parent) is None:
                system.mkdir(self.claim(parent))
            else:
                self._merge(parent)
                self.owned.add(path)
        return self.root + path

    def own(self, path: str) -> str:
        """Copy `path` into the overlay if necessary, and return the real path of the copy.

        For a folder, the entries are not copied: the real ones still show through.
        """
        if self.has_copy(path):
            return self.root + path
        status = status_of(path)
        if status is None:
            return self.claim(path)
        if stat.S_ISDIR(status.st_mode):
            self._merge(path)
            return self.root + path
        if stat.S_ISLNK(status.st_mode):
            system.symlink(system.readlink(path), self.claim(path))
        elif not stat.S_ISREG(status.st_mode):
            raise NotEmulated(f"changes {path}, which is not a regular file", "use a regular file")
        elif status.st_size > _COPIED_BYTES_MAX:
            raise NotEmulated(
                f"changes {path}, which has more than 64 MiB", "each run copies it; use less data"
            )
        else:
            data = read_file(path)
            write_file(self.claim(path), data, stat.S_IMODE(status.st_mode))
        self._on_copy(path, status)
        return self.root + path

    def own_tree(self, path: str) -> str:
        """Copy `path` and all below it, for a move or removal. Return the path of the copy."""
        paths = [] if self.owns(path) else [path]
        for each in paths:
            self.own(each)
            if each in self.merged:
                inside = (f"{each}/{name}" for name in self.names(each))
                paths += [entry for entry in inside if entry not in self.owned]
            if len(paths) > _COPIED_FILES_MAX:
                raise NotEmulated(
                    f"moves {path}, which holds more than {_COPIED_FILES_MAX} files",
                    "each run copies them; use less data",
                )
        if path in self.merged:
            self.merged = {each for each in self.merged if not is_below(each, path)}
            self.owned = {each for each in self.owned if not is_below(each, path)} | {path}
        return self.root + path

    def _merge(self, path: str) -> None:
        if path in self.merged:
            return
        status = system.stat(path)
        if path == "/":
            self.root = f"{_scratch_folder()}/happysim-{system.getpid()}-{system.urandom(8).hex()}"
            SCRATCH.add(f"{_scratch_folder()}/happysim-")
            system.mkdir(self.root, 0o700)
            self.close = weakref.finalize(self, _remove_root, self.root, system.getpid())
        else:
            self._merge(parent_of(path))
            system.mkdir(self.root + path)
        self.merged.add(path)
        self._on_copy(path, status)

    def walk(self, folder: str = "") -> Iterator[tuple[str, os.stat_result]]:
        """Yield each path below `folder` that has a copy in the overlay, with the copy's status."""
        real = self.root + folder
        if not self.root:
            return
        for name in _as_owner(real, lambda: system.listdir(real)):
            path = f"{folder}/{name}"
            status = system.lstat(self.root + path)
            yield path, status
            if stat.S_ISDIR(status.st_mode):
                yield from self.walk(path)
