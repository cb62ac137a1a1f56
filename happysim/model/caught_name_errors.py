"""Recognizes a misspelled global that the user's `except Exception` has hidden.

As for assertions, `NameError.__init__` reports each new error. An unset local variable does not
count, because a handler that waits is compiled to code that reads those on purpose.
"""

from __future__ import annotations

import re
import traceback
from collections.abc import Callable
from dis import opmap
from functools import cache

from happysim.model.caught_assertions import Fate, fate_in
from happysim.sandbox.cpython import set_special_method
from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.source_files import source_of

# It follows the text of the error.
TYPO_ADVICE = "; it was caught, but only `except NameError` expects it"
_EXPECTS = re.compile(r"NameError|[rR]aises")


@cache
def watch_name_errors(watcher: Callable[[NameError], None]) -> None:
    """From now on, give each new `NameError` to `watcher`."""
    initialize = NameError.__init__

    def record(error: NameError, *arguments: object, **keywords: str) -> None:
        initialize(error, *arguments, **keywords)
        watcher(error)

    set_special_method(NameError, "__init__", record)


def is_hidden_typo(error: NameError, ownership: Ownership) -> bool:
    """Return whether the user's code has read an undefined global, and caught any exception."""
    last = error.__traceback__
    if last is None:
        return False
    while last.tb_next is not None:
        last = last.tb_next
    if last.tb_frame.f_code.co_code[last.tb_lasti] != opmap["LOAD_GLOBAL"]:
        return False
    catcher, line = next(traceback.walk_tb(error.__traceback__))
    if any(ownership.of_frame(frame) is not Owner.USER for frame in (last.tb_frame, catcher)):
        return False
    return fate_in(source_of(catcher.f_code.co_filename), line, _EXPECTS) is Fate.CAUGHT
