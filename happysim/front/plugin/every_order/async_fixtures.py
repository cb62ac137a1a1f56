"""Defers async fixtures, so that each run of an `every_order` test sets up its own.

pytest gets a placeholder for such a fixture and for each one that depends on it. The same goes for
a fixture that asserts in its teardown, which would see no effects outside the runs, and for one
that turns out to open a socket or to start a thread.

A marked test also defers its other fixtures with a teardown, and those that follow a deferred one,
so that they keep their order. Those are movable: if a run cannot set them up, they are moved
outside the runs.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from dataclasses import dataclass, field, replace
from dis import Instruction
from functools import lru_cache, partial
from itertools import count, dropwhile
from types import CodeType, MethodType
from typing import Any, NoReturn

import pytest
from _pytest.fixtures import call_fixture_func

from happysim.content.overriding import overriding
from happysim.front.plugin.every_order import event_loops
from happysim.front.plugin.every_order.captured_output import capture_bytes, capture_text
from happysim.front.plugin.every_order.inside_runs import (
    Call,
    Subtests,
    has_current_loop,
    log_phases,
    mentions,
)
from happysim.front.plugin.keys import DECLARED, MARK
from happysim.programs.threads.thread import is_pooled
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import instructions
from happysim.sandbox.ownership import Owner, Ownership

# Fixtures of pytest that would capture all runs together, and their per-run replacements.
_OF_PYTEST: dict[tuple[str, str], Callable[..., Any] | None] = {
    ("_pytest.capture", "capsys"): capture_text,
    ("_pytest.capture", "capsysbinary"): capture_bytes,
    ("_pytest.capture", "capteesys"): capture_text,
    ("_pytest.subtests", "subtests"): Subtests,
    ("_pytest.recwarn", "recwarn"): None,
}
_RUNNER = "pytest_asyncio.plugin", "_function_scoped_runner"
# As keys, the fixtures whose cached value is or was a placeholder.
_DEFERRED = pytest.StashKey[dict[Any, None]]()
# A fault could hit a fixture inside a run, and a server would get its requests in each run.
_OPTIONS_AGAINST_MOVING = ("faults", "cancels", "redis", "postgres")
# Plugins read the values of these fixtures, which a user may override.
_READ_BY_PLUGINS = ("anyio_backend", "event_loop_policy")


class _NeedsRun(AttributeError):
    """Raised if a fixture uses the value of another one that exists only inside each run.

    Outside a run, `request.getfixturevalue` returns a placeholder for such a value.
    """


@dataclass(frozen=True, eq=False)
class SetUpInEachRun:
    """A placeholder that pytest holds for a deferred fixture. Each run calls `function` itself."""

    name: str
    function: Callable[..., Any]
    given: dict[str, Any]
    number: float = field(default_factory=count().__next__)
    is_movable: bool = False
    # Whether plain pytest would not set it up at this point, because it has done so already or
    # would keep it for later tests.
    is_repeated: bool = False
    # Its value, once it has been moved outside the runs.
    outside: list[Any] = field(default_factory=list)
    # Its value, if pytest has set it up although no run can use that.
    real: list[Any] = field(default_factory=list)

    def __getattr__(self, name: str) -> NoReturn:
        raise _NeedsRun(f"the fixture `{self.name}` has a value only inside a run of the test")

    def __call__(self, *args: Any, **how: Any) -> NoReturn:
        self.__getattr__("call")


def set_up(definition: Any, request: Any) -> Generator[None, object, object]:
    """Wrap pytest's setup of the fixture `definition`, and defer it if each run needs its own."""
    function, names = declared(definition, request)
    given = {name: request.getfixturevalue(name) for name in names}
    key = getattr(function, "__module__", ""), definition.argname
    is_users = is_own(function, request._pyfuncitem)
    if instead := _OF_PYTEST.get(key):
        function, given = instead, {}
    deferred = [*filter(_is_deferred, given.values())]
    needs_run = (
        key in _OF_PYTEST
        or is_async(function)
        or not all(each.is_movable for each in deferred)
        or (is_users and mentions(function, "get_event_loop"))
        or (is_users and definition.scope == "function" and _asserts_at_its_end(function))
    )
    is_movable = not needs_run and (bool(deferred) or _wants_run(definition, function, request))
    placeholder = SetUpInEachRun(definition.argname, function, given, is_movable=is_movable)
    is_deferred_at_once = needs_run or is_movable
    if is_deferred_at_once:
        with overriding(definition, "func", lambda **_: placeholder):
            value = yield
    elif key == _RUNNER and event_loops.is_default(**given):
        with overriding(definition, "func", event_loops.lazy_runner):
            value = yield
    else:
        threads = set(threading.enumerate())
        try:
            value = yield
        except _NeedsRun:
            value = placeholder
        real = [] if _is_deferred(value) else [value]
        if issubclass(type(value), asyncio.AbstractEventLoop):
            instead = event_loops.in_place_of(value, f"the fixture `{definition.argname}`")
            value = SetUpInEachRun(definition.argname, instead, {}) if instead else placeholder
        elif is_users and real and cannot_be_shared(value, threads):
            value = placeholder
        if type(value) is SetUpInEachRun:
            value.real.extend(real)
    if type(value) is SetUpInEachRun:
        if definition.scope != "function" or not is_deferred_at_once:
            value = replace(value, is_repeated=True)
        definition.cached_result = value, definition.cache_key(request), None
        defer(definition, value, request.config)
    return value


def defer(definition: Any, placeholder: SetUpInEachRun, config: pytest.Config) -> None:
    """Make `placeholder` the cached value of the fixture `definition`, until it is evicted."""
    definition.cached_result = placeholder, *definition.cached_result[1:]
    config.stash.setdefault(_DEFERRED, {})[definition] = None


def lacks_loop(item: pytest.Function) -> bool:
    """Return whether plain pytest would have no event loop for the sync fixtures of `item`."""
    if sys.version_info < (3, 14) or has_current_loop():
        return False
    deferred = item.config.stash.get(_DEFERRED, {})
    active = (definition for definition in deferred if definition.cached_result)
    return not any(is_async(declared_function(definition)) for definition in active)


def cannot_be_shared(value: Any, threads: set[threading.Thread]) -> bool:
    """Return whether a fixture with this `value` has real I/O, or a thread besides `threads`."""
    has_thread = not all(map(is_pooled, set(threading.enumerate()) - threads))
    return has_thread or event_loops.is_tied_to_real_io(value)


def _wants_run(definition: Any, function: Any, request: Any) -> bool:
    """Return whether a fixture of a marked test has a teardown, or follows a deferred one."""
    item = request._pyfuncitem
    mark = item.get_closest_marker(MARK)
    if mark is None or any(map(mark.kwargs.get, _OPTIONS_AGAINST_MOVING)):
        return False
    # pytest wraps `teardown_method` and `teardown_function` in fixtures of its own.
    is_users = is_own(function, item) or definition.argname.startswith("_xunit")
    if definition.scope != "function" or not is_users or definition.argname in _READ_BY_PLUGINS:
        return False
    results = (earlier.cached_result for earlier in request._fixture_defs.values())
    follows_deferred = any(_is_deferred(result[0]) for result in results if result)
    return follows_deferred or may_tear_down(definition, function, request)


def may_tear_down(definition: Any, function: Any, request: Any) -> bool:
    """Return whether the fixture `definition`, declared as `function`, may have a teardown."""
    if inspect.isgeneratorfunction(function) or mentions(function, "addfinalizer"):
        return True
    # If it reads no attribute of its `request`, it passes that to a helper.
    return "request" in definition.argnames and not mentions(function, *dir(request))


def move_outside(item: pytest.Function, values: Iterable[Any], most: int | None = None) -> bool:
    """Set up the movable fixtures behind `values` for real. Return False if there was none left.

    `most` limits that to the first few, so that the teardowns of the others still see each run.
    """
    movable = [each for each in _deferred_in(values) if each.is_movable and not each.outside]
    for fixture in movable[:most]:
        given = {
            name: value.outside[0] if _is_deferred(value) else value
            for name, value in fixture.given.items()
        }
        fixture.outside.append(call_fixture_func(fixture.function, item._request, given))
    return bool(movable)


def evict_placeholders(item: pytest.Item) -> None:
    """Drop the cached placeholders of fixtures, so that the test `item` gets real values."""
    deferred = item.config.stash.get(_DEFERRED, {})
    while deferred:
        definition, _ = deferred.popitem()
        value, *rest = definition.cached_result or [None]
        if type(value) is not SetUpInEachRun:
            continue
        if real := value.real or value.outside:
            definition.cached_result = real[0], *rest
        else:
            definition.finish(getattr(item, "_request", None))


def evict_real_values(item: pytest.Function) -> None:
    """Tear down the fixtures of `item` that an earlier test has tied to a real event loop."""
    for definitions in item._fixtureinfo.name2fixturedefs.values():
        for each in definitions:
            if each.cached_result is None or _is_deferred(value := each.cached_result[0]):
                continue
            function = declared_function(each)
            is_tied = is_own(function, item) and event_loops.is_tied_to_real_io(value)
            if is_async(function) or is_tied or isinstance(value, asyncio.AbstractEventLoop):
                each.finish(item._request)  # type: ignore[arg-type]


def declared(definition: Any, request: Any) -> tuple[Callable[..., Any], list[str]]:
    """Return a fixture's function and parameters, without what other plugins have added."""
    function = _unwrapped(vars(definition)[DECLARED])
    if inspect.ismethod(function) and isinstance(request.instance, type(function.__self__)):
        function = MethodType(function.__func__, request.instance)
    if function is definition.func:
        return function, [*definition.argnames]
    parameters = signature(function).parameters
    return function, [name for name in definition.argnames if name in parameters]


def _unwrapped(function: Any) -> Any:
    """Return the user's fixture inside `function`, if pytest-asyncio before 1.0 has wrapped it."""
    module = getattr(function, "__globals__", {}).get("__name__", "")
    if module.startswith("pytest_asyncio.") and hasattr(function, "__wrapped__"):
        return function.__wrapped__
    return function


def is_own(function: Any, item: pytest.Function) -> bool:
    """Return whether `function` is the user's code for the test `item`, and not a library's."""
    owner = Ownership.of(item.module.__name__).of_module(getattr(function, "__module__", ""))
    return inspect.isroutine(function) and owner is not Owner.LIBRARY


def is_async(function: Any) -> bool:
    """Return whether the fixture `function` is an `async def`."""
    return inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)


def _asserts_at_its_end(function: Any) -> bool:
    """Return whether a fixture has `assert`, a mock's assertion or `fail` after its `yield`."""
    return inspect.isgeneratorfunction(function) and _asserts_after_yield(function.__code__)


@lru_cache(maxsize=1024)
def _asserts_after_yield(code: CodeType) -> bool:
    return any(map(_is_assertion, _steps_after_yield(code)))


def _steps_after_yield(code: CodeType) -> Iterable[Instruction]:
    return dropwhile(lambda step: step.opname != "YIELD_VALUE", instructions(code))


def _is_assertion(step: Instruction) -> bool:
    if step.opname == "LOAD_CONST":
        return False
    return step.argval == "fail" or "assert" in f"{step.opname} {step.argrepr}".lower()


def _is_raise(step: Instruction) -> bool:
    return step.opname == "RAISE_VARARGS" and bool(step.arg)


def checks_in_teardown(fixture: Any) -> bool:
    """Return whether the function `fixture` asserts or raises after its `yield`."""
    steps = _steps_after_yield(fixture.__code__) if inspect.isgeneratorfunction(fixture) else ()
    return any(_is_assertion(step) or _is_raise(step) for step in steps)


def wider_fixtures(item: pytest.Function, definitions: Iterable[Any]) -> Iterator[Any]:
    """Yield the user's fixtures among `definitions` that outlive `item`, outside the runs.

    They are not deferred, because a check in such a teardown may be about several tests.
    """
    for definition in definitions:
        result = definition.cached_result
        if definition.scope == "function" or result is None or _is_deferred(result[0]):
            continue
        if is_own(declared_function(definition), item):
            yield definition


def declared_function(definition: Any) -> Any:
    """Return the function of the fixture `definition`, without the wrappers of plugins."""
    return _unwrapped(vars(definition).get(DECLARED, definition.func))


def repeats_fixtures(item: pytest.Function) -> bool:
    """Return whether a run of `item` has effects of a fixture that plain pytest would not have."""
    results = (each.cached_result for each in item._request._fixture_defs.values())
    return any(each.is_repeated for each in _deferred_in(result[0] for result in results if result))


def calls_of(test: Callable[..., Any], given: dict[str, Any], others: Iterable[Any]) -> list[Call]:
    """Return the calls of one run: the fixtures that each run sets up itself, and then `test`.

    `given` are the test's arguments, and `others` the values of its other fixtures.
    """
    found = _deferred_in([*given.values(), *others])
    readers = [given, *(fixture.given for fixture in found)]
    caplog = next((each["caplog"] for each in readers if "caplog" in each), None)
    if type(caplog) is pytest.LogCaptureFixture and found:
        found.append(SetUpInEachRun("phases of caplog", log_phases, {"caplog": caplog}))

    def call(
        name: str, function: Callable[..., Any], given: dict[str, Any], is_movable: bool = False
    ) -> Call:
        later = {key: found.index(each) for key, each in given.items() if _is_deferred(each)}
        now = {key: each for key, each in given.items() if key not in later}
        return name, partial(function, **now), tuple(later.items()), is_movable

    def call_of(fixture: SetUpInEachRun) -> Call:
        if fixture.outside:
            return call(fixture.name, given_value, {"value": fixture.outside[0]})
        return call(fixture.name, fixture.function, fixture.given, fixture.is_movable)

    return [*map(call_of, found), call("", test, given)]


def given_value(value: Any) -> Any:
    """Return `value`. As the function of a fixture, this isolates it in each run."""
    return value


def _deferred_in(values: Iterable[Any]) -> list[SetUpInEachRun]:
    """Return the placeholders among `values` and those that they depend on, in order of setup."""
    found: list[SetUpInEachRun] = []
    waiting = list(values)
    for each in waiting:
        if type(each) is SetUpInEachRun and each not in found:
            found.append(each)
            waiting += each.given.values()
    return sorted(found, key=lambda each: each.number)


def _is_deferred(value: Any) -> bool:
    return type(value) is SetUpInEachRun
