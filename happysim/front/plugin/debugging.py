"""Makes `pytest --pdb` stop in the user's code, and not in happysim."""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from types import TracebackType
from typing import Any

import pytest

from happysim.content.overriding import overriding
from happysim.front.debugging.debugger import own_traceback, post_mortem
from happysim.front.debugging.output_tap import muted
from happysim.front.plugin.keys import FAILURE
from happysim.search.schedule import Run
from happysim.search.verdict_run import run_of
from happysim.spec.verdict import Broken, Holds
from happysim.worlds.world import World


@contextmanager
def in_user_code(
    item: pytest.Item | pytest.Collector, call: pytest.CallInfo[Any]
) -> Iterator[None]:
    """Temporarily give `call` the traceback of the user's code that made `item` fail.

    `call` is pytest's record of the test call, whose traceback `--pdb` opens.
    """
    excinfo = call.excinfo
    assert excinfo is not None
    failure = item.stash.get(FAILURE, None)
    with _traceback_of(excinfo.value if failure is None else failure) as found:
        if found is not None:
            shown = AssertionError(str(excinfo.value)).with_traceback(found)
            excinfo = pytest.ExceptionInfo.from_exception(shown)
        with overriding(call, "excinfo", excinfo):
            yield


def _traceback_of(
    failure: Broken | Holds | BaseException,
) -> AbstractContextManager[TracebackType | None]:
    if isinstance(failure, BaseException):
        run = _step_that_raised(failure)
        return nullcontext(own_traceback(failure)) if run is None else post_mortem(run, None)
    if failure.schedule is None:
        return nullcontext()
    with muted():
        return post_mortem(run_of(failure), failure.of)


def _step_that_raised(error: BaseException) -> Run | None:
    """Return the step that raised `error` as a one-step run, to repeat for its stack frames."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        if frame.f_code is World.take.__code__:
            return Run((frame.f_locals["choice"],), (frame.f_locals["self"],))
    return None
