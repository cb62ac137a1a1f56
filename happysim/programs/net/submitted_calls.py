"""Runs the `submit=` of a suite inside a program, as a task of its event loop or in a thread."""

from __future__ import annotations

import asyncio
import inspect
from contextvars import copy_context
from functools import partial
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.uncaught import Fate
from happysim.programs.caught_assertions import expect
from happysim.programs.errors import ProgramError, is_assertion
from happysim.programs.internal_errors import own_error
from happysim.programs.net import calls
from happysim.programs.uncaught import note_uncaught, record_uncaught

# The exceptions that no server raises on purpose. A subclass of the user's may be deliberate.
_BUGS = (NameError, UnboundLocalError, ImportError, ModuleNotFoundError, RecursionError)
# Likewise, but a server that is still starting may not have built what `submit` uses.
_BUGS_IF_READY = (
    AttributeError,
    TypeError,
    KeyError,
    IndexError,
    AssertionError,
    ZeroDivisionError,
)


def submit(mail: Any, sender: str, operation: Any, respond: Any) -> None:
    """Answer `operation` in the program that owns `mail`, as its `Submission` says."""
    loop = mail.loop if mail.loop.is_running() else None
    calls.start(mail, partial(_handle, mail.loop, sender, operation, respond), loop, copy_context())


async def _handle(loop: Any, sender: str, operation: Any, respond: Any) -> None:
    submission, failure = loop.config.submission, None
    try:
        result = submission.call(loop.config.target, operation)
        if asyncio.iscoroutine(result) and not asyncio._get_running_loop():
            result = asyncio.run(result)
        result = await result if inspect.isawaitable(result) else result
    except Exception as error:
        if own_error(error) or isinstance(error, ProgramError):
            raise
        result, failure = None, error
    _record(loop, failure)
    try:
        respond(submission.response(result, failure))
    except ProtocolError as wrong:
        loop.reject(f"answers {sender}", str(wrong))


def _record(loop: Any, error: Exception | None) -> None:
    """Record that `submit` has raised `error`, or else has returned."""
    config = loop.config
    if error is None or config.submission.expects(error):
        loop.has_answered = True
        expect(loop, error)
    elif type(error) not in (*_BUGS, *_BUGS_IF_READY):
        loop.has_answered = True
        record_uncaught(config, error, Fate.REFUSED)
    elif loop.has_answered and not is_assertion(error):
        loop.log_error(error, "Exception in submit=", Fate.SUBMIT)
    elif type(error) in _BUGS:
        # No failure, so that the suite's first run can say that the glue has never worked.
        note_uncaught(config, error, Fate.SUBMIT)
    else:
        record_uncaught(config, error, Fate.REFUSED)
