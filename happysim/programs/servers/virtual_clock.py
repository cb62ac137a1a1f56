"""A virtual wall clock for a server: a tiny shared library, which is generated without a compiler.

It replaces `gettimeofday` and `time` through `LD_PRELOAD`. The time is stored in the library's own
file, which is in memory. The loader maps that file, so a write to it moves the clock of the server
and of all its children. Monotonic clocks stay real.

Layout: System V ABI, chapters 4 and 5 (ELF64, little-endian).
"""

from __future__ import annotations

import ctypes
import os
import platform
import struct
import sys
from collections.abc import Callable, Mapping

from happysim.programs.server_engine import ServerError

# Machine code, given the distance in bytes from its start to the data: a `struct timeval`.
Code = Callable[[int], bytes]

_CODE_AT, _FUNCTION_BYTES, _DATA_AT, _DYNAMIC_AT, _FILE_BYTES = 0x400, 0x80, 0xC00, 0xF00, 0x1000
_CLOEXEC = 1
_TIMEVAL = struct.Struct("<qq")
# The largest page size. The writable segment is the same page of the file, mapped again.
_ALIGN = 0x10000
_PT_LOAD, _PT_DYNAMIC, _PT_GNU_STACK, _RX, _RW = 1, 2, 0x6474E551, 5, 6
_DT_HASH, _DT_STRTAB, _DT_SYMTAB, _DT_STRSZ, _DT_SYMENT = 4, 5, 6, 10, 11
_GLOBAL_FUNCTION, _SYMBOL = 0x12, struct.Struct("<IBBHQQ")


def _x86_gettimeofday(data: int) -> bytes:
    # test rdi, rdi; jz done; movups xmm0, [data]; movups [rdi], xmm0; done: xor eax, eax; ret
    return b"\x48\x85\xff\x74\x0a\x0f\x10\x05%b\x0f\x11\x07\x31\xc0\xc3" % _words(data - 12)


def _x86_time(data: int) -> bytes:
    # mov rax, [data]; test rdi, rdi; jz done; mov [rdi], rax; done: ret
    return b"\x48\x8b\x05%b\x48\x85\xff\x74\x03\x48\x89\x07\xc3" % _words(data - 7)


def _arm_gettimeofday(data: int) -> bytes:
    # cbz x0, done; adr x2, data; ldp x3, x4, [x2]; stp x3, x4, [x0]; done: mov w0, 0; ret
    address = 0x10000002 | (data - 4) // 4 << 5
    return _words(0xB4000080, address, 0xA9401043, 0xA9001003, 0x52800000, 0xD65F03C0)


def _arm_time(data: int) -> bytes:
    # ldr x1, data; cbz x0, done; str x1, [x0]; done: mov x0, x1; ret
    return _words(0x58000001 | data // 4 << 5, 0xB4000040, 0xF9000001, 0xAA0103E0, 0xD65F03C0)


def _words(*words: int) -> bytes:
    return struct.pack(f"<{len(words)}I", *words)


# By `platform.machine()`: its number in ELF, and the functions.
MACHINES: dict[str, tuple[int, dict[str, Code]]] = {
    "x86_64": (62, {"gettimeofday": _x86_gettimeofday, "time": _x86_time}),
    "aarch64": (183, {"gettimeofday": _arm_gettimeofday, "time": _arm_time}),
}


def library(machine: int, functions: Mapping[str, Code]) -> bytes:
    """Return the bytes of an ELF shared library that exports `functions`, and imports nothing.

    `machine` is the ELF number of the CPU architecture. Each entry of `functions` makes the machine
    code for one name.
    """
    image = bytearray(_FILE_BYTES)
    names, symbols = b"\0", bytes(_SYMBOL.size)
    for number, (name, code) in enumerate(functions.items()):
        at = _CODE_AT + number * _FUNCTION_BYTES
        body = code(_DATA_AT - at)
        assert len(body) <= _FUNCTION_BYTES
        image[at : at + len(body)] = body
        symbols += _SYMBOL.pack(len(names), _GLOBAL_FUNCTION, 0, 1, at, len(body))
        names += name.encode() + b"\0"
    count = len(functions)
    # One bucket, whose chain runs through all symbols.
    hashes = _words(1, count + 1, count, 0, *range(count))
    segments = [
        (_PT_LOAD, _RX, 0, 0, _DYNAMIC_AT, _ALIGN),
        (_PT_LOAD, _RW, _DYNAMIC_AT, _ALIGN + _DYNAMIC_AT, _FILE_BYTES - _DYNAMIC_AT, _ALIGN),
        (_PT_DYNAMIC, _RW, _DYNAMIC_AT, _ALIGN + _DYNAMIC_AT, 6 * 16, 8),
        (_PT_GNU_STACK, _RW, 0, 0, 0, 16),
    ]
    head = b"\x7fELF\2\1\1".ljust(16, b"\0")
    head += struct.pack("<HHIQQQIHHHHHH", 3, machine, 1, 0, 64, 0, 0, 64, 56, 4, 64, 0, 0)
    for kind, flags, offset, address, size, align in segments:
        head += struct.pack("<IIQQQQQQ", kind, flags, offset, address, address, size, size, align)
    tables = {_DT_SYMTAB: len(head), _DT_HASH: len(head + symbols)}
    tables |= {_DT_STRTAB: len(head + symbols + hashes), _DT_STRSZ: len(names)}
    tables[_DT_SYMENT] = _SYMBOL.size
    head += symbols + hashes + names
    assert len(head) <= _CODE_AT
    dynamic = b"".join(struct.pack("<qQ", *each) for each in tables.items())
    image[: len(head)], image[_DYNAMIC_AT : _DYNAMIC_AT + len(dynamic)] = head, dynamic
    return bytes(image)


def unsupported() -> str:
    """Return why this platform cannot give a server a virtual clock, or "" if it can."""
    if sys.platform == "linux" and platform.machine() in MACHINES:
        return ""
    return (
        "a real server needs a virtual clock, which works on Linux (x86-64 and ARM64) but not on "
        f"{platform.system()} {platform.machine()}; run the check in a Linux container"
    )


def _file_in_memory() -> int:
    """Create a file in memory for the library, and return its descriptor.

    It calls the C library, because portable builds of Python lack `os.memfd_create`.
    """
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(b"happysim-clock", _CLOEXEC)
    if descriptor < 0:
        raise ServerError(f"no virtual clock for a server: {os.strerror(ctypes.get_errno())}")
    return descriptor


def beyond_the_shell(descriptor: int) -> int:
    """Renumber `descriptor` to above 9, because a shell script may redirect any up to that."""
    lower = []
    while descriptor <= 9:
        lower.append(descriptor)
        descriptor = os.dup(descriptor)
    for each in lower:
        os.close(each)
    return descriptor


class VirtualClock:
    """The virtual wall clock of one server: an `LD_PRELOAD` library that holds the time.

    `more` has further functions for the library to replace, by `platform.machine()`.
    """

    def __init__(self, more: Mapping[str, Mapping[str, Code]] | None = None) -> None:
        if why := unsupported():
            raise ServerError(why)
        machine, functions = MACHINES[platform.machine()]
        # Unlike a temporary folder, memory is never mounted `noexec`.
        self.descriptor, self.now = beyond_the_shell(_file_in_memory()), -1
        functions = {**functions, **(more or {}).get(platform.machine(), {})}
        os.pwrite(self.descriptor, library(machine, functions), 0)

    def set(self, now: int) -> None:
        """Set the time, in microseconds since 1970."""
        if now != self.now:
            self.now = now
            os.pwrite(self.descriptor, _TIMEVAL.pack(*divmod(now, 10**6)), _DATA_AT)

    def close(self) -> None:
        os.close(self.descriptor)
