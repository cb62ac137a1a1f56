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
    except (Gone, SystemExit):
        raise
    except StopIteration as error:  # A future cannot hold it.
        loop.failure = error
    except BaseException as error:
        asyncio.Future.set_exception(outcome, error)
    else:
        outcome.set_result(result)


def _have_ended(threads: ThreadScheduler) -> bool:
    return all(each.face.daemon or each.is_idle for each in threads.all if each.number)
