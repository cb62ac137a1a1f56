"""The functions of `os` and `fcntl` that take a descriptor, on a program's virtual disk."""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from happysim.programs.frames import is_aside
from happysim.programs.shims.files.overlay import (
    HAS_OVERLAY,
    NotEmulated,
    failure,
    system,
)
from happysim.programs.shims.files.virtual_disk import DESCRIPTORS, IsReal, OpenFile, VirtualDisk
from happysim.programs.threads.thread import Wait

# The values of `fcntl`, which Windows lacks. They are the same on Linux, macOS and the BSDs.
_LOCK_SH, _LOCK_EX, _LOCK_NB, _LOCK_UN = 1, 2, 4, 8
_F_GETFD, _F_SETFD, _F_GETFL, _F_SETFL = 1, 2, 3, 4
# This many bytes fit into a pipe on each of these systems.
_PIPE_BYTES = 16 << 10
_SYNC_FLAGS = getattr(os, "RWF_SYNC", 0) | getattr(os, "RWF_DSYNC", 0)


def _plain(name: str, disk: VirtualDisk, fd: Any, *args: Any) -> Any:
    """Call `os.<name>` on the real descriptor behind the virtual `fd`, with no thread switch."""
    return getattr(system, name)(disk.file(fd).real, *args)


def _reject_older(name: str, disk: VirtualDisk, fd: Any) -> None:
    """Reject `os.<name>` on a real descriptor from before the run, because all runs share it."""
    if type(fd) is not int or fd >= DESCRIPTORS.start or fd in disk.real_descriptors:
        return
    if {"files", "processes"}.isdisjoint(disk.loop.config.allows) and not is_aside():
        system.fstat(fd)  # It raises if `fd` is not open.
        raise NotEmulated(
            f"calls os.{name}() on the descriptor {fd}, which was open before it started",
            "open the file inside the program",
        )


def _seek(disk: VirtualDisk, fd: Any, *args: Any) -> Any:
    _reject_older("lseek", disk, fd)
    return _plain("lseek", disk, fd, *args)


def _read(name: str, disk: VirtualDisk, fd: Any, *args: Any) -> Any:
    if name not in ("pread", "preadv"):
        _reject_older(name, disk, fd)
    if disk.file(fd).pipe is not None:
        return _read_pipe(name, disk, fd, *args)
    if disk.loop.threads.all and _may_race(disk, disk.file(fd)):
        disk.switch()
    return _plain(name, disk, fd, *args)


def _may_race(disk: VirtualDisk, file: OpenFile) -> bool:
    """Return whether another thread could affect a read of `file`, so threads may switch first.

    That is not so for a library's files, or for the last read by which `readall` finds the end.
    """
    if file.node is None and not disk.is_data(file.path):
        return False
    return not 0 < system.lseek(file.real, 0, os.SEEK_CUR) == system.fstat(file.real).st_size


def _write(name: str, disk: VirtualDisk, fd: Any, *args: Any) -> Any:
    if disk.file(fd).pipe is not None and name in ("write", "writev"):
        return _write_pipe(disk, fd, b"".join(args if name == "write" else args[0]))
    return _written(disk, fd, lambda real: getattr(system, name)(real, *args))


def _write_with_flags(disk: VirtualDisk, fd: Any, buffers: Any, offset: int, flags: int = 0) -> Any:
    count = _write("pwritev", disk, fd, buffers, offset, flags)
    if flags & _SYNC_FLAGS:
        disk.sync(disk.file(fd).node)
    return count


def _pipe(disk: VirtualDisk, flags: int = 0) -> tuple[int, ...]:
    # Other processes need real descriptors.
    if "processes" in disk.loop.config.allows or is_aside():
        raise IsReal
    if not HAS_OVERLAY:
        raise NotEmulated("calls os.pipe() on Windows", "use a queue or a socket pair")
    unread = bytearray()
    ends = zip(system.pipe(), (os.O_RDONLY, os.O_WRONLY), strict=True)
    made = tuple(disk.add(OpenFile(*each, os.devnull, None, pipe=unread)) for each in ends)
    for each in made:
        _set_blocking(disk, each, not flags & os.O_NONBLOCK)
    return made


def _read_pipe(name: str, disk: VirtualDisk, fd: Any, *args: Any) -> Any:
    disk.switch()
    file = disk.file(fd)
    if not file.flags & (os.O_NONBLOCK | os.O_WRONLY):
        disk.loop.threads.wait(partial(is_readable, disk, file))
    found = _plain(name, disk, fd, *args)
    assert file.pipe is not None
    del file.pipe[: found if isinstance(found, int) else len(found)]
    return found


def is_readable(disk: VirtualDisk, file: OpenFile) -> bool:
    """Return whether a read of `file` would not block. Only that of a pipe can."""
    if file.pipe is None:
        return True
    others = disk.open.values()
    return bool(file.pipe) or not any(e.pipe is file.pipe and e.flags & os.O_WRONLY for e in others)


def _write_pipe(disk: VirtualDisk, fd: Any, data: bytes) -> Any:
    disk.switch()
    file = disk.file(fd)
    assert file.pipe is not None
    if len(file.pipe) + len(data) > _PIPE_BYTES:
        raise NotEmulated("has more than 16 KiB unread in a pipe", "use a queue or a socket pair")
    count = system.write(file.real, data)
    file.pipe += data[:count]
    return count


def _written(disk: VirtualDisk, fd: Any, write: Callable[[int], Any]) -> Any:
    """Call `write` with the real descriptor behind `fd`, and record the change on `disk`."""
    if disk.file(fd).node is not None:
        disk.switch()
    file = disk.file(fd)
    if file.node is not None and file.flags & (os.O_WRONLY | os.O_RDWR):
        disk.before_write(file.node, disk.path_of(file) if disk.declared else None)
    found = write(file.real)
    if file.flags & os.O_DSYNC:
        disk.sync(file.node)
    return found


def _real(disk: VirtualDisk, fd: int) -> int:
    try:
        return disk.file(fd).real
    except IsReal:
        return fd


def _between(disk: VirtualDisk, source: int, target: int, copy: Callable[[int, int], Any]) -> Any:
    """Call `copy` with the real descriptors of `source` and `target`, and record the write."""
    if source in DESCRIPTORS and target < DESCRIPTORS.start:
        raise NotEmulated("copies a file to a real descriptor", "open the target in the program")
    if any(disk.open[each].pipe is not None for each in (source, target) if each in disk.open):
        raise failure(errno.EINVAL)  # As on systems that cannot; callers then read and write.
    return _written(disk, target, lambda real: copy(_real(disk, source), real))


def _sendfile(disk: VirtualDisk, out_fd: int, in_fd: int, offset: Any, count: int) -> Any:
    return _between(disk, in_fd, out_fd, lambda old, new: system.sendfile(new, old, offset, count))


def _copy_file_range(disk: VirtualDisk, src: int, dst: int, *args: Any, **kwargs: Any) -> Any:
    return _between(disk, src, dst, lambda *both: system.copy_file_range(*both, *args, **kwargs))


def _close(disk: VirtualDisk, fd: int) -> None:
    _reject_older("close", disk, fd)
    if disk.file(fd).lock or disk.file(fd).pipe is not None:
        disk.switch()
        disk.file(fd)
    disk.remove(fd)


def _closerange(disk: VirtualDisk, low: int, high: int) -> None:
    if low < DESCRIPTORS.start:
        raise NotEmulated("closes a range of real descriptors", "close each file that it opened")
    for each in [each for each in disk.open if low <= each < high]:
        disk.remove(each)


def _dup2(disk: VirtualDisk, fd: int, fd2: int, inheritable: bool = True) -> int:
    if (fd in DESCRIPTORS) != (fd2 in DESCRIPTORS):
        raise NotEmulated(
            "calls os.dup2() with a real and a virtual descriptor",
            "use contextlib.redirect_stdout() to redirect output",
        )
    file = disk.file(fd)
    if fd != fd2:
        if fd2 in disk.open:
            disk.remove(fd2)
        disk.open[fd2] = file
        _set_inheritable(disk, fd2, inheritable)
    return fd2


def _get_inheritable(disk: VirtualDisk, fd: int) -> bool:
    disk.file(fd)
    return fd in disk.inheritable


def _set_inheritable(disk: VirtualDisk, fd: int, inheritable: bool) -> None:
    disk.file(fd)
    (disk.inheritable.add if inheritable else disk.inheritable.discard)(fd)


def _set_blocking(disk: VirtualDisk, fd: int, blocking: bool) -> None:
    file = disk.file(fd)
    system.set_blocking(file.real, blocking)
    file.flags = file.flags & ~os.O_NONBLOCK | (0 if blocking else os.O_NONBLOCK)


def _isatty(disk: VirtualDisk, fd: int) -> bool:
    if fd < DESCRIPTORS.start:
        raise IsReal
    return False


def _flock(disk: VirtualDisk, fd: Any, operation: int) -> None:
    """Emulate `fcntl.flock`. As on Linux, a held lock is released before another kind is taken."""
    disk.file(fd)
    wanted = operation & ~_LOCK_NB
    if wanted not in (_LOCK_SH, _LOCK_EX, _LOCK_UN):
        raise failure(errno.EINVAL)
    disk.switch()
    file = disk.file(fd)
    if file.lock == wanted:
        return
    file.lock = 0
    if wanted != _LOCK_UN:
        is_free = partial(_is_free, disk, file, wanted)
        if not disk.loop.threads.wait(is_free, 0 if operation & _LOCK_NB else None, Wait.LOCK):
            raise failure(errno.EWOULDBLOCK)
        file.lock = wanted


def _is_free(disk: VirtualDisk, file: OpenFile, wanted: int) -> bool:
    return not any(
        each.lock and _LOCK_EX in (each.lock, wanted)
        for each in disk.open.values()
        if each is not file and (each.node or each.path) == (file.node or file.path)
    )


def _lockf(disk: VirtualDisk, fd: Any, cmd: int, *region: Any) -> None:
    """Emulate `fcntl.lockf`. It never waits, because POSIX locks belong to the whole process."""
    access = disk.file(fd).flags & (os.O_WRONLY | os.O_RDWR)
    if cmd == _LOCK_UN:
        return
    if not cmd & (_LOCK_SH | _LOCK_EX):
        raise ValueError("unrecognized lockf argument")
    if access == (os.O_WRONLY if cmd & _LOCK_SH else os.O_RDONLY):
        raise failure(errno.EBADF)


def _os_lockf(disk: VirtualDisk, fd: int, command: int, length: int) -> None:
    _lockf(disk, fd, _LOCK_EX if command in (os.F_LOCK, os.F_TLOCK) else _LOCK_UN)


def _fcntl(disk: VirtualDisk, fd: Any, cmd: int, arg: Any = 0) -> Any:
    file, fcntl = disk.file(fd), sys.modules["fcntl"]
    number = fd if isinstance(fd, int) else fd.fileno()
    if cmd == _F_GETFD:
        return int(not _get_inheritable(disk, number))
    if cmd == _F_SETFD:
        _set_inheritable(disk, number, not arg & 1)
    elif cmd == _F_GETFL:
        return fcntl.fcntl(file.real, cmd) & ~os.O_NOFOLLOW | file.flags & os.O_NOFOLLOW
    elif cmd == _F_SETFL:
        fcntl.fcntl(file.real, cmd, arg)
        changed = os.O_APPEND | os.O_NONBLOCK
        file.flags = file.flags & ~changed | arg & changed
    elif cmd == getattr(fcntl, "F_FULLFSYNC", None):
        disk.sync(file.node)
    else:
        raise NotEmulated(f"calls fcntl.fcntl() with command {cmd}", "lock with fcntl.flock()")
    return 0


def _ioctl(disk: VirtualDisk, fd: Any, request: int, *args: Any) -> None:
    disk.file(fd)
    # `pathlib` tries to clone a file before it copies it.
    if request == getattr(sys.modules["fcntl"], "FICLONE", None):
        raise failure(errno.EOPNOTSUPP)
    raise NotEmulated("calls fcntl.ioctl() on a file", "mock that call")


def _rejected(name: str, disk: VirtualDisk, *args: Any) -> None:
    if not any(isinstance(each, int) and each >= DESCRIPTORS.start for each in args[:2]):
        raise IsReal
    raise NotEmulated(f"calls os.{name}() on a virtual descriptor", "mock that call")


_PLAIN = "posix_fadvise get_blocking fpathconf get_terminal_size device_encoding ttyname"
OS_CALLS: dict[str, Callable[..., Any]] = {
    **{name: partial(_plain, name) for name in _PLAIN.split()},
    **{name: partial(_read, name) for name in ("read", "readinto", "readv", "pread", "preadv")},
    **{name: partial(_write, name) for name in ("write", "writev", "pwrite", "posix_fallocate")},
    "pwritev": _write_with_flags,
    "lseek": _seek,
    "sync": VirtualDisk.sync_all,
    **dict.fromkeys(("fsync", "fdatasync"), lambda disk, fd: disk.sync(disk.file(fd).node)),
    "splice": partial(_rejected, "splice"),
    "sendfile": _sendfile,
    "copy_file_range": _copy_file_range,
    "pipe": _pipe,
    "pipe2": _pipe,
    "close": _close,
    "closerange": _closerange,
    "dup": lambda disk, fd: disk.add(disk.file(fd)),
    "dup2": _dup2,
    "get_inheritable": _get_inheritable,
    "set_inheritable": _set_inheritable,
    "set_blocking": _set_blocking,
    "isatty": _isatty,
    "lockf": _os_lockf,
}
FCNTL_CALLS: dict[str, Callable[..., Any]] = {
    "flock": _flock,
    "lockf": _lockf,
    "fcntl": _fcntl,
    "ioctl": _ioctl,
}
