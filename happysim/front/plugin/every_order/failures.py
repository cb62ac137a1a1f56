"""Reports a failing schedule as the test's own exception, followed by its diagram and trace."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from types import TracebackType
from typing import Any

import pytest

from happysim.content.plain_text import count_of
from happysim.front.debugging.debugger import repeated_failure
from happysim.front.debugging.output_tap import muted
from happysim.front.plugin.every_order.traces import Traces
from happysim.front.plugin.terminal import reporter_of
from happysim.model.raised import raised_in
from happysim.programs.errors import Stuck
from happysim.search.verdict_run import run_of
from happysim.spec.verdict import Broken
from happysim.trace.file.format import Trace, TraceError

_PLUGIN = "every_order_failures"
_FAILURES = pytest.StashKey[list["Failure"]]()


@dataclass
class Failure:
    """A failing schedule of an `every_order` test, ready to be reported.

    `error` is the exception that the test raised, and `frames` is its traceback in the user's code.
    """

    error: BaseException
    frames: TracebackType | None
    steps: int
    diagram: str
    traces: Traces
    trace: Trace | TraceError | Path

    @classmethod
    def of(cls, verdict: Broken, traces: Traces, path: Path | None) -> Failure:
        """Build the failure by repeating the run of `verdict`.

        `path` is its trace file if it has one already. Otherwise `traces` builds a trace.
        """
        with muted(), repeated_failure(run_of(verdict), None) as (raised, frames):
            error = _error_for(verdict.reason) if raised is None else raised
        trace = path or traces.trace_of(verdict, error)
        reporter = reporter_of(traces.item.config)
        without_saving = replace(reporter, folder=None)
        without_saving.limits.shares = reporter.limits.shares
        diagram = without_saving.shown(verdict).text
        error = error.with_traceback(frames)
        return cls(error, frames, len(verdict.schedule), diagram, traces, trace)

    def attach_to(self, error: BaseException) -> None:
        """Add this failure to the report of its test, if that ends with `error`.

        Nothing is saved until then, because Hypothesis or `xfail` may discard the error.
        """
        item, self.error = self.traces.item, error
        item.stash.setdefault(_FAILURES, []).append(self)
        if not item.config.pluginmanager.has_plugin(_PLUGIN):
            item.config.pluginmanager.register(_Reports(), _PLUGIN)


def _error_for(reason: str) -> Exception:
    """Return an exception for `reason`, a failure that was not raised, such as a deadlock."""
    if (raised := raised_in(reason)) is None or not raised.is_deadlock:
        return AssertionError(reason)
    made = Stuck(raised.where)
    made.args = (raised.deadlock_text,)
    return made


def _within(error: BaseException | None) -> Iterator[BaseException]:
    """Yield `error` and, if it is an exception group as Hypothesis raises, all its members."""
    if error is not None:
        yield error
        if isinstance(error, BaseExceptionGroup):
            for each in error.exceptions:
                yield from _within(each)


class _Reports:
    """A pytest plugin that adds the diagram and the trace to the report of a failed test."""

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[Any]
    ) -> Generator[None, Any, Any]:
        expected, item.stash[_FAILURES] = item.stash.get(_FAILURES, []), []
        raised = [*_within(call.excinfo and call.excinfo.value)]
        failures = [each for each in expected if any(each.error is error for error in raised)]
        if failures and failures[0].error is raised[0] and failures[0].frames is not None:
            error = raised[0].with_traceback(failures[0].frames)
            call.excinfo = pytest.ExceptionInfo.from_exception(error)
        report = yield
        if failures and report.failed and hasattr(report.longrepr, "addsection"):
            for each in failures:
                text = f"{each.diagram}\n{each.traces.save(each.trace)}"
                report.longrepr.addsection("the schedule that fails", text)
            if (crash := report.longrepr.reprcrash) is not None:
                first, *rest = crash.message.split("\n")
                steps = count_of(failures[0].steps, "step")
                crash.message = "\n".join([f"{first} ({steps})", *rest])
        return report
