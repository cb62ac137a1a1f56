"""What every worker does, however it was started: it runs jobs within the search's budgets."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from happysim.errors import HandlerDiffers, SearchRestart
from happysim.sandbox import exits
from happysim.sandbox.debugger import DebuggerQuit
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.watchdog import Limits, OutOfBudget, Watchdog, interruptible

# The seconds that a job gets to stop by itself once a budget is used up.
_JOB_PATIENCE = 1.0
# The seconds that the search then waits for a worker to say what it was running.
PATIENCE = 3.0


class Raised(str):
    """The `repr` of the exception that a job raised on a worker, sent instead of its result."""


class Ended(NamedTuple):
    """Sent instead of a result if a budget stopped the job. It has the arguments of `end_with`."""

    cause: str
    during: str


def work(
    job: Callable[[int], Any], numbers: range, limits: Limits, send: Callable[[Any], None]
) -> None:
    """Call `send` with the result of `job` for each of `numbers`, or with why there is none.

    That is `Raised`, `Ended`, or the error `HandlerDiffers`.
    """
    with Watchdog(*limits) as watch:
        try:
            for number in numbers:
                with exits.guarding(), interruptible(_JOB_PATIENCE):
                    made = job(number)
                send(made)
        except OutOfBudget:
            if watch.ended is None:  # This is the search's own thread, and its watchdog.
                raise
            last: Ended | Raised | HandlerDiffers = Ended(watch.ended, watch.during)
        except HandlerDiffers as error:
            # A repeat of the job has other cached steps, so it might not confirm the same ones.
            last = error
        except (exception_or_panic(), DebuggerQuit, SearchRestart) as error:
            # Only the search can show a debugger's prompt, or start over.
            last = Raised(repr(error))
        else:
            return
    send(last)
