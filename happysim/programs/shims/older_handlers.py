"""Finds the state of the log handlers and filters that were installed before a run.

Any log call may reach them, although the program does not name them.
"""

from __future__ import annotations

import io
import logging
import sys
from collections import deque
from logging.handlers import MemoryHandler
from queue import Queue
from types import FunctionType, MethodType, SimpleNamespace
from typing import Any

from happysim.programs.heap.isolated_modules import is_isolated
from happysim.sandbox.cpython import ATOMS, stored_attributes
from happysim.sandbox.named_places import walk_of
from happysim.sandbox.older_threads import older_threads
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.standard_settings import all_loggers

_OF_ALL_HANDLERS = frozenset(vars(logging.NullHandler()))
_DATA = (list, tuple, dict, set, deque, bytearray, Queue, SimpleNamespace, FunctionType, MethodType)


def storing_handlers() -> list[logging.Handler]:
    """Return the handlers that keep records in a list, a deque or a `StringIO`."""
    return list(filter(_stores_records, _installed_handlers()))


def installed_filters() -> tuple[Any, ...]:
    """Return the filters of all loggers and their handlers."""
    owners = (*all_loggers(), *_installed_handlers())
    return tuple(found for owner in owners for found in owner.filters)


class HandlerState:
    """What the user's handlers may change, apart from their files and connections.

    `roots` are their classes and the data that they hold. `attributes` has each handler with the
    name of each attribute. A run tracks these one by one, because a file cannot be hashed.
    """

    def __init__(self, ownership: Ownership) -> None:
        self.roots: list[Any] = []
        self.attributes: list[tuple[logging.Handler, str]] = []
        self._ownership = ownership
        self._threads = older_threads(ownership)
        for handler in _installed_handlers():
            if self._is_users(type(handler)) and not self._has_own_thread(handler):
                self._add(handler)

    def _add(self, handler: logging.Handler) -> None:
        self.roots.append(type(handler))
        names = set(vars(handler))
        for base in filter(self._is_users, type(handler).__mro__):
            for name, member in vars(base).items():
                if type(member) is FunctionType:
                    names |= stored_attributes(member.__code__)
                elif not name.startswith("__"):
                    names.add(name)
        for name in sorted(names - _OF_ALL_HANDLERS):
            self.attributes.append((handler, name))
            value = vars(handler).get(name)
            if _is_data(value, self._ownership):
                self.roots.append(value)

    def _is_users(self, kind: type) -> bool:
        return self._ownership.of_module(kind.__module__) is Owner.USER

    def _has_own_thread(self, handler: logging.Handler) -> bool:
        """Return whether an older thread takes the records of `handler`, as to send them away."""
        if not self._threads:
            return False
        kind: type = type(handler)
        named = [look() for look in walk_of(kind, self._ownership).places.values()]
        shared = {id(value) for value in (handler, *vars(handler).values(), *named)}
        return any(not shared.isdisjoint(thread.footprint.held) for thread in self._threads)


def writes_only_to_stream(handler: logging.StreamHandler[Any], ownership: Ownership) -> bool:
    """Return whether the user's `handler` needs only a text `stream`, and holds only data."""
    kind: type = type(handler)
    bases = (
        base for base in kind.__mro__ if ownership.of_module(base.__module__) is not Owner.USER
    )
    if next(bases) not in (logging.StreamHandler, logging.FileHandler):
        return False
    if not {"open", "_open"}.isdisjoint(walk_of(kind, ownership).users_names):
        return False
    own = {name: value for name, value in vars(handler).items() if name not in _OF_ALL_HANDLERS}
    own.pop("_builtin_open", None)
    stream = own.pop("stream", False)
    opens_text = stream is None and "b" not in own.get("mode", "b")
    if not (opens_text or isinstance(stream, io.TextIOBase)):
        return False
    return all(type(value) in ATOMS or _is_data(value, ownership) for value in own.values())


def _is_data(value: object, ownership: Ownership) -> bool:
    return isinstance(value, _DATA) or ownership.of_module(type(value).__module__) is Owner.USER


def _installed_handlers() -> list[logging.Handler]:
    handlers = [handler for logger in all_loggers() for handler in logger.handlers]
    targets = [handler.target for handler in handlers if isinstance(handler, MemoryHandler)]
    return list(dict.fromkeys([*handlers, *filter(None, targets)]))


def _stores_records(handler: logging.Handler) -> bool:
    kind = type(handler)
    if type(stream := vars(handler).get("stream")) is io.StringIO:
        is_standard = stream in (sys.stdout, sys.stderr) or "happysim_mutes" in vars(stream)
        return not is_standard and kind.__module__ != "_pytest.logging"
    attributes = {**vars(kind), **vars(handler), "filters": None}
    has_list = any(type(value) in (list, deque) for value in attributes.values())
    return has_list and is_isolated(kind.__module__)
