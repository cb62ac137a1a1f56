"""Snapshots of the user's variables and the objects they refer to, and diffs of two snapshots.

A snapshot runs none of the program's code and keeps none of its objects alive, so it cannot change
the run. Plain data is copied in its frozen form. Any other object is a `Label` in its container,
and has its own entry for each attribute.
"""

from __future__ import annotations

import asyncio
import datetime as dt
import enum
import threading
from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from functools import lru_cache
from types import (
    CodeType,
    FrameType,
    FunctionType,
    GetSetDescriptorType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple

from happysim.content.describe import in_python
from happysim.content.freeze import freeze
from happysim.content.value_diff import UNSET, Edit, How, edits
from happysim.programs.heap.isolated_modules import is_tool
from happysim.programs.library import library_of
from happysim.programs.observing.local_variables import local_variables, loop_variables
from happysim.sandbox.cpython import FIELD_ATOMS, dict_of
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.stacks import variables_of

# How far a snapshot goes: in objects from a variable, in nested containers, and in all.
_HOPS_MAX, _NESTING_MAX, _ELEMENTS_MAX, _OBJECTS_MAX = 3, 4, 200, 200
# An object with no more attributes than these shows them in its label.
_FIELDS_MAX = 4
_TEXT_MAX = 60
_PRINTED = (dt.datetime, dt.date, dt.timedelta, Decimal)
_UUIDS = (("uuid", "UUID"), ("asyncpg.pgproto.pgproto", "UUID"))
_STORED = (GetSetDescriptorType, MemberDescriptorType)
_CONTAINERS = (dict, list, tuple, deque, set, frozenset)
# The attributes that hold the state of Python's locks, events, semaphores and queues.
_OF_PRIMITIVES = {
    **dict.fromkeys(("asyncio.locks", "threading"), ("_locked", "_value", "_flag")),
    **dict.fromkeys(("asyncio.queues", "queue"), ("_queue", "queue")),
}


@dataclass(frozen=True, repr=False)
class Label:
    """A placeholder for an object in a snapshot, which is displayed as `text`.

    Two labels are equal if they have the same `identity` and `state`.
    """

    text: str = field(compare=False)
    identity: int = 0
    state: str = ""

    def __repr__(self) -> str:
        return self.text


class Scope(NamedTuple):
    """The `variables` of a frame or a module, and a `key` that stays the same between snapshots.

    `assigned` are the names to report when they get their first value. `code` is that of a frame.
    """

    key: Hashable
    variables: Mapping[str, Any]
    prefix: str = ""
    assigned: frozenset[str] = frozenset()
    code: CodeType | None = None


class Entry(NamedTuple):
    """The value of one variable or attribute in a snapshot.

    `containers` has the `id` of each mutable container in the value. `code` is that of its scope.
    """

    path: str
    value: Hashable
    containers: frozenset[int]
    is_own: bool
    is_assigned: bool
    code: CodeType | None = None

    def is_local(self, edit: Edit) -> bool:
        """Return whether no other function can see this variable's `edit`."""
        may_be_mutation = self.containers and edit.how is not How.ASSIGNED
        if self.code is None or may_be_mutation:
            return False
        return self.path in local_variables(self.code)

    def is_of_loop(self, edit: Edit) -> bool:
        """Return whether `edit` is local, and only `for` statements assign this variable."""
        if self.code is None:
            return False
        return self.is_local(edit) and self.path in loop_variables(self.code)


# By scope or object, and then by name.
Snapshot = dict[Hashable, dict[str, Entry]]


class Reader:
    """Takes snapshots of one program's variables.

    If `has_servers`, the connections of database drivers are left out.
    """

    def __init__(self, ownership: Ownership, has_servers: bool) -> None:
        # While the program has no threads, a `threading.local` has one set of values.
        self.has_threads = False
        self._ownership, self._has_servers = ownership, has_servers
        self._owners: dict[type, Owner | None] = {}

    def snapshot(self, scopes: Iterable[Scope]) -> Snapshot:
        """Return the variables of `scopes`, and the objects that they lead to, breadth-first."""
        found: Snapshot = {}
        waiting = deque((each, 0, True) for each in scopes)
        seen: set[int] = set()
        while waiting:
            scope, hops, is_own = waiting.popleft()
            entries = found[scope.key] = {}
            for name, value in scope.variables.items():
                path, copy = scope.prefix + _unmangled(name), _Copy(is_own)
                frozen = copy.of(value, path)
                is_assigned = name in scope.assigned and not copy.objects
                containers = frozenset(copy.containers)
                entries[name] = Entry(path, frozen, containers, is_own, is_assigned, scope.code)
                if hops >= _HOPS_MAX:
                    continue
                for at, each in copy.objects:
                    owner = self._owner(type(each))
                    is_read = owner and not (self.has_threads and type(each) is threading.local)
                    if is_read and id(each) not in seen and len(seen) < _OBJECTS_MAX:
                        seen.add(id(each))
                        inner = Scope((id(each), type(each)), _attributes(each), f"{at}.")
                        is_data = owner is Owner.USER or _is_namespace(each)
                        waiting.append((inner, hops + 1, is_data))
        return found

    @staticmethod
    def texts_in(frame: FrameType) -> dict[str, str]:
        """Return the short, plain values of the variables and attributes that `frame` may use."""
        names = frame.f_code.co_names
        held = {e: frame.f_globals[e] for e in names if e in frame.f_globals} | variables_of(frame)
        for name, value in [*held.items()]:
            held |= {f"{name}.{key}": e for key, e in _attributes(value).items() if key in names}
        return {path: text for path, e in held.items() if (text := text_of(e, only_plain=True))}

    def _owner(self, kind: type) -> Owner | None:
        """Return whose code the class `kind` is, or None if snapshots skip its instances."""
        if kind not in self._owners:
            module = str(kind.__module__)
            package, owner = module.partition(".")[0], self._ownership.of_module(module)
            is_read = owner in (Owner.USER, Owner.LIBRARY) and not is_tool(package)
            if self._has_servers and library_of(package).is_driver:
                is_read &= not any(word in kind.__name__ for word in ("Connection", "Cursor"))
            is_read &= not issubclass(kind, type | enum.Enum | BaseException)
            is_read |= kind in (SimpleNamespace, threading.local) or module in _OF_PRIMITIVES
            self._owners[kind] = owner if is_read else None
        return self._owners[kind]


def differences(before: Snapshot, after: Snapshot) -> list[tuple[Entry, Edit]]:
    """Return each change from `before` to `after` once, with the variable that it is in."""
    found: dict[Edit, tuple[Entry, Edit]] = {}
    for key, entries in after.items():
        for name, entry in entries.items():
            for edit in _edits(before.get(key), name, entry):
                twins = (e for e, other in found.values() if other[1:] == edit[1:])
                if not any(e is not entry and e.containers & entry.containers for e in twins):
                    found.setdefault(edit, (entry, edit))
    return [*found.values()]


def _edits(known: dict[str, Entry] | None, name: str, entry: Entry) -> list[Edit]:
    old = None if known is None else known.get(name)
    if old is not None:
        found = edits(entry.path, old.value, entry.value)
        return [e._replace(after=f"another {e.after}") if e.before == e.after else e for e in found]
    is_new_attribute = known is not None and "." in entry.path and type(entry.value) is not Label
    if entry.is_assigned or (is_new_attribute and entry.is_own):
        return [Edit(entry.path, UNSET, in_python(entry.value), How.ASSIGNED)]
    return []


def text_of(value: Any, only_plain: bool = False) -> str:
    """Return a short text for `value`.

    With `only_plain`, return "" unless `value` is short, plain data.
    """
    copy = _Copy()
    text = in_python(copy.of(value, ""))
    if only_plain and (copy.objects or len(text) > _TEXT_MAX):
        return ""
    return text if len(text) <= _TEXT_MAX else f"{text[: _TEXT_MAX - 3]}..."


class _Copy:
    """Copies one value, and collects the other objects and the mutable containers in it."""

    def __init__(self, is_own: bool = False) -> None:
        self._is_own = is_own
        self.objects: list[tuple[str, Any]] = []
        self.containers: set[int] = set()

    def of(self, value: Any, path: str, nesting: int = 0) -> Hashable:
        kind = type(value)
        if kind in FIELD_ATOMS:
            return freeze(value)
        if kind is bytearray:
            return bytes(value)
        if kind is dict and "__builtins__" in value:  # as in the modules that protoc generates
            return Label("<globals>")
        base: Any = next((each for each in _CONTAINERS if issubclass(kind, each)), None)
        if base is None:
            self.objects.append((path, value))
            # The end of one of the user's tasks has its own line.
            is_task = self._is_own and issubclass(kind, asyncio.Task)
            return Label("<Task>", id(value)) if is_task else _label(value)
        if (size := base.__len__(value)) > _ELEMENTS_MAX or (size and nesting == _NESTING_MAX):
            return Label(f"<{kind.__name__} of {size}>", state=str(size))
        if base not in (tuple, frozenset):
            self.containers.add(id(value))
        if base is dict:
            pairs = [(_Copy().of(key, path, nesting + 1), each) for key, each in dict.items(value)]
            items = (
                (key, self.of(e, f"{path}[{in_python(key)}]", nesting + 1)) for key, e in pairs
            )
            return (dict, *(each for pair in items for each in pair))
        if base in (set, frozenset):
            # The order of a set depends on addresses, so its objects have no stable path.
            members = [
                _Copy(self._is_own).of(each, path, nesting + 1) for each in base.__iter__(value)
            ]
            return (set, *sorted(members, key=in_python))
        elements = enumerate(base.__iter__(value))
        copies = [self.of(each, f"{path}[{at}]", nesting + 1) for at, each in elements]
        return (tuple if base is tuple else list, *copies)


def _label(value: Any) -> Label:
    kind = type(value)
    if issubclass(kind, enum.Enum):
        text = f"{kind.__name__}.{_dict(value).get('_name_')}"
        return Label(text, state=text)
    if kind in _PRINTED or (kind.__module__, kind.__name__) in _UUIDS:
        text = str(value.replace(tzinfo=None) if kind is dt.datetime else value)
        return Label(text, state=text)
    if issubclass(kind, asyncio.Future):
        state = "cancelled" if asyncio.Future.cancelled(value) else "done"
        state = state if asyncio.Future.done(value) else "pending"
        return Label(f"<{kind.__name__} {state}>", id(value), state)
    if kind in (FunctionType, MethodType, ModuleType) or issubclass(kind, type):
        return Label(f"<{kind.__name__}>")
    is_opaque = kind.__module__ in _OF_PRIMITIVES or kind is threading.local
    held = {} if is_opaque else _attributes(value)
    if 0 < len(held) <= _FIELDS_MAX and all(type(each) in FIELD_ATOMS for each in held.values()):
        fields = ", ".join(f"{name}={text_of(each)}" for name, each in held.items())
        return Label(f"{kind.__name__}({fields})", id(value))
    return Label(f"<{kind.__name__}>", id(value))


def _is_namespace(value: Any) -> bool:
    """Return whether `value` only holds the attributes that others set, as `app.state` does."""
    held = _dict(value)
    return type(value) is SimpleNamespace or (
        [*held] == ["_state"] and type(held["_state"]) is dict
    )


def _attributes(value: Any) -> dict[str, Any]:
    kind = type(value)
    held = vars(value) if kind is threading.local else _dict(value)
    if (names := _OF_PRIMITIVES.get(kind.__module__)) is not None:
        return {name: held[name] for name in names if name in held}
    if kind is not SimpleNamespace and _is_namespace(value):
        held = held["_state"]
    found = {name: each for name, each in held.items() if type(name) is str}
    return {name: each for name, each in (*found.items(), *_slots(value)) if name[:2] != "__"}


def _dict(value: Any) -> Mapping[str, Any]:
    """Return the `__dict__` of `value`, unless its class computes it, as a proxy does."""
    found = (vars(each).get("__dict__") for each in type(value).__mro__)
    descriptor = next((each for each in found if each is not None), None)
    return dict_of(value) if type(descriptor) in _STORED else {}


def _slots(value: Any) -> Iterator[tuple[str, Any]]:
    kind: Any = type(value)
    for name, member in _members(kind):
        try:
            yield name, member.__get__(value)
        except AttributeError:  # It is empty.
            continue


@lru_cache(maxsize=1 << 10)
def _members(kind: type) -> list[tuple[str, Any]]:
    """Return the slot descriptors in the memory layout of `kind`.

    Its MRO may have classes with another layout, as that of asyncpg's `UUID` has. Reading one of
    their slots would crash Python.
    """
    inherited = [] if kind.__base__ is None else _members(kind.__base__)
    own = vars(kind).items() if "__slots__" in vars(kind) else ()
    members = (each for each in own if type(each[1]) is MemberDescriptorType)
    return [*inherited, *(each for each in members if each[1].__objclass__ is kind)]


def _unmangled(name: str) -> str:
    """Undo Python's name mangling of `name`: `_Cache__tasks` becomes `__tasks`."""
    owner, mark, private = name.partition("__")
    return mark + private if private and owner[:1] == "_" and owner[1:2].isupper() else name
