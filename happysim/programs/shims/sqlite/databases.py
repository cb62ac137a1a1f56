"""The SQLite databases of a run, in memory or on its disk, and hashes of their content."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable
from contextlib import closing
from functools import cache, partial
from hashlib import blake2b
from urllib.parse import parse_qsl, quote, unquote, urlsplit

from happysim.programs.shims.files.overlay import NotEmulated, parent_of
from happysim.programs.shims.files.virtual_disk import VirtualDisk, note_writers
from happysim.programs.shims.sqlite.database_file import BESIDE, committed, without_counters
from happysim.sandbox.intercept import sandboxed

# No file can be there, so SQLite raises its own error.
_NOWHERE = f"{os.devnull}/database"


def image(connection: sqlite3.Connection) -> bytes:
    """Return the bytes of the main database of `connection`, as they would be in a file."""
    (pages,) = sqlite3.Cursor(connection).execute("pragma page_count").fetchone()
    return sqlite3.Connection.serialize(connection) if pages else b""


class Database:
    """A SQLite database whose content can be hashed. This base class is a private one in memory.

    One that connections can share has a `place`: its path, or its name in memory.
    """

    descriptors = 0

    def __init__(self, place: str = "") -> None:
        self.place, self._version, self.is_stale = place, "", True
        # Its name in a fingerprint.
        self.name = place

    def opened(self) -> None:
        """Record that SQLite has opened this database."""

    def changed(self, inputs: str) -> None:
        """Record that a statement may have committed. `inputs` hashes it and the data it saw."""
        self.is_stale = True

    def version(self, read: Callable[[], bytes]) -> str:
        """Return a hash of the bytes that `read` returns, cached until the database changes."""
        if self.is_stale:
            try:
                data = without_counters(bytearray(read()))
            except sqlite3.OperationalError:
                # Another connection to a shared cache changes the schema, and has not committed.
                return self._version
            self._version, self.is_stale = blake2b(data, digest_size=16).hexdigest(), False
        return self._version


class SharedDatabase(Database):
    """A database in memory that all connections to the URI `real` share."""

    def __init__(self, place: str, real: str) -> None:
        super().__init__(place)
        self._real = real

    def version(self, read: Callable[[], bytes]) -> str:
        """Return a hash of the database, read through a new connection and not by `read`.

        A read in the caller's open transaction would keep a lock.
        """
        return super().version(partial(sandboxed, None, self._read))

    def _read(self) -> bytes:
        with closing(sqlite3.Connection(self._real, timeout=0, uri=True)) as reader:
            return image(reader)


class FileDatabase(Database):
    """A database at the path `place` of the run's disk."""

    descriptors = len(BESIDE)

    def __init__(self, disk: VirtualDisk, place: str) -> None:
        super().__init__(place)
        self._disk, self.is_stale = disk, False
        self.name = place.removeprefix(disk.declared)

    def opened(self) -> None:
        node = self._node = self._disk.node_at(self.place)
        # Much code connects for each query, and a new snapshot of the whole disk is costly.
        if node.is_database and node.cached:
            real = self._disk.overlay.locate(self.place)
            if committed(real) == node.cached[0]:
                return
        node.is_database = True
        self.changed("")

    def changed(self, inputs: str) -> None:
        self._version, self._node.cached = inputs, None
        self._disk.changed()

    def version(self, read: Callable[[], bytes]) -> str:
        disk, node = self._disk, self._node
        if node.cached is None and not (
            disk.overlay.status(self.place) and disk.node_at(self.place) is node
        ):
            return self._version  # Its file was deleted or moved, so only its history is known.
        return disk.content(self.place, node)[1]


def locate(disk: VirtualDisk, name: str, is_uri: bool) -> tuple[Database, str]:
    """Return the `Database` that a program calls `name`, and the name to give to SQLite for it.

    `is_uri` is the `uri` option of `connect`. Raises `IsReal` if the program may use the real file.
    """
    if not (name.startswith("file:") and (is_uri or _takes_uris())):
        return (Database(), name) if name in ("", ":memory:") else _on_disk(disk, name, False)
    parts = urlsplit(name)
    path, options = unquote(parts.path), dict(parse_qsl(parts.query))
    is_memdb = options.get("vfs") == "memdb"
    if path not in ("", ":memory:") and options.get("mode") != "memory" and not is_memdb:
        database, real = _on_disk(disk, path, options.get("mode") == "ro")
        return database, f"file:{quote(real)}?{parts.query}"
    if not (path.startswith("/") if is_memdb else path and options.get("cache") == "shared"):
        return Database(), name
    with closing(sqlite3.Connection(name, uri=True)) as outside:
        if image(outside):
            raise NotEmulated(
                f"connects to {name}, a shared in-memory database that was filled before it "
                "started",
                "fill it inside the program, or use a file",
            )
    place = f"memory:{path}"
    shared = (each.happysim_database for each in disk.connections if each.is_open_at({place}))
    mode = "" if is_memdb else "&mode=memory"
    real = f"file:/{id(disk)}{quote(path)}?{parts.query}{mode}"
    return next(shared, SharedDatabase(place, real)), real


def _on_disk(disk: VirtualDisk, name: str, only_reads: bool) -> tuple[Database, str]:
    overlay = disk.overlay
    try:
        path = disk.resolve(name)
        if overlay.status(path) is None:
            real = disk.writable(path, is_entry=True)
        elif overlay.owns(parent_of(path)) and not only_reads:
            note_writers()
            return FileDatabase(disk, path), overlay.root + path
        else:
            real = overlay.own(path) if only_reads else disk.writable(path)
    except OSError:
        return Database(), _NOWHERE
    # SQLite rebuilds the index of the log.
    overlay.claim(f"{path}-shm")
    for suffix in BESIDE:
        overlay.own(path + suffix)
    return FileDatabase(disk, path), real


@cache
def _takes_uris() -> bool:
    """Return whether this build of SQLite reads `file:` names as URIs without being asked."""
    with closing(sqlite3.Connection(":memory:")) as plain:
        return bool(plain.execute("select sqlite_compileoption_used('USE_URI')").fetchone()[0])
