"""Defers the async fixtures of an `every_order` test, so that each run sets up its own.

pytest gets a placeholder for such a fixture and for each one that depends on it. So it does for a
fixture that asserts in its teardown, which would see no effects outside the runs.
"""

from __future__ import annotations

import asyncio
import dis
import inspect
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import dropwhile
from types import MethodType
from typing import Any

import pytest

from happysim.sandbox.ownership import Owner, Ownership

# A function with the arguments that are there; and the others, each by the number of its fixture.
_Call = tuple[Callable[..., Any], tuple[tuple[str, int], ...]]
_DEFERRED = pytest.StashKey[list[_Call]]()


@dataclass(frozen=True)
class SetUpInEachRun:
    """Stands for the value of a fixture outside of the runs."""

    number: int


@contextmanager
def deferring(definition: Any, request: pytest.FixtureRequest) -> Iterator[None]:
    """While pytest sets up a fixture for one such test."""
    function = declared = definition.func
    if inspect.ismethod(function) and isinstance(request.instance, type(function.__self__)):
        function = MethodType(function.__func__, request.instance)

    def defer(**given: Any) -> SetUpInEachRun:
        calls = request.node.stash.setdefault(_DEFERRED, [])
        calls.append(_call(function, given))
        return SetUpInEachRun(len(calls) - 1)

    values = map(request.getfixturevalue, definition.argnames)
    is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
    if (
        is_async
        or _asserts_at_its_end(function, Ownership.of(request.module.__name__))
        or any(type(each) is SetUpInEachRun for each in values)
    ):
        definition.func = defer
    try:
        yield
    finally:
        definition.func = declared


def _asserts_at_its_end(function: Any, ownership: Ownership) -> bool:
    """True where a fixture of the author's has `assert`, a mock's or `fail` after its `yield`."""
    code = getattr(function, "__code__", None)
    if code is None or ownership.of_function(function) is Owner.LIBRARY:
        return False
    steps = dropwhile(lambda step: step.opname != "YIELD_VALUE", dis.get_instructions(code))
    return any(
        step.argval == "fail" or "assert" in f"{step.opname} {step.argrepr}".lower()
        for step in steps
        if step.opname != "LOAD_CONST"
    )


def with_fixtures(item: pytest.Function) -> Callable[[], Any]:
    """The test as a coroutine function without parameters."""
    call = _call(item.obj, {name: item.funcargs[name] for name in item._fixtureinfo.argnames})
    deferred = item.stash.get(_DEFERRED, [])
    return partial(_run, *deferred, call) if deferred else call[0]


def _call(function: Callable[..., Any], given: dict[str, Any]) -> _Call:
    later = {name: each.number for name, each in given.items() if type(each) is SetUpInEachRun}
    now = {name: each for name, each in given.items() if name not in later}
    return partial(function, **now), tuple(later.items())


async def _run(*calls: _Call) -> None:
    values: list[Any] = []
    async with AsyncExitStack() as ends:
        try:
            for function, later in calls:
                made = function(**{name: values[number] for name, number in later})
                if inspect.isasyncgenfunction(function):
                    values.append(await anext(made))
                    ends.push_async_callback(anext, made, None)
                elif inspect.isgeneratorfunction(function):
                    values.append(next(made))
                    ends.callback(next, made, None)
                else:
                    values.append(await made if inspect.iscoroutinefunction(function) else made)
        except pytest.xfail.Exception:
            raise
        except (Exception, pytest.fail.Exception) as error:
            # The counterexample ends here, however long it takes to tear the fixtures down.
            loop: Any = asyncio.get_running_loop()
            loop.failure = loop.failure or error
            raise
