"""The functions of the C library by which compiled code changes a file.

`compiled_code_guard.py` intercepts them during a step, because they bypass the virtual disk.
"""

from __future__ import annotations

import ctypes
import os

from happysim.sandbox.descriptors import is_real_file
from happysim.sandbox.intercept import WRITE_FLAGS

# By name: the number of arguments.
_BY_DESCRIPTOR = {"write": 3, "writev": 3, "pwrite": 4, "pwrite64": 4, "ftruncate": 2}
_BY_DESCRIPTOR |= {"ftruncate64": 2, "pwritev": 4, "pwritev64": 4}
_OPENS = {"open": 3, "open64": 3, "openat": 4, "openat64": 4, "fopen": 2, "fopen64": 2}
_BY_PATH = {"creat": 2, "creat64": 2, "truncate": 2, "truncate64": 2, "mkdir": 2, "mkdirat": 3}
_BY_PATH |= {"unlink": 1, "unlinkat": 3, "remove": 1, "rmdir": 1, "rename": 2, "renameat": 4}
# By name: the number of arguments, and the result if the call fails.
FILE_FUNCTIONS = {
    name: (count, 0 if name.startswith("fopen") else -1)
    for name, count in (_BY_DESCRIPTOR | _OPENS | _BY_PATH).items()
}
# Python's own modules call these libraries. SQLite works on the virtual disk's copies.
_TRUSTED = ("libsqlite3", "libz.", "libbz2", "liblzma", "libffi", "libssl", "libcrypto", "libuuid")


def may_change_files(path: str) -> bool:
    """Return whether the shared library at `path` could change files for a program."""
    is_ours = "/lib-dynload/" in path or "/happysim/kernel/" in path
    return not is_ours and not path.rpartition("/")[2].startswith(_TRUSTED)


def changes_a_file(name: str, args: tuple[int, ...]) -> bool:
    """Return whether the call of the function `name` with `args` would change a real file."""
    if name in _BY_DESCRIPTOR:
        return is_real_file(ctypes.c_int(args[0]).value)
    if name not in _OPENS:
        return name in _BY_PATH
    path, how = args[1:3] if name.startswith("openat") else args[:2]
    if name.startswith("fopen"):
        writes = not set(b"wa+").isdisjoint(ctypes.string_at(how).partition(b",")[0])
    else:
        writes = bool(how & WRITE_FLAGS)
    return writes and bool(path) and ctypes.string_at(path) != os.fsencode(os.devnull)
