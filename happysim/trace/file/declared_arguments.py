"""Names the text arguments of a trace that its module does not declare, before a scenario runs.

A replay calls the scenario with the trace's arguments, and a text may be the path of a file that
the scenario writes. A value is declared if the property's module has it: as a default, in a
property, a `parametrize` mark or a swarm, or as a literal in a call of `over`.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from types import ModuleType
from typing import Any, TextIO

from happysim.sandbox.annotations import signature
from happysim.sandbox.source_files import nodes_in, source_of
from happysim.spec.declarations.discovery import stated_in
from happysim.spec.property import Property
from happysim.spec.suite import IDLE, is_of_suite
from happysim.trace.file.format import Trace

WARNING_PREFIX = "happysim: warning: "
# The most characters of one text in a warning. Its middle is left out, since a path ends in a name.
_TEXT_MAX = 200


def print_warning(text: str, stream: TextIO | None = None) -> None:
    """Write the warning `text` at once to `stream`, by default the standard error."""
    stream = stream or sys.stderr
    stream.write(f"{WARNING_PREFIX}{text}\n")
    stream.flush()


# The functions that show a warning, the innermost last, each with the warnings that it has shown.
_WRITERS: list[tuple[Callable[[str], None], set[str]]] = [(print_warning, set())]


@contextmanager
def argument_warnings(write: Callable[[str], None]) -> Iterator[None]:
    """Pass each warning of this block once to `write`, which must show it at once."""
    _WRITERS.append((write, set()))
    try:
        yield
    finally:
        _WRITERS.pop()


def name_undeclared_texts(
    trace: Trace, module: ModuleType, prop: Property, arguments: Mapping[str, Any]
) -> None:
    """Warn of each of the `arguments` for `prop` that has a text, unless `module` declares it."""
    for key, value in arguments.items():
        if key == IDLE and is_of_suite(prop.scenario):  # These are the names of its clients.
            continue
        if _texts_in(value) and not is_among(value, [*declared_values(key, module, prop)]):
            why = f"which no property of {module.__name__} declares"
            warn_of_texts(trace, prop.scenario.function.__name__, key, value, why)


def warn_of_texts(trace: Trace, function: str, key: str, value: Any, why: str) -> None:
    """Warn that `trace` passes `value` to `function` as `key`, if it has a text, and say `why`."""
    texts = ", ".join(map(_clipped, dict.fromkeys(_texts_in(value))))
    if not texts:
        return
    given = f"{key} = {texts}" if isinstance(value, str | bytes) else f"{texts} in {key}"
    text = f"{trace.where(f'argument {key}')}: the trace calls {function} with {given}, {why}"
    write, shown = _WRITERS[-1]
    if text not in shown:
        shown.add(text)
        write(text)


def _texts_in(value: Any) -> list[str]:
    """Return the strings and bytes in `value`, each as a literal without control characters."""
    if isinstance(value, str | bytes):
        return [ascii(value)]
    if isinstance(value, Mapping):
        return _texts_in([*value.items()])
    if isinstance(value, set | frozenset):
        return sorted(_texts_in([*value]))
    if isinstance(value, tuple | list):
        return [text for item in value for text in _texts_in(item)]
    return []


def _clipped(text: str) -> str:
    half = _TEXT_MAX // 2
    return text if len(text) <= _TEXT_MAX else f"{text[:half]}...{text[-half:]}"


def is_among(value: Any, values: list[Any]) -> bool:
    """Return whether one of `values` has the type of `value`, and equals it."""
    return any(type(each) is type(value) and each == value for each in values)


def declared_values(key: str, module: ModuleType, prop: Property) -> Iterator[Any]:
    """Yield the values that `module` gives the scenario argument `key`, those of `prop` first."""
    function = prop.scenario.function
    parameter = signature(function).parameters.get(key)
    default = [] if parameter is None else [parameter.default]
    yield from (value for name, value in prop.scenario.arguments if name == key)
    yield from (each for each in default if each is not inspect.Parameter.empty)
    yield from dict(getattr(prop.scenario.bounds.by, "arguments", ())).get(key, ())
    shared = vars(module).get("pytestmark", [])
    marks = list(shared) if isinstance(shared, list) else [shared]
    for _, each in stated_in(module):
        if each.scenario.function is function:
            yield from (value for name, value in each.scenario.arguments if name == key)
            yield from dict(getattr(each.scenario.bounds.by, "arguments", ())).get(key, ())
            marks += each.pytestmark
    for mark in marks:
        if getattr(mark, "name", "") == "parametrize":
            yield from _parametrized(key, *mark.args, **mark.kwargs)
    yield from _literals(key, module)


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
