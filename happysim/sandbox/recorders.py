"""Loggers, metrics and mocks. A search ignores their output, but not their settings."""

from __future__ import annotations

import logging
from builtins import id  # A check for determinism replaces the builtin.
from typing import Any

from happysim.sandbox.other_tools import is_mock
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.rejecting_sandbox import is_free_module
from happysim.sandbox.value_summaries import is_iterator

# The objects of these packages only record what happens, or they hold a whole session.
# The table of `copy` holds one of our patches.
_RECORDERS = frozenset(
    {"opentelemetry", "prometheus_client", "rich", "tqdm"}
    | {"unittest", "_pytest", "pluggy", "hypothesis"}
    | {"threading", "concurrent", "asyncio", "multiprocessing", "os", "typing", "copy"}
)
_SETTINGS_OF_LOGS = ("structlog._config", "structlog.contextvars", "structlog.threadlocal")
# How the attributes begin that a mock keeps for itself.
_OF_MOCKS = ("__", "_mock_", "_spec_", "_is_coroutine", "method_calls")
_RECORDS_OF_MOCKS = frozenset(
    {"called", "call_count", "call_args", "call_args_list", "mock_calls", "method_calls"}
    | {"await_count", "await_args", "await_args_list"}
    | {"assert_called", "assert_called_once", "assert_called_with", "assert_called_once_with"}
    | {"assert_any_call", "assert_has_calls", "assert_not_called"}
    | {"assert_awaited", "assert_awaited_once", "assert_awaited_with", "assert_awaited_once_with"}
    | {"assert_any_await", "assert_has_awaits", "assert_not_awaited"}
)
READERS_OF_METRICS = frozenset(
    {"_buckets", "_metrics", "_samples", "_sum", "_value", "collect", "generate_latest"}
    | {"get_finished_spans", "get_metrics_data", "get_sample_value"}
)
# By the start of the full name of a class: the names that read what its objects have recorded.
_READERS = {
    "prometheus_client.": READERS_OF_METRICS,
    "opentelemetry.": READERS_OF_METRICS,
    "rich.console.": frozenset({"export_text", "export_html", "export_svg", "getvalue"}),
    "rich.progress.": frozenset({"tasks", "finished"}),
    "tqdm.": frozenset({"n", "format_dict"}),
    "logging.StreamHandler": frozenset({"getvalue"}),
    "logging.handlers.": frozenset({"buffer"}),
    "_pytest.logging.": frozenset({"records", "record_tuples", "get_records", "messages", "text"}),
    "_pytest.capture.": frozenset({"readouterr"}),
}


def readers_of(kind: type) -> frozenset[str]:
    """Return the names by which code may read what an object of `kind` has recorded."""
    if is_mock(kind):
        return _RECORDS_OF_MOCKS
    full_name = f"{kind.__module__}.{kind.__name__}"
    for start, readers in _READERS.items():
        if full_name.startswith(start):
            return readers
    return frozenset()


def is_outside_runs(module: object) -> bool:
    """Return whether `module` is exempt from the sandbox, and holds no values for its callers."""
    return is_free_module(module) and module not in _SETTINGS_OF_LOGS


def is_ignored(module: object, ownership: Ownership) -> bool:
    """Return whether no result depends on the objects of `module`, except on their settings."""
    if is_outside_runs(module) or str(module).partition(".")[0] in _RECORDERS:
        return True
    return ownership.of_module(module) is Owner.ENGINE


def has_settings(value: object) -> bool:
    """Return whether `value` is a logger or a mock."""
    return issubclass(type(value), logging.Logger) or is_mock(type(value))


def settings_of_mock(root: Any) -> dict[str, Any]:
    """Return the values that were given to the mock `root` and to those in it, by their paths.

    A mock creates further ones when they are first used, which must change no setting.
    """
    settings = {}
    pending = [("", root)]
    first_paths = {id(root): ""}
    for outer, mock in pending:
        for name, value in _members_of(mock).items():
            path = f"{outer}.{name}"
            if not is_mock(type(value)):
                if _is_given(value, mock, is_special=outer.endswith("__")):
                    settings[path] = value
            elif id(value) in first_paths:
                settings[path] = first_paths[id(value)]
            else:
                first_paths[id(value)] = path
                pending.append((path, value))
    return settings


def _is_given(value: object, mock: Any, *, is_special: bool) -> bool:
    """Return whether `value` is not a default of `mock`, which may be a special method."""
    if is_special:  # A `MagicMock` has a default answer for each.
        return is_iterator(type(value))
    return type(value).__module__ != type(mock).__module__


def _members_of(mock: Any) -> dict[str, Any]:
    attributes = vars(mock)
    public = {name: value for name, value in attributes.items() if not name.startswith(_OF_MOCKS)}
    children: dict[str, Any] = attributes.get("_mock_children", {})
    return children | public | _answers_of(mock)


def _answers_of(mock: Any) -> dict[str, Any]:
    attributes = vars(mock)
    # The function that `create_autospec` returns keeps the answers of its mock.
    function = attributes.get("_mock_delegate")
    holder = attributes if function is None else vars(function)
    prefix = "_mock_" if function is None else ""
    answers = {"return_value": holder.get(f"{prefix}return_value")}
    if (side_effect := holder.get(f"{prefix}side_effect")) is not None:
        answers["side_effect"] = side_effect
    # The children of a mock wrap the members of its object.
    if _wrapped_by(mock) is not None and _wrapped_by(attributes.get("_mock_parent")) is None:
        answers["wraps"] = _wrapped_by(mock)
    return answers


def _wrapped_by(mock: Any) -> Any:
    return vars(mock).get("_mock_wraps") if is_mock(type(mock)) else None
