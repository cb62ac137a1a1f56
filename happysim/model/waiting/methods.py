"""Finds out whether a node class has remote methods, and whether its handlers wait.

An `async def` method that no handler uses is none of our business: it may run the node in a real
event loop, say. It does not make the class wait.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from itertools import pairwise
from types import FunctionType
from typing import Any

from happysim.sandbox.cpython import closure_of, instructions, nested_code
from happysim.sandbox.function_marks import HANDLES

# The handler for the requests of a remote method has that method's name, followed by this.
SERVER_SUFFIX = " (remote)"


class RemoteMember:
    """The base of `Remote`, by which a class is known to have one without importing that."""

    __wrapped__: Any


def has_remote_methods(kind: type) -> bool:
    """Return whether `kind` defines or inherits a `remote` method."""
    return any(isinstance(member, RemoteMember) for _, member in _members(kind))


def functions_of(kind: type) -> Iterator[tuple[str, FunctionType]]:
    """Yield the name and the function of each method, also of the overridden ones.

    A decorated method has several functions, outermost first.
    """
    for name, member in _members(kind):
        method = member.__wrapped__ if isinstance(member, RemoteMember) else member
        if type(method) is not FunctionType:
            continue
        layers = [method]
        for function in layers:
            yield name, function
            if function.__closure__ is not None:
                layers += [inner for inner in _wrapped_by(function) if inner not in layers]


def _wrapped_by(function: FunctionType) -> list[FunctionType]:
    """Return the methods that `function` decorates, with or without `functools.wraps`."""
    inner = [getattr(function, "__wrapped__", None)]
    if function.__code__.co_qualname.rpartition(".")[0].endswith("<locals>"):
        # The closure may also have helpers, which are not in a class.
        closure = closure_of(function).values()
        inner += [value for value in closure if type(value) is FunctionType and _is_nested(value)]
    return [value for value in inner if type(value) is FunctionType]


def _is_nested(function: FunctionType) -> bool:
    return "." in function.__code__.co_qualname


def is_coroutine(function: FunctionType) -> bool:
    """Return whether `function` was defined by `async def`."""
    return bool(function.__code__.co_flags & inspect.CO_COROUTINE)


def used_coroutines(kind: type) -> list[FunctionType]:
    """Return the `async def` methods of `kind` that are handlers, or that its handlers may use.

    A function outside the class counts too if it takes a `host`, so that its use is an error.
    """
    methods = list(functions_of(kind))
    if not any(
        is_coroutine(function) or _names_helper_that_waits(function) for _, function in methods
    ):
        return []
    names = {name for name, member in _members(kind) if HANDLES.of(member)} | {"on_start"}
    used: set[FunctionType] = set()
    pending = [function for name, function in methods if name in names]
    while pending:
        function = pending.pop()
        if function not in used:
            used.add(function)
            attributes, helpers = _uses_of(function)
            pending += [method for name, method in methods if name in attributes]
            pending += helpers
    own = [function for _, function in methods if function in used and is_coroutine(function)]
    return own + list(filter(_is_helper_that_waits, used))


def _is_helper_that_waits(value: Any) -> bool:
    if type(value) is not FunctionType or not is_coroutine(value):
        return False
    code = value.__code__
    return "." not in code.co_qualname and "host" in code.co_varnames[: code.co_argcount]


def _names_helper_that_waits(function: FunctionType) -> bool:
    if str(function.__module__).startswith("happysim."):
        return False
    return any(
        map(_is_helper_that_waits, map(function.__globals__.get, function.__code__.co_names))
    )


def _members(kind: type) -> Iterator[tuple[str, Any]]:
    for base in kind.__mro__[-2::-1]:
        yield from vars(base).items()


def _uses_of(function: FunctionType) -> tuple[set[str], list[FunctionType]]:
    """Return the methods that `function` may call on a node, and its helpers in the same module."""
    attributes = set()
    helpers = []
    for code in nested_code(function.__code__):
        for previous, step in pairwise(instructions(code)):
            is_attribute = step.opname in ("LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR")
            # In `self.file.close()`, the method is not the node's.
            if is_attribute and previous.opname != "LOAD_ATTR":
                attributes.add(step.argval)
            elif step.opname == "LOAD_GLOBAL":
                value = function.__globals__.get(step.argval)
                if isinstance(value, FunctionType) and value.__module__ == function.__module__:
                    helpers.append(value)
    return attributes, helpers
