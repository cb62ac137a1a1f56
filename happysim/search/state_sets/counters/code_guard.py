"""Declines code that could tell an unknown value from a real number without asking it.

An unknown value rejects each operation that it does not model. But `type(x)`, `x is y` and code in
C need no method of it. So each function of the user that begins on such values is examined, and
each `TypeError` is seen, even if it is caught.
"""

from __future__ import annotations

import builtins
import operator
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import cache, lru_cache
from importlib.machinery import EXTENSION_SUFFIXES
from numbers import Number
from types import CodeType, FrameType, ModuleType
from typing import Any

from happysim.content.snapshots.identity_use import identity_operands
from happysim.model.counters.forks import Caller, Unsupported, running_forks
from happysim.sandbox.cpython import instructions, set_special_method
from happysim.sandbox.ownership import Owner, owner_of_file, package_of

# The parts of the standard library that use a number only through its methods.
_PLAIN_MODULES = frozenset(
    {"abc", "asyncio", "bisect", "builtins", "collections", "contextlib", "copy", "dataclasses"}
    | {"enum", "functools", "heapq", "itertools", "logging", "math", "operator", "typing"}
)
_address = object.__hash__
_OF_IDENTITY = (type, id, eval, exec, __import__, builtins, operator.is_, operator.is_not)
# A method of `int` that is called by its name does not fall back on the other operand.
_NAMES = frozenset(
    {name for name in (*vars(int), *vars(float)) if name.startswith("__")} | {"is_", "is_not"}
) - {"__doc__", "__new__", "__repr__"}


class CodeGuard:
    """Examines each function once for one search, because its globals may differ in the next."""

    def __init__(self) -> None:
        # By address, with the code, so that the address is not reused.
        self._accepted: dict[int, CodeType] = {}

    def examine(self, frame: FrameType) -> bool:
        """Reject the running call if the function in `frame` could tell the difference.

        Return whether its code needs no further look; see `CodeObserver`.
        """
        code = frame.f_code
        if _address(code) in self._accepted:
            return True
        forks = running_forks()
        if forks is None:
            return False
        if forks.caller is Caller.PROPERTY and package_of(frame) == "_pytest":
            with suppress(Unsupported):  # The forks raise it again when the call ends.
                forks.note_text()  # It explains an assertion that has failed.
            return False
        if not _is_generated_method(frame):
            for use in _unsupported_uses(frame):
                forks.note_rejection(f"uses {use} in {code.co_qualname}")
                return False
        self._accepted[_address(code)] = code
        return True


def _is_generated_method(frame: FrameType) -> bool:
    """Return whether `frame` runs a method that Python has written for a record."""
    if owner_of_file(frame.f_code.co_filename) is not Owner.GENERATED:
        return False
    return frame.f_code.co_name.startswith("__") or package_of(frame).startswith("namedtuple_")


def _unsupported_uses(frame: FrameType) -> Iterator[str]:
    code = frame.f_code
    yield from (f"`{name}`" for name in code.co_names if name in _NAMES)
    for path in identity_operands(code):
        if path is None or (path and _may_be_number(path, frame)):
            yield "`is` or `id`"
    for name in _names_after("IMPORT_NAME", code):
        if not _is_plain_module(name):
            yield f"`{name}`"
    for name, value in _named_values(frame):
        if not _is_plain(value):
            yield f"`{name}`"


def _may_be_number(path: tuple[str, ...], frame: FrameType) -> bool:
    value = _global(path[0], frame)
    for name in path[1:]:
        value = getattr(value, name, 0)
    return isinstance(value, Number | tuple) and not hasattr(value, "_name_")


def _global(name: str, frame: FrameType) -> Any:
    return frame.f_globals.get(name, frame.f_builtins.get(name))


def _named_values(frame: FrameType) -> Iterator[tuple[str, Any]]:
    """Yield the globals that the code in `frame` loads, its arguments and its closure."""
    for name in _names_after("LOAD_GLOBAL", frame.f_code):
        yield name, _global(name, frame)
    yield from [*frame.f_locals.items()]  # `locals_of` would unbind them under a trace function.


@lru_cache(maxsize=1024)
def _names_after(opname: str, code: CodeType) -> list[str]:
    names = (step.argval for step in instructions(code) if step.opname == opname)
    # pytest and `redirect_type_calls` add such names.
    return [name for name in names if not name.startswith("@")]


def _is_plain(value: Any) -> bool:
    if any(value is known for known in _OF_IDENTITY):
        return False
    if issubclass(type(value), ModuleType):
        return _is_plain_module(value.__name__)
    if not callable(value):
        return True
    return _is_plain_module(getattr(value, "__module__", None) or "builtins")


def _is_plain_module(name: str) -> bool:
    """Return whether the module `name` is one of the listed ones, or is examined when it runs."""
    package = name.partition(".")[0]
    if package in sys.stdlib_module_names:
        return package.lstrip("_") in _PLAIN_MODULES
    file = getattr(sys.modules.get(name), "__file__", None) or ""
    is_library = owner_of_file(file) is Owner.LIBRARY and package != "pytest"
    return not (is_library or file.endswith(tuple(EXTENSION_SUFFIXES)))


@cache
def watch_type_errors() -> bool:
    """From now on, give each new `TypeError` to the running forks. Return whether that works."""
    initialize = TypeError.__init__

    def record(error: TypeError, *arguments: object, **keywords: Any) -> None:
        initialize(error, *arguments, **keywords)
        if (forks := running_forks()) is not None:
            forks.type_errors.append(error)

    set_special_method(TypeError, "__init__", record)
    return vars(TypeError)["__init__"] is record
