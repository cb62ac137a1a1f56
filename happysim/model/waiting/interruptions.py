"""Reads from a node class's code what may end a wait, besides the lock or the answer it is for.

The result errs on one side only: it may list what never happens. So it goes by names alone, in all
the code that the class can lead to, and does not ask which object has an attribute.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dis import Instruction
from functools import partial
from types import FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

from happysim.model.node import Node
from happysim.model.waiting.methods import RemoteMember, functions_of
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import closure_of, imports_in, instructions, names_in, nested_code
from happysim.sandbox.ownership import Owner, owner_of_file

# With one of these, code can get a method whose name it does not have.
_REFLECTION = frozenset({"getattr", "attrgetter", "getmembers", "vars", "__dict__", "eval"})


class Interruptions(NamedTuple):
    """What the code of a node class may do.

    Attributes:
        takes_locks: Whether it may use `Host.lock`.
        cancelled: The methods that it may pass to `Host.cancel`, named as in a `Place`.
        gathers: Whether it may use `Host.gather`, which ends at the first exception.
        resends: Whether it may call with `resend=`.
        disconnects: Whether it may use `Host.disconnect`, which fails the calls on a connection.
        keeps_calls: Whether it may read `Host.operation`, so that another handler can answer.
        has_conditions: Whether it may use `Host.until`.
    """

    takes_locks: bool = False
    cancelled: frozenset[str] = frozenset()
    gathers: bool = False
    resends: bool = False
    disconnects: bool = False
    keeps_calls: bool = False
    has_conditions: bool = False


@cache_by_node_class
def interruptions_in(kind: Any) -> Interruptions:
    """Return what the code of the node class `kind` may do."""
    routines = kind.happysim_routines
    if routines is None:
        return Interruptions()
    code = _Code(kind, kind)
    cancelled = set()
    if "cancel" in code.names:
        is_any = not _REFLECTION.isdisjoint(code.names)
        for name, function in functions_of(kind):
            if is_any or name in code.uncalled or function in code.values:
                cancelled.update(routines.indexes_of(function, kind))
    return Interruptions(
        takes_locks="lock" in code.names,
        cancelled=frozenset([routines.names[index] for index in cancelled]),
        gathers="gather" in code.names,
        resends="resend" in code.names,
        disconnects="disconnect" in code.names,
        keeps_calls="operation" in code.names,
        has_conditions="until" in code.names,
    )


def names_behind(method: FunctionType, kind: type) -> set[str]:
    """Return the names in all the code that `method` of the node class `kind` can lead to."""
    return _Code(kind, method).names


def functions_behind(kind: type, start: FunctionType | None = None) -> list[FunctionType]:
    """Return the functions that the node class `kind`, or only its code `start`, can lead to."""
    return _Code(kind, start or kind).functions


class _Code:
    """The code that `start` can lead to, which is the node class `kind` or one of its methods.

    Attributes:
        functions: Its functions.
        names: Its globals, attributes, keywords and strings.
        uncalled: The attributes that it reads without calling them at once.
        values: The functions that it finds in a variable or a collection.
    """

    def __init__(self, kind: type, start: Any) -> None:
        self.functions: list[FunctionType] = []
        self.names: set[str] = set()
        self.uncalled: set[str] = set()
        self.values: set[FunctionType] = set()
        # The classes that count with all their members.
        self._bases = kind.__mro__ if start is kind else ()
        self._packages = {base.__module__.partition(".")[0] for base in kind.__mro__}
        # The values keep their ids in use.
        seen: dict[int, Any] = {}
        # Of modules and of some classes, only the members that the code names count.
        self._namespaces: dict[int, Any] = {id(kind): kind}
        pending = [start]
        while pending:
            value = pending.pop()
            if id(value) not in seen:
                seen[id(value)] = value
                if self._is_namespace(value):
                    self._namespaces[id(value)] = value
                else:
                    pending += self._parts_of(value)
            if not pending:
                pending = [member for member in self._named_members() if id(member) not in seen]

    def _is_namespace(self, value: Any) -> bool:
        if isinstance(value, type) and issubclass(value, Node):
            return value not in self._bases
        return type(value) is ModuleType

    def _named_members(self) -> Iterator[Any]:
        names = self.names | {"__call__"}
        for namespace in self._namespaces.values():
            for owner in getattr(namespace, "__mro__", [namespace]):
                members = vars(owner)
                yield from (members[name] for name in members if name in names)

    def _parts_of(self, value: Any) -> list[Any]:
        """Return what code can reach from `value`."""
        kind = type(value)
        if kind is FunctionType:
            return self._read(value)
        if issubclass(kind, type):
            return [*value.__bases__, *vars(value).values()] if self._is_of_model(value) else []
        if issubclass(kind, RemoteMember | staticmethod | classmethod):
            return [value.__wrapped__]
        if kind is property:
            return [value.fget, value.fset]
        return self._contents_of(value)

    def _contents_of(self, value: Any) -> list[Any]:
        """Return what the object `value` holds, or else nothing."""
        kind = type(value)
        if kind is MethodType:
            return self._as_values([value.__func__, value.__self__])
        if kind is partial:
            return self._as_values([value.func, *value.args, *value.keywords.values()])
        if kind is dict:
            return self._as_values([*value, *value.values()])
        if kind in (tuple, list, set, frozenset):
            return self._as_values([*value])
        if self._is_of_model(kind):
            return [kind, *self._as_values([*getattr(value, "__dict__", {}).values()])]
        return []

    def _is_of_model(self, kind: type) -> bool:
        file = getattr(sys.modules.get(kind.__module__), "__file__", None)
        if file is None:  # It is built in, or was defined in a notebook or by a script.
            return kind.__module__ not in sys.stdlib_module_names
        return self._is_model_code(file, kind.__module__)

    def _is_model_code(self, file: str, module: str) -> bool:
        owner = owner_of_file(file)
        if owner is Owner.LIBRARY:
            return module.partition(".")[0] in self._packages
        return owner in (Owner.USER, Owner.PROTOCOL)

    def _as_values(self, values: list[Any]) -> list[Any]:
        self.values.update(value for value in values if type(value) is FunctionType)
        return values

    def _read(self, function: FunctionType) -> list[Any]:
        """Note the names in `function`, and return the values that it can use."""
        code = function.__code__
        wrapped = [vars(function).get("__wrapped__")]
        takes_host = "host" in code.co_varnames and owner_of_file(code.co_filename) is Owner.LIBRARY
        if not (takes_host or self._is_model_code(code.co_filename, str(function.__module__))):
            return wrapped
        self.functions.append(function)
        self.names |= names_in(code)
        for inner in nested_code(code):
            for constant in inner.co_consts:
                items = constant if type(constant) is tuple else [constant]
                self.names.update(item for item in items if type(item) is str)
            self.uncalled.update(step.argval for step in instructions(inner) if _only_reads(step))
        variables = function.__globals__
        values = [variables[name] for name in names_in(code) if name in variables]
        values += closure_of(function).values()
        values += function.__defaults__ or ()
        values += (function.__kwdefaults__ or {}).values()
        modules = [sys.modules.get(name) for name, _, _ in imports_in(code)]
        # A field or a message may be an instance of a class that no method names.
        for value in variables.values():
            if issubclass(type(value), type) and not issubclass(value, Node):
                self._namespaces[id(value)] = value
        return [*wrapped, *self._as_values(values), *modules]


def _only_reads(step: Instruction) -> bool:
    """Return whether `step` loads an attribute, and is not the start of a method call."""
    if step.opname not in ("LOAD_ATTR", "LOAD_SUPER_ATTR"):
        return False
    # Before Python 3.12, a method call has an instruction of its own.
    return sys.version_info < (3, 12) or not (step.arg or 0) & 1
