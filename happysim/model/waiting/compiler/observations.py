"""Finds out from a node's code what it can observe of a handler that waits, beyond its locals.

To save the identity of immutable values, or the exception that is being handled, takes time and may
add states. So that is done only for a class whose code could tell the difference.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from functools import lru_cache
from types import FunctionType
from typing import Any, NamedTuple, get_args

from happysim.content.snapshots.identity_use import compared_globals, identity_use, is_trusted
from happysim.model.node import Node
from happysim.model.waiting.compiler.constants import Constants
from happysim.model.waiting.compiler.values import has_identity
from happysim.sandbox.cpython import constants_in, instructions, names_in, nested_code
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode

_READERS_OF_EXCEPTION = (sys.exc_info, sys.exception, traceback.format_exc, traceback.print_exc)


class Observations(NamedTuple):
    """What the code of a node class can observe.

    Attributes:
        identity: Whether it can tell an immutable value from an equal one.
        exception: Whether it can read the exception that is being handled, or a `__context__`.
        constants: The objects outside the node that it can name.
    """

    identity: bool
    exception: bool
    constants: Constants


@lru_cache(maxsize=256)
def observations_of(kind: type) -> Observations:
    """Return what the code of the node class `kind` can observe.

    Call it only once a handler runs: a class may use names that are defined after it.
    """
    return sandboxed(None, _observations_of, kind)


def _observations_of(kind: type) -> Observations:
    bases = [base for base in kind.__mro__ if base not in Node.__mro__]
    members = [
        member
        for base in bases
        for name, member in vars(base).items()
        if not name.startswith("happysim_")
    ]
    records = [record for field in fields(kind) for record in _records_in(field.type)]
    code = ReachableCode([*members, *records], [kind])
    functions = [function for function in code.functions if not is_trusted(function)]
    identity = (
        identity_use(kind, *records).depends
        or any(map(_is_equal_only_to_itself, code.values))
        or any(map(_compares_by_identity, functions))
    )
    exception = any(map(_reads_exception, functions)) or any(
        value is reader for value in code.values for reader in _READERS_OF_EXCEPTION
    )
    return Observations(identity, exception, Constants(functions, [*bases, *code.values]))


def _records_in(annotation: Any) -> Iterator[type]:
    if isinstance(annotation, type) and is_dataclass(annotation):
        yield annotation
    for argument in get_args(annotation):
        yield from _records_in(argument)


def _is_equal_only_to_itself(value: Any) -> bool:
    """Return whether `value` is a NaN, or a frozen dataclass with `eq=False`."""
    if isinstance(value, type) and is_dataclass(value):
        kind: Any = value
        return bool(kind.__dataclass_params__.frozen) and kind.__eq__ is object.__eq__
    return type(value) is float and has_identity(value)


def _compares_by_identity(function: FunctionType) -> bool:
    """Return whether `function` compares with a constant by `is`, or may make a NaN.

    A container finds a NaN only by its identity.
    """
    if any(has_identity(value) for value, _ in compared_globals(function)):
        return True
    constants = (
        constant for code in nested_code(function.__code__) for constant in constants_in(code)
    )
    return any(type(constant) is str and constant.lower() == "nan" for constant in constants)


def _reads_exception(function: FunctionType) -> bool:
    """Return whether `function` reads a `__context__`, or raises its caller's exception again."""
    if "__context__" in names_in(function.__code__):
        return True
    for code in nested_code(function.__code__):
        steps = {(step.opname, step.arg) for step in instructions(code)}
        if ("RAISE_VARARGS", 0) in steps and ("PUSH_EXC_INFO", None) not in steps:
            return True
    return False
