"""Isolation of globals: each run of a program has its own copy of all module-level state.

Nothing is imported twice. A run's changes are swapped out when it pauses and swapped in when it
resumes. Objects implemented in C that cannot be restored are copied for each run if possible, and
otherwise must not change.
"""

from __future__ import annotations

import array
import copy
import functools
import io
import itertools
import random  # noqa: TID251 - those of a program are copied
import sqlite3
import sys
import threading
import warnings
from ast import literal_eval
from builtins import id
from collections.abc import Callable
from contextvars import copy_context
from operator import is_
from typing import Any

from happysim.programs.config import Start
from happysim.programs.errors import ProgramError
from happysim.programs.heap.fingerprint import Opaque, digest
from happysim.programs.heap.places import Held, Place
from happysim.programs.heap.reachable import ITERATORS, Reachable, is_followed
from happysim.programs.shims.sqlite import Connection, image
from happysim.programs.shims.time_and_random import program_id
from happysim.programs.threads.thread import is_pooled
from happysim.sandbox.ownership import Owner

Changed = dict[Place, Held]
_CACHED = type(functools.cache(len))
_COPIES: dict[type, Callable[[Any], Any]] = {
    itertools.count: lambda made: itertools.count(*literal_eval(f"[{repr(made)[6:-1]}]")),
    _CACHED: lambda made: functools.lru_cache(**made.cache_parameters())(made.__wrapped__),
    sqlite3.Connection: Connection.copy_of,
    **dict.fromkeys((random.Random, array.array, io.StringIO, io.BytesIO, *ITERATORS), copy.copy),
}
_INSTEAD = "let the program make it when it begins"


class Isolation:
    """What the runs of one program begin with."""

    def __init__(self, start: Start) -> None:
        self.start, self.context = start, copy_context()
        roots = {
            getattr(start.target, "__name__", "app"): start.target,
            "arguments": start.arguments,
        }
        found = Reachable({} if "state" in start.allows else roots, start.ownership)
        self.reachable = found
        hiding = [
            each
            for each in found.hiding
            if type(each) is not _CACHED or is_followed(each.__module__)
        ]
        self._copied = {id(each): each for each in hiding if type(each) in _COPIES}
        self._holders = [each for each in found.places if self._copied.keys() & map(id, each.first)]
        self._modules_with_id = [each for each in found.places if id(each.owner) in found.call_id]
        self._marks = [(each, mark) for each in hiding if (mark := self._first_mark(each))]
        self._modules = len(sys.modules)
        owners = {id(each.owner): each.owner for each in found.places}.values()
        self.thread_locals = [each for each in owners if issubclass(type(each), threading.local)]
        # Real threads that the program can reach, but not schedule. A pool gets new workers.
        self.outside_threads = [
            each
            for each in threading.enumerate()
            if id(each) in found.names
            and each is not threading.main_thread()
            and not is_pooled(each)
        ]
        # Whether a run has found that its event loop needs a thread of its own.
        self.needs_thread = False

    def _first_mark(self, value: Any) -> Any:
        name = f"`{self.reachable.names[id(value)]}`, a {type(value).__name__}"
        if isinstance(value, sqlite3.Connection):
            (_, _, file), *_ = sqlite3.Cursor(value).execute("pragma database_list")
            if file:
                raise ProgramError(
                    f"program {self.start.name} cannot be isolated: {name}, has {file} open; "
                    f"{_INSTEAD}, below program(..., folder=...)"
                )
        try:
            return _mark(value)
        except Opaque:
            remarks = self.start.remarks
            remarks.fixed.add(f"{name} without content, was taken to stay as it is")
            return None

    def fresh(self) -> Changed:
        """What a run has for itself from its beginning."""
        copies = {key: _COPIES[type(each)](each) for key, each in self._copied.items()}
        found = {
            place: tuple(copies.get(id(each), each) for each in place.first)
            for place in self._holders
        }
        for place in self._modules_with_id:
            space = {"id": program_id, **dict(place.pairs(found.get(place, place.first)))}
            found[place] = (*space, *space.values())
        return found

    def changed(self) -> Changed:
        """What is other now than it was at first."""
        return {
            place: held
            for place in self.reachable.places
            if len(held := place.read()) != len(place.first) or not all(map(is_, held, place.first))
        }

    def swap(self, wanted: Changed) -> Changed:
        """Let these changes be in force, and return those that were."""
        found = self.changed()
        for place in found:
            if place not in wanted:
                place.write(place.first)
        for place, held in wanted.items():
            place.write(held)
        self._modules = len(sys.modules)
        return found

    def check(self) -> None:
        """Raise `ProgramError` where a run has changed what cannot be put back."""
        cannot = f"program {self.start.name} cannot be isolated"
        for value, mark in self._marks:
            if _mark(value) != mark:
                name = self.reachable.names[id(value)].rstrip("'")
                raise ProgramError(
                    f"{cannot}: it changes `{name}`, a "
                    f"{type(value).__name__} that was there before it began"
                    f"{self.reachable.where(name)}; {_INSTEAD}"
                )
        if len(sys.modules) > self._modules and "state" not in self.start.allows:
            for name, module in list(sys.modules.items())[self._modules :]:
                is_own = self.start.ownership.of_module(name) is Owner.USER
                if is_own and is_followed(name) and getattr(module, "__file__", None):
                    raise ProgramError(
                        f"{cannot}: it loads {name} while it runs; name it in an `import` statement"
                    )


def _mark(value: Any) -> Any:
    if isinstance(value, sqlite3.Connection):
        return value.total_changes, image(value)
    if type(value) is _CACHED:
        return value.cache_info()
    if type(value) in ITERATORS:  # How far it is: what it goes over has places of its own.
        return [value.__length_hint__()]
    with warnings.catch_warnings(action="ignore"):
        return value.getstate() if type(value) is random.Random else digest(value)[0]
