"""The virtual disk of one run: its overlay, its open files, and their part of the state.

Inode numbers, times and descriptors are virtual, because the real ones differ between runs.
"""

# ruff: noqa: PTH100, PTH119 - paths are strings, because each file operation comes here

from __future__ import annotations

import errno
import os
import stat
import sys
import tempfile
import weakref
from collections.abc import Iterator
from functools import cache
from hashlib import blake2b
from itertools import count
from typing import Any
from zlib import crc32

from happysim.model.adoption.set_orders import ignores_order
from happysim.model.note import assumption
from happysim.model.program_form import FILE_CHANGES, Untried
from happysim.programs.fidelity import system as rows
from happysim.programs.frames import callers, is_aside, own_caller, package_of
from happysim.programs.loop import Loop
from happysim.programs.net.approximations import DESCRIPTORS_MAX
from happysim.programs.shims.files import shared_paths
from happysim.programs.shims.files.crash_points import CrashPoints
from happysim.programs.shims.files.disk_image import (
    Disk,
    File,
    after_crash,
    first_disk,
    present,
    with_hard_links,
)
from happysim.programs.shims.files.inodes import Node, OpenFile, virtual_status
from happysim.programs.shims.files.overlay import (
    HAS_OVERLAY,
    NotEmulated,
    Overlay,
    failure,
    is_below,
    parent_of,
    read_file,
    status_of,
    system,
    write_file,
)
from happysim.programs.shims.files.unsynced_names import CHANGES_MAX, Listing, UnsyncedNames
from happysim.programs.shims.sqlite.database_file import BESIDE, committed
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.real_files import CHECKED
from happysim.sandbox.virtual_system import FIRST_PID, WALL_START_NS

__all__ = ["Disk", "File", "IsReal", "Node", "OpenFile", "VirtualDisk", "after_crash", "first_disk"]

# The virtual descriptors of files. Those of sockets are above this range.
DESCRIPTORS = range(1 << 29, 1 << 30)
# The two options of the choice in which order a run's folders are listed. Traces save them.
ASCENDING = "listings ascend"
DESCENDING = "listings descend"
# Only for code with one of these names do writes read the clock, which adds the time to the state.
_TIME_WORDS = frozenset(
    {"filecmp", "ST_MTIME"}
    | {form.format(each) for each in "amc" for form in ("st_{}time", "st_{}time_ns", "get{}time")}
)

# The inode number of each new file has this bit.
_MADE_UP = 1 << 40
_ONLY_BETWEEN_STEPS = assumption(
    "no crash came right after a change of a file",
    "crashes only while waiting",
    detail=Untried(FILE_CHANGES),
)
_DURABLE_NAMES = assumption(
    "a crash did not undo the creation, renaming or deletion of a file", "durable file names"
)


class IsReal(Exception):
    """Raised if a call is not about the virtual disk, so that its shim calls the real function."""


def disk_of(sandbox: Any) -> VirtualDisk:
    """Return the virtual disk of the run in `sandbox`, and create it on first use."""
    if sandbox.disk is None:
        sandbox.disk = VirtualDisk(sandbox, ())
    disk: VirtualDisk = sandbox.disk
    return disk


def is_in_packages(path: str) -> bool:
    """Return whether `path` is below a folder of installed packages."""
    return "/site-packages/" in path or "/dist-packages/" in path


def note_writers() -> set[str]:
    """Record that the calling packages change files, and return them."""
    packages = set(map(package_of, callers()))
    CHECKED.writers |= packages
    return packages


class VirtualDisk:
    """The files of one run: a copy-on-write overlay of the real file system, and the open files.

    `disk` is the initial content of the folder that `program(folder=...)` declares. Call its
    methods outside the program's sandbox.
    """

    def __init__(self, sandbox: Any, disk: Disk) -> None:
        loop: Loop = sandbox.loop
        self.loop, self.overlay = loop, Overlay(self._copied)
        self.declared = loop.config.folder and os.path.realpath(loop.config.folder)
        self.open: dict[int, OpenFile] = {}
        self.inheritable: set[int] = set()
        # The real descriptors that the run has opened itself, such as those of files in /proc.
        self.real_descriptors: set[int] = set()
        # The file objects that the run has opened, and its SQLite connections in order, each with
        # the number of real descriptors that it may use.
        self.files = weakref.WeakSet[Any]()
        self.connections = weakref.WeakKeyDictionary[Any, int]()
        # Empty until the program changes its working directory, or lists a folder.
        self.cwd = self.order = ""
        # The first folder whose order the program could see, and its entries.
        self._listed: tuple[str, list[str]] | None = None
        # True while a finalizer closes a file: no thread can pause there.
        self.is_finalizing = False
        # True while a log handler opens or rotates its files. A crash may lose those.
        self.takes_logs = False
        clocks = loop.config.real_clocks
        self._start_ns = WALL_START_NS if clocks is None else clocks.wall_ns
        self._keeps_times = not _TIME_WORDS.isdisjoint(loop.words)
        # By the inode of the copy.
        self._nodes: dict[int, Node] = {}
        # The declared folder, until the first file operation copies it.
        self._unmounted = disk if self.declared else None
        # The cached result of `_scan`, until something changes, and its second part at the start.
        self._scanned: tuple[Disk, list[Any]] | None = None
        self._first_rest: list[Any] = []
        # The declared folder at the last `_scan`.
        self._last_image = disk
        self._listing: Listing = []
        # Only the second search of a program that may crash has these.
        self.crash_points: CrashPoints | None = None
        self._unsynced_names: UnsyncedNames | None = None
        config = loop.config
        self._may_crash = bool(self.declared and (config.faults.crashes or config.may_crash))
        if self._may_crash and FILE_CHANGES in config.left_out.intersection(config.finer_options):
            self.crash_points = CrashPoints(weakref.proxy(sandbox))
            if config.faults.unsynced_loss is True:
                self._unsynced_names = UnsyncedNames()

    # -- paths -----------------------------------------------------------------------------------

    def _mount(self, disk: Disk) -> None:
        """Write the snapshot `disk` of the declared folder into the overlay."""
        self._unmounted = None
        shared_paths.record_folder(self.loop, self.declared)
        for suffix in ("", *BESIDE):
            self.overlay.claim(self.declared + suffix)
        folders = []
        for file in present(disk):
            path = self._path_named(file.name)
            real, first = self.overlay.root + path, status_of(path)
            if file.same_as:
                original = self.overlay.root + self._path_named(file.same_as)
                system.link(original, real, follow_symlinks=False)
                continue
            if file.link:
                system.symlink(file.link, real)
            elif file.contents:
                write_file(real, file.contents[-1], file.modes[-1])
            else:
                system.mkdir(real)
                folders.append((real, file.modes[-1]))
            node = self._new_node(path, system.lstat(real))
            if first is not None and self.loop.config.real_clocks:
                node.times = (first.st_mtime_ns,) * 3
        # Last, because a folder's mode may forbid the creation of its entries.
        for real, mode in reversed(folders):
            system.chmod(real, mode)
        self._scanned = None
        # After a crash, runs begin with different files, so "as at the start" would be ambiguous.
        self._first_rest = [] if self._may_crash else self._scan()[1]

    def resolve(self, path: Any, dir_fd: int | None = None, follows: bool = True) -> str:
        """Return `path` as an absolute path without links, relative to `dir_fd` if that is given.

        Raises `IsReal` if the path is not on the virtual disk, and `OSError` as the system would.
        """
        if not HAS_OVERLAY:
            raise IsReal
        if self._unmounted is not None:
            self._mount(self._unmounted)
        text = os.fsdecode(path)
        if not text:
            raise failure(errno.ENOENT)
        is_inside = dir_fd is not None and not text.startswith("/")
        if is_inside:
            text = f"{self.path_of(self.file(dir_fd)) or '/dev/fd/-1'}/{text}"
        elif not text.startswith("/"):
            text = f"{self.cwd or system.getcwd()}/{text}"
        if text.startswith(("/dev/", "/proc/", "/sys/")) and not text.startswith("/dev/shm/"):
            if not is_inside and self._is_of_virtual_process(text):
                raise NotEmulated(
                    f"reads {text}, but its process id is virtual",
                    "use /proc/self, or mock that call",
                )
            raise failure(errno.ENOENT) if is_inside else IsReal
        found = self.overlay.resolve(text, follows or text.endswith("/"))
        if self.overlay.owns(found) or is_inside or self.takes_logs:
            return found
        if "files" in self.loop.config.allows or is_aside():
            raise IsReal
        shared_paths.record(self.loop, shared_paths.USES, found)
        return found

    def _is_of_virtual_process(self, path: str) -> bool:
        pids = range(FIRST_PID, FIRST_PID + len(self.loop.config.names))
        return any(is_below(path, f"/proc/{pid}") for pid in pids) and not is_aside()

    def shows_real(self, path: str) -> bool:
        """Return True if the resolved `path` is known to be as on the real disk."""
        return self._unmounted is None and not self.overlay.has_copy(path)

    def is_data(self, path: str) -> bool:
        """Return whether `path` is a data file of the program, and not code or a system file.

        Libraries read the latter once and cache them, so those reads must not affect a run.
        """
        if self.overlay.owns(path):
            return True
        if path.endswith((".py", ".pyc")) or f"{path}/".startswith(_installed()):
            return False
        if is_in_packages(path):
            return False
        return is_below(path, system.getcwd()) or is_below(path, _temporary_folder())

    def switch(self) -> None:
        """Let other threads run before a file operation, unless a finalizer is running."""
        if self.loop.threads.all and not self.is_finalizing:
            self.loop.threads.switch_before_io()

    def reach(self, path: Any, dir_fd: int | None, follows: bool, changes: bool = False) -> str:
        """Return `path` resolved, after letting other threads run if they could race with the call.

        They could if it is one of the program's data files, or if the call `changes` it.
        """
        if self.loop.threads.all:
            try:
                found = self.resolve(path, dir_fd, follows)
            except OSError:
                if not (changes or self.is_data(os.path.abspath(os.fsdecode(path)))):
                    raise
            else:
                if not (changes or self.is_data(found)):
                    return found
            self.switch()
        return self.resolve(path, dir_fd, follows)

    def writable(self, path: str, is_entry: bool = False) -> str:
        """Prepare a change to `path`, and return the real path of its copy in the overlay.

        `is_entry` says that the path itself is created, moved or removed, which changes its folder.
        """
        overlay, config = self.overlay, self.loop.config
        packages = note_writers()
        if not overlay.owns(path) and not self.takes_logs:
            guard = parent_of(path) if is_entry else path
            if not overlay.has_copy(guard) or is_entry:
                may_write = overlay.owns(guard) or system.access(guard, os.W_OK)
                if not may_write and (is_entry or system.lstat(guard).st_uid != system.geteuid()):
                    raise failure(errno.EACCES)
            is_temporary = "tempfile" in packages
            if (config.faults.crashes or config.may_crash) and not is_temporary:
                raise NotEmulated(
                    f"changes {path}, which would not survive a crash",
                    'name its folder, as in program(..., folder="data") or `try --folder data`',
                )
            shared_paths.note_own_disk(self.loop)
            if not is_temporary:
                shared_paths.record(self.loop, shared_paths.CHANGES, path)
        self.before_change(path)
        self._scanned = None
        if is_entry:
            real = overlay.own_tree(path)
            folder = self.node_at(parent_of(path))
            if self._is_declared(path):
                self._before_change_of_name(folder)
            self.touch(folder)
            return real
        return overlay.own(path)

    def before_change(self, path: str) -> None:
        """Note that `path` is about to change, if a crash may come between two changes."""
        if not (self._may_crash and self._is_declared(path)):
            return
        if self.crash_points is not None:
            self.crash_points.before(f"a change of {self._name_of(path)}", self.image())
        elif FILE_CHANGES in self.loop.config.left_out:
            self.loop.note(_ONLY_BETWEEN_STEPS)

    def _before_change_of_name(self, folder: Node) -> None:
        config = self.loop.config
        may_undo = config.faults.unsynced_loss is True and FILE_CHANGES in config.left_out
        if self._unsynced_names is not None:
            self._unsynced_names.before(self._listing, folder)
        elif config.faults.tracks_writes and not may_undo:
            self.loop.note(_DURABLE_NAMES)

    def after_change(self, is_sync: bool = False) -> None:
        """Note that a file operation has ended, which may have called `before_change`."""
        if self.crash_points is None or not self.crash_points.is_under_way:
            return
        self._scan()
        if self._unsynced_names is not None and self._unsynced_names.after(self._listing):
            self._scanned = None
            if self._unsynced_names.has_dropped:
                self.loop.config.notes.gaps.add(rows.UNSYNCED_NAMES.note(CHANGES_MAX))
        self.crash_points.after(self.image(), is_sync)

    def names(self, path: str) -> list[str]:
        """List the folder `path`. The scheduler chooses between ascending and descending order."""
        found = self.overlay.names(path)
        if not self.overlay.owns(path):
            shared_paths.record(self.loop, shared_paths.LISTS, path)
        if len(found) > 1 and self.is_data(path) and _may_notice_order():
            caller = own_caller(self.loop.config.ownership)
            if caller is None or not ignores_order(caller):
                self._note_listing(path, found)
            self.order = self.order or self.loop.scheduler.choose((ASCENDING, DESCENDING))
        return found[::-1] if self.order == DESCENDING else found

    def _note_listing(self, path: str, names: list[str]) -> None:
        """Make the verdict a sample, unless the two orders are all that this run can meet."""
        self._listed = self._listed or (path, names)
        if len(names) > 2 or self._listed != (path, names):
            self.loop.config.notes.gaps.add(rows.LISTING.note())

    # -- inodes ----------------------------------------------------------------------------------

    def _copied(self, path: str, first: os.stat_result) -> None:
        real = self.overlay.root + path
        node = self._nodes[system.lstat(real).st_ino] = Node(first.st_ino, self._times_of(first))
        if path in self.overlay.merged:
            node.mode, node.first = first.st_mode, (node.times, first.st_mode)
        for file in dict.fromkeys(self.open.values()):
            if file.node is None and file.path == path:
                old, file.real, file.node = file.real, system.open(real, os.O_RDONLY), node
                if stat.S_ISREG(first.st_mode):
                    system.lseek(file.real, system.lseek(old, 0, os.SEEK_CUR), os.SEEK_SET)
                system.close(old)

    def _times_of(self, real: os.stat_result) -> tuple[int, int, int]:
        """Return the virtual times for a real file with the status `real`.

        Only a regular file's modification time is used, because other processes change the rest.
        """
        time_ns = real.st_mtime_ns if stat.S_ISREG(real.st_mode) else self._start_ns
        return time_ns, time_ns, time_ns

    def _new_node(self, path: str, status: os.stat_result) -> Node:
        """Create the inode of `path`. Its number depends on the path, not on creation order."""
        self._nodes.pop(status.st_ino, None)
        wanted = _MADE_UP | crc32(os.fsencode(path.removeprefix(self.declared))) << 8
        taken = {each.number for each in self._nodes.values()}
        if wanted in taken:
            living = [self._nodes.get(each.st_ino) for _, each in self.overlay.walk()]
            living += [each.node for each in self.open.values()]
            taken = {each.number for each in living if each is not None}
        number = next(each for each in count(wanted) if each not in taken)
        node = self._nodes[status.st_ino] = Node(number, (self._start_ns,) * 3)
        return node

    def created(self, path: str, descriptor: int | None = None) -> Node:
        """Return a new inode for the file just created at `path`, or opened as `descriptor`."""
        real = self.overlay.root + path
        status = system.lstat(real) if descriptor is None else system.fstat(descriptor)
        node = self._new_node(path, status)
        node.times = (self.now_ns(),) * 3
        return node

    def node_at(self, path: str) -> Node:
        """Return the virtual inode of `path`, which must have a copy in the overlay."""
        return self._node(path, system.lstat(self.overlay.root + path))

    def _node(self, path: str, status: os.stat_result) -> Node:
        # SQLite creates files without going through the shims.
        return self._nodes.get(status.st_ino) or self._new_node(path, status)

    def now_ns(self) -> int:
        """Return the timestamp for a file. It is constant if the program never reads file times."""
        elapsed_us = self.loop.clock.read_us(sys._getframe()) if self._keeps_times else 0
        return self._start_ns + elapsed_us * 1000

    def touch(self, node: Node) -> None:
        """Record a change of the file with inode `node`: drop cached hashes, update its times."""
        self._scanned = node.cached = None
        if self._keeps_times:
            now_ns = self.now_ns()
            node.times = node.times[0], now_ns, now_ns

    def drop_snapshot(self) -> None:
        """Drop the cached snapshot of the disk, because a file's metadata changes."""
        self._scanned = None

    def changed(self) -> None:
        """Record that a statement of SQLite may have committed."""
        self._scanned = None
        if self.crash_points is not None:
            self.crash_points.before("a commit", self._last_image)
            sandboxed(None, self.after_change)
        elif self._may_crash and FILE_CHANGES in self.loop.config.left_out:
            self.loop.note(_ONLY_BETWEEN_STEPS)

    def virtual_stat(self, status: os.stat_result, node: Node | None) -> os.stat_result:
        """Return the real `status` as the program sees it. `node` is None for an unchanged file."""
        if node is not None and self._keeps_times and node.times[1] >= self._start_ns:
            self.loop.note(rows.TIMES.note())
        if node is not None and "st_ino" in self.loop.words and node.number & _MADE_UP:
            self.loop.note(rows.INODES.note())
        for field in rows.LAYOUT.names:
            if field in self.loop.words and (field != "st_nlink" or stat.S_ISDIR(status.st_mode)):
                self.loop.note(rows.LAYOUT.note(field))
        return virtual_status(status, node or Node(status.st_ino, self._times_of(status)))

    def status(self, path: str) -> os.stat_result:
        """Emulate `os.lstat` of a resolved path."""
        status = system.lstat(self.overlay.locate(path))
        return self.virtual_stat(
            status, self._node(path, status) if self.overlay.has_copy(path) else None
        )

    def content(self, path: str, node: Node) -> tuple[bytes, str]:
        """Return the bytes of the overlay's file at `path`, whose inode is `node`, and their hash.

        For a SQLite database, these are the committed bytes.
        """
        if node.cached is None:
            data = (committed if node.is_database else read_file)(self.overlay.root + path)
            node.cached = data, blake2b(data, digest_size=16).hexdigest()
        return node.cached

    def before_write(self, node: Node, path: str | None) -> None:
        """Prepare a write to the file `node` at `path`: save its content if a crash may restore it.

        Raises `OSError` if the scheduler injects a full disk.
        """
        faults = self.loop.config.faults
        if faults.fills and self.loop.scheduler.is_disk_full():
            raise failure(errno.ENOSPC)
        if path:
            self.before_change(path)
        if (faults.tracks_writes or faults.images_kept) and path and self._is_declared(path):
            node.unsynced.append(self.content(path, node)[0])
        self.touch(node)

    def after_chmod(self, node: Node, old_mode: int) -> None:
        """Record that `node` had the permissions `old_mode`, if a crash may restore them."""
        self._scanned = None
        if self._unsynced_names is not None and not node.is_database:
            node.unsynced_modes.append(old_mode)

    def sync(self, node: Node | None) -> None:
        """Emulate `os.fsync`: a crash can no longer revert `node` to an unsynced content or mode.

        For a folder, it can no longer undo the changes of its names.
        """
        if node is None:
            return
        self.after_change()  # A write may sync itself.
        if self.crash_points is not None:
            self.crash_points.before("a sync", self.image())
        if self._unsynced_names is not None:
            if self._unsynced_names.has_moved_out_of(node):
                self.loop.config.notes.gaps.add(rows.RENAME_BY_SOURCE.note())
            if self._unsynced_names.sync(node):
                self._scanned = None
        if node.unsynced_modes:
            node.unsynced_modes = []
            self._scanned = None
        if node.unsynced:
            if self.loop.config.faults.images_kept:
                node.older = node.unsynced[0]
            node.unsynced, self._scanned = [], None
        self.after_change(is_sync=True)

    def sync_all(self) -> None:
        """Emulate `os.sync`."""
        for node in [*self._nodes.values()]:
            self.sync(node)

    # -- descriptors -----------------------------------------------------------------------------

    def add(self, file: OpenFile) -> int:
        """Return a new descriptor for `file`."""
        descriptor = next(each for each in DESCRIPTORS if each not in self.open)
        self.open[descriptor] = file
        if len(self.open) > DESCRIPTORS_MAX:
            self.loop.note(rows.DESCRIPTORS.note())
        return descriptor

    def file(self, descriptor: Any) -> OpenFile:
        """Return the open file for `descriptor`, a number or file. Raises `IsReal` if real."""
        number = descriptor.fileno() if hasattr(descriptor, "fileno") else descriptor
        if not isinstance(number, int) or number < DESCRIPTORS.start:
            raise IsReal
        if number >= DESCRIPTORS.stop:
            raise NotEmulated("uses the descriptor of a socket as a file", "use the socket object")
        if number not in self.open:
            raise failure(errno.EBADF)
        return self.open[number]

    def remove(self, descriptor: int) -> None:
        """Emulate `os.close`."""
        file = self.open.pop(descriptor)
        self.inheritable.discard(descriptor)
        if file not in self.open.values():
            system.close(file.real)

    def path_of(self, file: OpenFile) -> str | None:
        """Return the present path of an open file, or None if it was deleted."""
        if file.node is None:
            return file.path
        inode = system.fstat(file.real).st_ino
        status = status_of(self.overlay.root + file.path)
        if status is not None and status.st_ino == inode:
            return file.path
        return min(
            (path for path, each in self.overlay.walk() if each.st_ino == inode), default=None
        )

    def runs_max(self) -> int | None:
        """Return how many paused runs like this one may be kept, given the limit on open files.

        Return None if this run uses no real descriptors.
        """
        used = len(self.open) + sum(self.connections.values())
        return max(1, system.sysconf("SC_OPEN_MAX") // 8 // used) if used else None

    # -- its part of the state -------------------------------------------------------------------

    def _is_declared(self, path: str) -> bool:
        return bool(self.declared) and is_below(path, self.declared)

    def _name_of(self, path: str) -> str:
        """Return the name that `path`, which is in the declared folder, has in a snapshot."""
        return os.path.basename(self.loop.config.folder) + path[len(self.declared) :]

    def _path_named(self, name: str) -> str:
        """Return the path of the entry `name` of a snapshot; the inverse of `_name_of`."""
        return self.declared + "".join(name.partition("/")[1:])

    def _entries(self) -> Iterator[tuple[str, os.stat_result, Node]]:
        found = dict(sorted(self.overlay.walk()))
        for path, status in found.items():
            main, dash, suffix = path.rpartition("-")
            is_beside = dash + suffix in BESIDE and main in found
            if not (is_beside and self._node(main, found[main]).is_database):
                yield path, status, self._node(path, status)

    def _scan(self) -> tuple[Disk, list[Any]]:
        if self._unmounted is not None:
            return self._unmounted, []
        if self._scanned is not None:
            return self._scanned
        listing: Listing = []
        rest, overlay = list[Any](), self.overlay
        for path, status, node in self._entries():
            if path in overlay.merged and node.first == (node.times, node.mode):
                continue
            data, content_hash = (
                self.content(path, node) if stat.S_ISREG(status.st_mode) else (None, "")
            )
            link = system.readlink(overlay.root + path) if stat.S_ISLNK(status.st_mode) else ""
            owner = status.st_uid, status.st_gid
            rest.append(
                (
                    path,
                    content_hash,
                    link,
                    node.mode or status.st_mode,
                    node.number,
                    node.times,
                    owner,
                )
            )
            if self._is_declared(path):
                is_tracked = self.loop.config.faults.tracks_writes and not node.is_database
                earlier = node.unsynced if is_tracked else ()
                contents = () if data is None else (*earlier, data)
                modes = () if link else _modes_of(node, status)
                listing.append((File(self._name_of(path), contents, node.older, link, modes), node))
        deleted = [each for each in overlay.owned if not overlay.status(each) and status_of(each)]
        disk = [*with_hard_links(listing)]
        if self._unsynced_names is not None:
            disk += self._unsynced_names.earlier_files(listing)
        self._listing = listing
        self._last_image = tuple(disk)
        self._scanned = self._last_image, rest + sorted(deleted)
        return self._scanned

    def image(self) -> Disk:
        """Return a snapshot of the files in the folder that `program(folder=...)` declares."""
        return self._scan()[0]

    def descriptors(self) -> Any:
        """Return open files, metadata and changes outside the program's folder, for a fingerprint.

        Return None if all of that is as it was at the start of the run.
        """
        rest = self._scan()[1]
        found: list[Any] = [] if rest == self._first_rest else [_hashed(rest, self.declared)]
        if self._listed is not None and not self.loop.config.orders_by_hash:
            path, names = self._listed
            found.append((os.path.basename(path), names))
        files = sorted(self.open.items())
        for descriptor, file in files:
            first = next(number for number, each in files if each is file)
            how = file.flags, file.lock, descriptor in self.inheritable
            found.append((descriptor, first, *how, *self._position(file)))
        return (found, self.cwd, self.order) if found or self.cwd or self.order else None

    def _position(self, file: OpenFile) -> tuple[Any, ...]:
        if file.pipe is not None:
            return bytes(file.pipe), min(n for n, e in self.open.items() if e.pipe is file.pipe)
        status, node = system.fstat(file.real), file.node
        offset = system.lseek(file.real, 0, os.SEEK_CUR) if stat.S_ISREG(status.st_mode) else 0
        if node is None or status.st_nlink:
            return offset, file.path if node is None else node.number
        can_read = stat.S_ISREG(status.st_mode) and not file.flags & os.O_WRONLY
        data = system.pread(file.real, status.st_size, 0) if can_read else status.st_size
        return offset, node.number, node.times, status.st_mode, data

    def close(self) -> None:
        """Close all files and delete the overlay. Buffered data is lost, as in a crash."""
        for connection in list(self.connections):
            connection.discard()
        for descriptor in list(self.open):
            self.remove(descriptor)
        for file in self.files:
            if "_fd" in vars(file):
                file._fd = -1
        self.overlay.close()


def _modes_of(node: Node, status: os.stat_result) -> tuple[int, ...]:
    """Return the distinct permissions that `node` has had since its last sync, the latest last."""
    latest = stat.S_IMODE(status.st_mode)
    return *sorted(set(node.unsynced_modes) - {latest}), latest


def _hashed(entries: list[Any], declared: str) -> str:
    """Hash `entries` without the program's folder, `declared`, whose path pytest may vary."""
    text = ascii(entries).replace(ascii(declared)[1:-1], "")
    return blake2b(text.encode(), digest_size=16).hexdigest()


def _may_notice_order() -> bool:
    """Return whether the caller could notice the order of a folder listing. `shutil` cannot."""
    return next((p for p in map(package_of, callers()) if p != "happysim"), "") != "shutil"


@cache
def _installed() -> tuple[str, ...]:
    """Return Python's own folders, each with a slash at its end."""
    folders = map(os.path.realpath, (sys.prefix, sys.base_prefix))
    return tuple(folder.rstrip("/") + "/" for folder in folders)


@cache
def _temporary_folder() -> str:
    return os.path.realpath(tempfile.gettempdir())
