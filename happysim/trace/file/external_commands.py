"""Keeps a trace from deciding which command an external node runs.

A trace names no command, but a scenario may build one from its arguments. An argument's value is
trusted if the property's module declares it; see `declared_arguments.py`. Other values may change
anything but the commands.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping
from contextlib import suppress
from types import ModuleType
from typing import Any

from happysim.model.external_control import children_stopped, one_scenario
from happysim.spec.property import Property
from happysim.trace.file.declared_arguments import declared_values, is_among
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
    declared = {key: list(declared_values(key, module, prop)) for key in arguments}
    foreign = [key for key, value in arguments.items() if not is_among(value, declared[key])]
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
    with one_scenario(permit), suppress(Exception, SystemExit):
        function(**arguments)
