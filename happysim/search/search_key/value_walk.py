"""Digests of a graph of values, in named parts, so that a change can be named.

A function, a class and a global variable each are a part, to which others refer by its name. A
mutable object is written where the walk first reaches it, and later as a reference to that place,
so aliasing is in the key.

Snapshots walk values too, but they keep functions, classes and globals by identity, which means
nothing in another process.
"""

from __future__ import annotations

import sys
from builtins import id
from collections import ChainMap, Counter, deque
from collections.abc import Callable, Hashable, MutableMapping
from contextlib import suppress
from functools import lru_cache
from types import BuiltinFunctionType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from happysim.content.describe import digest
from happysim.errors import HappysimError
from happysim.sandbox.patching import ORIGINALS
from happysim.sandbox.type_calls import with_redirected_calls
from happysim.search.search_key.object_state import (
    CachedResults,
    Unordered,
    is_frozen_dataclass,
    state_of,
)
from happysim.search.search_key.outside_data import CannotKey

# A walk of this many values takes a few seconds, which a cached pass would hardly save.
_VALUES_MAX = 1_000_000
_WRITTEN_AS_TEXT = frozenset({type(None), bool, float, complex, type(...)})
_DEFINITIONS = (FunctionType, BuiltinFunctionType, type, ModuleType, CachedResults)


class ValueWalk:
    """Computes the `digests` of parts, by name, and collects the `strings` in them.

    `refer` returns the value that stands for a function, a class, a module or `CachedResults`. It
    may add parts.
    """

    def __init__(self, refer: Callable[[Any], Any]) -> None:
        self.digests: dict[str, str] = {}
        self.strings: set[str] = set()
        self._refer = refer
        self._waiting: deque[tuple[str, Callable[[], Any]]] = deque()
        self._names: dict[Hashable, str] = {}
        self._namesakes: Counter[str] = Counter()
        # By address: the place of an object, and the object, so that its address is not reused.
        self._places: MutableMapping[int, tuple[str, object]] = {}
        self._part = ""
        # For `report_at_use`: by part, the first one that has used it.
        self._users: dict[str, str] = {}
        self._lines: list[str] = []
        self._count = 0
        streams = (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__)
        self._output_streams = set(map(id, streams))

    def add_part(self, identity: Hashable, name: str, read: Callable[[], Any]) -> str:
        """Add the part with the value `read()`, once for each `identity`. Return a unique name."""
        if identity not in self._names:
            self._namesakes[name] += 1
            if self._namesakes[name] > 1:
                name = f"{name}#{self._namesakes[name]}"
            self._names[identity] = name
            self._waiting.append((name, read))
        return self._names[identity]

    def report_at_use(self, part: str) -> None:
        """If `part`, such as `sys.modules`, has no key, give the current part as the place."""
        self._users.setdefault(part, shown_name(self._part) or "its code")

    @property
    def current_part(self) -> str:
        """The name of the part that is being written."""
        return shown_name(self._part)

    @property
    def is_finished(self) -> bool:
        return not self._waiting

    def finish(self) -> None:
        """Compute the digests of the added parts, and of those that they reach."""
        while self._waiting:
            self._part, read = self._waiting.popleft()
            self._lines = []
            name = shown_name(self._part)
            try:
                self._write(read())
            except CannotKey as error:
                if self._part in self._users:
                    raise CannotKey(f"{self._users[self._part]} may use {name}") from error
                raise CannotKey(f"{name} {error}") from error
            except RecursionError:
                raise CannotKey(f"{name} is nested too deeply") from None
            except Exception as error:  # from a hook of an unknown class, such as a lazy proxy
                raise CannotKey(f"reading {name} raised {type(error).__name__}") from error
            self.digests[self._part] = digest("\n".join(self._lines))
        self._part = ""

    def _write(self, *values: Any) -> None:
        """Write `values`. Most are atoms, for which a call would cost more than the work."""
        self._count += len(values)
        if self._count > _VALUES_MAX:
            raise CannotKey("holds too much data")
        append = self._lines.append
        for value in values:
            kind = type(value)
            if kind is str:
                self.strings.add(value)
                append(ascii(value))
            elif kind is tuple:
                append(f"tuple {len(value)}")
                self._write(*value)
            elif kind is int:
                append(hex(value))  # Python limits the length of decimal numbers.
            elif kind in _WRITTEN_AS_TEXT:
                append(repr(value))
            else:
                self._write_other(value, kind)

    def _write_other(self, value: Any, kind: type) -> None:
        address = id(value)
        if kind is bytes:
            self.strings.add(value.decode("latin-1"))  # A pickle names classes.
            self._lines.append(repr(value))
        elif kind is Unordered:
            self._write(tuple(sorted(value.values, key=self._sort_key)))
        elif kind is CodeType:
            self._lines.append("code")
            self._write(_code_state(value))
        elif address in ORIGINALS:
            self._write(ORIGINALS[address])
        elif issubclass(kind, _DEFINITIONS):
            self._lines.append("definition")
            self._write(self._refer(value))
        elif address in self._output_streams:
            self._lines.append("output")
        elif address in self._places:
            self._lines.append(self._places[address][0])
        else:
            if _has_identity(kind):
                self._places[address] = (f"same as {self._part!a} {len(self._lines)}", value)
            self._lines.append("object")
            self._write(self._refer(kind))
            self._write(state_of(value))

    def _sort_key(self, element: Any) -> list[str]:
        """Return the lines of `element` alone. A tie can only make equal sets get other keys."""
        if type(element) is str:
            return [element]
        alone = ValueWalk(_name_of)
        alone._places = ChainMap({}, self._places)
        alone._count = self._count
        alone._write(element)
        self._count = alone._count
        return alone._lines


def shown_name(part: str) -> str:
    """Return the name of `part` without the number that makes it unique."""
    return part.partition("#")[0]


def _name_of(definition: Any) -> Any:
    if isinstance(definition, CachedResults):
        return definition.name
    if isinstance(definition, ModuleType):
        return definition.__name__
    return definition.__module__, definition.__qualname__, getattr(definition, "__code__", None)


def _has_identity(kind: type) -> bool:
    """Return False for immutable classes whose equal objects are shared or not, as caches fill."""
    if issubclass(kind, tuple | frozenset | MethodType):
        return False
    module = str(kind.__module__)
    if module.startswith("happysim."):
        return not is_frozen_dataclass(kind) and not issubclass(kind, str)
    return module != "typing"


@lru_cache(maxsize=4096)
def _code_state(code: CodeType) -> tuple[Any, ...]:
    """Return `code` without its file and lines, which an edit of other code may move."""
    # A search makes this change in place. If it cannot, the code stays as it is here too.
    with suppress(HappysimError):
        code = with_redirected_calls(code)
    arguments = (code.co_argcount, code.co_posonlyargcount, code.co_kwonlyargcount)
    names = (code.co_name, code.co_names, code.co_varnames, code.co_freevars, code.co_cellvars)
    instructions = (code.co_code, code.co_exceptiontable, code.co_flags)
    return digest(ascii((arguments, names, instructions))), code.co_consts
