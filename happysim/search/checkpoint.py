"""Checkpoints: an exhaustive search that was interrupted goes on, perhaps in another process.

A search goes on where the code of today finds what was found, whatever the text of that code:

- Every local step that was computed is computed again, and must do what it did.
- What was judged is not judged again while each module reads as it did. Otherwise the properties
  and the bound `within` are asked again all that they were asked, and must say the same.

What comes later cannot differ from what was found, for nothing was. Only how happysim puts worlds
together from local steps (the rules of networks, budgets and quiescence) is taken for granted:
whoever changes that raises the version in the first line, and has older versions refused.

Version 1 does not say what properties were asked, so there the user's modules must read as they
did. Those of happysim may have changed.

A checkpoint is one file: a line that says its version, a head in JSON, what the kernel writes (see
`kernel/native/src/checkpoint.rs`), and a checksum over all of it. It holds numbers and texts, and
nothing that is run when it is read. It is data from a stranger all the same, so each part is
checked before it is used.
"""

from __future__ import annotations

import json
import os
import sys
import zlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import blake2b
from pathlib import Path
from typing import Any, BinaryIO

from happysim.errors import CheckpointError
from happysim.search import judgements
from happysim.search.judge import PropertyJudge
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.worlds.journal import digest_of, ledgers_as_data, ledgers_from_data, redo
from happysim.worlds.tables import Tables
from happysim.worlds.world import World

_KIND = b"happysim checkpoint "
# Written is the last of them; each is as long as the others.
FIRST_LINES = (_KIND + b"1\n", _KIND + b"2\n")
_FIRST_BYTES = len(FIRST_LINES[0])
_LENGTH_BYTES, _CHECKSUM_BYTES, _BLOCK_BYTES = 8, 4, 1 << 20


@dataclass(frozen=True)
class SearchIdentity:
    """What a checkpoint is of: it goes on with this search, and with no other."""

    scenario: Scenario
    properties: Sequence[Property]
    within: Callable[[World], bool] | None
    max_depth: int | None
    memory: str
    history: bool

    def as_data(self) -> dict[str, Any]:
        """What must be the same, in words."""
        worlds = self.scenario.worlds
        return {
            "scenario": f"{self.scenario.name}, {self.scenario}",
            "first worlds": {name: world.digest() for name, world in worlds.items()},
            "network": next(iter(worlds.values())).tables.network.kind,
            "properties": [f"{prop.sort.value} {prop.name}" for prop in self.properties],
            "within": self.within and getattr(self.within, "__qualname__", "within"),
            "max_depth": self.max_depth,
            "memory": self.memory,
            "history": self.history,
        }


def digests_of_modules(known: Mapping[str, str]) -> dict[str, str]:
    """A digest of the file of each module that is loaded, but for those of Python itself.

    A file that is `known` is not read again: it may have changed since it was loaded.
    """
    found = dict(known)
    for name, module in list(sys.modules.items()):
        path = getattr(module, "__file__", None)
        if name in found or not path or name.partition(".")[0] in sys.stdlib_module_names:
            continue
        try:
            found[name] = _digest_of_file(path, getattr(module, "__spec__", None))
        except OSError:
            continue  # It lies in an archive, say. No checkpoint has it, so all is judged again.
    return found


# By path: the import that loaded a file, what the system said of the file, and its digest.
_digests_of_files: dict[str, tuple[object, tuple[int, ...], str]] = {}


def _digest_of_file(path: str, spec: object) -> str:
    """The digest of a module's file, which is read again where it was written or imported again."""
    status = os.stat(path)  # noqa: PTH116 - a `Path` takes longer than the call
    stamp = status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
    known = _digests_of_files.get(path)
    if known is None or spec is None or known[0] is not spec or known[1] != stamp:
        digest = blake2b(Path(path).read_bytes(), digest_size=16).hexdigest()
        known = _digests_of_files[path] = spec, stamp, digest
    return known[2]


@dataclass
class Checkpointer:
    """What a kernel asks when it writes a checkpoint; see `contract.Checkpointer`."""

    path: str
    every: float
    search: SearchIdentity
    judge: PropertyJudge
    tables: Tables
    # Why the last one could not be written; empty where it was.
    trouble: str = ""
    modules: dict[str, str] = field(default_factory=lambda: digests_of_modules({}))
    _digests: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._identity = self.search.as_data()

    def head(self, worlds: int) -> bytes:
        """All that is known on this side, for a search that has met so many worlds."""
        journal = self.tables.journal
        for entry in journal[len(self._digests) :]:
            self._digests.append(digest_of(self.tables, entry))
        # A property may have loaded a module.
        self.modules = digests_of_modules(self.modules)
        head = {
            "search": self._identity,
            "modules": self.modules,
            "journal": journal,
            "digests": self._digests,
            "ledgers": ledgers_as_data(self.tables),
            "findings": self.judge.as_data(worlds),
            "judged": judgements.as_data(self.tables, self.judge.journaled),
            "uses_up": self.tables.uses_up,
            "quiescent": self.judge.quiescent_worlds,
            "waiting": self.judge.waiting_worlds,
        }
        return json.dumps(head).encode()

    def written(self, trouble: str) -> None:
        """One was written, or could not be."""
        self.trouble = trouble


@dataclass(frozen=True)
class Checkpoint:
    """A checkpoint that was read: its head, and where the kernel's part begins."""

    path: str
    head: dict[str, Any]
    start: int

    @property
    def history(self) -> bool:
        """Whether the clients' history was part of a world."""
        return bool(self.head["search"].get("history"))

    @property
    def uses_up(self) -> bool:
        """Whether messages that are ignored were used up; version 1 left them in flight."""
        return bool(self.head.get("uses_up"))

    def restore(self, to: Checkpointer) -> None:
        """Make the tables and the judge of a search what they were.

        Raises `CheckpointError` where the checkpoint is of another search, or where the code does
        something else by now.
        """
        try:
            self._compare(to)
            self._restore(to)
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            raise CheckpointError(f"{self.path}: its head does not fit together: {error}") from None
        except CheckpointError as error:
            raise CheckpointError(f"{self.path}: {error}") from None

    def _compare(self, to: Checkpointer) -> None:
        """Raise `CheckpointError` for the first thing in which the two searches differ."""
        theirs, ours = dict(self.head["search"]), to.search.as_data()
        if "files" in theirs:
            _compare_files(theirs.pop("files"), to.modules)
            del ours["network"]
        if theirs.keys() != ours.keys():
            raise CheckpointError("its head does not say what it is of")
        for what, value in ours.items():
            # As text, since the order of the first worlds counts too.
            if json.dumps(theirs[what]) != json.dumps(value):
                raise CheckpointError(
                    f"this is of another search; {what}: {_short(theirs[what])}, "
                    f"and here {_short(value)}"
                )

    def _restore(self, to: Checkpointer) -> None:
        head, tables, judge = self.head, to.tables, to.judge
        entries = [(int(a), int(b), int(c), int(d)) for a, b, c, d in head["journal"]]
        redo(tables, entries, head["digests"])
        ledgers_from_data(tables, head["ledgers"])
        judge.from_data(head["findings"])
        judge.quiescent_worlds = int(head["quiescent"])
        judge.waiting_worlds = int(head.get("waiting", 0))
        if "judged" in head:
            changed = not head["modules"].items() <= to.modules.items()
            judgements.restore(tables, judge.journaled, head["judged"], ask_again=changed)


def _compare_files(theirs: dict[str, str], ours: dict[str, str]) -> None:
    """For version 1: raise `CheckpointError` where a module of the user's has changed.

    There, what happysim makes for a property, as `linearizable` does, stands under the name of the
    user's module, with the digest of happysim's.
    """
    own = {digest for name, digest in theirs.items() if name.partition(".")[0] == "happysim"}
    for name, digest in theirs.items():
        if digest not in own and digest != ours.get(name):
            raise CheckpointError(
                f"{name} has changed since the checkpoint was written; begin anew"
            )


def _short(value: Any) -> str:
    text = str(value)
    return text if len(text) < 100 else f"{text[:97]}..."


def check_writable(path: str) -> None:
    """Raise `CheckpointError` where no checkpoint can be written; leave what is there as it is.

    A search asks before it begins: the first one may be written after hours.
    """
    why, place = "", Path(path)
    try:
        place = place.resolve()
        # The kernel writes this file, and gives it the other name when it is whole.
        part = place.with_name(f"{place.name}.part")
        if place.exists() and not place.is_file():
            why = "a folder has that name" if place.is_dir() else "that is no ordinary file"
        elif not place.parent.is_dir():
            why = f"there is no folder {place.parent}"
        elif part.exists() and not part.is_file():
            why = f"Is a directory: {part}" if part.is_dir() else f"{part} is no ordinary file"
        else:
            _try_to_write(part)
    except OSError as error:
        why = error.strerror or str(error)
    except (RuntimeError, ValueError) as error:  # links in a ring; a zero in the name
        why = str(error)
    if why:
        raise CheckpointError(
            f"{path}: no checkpoint can be written there: {why}; "
            "name a file in a folder that is there, on a disk with room"
        )


def _try_to_write(part: Path) -> None:
    """Write as much as shows that the disk has room, and take it away again."""
    try:
        with part.open("wb") as file:
            file.write(bytes(_BLOCK_BYTES))
            file.flush()
            os.fsync(file.fileno())
    finally:
        if part.is_file():
            part.unlink()


def read(path: str) -> Checkpoint:
    """Read a checkpoint as far as it is of this side, and check that all of it is there.

    Raises `CheckpointError` for a file that is none, is of another version, or is damaged.
    """
    try:
        with Path(path).open("rb") as file:
            return _read(path, file)
    except OSError as error:
        raise CheckpointError(f"{path}: cannot be read: {error.strerror}") from None


def _read(path: str, file: BinaryIO) -> Checkpoint:
    first = file.read(_FIRST_BYTES)
    if not first.startswith(_KIND[: max(1, len(first))]):
        raise CheckpointError(f"{path}: this is no checkpoint of happysim")
    if first not in FIRST_LINES:
        version = first[len(_KIND) :].decode("ascii", "replace").strip()
        raise CheckpointError(
            f"{path}: a checkpoint of version {version or '?'}; this happysim reads 1 and 2"
        )
    file.seek(0, 2)
    left = file.tell() - _CHECKSUM_BYTES
    if left < _FIRST_BYTES + _LENGTH_BYTES or _checksum(file, left) != file.read():
        raise CheckpointError(f"{path}: the file is damaged, or the end of it is missing")
    file.seek(_FIRST_BYTES)
    length = int.from_bytes(file.read(_LENGTH_BYTES), "little")
    start = _FIRST_BYTES + _LENGTH_BYTES + length
    if start > left:
        raise CheckpointError(f"{path}: its head is longer than the file")
    try:
        head = json.loads(file.read(length))
    except (ValueError, RecursionError):
        head = None
    if not isinstance(head, dict) or not isinstance(head.get("search"), dict):
        raise CheckpointError(f"{path}: its head cannot be read")
    return Checkpoint(path, head, start)


def _checksum(file: BinaryIO, length: int) -> bytes:
    """The checksum over so many bytes from the start, as it stands in a file."""
    file.seek(0)
    made = 0
    while length > 0:
        block = file.read(min(length, _BLOCK_BYTES))
        if not block:
            break
        made = zlib.crc32(block, made)
        length -= len(block)
    return made.to_bytes(_CHECKSUM_BYTES, "little")
