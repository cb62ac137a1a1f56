"""Finds the state of the log handlers and filters that were installed before a run.

Any log call may reach them, although the program does not name them.
"""

from __future__ import annotations

import io
import logging
import sys
from collections import deque
from types import FunctionType
from typing import Any

from happysim.programs.heap.isolated_modules import is_isolated
from happysim.sandbox.cpython import stored_attributes
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.standard_settings import all_loggers


def storing_handlers() -> list[logging.Handler]:
    """Return the handlers that keep records in a list, a deque or a `StringIO`."""
    return list(filter(_stores_records, _installed_handlers()))


def installed_filters() -> tuple[Any, ...]:
    """Return the filters of all loggers and their handlers."""
    owners = (*all_loggers(), *_installed_handlers())
    return tuple(found for owner in owners for found in owner.filters)


def containers_of_handlers(ownership: Ownership) -> tuple[Any, ...]:
    """Return the lists, dicts, sets and deques in the attributes of the user's handlers."""
    return tuple(
        value
        for handler in _installed_handlers()
        for name, value in _attributes_of(handler).items()
        if name != "filters" and isinstance(value, list | dict | set | deque)
        if _is_users(type(handler), ownership) and not name.startswith("__")
    )


def assigned_by_handlers(ownership: Ownership) -> list[tuple[logging.Handler, str]]:
    """Return each handler with the name of each attribute that the user's methods assign to."""
    found = []
    for handler in _installed_handlers():
        bases = [base for base in type(handler).__mro__ if _is_users(base, ownership)]
        members = [member for base in bases for member in vars(base).values()]
        codes = [member.__code__ for member in members if type(member) is FunctionType]
        names = {name for code in codes for name in stored_attributes(code)}
        found += [(handler, name) for name in sorted(names)]
    return found


def _is_users(kind: type, ownership: Ownership) -> bool:
    return ownership.of_module(kind.__module__) is Owner.USER


def _installed_handlers() -> list[logging.Handler]:
    return list(dict.fromkeys(handler for logger in all_loggers() for handler in logger.handlers))


def _attributes_of(handler: logging.Handler) -> dict[str, Any]:
    return {**vars(type(handler)), **vars(handler)}


def _stores_records(handler: logging.Handler) -> bool:
    kind = type(handler)
    if type(stream := vars(handler).get("stream")) is io.StringIO:
        is_standard = stream in (sys.stdout, sys.stderr) or "happysim_mutes" in vars(stream)
        return not is_standard and kind.__module__ != "_pytest.logging"
    attributes = {**_attributes_of(handler), "filters": None}
    has_list = any(type(value) in (list, deque) for value in attributes.values())
    return has_list and is_isolated(kind.__module__)
