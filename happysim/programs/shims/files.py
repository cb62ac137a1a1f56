"""The emulated disk of a program, and the file contents that can survive a crash.

Paths below the declared folder are redirected to a temporary one, so Python's file operations work
as usual. A crash may revert a file to any of its contents since its last `fsync`. Directory entries
are durable at once. Descriptors are renumbered, because the real ones differ between runs.
"""

from __future__ import annotations

import errno
import os
import shutil
import tempfile
import weakref
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from happysim.programs.errors import ProgramError
from happysim.programs.loop import Loop
from happysim.programs.shims.sqlite import BESIDE, committed

_FIRST_DESCRIPTOR = 1 << 29
_COPIED_BYTES_MAX, _COPIED_FILES_MAX = 4 << 20, 200


class File(NamedTuple):
    """`contents` are those since the last sync, the latest last; a folder has none.

    `older` is what was synced before that, where a fault may bring it back.
    """

    name: str
    contents: tuple[bytes, ...] = ()
    older: bytes | None = None


Disk = tuple[File, ...]


def first_disk(folder: str) -> Disk:
    """What is really there now. A path with a suffix that is not there stands for one file."""
    path = Path(folder)
    if path.is_file():
        paths: Any = [path]
        found = []
    else:
        paths = path.rglob("*")
        found = [File(path.name)] if path.is_dir() or not path.suffix else []
    size = 0
    for each in paths:
        size += each.stat().st_size
        if size > _COPIED_BYTES_MAX or len(found) > _COPIED_FILES_MAX:
            raise ProgramError(
                f"folder={folder!r} holds more than {_COPIED_FILES_MAX} files or 4 MiB, and each "
                "run begins with a copy of it; name the folder, or the file, of the program's data"
            )
        contents = (each.read_bytes(),) if each.is_file() else ()
        found.append(File(each.relative_to(path.parent).as_posix(), contents))
    return tuple(sorted(found))


def after_crash(file: File) -> Iterator[tuple[str, str, bytes]]:
    """What a crash may leave of a file: its text, the budget that pays for it, and the content."""
    name, contents, older = file
    yield f"{name} is whole", "", contents[-1]
    for lost in range(1, len(contents)):
        old, new = contents[-1 - lost], contents[-lost]
        writes = f"{lost} write{'s' * (lost > 1)}"
        yield f"{name} loses {writes}", "", old
        half = (len(os.path.commonprefix([old, new])) + len(new)) // 2  # noqa: RUF071
        if (torn := new[:half] + old[half:]) not in (old, new):
            yield f"{name} loses {writes}, the first in part", "tears", torn
    if older is not None:
        yield f"{name} loses what was synced last", "lies", older
        yield f"{name} is stale", "stales", older
    if rotten := bytearray(contents[-1]):
        rotten[len(rotten) // 2] ^= 1
        yield f"a bit of {name} rots", "rots", bytes(rotten)


class Folder:
    """The files of a program that runs. Its methods run outside of the program's surroundings."""

    def __init__(self, loop: Loop, disk: Disk) -> None:
        self.loop, self.declared = loop, Path(loop.start.folder)
        self.root = Path(tempfile.mkdtemp(prefix="happysim-"))
        # The raw files of Python that were opened here.
        self.files = weakref.WeakSet[Any]()
        # By the program's descriptor: the real one, and the flags that it was opened with.
        self.open: dict[int, tuple[int, int]] = {}
        self.databases: set[Path] = set()
        # By inode: the contents since the last sync but for the latest, and the one synced before.
        self._unsynced: dict[int, list[bytes]] = {}
        self._older: dict[int, bytes] = {}
        for name, contents, _ in disk:
            if contents:
                (self.root / name).write_bytes(contents[-1])
            else:
                (self.root / name).mkdir()

    def real(self, path: Any) -> Any:
        """What a path or a descriptor of the program stands for; None where it is not here."""
        if isinstance(path, int):
            return self.open[path][0] if path in self.open else None
        if not isinstance(path, str | bytes | os.PathLike):
            return None
        whole = Path(os.path.abspath(os.fsdecode(path)))  # noqa: PTH100 - it follows no link
        if not whole.is_relative_to(self.declared):
            return None
        return self.root / whole.relative_to(self.declared.parent)

    def opened(self, path: Path, flags: int, mode: int = 0o777, dir_fd: None = None) -> int:
        """As `os.open`, of a real path."""
        is_new = not path.exists()
        if flags & os.O_TRUNC and not is_new:
            self.before_write(path)
        real = os.open(path, flags, mode)
        if is_new:
            self._unsynced.pop(os.fstat(real).st_ino, None)
            self._older.pop(os.fstat(real).st_ino, None)
        descriptor = next(each for each in count(_FIRST_DESCRIPTOR) if each not in self.open)
        self.open[descriptor] = real, flags
        return descriptor

    def before_write(self, real: int | Path) -> None:
        """Keep what a file holds now, where a fault may bring that back."""
        faults = self.loop.start.faults
        if faults.fills and self.loop.scheduler.is_disk_full():
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        if faults.tracks_writes or faults.images_kept:
            inode = os.stat(real).st_ino  # noqa: PTH116 - also of a descriptor
            if path := self._paths().get(inode):
                self._unsynced.setdefault(inode, []).append(path.read_bytes())

    def sync(self, real: int) -> None:
        """As `os.fsync`."""
        inode = os.fstat(real).st_ino
        unsynced = self._unsynced.pop(inode, None)
        if unsynced and self.loop.start.faults.images_kept:
            self._older[inode] = unsynced[0]

    def path_of(self, descriptor: int) -> Path:
        """The path by which the program knows what it has open."""
        real = self._paths().get(os.fstat(self.real(descriptor)).st_ino, self.root)
        return self.declared.parent / real.relative_to(self.root)

    def _paths(self) -> dict[int, Path]:
        return {path.stat().st_ino: path for path in sorted(self.root.rglob("*"))}

    def disk(self) -> Disk:
        """All that lies there. Of a database that is what was committed."""
        beside = {f"{path}{suffix}" for path in self.databases for suffix in BESIDE}
        found = []
        for inode, path in self._paths().items():
            name = path.relative_to(self.root).as_posix()
            if path in self.databases:
                found.append(File(name, (committed(path),)))
            elif path.is_dir():
                found.append(File(name))
            elif str(path) not in beside:
                earlier = self._unsynced.get(inode, []) * self.loop.start.faults.tracks_writes
                found.append(File(name, (*earlier, path.read_bytes()), self._older.get(inode)))
        return tuple(found)

    def descriptors(self) -> list[tuple[Any, ...]]:
        """The content of what is open: which file, how, and how far it is."""
        paths, found = self._paths() if self.open else {}, []
        for descriptor, (real, flags) in sorted(self.open.items()):
            status = os.fstat(real)
            if path := paths.get(status.st_ino):
                what: Any = path.relative_to(self.root).as_posix()
            else:
                what = status.st_size if flags & os.O_WRONLY else os.pread(real, status.st_size, 0)
            found.append((descriptor, what, flags, os.lseek(real, 0, os.SEEK_CUR)))
        return found

    def close(self) -> None:
        while self.open:
            os.close(self.open.popitem()[1][0])
        for file in self.files:
            file._fd = -1  # What it has buffered is lost, as in a crash.
        shutil.rmtree(self.root, ignore_errors=True)
