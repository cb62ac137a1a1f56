"""Snapshots of the folder that `program(folder=...)` declares, and their states after a crash.

A crash may revert a file to any of its contents and modes since its last `fsync`. For the changes
of names, see `unsynced_names.py`, and for writes that survive out of order, `reordered_writes.py`.
"""

from __future__ import annotations

import stat
from collections.abc import Callable, Hashable, Iterable, Iterator
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from happysim.content.value_diff import common_length
from happysim.programs.errors import ProgramError
from happysim.programs.shims.files.overlay import HAS_OVERLAY, WITHOUT_OVERLAY
from happysim.programs.shims.sqlite.database_file import committed

_COPIED_BYTES_MAX, _COPIED_FILES_MAX = 4 << 20, 200
# The mode of a declared folder that does not exist.
_NEW_FOLDER_MODE = 0o755


class File(NamedTuple):
    """One entry of a disk snapshot: a file, a folder, or a symbolic `link`.

    `contents` are a file's versions from its last sync on, the latest last. A folder or a link has
    none. `older` is the version that was synced before those, if a fault may bring it back.
    `modes` are its permissions, in the order of `contents`. A symbolic link has none. If several
    names are hard links to one file, all but the first have that first name as `same_as`.
    """

    name: str
    contents: tuple[bytes, ...] = ()
    older: bytes | None = None
    link: str = ""
    modes: tuple[int, ...] = ()
    same_as: str = ""


# The files, and then those that a crash leaves if it undoes some changes of names. The names of
# the latter begin with a caption between two `UNDONE`. An entry with only that name precedes them.
Disk = tuple[File, ...]
UNDONE = "\0"
NAMES_SURVIVE = "the names of files survive"


def present(disk: Disk) -> Disk:
    """Return the files of `disk` as its program sees them."""
    return tuple(file for file in disk if not file.name.startswith(UNDONE))


def names_after_crash(disk: Disk) -> dict[str, Disk]:
    """Return the files that `disk` may have after a crash, by a caption. See also `after_crash`."""
    ways: dict[str, list[File]] = {NAMES_SURVIVE: [*present(disk)]}
    for file in disk:
        if file.name.startswith(UNDONE):
            _, caption, name = file.name.split(UNDONE)
            files = ways.setdefault(caption, [])
            if name:
                files.append(file._replace(name=name))
    return {caption: tuple(files) for caption, files in ways.items()}


def first_disk(folder: str) -> Disk:
    """Return a snapshot of the real `folder`, with which each run begins.

    `folder` may also be a file. A missing path with a suffix is taken to be a file.
    """
    if not HAS_OVERLAY:
        raise ProgramError(f"folder={folder!r} needs a virtual disk: {WITHOUT_OVERLAY}")
    path = Path(folder)
    if not path.exists():
        return () if path.suffix else (File(path.name, modes=(_NEW_FOLDER_MODE,)),)
    found: list[tuple[File, Hashable]] = []
    size = 0
    for each in chain([path], path.rglob("*")):
        name = each.relative_to(path.parent).as_posix()
        if each.is_symlink() and each != path:
            found.append((File(name, link=str(each.readlink())), name))
            continue
        status = each.stat()
        size += status.st_size
        if size > _COPIED_BYTES_MAX or len(found) > _COPIED_FILES_MAX:
            raise ProgramError(
                f"folder={folder!r} holds more than {_COPIED_FILES_MAX} files or 4 MiB, and each "
                "run begins with a copy of it; pass only the folder or file that holds the "
                "program's data"
            )
        file = File(name, modes=(stat.S_IMODE(status.st_mode),))
        if not each.is_file():
            found.append((file, name))
            continue
        has_log = each == path and Path(f"{path}-wal").exists()
        content = committed(folder) if has_log else each.read_bytes()
        found.append((file._replace(contents=(content,)), (status.st_dev, status.st_ino)))
    return with_hard_links(found)


def with_hard_links(listing: Iterable[tuple[File, Hashable]]) -> Disk:
    """Return the files of `listing`, sorted and with `same_as`. It pairs each with its inode."""
    first_names: dict[Hashable, str] = {}
    files = []
    for file, inode in sorted(listing, key=lambda pair: pair[0].name):
        first = first_names.setdefault(inode, file.name)
        files.append(file if first == file.name else file._replace(same_as=first))
    return tuple(files)


def left_by_crash(
    disk: Disk, content_of: Callable[[File], bytes], mode_of: Callable[[File], int]
) -> Disk:
    """Return `disk` with one content and one mode for each inode, which the two functions choose.

    They are called only for a file that has contents, and for an entry with several modes.
    """
    left: dict[str, File] = {}
    for file in disk:
        if file.same_as:
            left[file.name] = left[file.same_as]._replace(name=file.name, same_as=file.same_as)
            continue
        contents = (content_of(file),) if file.contents else ()
        modes = (mode_of(file),) if len(file.modes) > 1 else file.modes
        left[file.name] = File(file.name, contents, link=file.link, modes=modes)
    return tuple(left.values())


def modes_after_crash(file: File) -> dict[str, int]:
    """Return the modes that `file` may have after a crash, by a caption, the latest first."""
    return {f"{file.name} has mode {mode:o}": mode for mode in reversed(file.modes)}


def after_crash(file: File) -> Iterator[tuple[str, str, bytes]]:
    """Yield each content that `file` may have after a crash, as (caption, fault, content).

    `fault` names the kind of disk fault that this outcome needs: "tears", "lies", "stales" or
    "rots". It is "" if at most unsynced writes are lost.
    """
    name = file.name
    contents = file.contents
    older = file.older
    yield f"{name} is whole", "", contents[-1]
    for lost in range(1, len(contents)):
        old, new = contents[-1 - lost], contents[-lost]
        writes = f"{lost} {'writes' if lost > 1 else 'write'}"
        yield f"{name} loses {writes}", "", old
        half = (common_length(old, new) + len(new)) // 2
        if (torn := new[:half] + old[half:]) not in (old, new):
            yield f"{name} loses {writes}, the first in part", "tears", torn
    if older is not None:
        yield f"{name} loses what was synced last", "lies", older
        yield f"{name} is stale", "stales", older
    if rotten := bytearray(contents[-1]):
        rotten[len(rotten) // 2] ^= 1
        yield f"a bit of {name} rots", "rots", bytes(rotten)
