"""Makes `pytest --pdb` stop in the user's code, and not in the plugin."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from typing import Any

import pytest

from happysim.front.debugging.tracing import own_traceback, post_mortem
from happysim.front.pytest_plugin import FAILURE
from happysim.spec.verdict import Broken, Holds


@contextmanager
def in_user_code(item: pytest.Item, call: pytest.CallInfo[Any]) -> Iterator[None]:
    """Give `call` the traceback of the user's code behind the failure of `item`, for `--pdb`."""
    assert call.excinfo is not None
    failure, excinfo = item.stash[FAILURE], call.excinfo
    is_run = isinstance(failure, Broken | Holds) and failure.schedule is not None
    error = failure if isinstance(failure, BaseException) else excinfo.value
    with post_mortem(failure) if is_run else nullcontext(own_traceback(error)) as found:
        if found is not None:
            shown = AssertionError(str(excinfo.value)).with_traceback(found)
            call.excinfo = pytest.ExceptionInfo.from_exception(shown)
        try:
            yield
        finally:
            call.excinfo = excinfo
