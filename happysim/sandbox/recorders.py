"""Loggers, metrics and mocks. A search ignores what they record, but not how they are set up."""

from __future__ import annotations

import logging
from typing import Any

from happysim.sandbox.other_tools import is_mock
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.rejecting_sandbox import is_free_module

# The objects of these packages only record what happens, or they hold a whole session.
_RECORDERS = frozenset(
    {"opentelemetry", "prometheus_client", "rich", "tqdm"}
    | {"unittest", "_pytest", "pluggy", "hypothesis"}
    | {"threading", "concurrent", "asyncio", "multiprocessing", "os", "typing"}
)
# Its table holds one of our patches.
_PATCHED = "copy"
_SETTINGS_OF_LOGS = ("structlog._config", "structlog.contextvars", "structlog.threadlocal")
# How the attributes begin that a mock keeps for itself.
_OF_MOCKS = ("_mock_", "_spec_", "method_calls")


def is_outside_runs(module: object) -> bool:
    """Return whether `module` is exempt from the sandbox, and holds no values for its callers."""
    return is_free_module(module) and module not in _SETTINGS_OF_LOGS


def is_ignored(module: object, ownership: Ownership) -> bool:
    """Return whether no result depends on the objects of `module`, except on their settings."""
    if is_outside_runs(module) or str(module).partition(".")[0] in _RECORDERS:
        return True
    return module == _PATCHED or ownership.of_module(module) is Owner.ENGINE


def has_settings(value: object) -> bool:
    """Return whether `value` is a logger or a mock."""
    return issubclass(type(value), logging.Logger) or is_mock(type(value))


def settings_of(recorder: Any) -> dict[str, Any]:
    """Return the attributes that decide how the logger or mock `recorder` answers."""
    if not is_mock(type(recorder)):
        return {"level": recorder.level, "disabled": recorder.disabled}
    attributes = vars(recorder)
    settings = {"side_effect": attributes.get("_mock_side_effect")}
    for name, value in attributes.items():
        # A `MagicMock` creates its special methods when they are first used.
        if not (name.startswith(_OF_MOCKS) or is_mock(type(value))):
            settings[name] = value
    return settings


def objects_behind(recorder: Any) -> list[Any]:
    """Return the objects that the logger or mock `recorder` can give to its callers."""
    if not is_mock(type(recorder)):
        return []
    attributes = vars(recorder)
    mocks = [value for value in attributes.values() if is_mock(type(value))]
    mocks += attributes.get("_mock_children", {}).values()
    return [*settings_of(recorder).values(), attributes.get("_mock_return_value"), *mocks]
