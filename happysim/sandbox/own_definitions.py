"""The attributes of happysim's modules and classes as imported, to find those that tests patch."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from operator import is_
from types import ModuleType
from typing import Any

# A file of happysim that has changed since this time may differ from the code that is running.
IMPORTED_AT_NS = time.time_ns()  # noqa: TID251 - it is compared with the times of files
# By the name of a module or a class: its namespace, and a copy from just after its import.
_NAMESPACES: dict[str, tuple[Mapping[str, Any], dict[str, Any]]] = {}


def record_definitions(module: ModuleType) -> None:
    """Copy the namespaces of the newly imported `module`, its classes and its submodules."""
    name = module.__name__
    if name in _NAMESPACES:
        return
    original = dict(vars(module))
    _NAMESPACES[name] = (vars(module), original)
    for attribute, value in original.items():
        if isinstance(value, type) and value.__module__ == name:
            _NAMESPACES[f"{name}.{attribute}"] = (vars(value), dict(vars(value)))
        elif isinstance(value, ModuleType) and value.__name__ == f"{name}.{attribute}":
            record_definitions(value)


def is_recorded(module: str) -> bool:
    """Return whether `changed_definitions` covers `module`. It lacks the first packages to load."""
    return module in _NAMESPACES


def changed_definitions() -> Iterator[tuple[str, str, Any]]:
    """Yield the owner, the name and the value of each attribute that was set after its import."""
    for owner, (current, original) in list(_NAMESPACES.items()):
        if len(current) == len(original) and all(map(is_, current.values(), original.values())):
            continue
        for name, value in list(current.items()):
            if name not in original or original[name] is not value:
                yield owner, name, value
