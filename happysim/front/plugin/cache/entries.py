"""The files of cached passes, in pytest's cache folder.

A search has one file, whatever its key, so an edit replaces its entry. A file is replaced in one
step, and has a checksum. An error of the file system only means that a search is made again.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from happysim._files import write_file
from happysim.sandbox.outside_reads import FirstRead, Keyed, ReadObserver
from happysim.search.search_key import CannotKey, SearchKey
from happysim.search.search_key.code_files import Stamp, loaded_extensions, stamp_of
from happysim.spec.scenario import Scenario

# Beyond this size, the entries that were used longest ago are removed. It fits thousands.
_BYTES_MAX = 64 << 20
# A file takes at least one block of the disk.
_BLOCK_BYTES = 4096
# It is part of the checksum, so that another format is never read.
_FORMAT = 2
# New runs cost about as much as a small proof itself. So only this many get them in each session,
_RECHECKED_ALWAYS = 20
# and the others in one of this many.
_SESSIONS_PER_RECHECK = 10

UNREADABLE = "its entry in the cache cannot be read"


def why_not_stored(reason: object) -> str:
    """Return the words for `-v` on a search that is not stored for `reason`."""
    return f"its pass cannot be stored: {reason}"


class Lookup(NamedTuple):
    """What the cache has for one search.

    Attributes:
        key: The key of the search now, or None if it cannot have one.
        result: The JSON of an earlier pass with that key, or None.
        why_missing: Why there is no such pass, or "".
        failing_seed: The seed of a top-up that has failed, if no pass has been stored since.
    """

    key: SearchKey | None
    result: Any = None
    why_missing: str = ""
    failing_seed: int | None = None


class Entries:
    """The entries in pytest's `cache`, each under the name of its search.

    A file that has changed since the time `began_ns` may differ from the code that is running.
    """

    def __init__(self, cache: pytest.Cache, began_ns: int) -> None:
        self._cache = cache
        self._began_ns = began_ns
        self._has_written = False
        self._small_proofs = 0
        self._reads: dict[object, FirstRead] = defaultdict(FirstRead)

    def first_read(self, scenario: Scenario) -> FirstRead:
        """Return the first read of outside data by any search of `scenario` in this session.

        They share it because the search near a trace builds on the results of the others.
        """
        return self._reads[scenario.function]

    def is_due_for_recheck(self, name: str) -> bool:
        """Return whether the small proof `name` gets new runs in this session."""
        self._small_proofs += 1
        is_drawn = int(_digest([name, self._began_ns]), 16) % _SESSIONS_PER_RECHECK == 0
        return self._small_proofs <= _RECHECKED_ALWAYS or is_drawn

    def observer(self, scenario: Scenario, key: SearchKey) -> ReadObserver:
        """Return the observer for a search of `scenario` with `key`."""
        keyed = Keyed(key.parts, scenario.function, dict(scenario.arguments))
        return ReadObserver(keyed, self.first_read(scenario))

    def look_up(self, name: str, make_key: Callable[[], SearchKey]) -> Lookup:
        """Compare the entry `name` with the key that `make_key` returns."""
        try:
            key = make_key()
            self._stamps(key.files)
        except CannotKey as error:
            return Lookup(None, why_missing=why_not_stored(error))
        try:
            entry = self._read(name)
        except FileNotFoundError:
            return Lookup(key, why_missing="these tests have no stored pass")
        except (OSError, ValueError, RecursionError):
            return Lookup(key, why_missing=UNREADABLE)
        if "failing_seed" in entry:
            why = "new runs have failed since its last pass"
            return Lookup(key, why_missing=why, failing_seed=entry["failing_seed"])
        earlier = SearchKey.from_json(entry["key"])
        if earlier.digest != key.digest:
            return Lookup(key, why_missing=key.change_since(earlier))
        for file, stamp in entry["extensions"].items():
            if stamp_of(file) != tuple(stamp):
                return Lookup(key, why_missing=f"{Path(file).name} has changed")
        with suppress(OSError):
            os.utime(self._path(name))  # See `prune`.
        return Lookup(key, entry["result"])

    def store(self, name: str, key: SearchKey, result: Any) -> None:
        """Store the JSON `result` as the pass of the search `name` with `key`.

        Raises `CannotKey` if an extension has changed during this session.
        """
        # They are not in the key, because each selection of tests loads others.
        extensions = self._stamps(loaded_extensions())
        self._write(name, {"key": key.to_json(), "extensions": extensions, "result": result})

    def update(self, name: str, key: SearchKey, result: Any) -> None:
        """Replace the `result` of the pass of the search `name`, if that still has `key`."""
        with suppress(OSError, ValueError, RecursionError):
            entry = self._read(name)
            if entry.get("key") == key.to_json():
                self._write(name, {**entry, "result": result})

    def _stamps(self, files: Iterable[str]) -> dict[str, Stamp]:
        """Return the stamps of `files`. Raises `CannotKey` if one is newer than this session."""
        stamps = {}
        for file in files:
            stamp = stamp_of(file)
            if stamp is None or stamp.changed_ns > self._began_ns:
                raise CannotKey(f"{Path(file).name} has changed during this session")
            stamps[file] = stamp
        return stamps

    def store_failing_seed(self, name: str, seed: int) -> None:
        """Replace the pass of the search `name` by the `seed` of a top-up that has failed."""
        self.remove_pass(name)  # This works on a full disk too.
        self._write(name, {"failing_seed": seed})

    def remove_pass(self, name: str) -> None:
        """Remove the pass of the search `name`, if it has one. A failing seed stays."""
        with suppress(OSError, ValueError, RecursionError):
            if "result" in self._read(name):
                self._path(name).unlink()

    def prune(self) -> None:
        """Remove the entries that were used longest ago, if the folder has become too large."""
        if not self._has_written:
            return
        with suppress(OSError):  # Another session may be doing the same.
            files = {path: path.stat() for path in self._folder.iterdir()}
            size = 0
            for path in sorted(files, key=lambda path: files[path].st_mtime, reverse=True):
                size += max(_BLOCK_BYTES, files[path].st_size)
                if size > _BYTES_MAX:
                    path.unlink()

    @cached_property
    def _folder(self) -> Path:
        return self._cache.mkdir("happysim")

    def _path(self, name: str) -> Path:
        return self._folder / f"{_digest(name)}.json"

    def _read(self, name: str) -> dict[str, Any]:
        """Return the entry `name`. Raises `ValueError` if it is not as it was written."""
        entry = json.loads(self._path(name).read_bytes())
        if not isinstance(entry, dict):
            raise ValueError("not an entry")
        checksum = entry.pop("checksum", None)
        if checksum != _digest([_FORMAT, name, entry]):
            raise ValueError("wrong checksum")
        return entry

    def _write(self, name: str, entry: dict[str, Any]) -> None:
        text = json.dumps({"checksum": _digest([_FORMAT, name, entry]), **entry})
        self._has_written = True
        with suppress(OSError):
            write_file(self._path(name), [text.encode()])


def _digest(value: Any) -> str:
    return hashlib.blake2b(json.dumps(value).encode(), digest_size=16).hexdigest()
