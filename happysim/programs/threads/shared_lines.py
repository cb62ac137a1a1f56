"""Finds the lines at which threads may race: those that touch a variable which several share.

A run of a large library passes thousands of lines, and a preemption matters at few of them. A
variable is an attribute of an object, a global or a variable of a closure. It is *shared* if two
threads touch it, and one assigns to it or it holds a mutable container. This is the first half of
Eraser (Savage et al., 1997), without its sets of locks. It only orders the lines that random runs
try, so a miss costs time, and no verdict depends on it.
"""

from __future__ import annotations

from builtins import id
from collections import deque
from collections.abc import Hashable
from dataclasses import dataclass, field
from functools import lru_cache
from types import CodeType, FrameType
from typing import Any, NamedTuple
from weakref import ref

from happysim.programs.comprehensions import qualified_function_name
from happysim.programs.threads.thread import ProgramThread
from happysim.sandbox.cpython import dict_of, instructions
from happysim.sandbox.stacks import Unreadable, variables_of

_MUTABLE = (list, dict, set, deque, bytearray)
_OF_ATTRIBUTE = ("LOAD_ATTR", "LOAD_METHOD", "STORE_ATTR", "DELETE_ATTR")
_OF_OUTER_VARIABLE = ("LOAD_GLOBAL", "STORE_GLOBAL", "LOAD_DEREF", "STORE_DEREF")


class _Access(NamedTuple):
    """An access to a dotted `path`, which begins with a variable. A write is to its last name."""

    path: tuple[str, ...]
    is_write: bool


@dataclass
class _Use:
    """The `lines` that have touched a variable of the object `owner`.

    Its references are weak, so that the program's objects die when they would otherwise.
    """

    owner: ref[Any] | None
    first_thread: ref[ProgramThread] | None = None
    has_other_thread: bool = False
    lines: dict[Hashable, None] = field(default_factory=dict)
    may_change: bool = False


def line_of(frame: FrameType) -> Hashable:
    """Return the function and the number of the line that `frame` is about to run."""
    return qualified_function_name(frame), frame.f_lineno


class SharedLines:
    """Watches one run, and adds each line that touches a shared variable to `found`."""

    def __init__(self, found: dict[Hashable, None]) -> None:
        self._found = found
        self._uses: dict[tuple[Hashable, str], _Use] = {}
        # The code of the last line, and its accesses.
        self._code: CodeType | None = None
        self._accesses: dict[int | None, list[_Access]] = {}

    def see(self, frame: FrameType, thread: ProgramThread) -> None:
        """Note that `thread` is about to run the current line of `frame`."""
        code = frame.f_code
        if code is not self._code:  # Its hash takes longer the more lines it has.
            self._code = code
            self._accesses = _accesses_in(code)
        accesses = self._accesses.get(frame.f_lineno)
        if not accesses:
            return
        try:
            variables = variables_of(frame)
        except Unreadable:
            return
        line = line_of(frame)
        for (first, *names), is_write in accesses:
            value = variables.get(first, frame.f_globals.get(first))
            if first not in code.co_varnames or first in code.co_cellvars:
                # A variable of a closure is known by its name, as if its function ran only once.
                use = self._uses.setdefault((code.co_filename, first), _Use(None))
                self._touch(use, line, thread, (is_write and not names) or _is_mutable(value))
            for depth, name in enumerate(names, start=1):
                if not type(value).__weakrefoffset__:
                    break
                use = self._use_of(value, name)
                value = dict_of(value).get(name)
                is_assigned = is_write and depth == len(names) and code.co_name != "__init__"
                self._touch(use, line, thread, is_assigned or _is_mutable(value))

    def _use_of(self, owner: object, name: str) -> _Use:
        use = self._uses.get((id(owner), name))
        # Another object may have had this address.
        if use is None or use.owner is None or use.owner() is not owner:
            use = self._uses[id(owner), name] = _Use(ref(owner))
        return use

    def _touch(self, use: _Use, line: Hashable, thread: ProgramThread, may_change: bool) -> None:
        use.first_thread = use.first_thread or ref(thread)
        use.has_other_thread |= use.first_thread() is not thread
        use.lines[line] = None
        use.may_change |= may_change
        if use.may_change and use.has_other_thread:
            self._found |= use.lines
            use.lines.clear()


def _is_mutable(value: object) -> bool:
    return issubclass(type(value), _MUTABLE)


@lru_cache(maxsize=4096)
def _accesses_in(code: CodeType) -> dict[int | None, list[_Access]]:
    """Return the accesses in each line of `code` that go beyond its plain local variables."""
    found: dict[int | None, list[_Access]] = {}
    path: tuple[str, ...] = ()
    for step in instructions(code):
        operation = step.opname
        if operation in _OF_OUTER_VARIABLE:
            path = (step.argval,)
        elif operation in _OF_ATTRIBUTE and path:
            path = (*path, step.argval)
        else:
            if "LOAD_FAST" in operation:
                # From Python 3.13 on, one instruction may load two variables.
                path = step.argval[-1:] if type(step.argval) is tuple else (step.argval,)
            elif operation not in ("EXTENDED_ARG", "COPY"):
                path = ()
            continue
        is_write = not operation.startswith("LOAD")
        line = step.positions.lineno if step.positions else None
        found.setdefault(line, []).append(_Access(path, is_write))
        if is_write:
            path = ()
    return found
