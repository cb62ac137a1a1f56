"""The creations, renames and deletions of files that a crash can undo until a folder is synced.

As in the journal of ext4, they reach the disk in order, and the sync of a folder also saves all
changes before the last one in that folder. So a rename between two folders is atomic.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from happysim.programs.shims.files.disk_image import UNDONE, File
from happysim.programs.shims.files.inodes import Node

# Older changes count as saved, so that a program that never syncs a folder has few states. Its
# verdict is then a sample.
CHANGES_MAX = 4

# The entries of a program's folder, each with its inode.
Listing = list[tuple[File, Node]]


class _Change(NamedTuple):
    before: Listing
    folders: list[Node]


class UnsyncedNames:
    """The changes of names in one run that are not yet on the disk, the latest last."""

    def __init__(self) -> None:
        self._changes: list[_Change] = []
        self._under_way: _Change | None = None
        # Whether a change counts as saved only because of `CHANGES_MAX`.
        self.has_dropped = False

    def before(self, listing: Listing, folder: Node) -> None:
        """Note that an operation is about to change a name of `listing` in `folder`."""
        self._under_way = self._under_way or _Change(listing, [])
        self._under_way.folders.append(folder)

    def after(self, listing: Listing) -> bool:
        """Note that the operation has left `listing`. Return whether it has changed a name."""
        change, self._under_way = self._under_way, None
        if change is None or _names(change.before) == _names(listing):
            return False
        self._changes.append(change)
        if len(self._changes) > CHANGES_MAX:
            del self._changes[0]
            self.has_dropped = True
        return True

    def sync(self, folder: Node) -> bool:
        """Save the changes up to the last one in `folder`. Return whether there was one."""
        places = [
            at
            for at, change in enumerate(self._changes, 1)
            if any(node is folder for node in change.folders)
        ]
        del self._changes[: max(places, default=0)]
        return bool(places)

    def earlier_files(self, present: Listing) -> Iterator[File]:
        """Yield the entries that a crash leaves if it undoes the last change, the last two, ..."""
        latest = {id(node): file for file, node in present}
        # SQLite syncs its folder itself.
        databases = [file for file, node in present if node.is_database]
        for count, change in enumerate(reversed(self._changes), 1):
            files = {}
            for file, node in change.before:
                if not node.is_database:
                    files[file.name] = latest.setdefault(id(node), file)._replace(name=file.name)
            for file in databases:
                folder = file.name.rpartition("/")[0]
                if not folder or folder in files:
                    files[file.name] = file
            yield File(f"{UNDONE}{count}")
            for name, file in sorted(files.items()):
                yield file._replace(name=f"{UNDONE}{count}/{name}")


def _names(listing: Listing) -> set[tuple[str, int]]:
    return {(file.name, id(node)) for file, node in listing if not node.is_database}
