"""Lets a marked test be searched while pytest has a real value of one of its wider fixtures.

Such a value stays alive, with all that earlier tests have done to it, for the real runs and for
ordinary tests. A search sees a placeholder instead, so each of its runs repeats the setup. For that
time, the changes of the real setup to older objects are undone.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import pytest

from happysim.front.plugin.checked_tests import is_checked
from happysim.front.plugin.every_order import async_fixtures, event_loops
from happysim.front.plugin.every_order.async_fixtures import (
    SetUpInEachRun,
    cannot_be_shared,
    declared,
    defer,
    is_async,
    is_own,
)
from happysim.front.plugin.every_order.kept_effects import with_changes
from happysim.programs.errors import ProgramError
from happysim.programs.heap.changes import differ
from happysim.programs.heap.places import Held, OfThread, Place
from happysim.programs.heap.reachable import Reachable
from happysim.programs.shims.table import install_shims
from happysim.sandbox.intercept import patched
from happysim.sandbox.ownership import Ownership


@dataclass
class _Setup:
    """The real setup of a fixture that each run of a search has to repeat."""

    function: Any
    # By parameter: the definition of the fixture that has provided it.
    parameters: dict[str, Any]
    # The content of each location that it has changed: before, and after.
    changes: dict[Place, tuple[Held, Held]]
    # Whether a test has had its real value.
    is_used: bool = False


# By the definition of each such fixture that is alive, in the order of their setup.
_SETUPS = pytest.StashKey[dict[Any, _Setup]]()


def set_up(definition: Any, request: Any) -> Generator[None, object, object]:
    """Wrap the setup of the wider fixture `definition`, and record a real one for searches."""
    item = request._pyfuncitem
    setups = request.config.stash.setdefault(_SETUPS, {})
    function, names = declared(definition, request)
    parameters = {name: request._get_active_fixturedef(name) for name in names}
    before = {}
    if is_checked(item):
        value = yield from async_fixtures.set_up(definition, request)
        is_repeated = type(value) is SetUpInEachRun and bool(value.real)
    elif is_async(function) or any(each in setups for each in parameters.values()):
        before = {place: place.read() for place in _places_of(function, parameters, item)}
        value = yield
        is_repeated = True
    else:
        threads = set(threading.enumerate())
        value = yield
        is_repeated = is_own(function, item) and cannot_be_shared(value, threads)
    if is_repeated:
        pairs = {place: (held, place.read()) for place, held in before.items()}
        changes = {place: pair for place, pair in pairs.items() if differ(*pair)}
        setups[definition] = _Setup(function, parameters, changes)
        definition.addfinalizer(partial(setups.pop, definition, None))
    return value


def _places_of(function: Any, parameters: dict[str, Any], item: pytest.Function) -> list[Place]:
    """Return the mutable locations that the fixture `function` can reach."""
    call = partial(function, **_values_of(parameters))
    try:
        with patched():
            install_shims()
            found = Reachable({"fixture": call}, Ownership.of(item.module.__name__))
    except ProgramError:  # The search of a marked test reports it.
        return []
    return [place for place in found.places if type(place) is not OfThread]


def _values_of(parameters: dict[str, Any]) -> dict[str, Any]:
    return {name: definition.cached_result[0] for name, definition in parameters.items()}


def hide(item: pytest.Item) -> None:
    """Replace the real values by placeholders, before the setup of the marked test `item`."""
    for definition, setup in item.config.stash.get(_SETUPS, {}).items():
        value = definition.cached_result[0]
        if type(value) is SetUpInEachRun:
            continue
        name = definition.argname
        placeholder = SetUpInEachRun(name, setup.function, _values_of(setup.parameters))
        if isinstance(value, asyncio.AbstractEventLoop):
            instead = event_loops.in_place_of(value, f"the fixture `{name}`")
            placeholder = SetUpInEachRun(name, instead, {}) if instead else placeholder
        defer(definition, replace(placeholder, is_repeated=True, real=[value]), item.config)
        setup.is_used = True


def _used_by(item: pytest.Function) -> dict[Any, _Setup]:
    setups = item.config.stash.get(_SETUPS, {})
    used = set(item._request._fixture_defs.values())
    for definition, setup in reversed(setups.items()):  # A fixture may override another.
        if definition in used:
            used.update(setup.parameters.values())
    return {definition: setup for definition, setup in setups.items() if definition in used}


def hidden_from(item: pytest.Function) -> list[str]:
    """Return the names of the fixtures of `item` whose real values earlier tests may have used."""
    return [definition.argname for definition, setup in _used_by(item).items() if setup.is_used]


@contextmanager
def setups_undone(item: pytest.Function) -> Iterator[None]:
    """Undo the changes of the real setups of the fixtures of `item`, until the block ends."""
    with ExitStack() as redo:
        for setup in reversed(_used_by(item).values()):
            for place, (before, after) in setup.changes.items():
                present = place.read()
                place.write(with_changes(place, after, before))
                redo.callback(_redo, place, place.read(), present)
        yield


def _redo(place: Place, undone: Held, present: Held) -> None:
    place.write(with_changes(place, undone, present))


def tear_down(item: pytest.Function) -> None:
    """Tear the real values of the fixtures of `item` down. Its runs keep their placeholders."""
    cached = {definition: definition.cached_result for definition in _used_by(item)}
    for definition in reversed(cached):
        definition.finish(item._request)
    for definition, result in cached.items():
        result[0].real.clear()
        definition.cached_result = result
