"""Where a search writes its checkpoints.

A search replaces only the checkpoint that it has resumed, or has written itself. Any other file is
rejected before the search. If a search loses that right later, because it starts over or another
process writes the file, it goes on under the next free name: `saved.2` for `saved`.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import NamedTuple

from happysim._files import check_writable, draft_for, put_in_place
from happysim.content.search_variables import search_variable
from happysim.errors import CheckpointError
from happysim.search.checkpoint.file import is_checkpoint

# The room that a disk must have at the start. The first checkpoint may come hours later.
_TRIAL_BYTES = 1 << 20
# The destinations of the current search, by the names that the user gave them.
_DESTINATIONS = search_variable("checkpoint destinations")


class _Stamp(NamedTuple):
    """Identifies one content of a file."""

    inode: int
    size: int
    modified_ns: int


class Destination:
    """The file `name`, for one search. Raises `CheckpointError` if that cannot be used.

    Attributes:
        draft: The path at which the kernel puts each complete checkpoint.
        saved: The file from which the search can be resumed, or None if there is none yet.
    """

    def __init__(self, name: str, resume: str | None) -> None:
        self._name = name
        # A handler may change the current folder.
        self._folder = Path.cwd()
        path = Path(name)
        try:
            self._is_resumed = resume is not None and path.exists() and path.samefile(resume)
            if not self._is_resumed:
                _check_unused(path)
            check_writable(path, _TRIAL_BYTES)
        except (OSError, ValueError) as error:  # The latter is for a NUL in the name.
            why = getattr(error, "strerror", None) or error
            raise CheckpointError(
                f"{name}: no checkpoint can be written there: {why}; "
                "name a file in an existing folder, on a disk with free space"
            ) from None
        self.draft = draft_for(path)
        self.saved = name if self._is_resumed else None
        # The only content that the search may replace.
        self._replaceable = _stamp_of(path)
        self._current = name

    def start_over(self) -> None:
        """Give up the resumed checkpoint, because a search from the start does not continue it."""
        if self._is_resumed:
            self._is_resumed = False
            self.saved = None
            self._replaceable = None

    def take_draft(self) -> None:
        """Make the `draft` the search's checkpoint. Raises `OSError` if that fails."""
        written = _stamp_of(self.draft)
        if written is None:
            return
        found = _stamp_of(self._folder / self._current)
        if found is None or found != self._replaceable:
            self._current = self._reserve_name()
            self._replaceable = _stamp_of(self._folder / self._current)
        try:
            put_in_place(self.draft, self._folder / self._current)
        finally:
            if not self.draft.exists():  # Even if an interrupt has come right after the rename.
                self._replaceable = _stamp_of(self._folder / self._current)
                self.saved = self._current

    def _reserve_name(self) -> str:
        """Create an empty file under the first free name, so that no other process takes that."""
        name = self._name
        for number in count(2):
            try:
                Path(os.path.realpath(self._folder / name)).touch(exist_ok=False)
            except FileExistsError:
                name = f"{self._name}.{number}"
            else:
                break
        return name


def destination_for(name: str, resume: str | None) -> Destination:
    """Return the destination `name` for an attempt of the current search, which reads `resume`."""
    known: dict[str, Destination] | None = _DESTINATIONS.get()
    if known is None:
        return Destination(name, resume)
    if name not in known:
        known[name] = Destination(name, resume)
    elif resume is None:
        known[name].start_over()
    return known[name]


@contextmanager
def shared_destinations() -> Iterator[dict[str, Destination]]:
    """Let the attempts of the search in the block replace each other's checkpoints."""
    known: dict[str, Destination] = {}
    token = _DESTINATIONS.set(known)
    try:
        yield known
    finally:
        _DESTINATIONS.reset(token)
        # A second interrupt may have come between the kernel's last write and its rename.
        for destination in known.values():
            destination.take_draft()


def _check_unused(path: Path) -> None:
    if not path.is_file() or path.stat().st_size == 0:
        return
    if is_checkpoint(path):
        raise CheckpointError(
            f"{path} holds the checkpoint of an earlier search; continue that with --resume or "
            "bfs(resume=...), name another file, or delete it"
        )
    raise CheckpointError(
        f"{path} exists, and is not a checkpoint; name another file, or delete it"
    )


def _stamp_of(path: Path) -> _Stamp | None:
    try:
        status = path.stat()
    except FileNotFoundError:
        return None
    return _Stamp(status.st_ino, status.st_size, status.st_mtime_ns)
