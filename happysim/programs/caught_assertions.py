"""Finds a failed assertion in a program that something has caught."""

from __future__ import annotations

from functools import cache
from typing import Any

from happysim.model.caught_assertions import (
    ASSERTION_WATCHERS,
    CAUGHT_ADVICE,
    Fate,
    fate_of,
    watch_assertions,
)
from happysim.model.raised import Tolerated
from happysim.programs.scheduler import UNSCHEDULED
from happysim.sandbox import error_marks
from happysim.sandbox.intercept import here, sandboxed

_WAIVER = "raises:AssertionError"


def _record(error: AssertionError) -> None:
    loop = getattr(here.sandbox, "loop", None)
    if loop is not None and loop.scheduler is not UNSCHEDULED:  # Else it is a property's.
        loop.assertions.append(error)


@cache
def watch_programs() -> None:
    """From now on, add each `AssertionError` that a program creates to its `loop.assertions`."""
    ASSERTION_WATCHERS.append(_record)
    watch_assertions()


def expect(loop: Any, error: BaseException | None) -> None:
    """Record that `error`, which may be a failed assertion, is part of a protocol."""
    loop.assertions = [assertion for assertion in loop.assertions if assertion is not error]


def caught_assertion(loop: Any, is_done: bool) -> AssertionError | None:
    """Return the first of `loop.assertions` that nothing expects or is going to raise again.

    `is_done` says whether the program has ended. The assertions that were expected are forgotten.
    """
    config = loop.config
    # Until then, a library may be passing the error to another task or thread.
    if not is_done and (loop.has_work or any(not each.least for each, _ in loop.pending.values())):
        return None
    is_accepted = _WAIVER in config.allows or Tolerated.CAUGHT_ASSERTIONS in config.tolerated
    errors: list[AssertionError] = loop.assertions
    loop.assertions = []
    for error in errors:
        fate = sandboxed(None, fate_of, error, config.ownership)
        if fate is Fate.STORED and not (is_done or config.daemon or config.is_app):
            loop.assertions.append(error)
        elif fate is not Fate.EXPECTED and not is_accepted:
            advice = f"{CAUGHT_ADVICE}; to accept that, {config.allows_line.format(_WAIVER)}"
            error_marks.ADVICE.put(error, advice)
            return error
    return None
