"""Recognizes a failed assertion in the user's code that something has caught, as job queues do.

Tracing would slow every run, so `AssertionError.__init__` reports each new error instead. The first
entry of its traceback is the last frame that it has reached, which is the one that caught it.
"""

from __future__ import annotations

import ast
import enum
import re
import traceback
from collections.abc import Callable
from functools import cache, lru_cache

from happysim.sandbox.cpython import is_in_c, set_special_method
from happysim.sandbox.ownership import Owner, Ownership, package_of
from happysim.sandbox.source_files import nodes_in, source_of

# It follows the text of the assertion.
CAUGHT_ADVICE = "; it was caught, but only `except AssertionError` or pytest.raises expects it"
# These get each new `AssertionError`, once `watch_assertions` has been called.
ASSERTION_WATCHERS: list[Callable[[AssertionError], None]] = []
_EXPECTS = re.compile(r"AssertionError|[rR]aises")
_CATCHES_ALL = re.compile(r"\b(Base)?Exception\b")
# Code that looks for an assertion in a future or in an exception group.
_INSPECTS = re.compile(r"(isinstance|raises|except)\b.*AssertionError|(Exception|Raises)Group")


class Fate(enum.Enum):
    """What has become of a failed assertion so far."""

    EXPECTED = enum.auto()
    CAUGHT = enum.auto()
    # It is on its way up, or in a future that may still be read.
    STORED = enum.auto()


@cache
def watch_assertions() -> None:
    """From now on, give each new `AssertionError` to the `ASSERTION_WATCHERS`."""
    initialize = AssertionError.__init__
    watchers = ASSERTION_WATCHERS

    def record(error: AssertionError, *arguments: object) -> None:
        initialize(error, *arguments)
        for watcher in watchers:
            watcher(error)

    set_special_method(AssertionError, "__init__", record)
    for kind in AssertionError.__subclasses__():
        if not is_in_c(kind) and "__init__" not in vars(kind):  # Renew its copy of the slot.
            type.__setattr__(kind, "__init__", record)
            type.__delattr__(kind, "__init__")


def fate_of(error: AssertionError, ownership: Ownership) -> Fate:
    """Return the fate of `error`. One that a library has raised counts as expected."""
    lines = [*traceback.walk_tb(error.__traceback__)]
    # Helpers such as `assertEqual` raise on behalf of their caller.
    raisers = [each for each in lines if ownership.of_frame(each[0]) is not Owner.PYTHON]
    if not raisers or ownership.of_frame(raisers[-1][0]) is not Owner.USER:
        return Fate.EXPECTED
    catcher, line = lines[0]
    owner, package = ownership.of_frame(catcher), package_of(catcher)
    # A validator rejects its input by an assertion, which compiled code catches.
    if catcher.f_back is not None and package_of(catcher.f_back) == "pydantic":
        fate = Fate.EXPECTED
    elif owner is Owner.USER:
        fate = fate_in(source_of(catcher.f_code.co_filename), line)
    elif package in ("_pytest", "unittest"):
        fate = Fate.EXPECTED
    elif owner is Owner.ENGINE or package in ("asyncio", "concurrent"):
        fate = Fate.STORED
    elif fate_in(source_of(catcher.f_code.co_filename), line) is Fate.EXPECTED:
        fate = Fate.EXPECTED
    else:
        fate = Fate.CAUGHT
    if fate is Fate.STORED and _INSPECTS.search(source_of(raisers[-1][0].f_code.co_filename)):
        fate = Fate.EXPECTED
    return fate


@lru_cache(maxsize=256)
def fate_in(source: str, line: int, expects: re.Pattern[str] = _EXPECTS) -> Fate:
    """Return what the innermost `try` or `with` around `line` does with an error.

    `expects` matches the code that expects that error, by default a failed assertion.
    """
    for node in reversed(nodes_in(source)):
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
            if expects.search(kind):
                return Fate.EXPECTED
            if _CATCHES_ALL.search(kind):
                return Fate.CAUGHT
    return Fate.STORED
