"""Runs a plain function as a program's main thread, and ends it as the interpreter would."""

from __future__ import annotations

import asyncio
import inspect
from functools import partial
from typing import Any

from happysim.programs.loop import Loop
from happysim.programs.threads.strand import Gone
from happysim.programs.threads.switching import ThreadScheduler
from happysim.programs.threads.thread import Wait


def run_main(loop: Loop, outcome: asyncio.Future[Any], arguments: list[Any]) -> None:
    """Call the program's function, join its threads, and put the result into `outcome`."""
    try:
        result = loop.config.main(*arguments)
        if inspect.iscoroutine(result):
            result = asyncio.run(result)
        elif callable(result) and inspect.iscoroutinefunction(type(result).__call__):
            loop.reject("only returns an app", "pass the app itself to program()")
        loop.threads.wait(partial(_have_ended, loop.threads), why=Wait.TURN)
    except Gone:
        raise
    except SystemExit:
        loop.threads.wait(partial(may_end, loop.threads), why=Wait.TURN)
        raise
    except StopIteration as error:  # A future cannot hold it.
        loop.failure = error
    except BaseException as error:
        asyncio.Future.set_exception(outcome, error)
    else:
        outcome.set_result(result)


def may_end(threads: ThreadScheduler) -> bool:
    """Return False while a thread is preempted by default, as its update would stay half made."""
    return not threads.default_preemptions.ongoing


def _have_ended(threads: ThreadScheduler) -> bool:
    others = (thread for thread in threads.all if thread.number)
    return all(thread.face.daemon or thread.is_idle for thread in others) and may_end(threads)
