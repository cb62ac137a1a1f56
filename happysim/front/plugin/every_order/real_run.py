"""Runs a marked test once as plain pytest does, if no emulated run can leave its effects.

Later tests and teardowns then see real threads, connections and times, so nothing has to guess
which of them would miss a change.
"""

from __future__ import annotations

import math
import traceback
from asyncio import CancelledError
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import copy_context
from dataclasses import replace
from functools import partial
from typing import Any
from unittest import TestCase

import pytest
from _pytest.logging import caplog_records_key
from _pytest.skipping import xfailed_key

from happysim.front.plugin.checked_tests import is_async_test, unchecked
from happysim.front.plugin.every_order.async_fixtures import evict_placeholders
from happysim.front.plugin.every_order.lost_effects import Loss
from happysim.front.plugin.every_order.real_deadline import interrupted_after
from happysim.front.plugin.every_order.real_guard import Guard, Stopped
from happysim.front.plugin.keys import MARK

# The packages whose hooks run no async test that has not asked for that.
_KNOWN_RUNNERS = ("_pytest", "anyio", "happysim")
# By the name of each test that has had a real run: the option that would have prevented it.
_REAL_RUNS = pytest.StashKey[dict[str, str]]()
# A message names at most this many of them.
_NAMED_MAX = 3
# The limit of a real run, and of each of its teardowns, if the mark has no `seconds`.
_SECONDS = 60
_FAILURES = (Exception, BaseExceptionGroup, CancelledError, Stopped, pytest.fail.Exception)


def has_plain_run(item: pytest.Function) -> bool:
    """Return whether plain pytest would call `item`. For an async test, that takes a plugin."""
    if not is_async_test(item) or isinstance(item.instance, TestCase):
        return True
    if "anyio_backend" in item.fixturenames or type(item).runtest is not pytest.Function.runtest:
        return True
    hooks = item.ihook.pytest_pyfunc_call.get_hookimpls()
    modules = (hook.function.__module__ for hook in hooks if not (hook.wrapper or hook.hookwrapper))
    return any(module.partition(".")[0] not in _KNOWN_RUNNERS for module in modules)


class RealRun:
    """The real run of `item`, which its `losses` make necessary. `options` are those of its mark.

    `is_judged` says whether a failure of that run fails the test. Otherwise it only stops the run.
    """

    def __init__(
        self,
        item: pytest.Function,
        losses: list[Loss],
        options: dict[str, Any],
        is_judged: bool,
    ) -> None:
        words = ", ".join(f'"{loss.word}"' for loss in losses)
        self._item = item
        self._option = f"allows=[{words}]"
        self._advice = f"pass {self._option} to {MARK} to skip that run, and lose those changes"
        self._guard = Guard(item, options.get("allows") or ())
        self._seconds = options.get("seconds") or _SECONDS
        self._is_judged = is_judged

    def run(self) -> str:
        """Set up the fixtures that the test has deferred, and call it. pytest tears them down.

        Returns why the run was stopped, or "" if it has ended.
        """
        item = self._item
        item.config.stash.setdefault(_REAL_RUNS, {})[item.originalname] = self._option
        evict_placeholders(item)
        with self._guarding_teardowns(), self._outcome(self._is_judged), unchecked(item):
            _set_up_again(item)
            type(item).runtest(item)
            # pytest collects the exceptions of a unittest class.
            if (errors := vars(item).get("_excinfo")) and self._hides(self._is_judged):
                self._stop_for(errors[0].value)
                errors.clear()
        return self._guard.stopped

    def _hides(self, is_judged: bool) -> bool:
        return bool(self._guard.stopped) or not is_judged

    @contextmanager
    def _outcome(self, is_judged: bool) -> Iterator[None]:
        """Guard the block. Raise its exception only if it `is_judged`, and was not stopped."""
        seconds = math.inf if self._guard.is_lifted else self._seconds
        stop = partial(self._guard.stop, f"it takes over {seconds:g} s of real time")
        try:
            with interrupted_after(seconds, stop), self._guard.active():
                yield
        except BaseException as error:
            is_failure = isinstance(error, _FAILURES) and not isinstance(
                error, pytest.exit.Exception
            )
            if not (is_failure and self._hides(is_judged)):
                error.add_note(
                    f"in the test's real run, which is like plain pytest; {self._advice}"
                )
                raise
            self._stop_for(error)

    def _stop_for(self, error: BaseException) -> None:
        summary = traceback.format_exception_only(error)[0].partition("\n")[0]
        self._guard.stopped = self._guard.stopped or f"it fails in real time, with {summary}"

    @contextmanager
    def _guarding_teardowns(self) -> Iterator[None]:
        """Guard the teardowns of the fixtures that the block sets up, and its finalizers."""
        definitions = self._item._request._fixture_defs
        older = {each for each in definitions.values() if each.cached_result is not None}
        own = self._item.session._setupstate.stack[self._item][0]
        known = len(own)
        try:
            yield
        finally:
            own[known:] = [partial(self._tear_down, end, self._is_judged) for end in own[known:]]
            for name, definition in definitions.items():
                if definition.scope != "function" and definition not in older:
                    self._guard.add_fixture(name)
                    ends = definition._finalizers
                    ends[:] = [partial(self._tear_down, end, True) for end in ends]

    def _tear_down(self, finalizer: Callable[[], object], is_judged: bool) -> None:
        self._guard.stopped = ""
        with self._outcome(is_judged):
            finalizer()
        if reason := self._guard.stopped:
            expect_no_failure(self._item)
            text = f"a teardown after the real run of {self._item.name} was stopped"
            pytest.fail(f"{text}, because {reason}; {self._advice}", pytrace=False)


def expect_no_failure(item: pytest.Function) -> None:
    """Keep an `xfail` mark of `item` from hiding the doubt that is about to be raised."""
    if expected := item.stash.get(xfailed_key, None):
        item.stash[xfailed_key] = replace(expected, raises=())


def _set_up_again(item: pytest.Function) -> None:
    request = item._request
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
