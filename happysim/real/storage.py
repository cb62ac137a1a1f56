"""Stores the durable fields of one node in a SQLite database, with atomic writes.

A write adds one row of edits (`database_rows.py`), and then notes its number in a second file
(`commit_file.py`). A crash can leave the database ahead of that file, but never behind it. So a
database that is behind has lost acknowledged writes.

All rows are replaced by one at each start, which also converts older formats and changed classes,
and whenever the edits have become larger than the fields. Each such rewrite is one transaction.
"""

from __future__ import annotations

import errno
import json
import sqlite3
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from happysim.content.freeze import Frozen, thaw
from happysim.errors import DiskFull
from happysim.real.change_tracker import Edit
from happysim.real.commit_file import (
    MIGRATING,
    NEW,
    Commit,
    create_commit,
    make_folder,
    read_commit,
    write_commit,
)
from happysim.real.database_rows import DamageError, Stored, chained, read_format_1, read_format_2
from happysim.real.encoding import Encoding
from happysim.real.errors import SpawnError
from happysim.real.schema_migration import Layouts, by_current_name, check_new_renames

_FORMAT = 2
# A reserved key of the stored layouts, for all `renamed` entries that were ever applied.
_RENAMED = "renamed"
# Another reserved key, for the name of the node and of its class.
_NODE = "node"
_SLACK_BYTES = 1 << 18
# SQLITE_ERROR is how a query fails if the schema is damaged.
_DAMAGE_CODES = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_ERROR)
_NO_ROOM = (errno.ENOSPC, errno.EFBIG, getattr(errno, "EDQUOT", errno.ENOSPC))


class _BadFileError(DamageError):
    """A `DamageError` whose message already names the damaged file."""


class Storage:
    """The database and commit file that hold the durable fields of one node.

    Call `read`, then `rewrite`, and from then on `write`. Raises `SpawnError` if the files are in
    use, damaged or inaccessible.
    """

    def __init__(self, path: Path, encoding: Encoding) -> None:
        self.path, self._encoding = path, encoding
        self._commit_path = path.with_suffix(".commit")
        self._last = MIGRATING
        # The classes whose layouts the rows have, and the bytes of edits until the next rewrite.
        self._layouts: Layouts = {}
        self._room = 0
        self._renames: list[str] = []
        self._node: Layouts = {}
        with self._translating_errors():
            make_folder(path.absolute().parent)
            self._check_files()
            self._file = sqlite3.connect(path, timeout=0, isolation_level=None)
        try:
            with self._translating_errors():
                self._stored = self._load()
        except BaseException:
            self.close()
            raise

    def _check_files(self) -> None:
        """Raise if the database is missing or empty although the node has written before.

        This must run before SQLite creates a new database and deletes the old write-ahead log.
        """
        log = self.path.with_name(f"{self.path.name}-wal")
        if self.path.exists() and self.path.stat().st_size:
            return
        if self._commit_path.exists():
            if read_commit(self._commit_path) == NEW:
                return
        elif not self.path.exists() and not log.exists():
            create_commit(self._commit_path, NEW)
            return
        raise _BadFileError(
            f"{self.path} is {'damaged: it is empty' if self.path.exists() else 'missing'}"
        )

    def _load(self) -> Stored:
        run = self._file.execute
        self._file.text_factory = bytes
        run("PRAGMA locking_mode=EXCLUSIVE")
        version = run("PRAGMA user_version").fetchone()[0]
        if run("PRAGMA quick_check(1)").fetchone()[0] != b"ok":
            raise DamageError("SQLite's integrity check fails")
        if version > _FORMAT:
            raise SpawnError(
                f"{self.path} has format {version}, and this version of happysim reads formats up "
                f"to {_FORMAT}; upgrade happysim, or restore the file if no later one wrote it"
            )
        has_commit = self._commit_path.exists()
        commit = read_commit(self._commit_path) if has_commit else None
        if commit is None and (has_commit or version == _FORMAT):
            how = "is damaged: it fails its checksum" if has_commit else "is missing"
            raise _BadFileError(f"{self._commit_path} {how}")
        stored = Stored({}, {}, [])
        if version == _FORMAT and commit is not None:
            stored = read_format_2(self._file)
            _check_commits(stored.commits, commit)
            self._last = stored.commits[-1]
        elif version == 1 and commit in (None, MIGRATING):
            stored = read_format_1(self._file)
        elif commit != NEW or version:
            raise DamageError("the database has lost its acknowledged writes")
        for each in ("journal_mode=WAL", "synchronous=FULL", "fullfsync=ON"):
            run(f"PRAGMA {each}")
        return stored

    def claim(self, name: str, kind: type) -> None:
        """Raise `SpawnError` unless the files belong to the node `name` of class `kind`.

        Older files, which do not record their owner, are accepted.
        """
        self._node = {_NODE: (name, kind.__name__)}
        old_name, old_kind = self._stored.layouts.get(_NODE, self._node[_NODE])
        renamed, bases = self._encoding.renamed, [each.__name__ for each in kind.__mro__]
        if name not in (old_name, renamed.get(f"node:{old_name}")):
            raise SpawnError(
                f"{self.path} belongs to the node {old_name}, not to {name}. Restore the files of "
                f"{name}. Only if the node was renamed and {old_name} never runs again, pass "
                f'spawn(..., renamed={{"node:{old_name}": "{name}"}})'
            )
        if old_kind not in bases and renamed.get(f"class:{old_kind}") not in bases:
            raise SpawnError(
                f"{self.path} belongs to a node of class {old_kind}, but {name} has the class "
                f"{kind.__name__}. Use another folder. Only if the class was renamed or replaced, "
                f'pass spawn(..., renamed={{"class:{old_kind}": "{kind.__name__}"}})'
            )

    def read(self, owner: str, names: Collection[str]) -> dict[str, Frozen]:
        """Return the stored values of the durable fields `names` of the node class `owner`."""
        (fields, layouts, _), self._stored = self._stored, Stored({}, {}, [])
        is_anonymous = layouts.pop(_NODE, None) is None
        try:
            self._note_renames(owner, fields, names, layouts)
            fields = by_current_name(owner, fields, names, self._encoding.renamed)
            found = {name: self._encoding.read(data, layouts) for name, data in fields.items()}
            for value in found.values():
                thaw(value)
        except Exception as error:
            why = error if isinstance(error, ValueError) else repr(error)
            caution = (
                ". First make sure that no other node class wrote this file" if is_anonymous else ""
            )
            raise SpawnError(
                f"{self.path} is intact, but does not fit the classes of this program: {why}"
                f"{caution}"
            ) from error
        return found

    def _note_renames(
        self, owner: str, stored: Collection[str], names: Collection[str], layouts: Layouts
    ) -> None:
        given, done = self._encoding.renamed, layouts.pop(_RENAMED, ())
        new = {old: to for old, to in given.items() if f"{old} {to}" not in done}
        self._renames = [*done, *(f"{old} {to}" for old, to in new.items())]
        check_new_renames(owner, stored, names, new)
        for name, layout in layouts.items():
            if new and (fields := self._encoding.fields_of(name)) is not None:
                check_new_renames(name.replace(":", ".").split(".")[-1], layout, fields, new)

    def rewrite(self, fields: dict[str, Frozen]) -> None:
        """Replace all rows by one that holds `fields`. Raises as `write` does."""
        layouts: Layouts = {_RENAMED: self._renames} if self._renames else {}
        layouts |= self._node
        edits = [Edit((name,), None, None, (value,)) for name, value in fields.items()]
        data = self._encoded(edits, layouts)
        with self._translating_errors():
            if self._last == MIGRATING and not self._commit_path.exists():
                create_commit(self._commit_path, MIGRATING)
        self._commit(
            chained(self._last.number + 1, data, 0),
            data,
            "DROP TABLE IF EXISTS edits",
            "CREATE TABLE IF NOT EXISTS writes (number INTEGER PRIMARY KEY, data, checksum)",
            "DELETE FROM writes",
            f"PRAGMA user_version={_FORMAT}",
        )
        self._layouts, self._room = layouts, len(data) + _SLACK_BYTES

    def write(self, edits: Sequence[Edit], whole: Callable[[], dict[str, Frozen]]) -> None:
        """Store `edits` durably. If compaction is due, store all fields from `whole()` instead.

        Raises `DiskFull` if nothing was written for lack of space, and otherwise `SpawnError`.
        """
        if self._room <= 0:
            self.rewrite(whole())
        else:
            self.append(edits)

    def append(self, edits: Sequence[Edit]) -> None:
        """Store `edits` durably as a new row, without compaction. Raises as `write` does."""
        layouts: Layouts = {}
        data = self._encoded(edits, layouts, self._layouts)
        self._commit(chained(self._last.number + 1, data, self._last.checksum), data)
        self._layouts.update(layouts)
        self._room -= len(data)

    def _encoded(self, edits: Sequence[Edit], used: Layouts, known: Collection[str] = ()) -> bytes:
        written = self._encoding.written
        rows = [[*edit[:3], [written(part, used) for part in edit.parts]] for edit in edits]
        layouts = {name: layout for name, layout in used.items() if name not in known}
        return json.dumps([layouts, rows], separators=(",", ":")).encode()

    def _commit(self, commit: Commit, data: bytes, *statements: str) -> None:
        run = self._file.execute
        with self._translating_errors(), self._file:
            run("BEGIN")
            for each in statements:
                run(each)
            run("INSERT INTO writes VALUES (?, ?, ?)", (commit.number, data, commit.checksum))
        # The row is there even if the rest fails, so its edits must not be added a second time.
        self._last, room, self._room = commit, self._room, 0
        try:
            write_commit(self._commit_path, commit)
        except OSError as error:
            raise SpawnError(
                f"{self._commit_path} cannot be written: {error}; the last write was not "
                "acknowledged, and the node has stopped"
            ) from None
        self._room = room

    @contextmanager
    def _translating_errors(self) -> Iterator[None]:
        """Convert SQLite and OS errors in the block to `SpawnError` or `DiskFull`."""
        try:
            yield
        except (DamageError, OSError, sqlite3.Error, UnicodeDecodeError) as error:
            raise self._error(error) from None

    def _error(self, error: Exception) -> Exception:
        code = getattr(error, "sqlite_errorcode", 0) & 0xFF
        if code == sqlite3.SQLITE_BUSY:
            return SpawnError(f"{self.path} is in use: this node is already running")
        # Python raises the second if SQLite's message quotes a damaged schema.
        if isinstance(error, DamageError | UnicodeDecodeError) or code in _DAMAGE_CODES:
            what = error if type(error) is _BadFileError else f"{self.path} is damaged: {error}"
            return SpawnError(
                f"{what}. The node does not run, because it may have lost "
                f"writes that it acknowledged. Restore {self.path.name}, {self.path.name}-wal and "
                f"{self._commit_path.name} from one copy. Removing all three starts the node "
                "empty, which is unsafe for a member of a consensus group: replace that instead"
            )
        if code == sqlite3.SQLITE_FULL or getattr(error, "errno", None) in _NO_ROOM:
            return DiskFull(
                f"{self.path}: the disk is full. No acknowledged write is lost; free some space"
            )
        return SpawnError(
            f"{self.path} cannot be accessed: {error}. Check the folder's permissions, the free "
            "space and any quota, and start the node again"
        )

    def close(self) -> None:
        self._file.close()


def _check_commits(found: list[Commit], acknowledged: Commit) -> None:
    last = found[-1].number if found else 0
    if not found or last < acknowledged.number:
        raise DamageError(f"it ends at write {last}, but {acknowledged.number} were acknowledged")
    if found[0].number <= acknowledged.number and acknowledged not in found:
        raise DamageError(f"its write {acknowledged.number} is not the one that was acknowledged")
