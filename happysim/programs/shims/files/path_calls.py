"""The functions of `os` that take a path, on a program's virtual disk.

Each has the parameters of the real one, after the disk. A thread may pause while a path is resolved
(`VirtualDisk.reach`). No variable may hold a real temporary path then, because it would become part
of the state.
"""

# ruff: noqa: PTH110, PTH116, PTH118, PTH119 - paths are strings, because each file operation comes here

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from happysim.programs.frames import callers, is_aside
from happysim.programs.shims.files.overlay import (
    HAS_OVERLAY,
    NotEmulated,
    failure,
    parent_of,
    system,
)
from happysim.programs.shims.files.virtual_disk import IsReal, Node, OpenFile, VirtualDisk

_O_TMPFILE = getattr(os, "O_TMPFILE", -1)
_READERS_OF_SIZE = frozenset({"st_size", "ST_SIZE", "getsize"})
_TESTS_OF_KIND = frozenset({"exists", "lexists", "isfile", "isdir", "is_file", "is_dir"})
_CHANGES = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_Fd = int | None


def _trailing_slash(path: Any) -> str:
    """Return the "/" or "/." at the end of `path`, which requires a folder there, or else ""."""
    text = os.fsdecode(path)
    return next((ending for ending in ("/.", "/") if text.endswith(ending)), "")


def _entry(path: Any) -> Any:
    """Return `path` without slashes at its end, so that a link there is not followed."""
    return os.fsdecode(path).rstrip("/") or path


def _same_type_as(like: Any, text: str) -> Any:
    """Return `text` as bytes if the path `like` is bytes, and otherwise unchanged."""
    return (
        os.fsencode(text) if not isinstance(like, int) and type(os.fspath(like)) is bytes else text
    )


def _existing(
    disk: VirtualDisk, path: Any, dir_fd: _Fd, follows: bool, changes: bool = False
) -> str:
    """Return the absolute path of the path or descriptor `path`. Raises `OSError` if missing.

    `follows` says whether to follow a final link, and `changes` whether the call modifies the file.
    """
    if isinstance(path, int):
        if (found := disk.path_of(disk.file(path))) is None:
            raise failure(errno.ENOENT)
        return found
    found = disk.reach(path, dir_fd, follows, changes)
    system.lstat(disk.overlay.locate(found) + _trailing_slash(path))
    return found


def _vacant(disk: VirtualDisk, found: str) -> str:
    """Return the real path at which to create the path `found`. Raises `OSError` if it exists."""
    if disk.overlay.status(found) is not None:
        raise failure(errno.EEXIST)
    return disk.writable(found, is_entry=True)


def _changed(disk: VirtualDisk, path: Any, dir_fd: _Fd, follows: bool) -> tuple[Any, Node]:
    """Prepare a change to the metadata of `path`. Return its real path or descriptor, and inode."""
    if isinstance(path, int) and (file := disk.file(path)).node is not None:
        if (name := disk.path_of(file)) is not None:
            disk.before_change(name)
        disk.drop_snapshot()
        return file.real, file.node
    found = _existing(disk, path, dir_fd, follows, changes=True)
    return disk.writable(found), disk.node_at(found)


def _open(
    disk: VirtualDisk, path: Any, flags: int, mode: int = 0o777, *, dir_fd: _Fd = None
) -> int:
    if not HAS_OVERLAY:
        raise IsReal
    if os.fsdecode(path) == os.devnull:
        return disk.add(OpenFile(system.open(path, flags), flags, os.devnull, None))
    is_exclusive = flags & os.O_CREAT and flags & os.O_EXCL
    follows = not is_exclusive and not flags & os.O_NOFOLLOW
    if flags & os.O_CREAT and _trailing_slash(path) == "/":
        disk.resolve(_entry(path), dir_fd, False)
        raise failure(errno.EISDIR)
    found = disk.reach(path, dir_fd, follows, bool(flags & _CHANGES))
    if not flags & os.O_WRONLY and found in disk.loop.config.notes.log_files and not is_aside():
        raise _lacks_records(found)
    status, slash = disk.overlay.status(found), _trailing_slash(path)
    if status is None:
        if not flags & os.O_CREAT or slash:
            raise failure(errno.ENOENT)
        real = system.open(disk.writable(found, is_entry=True), flags, mode)
        return disk.add(OpenFile(real, flags, found, disk.created(found)))
    if is_exclusive and not slash:
        raise failure(errno.EEXIST)
    if flags & _O_TMPFILE == _O_TMPFILE:
        real = system.open(disk.writable(found), flags, mode)
        return disk.add(OpenFile(real, flags, found, disk.created(f"{found}/", real)))
    if stat.S_IFMT(status.st_mode) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK):
        raise IsReal
    if flags & _CHANGES:
        disk.writable(found)
    node = disk.node_at(found) if disk.overlay.has_copy(found) else None
    if node and flags & os.O_TRUNC and stat.S_ISREG(status.st_mode) and not slash:
        disk.before_write(node, found)
    real = system.open(disk.overlay.locate(found) + slash, flags | os.O_NOFOLLOW, mode)
    return disk.add(OpenFile(real, flags, found, node))


def _stat(disk: VirtualDisk, path: Any, *, dir_fd: _Fd = None, follow_symlinks: bool = True) -> Any:
    if isinstance(path, int):
        file = disk.file(path)
        return disk.virtual_stat(system.fstat(file.real), file.node)
    if _trailing_slash(path):
        return disk.status(_existing(disk, path, dir_fd, follow_symlinks))
    found = disk.reach(path, dir_fd, follow_symlinks)
    notes = disk.loop.config.notes
    if found in notes.log_files and not is_aside():
        asks_kind = any(frame.f_code.co_name in _TESTS_OF_KIND for frame in callers())
        may_read_size = not (asks_kind or _READERS_OF_SIZE.isdisjoint(disk.loop.words))
        is_missing = found in notes.unopened_log_files and disk.overlay.status(found) is None
        if may_read_size or is_missing:
            raise _lacks_records(found)
    return disk.status(found)


def _lacks_records(log_file: str) -> NotEmulated:
    return NotEmulated(
        f"reads {log_file}, which lacks its log records because a check discards them",
        "log to an io.StringIO, or use pytest's caplog",
    )


def _lstat(disk: VirtualDisk, path: Any, *, dir_fd: _Fd = None) -> Any:
    return _stat(disk, os.fspath(path), dir_fd=dir_fd, follow_symlinks=False)


def _access(disk: VirtualDisk, path: Any, mode: int, *, dir_fd: _Fd = None, **kwargs: Any) -> Any:
    try:
        found = _existing(disk, path, dir_fd, kwargs.get("follow_symlinks", True))
    except OSError:
        return False
    real = found if found in disk.overlay.merged else disk.overlay.locate(found)
    return system.access(real, mode, **kwargs)


def _readlink(disk: VirtualDisk, path: Any, *, dir_fd: _Fd = None) -> Any:
    found = _existing(disk, path, dir_fd, False)
    return _same_type_as(path, system.readlink(disk.overlay.locate(found)))


def _listdir(disk: VirtualDisk, path: Any = None) -> list[Any]:
    path = "." if path is None else path
    return [_same_type_as(path, each) for each in disk.names(_existing(disk, path, None, True))]


def _scandir(disk: VirtualDisk, path: Any = None) -> Entries:
    path = "." if path is None else path
    found = _existing(disk, path, None, True)
    entries = []
    for name in disk.names(found):
        inside = f"{found.rstrip('/')}/{name}"
        if (status := disk.overlay.status(inside)) is not None:
            typed = _same_type_as(path, name)
            whole = typed if isinstance(path, int) else os.path.join(path, typed)
            entries.append(Entry(typed, whole, inside, stat.S_IFMT(status.st_mode)))
    return Entries(entries)


def _mkdir(disk: VirtualDisk, path: Any, mode: int = 0o777, *, dir_fd: _Fd = None) -> None:
    found = disk.reach(_entry(path), dir_fd, False, True)
    system.mkdir(_vacant(disk, found), mode)
    disk.created(found)


def _rmdir(disk: VirtualDisk, path: Any, *, dir_fd: _Fd = None) -> None:
    found = _existing(disk, _entry(path), dir_fd, False, True)
    if not stat.S_ISDIR(disk.status(found).st_mode):
        raise failure(errno.ENOTDIR)
    if os.path.basename(os.fsdecode(path)) == ".":
        raise failure(errno.EINVAL)
    if not disk.overlay.owns(found) and disk.overlay.names(found):
        raise failure(errno.ENOTEMPTY)
    system.rmdir(disk.writable(found, is_entry=True))


def _unlink(disk: VirtualDisk, path: Any, *, dir_fd: _Fd = None) -> None:
    found = _existing(disk, os.fspath(path), dir_fd, False, True)
    if stat.S_ISDIR(disk.status(found).st_mode):
        system.unlink(disk.overlay.own(found))  # It fails, with the errno of this system.
    system.unlink(disk.writable(found, is_entry=True))


def _resolve_pair(
    disk: VirtualDisk, src: Any, dst: Any, kwargs: dict[str, Any], follows: bool
) -> tuple[str, str]:
    """Return the absolute paths for `src` and `dst`, the arguments of `rename` or `link`."""
    found: list[str] = []
    for resolve in (
        partial(disk.reach, src, kwargs.get("src_dir_fd"), follows, True),
        partial(disk.resolve, dst, kwargs.get("dst_dir_fd"), False),
    ):
        try:
            found.append(resolve())
        except IsReal:
            found.append("")
    if not all(found):
        raise failure(errno.EXDEV) if any(found) else IsReal
    system.lstat(disk.overlay.locate(found[0]) + _trailing_slash(src))
    return found[0], found[1]


def _rename(disk: VirtualDisk, src: Any, dst: Any, **kwargs: Any) -> None:
    if any(os.path.basename(_entry(each)) in (".", "..") for each in (src, dst)):
        disk.resolve(src, kwargs.get("src_dir_fd"), False)
        disk.resolve(dst, kwargs.get("dst_dir_fd"), False)
        raise failure(errno.EBUSY)
    old, new = _resolve_pair(disk, _entry(src), _entry(dst), kwargs, False)
    real = disk.writable(old, is_entry=True) + _trailing_slash(src)
    system.rename(real, disk.writable(new, is_entry=True) + _trailing_slash(dst))


def _link(disk: VirtualDisk, src: Any, dst: Any, **kwargs: Any) -> None:
    # Without a `dir_fd`, Python before 3.13 calls link(2), which on Linux follows no link.
    has_fd = kwargs.get("src_dir_fd") is not None or kwargs.get("dst_dir_fd") is not None
    follows = kwargs.get("follow_symlinks", has_fd)
    with suppress(IsReal):  # An error of `src` goes before one of `dst`.
        system.lstat(disk.overlay.locate(disk.resolve(src, kwargs.get("src_dir_fd"), follows)))
    old, new = _resolve_pair(disk, src, dst, kwargs, follows)
    real = _vacant(disk, new)
    system.link(disk.writable(old), real + _trailing_slash(dst), follow_symlinks=False)


def _symlink(
    disk: VirtualDisk, src: Any, dst: Any, target_is_directory: bool = False, *, dir_fd: _Fd = None
) -> None:
    found = disk.reach(_entry(dst), dir_fd, False, True)
    system.symlink(src, _vacant(disk, found) + _trailing_slash(dst))
    disk.created(found)


def _truncate(disk: VirtualDisk, path: Any, length: int) -> None:
    if isinstance(path, int):
        disk.file(path)
        disk.switch()
        file = disk.file(path)
        if file.node is not None:
            disk.before_write(file.node, disk.path_of(file))
        system.ftruncate(file.real, length)
        return
    found = _existing(disk, path, None, True, True)
    real = disk.writable(found)
    if stat.S_ISREG(system.lstat(real).st_mode):
        disk.before_write(disk.node_at(found), found)
    system.truncate(real, length)


def _chmod(
    disk: VirtualDisk, path: Any, mode: int, *, dir_fd: _Fd = None, follow_symlinks: bool = True
) -> None:
    real, node = _changed(disk, path, dir_fd, follow_symlinks)
    old_mode = stat.S_IMODE(system.stat(real, follow_symlinks=isinstance(real, int)).st_mode)
    if node.mode is not None:
        node.mode = stat.S_IFMT(node.mode) | stat.S_IMODE(mode)
    elif follow_symlinks:
        system.chmod(real, mode)
    else:
        system.chmod(real, mode, follow_symlinks=False)
    disk.after_chmod(node, old_mode)


def _chown(
    disk: VirtualDisk,
    path: Any,
    uid: int,
    gid: int,
    *,
    dir_fd: _Fd = None,
    follow_symlinks: bool = True,
) -> None:
    real, _ = _changed(disk, path, dir_fd, follow_symlinks)
    system.chown(real, uid, gid, follow_symlinks=isinstance(real, int))


def _utime(disk: VirtualDisk, path: Any, times: Any = None, **kwargs: Any) -> None:
    dir_fd, follows = kwargs.pop("dir_fd", None), kwargs.pop("follow_symlinks", True)
    real, node = _changed(disk, path, dir_fd, follows)
    system.utime(real, times, **kwargs, follow_symlinks=isinstance(real, int))
    now_ns = disk.now_ns()
    given = kwargs.get("ns") or [round(each * 1e9) for each in times or ()] or (now_ns, now_ns)
    node.times = given[0], given[1], now_ns
    disk.drop_snapshot()


def _chdir(disk: VirtualDisk, path: Any) -> None:
    found = _existing(disk, path, None, True)
    if not stat.S_ISDIR(disk.status(found).st_mode):
        raise failure(errno.ENOTDIR)
    disk.cwd = found


def _getcwd(disk: VirtualDisk) -> str:
    if not disk.cwd:
        raise IsReal
    return disk.cwd


def _statvfs(disk: VirtualDisk, path: Any) -> Any:
    found = _existing(disk, path, None, True)
    while not os.path.exists(found):
        found = parent_of(found)
    return system.statvfs(found)


def _listxattr(disk: VirtualDisk, path: Any = None, *, follow_symlinks: bool = True) -> list[str]:
    _stat(disk, "." if path is None else path, follow_symlinks=follow_symlinks)
    return []


def _rejected(name: str) -> Callable[..., None]:
    def reject(disk: VirtualDisk, path: Any, *args: Any, **kwargs: Any) -> None:
        _ = disk.file(path) if isinstance(path, int) else disk.resolve(path, kwargs.get("dir_fd"))
        raise NotEmulated(f"calls os.{name}(), which its virtual disk lacks", "mock that call")

    return reject


class Entry:
    """Emulates `os.DirEntry`."""

    def __init__(self, name: Any, path: Any, absolute: str, kind: int) -> None:
        self.name, self.path, self._absolute, self._kind = name, path, absolute, kind
        self._statuses: dict[bool, os.stat_result] = {}

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return os.DirEntry

    def __fspath__(self) -> Any:
        return self.path

    def __repr__(self) -> str:
        return f"<DirEntry {self.name!r}>"

    def _is(self, kind: int, follows: bool) -> bool:
        if not follows or not self.is_symlink():
            return self._kind == kind
        try:
            return stat.S_IFMT(self.stat().st_mode) == kind
        except FileNotFoundError:
            return False

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return self._is(stat.S_IFDIR, follow_symlinks)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return self._is(stat.S_IFREG, follow_symlinks)

    def is_symlink(self) -> bool:
        return self._kind == stat.S_IFLNK

    def is_junction(self) -> bool:
        return False

    def inode(self) -> int:
        return self.stat(follow_symlinks=False).st_ino

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        follows = follow_symlinks and self.is_symlink()
        if follows not in self._statuses:
            self._statuses[follows] = os.stat(self._absolute, follow_symlinks=follows)
        return self._statuses[follows]


class Entries(Iterator[Entry]):
    """Emulates the iterator of `os.scandir`."""

    def __init__(self, entries: list[Entry]) -> None:
        self._left = entries[::-1]

    def __next__(self) -> Entry:
        if not self._left:
            raise StopIteration
        return self._left.pop()

    def __enter__(self) -> Entries:
        return self

    def close(self, *error: object) -> None:
        self._left = []

    __exit__ = close


# By the name in `os`: the emulation, and the parameters that an `OSError` names.
_ONE, _TWO = ("path",), ("src", "dst")
_LACKING = "mkfifo mknod getxattr setxattr removexattr pathconf chflags lchflags chroot"
PATH_CALLS: dict[str, tuple[Callable[..., Any], tuple[str, ...]]] = {
    **{
        function.__name__[1:]: (function, _ONE)
        for function in (
            *(_open, _stat, _lstat, _access, _readlink, _listdir, _scandir, _mkdir, _rmdir),
            *(_unlink, _truncate, _chmod, _chown, _utime, _chdir, _statvfs, _listxattr),
        )
    },
    **{name: (_rejected(name), _ONE) for name in _LACKING.split()},
    "remove": (_unlink, _ONE),
    "lchmod": (lambda disk, path, mode: _chmod(disk, path, mode, follow_symlinks=False), _ONE),
    "lchown": (lambda disk, *args: _chown(disk, *args, follow_symlinks=False), _ONE),
    "rename": (_rename, _TWO),
    "replace": (_rename, _TWO),
    "link": (_link, _TWO),
    "symlink": (_symlink, _TWO),
    "getcwd": (_getcwd, ()),
    "getcwdb": (lambda disk: os.fsencode(_getcwd(disk)), ()),
    "fstat": (lambda disk, fd: _stat(disk, fd.__index__()), ()),
    "fchmod": (lambda disk, fd, mode: _chmod(disk, fd.__index__(), mode), ()),
    "fchown": (lambda disk, fd, uid, gid: _chown(disk, fd.__index__(), uid, gid), ()),
    "fchdir": (lambda disk, fd: _chdir(disk, fd if isinstance(fd, int) else fd.fileno()), ()),
    "fstatvfs": (_statvfs, ()),
    "ftruncate": (_truncate, ()),
}
