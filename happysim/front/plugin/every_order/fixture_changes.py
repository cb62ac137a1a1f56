"""Finds out whether a marked test changes the wider fixtures that each run sets up itself.

One more run hashes them after their setup, and again once the test's own fixtures are torn down.
It pauses first, so that a task can start and a server can finish with a closed connection.

The runs of the search cannot pause, so they add only the values with which they come to rest.
"""

from __future__ import annotations

import _thread
import asyncio
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path
from queue import SimpleQueue
from typing import Any, NamedTuple

from happysim.front.plugin.every_order.kept_files import changed_paths
from happysim.programs.heap.changes import differ
from happysim.programs.heap.fingerprint import HeapEncoder, Opaque, Walk
from happysim.programs.shims.files.overlay import is_below
from happysim.programs.states.instance import Instance
from happysim.programs.states.isolation import Isolation
from happysim.programs.threads.fingerprint import read_stack
from happysim.sandbox.cpython import ATOMS
from happysim.sandbox.intercept import sandboxed

# In virtual time. It is enough for 100 packets or jobs in a row.
_PAUSE_SECONDS = 0.01
_IN_SANDBOX = (SimpleQueue, _thread.LockType, _thread.RLock)
# By class: an attribute that reading changes. Each use sets the others, or fills them alike.
_UNHASHED = {
    "http.cookiejar.CookieJar": "_now",
    "http.cookiejar.DefaultCookiePolicy": "_now",
    "httpcore._backends.auto.AutoBackend": "_backend",
}


class _Snapshot(NamedTuple):
    """The hashes of a run at one moment."""

    # By the name of a fixture: its value, and the variables of its teardown.
    values: dict[str, str]
    # All that goes on by itself: tasks, timers, threads and sockets. `sizes` counts each kind.
    background: str
    sizes: tuple[int, ...]
    files: dict[str, Any]
    # By its name: each global and each patch that differs from the start of the run.
    shared: dict[str, str]


class SearchedValues:
    """The hashes that the fixtures `names` have in the runs of a search with that `isolation`."""

    def __init__(self, names: list[str], isolation: Callable[[], Isolation]) -> None:
        self.names = names
        self._isolation = cache(isolation)
        # Pairs of a name and a hash: after the setup, and after the test by `_Snapshot.sizes`.
        self._fresh: set[tuple[str, str]] = set()
        self._left: dict[tuple[int, ...], set[tuple[str, str]]] = defaultdict(set)
        self._is_opaque = False

    def add(self, sandbox: Any, parts: dict[str, list[Any]], is_fresh: bool) -> None:
        """Hash the `parts` of each fixture, in the run with `sandbox`."""
        loop = sandbox.loop
        is_busy = loop._ready or loop.left
        if sandbox.is_replayed or loop.is_over or self._is_opaque or (is_busy and not is_fresh):
            return
        found = self._fresh if is_fresh else self._left[tuple(map(len, _background_of(loop)))]
        known = sandboxed(None, self._isolation).reachable.names
        try:
            for name, values in parts.items():
                found.add((name, sandboxed(None, _digest, sandbox, known, values)))
        except (Opaque, RecursionError):
            self._is_opaque = True

    def differs(self, name: str, at_rest: _Snapshot) -> bool:
        """Return whether a run has come to rest with another value of the fixture `name`."""
        new = self._left[at_rest.sizes] - self._fresh - {(name, at_rest.values[name])}
        return self._is_opaque or any(each == name for each, _ in new)


class FixtureWatch:
    """Compares the fixtures of `searched` in one run. Only the test uses `own_folder`."""

    def __init__(self, searched: SearchedValues, own_folder: Path | None) -> None:
        self.searched = searched
        self._own_folder = str(own_folder or "")
        self._after_setup: dict[str, _Snapshot] = {}
        self._before_teardown: dict[str, _Snapshot] = {}
        self._at_end: dict[str, str] | None = None

    async def after_setup(self, run: Instance, name: str, parts: dict[str, list[Any]]) -> None:
        """Hash the `parts` of each fixture so far, of which `name` is the last."""
        self._after_setup[name] = await self._snapshot(run, parts)

    async def before_teardown(self, run: Instance, name: str, parts: dict[str, list[Any]]) -> None:
        if name not in self._before_teardown:
            self._before_teardown[name] = await self._snapshot(run, parts)

    def at_end(self, run: Instance) -> None:
        self._at_end = sandboxed(None, _shared_of, run)

    @property
    def has_changed_globals(self) -> bool:
        """Whether the setup of a fixture has changed a global, a patch or a file."""
        return any(snapshot.shared or snapshot.files for snapshot in self._after_setup.values())

    def unchanged(self) -> list[str]:
        """Return the fixtures that neither the test nor a later fixture has changed."""
        if self._at_end is None:
            return []
        order = list(self._after_setup)
        before = self._after_setup[order[-1]]
        after = self._before_teardown[order[-1]]
        # Any fixture may hold a file, or be the target of a new task or timer.
        if (
            before.files != after.files
            or before.sizes != after.sizes
            or self._undoes(before, after)
        ):
            return []
        found = []
        for name, first in self._after_setup.items():
            last = self._before_teardown[name]
            is_same = all(self._is_same(name, first, later) for later in (before, after, last))
            is_changed = self._undoes(first, last) or self.searched.differs(name, before)
            if is_same and not is_changed:
                found.append(name)
        return found

    def _is_same(self, name: str, old: _Snapshot, new: _Snapshot) -> bool:
        """Return whether the fixture `name`, and all that `old` has, is the same in `new`."""
        if old.background != new.background and self._has_started(name):
            return False
        is_kept = (
            old.shared.items() <= new.shared.items() and old.files.items() <= new.files.items()
        )
        return is_kept and old.values[name] == new.values[name]

    def _undoes(self, old: _Snapshot, new: _Snapshot) -> bool:
        """Return whether a teardown hides a change from `old` to `new`.

        Any other change to a global is still there at the end, and is a loss under its own name.
        """
        assert self._at_end is not None
        return not new.shared.items() - old.shared.items() <= self._at_end.items()

    def _has_started(self, name: str) -> bool:
        """Return whether the setup of the fixture `name` may have added to the background."""
        order = list(self._after_setup)
        own = self._after_setup[name]
        if name == order[0]:
            return any(own.sizes)
        return own.background != self._after_setup[order[order.index(name) - 1]].background

    async def _snapshot(self, run: Instance, parts: dict[str, list[Any]]) -> _Snapshot:
        await asyncio.sleep(_PAUSE_SECONDS)
        return sandboxed(None, self._hash, run, parts)

    def _hash(self, run: Instance, parts: dict[str, list[Any]]) -> _Snapshot:
        digest = partial(_digest, run.sandbox, run.isolation.reachable.names)
        values = {name: digest(own) for name, own in parts.items()}
        tasks, threads, events, sockets = background = _background_of(run.loop)
        stacks = [(thread.strand.stack or read_stack(thread))[0] for thread in threads]
        going_on = digest([tasks, stacks, events, sockets])
        sizes = tuple(map(len, background))
        return _Snapshot(values, going_on, sizes, self._files(run), _shared_of(run))

    def _files(self, run: Instance) -> dict[str, Any]:
        """Return the content of each file and folder that the run has changed."""
        disk = run.sandbox.disk
        if disk is None:
            return {}
        own = self._own_folder
        paths = [path for path in changed_paths(disk.overlay) if not own or not is_below(path, own)]
        return {path: _content(Path(disk.overlay.root + path)) for path in paths}


def _content(path: Path) -> Any:
    if path.is_symlink():
        return path.readlink()
    if path.is_dir():
        return path.stat().st_mode, {entry.name: _content(entry) for entry in path.iterdir()}
    return path.is_file() and (path.stat().st_mode, path.read_bytes())


def _background_of(loop: Any) -> list[list[Any]]:
    """Return the tasks of `loop` besides the test, its threads, pending events and sockets."""
    tasks = [task for task in loop.tasks if not task.done() and task is not _test_task()]
    threads = [thread for thread in loop.threads.all if thread.number and not thread.is_idle]
    events = [payload for _, payload in loop.pending.values()]
    sockets = [*loop.network.bound.values(), *loop.network.ends.values()]
    return [tasks, threads, events, sockets]


def _test_task() -> Any:
    return asyncio.current_task() if asyncio._get_running_loop() else None


def _shared_of(run: Instance) -> dict[str, str]:
    parts: dict[str, list[Any]] = {}
    copies = run.start.copies
    copied = set(map(id, copies.values()))
    for place, held in run.isolation.changed().items():
        if not differ(held, run.start.get(place, place.first)):
            continue
        for path, value in place.changes(held):
            if id(value) not in copied:
                parts.setdefault(f"{id(place.owner)} {path}", []).append(value)
    for owner, name, held in run.sandbox.patches.parts():
        parts[f"patch {id(owner)} {name}"] = [held]
    for original in run.isolation.changed_copies(run.start):
        parts[f"copy {id(original)}"] = [copies[id(original)]]
    if run.sandbox.is_seeded:
        parts["random"] = [run.sandbox.seeded]
    known = run.isolation.reachable.names
    return {key: _digest(run.sandbox, known, values) for key, values in parts.items()}


def _digest(sandbox: Any, known: dict[int, str], parts: Iterable[Any]) -> str:
    encoder = _Encoder(sandbox, known)
    encoder.all(parts)
    return encoder.digest()


def _name_of(kind: type) -> str:
    return f"{kind.__module__}.{kind.__name__}"


class _Encoder(HeapEncoder):
    """Hashes objects as for a state, with what `sandbox` keeps for locks and queues."""

    def __init__(self, sandbox: Any, known: dict[int, str]) -> None:
        super().__init__(known, Walk({}).plans)
        self._locks = sandbox.locks
        self._test = _test_task()

    def add(self, value: Any) -> None:
        if type(value) in ATOMS:
            self._atom(value, type(value))
        elif value is self._test:  # A task group holds it.
            self.add(None)
        elif type(value) is ThreadPoolExecutor:  # Its idle workers make no difference.
            self.all((value._shutdown, value._broken, value._max_workers))
        elif (unhashed := _UNHASHED.get(_name_of(type(value)))) and id(value) not in self.known:
            if not self.has_visited(value):
                self.seen[id(value)] = len(self.seen)
                self._named({name: each for name, each in vars(value).items() if name != unhashed})
        elif issubclass(type(value), threading.local):
            raise Opaque("a thread-local")
        else:
            super().add(value)
            if issubclass(type(value), _IN_SANDBOX):
                self.all(self._locks.queues.get(value, ((), ()))[0])
                self.add(self._locks.held.get(value))
