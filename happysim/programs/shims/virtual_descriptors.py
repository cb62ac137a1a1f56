"""Rejects a program that hands a virtual descriptor to code that would pass it on to the kernel.

The kernel would answer `EBADF`, and the program would be blamed for what follows. Such code is a
compiled library (see `compiled_code_guard.py`), a call through `ctypes`, or a child process.
"""

from __future__ import annotations

import ctypes
from collections.abc import Callable, Iterable
from typing import Any

from happysim.programs.shims.files.virtual_disk import DESCRIPTORS
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import here

# The functions of the C library, by their number of arguments. `mmap` and `close` are left out,
# because allocators and forked children call them where no Python code can run.
_BY_COUNT = {
    1: "dup fsync fdatasync syncfs fchdir fdopendir",
    2: "fdopen fstat fstat64 fstatfs fstatfs64 flock ftruncate ftruncate64 fchmod listen shutdown",
    3: "read readv write writev lseek lseek64 fcntl fcntl64 ioctl lockf lockf64 __fxstat "
    "__fxstat64 posix_fallocate posix_fallocate64 bind connect accept getsockname getpeername "
    "recvmsg sendmsg",
    4: "pread pread64 pwrite pwrite64 preadv preadv64 pwritev pwritev64 __read_chk fallocate "
    "fallocate64 sendfile sendfile64 sync_file_range recv send accept4 epoll_ctl",
    5: "statx getsockopt setsockopt",
    6: "recvfrom sendto copy_file_range splice",
}
# By name: the number of arguments.
DESCRIPTOR_FUNCTIONS = {name: count for count, names in _BY_COUNT.items() for name in names.split()}
# The positions of the descriptors among the arguments, unless the first is the only one.
_POSITIONS = {
    **dict.fromkeys(("__fxstat", "__fxstat64"), (1,)),
    **dict.fromkeys(("sendfile", "sendfile64"), (0, 1)),
    **dict.fromkeys(("copy_file_range", "splice", "epoll_ctl"), (0, 2)),
    **dict.fromkeys(("mmap", "mmap64"), (4,)),
}
_CHECKED_IN_CTYPES = frozenset({*DESCRIPTOR_FUNCTIONS, *_POSITIONS, "close", "dup2"})
_CTYPES: Any = ctypes


def reject_virtual(receiver: str, files: Iterable[Any]) -> None:
    """Reject the running program if `files`, which it passes to `receiver`, has a virtual one.

    Each is a descriptor, an object with `fileno()`, or anything else, which is ignored.
    """
    sandbox = here.sandbox
    if type(sandbox) is not ProgramSandbox:
        return
    for file in files:
        descriptor = file.fileno() if hasattr(file, "fileno") else file
        if isinstance(descriptor, int) and descriptor >= DESCRIPTORS.start:
            sandbox.loop.reject(
                f"passes a virtual file or socket to {receiver}, which would ask the kernel for it",
                "pass the data instead, as bytes or in an io.BytesIO, or mock that call",
            )


def reject_in_c_call(name: str, library: str, args: tuple[Any, ...]) -> None:
    """Reject the running program if `library` calls libc's `name` on a virtual descriptor."""
    given = [args[at] for at in _POSITIONS.get(name, (0,)) if at < len(args)]
    numbers = [getattr(argument, "value", argument) for argument in given]
    # The upper half of the register of an `int` is undefined.
    descriptors = [ctypes.c_int(number).value for number in numbers if isinstance(number, int)]
    reject_virtual(f"{name}() in {library}", descriptors)


def _call_foreign(function: Any, /, *args: Any, **kwargs: Any) -> Any:
    if (name := getattr(function, "__name__", "")) in _CHECKED_IN_CTYPES:
        reject_in_c_call(name, "ctypes", args)
    return _CTYPES._CFuncPtr.__call__(function, *args, **kwargs)


def guard_ctypes(objects: Iterable[Any]) -> None:
    """Check the calls of the `ctypes` libraries and functions among `objects`, from now on."""
    for found in objects:
        kind: Any = type(found)
        if issubclass(kind, ctypes.CDLL):
            kind = vars(found).get("_FuncPtr", kind)
        # Each library has a class of its own for its functions.
        if kind.__base__ is _CTYPES._CFuncPtr and kind.__name__ == "_FuncPtr":
            kind.__call__ = _call_foreign


def _load_library(
    sandbox: ProgramSandbox, real: Any, library: Any, /, *args: Any, **kwargs: Any
) -> None:
    real(library, *args, **kwargs)
    guard_ctypes([library])


def _set_wakeup_fd(sandbox: ProgramSandbox, real: Any, fd: int, /, **kwargs: Any) -> Any:
    reject_virtual("signal.set_wakeup_fd()", [fd])
    return real(fd, **kwargs)


SHIMS: dict[str, Callable[..., Any]] = {
    "ctypes:CDLL.__init__": _load_library,
    "signal:set_wakeup_fd": _set_wakeup_fd,
}
