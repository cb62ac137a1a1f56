"""Names what a marked test has changed for later code, if its effects could not be kept.

Under plain pytest, later tests and the teardowns of wider fixtures see those changes. Without them
they may pass wrongly. So the test is only a sample, and a teardown that runs a check is a doubt.
"""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from types import FrameType, FunctionType, ModuleType
from typing import Any, NamedTuple

import pytest

from happysim.front.plugin.every_order import order_options
from happysim.front.plugin.every_order.async_fixtures import (
    SetUpInEachRun,
    declared_function,
    has_check,
)
from happysim.front.reporting.rows import doubt_lines
from happysim.model.note import Note
from happysim.programs.heap.places import Held, Place
from happysim.programs.states.isolation import Isolation
from happysim.sandbox.cpython import ATOMS, dict_of, profiling
from happysim.sandbox.ownership import Owner, is_installed

# pytest adds this global to test modules and to `conftest.py`, when it rewrites their assertions.
_OF_REWRITTEN = "@pytest_ar"


class Lost(NamedTuple):
    """The effects of a test that are not kept.

    `changes` has the content with which a run has left each location, or None if that is unknown.
    `patches` names the attributes of libraries that it has set, and `paths` are its files.
    """

    changes: Mapping[Place, Held | None]
    patches: Sequence[str] = ()
    paths: Sequence[str] = ()


def lasting_names(item: pytest.Function, isolation: Isolation, lost: Lost) -> tuple[str, ...]:
    """Return the globals, wider fixtures and the like that hold the `lost` effects of `item`."""
    names = set(lost.patches)
    own_folder = item.funcargs.get("tmp_path")
    if not all(own_folder and path.startswith(f"{own_folder}{os.sep}") for path in lost.paths):
        names.add("files")

    fixtures = {}
    for name, definition in item._request._fixture_defs.items():
        if definition.scope != "function" and definition.cached_result is not None:
            fixtures[name] = definition.cached_result[0]
    # Each run has its own value of these, which no later test gets.
    for name, value in fixtures.items():
        if type(value) is SetUpInEachRun and _is_users(value.function, isolation):
            names.add(name)

    functions = (each for each in isolation.reachable.functions if _is_users(each, isolation))
    spaces = {id(function.__globals__): function.__globals__ for function in functions}
    changed = set()
    for place, held in lost.changes.items():
        if id(place.owner) not in spaces:
            changed.add(id(place.owner))
        elif held is None:
            names.add(place.name)
        else:
            names.update(name.rpartition(".")[2] for name, _ in place.changes(held))
    if changed:
        named = [pair for space in spaces.values() for pair in space.items() if pair[0][:2] != "__"]
        roots = [*fixtures.items(), *named]
        names.update(name for name, value in _held_by(roots, isolation) if id(value) in changed)
    return tuple(sorted(names))


def _is_users(definition: Any, isolation: Isolation) -> bool:
    module = getattr(definition, "__module__", "")
    return isolation.config.ownership.of_module(module) is Owner.USER


def _held_by(roots: list[tuple[str, Any]], isolation: Isolation) -> Iterator[tuple[str, Any]]:
    """Yield each object that the named `roots` hold, with the name of the nearest root."""
    seen = set()
    waiting = list(roots)
    for name, value in waiting:
        kind = type(value)
        if kind in ATOMS or id(value) in seen or issubclass(kind, ModuleType):
            continue
        seen.add(id(value))
        # pytest leads to the fixtures with the scope of a function.
        if str(kind.__module__).startswith(("_pytest.", "happysim.front.")):
            continue
        yield name, value
        if kind is FunctionType:
            parts = [value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value)]
        elif issubclass(kind, type):
            parts = [*dict_of(value).values()] if _is_users(value, isolation) else []
        else:
            parts = gc.get_referents(value)
        waiting += ((name, part) for part in parts)


def watch_teardown(definition: Any, doubt: Note) -> None:
    """Fail the teardown of the fixture `definition` with `doubt`, if it runs a check.

    A check is a function of the tests, and not of the code under test, that can assert or raise.
    """
    if any(getattr(each, "func", None) is _stop_watching for each in definition._finalizers):
        return
    space = getattr(declared_function(definition), "__globals__", None)
    checks: list[str] = []
    watching = ExitStack()

    def on_event(frame: FrameType, event: str, argument: object) -> None:
        is_of_tests = frame.f_globals is space or _OF_REWRITTEN in frame.f_globals
        # pytest also rewrites the assertions of its plugins.
        if event != "call" or not is_of_tests or is_installed(frame.f_code.co_filename):
            return
        if has_check(frame.f_code):
            checks.append(frame.f_code.co_name)

    # pytest calls them from last to first.
    definition._finalizers.insert(0, partial(_stop_watching, watching, checks, doubt))
    definition._finalizers.append(partial(watching.enter_context, profiling(on_event)))


def _stop_watching(watching: ExitStack, checks: list[str], doubt: Note) -> None:
    watching.close()
    if checks:
        lines = doubt_lines(doubt, order_options.allows_line(is_marked=True))
        pytest.fail("\n".join(lines), pytrace=False)
