"""Recognizes a misspelled global or an unset variable that `except Exception` has hidden.

As for assertions, `NameError.__init__` reports each new error.
"""

from __future__ import annotations

import ast
import re
import traceback
from collections.abc import Callable
from functools import cache

from happysim.model.caught_assertions import Fate, fate_in
from happysim.sandbox.cpython import set_special_method
from happysim.sandbox.internal_errors import instruction_at
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.source_files import nodes_in, source_of

# It follows the text of the error.
TYPO_ADVICE = "; it was caught, but only `except NameError` expects it"
_EXPECTS = re.compile(r"NameError|UnboundLocalError|[rR]aises")


@cache
def watch_name_errors(watcher: Callable[[NameError], None]) -> None:
    """From now on, give each new `NameError` to `watcher`."""
    initialize = NameError.__init__

    def record(error: NameError, *arguments: object, **keywords: str) -> None:
        initialize(error, *arguments, **keywords)
        watcher(error)

    set_special_method(NameError, "__init__", record)
    set_special_method(UnboundLocalError, "__init__", record)


def is_hidden_typo(error: NameError, ownership: Ownership) -> bool:
    """Return whether the user's code has read an undefined name, and caught any exception."""
    last = error.__traceback__
    if last is None:
        return False
    while last.tb_next is not None:
        last = last.tb_next
    instruction = instruction_at(last)
    # An instruction may do two things, as `STORE_FAST_LOAD_FAST` does.
    if "LOAD_" not in instruction and instruction != "STORE_FAST":
        return False
    catcher, line = next(traceback.walk_tb(error.__traceback__))
    if any(ownership.of_frame(frame) is not Owner.USER for frame in (last.tb_frame, catcher)):
        return False
    source = source_of(catcher.f_code.co_filename)
    if instruction != "LOAD_GLOBAL" and _is_in_cleanup(source, line):
        return False
    return fate_in(source, line, _EXPECTS) is Fate.CAUGHT


def _is_in_cleanup(source: str, line: int) -> bool:
    """Return whether `line` is in a `finally` or an `except` block.

    Correct code there may try to release what it has never acquired, and ignore each error.
    """
    for node in nodes_in(source):
        if isinstance(node, ast.Try | ast.TryStar):
            parts: list[ast.ExceptHandler | ast.stmt] = [*node.handlers, *node.finalbody]
            for part in parts:
                if part.lineno <= line <= (part.end_lineno or 0):
                    return True
    return False
