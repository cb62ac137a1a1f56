"""The code inside each run of an `every_order` test: fixture setup, the test, and teardown.

It is a coroutine if possible, because that needs no thread. It is a plain function, which runs the
loop for each async step, if the test or one of its fixtures runs the loop itself.

Calls are plain tuples and partials, because the heap walk skips objects of happysim's classes.
"""

from __future__ import annotations

import asyncio
import inspect
import operator
import socket
import sys
import threading
import time
import unittest
import warnings
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from types import SimpleNamespace
from typing import Any, NoReturn
from weakref import WeakKeyDictionary

import pytest
from _pytest.logging import caplog_records_key

from happysim.front.reporting.errors_as_text import causes_of
from happysim.model.note import Note, NoteKind
from happysim.programs.errors import ProgramError
from happysim.programs.shims.threads import loop_for_plugin
from happysim.sandbox.cpython import names_in
from happysim.sandbox.intercept import here

# A call of a fixture or of the test: its name; its function, with the arguments that exist before
# the run; the other arguments, each with the index of the call that provides it; and whether it is
# a fixture that could also be set up outside the runs. The test is the last call.
Call = tuple[str, partial[Any], tuple[tuple[str, int], ...], bool]
# The event loop iterations between two async steps: under anyio's plugin, and under others.
_TURNS_OF_ANYIO, _TURNS = 4, 2
# These end a test without a failure, so its fixtures are still torn down.
_SKIPS = (pytest.skip.Exception, pytest.xfail.Exception, unittest.SkipTest)
# Outside a running loop, these use the current one.
_NEED_LOOP = ("get_event_loop", "Future", "ensure_future")
_NO_CLOCK = SimpleNamespace(perf_counter=float)
# How many runs of this process have reached the end of their test. It is not part of any state.
ENDED = SimpleNamespace(runs=0)
# Replaces the sandbox in a run on the real asyncio event loop, which has its own process.
ON_STOCK = SimpleNamespace(
    at_end=[],
    loop=SimpleNamespace(is_over=False, failure=None, aborted_by=None, note=lambda note: None),
    patches=SimpleNamespace(follow=lambda *_: False, follow_items=lambda items: None),
)
# By the sandbox of each run of a Hypothesis test: the texts that it has passed to `note`.
NOTES_OF_EXAMPLE: WeakKeyDictionary[Any, list[str]] = WeakKeyDictionary()
# The `names` of the wider fixtures that `fixture_changes.py` compares: with `values` in the runs of
# a search, and with `watch` in one more `run`.
WATCHED = SimpleNamespace(names=(), values=None, watch=None, run=None)
# The `run` that waits for `seconds` after its teardowns, so that its threads go on.
LINGERS = SimpleNamespace(run=None, seconds=0)
REJECTED = Note(NoteKind.PYTEST_OUTCOME, "a run has rejected its example", detail=("reject", ""))
RETURNED = Note(NoteKind.PYTEST_OUTCOME, "a run has returned a value", detail=("return", ""))


class FixtureNeeded(ProgramError):
    """A run has asked for a fixture that pytest has not set up."""

    def __init__(self, name: str) -> None:
        super().__init__(f"request.getfixturevalue({name!r}) is called inside a run")
        self.name = name


def main_of(calls: list[Call], is_anyio: bool, lacks_loop: bool) -> Callable[[], Any]:
    """Return the main function of a run, which makes `calls`: the fixtures, then the test.

    `is_anyio` says that anyio's pytest plugin would run the test. If it `lacks_loop`, plain pytest
    would have no current event loop outside of an async test.
    """
    *fixtures, test = (function.func for _, function, *_ in calls)
    runs_loop = any(
        mentions(each, "run_until_complete", "run_forever", "new_event_loop") for each in fixtures
    )
    misses_loop = lacks_loop and any(mentions(each, *_NEED_LOOP) for each in fixtures)
    if inspect.iscoroutinefunction(test) and (is_anyio or not runs_loop) and not misses_loop:
        return partial(_in_one_task, is_anyio, *calls)
    return partial(_on_a_thread, lacks_loop, *calls)


def has_current_loop() -> bool:
    """Return whether `asyncio.get_event_loop` succeeds. Before Python 3.14, it may make a loop."""
    try:
        asyncio.get_event_loop()
    except RuntimeError:
        return False
    return True


def mentions(function: Any, *names: str) -> bool:
    """Return whether the code of `function` refers to one of `names`."""
    code = getattr(function, "__code__", None)
    return code is not None and not set(names).isdisjoint(names_in(code))


async def _in_one_task(is_anyio: bool, *calls: Call) -> None:
    errors: list[BaseException] = []
    if is_anyio:
        asyncio.get_running_loop().set_exception_handler(partial(_keep_error, errors))
    steps, turns = _steps(calls), 0
    try:
        step = next(steps)
        while step is not None:
            for _ in range(turns):
                await asyncio.sleep(0)
            turns = _TURNS_OF_ANYIO if is_anyio else _TURNS
            try:
                result = await step()
            except _SKIPS as skip:
                step = steps.throw(skip)
                continue
            if errors:
                raise errors[0]
            step = steps.send(result)
    except BaseException as error:
        if not _ends_quietly(error):
            raise
    else:
        ENDED.runs += not _run().loop.is_over


def _keep_error(errors: list[BaseException], loop: Any, context: dict[str, Any]) -> None:
    """An exception handler for the loop that adds errors of callbacks to `errors`.

    Under anyio these fail the test. The error of a task shows only when it is garbage collected.
    """
    if isinstance(context.get("exception"), Exception) and "future" not in context:
        errors.append(context["exception"])
    else:
        loop.default_exception_handler(context)


def _on_a_thread(lacks_loop: bool, *calls: Call) -> None:
    if lacks_loop:
        asyncio.set_event_loop(None)
    steps, context = _steps(calls), None
    try:
        step = next(steps)
        while step is not None:
            is_loop_of_step = lacks_loop and not has_current_loop()
            loop, context = loop_for_plugin(), copy_context()
            try:
                result = loop.run_until_complete(loop.create_task(_awaited(step), context=context))
            except _SKIPS as skip:
                step = steps.throw(skip)
                continue
            if is_loop_of_step:
                asyncio.set_event_loop(None)
            for variable, value in context.items():
                variable.set(value)
            step = steps.send(result)
    except BaseException as error:
        if not _ends_quietly(error):
            raise
    else:
        ENDED.runs += not _run().loop.is_over


async def _awaited(step: Callable[[], Any]) -> Any:
    return await step()


def _ends_quietly(error: BaseException) -> bool:
    """Return whether `error`, which has ended a run, only rejects an example of Hypothesis.

    Any other gets the example's notes. A `SkipTest` of unittest, or a group of skips, is raised as
    a skip of pytest.
    """
    if isinstance(error, BaseExceptionGroup) and error.split(pytest.skip.Exception)[1] is None:
        pytest.skip(str(error.exceptions[0]))
    if isinstance(error, unittest.SkipTest):
        pytest.skip(str(error))
    if here.sandbox is None or here.sandbox not in NOTES_OF_EXAMPLE:
        return False
    if isinstance(error, sys.modules["hypothesis.errors"].UnsatisfiedAssumption):
        _run().loop.note(REJECTED)
        return True
    for text in NOTES_OF_EXAMPLE[here.sandbox]:
        error.add_note(text)
    return False


def finds_no_server(error: BaseException | None) -> bool:
    """Return whether `error` was caused by a connection to a server that the run does not have."""
    kinds = ConnectionRefusedError, socket.gaierror
    return any(isinstance(each, kinds) for each in causes_of(error, set()))


def _steps(calls: tuple[Call, ...]) -> Generator[Callable[[], Any] | None, Any, None]:
    """Call the fixtures and the test in `calls`, and then tear the fixtures down.

    Yields each function that the caller has to await, and None at the end. After a failure nothing
    is torn down, so the counterexample ends with its cause.
    """
    _run().patches.follow_items(warnings.filters)
    ends: list[tuple[bool, Callable[[], Any]]] = []
    try:
        yield from _calls(calls, ends)
    except _SKIPS:
        yield from _teardown(ends)
        raise
    yield from _teardown(ends)
    if LINGERS.run is not None and LINGERS.run.sandbox is here.sandbox:
        threading.Event().wait(LINGERS.seconds)
    yield None


def _calls(calls: tuple[Call, ...], ends: list[Any]) -> Generator[Callable[[], Any], Any, None]:
    """Make `calls`, and add the teardown of each fixture to `ends`."""
    values: list[Any] = []
    named: dict[str, Any] = {}
    watched: dict[str, list[Any]] = {}
    for name, function, later, is_movable in calls:
        known = len(ends)
        given = {key: values[number] for key, number in later}
        if isinstance(request := function.keywords.get("request"), pytest.FixtureRequest):
            given["request"] = _Request(request, named, ends)
        if inspect.isasyncgenfunction(function):
            made = function(**given)
            value = yield partial(anext, made)
            ends.append((True, partial(_finish_async, name, made)))
        elif inspect.iscoroutinefunction(function):
            value = yield partial(function, **given)
        elif name:
            value = _set_up(name, partial(function, **given), ends, is_movable)
        else:
            value = function(**given)
            if inspect.iscoroutine(value):  # An async test in a plain decorator.
                yield partial(_itself, value)
            elif value is not None:
                _run().loop.note(RETURNED)
        values.append(value)
        named[name] = value
        if name in WATCHED.names:
            watched.setdefault(name, []).append([value, *ends[known:]])
            yield from _watch(name, watched, ends)


def _watch(name: str, parts: dict[str, list[Any]], ends: list[Any]) -> Iterator[Callable[[], Any]]:
    """Have the `parts` of the fixtures up to `name` hashed now, and before its teardown."""
    if (run := WATCHED.run) is not None and run.sandbox is here.sandbox:
        yield partial(WATCHED.watch.after_setup, run, name, parts)
        ends.append((True, partial(WATCHED.watch.before_teardown, run, name, parts)))
        ends.insert(0, (False, partial(WATCHED.watch.at_end, run)))
    elif len(parts) == len(WATCHED.names):
        _add_values(parts, is_fresh=True)
        ends.append((False, partial(_add_values, parts, is_fresh=False)))


def _add_values(parts: dict[str, list[Any]], is_fresh: bool) -> None:
    if here.sandbox is not None and WATCHED.values is not None:
        WATCHED.values.add(here.sandbox, parts, is_fresh)


def _teardown(ends: list[Any]) -> Generator[Callable[[], Any], Any, None]:
    while ends:
        is_async, end = ends.pop()
        if is_async:
            yield end
        else:
            end()


def _set_up(name: str, fixture: partial[Any], ends: list[Any], is_movable: bool) -> Any:
    """Return the value of the plain `fixture`, and add its teardown to `ends`."""
    known = len(ends)
    call: Callable[..., Any] = partial(_call_movable, name) if is_movable else operator.call
    value = call(fixture)
    if inspect.isgeneratorfunction(fixture):
        _run().at_end.append(partial(_close, value))
        finish = partial(_finish, name, value)
        value = call(partial(next, value))
        ends.append((False, finish))
    ends[known:] = [(False, partial(call, end)) for _, end in ends[known:]]
    return value


def _call_movable(name: str, part: Callable[[], Any]) -> Any:
    """Call a `part` of the movable fixture `name`. Abort the search if it needs a real server."""
    try:
        return part()
    except Exception as error:
        if not finds_no_server(error):
            raise
        _abort(ProgramError(f"the fixture `{name}` needs an outside server"))


def _finish(name: str, fixture: Generator[Any, None, None]) -> None:
    for _ in fixture:
        _fail_for_second_yield(name)


async def _finish_async(name: str, fixture: Any) -> None:
    async for _ in fixture:
        _fail_for_second_yield(name)


def _fail_for_second_yield(name: str) -> NoReturn:
    pytest.fail(f"the fixture `{name}` has more than one 'yield'")


def _abort(error: ProgramError) -> NoReturn:
    """End the search with `error`, even if the test catches it."""
    loop = _run().loop
    loop.aborted_by = loop.aborted_by or error
    raise loop.aborted_by


def isolate_counters(factory: Any) -> None:
    """Give this run its own folder counters in `factory`, pytest's `tmp_path_factory`."""
    if hasattr(factory, "_next_number") and _run().patches.follow(factory, "_next_number"):
        factory._next_number = dict(factory._next_number)


def log_phases(caplog: Any) -> Generator[None, None, None]:
    """As the last fixture of a run, keep the records of setup, call and teardown apart.

    pytest does that between its phases, but a whole run takes place in the call.
    """
    handler = caplog.handler
    by_phase = caplog._item.stash[caplog_records_key]
    _run().patches.follow(handler, "records")
    _run().patches.follow_items(by_phase)
    by_phase["setup"] = [*by_phase["setup"], *handler.records]
    handler.reset()
    by_phase["call"] = handler.records
    yield
    handler.reset()
    by_phase["teardown"] = handler.records


def _close(fixture: Generator[Any, None, None]) -> None:
    """Close the generator `fixture` of an abandoned run, ignoring its errors.

    This keeps its cleanup inside the run's sandbox, which garbage collection would not.
    """
    with suppress(Exception):
        fixture.close()


def _run() -> Any:
    """Return the sandbox of the current run."""
    return here.sandbox or ON_STOCK


def _itself(value: Any) -> Any:
    return value


class _Request:
    """pytest's `request` inside one run, whose fixtures and finalizers are the run's own."""

    def __init__(self, real: Any, named: dict[str, Any], ends: list[Any]) -> None:
        self._real, self._named, self._ends = real, named, ends

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)

    def addfinalizer(self, finalizer: Callable[[], Any]) -> None:
        self._ends.append((False, finalizer))

    def getfixturevalue(self, name: str) -> Any:
        if name not in self._named:
            _abort(FixtureNeeded(name))
        return self._named[name]


class Subtests:
    """pytest's `subtests` inside one run: the first subtest that fails ends the run."""

    def test(self, msg: str | None = None, **parameters: Any) -> suppress:
        return suppress(pytest.skip.Exception, pytest.xfail.Exception)


def run_case(case: unittest.TestCase) -> None:
    """Run a test of unittest with its setup, subtests and cleanups. Raise its first error."""
    result = _Result()
    if hasattr(case, "_asyncioTestContext"):
        case._asyncioTestContext = copy_context()
    # unittest times each test, which would make the time part of every state.
    _run().patches.follow(unittest.case, "time")
    vars(unittest.case)["time"] = _NO_CLOCK
    case(result)  # type: ignore[arg-type]
    vars(unittest.case)["time"] = time
    if result.outcome is not None:
        result.outcome()


class _Result:
    """A minimal `unittest.TestResult` that keeps the outcome of one run of a test."""

    failfast = False
    outcome: Callable[[], None] | None = None

    def _ignore(self, *args: Any) -> None:
        """Do nothing, because only the outcome counts."""

    startTest = stopTest = addSuccess = addDuration = _ignore

    def addError(self, test: Any, raised: Any) -> None:
        if isinstance(raised[1], pytest.skip.Exception | pytest.xfail.Exception):
            self.outcome = partial(_raise, raised[1])
        elif not _ends_quietly(raised[1]):
            loop = _run().loop
            loop.failure = loop.failure or raised[1]

    addFailure = addError

    def addSubTest(self, test: Any, subtest: Any, raised: Any) -> None:
        if raised is not None:
            self.addError(test, raised)

    def addSkip(self, test: Any, reason: str) -> None:
        if not hasattr(test, "test_case"):  # Other subtests go on.
            self.outcome = partial(pytest.skip, reason)

    def addExpectedFailure(self, test: Any, raised: Any) -> None:
        self.outcome = partial(pytest.xfail, "expected failure")

    def addUnexpectedSuccess(self, test: Any) -> None:
        self.outcome = partial(pytest.fail, "unexpected success")


def _raise(error: BaseException) -> None:
    raise error
