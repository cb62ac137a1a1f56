"""Warns of a failed assertion in the user's code that something has caught, as job queues do.

Tracing would slow every run, so `AssertionError.__init__` records each new error instead. The first
entry of its traceback is the last frame that it has reached, which is the one that caught it.
"""

from __future__ import annotations

import ast
import enum
import linecache
import re
import traceback
from functools import cache, lru_cache
from typing import Any

from happysim.model.note import CAUGHT_ASSERTION, Note, NoteKind
from happysim.programs.frames import package_of, place
from happysim.programs.scheduler import UNSCHEDULED
from happysim.sandbox.cpython import is_in_c, set_special_method
from happysim.sandbox.intercept import here, sandboxed
from happysim.sandbox.ownership import Owner, Ownership

_EXPECTS = re.compile(r"AssertionError|[rR]aises")
_CATCHES_ALL = re.compile(r"\b(Base)?Exception\b")
# Code that looks for an assertion in a future or in an exception group.
_INSPECTS = re.compile(r"(isinstance|raises|except)\b.*AssertionError|(Exception|Raises)Group")


class _Fate(enum.Enum):
    """What has become of a failed assertion so far."""

    EXPECTED = enum.auto()
    CAUGHT = enum.auto()
    # It is on its way up, or in a future that may still be read.
    STORED = enum.auto()


@cache
def watch_assertions() -> None:
    """From now on, add each `AssertionError` that a program creates to its `loop.assertions`."""
    initialize = AssertionError.__init__

    def record(error: AssertionError, *arguments: object) -> None:
        initialize(error, *arguments)
        loop = getattr(here.sandbox, "loop", None)
        if loop is not None and loop.scheduler is not UNSCHEDULED:  # Else it is a property's.
            loop.assertions.append(error)

    set_special_method(AssertionError, "__init__", record)
    for kind in AssertionError.__subclasses__():
        if not is_in_c(kind) and "__init__" not in vars(kind):  # Renew its copy of the slot.
            type.__setattr__(kind, "__init__", record)
            type.__delattr__(kind, "__init__")


def note_caught_assertions(loop: Any, is_done: bool) -> AssertionError | None:
    """Warn of the `loop.assertions` that nothing is going to raise again, and forget them.

    `is_done` says whether the program has ended. If its scenario raises caught assertions, return
    the first instead.
    """
    config = loop.config
    # Until then, a library may be passing the error to another task or thread.
    if not is_done and (loop.has_work or any(not each.least for each, _ in loop.pending.values())):
        return None
    errors: list[AssertionError] = loop.assertions
    loop.assertions = []
    for error in errors:
        fate, at = sandboxed(None, _fate_of, error, config.ownership)
        if fate is _Fate.STORED and not (is_done or config.daemon or config.is_app):
            loop.assertions.append(error)
        elif fate is not _Fate.EXPECTED:
            if config.raises_caught_assertions:
                return error
            text = (
                f"an assertion failed in program {config.name} ({at}), but was caught; to make "
                "that a failure, use --strict (pytest: --happysim-strict), or let it propagate"
            )
            brief = f"a failed assertion was caught ({at})"
            loop.note(Note(NoteKind.UNHANDLED, text, brief, detail=CAUGHT_ASSERTION))
    return None


def _fate_of(error: AssertionError, ownership: Ownership) -> tuple[_Fate, str]:
    """Return the fate of `error`, and the user's line that raised it. A library's is expected."""
    lines = [*traceback.walk_tb(error.__traceback__)]
    # Helpers such as `assertEqual` raise on behalf of their caller.
    raisers = [each for each in lines if ownership.of_frame(each[0]) is not Owner.PYTHON]
    if not raisers or ownership.of_frame(raisers[-1][0]) is not Owner.USER:
        return _Fate.EXPECTED, ""
    catcher, line = lines[0]
    owner, package = ownership.of_frame(catcher), package_of(catcher)
    if owner is Owner.USER:
        fate = _fate_in(_source(catcher.f_code.co_filename), line)
    elif package in ("_pytest", "unittest"):
        fate = _Fate.EXPECTED
    elif owner is Owner.ENGINE or package in ("asyncio", "concurrent"):
        fate = _Fate.STORED
    else:
        fate = _Fate.CAUGHT
    if fate is _Fate.STORED and _INSPECTS.search(_source(raisers[-1][0].f_code.co_filename)):
        fate = _Fate.EXPECTED
    return fate, place(*raisers[-1])


def _source(file: str) -> str:
    return "".join(linecache.getlines(file))


@lru_cache(maxsize=256)
def _fate_in(source: str, line: int) -> _Fate:
    """Return what the innermost `try` or `with` around `line` does with a failed assertion."""
    try:
        nodes = [*ast.walk(ast.parse(source))]
    except SyntaxError:  # The file has changed since its import.
        return _Fate.STORED
    for node in reversed(nodes):
        if isinstance(node, ast.Try | ast.TryStar):
            kinds = [ast.unparse(each.type) if each.type else "Exception" for each in node.handlers]
        elif isinstance(node, ast.With | ast.AsyncWith):
            kinds = [ast.unparse(each) for each in node.items]
        else:
            continue
        is_inside = node.body[0].lineno <= line <= (node.body[-1].end_lineno or 0)
        if not is_inside:
            continue
        for kind in kinds:
            if _EXPECTS.search(kind):
                return _Fate.EXPECTED
            if _CATCHES_ALL.search(kind):
                return _Fate.CAUGHT
    return _Fate.STORED
