"""The data that code can reach, and the part of it that the code may change.

The walk follows the names in the user's code, so an attribute that no reached code names is not in
the footprint. Other code is not analyzed: all that its objects hold is in it, but only as held.
"""

from __future__ import annotations

import array
import asyncio
import gc
import logging
import os
import queue
import sys
import threading
from collections import deque
from collections.abc import Mapping, MutableMapping, MutableSequence, MutableSet
from concurrent.futures import Executor, Future
from contextlib import suppress
from functools import partial
from types import (
    BuiltinMethodType,
    CellType,
    CodeType,
    FrameType,
    FunctionType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple

from happysim.sandbox.cpython import ATOMS, attributes_of, imports_in
from happysim.sandbox.name_uses import REFLECTION, name_uses
from happysim.sandbox.ownership import Owner, Ownership

# Their threads and objects only observe a process, or run its checks.
TOOLS = frozenset(
    {"happysim", "pytest", "_pytest", "pluggy", "xdist", "execnet", "pytest_timeout", "hypothesis"}
    | {"dask", "distributed", "coverage", "IPython", "ipykernel", "tqdm", "rich"}
    | {"debugpy", "pydevd", "_pydevd_bundle", "_pydev_bundle", "logging", "loguru", "structlog"}
)
_USERS = (Owner.USER, Owner.GENERATED)
# Every use of these concerns the other threads that have them.
CHANNELS = (
    *(queue.Queue, queue.SimpleQueue, Future, asyncio.AbstractEventLoop, asyncio.Queue),
    *(threading.Event, threading.Condition, threading.Semaphore, threading.Barrier),
)
_CONTAINERS = (MutableMapping, MutableSequence, MutableSet, array.array)
_TRANSPARENT = (
    *(dict, list, set, deque, tuple, frozenset),
    *(partial, MethodType, BuiltinMethodType, staticmethod, classmethod, property),
)
_OPAQUE = (FrameType, CodeType, Executor, logging.Logger, type(os.environ), threading.local)
_METHODS = (FunctionType, staticmethod, classmethod, property)
_CONSTRUCTORS = ("__init__", "__post_init__", "__new__")
# A dataclass has these, which name all of its fields, whether anything calls them or not.
_INSPECTORS = ("__repr__", "__eq__", "__hash__", "__getstate__", "__setstate__", "__replace__")
# These call no method of a subclass, except `run` of a thread.
_PASSIVE_BASES = frozenset({"builtins", "abc", "typing", "threading"})
# The walk ends after this many objects, and looks at this many items of a container.
_OBJECTS_MAX, _ITEMS_MAX = 100_000, 2000
# The `id` of a module's globals, a class, an instance or a cell, and a name in it.
Variable = tuple[int, str]


class _Reference(NamedTuple):
    value: Any
    title: str
    # Whether the user's code has it in hand, and not just a library's object.
    is_direct: bool
    # The variable or attribute that holds it, or "" if its uses cannot be found by a name.
    name: str = ""


class Footprint:
    """What some code reaches. Add its roots, then call `walk`.

    `variables` has a title for each one that the code names, and `data` for each container or
    channel that it has in hand. `held` are all reached objects, by `id`, and `direct` the ids of
    those in hand. With `is_of_thread`, these include what the standard library's objects hold,
    because a `Timer` or a loop will pass that to its callbacks.
    """

    def __init__(self, ownership: Ownership, is_of_thread: bool = False) -> None:
        self._ownership, self._is_of_thread = ownership, is_of_thread
        self.variables: dict[Variable, str] = {}
        self.data: dict[int, str] = {}
        self.held: dict[int, Any] = {}
        self.direct: set[int] = set()
        # The user's modules, classes and instances, by the first part of a `Variable`.
        self.namespaces: dict[int, tuple[str, Mapping[str, Any]]] = {}
        self.assigned_attributes: set[str] = set()
        self.may_compute_names = False
        self._assigned: set[Variable] = set()
        self._attributes: set[str] = set()
        self._passed_on = {""}
        self._names_of: dict[int, set[str]] = {}
        self._waiting: deque[_Reference] = deque()

    def add(self, title: str, value: Any, is_direct: bool = True, name: str = "") -> None:
        """Add `value`, which messages call `title`."""
        if type(value) not in ATOMS:
            self._waiting.append(_Reference(value, title, is_direct, name))

    def add_frame(self, frame: FrameType) -> None:
        """Add the code and the local variables of the running `frame`."""
        owner, code = self._ownership.of_frame(frame), frame.f_code
        for name, value in dict(frame.f_locals).items():
            # A closure's variables come with its function, under their names.
            name_in_code = name if name in code.co_freevars else ""
            self.add(name, value, owner is not Owner.LIBRARY, name_in_code)
        if owner in _USERS:
            self._add_code(code, frame.f_globals)
        elif owner is Owner.LIBRARY:
            self._attributes.update(code.co_names)
            for name in code.co_names:
                self.add(name, frame.f_globals.get(name), is_direct=False)

    def walk(self) -> None:
        """Follow all that has been added."""
        while self._waiting and len(self.held) < _OBJECTS_MAX:
            self._visit(self._waiting.popleft())
            if not self._waiting:
                self._add_named_attributes()

    def may_assign(self, variable: Variable) -> bool:
        """Return whether the code may assign to `variable`."""
        is_attribute = variable[0] in self.namespaces and variable[1] in self.assigned_attributes
        return is_attribute or variable in self._assigned

    def may_change(self, address: int) -> bool:
        """Return whether the code may change the container whose `id` is `address`."""
        return not self._passed_on.isdisjoint(self._names_of.get(address, ()))

    def _visit(self, reference: _Reference) -> None:
        value, title, is_direct, name = reference
        address, kind = id(value), type(value)
        if issubclass(kind, _OPAQUE) or _package_of(kind) in TOOLS:
            return
        if is_direct and issubclass(kind, (*_CONTAINERS, *CHANNELS)):
            self.data.setdefault(address, title)
            self._names_of.setdefault(address, set()).add(name)
        if address in (self.direct if is_direct else self.held):
            return
        self.held[address] = value
        if is_direct:
            self.direct.add(address)
        if kind is FunctionType:
            self._add_function(value, title, is_direct)
        elif issubclass(kind, ModuleType):
            if self._is_users(vars(value).get("__name__")):
                self.namespaces[id(vars(value))] = title, vars(value)
        elif issubclass(kind, type):
            self._add_class(value, is_called=True)
        elif kind is SimpleNamespace or self._is_users(kind.__module__):
            self.namespaces[address] = title, attributes_of(value)
            self._add_class(kind, is_called=False)
            if issubclass(kind, _TRANSPARENT) or _has_active_base(kind):
                self._add_parts(value, title, is_direct=False)
        elif not issubclass(kind, threading.Thread):
            is_of_python = _package_of(kind) in sys.stdlib_module_names
            is_open = issubclass(kind, _TRANSPARENT) or (self._is_of_thread and is_of_python)
            self._add_parts(value, title, is_direct and is_open)

    def _is_users(self, module: object) -> bool:
        return self._ownership.of_module(module) in _USERS

    def _add_parts(self, value: Any, title: str, is_direct: bool) -> None:
        for part in gc.get_referents(value)[:_ITEMS_MAX]:
            if part is not type(value):
                self.add(title, part, is_direct)

    def _add_function(self, function: FunctionType, title: str, is_direct: bool) -> None:
        code = function.__code__
        cells = zip(code.co_freevars, function.__closure__ or (), strict=True)
        self.add(title, vars(function).get("__wrapped__"))
        if self._ownership.of_function(function) not in _USERS:
            if str(function.__globals__.get("__name__")).partition(".")[0] not in TOOLS:
                for _, cell in cells:
                    self.add(title, _content_of(cell), is_direct=False)
            return
        self._add_code(code, function.__globals__)
        self.namespaces[id(function)] = function.__name__, vars(function)
        for default in *(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values():
            self.add(f"a default of {function.__name__}", default)
        for name, cell in cells:
            self.held[id(cell)] = cell
            self.variables[id(cell), name] = name
            if name in name_uses(code).assigned_cells:
                self._assigned.add((id(cell), name))
            self.add(name, _content_of(cell), name=name)

    def _add_code(self, code: CodeType, space: dict[str, Any]) -> None:
        uses = name_uses(code)
        if REFLECTION & uses.globals or "__dict__" in uses.attributes:
            self.may_compute_names = True
        self._attributes |= uses.attributes
        self._passed_on |= uses.passed_on
        self.assigned_attributes |= uses.assigned_attributes
        self._assigned.update((id(space), name) for name in uses.assigned_globals)
        for name in sorted(uses.globals):
            self.variables[id(space), name] = name
            self.add(name, space.get(name), name=name)
        for module, _, level in imports_in(code):
            package = str(space.get("__package__")).rsplit(".", level - 1)[0] if level else ""
            self.add(module, sys.modules.get(f"{package}.{module}".strip(".")))

    def _add_class(self, kind: type, is_called: bool) -> None:
        """Add the attributes of `kind`, and the methods that run without being named."""
        is_driven = _has_active_base(kind)
        for base in kind.__mro__:
            if not self._is_users(base.__module__):
                continue
            self.namespaces[id(base)] = base.__name__, vars(base)
            for name, member in [*vars(base).items()]:
                if name in _CONSTRUCTORS or (name == "run" and issubclass(kind, threading.Thread)):
                    is_implied = is_called
                else:
                    is_implied = (is_driven or name.startswith("__")) and name not in _INSPECTORS
                if is_implied and type(member) in _METHODS:
                    self.add(name, member)

    def _add_named_attributes(self) -> None:
        for address, (title, space) in self.namespaces.items():
            for name in sorted(self._attributes.intersection([*space])):
                if (address, name) not in self.variables:
                    self.variables[address, name] = f"{title}.{name}"
                    self.add(f"{title}.{name}", space.get(name), name=name)


def _package_of(kind: type) -> str:
    return str(kind.__module__).partition(".")[0]


def _has_active_base(kind: type) -> bool:
    """Return whether `kind` extends a class of another package, which may call any method."""
    return any(
        _package_of(base) not in (_package_of(kind), *_PASSIVE_BASES) for base in kind.__mro__
    )


def _content_of(cell: CellType) -> Any:
    with suppress(ValueError):  # It is not assigned yet.
        return cell.cell_contents
    return None
