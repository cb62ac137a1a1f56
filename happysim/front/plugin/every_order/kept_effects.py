"""Makes the effects of an ended run real: its changes to objects, patches, environment and files.

Either all are kept or none, because a part could be a state that the test never leaves. None are
kept if one has a meaning only inside its run, as an emulated socket or a virtual time has.
"""

from __future__ import annotations

import _thread
import gc
import io
import logging
import os
import threading
import time
import types
import weakref
from collections import Counter, deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from contextvars import Context
from functools import cached_property, partial
from itertools import count
from pathlib import Path
from typing import Any

from happysim.front.plugin.every_order.kept_caches import can_refill, refill
from happysim.front.plugin.every_order.kept_files import changed_paths, keep_file
from happysim.programs.clock import EXACTLY
from happysim.programs.heap.changes import differ
from happysim.programs.heap.copies import cache_entries
from happysim.programs.heap.patches import Environment
from happysim.programs.heap.places import Attributes, Entries, Held, OfThread, Place, Slots
from happysim.programs.shims.files.overlay import is_below
from happysim.programs.states.instance import Instance
from happysim.sandbox.cpython import ATOMS, base_in_c, is_in_c
from happysim.sandbox.patching import ORIGINALS

# A virtual clock that has advanced by at most this is not ahead of the real one after a search.
_NO_LEAD_US = 5000
# The longest virtual time for which the real clock is awaited, as plain pytest would have slept.
_WAIT_MAX_US = 1_000_000
STARTED_MOCKS = "_active_patches"
# All runs share these.
_SHARED = (type, types.ModuleType, types.CodeType, logging.Logger)
# The classes in C that are hashed by address or not at all, and work outside the run as inside.
_PORTABLE: tuple[type, ...] = (
    *(dict, list, set, deque, bytearray, types.SimpleNamespace, BaseException, Context),
    *(types.CellType, partial, property, staticmethod, classmethod, count, io.StringIO, io.BytesIO),
    *(_thread.LockType, _thread.RLock, type(iter([])), type(iter(()))),
)


class Effects:
    """The effects of the ended run `instance`, which is swapped out but not closed.

    `elapsed_us` is the virtual time that it took.
    """

    def __init__(self, instance: Instance, elapsed_us: int) -> None:
        self._instance = instance
        self._start = instance.start
        self.elapsed_us = elapsed_us
        self._isolation = instance.isolation
        copies = set(map(id, self._start.copies.values()))
        # An older log handler has only written to the run's copy of its stream.
        self._patches = {
            place: held
            for place, held in instance.sandbox.patches.left_behind().items()
            if not (isinstance(place.owner, logging.Handler) and copies.intersection(map(id, held)))
        }
        self._has_no_times = False

    @property
    def sets_loop(self) -> bool:
        """True if the run has left an open event loop as the current one."""
        return self._instance.loop.current_loop in self._instance.loop.open_loops

    @property
    def leaks_loop(self) -> bool:
        """True if the run has left an event loop open that nothing can refer to any more."""
        loop = self._instance.loop
        is_left_open = bool(loop.open_loops - {loop.current_loop})
        if not is_left_open or has_threads(self._instance) or self._isolation.thread_locals:
            return False
        return self._are_objects_portable

    @property
    def may_be_far_ahead(self) -> bool:
        """Whether the effects may hold a time that is too far in the future to wait for."""
        has_real_clocks = self._instance.loop.config.real_clocks is not None
        return has_real_clocks and self._may_store_future_times and self.elapsed_us > _WAIT_MAX_US

    def compare_with_later(self, later: Effects) -> None:
        """Conclude that the effects hold no time, if a run that starts `later` stores the same."""
        own = self._numbers
        others = later._numbers
        is_comparable = all(type(value) in ATOMS for value in (*own, *others))
        self._has_no_times = is_comparable and own == others and not (self._paths or self._patches)

    def keep(self, temporary: Path | None) -> bool:
        """Make the effects real if all can be, and return whether.

        Files can be kept only below pytest's folder `temporary`.
        """
        disk = self._instance.sandbox.disk
        paths = self._paths
        if not all(temporary and is_below(path, str(temporary)) for path in paths):
            return False
        if self._depends_on_run or not self._are_objects_portable:
            return False
        if self._may_store_future_times:
            self._await_real_clock()
        for path in paths:
            assert disk is not None
            keep_file(disk.overlay.root + path, path)
        if disk is not None and disk.cwd:
            with suppress(FileNotFoundError):  # The test may have removed that folder.
                os.chdir(disk.cwd)
        for place, held in self._changes.items():
            place.write(held)
        for place, held in self._patches.items():
            _keep_patch(place, held)
        for cached in filter(can_refill, self._copied):
            refill(cached, self._start.copies[id(cached)])
        for stream, copy in self._streams:
            stream.__setstate__(copy.__getstate__())
        self._isolation.advance_counters(self._start)
        return True

    @cached_property
    def _copied(self) -> list[Any]:
        """The objects of which the run has changed its own copy."""
        return list(self._isolation.changed_copies(self._start))

    @property
    def _streams(self) -> list[tuple[Any, Any]]:
        """Each older `StringIO` that the run has changed, with the run's copy."""
        streams = (each for each in self._copied if type(each) is io.StringIO and not each.closed)
        pairs = ((stream, self._start.copies[id(stream)]) for stream in streams)
        return [(stream, copy) for stream, copy in pairs if not (copy.closed or vars(copy))]

    def _cache_entries(self) -> list[Any]:
        """Return the keys and results that the run has added to caches."""
        added = []
        for cached in filter(can_refill, self._copied):
            old = {id(result) for _, result in cache_entries(cached)}
            for key, result in cache_entries(self._start.copies[id(cached)]):
                added += [key] if id(result) in old else [key, result]
        return added

    @cached_property
    def _paths(self) -> list[str]:
        disk = self._instance.sandbox.disk
        return [] if disk is None else changed_paths(disk.overlay)

    @property
    def _depends_on_run(self) -> bool:
        """Whether the effects may rely on something that ends with the run, or is virtual."""
        loop = self._instance.loop
        sandbox = self._instance.sandbox
        if has_threads(self._instance) or not all(task.done() for task in loop.tasks):
            return True
        if sandbox.locks.held or any(items for items, _ in sandbox.locks.queues.values()):
            return True
        if sandbox.disk is not None and sandbox.disk.open:
            return True
        # The run's list of started mocks lacks those of its fixtures, which could then not stop.
        if any(place.name == STARTED_MOCKS and any(place.read()) for place in self._patches):
            return True
        can_wait = loop.config.real_clocks is not None and self.elapsed_us <= _WAIT_MAX_US
        if self._may_store_future_times and not can_wait:
            return True
        return bool(sandbox.identified) and self._may_store_numbers

    @property
    def _may_store_future_times(self) -> bool:
        is_read = self._instance.loop.clock.precision == EXACTLY and not self._has_no_times
        return is_read and self.elapsed_us > _NO_LEAD_US and self._may_store_numbers

    def _await_real_clock(self) -> None:
        """Wait until every time that the run has read is in the past."""
        end_ns = self._instance.loop.clock.origin_ns + 1000 * (self.elapsed_us + _NO_LEAD_US)
        now_ns = time.monotonic_ns()
        seconds = min((end_ns - now_ns) / 1e9, self.elapsed_us / 1e6)
        threading.Event().wait(seconds)  # A fixture may have mocked `time.sleep`.

    @property
    def _may_store_numbers(self) -> bool:
        """Whether the effects may hold a number in some form, such as a time or an `id`."""
        return bool(self._paths or self._patches or self._numbers)

    @cached_property
    def _numbers(self) -> list[Any]:
        """The values that the run has stored in older objects, and that may hold a number."""
        added = self._cache_entries()
        added += (copy.getvalue().removeprefix(old.getvalue()) for old, copy in self._streams)
        for place, held in self._changes.items():
            old = Counter(map(id, place.read()))
            for value in held:
                old[id(value)] -= 1
                if old[id(value)] < 0:
                    added.append(value)
        objects = list(_reachable(added, self._isolation.reachable.names))
        parts = [*added, *objects, *gc.get_referents(*objects)]
        # A dict does not list its keys for the collector if all are text.
        for value in objects:
            if issubclass(type(value), dict):
                parts += dict.keys(value)
        return list(filter(_may_be_number, parts))

    @cached_property
    def _changes(self) -> dict[Place, Held]:
        """The content that each location which the run has changed gets outside the run."""
        found = {}
        for place in self._instance.changed | self._start:
            before = self._start.get(place, place.first)
            after = self._instance.changed.get(place, place.first)
            # The thread of the run has ended, and its last values with it.
            if not differ(before, after) or type(place) is OfThread:
                continue
            found[place] = with_changes(place, before, after) if place.is_namespace else after
        return found

    @cached_property
    def _are_objects_portable(self) -> bool:
        """Whether all that the run has stored in older objects works outside the run."""
        # `advance_counters` repeats the changes to counters.
        kept = [each for each in self._copied if type(each) is count or can_refill(each)]
        if len(kept) + len(self._streams) < len(self._copied):
            return False
        new = self._cache_entries()
        for place, held in (*self._changes.items(), *self._patches.items()):
            old = set(map(id, place.read()))
            new += [each for each in held if id(each) not in old and type(each) is not Environment]
        copies = set(map(id, self._start.copies.values()))
        found = _reachable(new, self._isolation.reachable.names)
        return all(id(each) not in copies and _is_portable(each) for each in found)


def has_threads(run: Instance) -> bool:
    """Return whether a thread that `run` has started is still at work, or waits."""
    return any(thread.number and not thread.is_idle for thread in run.loop.threads.all)


def with_changes(place: Place, before: Held, after: Held) -> Held:
    """Return the present content of `place`, changed as from `before` to `after`.

    Other keys keep their values, of which a run has copies or shims.
    """
    if not isinstance(place, Entries | Attributes | Slots):
        return after
    old = dict(place.pairs(before))
    new = dict(place.pairs(after))
    space = dict(place.pairs(place.read()))
    for name in old.keys() - new.keys():
        space.pop(name, None)
    for name, value in new.items():
        if name not in old or old[name] is not value:
            space[name] = value
    return (*space, *space.values())


def _keep_patch(place: Place, held: Held) -> None:
    if not held or type(held[0]) is not Environment:
        place.write(held)
    elif place.owner is os.environ:  # `os.environb` shares its variables.
        changed, deleted = held[0].parts()
        for name, value in changed:
            os.environ[os.fsdecode(name)] = os.fsdecode(value)
        for name in deleted:
            del os.environ[os.fsdecode(name)]


def _reachable(roots: Iterable[Any], older: Iterable[int]) -> Iterator[Any]:
    """Yield the objects that `roots` lead to, up to those that all runs share.

    `older` has the `id` of objects that existed before the run.
    """
    seen = set(older) - ORIGINALS.keys()
    waiting = list(roots)
    for value in waiting:
        kind = type(value)
        if kind in ATOMS or id(value) in seen or issubclass(kind, _SHARED):
            continue
        seen.add(id(value))
        if _package_of(kind.__module__) in ("_pytest", "typing"):
            continue
        yield value
        if kind is types.FunctionType:
            waiting += value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value)
        elif issubclass(kind, weakref.ref):
            waiting.append(weakref.ref.__call__(value))
        else:
            waiting += gc.get_referents(value)


def _may_be_number(value: Any) -> bool:
    """Return whether `value` itself, without the objects that it refers to, may hold a number."""
    kind = type(value)
    if kind is str:
        return any(map(str.isdigit, value))
    if kind in (bool, type(None), types.FunctionType, types.CellType) or issubclass(kind, _SHARED):
        return False
    return base_in_c(kind) not in (object, tuple, list, dict, set, frozenset, deque)


def _is_portable(value: Any) -> bool:
    """Return whether `value` itself works outside the run that has made it."""
    kind = type(value)
    if id(value) in ORIGINALS:  # A shim, which undoing a monkeypatch would install for good.
        return False
    if kind is types.FunctionType:
        return _package_of(value.__globals__.get("__name__")) != "happysim"
    if any(_package_of(base.__module__) == "happysim" for base in kind.__mro__):
        return False
    if issubclass(kind, threading.Thread):
        return False
    base: Any = next(filter(is_in_c, kind.__mro__))
    is_immutable = base.__hash__ not in (None, object.__hash__)
    return base is object or is_immutable or issubclass(base, _PORTABLE)


def _package_of(module: object) -> str:
    return str(module).partition(".")[0]
