"""Keeps a trace from deciding which command an external node runs.

A trace names no command, but a scenario may build one from its arguments. An argument's value is
trusted if the property's module has it: as a default, in a property, a `parametrize` mark or a
swarm, or as a literal in a call of `over`. Other values may change anything but the commands.
"""

from __future__ import annotations

import ast
import inspect
import shlex
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from types import ModuleType
from typing import Any

from happysim.model.external_control import children_stopped, one_scenario
from happysim.sandbox.annotations import signature
from happysim.spec.property import Property
from happysim.trace.file.format import Trace, TraceError

_Command = tuple[str, ...]


def check_commands(
    trace: Trace, module: ModuleType, prop: Property, arguments: Mapping[str, Any]
) -> None:
    """Raise `TraceError` if the scenario `arguments` of `trace` select an external command.

    The scenario of `prop` may start only the commands that it starts with the values that `module`
    declares. It is called to find out, but is stopped before any other command starts.
    """
    function = prop.scenario.function
    declared = {key: list(_declared(key, module, prop)) for key in arguments}
    foreign = [key for key, value in arguments.items() if not _is_among(value, declared[key])]
    if not foreign:
        return
    trusted = {key: value for key, value in arguments.items() if key not in foreign}
    trusted |= {key: declared[key][0] for key in foreign if declared[key]}
    allowed: list[_Command] = []
    rejected: list[_Command] = []

    def permit(command: _Command) -> None:
        if not allowed:
            _call(function, trusted, allowed.append)
        if command not in allowed:
            rejected.append(command)
            raise TraceError("an undeclared command")

    with children_stopped():
        _call(function, arguments, permit)
    if rejected:
        given = ", ".join(f"{key}={arguments[key]!r:.80}" for key in foreign)
        raise TraceError(
            f"{trace.where(f'argument {foreign[0]}')}: with {given}, the scenario would run "
            f"`{shlex.join(rejected[0]):.200}`, and a trace cannot choose a command. If you trust "
            f"it, declare it in {module.__name__}: "
            f"variant = {prop.name}.over({function.__name__}, {given})"
        )


def _call(
    function: Callable[..., Any], arguments: Mapping[str, Any], permit: Callable[[_Command], None]
) -> None:
    # The replay calls the scenario again, and reports its errors.
    with one_scenario(permit), suppress(Exception):
        function(**arguments)


def _is_among(value: Any, values: list[Any]) -> bool:
    return any(type(each) is type(value) and each == value for each in values)


def _declared(key: str, module: ModuleType, prop: Property) -> Iterator[Any]:
    """Yield the values that `module` gives the scenario argument `key`, those of `prop` first."""
    function = prop.scenario.function
    parameter = signature(function).parameters.get(key)
    default = [] if parameter is None else [parameter.default]
    yield from (value for name, value in prop.scenario.arguments if name == key)
    yield from (each for each in default if each is not inspect.Parameter.empty)
    yield from dict(getattr(prop.scenario.bounds.by, "arguments", ())).get(key, ())
    shared = vars(module).get("pytestmark", [])
    marks = list(shared) if isinstance(shared, list) else [shared]
    for each in vars(module).values():
        if isinstance(each, Property) and each.scenario.function is function:
            yield from (value for name, value in each.scenario.arguments if name == key)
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
    try:
        tree = ast.parse(inspect.getsource(module))
    except (OSError, TypeError, SyntaxError):
        return []
    found = []
    for call in ast.walk(tree):
        if isinstance(call, ast.Call) and getattr(call.func, "attr", "") == "over":
            for keyword in call.keywords:
                with suppress(ValueError, TypeError):
                    found += [ast.literal_eval(keyword.value)] if keyword.arg == key else []
    return found
