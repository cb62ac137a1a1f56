"""Traces of Hypothesis tests that take a run: saves that of a failure, and replays it in its test.

    scenario: happysim:runs
    argument: test = 'test_store.py::test_agrees'
    argument: run = ('run', 'test_store:store')      the parameter, and the name of its scenario
    argument: arguments = {'size': 2}                the drawn arguments of the scenario

A trace is untrusted, so the scenario and its other arguments come from a run that the test draws.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Generator
from dataclasses import replace
from traceback import walk_tb
from typing import Any

import pytest
from hypothesis.errors import HypothesisException

from happysim.content.as_code import given_fields
from happysim.errors import HappysimError
from happysim.front.hypothesis_strategies import DrawnRun, run_after
from happysim.front.plugin.drawn_arguments import may_draw
from happysim.front.plugin.every_order.replay_host import ReplayHost
from happysim.front.plugin.every_order.traces import Traces, id_of
from happysim.front.reporting.counterexamples import show
from happysim.model.faults import Faults
from happysim.sandbox.annotations import signature
from happysim.spec.property import no_handler_raises
from happysim.spec.verdict import Course
from happysim.trace.file.declared_arguments import argument_code
from happysim.trace.file.external_commands import check_commands
from happysim.trace.file.format import TraceError
from happysim.trace.file.hosted import DRAWN, property_name
from happysim.trace.file.record import can_store, record
from happysim.trace.replay import followed_run


def report_failure(item: Any, error: BaseException) -> None:
    """Add to `error`, the failure of the Hypothesis test `item`, the trace of each of its runs."""
    test = inspect.unwrap(item.obj.hypothesis.inner_test)
    names = signature(test).parameters.keys() - {"self", *item.funcargs}
    code = getattr(test, "__code__", None)
    frames = (each for each, _ in walk_tb(error.__traceback__) if each.f_code is code)
    values = next((each.f_locals for each in frames), {})
    for name in sorted(each for each in names if isinstance(values.get(each), DrawnRun)):
        if values[name]._drawn is None:
            error.add_note(show(values[name]))  # No strategy has noted that of an `@example`.
        elif len(names) > 1:
            error.add_note(f"not saved: the test draws more than `{name}`; use @example instead")
        else:
            error.add_note(_saved(item, name, replace(values[name], wrong=type(error).__name__)))
    if isinstance(error, BaseExceptionGroup):
        for each in error.exceptions:
            report_failure(item, each)


def _saved(item: Any, name: str, run: Any) -> str:
    """Save the trace of `run`, the parameter `name` of `item`. Return the lines to show."""
    drawn = {key: run.arguments[key] for key in run._drawn}
    drawn |= {key: given_fields(each) for key, each in drawn.items() if isinstance(each, Faults)}
    if not can_store("arguments", drawn):
        return "not saved: a drawn argument is not a literal; use @example instead"
    header = [("test", id_of(item)), ("run", (name, run._scenario.name)), ("arguments", drawn)]
    prop = property_name(item.path.stem, item.originalname)
    course = Course(run.schedule[-1].at) if run.kind.has_times and run.schedule else None
    trace = record(run, prop=prop, scenario=DRAWN, arguments=header, course=course)
    return Traces(item, None, {}).save(replace(trace, start=run.start))


class RunHost(ReplayHost):
    """A `ReplayHost` that calls a Hypothesis test once, with the run of the trace.

    The callback gets the trace with the test's present failure as its `reason`, or "" if it passed.
    """

    @pytest.hookimpl(wrapper=True)
    def pytest_pyfunc_call(self, pyfuncitem: Any) -> Generator[None, object, object]:
        handle, found = getattr(pyfuncitem.obj, "hypothesis", None), list[Any]()
        if handle is None:
            return (yield)
        test = handle.inner_test

        def once(*positional: Any, **given: Any) -> None:
            with self.replaying():
                name, scenario = (*(self._argument("run", tuple) or ()), "", "")[:2]
                like: Any = given.get(str(name))
                if getattr(like, "_drawn", None) is None or like._scenario.name != scenario:
                    return
                run = self._run_like(like)
                found.extend([run, _failure(test, positional, given | {name: run})])
            pytest.skip("replayed")

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(handle, "inner_test", once)
            try:
                return (yield)
            finally:
                if found:
                    with self.replaying():
                        self.trace = replace(self.trace, reason=found[1])
                        prop = no_handler_raises(found[0]._scenario)
                        prop.name = pyfuncitem.name
                        self.replay(prop)

    def _run_like(self, like: DrawnRun) -> DrawnRun:
        """Return the run of the trace, in the scenario of `like` and with its fixed arguments."""
        saved, function = self._argument("arguments", dict) or {}, like._scenario.function
        arguments = dict(like._scenario.arguments)
        strategies = {key: each for key, each in (like._drawn or {}).items() if key in saved}
        for key, strategy in strategies.items():
            if not may_draw(strategy, saved[key]):
                given = argument_code(key, saved[key])
                raise TraceError(
                    f"{self.trace.where('argument arguments')}: {function.__name__} was not called "
                    f"with {given}, because its strategy does not generate that. If you trust the "
                    f"trace, add `| st.just(...)` with that value to the strategy of {key}"
                )
        try:
            for key in strategies:
                is_budget = isinstance(arguments[key], Faults)
                arguments[key] = Faults(**saved[key]) if is_budget else saved[key]
            module = sys.modules[function.__module__]
            prop = no_handler_raises(like._scenario)
            check_commands(self.trace, module, prop, arguments)
            first = run_after(function, arguments, (), self.trace.start)
            steps = followed_run(self.trace, first.world).schedule
            return run_after(function, arguments, steps, self.trace.start)
        except (HappysimError, TypeError) as error:
            raise TraceError(f"{self.trace.source}: cannot repeat the run: {error}") from error


def _failure(test: Any, positional: tuple[Any, ...], named: dict[str, Any]) -> str:
    """Call `test`, and return its failure as text, or "" if it passes."""
    try:
        test(*positional, **named)
    except HypothesisException as error:
        raise TraceError(f"Hypothesis rejects the saved run: {error}") from error
    except (Exception, pytest.fail.Exception) as error:
        return f"{type(error).__name__}: {error}".removesuffix(": ")
    return ""
