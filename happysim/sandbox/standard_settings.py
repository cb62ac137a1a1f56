"""The settings of the standard library that a walk of its globals does not find.

Some are in C. Those of `logging` and `warnings` lie among records and caches, which are ignored.
"""

from __future__ import annotations

import dataclasses
import importlib
import logging
import signal
import warnings
from collections.abc import Callable, Set
from functools import partial
from typing import Any

from happysim.sandbox.place_names import Place, Places

LOG_LEVELS = Place("logging", "levels", "the levels of loggers")
_LEVEL_NAMES = Place("logging", "addLevelName", "the names of log levels")
_WARNING_FILTERS = Place("warnings", "filters", "the filters of `warnings`")
# The settings in C, each as its module, its getter and its setter.
_IN_C = (
    ("csv", "field_size_limit", "field_size_limit"),
    ("socket", "getdefaulttimeout", "setdefaulttimeout"),
    ("sys", "get_int_max_str_digits", "set_int_max_str_digits"),
    ("sys", "getrecursionlimit", "setrecursionlimit"),
    ("sys", "getswitchinterval", "setswitchinterval"),
)
# By module, the functions for the settings in C that have no plain getter and setter. If a setter's
# name is a common word, such as `signal` or `disable`, its getter or arguments stand for it.
_UNREADABLE = {
    "codecs": ("register_error",),
    "csv": ("register_dialect", "unregister_dialect"),
    "gc": ("get_debug", "get_threshold", "isenabled"),
    "locale": ("setlocale",),
    "os": ("umask",),
    "posix": ("umask",),
    "signal": ("getsignal", *signal.Signals.__members__),
}
# The level, `disabled` and `propagate` of a new logger.
_OF_NEW_LOGGER = logging.NOTSET, False, True


@dataclasses.dataclass(frozen=True)
class Setting:
    """The getter of a setting of the process. `restore` puts back one of its results."""

    read: Callable[[], list[Any]]
    restore: Callable[[list[Any]], None]

    def __call__(self) -> list[Any]:
        return self.read()


def settings_changed_by(names: Set[str]) -> Places:
    """Return the settings that code may change if it uses the packages and functions `names`."""
    found: Places = {}
    if "logging" in names:
        found[LOG_LEVELS] = LEVELS_OF_LOGGERS
    if "addLevelName" in names:
        found[_LEVEL_NAMES] = Setting(_level_names, _restore_level_names)
    if "warnings" in names or "_py_warnings" in names:
        found[_WARNING_FILTERS] = Setting(_warning_filters, _restore_warning_filters)
    for module, getter, setter in _IN_C:
        if setter in names:
            space = vars(importlib.import_module(module))
            place = _place_in_c(module, setter)
            found[place] = Setting(partial(_get, space[getter]), partial(_set, space[setter]))
    return found


def unreadable_settings_changed_by(names: Set[str]) -> set[Place]:
    """Return the settings without a `Setting` on which code with `names` may depend."""
    return {
        _place_in_c(module, function)
        for module, functions in _UNREADABLE.items()
        for function in functions
        if module in names and function in names
    }


def _place_in_c(module: str, function: str) -> Place:
    return Place(module, function, f"the setting behind `{module}.{function}`")


def _get(getter: Callable[[], object]) -> list[Any]:
    return [getter()]


def _set(setter: Callable[[object], object], values: list[Any]) -> None:
    setter(*values)


def all_loggers() -> list[logging.Logger]:
    """Return the root logger, and those that `getLogger` has made."""
    named = logging.root.manager.loggerDict.values()
    return [logging.root, *(logger for logger in named if isinstance(logger, logging.Logger))]


def _log_levels() -> list[Any]:
    """Return the level of `logging.disable`, and then the settings of each logger that has any."""
    settings: list[Any] = [logging.root.manager.disable]
    for logger in all_loggers():
        own = logger.level, logger.disabled, logger.propagate
        if own != _OF_NEW_LOGGER:
            settings.append((logger, own))
    return settings


def _restore_log_levels(levels: list[Any]) -> None:
    """Put back the result of `_log_levels`."""
    defaults = [(logger, _OF_NEW_LOGGER) for logger, _ in _log_levels()[1:]]
    for logger, own in (*defaults, *levels[1:]):
        logger.level, logger.disabled, logger.propagate = own
    logging.disable(levels[0])  # It also empties the loggers' caches.


LEVELS_OF_LOGGERS = Setting(_log_levels, _restore_log_levels)


def _tables_of_levels() -> list[dict[Any, Any]]:
    return [vars(logging)["_levelToName"], vars(logging)["_nameToLevel"]]


def _level_names() -> list[Any]:
    return [table.copy() for table in _tables_of_levels()]


def _restore_level_names(copies: list[Any]) -> None:
    for table, entries in zip(_tables_of_levels(), copies, strict=True):
        table.clear()
        table.update(entries)


def _warning_filters() -> list[Any]:
    return list(warnings.filters)


def _restore_warning_filters(filters: list[Any]) -> None:
    warnings.resetwarnings()  # It also forgets which warnings have been shown.
    warnings.filters.extend(filters)  # type: ignore[attr-defined]
