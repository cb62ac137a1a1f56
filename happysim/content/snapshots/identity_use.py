"""Finds out from bytecode whether code can distinguish equal immutable objects."""

from __future__ import annotations

import operator
import sys
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from happysim.content.snapshots.tree import Constant
from happysim.sandbox.cpython import instructions, names_in, nested_code
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode

# Packages that use `is` only in ways that a copy cannot affect.
TRUSTED = sys.stdlib_module_names | {"attr", "happysim", "pydantic"}
_CONSTRUCTORS = "__init__", "__post_init__", "__attrs_post_init__", "__new__", "__setstate__"
_COMPARISONS = "__eq__", "__ne__", "__lt__", "__le__", "__gt__", "__ge__"
# A compiled handler that waits has its sentinels in these variables.
_COMPILERS_SENTINELS = "_hs", "_hs_unbound"
# Bound early, because the determinism check replaces the built-in.
_id = id


class IdentityUse(NamedTuple):
    """Whether some code `depends` on identity, and the global tuples that it compares by `is`."""

    depends: bool
    sentinels: tuple[Constant, ...] = ()


@lru_cache(maxsize=4096)
def identity_use(*definitions: Any) -> IdentityUse:
    """Return the use of identity by these classes and functions, and by the code that they name."""
    uses = [sandboxed(None, _use_by, definition) for definition in definitions]
    sentinels = tuple(sentinel for use in uses for sentinel in use.sentinels)
    return IdentityUse(any(use.depends for use in uses), sentinels)


def package_of(defined: Any) -> str:
    """Return the top-level package of a class or a function."""
    return str(defined.__module__).partition(".")[0]


@lru_cache(maxsize=4096)
def _use_by(definition: Any) -> IdentityUse:
    roots = [definition]
    if isinstance(definition, type):
        roots = [*_members(definition)]
    reached = ReachableCode(root for root in roots if not is_trusted(root))
    functions = [function for function in reached.functions if not is_trusted(function)]
    sentinels = {sentinel for function in functions for sentinel in _sentinels_of(function)}
    depends = (
        bool(sentinels)
        or any(root is _id for root in roots)
        or any(value is operator.is_ or value is operator.is_not for value in reached.foreign)
        or any(map(_depends_on_identity, functions))
    )
    return IdentityUse(depends, tuple(sorted(sentinels, key=repr)))


def functions_of(kind: type) -> list[FunctionType]:
    """Return the methods of `kind`, and the user's functions that they name."""
    return ReachableCode(member for member in _members(kind) if not is_trusted(member)).functions


def _members(kind: type) -> Iterator[Any]:
    """Yield the methods and the class attributes of `kind`."""
    for base in kind.__mro__:
        if package_of(base) in TRUSTED:
            continue
        for name, member in list(vars(base).items()):
            if isinstance(member, property):
                yield from (member.fget, member.fset, member.fdel)
            elif isinstance(member, staticmethod | classmethod):
                yield member.__func__
            elif type(member) is tuple:
                yield from member
            elif callable(member) or not name.startswith("__"):
                yield member


def is_trusted(value: Any) -> bool:
    """Return whether `value` is a function whose use of `is` no copy can affect."""
    if type(value) is not FunctionType:
        return False
    # A method that a decorator generated has no file, and depends on the version of Python.
    is_generated = value.__code__.co_filename.startswith(("<string>", "<attrs "))
    return is_generated or package_of(value) in TRUSTED


def _depends_on_identity(function: FunctionType) -> bool:
    """Return whether `function` may distinguish equal objects, or change a frozen one."""
    named = map(function.__globals__.get, names_in(function.__code__))
    defaults = *(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()
    if any(value is _id for value in (*named, *defaults)):
        return True
    if function.__name__ in _COMPARISONS:
        return _compares_only_identities(function.__code__)
    for code in nested_code(function.__code__):
        if function.__name__ not in _CONSTRUCTORS and _bypasses_frozen(code):
            return True
        if None in identity_operands(code):
            return True
    return False


def compares_variables(function: FunctionType) -> bool:
    """Return whether `function`, unless it is a comparison, has a variable after an `is`."""
    operands = map(identity_operands, nested_code(function.__code__))
    return function.__name__ not in _COMPARISONS and any(None in found for found in operands)


def _compares_only_identities(code: CodeType) -> bool:
    """Return whether the comparison `code` uses identity for more than a shortcut."""
    for step, following in pairwise(instructions(code)):
        if step.opname == "LOAD_GLOBAL" and step.argval == "id":
            return True
        if step.opname == "IS_OP" and following.opname == "RETURN_VALUE":
            return True
    return False


def _bypasses_frozen(code: CodeType) -> bool:
    """Return whether `code` may set an attribute of a frozen object."""
    names = code.co_names
    if "__setattr__" in names:
        return True
    if "__dict__" not in names and "vars" not in names:
        return False
    return "update" in names or any(step.opname == "STORE_SUBSCR" for step in instructions(code))


def _sentinels_of(function: FunctionType) -> Iterator[Constant]:
    for value, name in compared_globals(function):
        if isinstance(value, tuple | frozenset):
            yield Constant(value, name)


def compared_globals(function: FunctionType) -> Iterator[tuple[Any, str]]:
    """Yield the value and the dotted name of each global that follows an `is` in `function`."""
    for code in nested_code(function.__code__):
        for path in filter(None, identity_operands(code)):
            value = function.__globals__.get(path[0])
            for name in path[1:]:
                value = getattr(value, "__dict__", {}).get(name)
            yield value, ".".join(path)


@lru_cache(maxsize=8192)
def identity_operands(code: CodeType) -> set[tuple[str, ...] | None]:
    """Return the right operand of each `is` in `code`, and None for a use of `id`.

    A global is its name and those of its attributes, a constant is (), and a variable is None.
    """
    found: set[tuple[str, ...] | None] = set()
    operand: tuple[str, ...] | None = None
    # pytest moves the operands of an `assert` to variables, which must make no difference.
    moved: dict[str, tuple[str, ...] | None] = {}
    for step in instructions(code):
        # From Python 3.13 on, one instruction may store or load two variables.
        names = step.argval if type(step.argval) is tuple else (step.argval,)
        if step.opname == "IS_OP":
            found.add(operand)
        elif step.opname.startswith("STORE_FAST") and names[0].startswith("@py_assert"):
            moved[names[0]] = operand

        if step.opname == "LOAD_GLOBAL":
            operand = names
            if step.argval == "id":
                found.add(None)
        elif step.opname == "LOAD_CONST" or _loads_sentinel(step.opname, names):
            operand = ()
        elif step.opname == "LOAD_ATTR":
            operand = operand and (*operand, step.argval)
        elif "LOAD_FAST" in step.opname:
            operand = moved.get(names[-1])
        elif step.opname != "EXTENDED_ARG":
            operand = None
    return found


def _loads_sentinel(opname: str, names: tuple[Any, ...]) -> bool:
    is_load = opname == "LOAD_DEREF" or "LOAD_FAST" in opname
    return is_load and names[-1] in _COMPILERS_SENTINELS
