"""Finds where loaded shared libraries keep the addresses of the C functions that they import.

These slots make up the global offset table of an ELF object. Writing to one redirects that
library's calls, as `LD_PRELOAD` would have. This works on 64-bit Linux; elsewhere none is found.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import struct
import sys
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

IS_SUPPORTED = sys.platform == "linux" and sys.maxsize > 2**32
# From elf.h.
_PT_DYNAMIC = 2
_DT_PLTRELSZ, _DT_STRTAB, _DT_SYMTAB, _DT_RELA, _DT_RELASZ, _DT_JMPREL = 2, 5, 6, 7, 8, 23
_DT_STRSZ, _DT_RELACOUNT = 10, 0x6FFFFFF9
_HEADER, _RELOCATION, _SYMBOL = map(struct.Struct, ("IIQQQQQQ", "QQq", "IBBHQQ"))
# GLOB_DAT and JUMP_SLOT, by machine.
_IMPORT_KINDS = {"x86_64": (6, 7), "aarch64": (1025, 1026)}


class Library(NamedTuple):
    """A loaded shared library. `dynamic` is the address of its ELF dynamic section."""

    path: str
    base: int
    dynamic: int


class _Info(ctypes.Structure):
    _fields_ = (
        ("base", ctypes.c_size_t),
        ("path", ctypes.c_char_p),
        ("headers", ctypes.c_size_t),
        ("count", ctypes.c_uint16),
    )


_Visit = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.POINTER(_Info), ctypes.c_size_t, ctypes.c_void_p)
# It keeps the GIL, because the loader's lock is held during the callbacks.
_LIBC: Any = ctypes.PyDLL(None) if IS_SUPPORTED else None


def loaded_libraries() -> list[Library]:
    """Return the shared libraries of this process."""
    found = []

    def visit(pointer: Any, size: int, data: object) -> int:
        info = pointer.contents
        headers = _HEADER.iter_unpack(ctypes.string_at(info.headers, info.count * _HEADER.size))
        for kind, _, _, address, *_ in headers:
            if kind == _PT_DYNAMIC and b"/" in (info.path or b""):
                found.append(Library(os.fsdecode(info.path), info.base, info.base + address))
        return 0

    if IS_SUPPORTED and os.uname().machine in _IMPORT_KINDS:
        _LIBC.dl_iterate_phdr(_Visit(visit), None)
    return found


def imports_of(library: Library, names: Collection[str]) -> list[tuple[str, int]]:
    """Return each of `names` that `library` imports, with the address of its slot."""
    tags = dict(_dynamic_entries(library.dynamic))

    def address(tag: int) -> int:
        # glibc relocates these entries, and musl does not.
        return tags[tag] if tags[tag] >= library.base else tags[tag] + library.base

    strings = ctypes.string_at(address(_DT_STRTAB), tags[_DT_STRSZ])
    if not any(f"{name}\0".encode() in strings for name in names):
        return []
    found, kinds, symbols = [], _IMPORT_KINDS[os.uname().machine], address(_DT_SYMTAB)
    relative = tags.get(_DT_RELACOUNT, 0) * _RELOCATION.size
    for table, size, skipped in (_DT_JMPREL, _DT_PLTRELSZ, 0), (_DT_RELA, _DT_RELASZ, relative):
        if table not in tags:
            continue
        entries = ctypes.string_at(address(table) + skipped, tags[size] - skipped)
        for offset, info, _ in _RELOCATION.iter_unpack(entries):
            if info & 0xFFFFFFFF in kinds:
                symbol = ctypes.string_at(symbols + (info >> 32) * _SYMBOL.size, _SYMBOL.size)
                start, _, _, section, _, _ = _SYMBOL.unpack(symbol)
                name = "" if section else strings[start : strings.index(0, start)].decode("latin-1")
                if name in names:
                    found.append((name, library.base + offset))
    return found


def _dynamic_entries(address: int) -> Iterator[tuple[int, int]]:
    while (entry := struct.unpack("qQ", ctypes.string_at(address, 16)))[0]:
        yield entry
        address += 16


def writable_slot(library: Library, address: int) -> ctypes.c_size_t:
    """Make the global offset table entry at `address` writable, and return it.

    This also keeps `library` from being unloaded.
    """
    ctypes.CDLL(library.path, os.RTLD_NOLOAD)
    page = ctypes.c_size_t(address - address % mmap.PAGESIZE)
    if _LIBC.mprotect(page, ctypes.c_size_t(mmap.PAGESIZE), mmap.PROT_READ | mmap.PROT_WRITE):
        raise OSError(f"cannot intercept the network calls of {library.path}: mprotect failed")
    return ctypes.c_size_t.from_address(address)
