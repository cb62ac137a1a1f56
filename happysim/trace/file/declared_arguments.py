"""Keeps the arguments of a trace from user code, unless the property's module declares them.

A replay calls the scenario with the trace's arguments, and a text may be the path of a file that
the scenario writes. A value is declared if the module has it: as a default, in a property, a
`parametrize` mark or a swarm, or as a literal in a call of `over`. A trace may differ from such a
value only in its numbers, because a fix often changes a size or a timeout.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import PurePath
from types import ModuleType
from typing import Any

from happysim.sandbox.annotations import signature
from happysim.sandbox.source_files import nodes_in, source_of
from happysim.spec.declarations.discovery import stated_in
from happysim.spec.property import Property, Sort
from happysim.spec.suite import IDLE, is_of_suite
from happysim.trace.file.format import Trace, TraceError

# The most characters of a value in an error. Its middle is left out, since a path ends in a name.
_TEXT_MAX = 200


def require_declared(
    trace: Trace, module: ModuleType, prop: Property, arguments: Mapping[str, Any]
) -> None:
    """Raise `TraceError` unless `module` declares the `arguments` that `trace` gives to `prop`."""
    if (key := first_undeclared(module, prop, arguments, trace.bound)) is None:
        return
    function = prop.scenario.function.__name__
    given = argument_code(key, arguments[key])
    if is_of_suite(prop.scenario):
        remedy = "give that value to its suite"
    else:
        remedy = f"write in {module.__name__}: variant = {_call_of_over(prop, arguments)}"
    raise TraceError(
        f"{trace.where(f'argument {key}')}: {function} was not called with {given}, because no "
        f"property of {module.__name__} declares that. Correct this line, or if you trust it, "
        f"{remedy}"
    )


def _call_of_over(prop: Property, arguments: Mapping[str, Any]) -> str:
    """Return the code of a property that is like `prop`, and has the `arguments`."""
    is_variable = prop.name.isidentifier() and prop.sort is not Sort.NO_RAISE
    words = [prop.scenario.function.__name__]
    words += [argument_code(key, value) for key, value in arguments.items()]
    return f"{prop.name if is_variable else 'PROPERTY'}.over({', '.join(words)})"


def first_undeclared(
    module: ModuleType, prop: Property, arguments: Mapping[str, Any], bound: Property | None = None
) -> str | None:
    """Return the name of the first of `arguments` that `module` does not declare for `prop`.

    `bound` is the property as a running check or test has set it up, which declares values too.
    """
    parameters = signature(prop.scenario.function).parameters
    # The simulations of a suite combine these freely.
    drawn_texts = texts_in(getattr(prop.scenario.bounds.by, "drawn_words", ()))
    for key, value in arguments.items():
        if key == IDLE and is_of_suite(prop.scenario):  # These are the names of its clients.
            continue
        if drawn_texts and key in parameters and texts_in(value) <= drawn_texts:
            continue
        declared = [*declared_values(key, module, prop)]
        if bound is not None:
            declared += _own_values(key, bound)
        if not declared and key in parameters and not texts_in(value):
            continue
        if _texts_of(value) not in map(_texts_of, declared):
            return key
    return None


def argument_code(key: str, value: Any) -> str:
    """Return `key=value` as code, for an error."""
    text = value.__name__ if isinstance(value, type) else repr(value)
    half = _TEXT_MAX // 2
    return f"{key}={text if len(text) <= _TEXT_MAX else f'{text[:half]}...{text[-half:]}'}"


def texts_in(value: Any) -> set[str | bytes | PurePath]:
    """Return the strings, bytes and paths in `value`, at any depth."""
    # A number in the place of a path would name an open file.
    if isinstance(value, str | bytes | PurePath):
        return {value}
    if isinstance(value, Mapping):
        return texts_in([*value.items()])
    if isinstance(value, tuple | list | set | frozenset):
        return {text for item in value for text in texts_in(item)}
    return set()


def _texts_of(value: Any) -> object:
    """Return the texts of `value` in their places, with None for each part that has none."""
    if not texts_in(value):
        return None
    if isinstance(value, Mapping):
        return frozenset(map(_texts_of, value.items()))
    if isinstance(value, set | frozenset):
        return frozenset(map(_texts_of, value))
    if isinstance(value, tuple | list):
        return tuple(map(_texts_of, value))
    return value


def is_among(value: Any, values: list[Any]) -> bool:
    """Return whether one of `values` has the type of `value`, and equals it."""
    return any(type(each) is type(value) and each == value for each in values)


def declared_values(key: str, module: ModuleType, prop: Property) -> Iterator[Any]:
    """Yield the values that `module` gives the scenario argument `key`, those of `prop` first."""
    function = prop.scenario.function
    parameter = signature(function).parameters.get(key)
    default = [] if parameter is None else [parameter.default]
    yield from _own_values(key, prop)
    yield from (each for each in default if each is not inspect.Parameter.empty)
    shared = vars(module).get("pytestmark", [])
    marks = list(shared) if isinstance(shared, list) else [shared]
    for _, each in stated_in(module):
        if each.scenario.function is function:
            yield from _own_values(key, each)
            marks += each.pytestmark
    for mark in marks:
        if getattr(mark, "name", "") == "parametrize":
            yield from _parametrized(key, *mark.args, **mark.kwargs)
    yield from _literals(key, module)


def _own_values(key: str, prop: Property) -> Iterator[Any]:
    """Yield the value that `prop` gives the argument `key`, and those that its swarm draws."""
    yield from (value for name, value in prop.scenario.arguments if name == key)
    yield from dict(getattr(prop.scenario.bounds.by, "arguments", ())).get(key, ())


def _parametrized(key: str, argnames: Any, argvalues: Any, *_: Any, **__: Any) -> Iterator[Any]:
    is_text = isinstance(argnames, str)
    names = argnames.replace(",", " ").split() if is_text else list(argnames)
    if key in names:
        for row in argvalues:
            is_bare = is_text and len(names) == 1
            values = row.values if hasattr(row, "marks") else [row] if is_bare else row
            yield values[names.index(key)]


def _literals(key: str, module: ModuleType) -> list[Any]:
    """Return the literals that `module` passes as `key` in calls like `prop.over(s, key="a")`."""
    source = source_of(getattr(module, "__file__", None) or "", vars(module))
    found = []
    for call in nodes_in(source):
        if isinstance(call, ast.Call) and getattr(call.func, "attr", "") == "over":
            for keyword in call.keywords:
                with suppress(ValueError, TypeError):
                    found += [ast.literal_eval(keyword.value)] if keyword.arg == key else []
    return found
