"""Digests of a scenario, from which a replay sees that it is no longer the one that had the bug.

The initial state cannot tell, because a fix often changes it too. So the digests cover only what
the scenario asks for, and none of the code under test. Of source code they take the numbers, the
operators and the count of calls, so comments, formatting and renames do not change them.

A saved digest must keep its meaning. So whatever else should count becomes a new part.
"""

from __future__ import annotations

import ast
import dataclasses
import enum
import inspect
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from fractions import Fraction
from types import FunctionType
from typing import Any

from happysim.content.describe import digest
from happysim.content.freeze import thaw
from happysim.model.raised import Line, raised_in
from happysim.sandbox.cpython import closure_of
from happysim.sandbox.source_files import definitions_of, source_line, source_of
from happysim.spec.policy import capabilities
from happysim.spec.scenario import Scenario
from happysim.spec.suite import is_of_suite
from happysim.step.script_process import ScriptProcess
from happysim.trace.file.scenario_settings import settings_in, words_of
from happysim.worlds.world import World

# The parts of the header `setup`, and what a warning calls them.
_TITLES = {
    "nodes": "number of nodes and clients",
    "faults": "faults or timing",
    "network": "network",
    "scripts": "client scripts",
    "bounds": "bounds",
    "code": "function",
    "settings": "settings",
}
# A further part, by which a replay recognizes the line of an exception after it has moved.
RAISING_LINE = "line"
# Likewise for a violation: the `digests` of its `FailedCheck`, joined by hyphens.
FAILED_CHECK = "check"
_DIGITS = 4
_NUMBERS = (bool, int, float, Fraction)
_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
_COUNTED = (ast.Call, ast.Yield, ast.operator, ast.cmpop, ast.boolop, ast.Not)


def setup_of(scenario: Scenario, world: World) -> dict[str, str]:
    """Return a digest for each part of `scenario`, whose initial state is `world`.

    A part is left out if it needs source code that cannot be read.
    """
    tables = world.tables
    declared = tables.declared
    # An implied timing comes from the programs, which are under test.
    timing = None if declared.is_implied else declared.timing
    parts: dict[str, object] = {
        "nodes": len(tables.names),
        "faults": (declared.faults, timing),
    }
    if not is_of_suite(scenario):
        scripts = [each.script for each in tables.processes if isinstance(each, ScriptProcess)]
        bounds = scenario.bounds
        # A replay counts runs, so their length and their faults must be the same.
        runs = [getattr(bounds.by, name, None) for name in ("steps", "until")]
        runs += capabilities(bounds.by).faults
        parts["scripts"] = [(each.function, thaw(each.arguments)) for each in scripts]
        parts["bounds"] = bounds.max_depth, bounds.within, bounds.assuming, runs
        parts["code"] = scenario.function
    digests = {"network": digest(declared.network.name)[:_DIGITS]}
    for part, value in parts.items():
        with suppress(_NoSource):
            digests[part] = digest(_outline(value))[:_DIGITS]
    if "code" in digests:
        digests["settings"] = digest(", ".join(settings_of(scenario, world)))[:_DIGITS]
    return digests


def settings_of(scenario: Scenario, world: World) -> list[str]:
    """Return the words and numbers of `scenario` that `scenario_settings.py` describes, sorted."""
    if is_of_suite(scenario):
        return []
    tables = world.tables
    faults = tables.declared.faults
    settings: list[object] = [faults.crashable, faults.droppable, faults.splits]
    roots: list[object] = [scenario.function, scenario.bounds.within, scenario.bounds.assuming]
    for process in tables.processes:
        if isinstance(process, ScriptProcess):
            roots.append(process.script.function)
    seen: set[FunctionType] = set()
    for root in roots:
        with suppress(_NoSource):
            for function in _with_helpers(root, seen):
                settings += settings_in(_nodes_of(function), _outer_values(function))
    files = sorted({function.__code__.co_filename for function in seen})
    source = "".join(map(source_of, files))
    return sorted(word for setting in settings for word in words_of(setting, tables.names, source))


def digest_of_raising_line(reason: str | None) -> str:
    """Return a digest of the words in the line that raised the exception `reason`, or ""."""
    raised = raised_in(reason)
    if raised is None or raised.line is None:
        return ""
    code = _code_at(raised.line)
    if code and (cause := raised.cause):
        name, line = cause
        code += f" {name} {_code_at(line)}"
    if code and (inner := raised.library_line):
        code += f" {inner.function.partition('.<')[0]}"  # Comprehensions depend on the Python.
    return digest(" ".join(re.findall(r"\w+", code)))[:_DIGITS] if code else ""


def _code_at(line: Line) -> str:
    return source_line(line.file, line.number).partition(" #")[0]


def changed_parts(saved: Mapping[str, str], now: Mapping[str, str]) -> list[str]:
    """Return the titles of the parts whose digests differ between `saved` and `now`."""
    changed = [part for part in now if saved.get(part, now[part]) != now[part]]
    # The function has usually changed for the sake of another part, which says more.
    specific = [part for part in changed if part not in ("code", "settings")]
    return [_TITLES[part] for part in specific or changed[:1]]


class _NoSource(Exception):
    """The source code of a function cannot be read."""


def _outline(value: object) -> str:
    """Return the numbers and the structure of `value`, without texts, which may be names."""
    if isinstance(value, enum.Enum):
        return value.name
    if value is None or type(value) in _NUMBERS:
        return str(value)
    if isinstance(value, FunctionType):
        return " ".join(sorted(_tokens_of_function(value)))
    if isinstance(value, tuple | list):
        return f"({', '.join(map(_outline, value))})"
    if isinstance(value, set | frozenset | Mapping):
        items = value.items() if isinstance(value, Mapping) else value
        return f"{{{', '.join(sorted(map(_outline, items)))}}}"
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        name = type(value).__name__ if _is_ours(type(value)) else ""
        return f"{name}({', '.join(_outlines_of_fields(value))})"
    return ""


def _outlines_of_fields(record: object) -> Iterator[str]:
    """Yield the fields of the dataclass `record`, except those that a later release may add."""
    is_ours = _is_ours(type(record))
    for field in dataclasses.fields(record):  # type: ignore[arg-type]
        value, default = getattr(record, field.name, None), field.default
        if field.default_factory is not dataclasses.MISSING and is_ours:
            default = field.default_factory()
        if not field.compare or (type(value) is type(default) and value == default):
            continue
        if not is_ours:
            yield _outline(value)
        else:
            # Its texts are options, such as the kind of a network.
            yield f"{field.name}={value if isinstance(value, str) else _outline(value)}"


def _is_ours(definition: object) -> bool:
    return str(getattr(definition, "__module__", "")).startswith("happysim.")


def _tokens_of_function(root: FunctionType) -> Iterator[str]:
    """Yield what counts in the source of `root`, and of the helpers that it calls."""
    for function in _with_helpers(root, set()):
        values = _outer_values(function)
        for node in _nodes_of(function):
            if isinstance(node, ast.Constant) and type(node.value) in _NUMBERS:
                yield str(node.value)
            elif isinstance(node, ast.Name) and _is_constant(values.get(node.id)):
                yield _outline(values[node.id])
            elif isinstance(node, _COUNTED):
                yield type(node).__name__


def _with_helpers(root: Any, seen: set[FunctionType]) -> Iterator[FunctionType]:
    """Yield the user's function `root` and the helpers that it calls, except those in `seen`."""
    function = inspect.unwrap(root)
    if not isinstance(function, FunctionType) or function in seen or _is_ours(function):
        return
    seen.add(function)
    yield function
    values = _outer_values(function)
    for node in _nodes_of(function):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            called = values.get(node.func.id)
            if isinstance(called, FunctionType) and _is_helper(called, function):
                yield from _with_helpers(called, seen)


def _outer_values(function: FunctionType) -> dict[str, object]:
    values = {**function.__globals__, **closure_of(function)}
    for name in (*function.__code__.co_varnames, *function.__code__.co_cellvars):
        values.pop(name, None)
    return values


def _is_constant(value: object) -> bool:
    """Return whether the outer variable `value` is a setting, which no run can have changed."""
    if type(value) in (tuple, frozenset):
        return all(type(item) is str or _is_constant(item) for item in value)  # type: ignore[attr-defined]
    return type(value) in _NUMBERS


def _is_helper(called: FunctionType, caller: FunctionType) -> bool:
    return called.__globals__ is caller.__globals__ and not inspect.iscoroutinefunction(called)


def _nodes_of(function: FunctionType) -> Iterator[ast.AST]:
    """Yield the syntax of the defaults and the body of `function`. Raises `_NoSource`.

    Classes and functions inside it are skipped, because they may be under test.
    """
    code = function.__code__
    if code.co_filename.startswith("<"):  # Only newer Pythons keep the source of `python -c`.
        raise _NoSource
    definitions = definitions_of(code, function.__globals__)
    if not definitions:
        raise _NoSource
    waiting: list[ast.AST] = []
    for definition in definitions:
        body = definition.body if isinstance(definition.body, list) else [definition.body]
        waiting += filter(None, (*definition.args.defaults, *definition.args.kw_defaults, *body))
    while waiting:
        node = waiting.pop()
        if not isinstance(node, _DEFINITIONS):
            yield node
            annotation = getattr(node, "annotation", None)
            waiting += (child for child in ast.iter_child_nodes(node) if child is not annotation)
