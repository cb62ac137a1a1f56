"""Guards the real files that were open for writing before a check began.

A write to such an object raises no audit event, so its methods are covered during checks, and after
one that may have left finalizers. They ask `intercept.permit_change`. Finding the objects takes a
scan of the heap, so the process's descriptors first show whether there is such a file at all.
`sqlite_guard.py` covers databases.
"""

from __future__ import annotations

import gc
import io
import logging
import mmap
import sys
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache, partial
from itertools import chain, compress, repeat
from types import BuiltinMethodType, FrameType, FunctionType, ModuleType
from typing import Any

from happysim.sandbox.cpython import base_in_c, deallocator_of
from happysim.sandbox.descriptors import (
    OUTPUT_PATHS,
    SHOW_ALL_FILES,
    WRITE_EVENT,
    installed_libraries,
    is_only_a_lock,
    is_sqlite_database,
    path_of,
    real_files,
)
from happysim.sandbox.intercept import BEFORE_CHANGES, LISTENERS, here, permit_change, sandboxed
from happysim.sandbox.patching import CALLS, PATCHES, Patch, Replacement
from happysim.sandbox.sqlite_guard import (
    OLDER_CONNECTIONS,
    SQLITE_GUARD,
    bypassing_method,
    files_of,
    is_real_connection,
)

_BINARY = (io.FileIO, io.BufferedWriter, io.BufferedRandom)
_LAYERS = (io.TextIOWrapper, *_BINARY)
# These write without calling anything in Python.
_IN_C = frozenset({"_gdbm.gdbm", "_dbm.dbm", "sqlite3.Blob"})
# These keep what is written in memory, and their owner's `close` puts it in the file.
_COMPRESSED = frozenset({"gzip.GzipFile", "bz2.BZ2File", "lzma.LZMAFile"})
_NOT_HOLDERS = (*_LAYERS, type, ModuleType, FunctionType, FrameType, logging.Logger)
_HOLDER_DEPTH = 6


class _OpenFiles:
    def __init__(self) -> None:
        self.descriptors: dict[int, str] = {}
        self._layers: list[weakref.ref[Any]] = []
        # The paths of the files that `sqlite3` has had open.
        self._databases: set[str] = set()
        self._is_patched = self._is_kept = False
        self._undo: list[Callable[[], object]] = []
        # The paths for which a scan has found no object. The next audit event of a change, such as
        # opening any file for writing, clears it.
        self._scanned_in_vain: set[str] = set()

    def refresh(self) -> None:
        """Find the files that have been opened since the last call, and guard them too."""
        now, layers = real_files(), [each() for each in self._layers]
        is_same = now.items() <= self.descriptors.items() and all(map(_is_guardable, layers))
        self.descriptors = now
        # A file without an object may have been opened again, as an object.
        if not is_same or self.without_objects() - self._sqlite_files() - self._scanned_in_vain:
            # The collector does not list the objects that `gc.freeze` has moved since.
            objects = layers + (gc.get_objects() if now else [])
            are_found = map(issubclass, map(type, objects), repeat(_LAYERS))
            found = {id(each): each for each in compress(objects, are_found)}.values()
            self._layers = [weakref.ref(each) for each in found if _is_guardable(each)]
            self._note_scan()
        if self._is_patched:
            self._cover()

    def _note_scan(self) -> None:
        """Record the files that still have no object, so that they cause no further scan."""
        self._scanned_in_vain.clear()
        # Before the first patch there is no audit hook.
        if self._is_patched and (paths := self.without_objects() - self._sqlite_files()):
            self._scanned_in_vain |= paths
            if self._scanned_in_vain.clear not in BEFORE_CHANGES:
                BEFORE_CHANGES.append(self._scanned_in_vain.clear)

    def without_objects(self) -> set[str]:
        """Return the paths of the open files that hold data, and have no known, guarded object."""
        known = {self.descriptors.get(_descriptor_of(e()) or 0) for e in self._layers}
        known |= {path_of(_descriptor_of(each) or 1) for each in (sys.stdout, sys.stderr)}
        known |= {"", *self._databases, *OUTPUT_PATHS}
        others = ((number, path) for number, path in self.descriptors.items() if path not in known)
        return {path for number, path in others if not sandboxed(None, is_only_a_lock, number)}

    def find_databases(self) -> None:
        """Ask the connections of `sqlite3` for their files. Other bindings have no guard."""
        if not (sqlite := sys.modules.get("_sqlite3")):
            return
        objects = gc.get_objects()
        are_found = map(issubclass, map(type, objects), repeat(sqlite.Connection))
        for connection in filter(is_real_connection, compress(objects, are_found)):
            files = files_of(connection)
            if files is not None:
                self._databases |= _with_side_files(files)
            else:  # It is another thread's, or closed while a cursor keeps its file open.
                self._databases |= self._sqlite_files()

    def _sqlite_files(self) -> set[str]:
        found = (path for number, path in self.descriptors.items() if is_sqlite_database(number))
        return _with_side_files(found)

    def keep(self) -> None:
        """Guard the files that checks find between checks too, when finalizers may run."""
        self._is_kept = True

    def _set_patched(self, is_patched: bool) -> None:
        self._is_patched = is_patched
        if is_patched:
            SQLITE_GUARD.apply()
            self.refresh()
            return
        if not (self._is_kept and (self._sqlite_files() or not SHOW_ALL_FILES)):
            SQLITE_GUARD.undo()
        while self._undo and not self._is_kept:
            self._undo.pop()()

    def _cover(self) -> None:
        for layer in filter(_is_guardable, (each() for each in self._layers)):
            with suppress(OSError):  # Its owner gets the error with the next write.
                if not isinstance(layer, io.TextIOWrapper):
                    self._cover_methods(layer)
                elif not layer.write_through:  # A `csv` writer holds the method in C.
                    sandboxed(None, partial(layer.reconfigure, write_through=True))
                    self._undo.append(partial(_buffer_again, weakref.ref(layer)))

    def _cover_methods(self, layer: Any) -> None:
        for name in {"write", "truncate"} - vars(layer).keys():
            sandboxed(None, layer.flush)
            vars(layer)[name] = partial(_change, layer, name)
            self._undo.append(partial(_uncover, weakref.ref(layer), name))


def _is_guardable(layer: Any) -> bool:
    """Return whether `layer` is an open file object that can change a real file."""
    if not issubclass(type(layer), _LAYERS):
        return False
    with suppress(OSError, ValueError, AttributeError):
        descriptor = layer.fileno()
        is_known = descriptor in OPEN_FILES.descriptors
        return is_known and descriptor not in map(_descriptor_of, (sys.stdout, sys.stderr))
    return False


def _descriptor_of(stream: Any) -> int | None:
    with suppress(OSError, ValueError, AttributeError):
        return int(stream.fileno())
    return None


def _uncover(reference: Callable[[], Any], name: str) -> None:
    if (layer := reference()) is not None:
        vars(layer).pop(name, None)


def _buffer_again(reference: Callable[[], Any]) -> None:
    with suppress(OSError, ValueError):
        if (layer := reference()) is not None:
            layer.reconfigure(write_through=False)


def _change(layer: Any, name: str, *args: Any) -> Any:
    """Call the method `name` of the file object `layer`, if that is permitted."""
    permit_change(f"file.{name}")
    if path := OPEN_FILES.descriptors.get(_descriptor_of(layer) or 0):
        sys.audit(WRITE_EVENT, path)
    result = sandboxed(None, getattr(type(layer), name), layer, *args)
    # The cover keeps the object alive, so it may be closed late.
    sandboxed(None, layer.flush)
    return result


def _with_side_files(databases: Iterable[str]) -> set[str]:
    """Return the paths of the SQLite `databases`, and of the files that belong to them."""
    return {path + ending for path in databases for ending in ("", "-wal", "-shm", "-journal")}


def _ask_before_deleting(delete: Callable[[Any, Any], None]) -> Callable[[Any, Any], None]:
    """Wrap `__delitem__` of `dbm.dumb`, which changes its index before it touches a file."""

    def checked_delete(database: Any, key: Any) -> None:
        if not hasattr(here.sandbox, "disk"):  # A program's run has its own index.
            permit_change("dbm.__delitem__")
        delete(database, key)

    return checked_delete


def guard_in_memory_databases(finder: object, roots: Iterable[tuple[str, Any]]) -> None:
    """Guard the SQLite databases that the named `roots` hold, for as long as `finder` lives."""
    if sys.modules.get("_sqlite3"):
        held = chain.from_iterable(_held_by(root) for _, root in roots)
        OLDER_CONNECTIONS[finder] = [*filter(is_real_connection, held)]


def reject_unguarded(roots: Iterable[tuple[str, Any]], user: str, error: type[Exception]) -> None:
    """Raise `error` if one of the named `roots` lets `user` change a real file unnoticed."""
    OPEN_FILES.refresh()
    if SHOW_ALL_FILES and not OPEN_FILES.descriptors and "shelve" not in sys.modules:
        return
    # A library in C may write to a file of its own later, on another thread, or through a map.
    libraries = sandboxed(None, installed_libraries) if OPEN_FILES.without_objects() else []
    for name, root in roots:
        held = list(_held_by(root))
        what = next(filter(None, map(_unguarded, held)), "")
        code = (deallocator_of(base_in_c(kind)) for kind in set(map(type, held)))
        if not what and libraries and any(at in each for at in code for each in libraries):
            OPEN_FILES.find_databases()
            if unowned := OPEN_FILES.without_objects():
                what = f"an object in C that may have opened {min(unowned)}"
            else:
                libraries = []
        if what:
            raise error(
                f"{user} could change a real file through {name}, which holds {what} from before "
                "the check. Open the file where it is used, or only for reading. To allow the "
                'change, write World.of(..., allows=["files"])'
            )


def _held_by(root: Any) -> Iterator[Any]:
    """Yield `root`, and the data that it holds a few references away."""
    level = [root]
    for _ in range(_HOLDER_DEPTH):
        yield from level
        holders = {id(each): each for each in level if not issubclass(type(each), _NOT_HOLDERS)}
        level = gc.get_referents(*holders.values())
        level += [each.base for each in holders.values() if type(each).__name__ == "ndarray"]


def _unguarded(value: Any) -> str:
    """Describe `value` if it writes to a real file without a call that is covered, or return ""."""
    kind = type(value)
    if method := bypassing_method(value):
        return method
    if kind is BuiltinMethodType and issubclass(type(value.__self__), _BINARY):
        is_write = value.__name__ == "write" and _is_guardable(value.__self__)
        return f"the bound method `write` of {value.__self__.name}" if is_write else ""
    if issubclass(kind, mmap.mmap):
        with suppress(OSError, ValueError), memoryview(value) as view:  # anonymous, or closed
            if not view.readonly and value.size() and "ACCESS_COPY" not in repr(value):
                return "a memory map"
    name = f"{kind.__module__}.{kind.__name__}"
    if name in _COMPRESSED and not value.closed and value.writable():
        return f"a {name}" if _descriptor_of(value) in OPEN_FILES.descriptors else ""
    if name == "shelve.DbfilenameShelf" and value.writeback:
        return "a shelf with writeback=True"
    return f"a {name}" if name in _IN_C else ""


def _patch_dumb_dbm(level: int) -> None:
    if module := sys.modules.get("dbm.dumb"):
        PATCHES.add(module, _dumb_dbm_patch(module._Database))


@cache
def _dumb_dbm_patch(kind: type) -> Replacement:
    return Replacement(CALLS, kind, "__delitem__", _ask_before_deleting)


OPEN_FILES = _OpenFiles()
PATCHES.finders.append(_patch_dumb_dbm)
# Checked code may be the first to import `sqlite3`.
LISTENERS["sqlite3.connect"] = lambda sandbox, args: SQLITE_GUARD.apply()
PATCHES.add(
    OPEN_FILES, Patch(CALLS, lambda: OPEN_FILES._is_patched, OPEN_FILES._set_patched, False, True)
)
