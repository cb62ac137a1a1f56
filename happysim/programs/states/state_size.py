"""Estimates the size of a program's state, by which the default budget prices a step.

The length of a fingerprint's encoding would be more exact, but it includes the frames and the
private attributes of the standard library, which differ between versions of Python. A sample would
then end at another run on each. So this counts only what the program and its libraries define:
their threads, objects and paused functions, and the data in their attributes, variables and files.

The unit is an item of a container, which takes about 6 bytes of an encoding.
"""

from __future__ import annotations

import asyncio
import queue
import sys
from abc import ABC
from collections import deque
from collections.abc import Iterable
from functools import lru_cache
from typing import Any, Generic, Protocol

from happysim.programs.comprehensions import function_variables
from happysim.programs.frames import frames_of
from happysim.programs.heap.isolated_modules import is_isolated, is_own, is_tool
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.threads.fingerprint import paused
from happysim.sandbox.cpython import attributes_of, dict_of, locals_of
from happysim.sandbox.stacks import variables_of

# The sizes of an empty state, a thread, a paused function and an object. They include the tasks,
# futures and callbacks that usually come with one, and are fitted to the length of the encoding.
_EMPTY, _THREAD, _FUNCTION, _OBJECT = 120, 240, 120, 50
# This many characters or bytes count as one item.
_CHARACTERS = 100
_TEXTS = (str, bytes, bytearray)
_SEQUENCES: tuple[Any, ...] = (list, tuple, set, frozenset, deque)
_WITHOUT_ATTRIBUTES = (object, ABC, Generic, Protocol)


def size_of_state(fingerprinter: Fingerprinter) -> int:
    """Return the size of the state that `fingerprinter` has just hashed."""
    loop = fingerprinter.instance.loop
    functions = _paused_functions(loop, fingerprinter.held)
    objects = [value for value in fingerprinter.held if _is_of_program(str(type(value).__module__))]
    roots = [*objects, fingerprinter.disk]
    roots += [value for _, value in fingerprinter.changes]
    for variables in functions:
        roots += variables.values()
    size = _EMPTY + _THREAD * len(loop.threads.all)
    size += _FUNCTION * len(functions) + _OBJECT * len(objects)
    return size + _count_items(roots, fingerprinter.held)


def _paused_functions(loop: Any, hashed: list[Any]) -> list[dict[str, Any]]:
    """Return the variables of each of the program's functions in which a task or a thread waits."""
    ownership = loop.config.ownership
    found: list[dict[str, Any]] = []
    # `loop.tasks` lacks a task that its class has created, as aiohttp does on Python 3.12.
    tasks = [value for value in hashed if issubclass(type(value), asyncio.Task)]
    for task in tasks:
        # A frame with a caller is running, so it is on the stack of a thread.
        suspended = [frame for frame in frames_of(task) if frame.f_back is None]
        own = [frame for frame in suspended if is_own(ownership, frame)]
        found += function_variables(own, locals_of)
    for thread in paused(loop.threads):
        own = [frame for frame in thread.strand.frames() if is_own(ownership, frame)]
        found += function_variables(own, variables_of)
    return found


def _count_items(roots: Iterable[Any], hashed: list[Any]) -> int:
    """Count the items of the containers that `roots` lead to, among the `hashed` objects."""
    unvisited = set(map(id, hashed))
    waiting = list(roots)
    items = 0
    while waiting:
        value = waiting.pop()
        kind: type = type(value)
        if kind in _TEXTS:
            items += len(value) // _CHARACTERS
        elif kind is not int and (address := id(value)) in unvisited:
            unvisited.remove(address)
            contents = _contents(value)
            items += len(contents)
            waiting += contents
            if _has_own_attributes(kind):
                waiting += attributes_of(value).values()
    return items


def _contents(value: Any) -> list[Any]:
    """Return the items of `value` if it is a container, without calling a method of a subclass."""
    kind = type(value)
    if issubclass(kind, dict):
        return [*dict.keys(value), *dict.values(value)]
    if issubclass(kind, asyncio.Queue):
        return [dict_of(value).get("_queue")]
    if issubclass(kind, queue.Queue):
        return [dict_of(value).get("queue")]
    for base in _SEQUENCES:
        if issubclass(kind, base):
            return [*base.__iter__(value)]
    return []


@lru_cache(maxsize=4096)
def _is_of_program(module: str) -> bool:
    """Return whether `module` is the user's or a library's, and not Python, happysim or a tool."""
    package = module.partition(".")[0]
    return package not in sys.stdlib_module_names and not is_tool(package)


@lru_cache(maxsize=4096)
def _has_own_attributes(kind: type) -> bool:
    """Return whether the attributes of a `kind` are all set by the program, and none by a base."""
    bases = [base for base in kind.__mro__ if base not in _WITHOUT_ATTRIBUTES]
    return bool(bases) and all(is_isolated(base.__module__) for base in bases)
