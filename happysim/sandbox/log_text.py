"""Formats the log records of user code, to show them under a step of a counterexample."""

from __future__ import annotations

import copy
import logging
from collections.abc import Callable

_FORMAT = logging.Formatter("%(levelname)s %(name)s: %(message)s")


def formatted(record: logging.LogRecord) -> str:
    """Return `record` as a line, without its time."""
    shown = copy.copy(record)
    if "message" in vars(record):  # A handler has formatted it, and a `__str__` may have effects.
        shown.msg = record.message
        shown.args = None
    try:
        return f"{_FORMAT.format(shown)}\n"
    except Exception as error:  # `logging` does not raise this to its caller either.
        return f"{record.levelname} {record.name}: cannot format {record.msg!r}: {error}\n"


def only_to_show(log: Callable[[], object]) -> None:
    """Call `log` for a record that is no part of the run. No code in that is scheduled."""
    log()
