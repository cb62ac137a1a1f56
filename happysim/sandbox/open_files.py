"""Guards the real files that were open for writing before a check began.

A write to such an object raises no audit event, so its methods are covered during checks, and after
one that may have left finalizers. They ask `intercept.permit_change`. Finding the objects takes a
scan of the heap, so the process's descriptors first show whether there is such a file at all.
"""

from __future__ import annotations

import gc
import io
import mmap
import re
import sys
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from itertools import compress, repeat
from types import BuiltinMethodType, FrameType, FunctionType, ModuleType
from typing import Any

from happysim.sandbox.cpython import base_in_c, deallocator_of
from happysim.sandbox.descriptors import OUTPUT_PATHS, installed_libraries, path_of, real_files
from happysim.sandbox.intercept import permit_change, sandboxed
from happysim.sandbox.patching import CALLS, PATCHES, Patch

_BINARY = (io.FileIO, io.BufferedWriter, io.BufferedRandom)
_LAYERS = (io.TextIOWrapper, *_BINARY)
# These write without calling anything in Python.
_IN_C = frozenset({"_gdbm.gdbm", "_dbm.dbm", "sqlite3.Blob"})
_NOT_HOLDERS = (*_LAYERS, type, ModuleType, FunctionType, FrameType)
_HOLDER_DEPTH = 6
_NO_DATA = re.compile(r"(-shm|-wal|-journal|lock[^/]*|\.sqlite3?|\.coverage[^/]*)$", re.IGNORECASE)
# The paths of the SQLite databases that were found open.
_DATABASES: set[str] = set()
# From sqlite3.h: the actions PRAGMA, and READ, SELECT, TRANSACTION, FUNCTION, SAVEPOINT, RECURSIVE.
_SQL_PRAGMA, _SQL_READS = 19, (20, 21, 22, 31, 32, 33)


class _OpenFiles:
    def __init__(self) -> None:
        self.descriptors: dict[int, str] = {}
        self._layers: list[weakref.ref[Any]] = []
        self._is_patched = self._is_kept = False
        self._undo: list[Callable[[], object]] = []

    def refresh(self) -> None:
        """Find the files that have been opened since the last call, and guard them too."""
        now, layers = real_files(), [each() for each in self._layers]
        is_same = now.items() <= self.descriptors.items() and all(map(_is_guardable, layers))
        self.descriptors = now
        if not is_same or self.without_objects():  # One may have been opened again, as an object.
            sqlite = sys.modules.get("sqlite3")
            kinds = (*_LAYERS, sqlite.Connection) if sqlite else _LAYERS
            # The collector does not list the objects that `gc.freeze` has moved since.
            objects = layers + (gc.get_objects() if now else [])
            are_found = map(issubclass, map(type, objects), repeat(kinds))
            found = {id(each): each for each in compress(objects, are_found)}.values()
            self._layers = [weakref.ref(each) for each in found if _is_guardable(each)]
            for each in found:
                if not issubclass(type(each), _LAYERS) and not hasattr(each, "happysim_database"):
                    sandboxed(None, _guard_connection, each)
        if self._is_patched:
            self._cover()

    def without_objects(self) -> list[str]:
        """Return the paths of the open files that are neither Python's, nor SQLite's, nor locks."""
        paths = set(self.descriptors.values())
        known = {self.descriptors.get(_descriptor_of(e()) or 0) for e in self._layers}
        known |= {path_of(_descriptor_of(each) or 1) for each in (sys.stdout, sys.stderr)}
        return sorted(
            e for e in paths - known - _DATABASES - OUTPUT_PATHS if e and not _NO_DATA.search(e)
        )

    def keep(self) -> None:
        """Guard the files that checks find between checks too, when finalizers may run."""
        self._is_kept = True

    def _set_patched(self, is_patched: bool) -> None:
        self._is_patched = is_patched
        if is_patched:
            self.refresh()
        elif not self._is_kept:
            while self._undo:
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
    result = sandboxed(None, getattr(type(layer), name), layer, *args)
    # The cover keeps the object alive, so it may be closed late.
    sandboxed(None, layer.flush)
    return result


def _guard_connection(connection: Any) -> None:
    """Make a SQLite `connection` to a file ask before it writes. That cannot be undone."""
    sqlite = sys.modules["sqlite3"]
    with suppress(sqlite.Error):  # It is closed, or another thread's.
        if path := sqlite.Cursor(connection).execute("pragma database_list").fetchone()[2]:
            _DATABASES.add(path)
            sqlite.Connection.set_authorizer(connection, authorize)


def authorize(action: int, name: object, value: object, *details: object) -> int:
    """Return `SQLITE_OK` if the SQL `action` only reads or is permitted. An exception denies it."""
    if action not in _SQL_READS and (action != _SQL_PRAGMA or value is not None):
        permit_change("Connection.execute")
    return 0


def reject_unguarded(roots: Iterable[tuple[str, Any]], user: str, error: type[Exception]) -> None:
    """Raise `error` if one of the named `roots` lets `user` change a real file unnoticed."""
    OPEN_FILES.refresh()
    if not OPEN_FILES.descriptors:
        return
    # A library in C may write to a file of its own later, on another thread, or through a map.
    unowned = OPEN_FILES.without_objects()
    libraries = sandboxed(None, installed_libraries) if unowned else []
    for name, root in roots:
        held = list(_held_by(root))
        what = next(filter(None, map(_unguarded, held)), "")
        code = (deallocator_of(base_in_c(kind)) for kind in set(map(type, held)))
        if not what and libraries and any(at in each for at in code for each in libraries):
            what = f"an object in C that may have opened {unowned[0]}"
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
    if kind is BuiltinMethodType and issubclass(type(value.__self__), _BINARY):
        is_write = value.__name__ == "write" and _is_guardable(value.__self__)
        return f"the bound method `write` of {value.__self__.name}" if is_write else ""
    if issubclass(kind, mmap.mmap):
        with suppress(OSError, ValueError), memoryview(value) as view:  # anonymous, or closed
            if not view.readonly and value.size() and "ACCESS_COPY" not in repr(value):
                return "a memory map"
    name = f"{kind.__module__}.{kind.__name__}"
    return f"a {name}" if name in _IN_C else ""


OPEN_FILES = _OpenFiles()
PATCHES.add(
    OPEN_FILES, Patch(CALLS, lambda: OPEN_FILES._is_patched, OPEN_FILES._set_patched, False, True)
)
