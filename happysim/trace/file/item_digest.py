"""A digest that distinguishes a property from the others in its list, wherever it stands.

It covers what a loop or a literal list varies: the name of the function, the text of a lambda, and
the immutable values that they are given. It leaves out the body of a named function, which a user
may edit, and the scenario's arguments, which a trace has anyway. A saved digest must keep its
meaning, so of a built-in property only the arguments that the user has passed count.
"""

from __future__ import annotations

import ast
import dataclasses
import enum
import inspect
from collections.abc import Iterator
from fractions import Fraction
from functools import partial
from types import CodeType, FunctionType, MethodType
from typing import TypeGuard

from happysim.content.describe import digest
from happysim.content.wrong_calls import unexplained
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import closure_of
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.source_files import definitions_of
from happysim.spec.failure_kinds import GOAL
from happysim.spec.property import Property
from happysim.spec.property_marks import ACCESSED, PARTS

_DIGITS = 8
# Functions may refer to each other.
_DEPTH_MAX = 8
_PLAIN = (bool, int, float, Fraction, str, bytes, type(None))


def item_digest(prop: Property) -> str:
    """Return the digest of `prop`, as the header `setup` holds it."""
    scenario = prop.scenario.function
    captured = closure_of(scenario) if _is_users_function(scenario) else {}
    return _formatted(_outline((prop, *(captured[name] for name in sorted(captured))), _DEPTH_MAX))


def suite_digest(name: str) -> str:
    """Return the digest for each member of the suite with `name`, which says what it checks."""
    return _formatted(name)


def _formatted(outline: str) -> str:
    digits = digest(outline)[:_DIGITS]
    return f"{digits[:4]}-{digits[4:]}"


def _outline(value: object, depth: int) -> str:
    """Return the text of `value`, or "" if a run could change it."""
    if type(value) in _PLAIN:
        return repr(value)
    if isinstance(value, type):
        return value.__name__
    if isinstance(value, enum.Enum):
        return value.name
    if not depth:
        return ""
    name, parts = _name_and_parts(value)
    texts = [text for part in parts if (text := _outline(part, depth - 1))]
    if isinstance(value, frozenset):
        texts.sort()
    return f"{name}({', '.join(texts)})" if name else ""


def _name_and_parts(value: object) -> tuple[str, list[object]]:
    value = unexplained(value)
    if isinstance(value, Property):
        return value.sort.value, [value.function, value.liveness.when]
    if isinstance(value, tuple | frozenset):
        return "items", [*value]
    if isinstance(value, partial):
        return "partial", [value.func, *value.args, *sorted(value.keywords.items())]
    if isinstance(value, MethodType):
        return value.__name__, [value.__self__]
    if isinstance(value, FunctionType):
        if not _is_users_function(value):
            return value.__name__, [*_arguments_of_built_in(value)]
        name = _text_of_lambda(value.__code__) if value.__name__ == "<lambda>" else value.__name__
        named = {**closure_of(value), **(value.__kwdefaults__ or {})}
        return name, [*(value.__defaults__ or ()), *(named[key] for key in sorted(named))]
    if dataclasses.is_dataclass(value) and value.__dataclass_params__.frozen:  # type: ignore[union-attr]
        fields = dataclasses.fields(value)
        given = [each for each in fields if getattr(value, each.name, None) is not each.default]
        return type(value).__name__, [getattr(value, each.name, None) for each in given]
    return "", []


def _is_users_function(value: object) -> TypeGuard[FunctionType]:
    if not isinstance(value, FunctionType):
        return False
    return owner_of_file(value.__code__.co_filename) not in (Owner.ENGINE, Owner.PROTOCOL)


def _arguments_of_built_in(function: FunctionType) -> Iterator[object]:
    """Yield the arguments from which a function such as `monotonic` has made `function`."""
    yield from PARTS.of(function)
    if (goal := GOAL.of(function)) is not None:
        yield goal
    if accessors := getattr(ACCESSED.of(function), "__self__", None):
        yield from filter(None, accessors.given_arguments)
    maker = function.__globals__.get(function.__code__.co_qualname.partition(".")[0])
    if inspect.isfunction(maker):
        captured = closure_of(function)
        for name, parameter in signature(maker).parameters.items():
            if (
                name != "scenario"
                and captured.get(name, parameter.default) is not parameter.default
            ):
                yield captured[name]


def _text_of_lambda(code: CodeType) -> str:
    """Return the names, constants and operators of the lambda with `code`, in their order."""
    # A line may have several lambdas. The body of this one contains some of its instructions.
    starts = {(line, column) for line, _, column, _ in code.co_positions() if line and column}
    for node in definitions_of(code):
        if isinstance(node, ast.Lambda):
            body = node.body
            end = body.end_lineno or 0, body.end_col_offset or 0
            if any((body.lineno, body.col_offset) <= start < end for start in starts):
                return " ".join(_words_in(body))
    return "lambda"


def _words_in(body: ast.expr) -> Iterator[str]:
    for node in ast.walk(body):
        if isinstance(node, ast.Name):
            yield node.id
        elif isinstance(node, ast.Attribute):
            yield node.attr
        elif isinstance(node, ast.Constant) and node.value != "":
            yield repr(node.value)
        elif isinstance(node, ast.operator | ast.cmpop | ast.boolop | ast.unaryop):
            yield type(node).__name__
