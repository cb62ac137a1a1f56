"""Asks Windows about the handle behind a descriptor. Unix answers through `fcntl` and `/dev/fd`."""

from __future__ import annotations

import ctypes
import importlib
import sys
from typing import Any

_MSVCRT: Any = None
_QUERY_OBJECT: Any = None
_FINAL_PATH: Any = None
if sys.platform == "win32":
    _MSVCRT = importlib.import_module("msvcrt")
    # Not from `ctypes.windll`, on whose functions other code may declare argument types.
    _QUERY_OBJECT = ctypes.WinDLL("ntdll").NtQueryObject
    _FINAL_PATH = ctypes.WinDLL("kernel32").GetFinalPathNameByHandleW

_OBJECT_BASIC_INFORMATION = 0
_FILE_WRITE_DATA = 0x2
_FILE_APPEND_DATA = 0x4
# The C library asks for this right only for a file that is deleted when it is closed.
_DELETE = 0x10000
# In characters, with the final zero.
_PATH_MAX = 32768


class _BasicInformation(ctypes.Structure):
    """`PUBLIC_OBJECT_BASIC_INFORMATION` of `winternl.h`."""

    _fields_ = (
        ("attributes", ctypes.c_uint32),
        ("granted_access", ctypes.c_uint32),
        ("rest", ctypes.c_uint32 * 12),
    )


def is_open(descriptor: int) -> bool:
    """Return whether `descriptor` is open. This is fast enough to ask about each possible one."""
    try:
        _MSVCRT.get_osfhandle(descriptor)
    except OSError:
        return False
    return True


def can_write(descriptor: int) -> bool:
    """Return whether `descriptor` is open for writing, to anything but a temporary file.

    Raises `OSError` if it is not open.
    """
    handle = ctypes.c_void_p(_MSVCRT.get_osfhandle(descriptor))
    found = _BasicInformation()
    size = ctypes.sizeof(found)
    if _QUERY_OBJECT(handle, _OBJECT_BASIC_INFORMATION, ctypes.byref(found), size, None):
        return True  # Its rights are unknown, so it must be guarded.
    if found.granted_access & _DELETE:
        return False
    return bool(found.granted_access & (_FILE_WRITE_DATA | _FILE_APPEND_DATA))


def final_path(descriptor: int) -> str:
    """Return the path of the regular file behind `descriptor`, or "" if it has none."""
    handle = ctypes.c_void_p(_MSVCRT.get_osfhandle(descriptor))
    path = ctypes.create_unicode_buffer(_PATH_MAX)
    _FINAL_PATH(handle, path, _PATH_MAX, 0)
    return str(path.value)
