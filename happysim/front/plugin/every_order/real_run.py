"""Runs a marked test once as plain pytest does, if no emulated run can leave its effects.

Later tests and teardowns then see real threads, connections and times, so nothing has to guess
which of them would miss a change.
"""

from __future__ import annotations

from contextvars import copy_context
from typing import Any
from unittest import TestCase

import pytest
from _pytest.logging import caplog_records_key

from happysim.front.plugin.checked_tests import is_async_test, unchecked
from happysim.front.plugin.every_order.async_fixtures import evict_placeholders
from happysim.front.plugin.every_order.lost_effects import Loss
from happysim.front.plugin.keys import MARK

# The packages whose hooks run no async test that has not asked for that.
_KNOWN_RUNNERS = ("_pytest", "anyio", "happysim")
# By the name of each test that has had a real run: the option that would have prevented it.
_REAL_RUNS = pytest.StashKey[dict[str, str]]()
# A message names at most this many of them.
_NAMED_MAX = 3


def has_plain_run(item: pytest.Function) -> bool:
    """Return whether plain pytest would call `item`. For an async test, that takes a plugin."""
    if not is_async_test(item) or isinstance(item.instance, TestCase):
        return True
    if "anyio_backend" in item.fixturenames or type(item).runtest is not pytest.Function.runtest:
        return True
    hooks = item.ihook.pytest_pyfunc_call.get_hookimpls()
    modules = (hook.function.__module__ for hook in hooks if not (hook.wrapper or hook.hookwrapper))
    return any(module.partition(".")[0] not in _KNOWN_RUNNERS for module in modules)


def run_for_real(item: pytest.Function, losses: list[Loss]) -> None:
    """Set up the fixtures that `item` has deferred, and call it. pytest tears them down.

    `losses` are the changes for which that is needed.
    """
    words = ", ".join(f'"{loss.word}"' for loss in losses)
    option = f"allows=[{words}]"
    item.config.stash.setdefault(_REAL_RUNS, {})[item.originalname] = option
    try:
        with unchecked(item):
            _set_up_again(item)
            type(item).runtest(item)
    except BaseException as error:
        error.add_note(
            f"in the test's real run, which is like plain pytest; pass {option} to {MARK} to skip "
            "that run, and lose those changes"
        )
        raise


def _set_up_again(item: pytest.Function) -> None:
    request = item._request
    evict_placeholders(item)
    for name, definition in list(request._fixture_defs.items()):
        if definition.cached_result is None:
            del request._fixture_defs[name]
    item.funcargs.clear()
    request._fillfixtures()
    case: Any = item.instance
    if hasattr(case, "_asyncioTestContext"):
        case._asyncioTestContext = copy_context()
    caplog: Any = item.funcargs.get("caplog")
    if type(caplog) is pytest.LogCaptureFixture:  # pytest takes all this for the test's call.
        item.stash[caplog_records_key]["setup"] += caplog.records
        caplog.clear()


def earlier_real_runs(config: pytest.Config) -> list[str]:
    """Return a line for each recent real run, which may have left what no search supports."""
    recent = list(config.stash.get(_REAL_RUNS, {}).items())[-_NAMED_MAX:]
    return [
        f"if the real run of {name} has left that, pass {option} to its mark"
        for name, option in recent
    ]
