"""State whose change is not an error by itself, because it may be only a cache or a log.

That is the state of libraries, replaced functions, and the globals of scripts and properties. If it
has changed, the calls of a search are repeated with each of several *versions* of it: the first,
the last, and some between. A call that then has another result depends on that state.
"""

from __future__ import annotations

import io
import logging
import queue
import sys
import threading
from builtins import id  # A check for determinism replaces the builtin.
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from operator import is_
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary, WeakValueDictionary

from happysim.sandbox.cached_results import CACHED, LibraryResults, MutatedResults
from happysim.sandbox.cpython import ATOMS, attributes_of, base_in_c, slots_of
from happysim.sandbox.named_places import AttributeNames, Walk
from happysim.sandbox.older_threads import older_threads
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.place_names import Place
from happysim.sandbox.rejecting_sandbox import is_free_module
from happysim.sandbox.saved_values import Attribute, Global, Undo, saved_attributes, saved_contents
from happysim.sandbox.uninterrupted import uninterrupted
from happysim.sandbox.value_summaries import (
    CODE,
    PARTS_MAX,
    is_iterator,
    parts_of,
    state_reader_of,
    summary_of,
)

# How the names of happysim's own modules begin.
SHIPPED = "happysim."
# The objects of these packages only record what happens, or they hold a whole session.
_RECORDERS = frozenset(
    {"opentelemetry", "prometheus_client", "rich", "tqdm"}
    | {"unittest", "_pytest", "pluggy", "hypothesis"}
    | {"threading", "concurrent", "asyncio", "multiprocessing", "os", "typing"}
)
# A version with more objects is incomplete, so it cannot be put back.
_OBJECTS_MAX = 5 * PARTS_MAX
# The versions between the first and the last are recorded only for this much state.
_SMALL_ITEMS_MAX = PARTS_MAX
_VERSIONS_MAX = 8
# A library's object gets a version for each of its first changes, because a later step may undo
# one. A cache changes all the time, and must leave versions for other objects.
_CHANGES_OF_PART_MAX = 4
_BRIEF_VERSIONS_MAX = 12
# The items that may be compared for that: about 0.3 s of work, and a few more with each call.
_FIRST_WORK = 5_000_000
_WORK_PER_CALL = 128
# The items that may be put back for the repeated calls with one version, about 0.1 s of work.
_RESTORED_ITEMS_MAX = 2_000_000
# The versions that sequences of calls may make, and the calls with those: about 1 s of work.
_MADE_VERSIONS_MAX = 400
_CALLS_WITH_MADE_VERSIONS_MAX = 10_000
# The newest protocol under which buffers give their data as plain bytes.
_PICKLE_PROTOCOL = 4
_WEAK_DICTS = (WeakKeyDictionary, WeakValueDictionary)
_NO_PLACE = Place("", "", "")
_Look = Callable[[], Any]
# Repeats a call of the user's code. It returns the error to report if the result is another one.
RepeatedCall = Callable[[], Exception | None]


class _Part(NamedTuple):
    """A variable or an object in `place`: its `contents`, and how to `read` and `restore` them.

    `restore` is None if that is impossible, as for an iterator. If it `is_copied`, each `read`
    gives new objects, so those are compared by value. If it `has_keys`, those come first.
    """

    place: Place
    read: Callable[[], list[Any]]
    contents: list[Any]
    restore: Undo | None
    is_copied: bool
    has_keys: bool

    def has_changed(self) -> bool:
        present = self.read()
        if len(present) != len(self.contents):
            return True
        if self.is_copied:
            return present != self.contents
        return not all(map(is_, present, self.contents))

    def has_kept_all(self) -> bool:
        """Return whether it still has each of its entries, in any order, as a cache does."""
        return not self.is_copied and self._entries(self.contents) <= self._entries(self.read())

    def _entries(self, contents: list[Any]) -> Counter[object]:
        keys = list(map(_key_of, contents))
        half = len(keys) // 2
        return Counter(zip(keys[:half], keys[half:], strict=True) if self.has_keys else keys)


def _key_of(value: Any) -> object:
    """Return a key for `value`: an atom or a tuple counts by value, and all else by identity."""
    if type(value) is tuple:
        return tuple(map(_key_of, value))
    return (type(value), value) if type(value) in ATOMS else id(value)


def _size_of(part: _Part) -> int:
    return 10 + len(part.contents)  # A call takes as long as ten items.


class _Version:
    """The contents of some variables and of all the objects in them, at one moment."""

    def __init__(self, ownership: Ownership) -> None:
        self.parts: list[_Part] = []
        self.caches: list[tuple[Place, Any]] = []
        self.size = 0
        self.is_complete = True
        self._ownership = ownership
        self._seen: dict[int, object] = {}

    def add(self, place: Place, look: _Look) -> None:
        if isinstance(look, AttributeNames):
            restore = partial(_restore_methods, look.kind, _methods_of(look.kind))
            self._add_part(place, lambda: [*_methods_of(look.kind).values()], restore)
            return
        if isinstance(look, Global | Attribute):
            self._add_part(place, lambda: [look()], look.saved())
        self.add_objects(place, [look()])

    def add_objects(self, place: Place, roots: Iterable[object]) -> None:
        pending = deque(roots)
        while pending:
            value = pending.popleft()
            if not self.lacks(value):
                continue
            if len(self._seen) >= _OBJECTS_MAX:
                self.is_complete = False
                return
            self._seen[id(value)] = value
            pending += self._add_object(place, value)

    def add_shallow(self, values: Iterable[object]) -> None:
        """Add the contents of each of `values`, however many, but not of the objects in them."""
        for value in values:
            if id(value) not in self._seen:
                self._seen[id(value)] = value
                self._add_object(_NO_PLACE, value)

    def lacks(self, value: object) -> bool:
        """Return whether `value` may have contents, and has not been added."""
        return not (type(value) in ATOMS or id(value) in self._seen or self._is_skipped(value))

    def _is_skipped(self, value: object) -> bool:
        kind = type(value)
        if kind in CODE or issubclass(kind, type):
            return True
        if issubclass(kind, _WEAK_DICTS):  # Their module is ignored.
            return False
        return state_reader_of(value) is None and is_ignored(kind.__module__, self._ownership)

    def _add_object(self, place: Place, value: Any) -> list[Any]:
        """Add the contents of `value`, and return the objects among them."""
        kind: Any = type(value)
        if kind is CACHED:
            self.caches.append((place, value))
            return []
        if kind in (io.StringIO, io.BytesIO) and not value.closed:
            restore = partial(value.__setstate__, value.__getstate__())
            self._add_part(place, partial(_contents_of_file, value), restore, is_copied=True)
            return []
        # A `Queue` has all of its state in its attributes.
        if not issubclass(kind, queue.Queue) and (read_state := state_reader_of(value)):
            self._add_part(place, lambda: [summary_of(read_state(), self._ownership)], None)
            return []
        if issubclass(kind, threading.local):  # It has a dict for each thread.
            return [threading.local.__getattribute__(value, "__dict__")]
        has_data = hasattr(kind, "getstate") or hasattr(kind, "tobytes")
        if has_data or is_iterator(kind) or kind is ContextVar:
            self._add_part(place, lambda: [summary_of(value, self._ownership)], None)
            return []
        if _is_hash(kind):
            self._add_part(place, lambda: [_digest_of(value)], None)
            return []
        if issubclass(kind, _WEAK_DICTS):
            entries = dict(value.items())
            restore = partial(_restore_entries, value, entries)
            self._add_part(place, lambda: _items_in(dict(value.items())), restore, has_keys=True)
            return _items_in(entries)
        is_container = issubclass(kind, dict | list | set | deque)
        if is_container:
            read = partial(_items_in, value)
            self._add_part(place, read, saved_contents(value), has_keys=issubclass(kind, dict))
        elif _may_change_in_c(kind) and _pickled_state(value) is not None:
            self._add_part(
                place, lambda: [summary_of(_pickled_state(value), self._ownership)], None
            )
        if kind.__dictoffset__ or slots_of(kind):
            read = partial(_attributes_in, value)
            self._add_part(place, read, saved_attributes(value), has_keys=True)
        held = _items_in(value) if is_container else parts_of(value, self._ownership)
        return [*attributes_of(value).values(), *(held or ())]

    def _add_part(
        self,
        place: Place,
        read: _Look,
        restore: Undo | None,
        *,
        is_copied: bool = False,
        has_keys: bool = False,
    ) -> None:
        part = _Part(place, read, read(), restore, is_copied or restore is None, has_keys)
        self.parts.append(part)
        self.size += _size_of(part)

    def changed(self) -> list[_Part]:
        return [part for part in self.parts if part.has_changed()]

    def update(self, changed: Collection[_Look], dropped: Collection[Place]) -> None:
        """Read the parts in `changed` again, with their new objects. Forget those of `dropped`."""
        self.parts = [part for part in self.parts if part.place not in dropped]
        for at, part in enumerate(list(self.parts)):
            if part.read in changed:
                contents = part.read()
                self.parts[at] = part._replace(contents=contents)
                if not part.is_copied:
                    self.add_objects(part.place, contents)
        self.size = sum(map(_size_of, self.parts))

    def restore(self) -> None:
        # The methods of a container that is put back may change later parts, its attributes.
        for part in self.parts:
            if part.restore is not None and part.has_changed():
                # An object rejects the assignment, or a file is closed.
                with suppress(AttributeError, TypeError, ValueError):
                    part.restore()

    def summaries(self, places: Iterable[Place]) -> list[list[Any]]:
        return list(map(self.summary, places))

    def summary(self, place: Place) -> list[Any]:
        """Return the contents of `place`, with only the class of each object."""
        parts = [part for part in self.parts if part.place == place]
        return [part.contents if part.is_copied else _marks(part.contents) for part in parts]


class _Shipped:
    """Contains the classes and functions of happysim's protocols, which have no state."""

    def __contains__(self, code: object) -> bool:
        return str(code.__module__).startswith(SHIPPED)


class SuspectState:
    """The versions of some variables, and of the objects that they hold."""

    def __init__(self, ownership: Ownership) -> None:
        self._ownership = ownership
        self._variables: list[tuple[Place, _Look]] = []
        self._first = _Version(ownership)
        self._later: list[_Version] = []
        self._changed: set[Place] = set()
        # The parts that are compared after each call, with their latest contents.
        self._followed = _Version(ownership)
        self._caches: list[tuple[Place, LibraryResults]] = []
        self._has_skipped_call = False
        self._is_repeating = False
        self._changes_of = Counter[_Look]()
        self._brief_versions = 0
        # The variables that have had a value which is in no version.
        self._missed: set[Place] = set()
        self._work = _FIRST_WORK

    @classmethod
    def named_by(cls, roots: Sequence[object], ownership: Ownership) -> SuspectState:
        """Return the state of the variables that the user's code in `roots` names."""
        walk = Walk(ownership, _Shipped())
        walk.follow(roots)
        state = cls(ownership)
        for place, look in walk.places.items():
            if not isinstance(look, AttributeNames | MutatedResults) and type(look()) not in CODE:
                state.add(place, look)
        return state

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle as empty, because another process has its own variables."""
        return SuspectState, (self._ownership,)

    def add(self, place: Place, look: _Look, *, is_of_library: bool = False) -> None:
        """Record the variable `place`, which `look` reads.

        If it `is_of_library`, `note_brief_change` compares it too.
        """
        self._variables.append((place, look))
        for version in (self._first, *self._later):
            version.add(place, look)
        if is_of_library:
            self._followed.add(place, look)
            self._add_cached_results()

    def _add_cached_results(self) -> None:
        """Record the new results of the caches among the followed objects, as variables."""
        while self._followed.caches:
            place, cached = self._followed.caches.pop()
            self._caches.append((place, LibraryResults(cached, self._ownership)))
        for place, cache in list(self._caches):
            if results := tuple(filter(self._followed.lacks, cache.if_any_is_new())):
                self.add(place, partial(tuple, results), is_of_library=True)

    def mutated_cache(self) -> Place | None:
        """Return a cache whose new results differ from fresh ones, if there is one."""
        if not self._caches:
            return None
        mutated = (place for place, cache in self._caches if cache.are_mutated())
        with self._kept():
            return next(mutated, None)

    def count_call(self) -> bool:
        """Count a call of a handler. Return whether `note_brief_change` is to follow it."""
        if self._is_repeating:
            return False
        self._work += _WORK_PER_CALL
        is_affordable = self._followed.size <= self._work
        self._has_skipped_call |= not is_affordable
        return is_affordable and bool(self._followed.parts or self._caches)

    def uncompared_place(self) -> Place | None:
        """Return the largest variable of a library, if a brief change may have gone unseen."""
        if self._followed.is_complete and not self._has_skipped_call:
            return None
        sizes = Counter[Place]()
        for part in self._followed.parts:
            sizes[part.place] += _size_of(part)
        return max(sorted(sizes), key=sizes.__getitem__, default=None)

    def note_brief_change(self) -> None:
        """Record the present version if a part of a library has changed, and seldom did before."""
        self._work -= self._followed.size
        self._add_cached_results()
        changed = {part.read: part for part in self._followed.changed()}
        if not changed:
            return
        self._changed.update(part.place for part in changed.values())
        self._changes_of.update(changed.keys())
        is_new = any(self._changes_of[read] <= _CHANGES_OF_PART_MAX for read in changed)
        if is_new and self._brief_versions < _BRIEF_VERSIONS_MAX:
            self._brief_versions += 1
            self._later.append(self._present())
        else:
            overwritten = (part for part in changed.values() if not part.has_kept_all())
            self._missed.update(part.place for part in overwritten)
        self._followed.update(changed.keys(), self._missed)

    def note_version(self) -> None:
        """Record the present version, if it is new and that takes little time."""
        latest = self._later[-1] if self._later else self._first
        periodic = len(self._later) - self._brief_versions
        if periodic >= _VERSIONS_MAX or latest.size > _SMALL_ITEMS_MAX:
            return
        if changed := latest.changed():
            self._changed.update(part.place for part in changed)
            self._later.append(self._present())

    def changed_places(self) -> list[Place]:
        """Return the variables that have had more than one version."""
        return sorted(self._changed.union(part.place for part in self._first.changed()))

    def _present(self) -> _Version:
        version = _Version(self._ownership)
        for place, look in self._variables:
            version.add(place, look)
        return version

    def repeat(
        self, calls: Sequence[RepeatedCall], *, tries_sequences: bool = False
    ) -> list[Place]:
        """Make each of `calls` with each version, and then leave the state as it is now.

        If it `tries_sequences`, the state that any calls make of the first is a version too.
        Raise the first error that a call returns. Return the variables whose earlier versions could
        not be tried with all of them.
        """
        changed = self.changed_places()
        if older_threads(self._ownership):  # Their writes would be lost.
            return changed
        untried = set(self._missed)
        with self._kept() as last:
            versions = [last, self._first, *self._later]
            if not all(version.is_complete for version in versions):
                untried.update(changed)
            for version in versions:
                if not version.is_complete:
                    continue
                version.restore()
                untried.update(part.place for part in version.changed())
                if not _makes_all(calls, version, may_raise=version is not last):
                    untried.update(changed)
            if tries_sequences and not untried and not self._tries_sequences(calls, changed):
                untried.update(changed)
        return sorted(untried)

    def _tries_sequences(self, calls: Sequence[RepeatedCall], places: list[Place]) -> bool:
        """Make all `calls` after each sequence of them that changes `places`, shortest first.

        Return False if those sequences give too many versions, or if a call raises.
        """
        versions_max = min(_MADE_VERSIONS_MAX, _CALLS_WITH_MADE_VERSIONS_MAX // (len(calls) or 1))
        versions = [self._first]
        summaries = [self._first.summaries(places)]
        are_all_tried = True
        for version in versions:  # It grows meanwhile.
            for make_call in calls:
                if not _makes_all([make_call], version, may_raise=True):
                    return False
                if not (are_all_tried and version.changed()):
                    continue
                made = self._present()
                summary = made.summaries(places)
                if summary in summaries:
                    continue
                are_all_tried = len(versions) <= versions_max and made.is_complete
                if are_all_tried:
                    versions.append(made)
                    summaries.append(summary)
        return are_all_tried

    def growing_places(self, calls: Sequence[RepeatedCall]) -> list[Place]:
        """Return the variables that go on changing if `calls` are repeated, unlike a cache."""
        places = self.changed_places()
        rounds = []
        with self._kept():
            for _ in range(2):
                for make_call in calls:
                    if error := make_call():
                        raise error
                rounds.append(self._present())
        return [place for place in places if rounds[0].summary(place) != rounds[1].summary(place)]

    @contextmanager
    def _kept(self) -> Iterator[_Version]:
        """Yield the present version, and put it back after the block."""
        last = self._present()
        # An object that is out of reach by now may have other owners.
        others = _Version(self._ownership)
        for version in (self._first, *self._later):
            others.add_shallow(version._seen.values())
        # A lazy setup that runs again would add its handler to a logger again.
        loggers = (logging.root, *logging.root.manager.loggerDict.values())
        others.add_shallow(log.handlers for log in loggers if isinstance(log, logging.Logger))
        try:
            self._is_repeating = True
            yield last
        finally:
            self._is_repeating = False
            _restore_all(others, last)


def _makes_all(calls: Sequence[RepeatedCall], version: _Version, *, may_raise: bool) -> bool:
    """Make each of `calls` with `version`, and raise the first error that one returns.

    Return False if they are too many, or if one raises and it `may_raise`.
    """
    affordable = calls[: _RESTORED_ITEMS_MAX // (version.size + 1)]
    are_all_made = len(affordable) == len(calls)
    for make_call in affordable:
        version.restore()
        try:
            error = make_call()
        except Exception:
            if not may_raise:
                raise
            # It may be a lazy setup, whose other effects were not undone.
            are_all_made = False
            continue
        if error is not None:
            raise error
    return are_all_made


@uninterrupted
def _restore_all(*versions: _Version) -> None:
    for version in versions:
        version.restore()


def is_outside_runs(module: object) -> bool:
    """Return whether `module` is exempt from the sandbox, and holds no values for its callers."""
    return is_free_module(module) and module != "structlog.contextvars"


def is_ignored(module: object, ownership: Ownership) -> bool:
    """Return whether no result depends on the objects of `module`, such as loggers and metrics."""
    if is_outside_runs(module) or str(module).partition(".")[0] in _RECORDERS:
        return True
    return ownership.of_module(module) is Owner.ENGINE


def texts_of(places: Collection[Place]) -> str:
    """Return the descriptions of the first of `places`, for an error."""
    return " or ".join(sorted({place.text for place in places})[:3])


def _may_change_in_c(kind: type) -> bool:
    """Return whether the objects of `kind` have data in C, and are not hashed by that data."""
    hash_function: object = kind.__hash__
    return hash_function in (None, object.__hash__) and base_in_c(kind) is not object


def _is_hash(kind: type) -> bool:
    """Return whether `kind` is a hash of the standard library, which reading does not change."""
    return kind.__module__ in sys.stdlib_module_names and hasattr(kind, "hexdigest")


def _digest_of(hashed: Any) -> Any:
    # A hash of variable length, such as SHAKE, has the size 0.
    return hashed.digest() if hashed.digest_size else hashed.digest(16)


def _restore_entries(mapping: Any, entries: dict[Any, Any]) -> None:
    mapping.clear()
    mapping.update(entries)


def _pickled_state(value: Any) -> list[Any] | None:
    """Return the data by which `pickle` would rebuild `value`, or None if it cannot."""
    try:
        _, *state = value.__reduce_ex__(_PICKLE_PROTOCOL)
    except Exception:
        return None
    return [list(part) if isinstance(part, Iterator) else part for part in state]


def _items_in(container: Any) -> list[Any]:
    if isinstance(container, OrderedDict):  # It keeps its order outside the dict.
        return [*OrderedDict.keys(container), *OrderedDict.values(container)]
    if isinstance(container, dict):
        return [*dict.keys(container), *dict.values(container)]
    return list(container)


def _contents_of_file(file: io.StringIO | io.BytesIO) -> list[Any]:
    return [] if file.closed else [file.getvalue(), file.tell()]


def _attributes_in(value: object) -> list[Any]:
    return _items_in(attributes_of(value))


def _marks(contents: list[Any]) -> list[Any]:
    return [value if type(value) in ATOMS else type(value) for value in contents]


def _methods_of(kind: type) -> dict[str, Any]:
    members = vars(kind).items()
    return {name: value for name, value in members if type(value) in CODE and name[:2] != "__"}


def _restore_methods(kind: type, methods: dict[str, Any]) -> None:
    for name in _methods_of(kind).keys() - methods.keys():
        delattr(kind, name)
    for name, method in methods.items():
        if vars(kind).get(name) is not method:
            setattr(kind, name, method)
