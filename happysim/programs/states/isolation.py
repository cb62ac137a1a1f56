"""Isolation of globals: each run of a program has its own copy of all module-level state.

Nothing is imported twice. A run's changes are swapped out when it pauses and swapped in when it
resumes. Objects implemented in C that cannot be restored are copied for each run if possible, and
otherwise must not change.
"""

from __future__ import annotations

import _thread
import inspect
import sqlite3
import sys
import threading
from builtins import id
from collections.abc import Callable, Iterator
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from itertools import chain, count
from operator import call
from types import GeneratorType, ModuleType
from typing import Any, cast
from weakref import WeakSet

from happysim.content.garbage_collection import rare_collection
from happysim.model.note import sampled
from happysim.programs.clock import CLOCK_WORDS, monotonic_start_ns
from happysim.programs.config import ProgramConfig
from happysim.programs.errors import ProgramError, StartAgain
from happysim.programs.heap import orm, stable_hashes
from happysim.programs.heap.changes import Scanner, differ
from happysim.programs.heap.copies import (
    CACHED,
    COPIES,
    ITERATORS,
    UNWATCHED,
    cache_entries,
    can_copy,
    holds_any,
    with_copies,
)
from happysim.programs.heap.drawn_values import DrawnValues
from happysim.programs.heap.fingerprint import Opaque, digest
from happysim.programs.heap.fixture_patches import patched_values
from happysim.programs.heap.isolated_modules import MADE_BY_RUNS, is_isolated, is_tool
from happysim.programs.heap.places import Held, Place
from happysim.programs.heap.reachable import Reachable
from happysim.programs.heap.real_times import RealTimes
from happysim.programs.heap.thread_data import ThreadData, rewind_named
from happysim.programs.net import hidden_mocks
from happysim.programs.shims import repeatable
from happysim.programs.shims.files.preopened import FILE_TYPES, Preopened
from happysim.programs.shims.older_handlers import HandlerState, installed_filters
from happysim.programs.shims.table import install_shims
from happysim.programs.shims.time_and_random import program_id
from happysim.programs.shims.virtual_descriptors import guard_ctypes
from happysim.programs.states import late_imports
from happysim.programs.states.lingering import LINGERING
from happysim.sandbox.cpython import dict_of
from happysim.sandbox.intercept import is_exempt, sandboxed
from happysim.sandbox.open_files import reject_unguarded
from happysim.sandbox.ownership import Owner
from happysim.sandbox.real_files import CHECKED

_OF_SQLITE = (sqlite3.Connection, sqlite3.Cursor)
# The functions that read the state of a lock, bypassing the methods that a run patches in.
_LOCK_STATES = {
    _thread.LockType: _thread.LockType.locked,
    _thread.RLock: vars(_thread.RLock)["_is_owned"],
}
# Without these names, code neither reads a clock nor waits for a point in time.
_OF_TIME = CLOCK_WORDS | {"call_at", "timeout_at", "reschedule"}
_INSTEAD = "create it inside the program"
# The heap walk leaves no garbage, so the collector waits for this many new objects.
_OBJECTS_OF_WALK = 1_000_000
# An import concerns the isolations of all programs.
_ALIVE: WeakSet[Isolation] = WeakSet()


class Changed(dict[Place, Held]):
    """The current values of the globals, attributes and containers that differ from the initial.

    It holds either the changes of a run, or, if `is_outside`, those of the code around it.
    """

    # The `Isolation.version` with which the run began.
    version = 0
    is_outside = False
    # Only as `Isolation.fresh` returns it: the run's copies of objects, by the originals' `id`.
    copies: dict[int, Any]


class Isolation:
    """The initial globals of one program, and the means to swap a run's changes in and out."""

    @rare_collection(_OBJECTS_OF_WALK)
    def __init__(self, config: ProgramConfig) -> None:
        LINGERING.end()
        self.config, self.context = config, copy_context()
        # A list, so that a run can have its own copies of them.
        self.arguments = list(config.arguments)
        self.log_handlers = HandlerState(config.ownership)
        roots = {
            getattr(config.target, "__name__", "app"): config.target,
            "arguments": self.arguments,
            "patches": tuple(patched_values()),
            "log filters": installed_filters(),
            "log handlers": tuple(self.log_handlers.roots),
            "submit": config.submission and config.submission.submit,
        }
        self._roots = roots
        install_shims()
        repeatable.install()
        hidden_mocks.reveal_all(config.ownership)
        # Why an import cannot be checked. The module may have caught this error.
        self.rejection: ProgramError | None = None
        late_imports.preparing.append(self)
        try:
            self.reachable = Reachable({} if "state" in config.allows else roots, config.ownership)
        finally:
            late_imports.preparing.pop()
        # Whether a run has found that its event loop needs a thread of its own.
        self.needs_thread = False
        # The names of the classes that were seen in a set, and stay hashed by address.
        self.unordered: set[str] = set()
        self.loaded: set[str] = set()
        # The modules that exist outside of runs.
        self._modules = [*sys.modules.values()]
        # Incremented when existing runs become stale.
        self.version = 0
        # For each run that is entered now: the changes that were in effect before it.
        self._outer: list[Changed] = []
        self._has_stepped = False
        # The ids of the containers that `swap` has refilled, and that paused runs loop over.
        self._refilled: set[int] = set()
        self._iterated: set[int] = set()
        self._marks: dict[int, tuple[Any, Any]] = {}
        # Whether a run has recorded scheduler calls. They must replay alike, so from then on
        # `holds_times` and `holds_ids`, which add calls at the start, do not change.
        self.has_recorded = False
        # Whether the program's time counts from its start, as if it holds converted times.
        self.holds_times, self._classes_seen = False, 0
        # Whether it begins with ids of libraries, which differ after a restart.
        self.holds_ids = False
        self._analyze()
        self.check_threads()
        _ALIVE.add(self)
        # A set that lasts less than a step is in no fingerprint, so its classes are guessed.
        kinds = self.reachable.classes if self.reachable.makes_sets else []
        own = [each for each in kinds if config.ownership.of_module(each.__module__) is Owner.USER]
        if unstable := [*filter(stable_hashes.is_unstable, own + orm.classes_kept_in_sets())]:
            self.stabilize(unstable)

    def _analyze(self) -> None:
        """Index the objects that the program can reach, by how each is restored, copied or checked.

        No run's changes may be in effect meanwhile.
        """
        found = self.reachable
        self.thread_data = sandboxed(None, ThreadData, found, self._roots, self.config.ownership)
        real = self._convert_real_times()
        self.drawn = DrawnValues(self.config, found)
        self.holds_ids |= bool(self.drawn.own) and not self.has_recorded
        self._scanner = Scanner(found.places)
        for place, held in real.items():
            place.write(held)
            for outer in self._outer:
                outer.setdefault(place, held)
        # The places that `_refilled` covers.
        self._restored: set[Place] = set()
        self._containers = {id(each.container()) for each in found.places}
        stable_hashes.pin(found.objects)
        guard_ctypes(found.objects)
        hiding = [
            each
            for each in found.hiding
            if type(each) is not CACHED or is_isolated(each.__module__)
        ]
        self._guard_real_files()
        self._originals = Preopened(found.objects, self.config.name)
        self._copied = {id(each): each for each in hiding if can_copy(each)}
        copied = {*self._copied, *self._originals.ids}
        if self.reads_sys_modules:  # as after `from sys import modules`
            copied.add(id(sys.modules))
        holders = found.filled_places if copied else ()
        self._holders = [each for each in holders if holds_any(each.first, copied)]
        self._modules_with_id = [
            place
            for place in found.places
            if issubclass(type(place.owner), dict) and id(place.owner) in found.call_id
        ]
        may_hold_ids = found.filled_places if found.call_id else ()
        values = (each for place in may_hold_ids for each in place.first)
        self.stored_ids = {each for each in values if type(each) is int and each in found.names}
        # An open file has no mark, and each run has a copy of it.
        files = {id(each) for each in hiding if issubclass(type(each), FILE_TYPES)} & copied
        hiding = [each for each in hiding if id(each) not in files and type(each) not in UNWATCHED]
        # A run uses the original of a cache if its holder cannot be rebuilt, as one written in C.
        self._caches = [
            (each, each.cache_info()) for each in hiding if self._is_library_cache(each)
        ]
        hiding = [each for each in hiding if not self._is_library_cache(each)]
        self._marks = {
            id(each): (each, mark) for each in hiding if (mark := self._first_mark(each))
        }
        # Libraries have thousands of locks. While none has changed, their marks are not computed.
        marks = self._marks.values()
        self._other_marks = [each for each in marks if type(each[0]) not in _LOCK_STATES]
        locks = [each for each, _ in marks if type(each) in _LOCK_STATES]
        self._lock_readers = [_LOCK_STATES[type(each)].__get__(each) for each in locks]
        self._lock_states = [*map(call, self._lock_readers)]
        owners = [place.owner for place in found.places]
        by_id = {id(owner): owner for owner in owners if issubclass(type(owner), threading.local)}
        self.thread_locals = list(by_id.values())

    def check_threads(self) -> None:
        """Raise `ProgramError` if the program is known to share data with an older thread."""
        sharing = self.thread_data.sharing
        if sharing and "threads" not in self.config.allows:
            raise ProgramError(
                f"program {self.config.name} {sharing} it, so no search can schedule it; start "
                "the thread inside the program, or in an async fixture, or end it before the check"
            )
        possible = self.thread_data.possible_sharing
        if possible and "threads" not in self.config.allows:
            text = f"program {self.config.name} {possible}, by a computed name"
            self.config.notes.gaps.add(sampled(text))

    def _guard_real_files(self) -> None:
        """Keep the program's finalizers, and the objects in C that it holds, off the real files."""
        config, found = self.config, self.reachable
        if "files" in config.allows:
            return
        CHECKED.add(found.functions)
        views = (each for each in found.objects if type(each) is memoryview)
        roots = ((found.names[id(e)].rstrip("'"), e) for e in chain(found.hiding, views))
        if "state" in config.allows:  # Nothing has walked its objects.
            CHECKED.is_unknown = True
            space = {**getattr(config.target, "__globals__", {}), "app": config.target}
            roots = ((name, each) for name, each in space.items() if name[:2] != "__")
        quoted = ((f"`{name}`", each) for name, each in roots)
        reject_unguarded(quoted, f"program {config.name}", ProgramError)

    def _convert_real_times(self) -> dict[Place, Held]:
        """Convert the times that were read before the program began to its virtual clock.

        Return the original contents of the locations that held such times.
        """
        config, found = self.config, self.reachable
        if config.real_clocks and not self.has_recorded:
            self.holds_times = not CLOCK_WORDS.isdisjoint(found.words)
        has_clock = config.servers or not _OF_TIME.isdisjoint(found.all_words)
        if config.real_clocks is not None or not has_clock:
            return {}
        times = RealTimes(found.all_words, monotonic_start_ns(config))
        real = times.convert(found.filled_places)
        self.holds_times |= bool(times.names) and not self.has_recorded
        config.notes.assumptions.update(times.notes(found.classes[self._classes_seen :]))
        self._classes_seen = len(found.classes)
        return real

    def _is_library_cache(self, value: Any) -> bool:
        ownership = self.config.ownership
        return type(value) is CACHED and ownership.of_module(value.__module__) is Owner.LIBRARY

    def _first_mark(self, value: Any) -> Any:
        name = f"`{self.reachable.names[id(value)]}`, a {type(value).__name__}"
        try:
            return _mark(value, self.reachable.names)
        except Exception:  # `Opaque`, or an error from pickling an object in C
            notes = self.config.notes
            notes.assumptions.add(f"{name} that cannot be hashed, was assumed not to change")
            return None

    def fresh(self) -> Changed:
        """Return a new run's changes to the globals: its own copies of unrestorable objects."""
        copies = {key: COPIES[type(each)](each) for key, each in self._copied.items()}
        copies |= self._originals.copies() | {id(sys.modules): late_imports.MODULES_VIEW}
        found = Changed()
        found.version = self.version
        found.copies = copies
        for place in self._holders:
            found[place] = tuple(with_copies(each, copies) for each in place.first)
        for place in self._modules_with_id:
            space = {"id": program_id, **dict(place.pairs(found.get(place, place.first)))}
            found[place] = (*space, *space.values())
        return found

    def changed_copies(self, start: Changed) -> Iterator[Any]:
        """Yield the originals whose copies the run that began with `start` may have changed.

        The caches of libraries are left out.
        """
        if used := self._originals.used(start.copies):
            yield from (each for each in self.reachable.objects if id(each) in used)
        names = self.reachable.names
        for key, original in self._copied.items():
            copy = start.copies.get(key)
            if copy is None or self._is_library_cache(original):
                continue
            if type(original) is count:
                is_changed = repr(copy) != repr(original)
            elif type(original) is CACHED:
                is_changed = _results_in(copy) != _results_in(original)
            elif key in self._marks:
                is_changed = _has_changed(copy, self._marks[key][1], names)
            else:
                is_changed = True
            if is_changed:
                yield original

    def advance_counters(self, start: Changed) -> None:
        """Advance each `itertools.count` to its copy in the run that began with `start`."""
        for key, original in self._copied.items():
            while type(original) is count and repr(original) != repr(start.copies[key]):
                next(original)

    def changed(self) -> dict[Place, Held]:
        """Return the mutable locations that differ from their initial values, with their values."""
        return self._scanner.changed()

    def swap(self, wanted: Changed) -> Changed:
        """Enter or leave a run: apply the changes `wanted`, and return the previous changes."""
        is_stale = not wanted.is_outside and wanted.version != self.version
        # Such a run lacks its copies of what was imported since, and must not use the originals.
        found = Changed(self._put(sandboxed(None, self.fresh) | wanted if is_stale else wanted))
        found.version, found.is_outside = wanted.version, not wanted.is_outside
        if wanted.is_outside:
            self._outer.pop()
            late_imports.leave()
        else:
            self._outer.append(found)
            late_imports.enter(self)
        return found

    def _put(self, wanted: dict[Place, Held]) -> dict[Place, Held]:
        found = self.changed()
        for place in found:
            if place not in self._restored:
                self._note_refill(place)
            if place not in wanted:
                place.write(place.first)
        for place, held in wanted.items():
            place.write(held)
        return found

    def _note_refill(self, place: Place) -> None:
        """Record that `place` is restored, which makes the runs stale that loop over it."""
        self._restored.add(place)
        if (address := id(place.container())) not in self._refilled:
            self._refilled.add(address)
            for isolation in _ALIVE:
                isolation.version += address in isolation._iterated

    def may_pause_in(self, iterated: list[Any]) -> bool:
        """Return whether the current run may be suspended while it iterates over `iterated`.

        Restoring one of those containers for another run would disturb the iteration. If that
        happens later, the suspended run has to be discarded.
        """
        shared = self._containers.intersection(map(id, iterated))
        if not shared:
            return True
        changed = {id(each.container()) for each in self.changed()}
        if shared & changed or any(shared & each._refilled for each in _ALIVE):
            return False
        self._iterated |= shared
        return True

    @property
    def reads_sys_modules(self) -> bool:
        """True if the program's code may look a module up in `sys.modules`."""
        return "modules" in self.reachable.all_words

    def lacks(self, module: ModuleType) -> bool:
        """Return whether each run needs its own copy of the globals of `module`, and has none."""
        is_new = issubclass(type(module), ModuleType) and id(module) not in self.reachable.names
        is_new = is_new and not is_tool(type(module).__module__.partition(".")[0])
        is_new = is_new and module not in MADE_BY_RUNS
        return is_new and is_isolated(_name_of(module)) and "state" not in self.config.allows

    def note_if_made(self, module: object) -> None:
        """Add `module` to `MADE_BY_RUNS` if the run has created it by calling `ModuleType`."""
        if not issubclass(type(module), ModuleType) or id(module) in self.reachable.names:
            return
        if dict_of(module).get("__spec__") is not None:
            return
        if not any(module is known for known in self._modules):
            MADE_BY_RUNS.add(cast(ModuleType, module))

    def stabilize(self, kinds: list[type]) -> None:
        """Give objects of the classes `kinds` deterministic hashes; invalidate paused runs."""
        self.extend(partial(stable_hashes.stabilize, kinds))
        for each in _ALIVE:
            each.version += 1

    def stabilize_sets(self, objects: list[Any]) -> None:
        """Fix the order of the sets among a run's `objects`. May raise `StartAgain`."""
        kinds = stable_hashes.classes_in_sets(objects, self.reachable.names)
        self.unordered.update(kind.__name__ for kind in filter(stable_hashes.stays_unstable, kinds))
        if unstable := stable_hashes.unstable_among(kinds):
            self.stabilize(unstable)
            raise StartAgain

    def extend(self, load: Callable[[], Any], module: ModuleType | None = None) -> Any:
        """Call `load`, which may import modules, outside the run, and return its result.

        Each run then gets its own copy of the globals of `module`. The changes that `load` makes
        become part of the initial state of all programs.
        """
        path = {place: held for place, held in self.changed().items() if place.owner is sys.path}
        inside = self._put(self._outer[-1] | path) if self._outer else {}
        modules = set(sys.modules)
        before = {each: each.changed() for each in _ALIVE}
        try:
            loaded = load()
        finally:
            has_more = not all(map(is_exempt, sys.modules.keys() - modules))
            imported = [*sys.modules.values()]
            for isolation, earlier in before.items():
                isolation._modules = imported
                roots = [(_name_of(module), module)] if module and isolation is self else []
                isolation._adopt(earlier, roots, has_more)
            # The run will be discarded, but until then it must not touch the initial state of the
            # others.
            if self._outer:
                self._put(self.fresh() | inside)
        # The run must not go on, or a thread that the import has started would see its changes.
        self.check_threads()
        return loaded

    def _adopt(self, before: dict[Place, Held], roots: list[Any], has_more: bool) -> None:
        """Make all changes to globals since the snapshot `before` a part of the initial state.

        `roots` are further (name, object) pairs to isolate. `has_more` means that new modules were
        imported.
        """
        now = self.changed()
        moved = [
            each
            for each in now | before
            if differ(now.get(each, each.first), before.get(each, each.first))
        ]
        if not (moved or roots or has_more):
            return
        for place in moved:
            old = set(map(id, place.first))
            place.first = now.pop(place, place.first)
            new = [each for each in place.first if id(each) not in old]
            roots += [(place.name, each) for each in new if type(each) is not ModuleType]
            for outer in self._outer:
                outer.pop(place, None)
        if self._outer:
            for place in now:
                place.write(place.first)
        else:  # Its check may have ended long ago.
            now = dict(rewind_named(*change, self.reachable.all_words) for change in now.items())
        words, known = dict(self.reachable.words), len(self.reachable.names)
        self.reachable.extend(roots)
        # The words decide which scheduler calls a run makes, and earlier steps must replay alike.
        if self._has_stepped:
            self.reachable.words = words
        if moved or len(self.reachable.names) > known:
            self.version += 1
            self._analyze()
        for place, held in now.items():
            place.write(held)

    def check_version(self) -> None:
        """Raise `StartAgain` if the initial globals have changed since the current run began.

        An import by another run can do that.
        """
        if self._outer and self._outer[-1].version != self.version:
            raise StartAgain

    def check(self, is_thorough: bool = True) -> None:
        """Raise `ProgramError` if the run has changed an object that cannot be restored.

        Such objects are compared only if `is_thorough`. Raises `StartAgain` if the run is stale.
        """
        if self._outer:
            self.thread_data.note_changes()
        self.check_threads()
        if self.rejection is not None:
            raise self.rejection
        self.check_version()
        self._has_stepped = self.has_recorded = True
        if not is_thorough:
            return
        for cache, first in self._caches:
            if cache.cache_info() != first:
                package = cache.__module__.partition(".")[0]
                self.config.notes.assumptions.add(
                    f"some caches of {package} were shared by all runs"
                )
        cannot = f"program {self.config.name} cannot be isolated"
        are_locks_same = [*map(call, self._lock_readers)] == self._lock_states
        for value, mark in self._other_marks if are_locks_same else self._marks.values():
            if _has_changed(value, mark, self.reachable.names):
                name = self.reachable.names[id(value)].rstrip("'")
                raise ProgramError(
                    f"{cannot}: it changes `{name}`, a {type(value).__name__} that existed before "
                    f"it started{self.reachable.where(name)}; {_INSTEAD}"
                )


def _name_of(module: ModuleType) -> str:
    return str(dict_of(module).get("__name__"))


def _results_in(cached: Any) -> list[int]:
    return sorted(id(result) for _, result in cache_entries(cached))


def _has_changed(value: Any, mark: Any, names: dict[int, str]) -> bool:
    try:
        return bool(_mark(value, names) != mark)
    except Opaque:  # It could be hashed at first.
        return True


def _mark(value: Any, names: dict[int, str]) -> Any:
    """Return a digest that changes if `value` does.

    It leaves out the objects in `names`, because those are restored anyway.
    """
    if issubclass(type(value), _OF_SQLITE):
        with suppress(AttributeError, sqlite3.ProgrammingError):  # a cursor, or closed
            return [value.total_changes]
        return None
    if type(value) is GeneratorType and can_copy(value):
        return inspect.GEN_CREATED
    if type(value) is CACHED:
        return value.cache_info()
    if type(value) in ITERATORS:  # Only its position, because the container has its own places.
        return [value.__length_hint__()]
    if id(value) not in names:  # a run's copy
        return digest(value, known=names)[0]
    name = names.pop(id(value))
    try:
        return digest(value, known=names)[0]
    finally:
        names[id(value)] = name
