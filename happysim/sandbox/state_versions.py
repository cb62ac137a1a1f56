"""Records the contents of variables and of the objects in them, compares them and restores them."""

from __future__ import annotations

import io
import logging
import queue
import sys
import threading
from builtins import id  # A check for determinism replaces the builtin.
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from logging.handlers import BufferingHandler
from operator import is_
from types import FunctionType
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary, WeakValueDictionary

from happysim.sandbox.cached_results import CACHED
from happysim.sandbox.cpython import ATOMS, FROZEN_DICT, attributes_of, base_in_c, slots_of
from happysim.sandbox.library_places import MemberNames
from happysim.sandbox.named_places import AttributeNames
from happysim.sandbox.other_tools import is_mock
from happysim.sandbox.ownership import Ownership
from happysim.sandbox.place_names import Place
from happysim.sandbox.recorders import has_settings, is_ignored, readers_of, settings_of_mock
from happysim.sandbox.saved_values import Attribute, Global, Undo, saved_attributes, saved_contents
from happysim.sandbox.standard_settings import LEVELS_OF_LOGGERS, Setting
from happysim.sandbox.value_summaries import (
    CODE,
    PARTS_MAX,
    is_iterator,
    parts_of,
    state_reader_of,
    summary_of,
)

# A version with more objects is incomplete, so it cannot be put back.
_OBJECTS_MAX = 5 * PARTS_MAX
# The newest protocol under which buffers give their data as plain bytes.
_PICKLE_PROTOCOL = 4
_WEAK_DICTS = (WeakKeyDictionary, WeakValueDictionary)
_NO_PLACE = Place("", "", "")
Look = Callable[[], Any]


class Part(NamedTuple):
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

    @property
    def size(self) -> int:
        return 10 + len(self.contents)  # A call takes as long as ten items.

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


def _form_of(value: Any, numbers: dict[int, int]) -> object:
    """Return a canonical form of `value`. `numbers` stand for the addresses of new objects."""
    kind = type(value)
    if issubclass(kind, tuple):
        return kind, *(_form_of(item, numbers) for item in tuple.__iter__(value))
    if kind is FROZEN_DICT:  # Its `==` ignores the order.
        return kind, _form_of(tuple(value.items()), numbers)
    if issubclass(kind, frozenset):
        return kind, frozenset(_form_of(item, numbers) for item in value)
    if kind in (staticmethod, classmethod):
        return kind, _form_of(value.__func__, numbers)
    if kind is FunctionType and not (value.__closure__ or value.__defaults__ or vars(value)):
        return kind, id(value.__code__), id(value.__kwdefaults__)
    if kind in ATOMS or (id(value) in numbers and _is_value_in_c(kind)):
        return kind, value
    return (kind, None, numbers[id(value)]) if id(value) in numbers else id(value)


class Version:
    """The contents of some variables and of all the objects in them, at one moment."""

    def __init__(self, ownership: Ownership) -> None:
        self.parts: list[Part] = []
        self.caches: list[tuple[Place, Any]] = []
        # By variable: the names that read what a mock, a metric or a log in it has recorded.
        self.readers_of_records: dict[Place, set[str]] = {}
        self.size = 0
        self.is_complete = True
        self._ownership = ownership
        self._seen: dict[int, object] = {}

    def add(self, place: Place, look: Look) -> None:
        if isinstance(look, AttributeNames):
            restore = partial(_restore_methods, look.kind, _methods_of(look.kind))
            self._add_part(place, lambda: [*_methods_of(look.kind).values()], restore)
            return
        if isinstance(look, Setting):
            self._add_part(place, look, partial(look.restore, look()), is_copied=True)
            return
        if isinstance(look, MemberNames):
            self._add_part(place, look, None)
            return
        if isinstance(look, Global | Attribute):
            self._add_part(place, lambda: [look()], look.saved())
        self.add_objects(place, [look()])

    def add_objects(self, place: Place, roots: Iterable[object]) -> None:
        pending = deque(roots)
        while pending:
            value = pending.popleft()
            if type(value) not in ATOMS and (readers := readers_of(type(value))):
                self.readers_of_records.setdefault(place, set()).update(readers)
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

    def objects(self) -> Iterable[object]:
        return self._seen.values()

    def lacks(self, value: object) -> bool:
        """Return whether `value` may have contents, and has not been added."""
        return not (type(value) in ATOMS or id(value) in self._seen or self._is_skipped(value))

    def _is_skipped(self, value: object) -> bool:
        kind = type(value)
        if kind in CODE or issubclass(kind, type):
            return True
        if issubclass(kind, _WEAK_DICTS) or has_settings(value):  # Their modules are ignored.
            return False
        return state_reader_of(value) is None and is_ignored(kind.__module__, self._ownership)

    def _add_object(self, place: Place, value: Any) -> list[Any]:
        """Add the contents of `value`, and return the objects among them."""
        kind: Any = type(value)
        if kind is CACHED:
            self.caches.append((place, value))
            return []
        if issubclass(kind, logging.Logger):
            self._add_logger(place, value)
            buffers = [found for found in value.handlers if isinstance(found, BufferingHandler)]
            return [logging.root, *buffers]
        if kind in (io.StringIO, io.BytesIO) and not value.closed:
            restore = partial(value.__setstate__, value.__getstate__())
            self._add_part(place, partial(_contents_of_file, value), restore, is_copied=True)
            return []
        if read_state := _reader_of_unrestorable(value):
            self._add_part(place, lambda: [summary_of(read_state(), self._ownership)], None)
            return []
        if issubclass(kind, threading.local):  # It has a dict for each thread.
            return [threading.local.__getattribute__(value, "__dict__")]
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

    def _add_logger(self, place: Place, logger: logging.Logger) -> None:
        if logger is logging.root:
            self.add(place, LEVELS_OF_LOGGERS)
        elif logger.parent is None:  # `getLogger` does not know it.
            self.add(place, Attribute(logger, "level"))

    def _add_part(
        self,
        place: Place,
        read: Look,
        restore: Undo | None,
        *,
        is_copied: bool = False,
        has_keys: bool = False,
    ) -> None:
        part = Part(place, read, read(), restore, is_copied or restore is None, has_keys)
        self.parts.append(part)
        self.size += part.size

    def changed(self) -> list[Part]:
        return [part for part in self.parts if part.has_changed()]

    def update(self, changed: Collection[Look], dropped: Collection[Place]) -> None:
        """Read the parts in `changed` again, with their new objects. Forget those of `dropped`."""
        self.parts = [part for part in self.parts if part.place not in dropped]
        for at, part in enumerate(list(self.parts)):
            if part.read in changed:
                contents = part.read()
                self.parts[at] = part._replace(contents=contents)
                if not part.is_copied:
                    self.add_objects(part.place, contents)
        self.size = sum(part.size for part in self.parts)

    def restore(self) -> None:
        # The methods of a container that is put back may change later parts, its attributes.
        for part in self.parts:
            if part.restore is not None and part.has_changed():
                # An object rejects the assignment, or a file is closed.
                with suppress(AttributeError, TypeError, ValueError):
                    part.restore()

    def difference(self) -> list[Any] | None:
        """Return a canonical form of all changes since this version, or None if one is for good.

        An object of this version counts by its identity, and a new one by its contents.
        """
        changed = {at: part for at, part in enumerate(self.parts) if part.has_changed()}
        made = Version(self._ownership)
        made._seen = dict(self._seen)
        for part in changed.values():
            if part.restore is None:
                return None
            made.add_objects(part.place, part.read())
        numbers = {address: at for at, address in enumerate(made._seen) if at >= len(self._seen)}
        forms = [
            part.read() if part.is_copied else _form_of(tuple(part.read()), numbers)
            for part in (*changed.values(), *made.parts)
        ]
        return [*changed, *forms] if made.is_complete else None

    def summary(self, place: Place) -> list[Any]:
        """Return the contents of `place`, with only the class of each object."""
        parts = [part for part in self.parts if part.place == place]
        return [part.contents if part.is_copied else _marks(part.contents) for part in parts]


def _reader_of_unrestorable(value: Any) -> Look | None:
    """Return a function that reads the state of `value`, if that cannot be put back."""
    kind = type(value)
    if is_mock(kind):
        return partial(settings_of_mock, value)
    # A `Queue` has all of its state in its attributes.
    if not issubclass(kind, queue.Queue) and (read_state := state_reader_of(value)):
        return read_state
    has_data = hasattr(kind, "getstate") or hasattr(kind, "tobytes")
    if has_data or is_iterator(kind) or kind is ContextVar:
        return lambda: value
    return partial(_digest_of, value) if _is_hash(kind) else None


def _may_change_in_c(kind: type) -> bool:
    """Return whether the objects of `kind` have data in C, and are not hashed by that data."""
    return base_in_c(kind) is not object and not _is_value_in_c(kind)


def _is_value_in_c(kind: type) -> bool:
    """Return whether the objects of `kind` have data in C, and are hashed by that data."""
    hash_function: object = kind.__hash__
    return hash_function not in (None, object.__hash__) and base_in_c(kind) is not object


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
