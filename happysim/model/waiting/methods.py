"""Finds out whether a node class has remote methods, and whether its handlers wait.

An `async def` method that no handler uses is none of our business: it may run the node in a real
event loop, say. It does not make the class wait.
"""

from __future__ import annotations

import inspect
from collections.abc import Collection, Iterator
from dis import Instruction
from itertools import pairwise
from types import CodeType, FunctionType
from typing import Any

from happysim.sandbox.cpython import closure_of, instructions, names_in, nested_code
from happysim.sandbox.function_marks import HANDLES

# The handler for the requests of a remote method has that method's name, followed by this.
SERVER_SUFFIX = " (remote)"
REPLACED = (
    "this `async def` method was replaced after its class was defined, as by %autoreload; call "
    "importlib.reload on its module, and import the class again"
)
_ATTRIBUTE_LOADS = ("LOAD_ATTR", "LOAD_METHOD")
# `COPY` follows the object in an augmented assignment.
_ATTRIBUTE_USES = (*_ATTRIBUTE_LOADS, "LOAD_SUPER_ATTR", "STORE_ATTR", "DELETE_ATTR", "COPY")


class RemoteMember:
    """The base of `Remote`, by which a class is known to have one without importing that."""

    __wrapped__: Any
    request: type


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
    # Each function, with the names of its variables that are known to hold the node.
    seen: set[tuple[FunctionType, tuple[str, ...]]] = set()
    pending = [
        (function, _first_parameter(function)) for name, function in methods if name in names
    ]
    while pending:
        call = pending.pop()
        if call not in seen:
            seen.add(call)
            attributes, helpers = _uses_of(*call)
            called = [method for name, method in methods if name in attributes]
            pending += [(method, _first_parameter(method)) for method in called]
            pending += helpers
    used = {function for function, _ in seen}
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


def _first_parameter(function: FunctionType) -> tuple[str, ...]:
    return function.__code__.co_varnames[:1]


def _uses_of(
    function: FunctionType, nodes: tuple[str, ...]
) -> tuple[set[str], list[tuple[FunctionType, tuple[str, ...]]]]:
    """Return the methods that `function` may call on the node, and its helpers in the same module.

    The variables `nodes` may hold the node. Each helper comes with such variables of its own.
    """
    codes = list(nested_code(function.__code__))
    is_passed_on = any(_passes_on(code, nodes) for code in codes)
    if is_passed_on:
        nodes += _variables_of(function)
    attributes = set()
    helpers = []
    for code in codes:
        for previous, step in pairwise(_steps(code)):
            if step.opname == "LOAD_SUPER_ATTR" or (
                step.opname in _ATTRIBUTE_LOADS and _may_load_node(previous, function, nodes)
            ):
                attributes.add(step.argval)
            elif step.opname == "LOAD_GLOBAL":
                value = function.__globals__.get(step.argval)
                if isinstance(value, FunctionType) and value.__module__ == function.__module__:
                    helpers.append((value, _variables_of(value) if is_passed_on else ()))
    return attributes, helpers


def _steps(code: CodeType) -> list[Instruction]:
    return [step for step in instructions(code) if step.opname != "EXTENDED_ARG"]


def _variables_of(function: FunctionType) -> tuple[str, ...]:
    """Return the variables of `function` and of the functions in it, except the host."""
    codes = nested_code(function.__code__)
    names = {name for code in codes for name in (*code.co_varnames, *code.co_cellvars)}
    return tuple(sorted(names - {"host"}))


def _loaded_variables(step: Instruction, code: CodeType) -> tuple[str, ...]:
    """Return the variables whose values `step` loads. From Python 3.13 on, there may be two."""
    if step.opname == "LOAD_DEREF":
        return (step.argval,)
    if "LOAD_FAST" not in step.opname:
        return ()
    names = step.argval if type(step.argval) is tuple else (step.argval,)
    if step.opname.startswith("STORE_"):
        names = names[1:]
    # For a variable of a closure, this instruction loads the cell.
    return tuple(name for name in names if name not in (*code.co_cellvars, *code.co_freevars))


def _passes_on(code: CodeType, nodes: tuple[str, ...]) -> bool:
    """Return whether `code` uses one of the variables `nodes` for more than its attributes."""
    for step, following in pairwise(_steps(code)):
        names = _loaded_variables(step, code)
        if following.opname in _ATTRIBUTE_USES:
            names = names[:-1]
        if any(name in nodes for name in names):
            return True
    return False


def _may_load_node(step: Instruction, function: FunctionType, nodes: tuple[str, ...]) -> bool:
    """Return whether `step` of `function` may load the node, its `super()` or its class."""
    if step.opname == "LOAD_GLOBAL":
        # The node's own class is not defined yet.
        value = function.__globals__.get(step.argval, object)
        return isinstance(value, type)
    if step.opname.startswith("CALL"):
        return not {"super", "type"}.isdisjoint(names_in(function.__code__))
    if step.opname == "LOAD_DEREF" and step.argval in function.__code__.co_freevars:
        return isinstance(closure_of(function).get(step.argval, object), type)
    if step.opname == "LOAD_DEREF" or "LOAD_FAST" in step.opname:
        return (step.argval[-1] if type(step.argval) is tuple else step.argval) in nodes
    return False


def methods_named(kind: type, names: Collection[str] | None = None) -> list[FunctionType]:
    """Return the functions of the methods of `kind` that have these `names`, by default of all."""
    return [function for name, function in functions_of(kind) if names is None or name in names]
