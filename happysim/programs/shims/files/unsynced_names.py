"""The creations, renames and deletions of files that a crash can undo until a folder is synced.

Each folder is a log of its own: its changes reach the disk in order, whatever happens to the other
folders. A rename between two folders is one entry of both logs, so it is atomic.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from happysim.programs.shims.files.disk_image import UNDONE, File, with_hard_links
from happysim.programs.shims.files.inodes import Node

# Older changes count as saved, so that a program that never syncs a folder has few states. Its
# verdict is then a sample.
CHANGES_MAX = 4

# The entries of a program's folder, each with its inode.
Listing = list[tuple[File, Node]]
# A folder and a name in it. The folder is None for the outermost entry of a listing.
_Entry = tuple[Node | None, str]


class _Change(NamedTuple):
    """One operation: the listing before it, and the folders that it changes, with their names.

    `replaced` has the earlier inode of each entry that it changes, or None if that is new.
    `targets` are the folders in which it gives a name to an inode.
    """

    before: Listing
    folders: dict[Node, str]
    replaced: dict[_Entry, Node | None]
    targets: set[Node | None]

    def shares_folder(self, others: list[_Change]) -> bool:
        return any(folder in other.folders for other in others for folder in self.folders)


class UnsyncedNames:
    """The changes of names in one run that are not yet on the disk, the latest last."""

    def __init__(self) -> None:
        self._changes: list[_Change] = []
        self._under_way: _Change | None = None
        # Whether a change counts as saved only because of `CHANGES_MAX`.
        self.has_dropped = False

    def before(self, listing: Listing, folder: Node) -> None:
        """Note that an operation is about to change a name of `listing` in `folder`."""
        self._under_way = self._under_way or _Change(listing, {}, {}, set())
        names = (file.name for file, node in listing if node is folder)
        self._under_way.folders[folder] = next(names, ".")

    def after(self, listing: Listing) -> bool:
        """Note that the operation has left `listing`. Return whether it has changed a name."""
        change, self._under_way = self._under_way, None
        if change is None:
            return False
        old, new = _entries(change.before), _entries(listing)
        for entry in old | new:
            nodes = old.get(entry), new.get(entry)
            if nodes[0] is not nodes[1] and any(node and not node.is_database for node in nodes):
                change.replaced[entry] = nodes[0]
                if nodes[1] is not None:
                    change.targets.add(entry[0])
        if not change.replaced:
            return False
        self._changes.append(change)
        if len(self._changes) > CHANGES_MAX:
            del self._changes[0]
            self.has_dropped = True
        return True

    def has_moved_out_of(self, folder: Node) -> bool:
        """Return whether an unsaved rename leads from `folder` to another.

        A sync of `folder` saves all of it here, but a real disk may still lose the new name.
        """
        moves = (change for change in self._changes if len(change.folders) > 1)
        return any(folder in move.folders and folder not in move.targets for move in moves)

    def sync(self, folder: Node) -> bool:
        """Save the changes in `folder`, and those before them in any log. Return if it had any."""
        saved: list[_Change] = []
        unsaved: list[_Change] = []
        for change in reversed(self._changes):
            if folder in change.folders or change.shares_folder(saved):
                saved.append(change)
            else:
                unsaved.insert(0, change)
        self._changes = unsaved
        return bool(saved)

    def earlier_files(self, present: Listing) -> Iterator[File]:
        """Yield the entries that a crash leaves, for each set of changes that it can undo."""
        latest: dict[Node, File] = {}
        for listing in (*(change.before for change in self._changes), present):
            latest.update((node, file) for file, node in listing)
        captions = Counter[str]()
        for undone in self._undoable():
            caption = _caption(undone)
            captions[caption] += 1
            if captions[caption] > 1:  # Two folders have had the same name.
                caption += f" #{captions[caption]}"
            prefix = f"{UNDONE}{caption}{UNDONE}"
            yield File(prefix)
            paths = _paths(_entries_without(undone, present), None, "")
            listing = [(latest[node]._replace(name=path), node) for path, node in paths]
            for file in with_hard_links(listing):
                yield file._replace(name=prefix + file.name)

    def _undoable(self) -> list[list[_Change]]:
        """Return each set of changes, except the empty one, that has a suffix of every log."""
        found: list[list[_Change]] = [[]]
        for change in self._changes:
            keeping = [undone for undone in found if not change.shares_folder(undone)]
            found = keeping + [[*undone, change] for undone in found]
        return found[1:]


def _entries(listing: Listing) -> dict[_Entry, Node]:
    by_path = {file.name: node for file, node in listing}
    found = {}
    for path, node in by_path.items():
        folder, _, name = path.rpartition("/")
        found[by_path.get(folder), name] = node
    return found


def _entries_without(undone: list[_Change], present: Listing) -> dict[_Entry, Node]:
    """Return the entries of `present` after undoing the changes `undone`."""
    entries = _entries(present)
    # SQLite syncs its folder itself.
    databases = {entry: node for entry, node in entries.items() if node.is_database}
    for change in reversed(undone):
        for entry, node in change.replaced.items():
            if node is None or node in databases.values():
                entries.pop(entry, None)
            else:
                entries[entry] = node
    return entries | databases


def _paths(
    entries: dict[_Entry, Node], folder: Node | None, prefix: str
) -> Iterator[tuple[str, Node]]:
    """Yield the path, after `prefix`, and the inode of each of `entries` below `folder`."""
    for (parent, name), node in entries.items():
        if parent is folder:
            yield prefix + name, node
            yield from _paths(entries, node, f"{prefix}{name}/")


def _caption(undone: list[_Change]) -> str:
    counts = Counter(name for change in undone for name in change.folders.values())
    return " and ".join(
        f"{name} loses {count} {'changes of names' if count > 1 else 'change of a name'}"
        for name, count in sorted(counts.items())
    )
