"""Collects what the runs of a marked test leave behind, for the case that it cannot be kept.

Under plain pytest, later tests and the teardowns of wider fixtures see those changes. So the test
then gets a real run, or else a doubt.
"""

from __future__ import annotations

import gc
import logging
import os
import random  # noqa: TID251 - it gets the state that a test has seeded
import sys
import warnings
from collections.abc import Collection, Iterator
from functools import cached_property, partial
from itertools import chain, count
from types import FunctionType, ModuleType
from typing import Any, NamedTuple

import pytest

from happysim.front.plugin.every_order.async_fixtures import SetUpInEachRun, declared_function
from happysim.front.plugin.every_order.inside_runs import mentions
from happysim.front.plugin.every_order.kept_effects import STARTED_MOCKS, has_threads
from happysim.front.plugin.every_order.kept_files import changed_paths
from happysim.programs.heap.changes import differ
from happysim.programs.heap.copies import CACHED
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.heap.patches import Environment
from happysim.programs.heap.places import Attributes, Entries, Held, Items, OfThread, Place, Slots
from happysim.programs.shims.captures import text_streams
from happysim.programs.shims.files.overlay import is_below, parent_of, status_of, system
from happysim.programs.states.instance import Instance
from happysim.programs.states.isolation import Isolation
from happysim.programs.threads.thread import is_pooled
from happysim.sandbox.cpython import ATOMS, dict_of, local_values
from happysim.sandbox.ownership import Owner, Ownership

_ABSENT = object()
# The objects of these packages lead to every test.
_OF_PYTEST = ("_pytest.", "pluggy.", "happysim.front.")
# A run replaces these attributes of an older `ThreadPoolExecutor`.
_OF_WORKERS = ("_happysim_is_own", "_threads", "_idle_semaphore", "_work_queue")


class Loss(NamedTuple):
    """A lost change to what the user knows as `name`. `answer` says how to avoid the loss."""

    name: str
    answer: str = "undo them in the test, or after a fixture's `yield`"

    @property
    def word(self) -> str:
        """The word of `allows` that accepts it."""
        return f"state:{self.name}"


_THREADS = Loss("threads", "join them in the test")


def loss_of_fixture(name: str) -> Loss:
    """Return the loss of a change to the wider fixture `name`, which each run sets up."""
    return Loss(name, "give that fixture the scope of a function")


class LeftBehind:
    """The places that any ended run of the test `item` has left changed. It holds no new value.

    Attributes:
        is_kept: Whether the effects of one run were made real.
        has_last_run: Whether a run has shown if there is an `obstacle`.
        obstacle: Why the test must not have a real run, or "".
        elapsed_us: The virtual time of its last run, or of those of all its examples.
        uses_time: Whether a run has read a clock or set a timer, so that real time may fail it.
        leaves_threads: Whether a run has ended before one of its threads.
        unchanged: The wider fixtures of each run that the test is known to leave as they were.
    """

    def __init__(self, item: pytest.Function, allows: Collection[str]) -> None:
        self._item = item
        self._allows = allows
        self._isolation: Isolation | None = None
        # By `id`: the objects whose content differs.
        self._objects: dict[int, Any] = {}
        self._locals: dict[int, Any] = {}
        # The names of the globals that differ, and of the environment, patches and files.
        self._names: set[str] = set()
        # The state of the generator of `random` after the latest run that had a seed.
        self._random_state: Any = None
        self.is_kept = False
        self.has_last_run = False
        self.obstacle = ""
        self.elapsed_us = 0.0
        self.uses_time = False
        self.leaves_threads = False
        self.unchanged: list[str] = []

    def add(self, run: Instance) -> None:
        """Add the changes of `run`, which has just ended and is swapped in."""
        isolation = self._isolation = run.isolation
        self.uses_time |= run.loop.has_set_timer or run.loop.clock.is_read
        self.leaves_threads |= has_threads(run)
        patches = run.sandbox.patches.in_effect()
        undone = [*self._undone_by_teardown(patches), *_idle_workers(run)]
        if run.sandbox.seeded and run.sandbox.is_seeded:
            self._random_state = run.sandbox.seeded.getstate()
        for place, held in isolation.changed().items():
            before = run.start.get(place, place.first)
            if differ(before, held):
                self._add_place(place, before, held, undone)
        log_streams = set(map(id, filter(None, text_streams(run.sandbox.listeners))))
        for original in isolation.changed_copies(run.start):
            self._objects[id(original)] = original
            is_log = id(run.start.copies.get(id(original))) in log_streams
            if type(original) not in (count, CACHED) and not is_log:
                self._forbid_lasting_setup("an older database, file or iterator")
        self._locals.update((id(each), each) for each in run.changed_locals)
        self._names.update(self._lasting_patches(patches, undone, isolation))
        if run.sandbox.disk is not None:
            self._add_files(run.sandbox.disk, run.sandbox.temporary_names)

    def _add_files(self, disk: Any, random_names: list[str]) -> None:
        own = self._item.funcargs.get("tmp_path")

        def is_shared(path: str) -> bool:
            # Later code can learn a random name only from an object, whose change is a loss too.
            is_random = any(name in path for name in random_names)
            return not is_random and not (own and is_below(path, str(own)))

        base = self._base_folder
        for path in sorted(filter(is_shared, disk.overlay.owned)):
            if not (base and is_below(path, base)):
                self.obstacle = f"it changes {path}"
            elif parent_of(path) != base:
                self._forbid_lasting_setup("an older folder")
        # The same goes for a new folder of `tmp_path_factory`.
        changed = filter(is_shared, changed_paths(disk.overlay))
        if any(parent_of(path) != base or status_of(path) for path in changed):
            self._names.add("files")
        is_restored = any(patcher._cwd for patcher in self._patchers)
        if disk.cwd not in ("", system.getcwd()) and not is_restored:
            self._names.add("cwd")

    def _forbid_lasting_setup(self, what: str) -> None:
        """Forbid a real run if its setup of a wider fixture may change `what`.

        Later searches could not undo that before they repeat the setup.
        """
        for name, value in self._of_each_run():
            if not value.real:
                self.obstacle = f"the fixture `{name}` may change {what}"

    def _add_place(self, place: Place, before: Held, after: Held, undone: list[Any]) -> None:
        owner = place.owner
        if not isinstance(place, Entries | Attributes | Slots):
            self._objects[id(owner)] = owner
            return
        patched = [key for each, key in undone if each is owner or dict_of(each) is owner]
        keys = [key for key in _changed_keys(place, before, after) if key not in patched]
        is_reordered = not place.is_namespace and not patched
        if type(place) is Entries and place.is_namespace:
            self._names.update(keys)
        elif keys or is_reordered:
            changed = self._locals if type(place) is OfThread else self._objects
            changed[id(owner)] = owner

    @property
    def _base_folder(self) -> str:
        """The folder of all temporary folders of pytest, or "" if there is none yet."""
        factory = getattr(self._item.config, "_tmp_path_factory", None)
        return str(getattr(factory, "_basetemp", None) or "")

    @property
    def _patchers(self) -> list[pytest.MonkeyPatch]:
        """The fixture `monkeypatch`, if the test or one of its fixtures uses it."""
        patcher = self._item.funcargs.get("monkeypatch")
        return [patcher] if type(patcher) is pytest.MonkeyPatch else []

    def _undone_by_teardown(self, patches: dict[Place, Held]) -> Iterator[tuple[Any, Any]]:
        """Yield the owner and the key of each patch that a fixture outside the runs undoes."""
        for place, held in patches.items():
            if type(place.owner) is pytest.MonkeyPatch:
                yield from ((owner, key) for owner, key, _ in chain(*held))
        for patcher in self._patchers:  # A fixture may have patched what the test then assigns.
            yield from ((owner, key) for owner, key, _ in chain(patcher._setattr, patcher._setitem))
        if any(_started_mocks(patches)) and self._stops_mocks:
            yield from _started_mocks(patches)

    @cached_property
    def _stops_mocks(self) -> bool:
        """Whether a fixture outside the runs may stop mocks after the test, as `mocker` does."""
        for definition in self._item._request._fixture_defs.values():
            value = (definition.cached_result or [None])[0]
            is_outside = definition.scope == "function" and type(value) is not SetUpInEachRun
            if is_outside and mentions(declared_function(definition), "stop", "stopall"):
                return True
        return False

    def _lasting_patches(
        self, patches: dict[Place, Held], undone: list[Any], isolation: Isolation
    ) -> Iterator[str]:
        """Yield a name for each of `patches` that the test has made, and not pytest or a shim."""
        made = [*isolation.reachable.assigned, *_started_mocks(patches)]
        known = isolation.reachable.names  # Their changes are among those of the places.
        for place, held in patches.items():
            owner = place.owner
            if any(each is owner and key == place.name for each, key in undone):
                continue
            if held and type(held[0]) is Environment:
                patched = {os.fsencode(key) for each, key in undone if each is os.environ}
                changed, deleted = held[0].parts()
                if {*dict(changed), *deleted} - patched:
                    yield "environ"
            elif any(each is owner and key == place.name for each, key in made):
                if id(owner) not in known and id(dict_of(owner)) not in known:
                    yield place.name
            elif isinstance(owner, logging.Logger):
                # The teardown of `caplog` restores the levels.
                if place.name != "level" or "caplog" not in self._item.funcargs:
                    yield "logging"
            elif type(place) is Items and owner is not warnings.filters:
                yield "logging"

    def keep_seed(self) -> None:
        """Give `random` the state that a run has seeded, which is valid outside of any run."""
        if self._random_state is not None:
            random.setstate(self._random_state)

    def fixtures_to_compare(self) -> list[str]:
        """Return the wider fixtures of each run, unless it sets up a narrower one before them."""
        wider = {name: value.number for name, value in self._of_each_run()}
        for definition in self._item._request._fixture_defs.values():
            value: Any = (definition.cached_result or [None])[0]
            is_own = definition.scope == "function" and type(value) is SetUpInEachRun
            if is_own and any(value.number < number for number in wider.values()):
                return []
        return list(wider)

    def losses(self) -> list[Loss]:
        """Return the changes that outlive the test, and were not kept."""
        # The thread of a run has ended, and its last values with it.
        if self.is_kept:
            return list(dict.fromkeys(self._of_objects(self._locals)))
        found = {*self._of_objects(self._objects | self._locals), *map(Loss, self._names)}
        changed = (name for name, _ in self._of_each_run() if name not in self.unchanged)
        losses = sorted(found.union(map(loss_of_fixture, changed)))
        # A thread that has changed nothing so far may yet do so for a later test.
        if self.leaves_threads and not (losses or self.obstacle):
            return [_THREADS]
        return losses

    @property
    def loses_locals(self) -> bool:
        """Whether the test changes a thread-local or a context variable, and does not accept it."""
        return any(loss.word not in self._allows for loss in self._of_objects(self._locals))

    def _wider_values(self) -> Iterator[tuple[str, Any]]:
        for name, definition in self._item._request._fixture_defs.items():
            if definition.scope != "function" and definition.cached_result is not None:
                yield name, definition.cached_result[0]

    def _of_each_run(self) -> Iterator[tuple[str, SetUpInEachRun]]:
        """Yield the name and the placeholder of each of the user's wider fixtures that has one."""
        for name, value in self._wider_values():
            if type(value) is SetUpInEachRun and self._is_users(value.function.__module__):
                yield name, value

    def _of_objects(self, changed: dict[int, Any]) -> Iterator[Loss]:
        """Yield those of the `changed` objects that a wider fixture or a global holds."""
        if not changed or self._isolation is None:
            return
        places = self._isolation.reachable.places
        spaces = [each.owner for each in places if type(each) is Entries and each.is_namespace]
        own = list(self._wider_values())
        own += _globals_in([each for each in spaces if self._is_users(each.get("__name__"))])
        if self._item.cls is not None:
            own.append((self._item.cls.__name__, self._item.cls))
        others = _globals_in(spaces)
        others += ((each.name, each.owner) for each in places if _is_global_of_library(each))
        left = dict(changed)
        seen: set[int] = set()
        for name, value in chain(_held_by(own, seen), _held_by(others, seen)):
            if left.pop(id(value), None) is not None:
                yield Loss(name)
            if not left:
                return

    def _is_users(self, module: object) -> bool:
        return Ownership.of(self._item.module.__name__).of_module(module) is Owner.USER


def _idle_workers(run: Instance) -> Iterator[tuple[Any, str]]:
    """Yield each thread pool of `run` with each attribute for its workers, if new ones would do."""
    workers = [thread for thread in run.loop.threads.all if is_pooled(thread.face)]
    read_locals = partial(local_values, run.isolation.thread_locals)
    for thread in workers:
        if not thread.is_idle or any(thread.strand.ask(read_locals)):
            return
    for thread in workers:
        if (pool := vars(thread.face)["_args"][0]()) is not None:
            yield from ((pool, name) for name in _OF_WORKERS)


def _changed_keys(place: Place, before: Held, after: Held) -> Iterator[Any]:
    """Yield the keys whose values differ, without Python's own, such as `__warningregistry__`."""
    old = dict(place.pairs(before))
    new = dict(place.pairs(after))
    for key in old | new:
        value = new.get(key, _ABSENT)
        is_of_python = place.is_namespace and str(key).startswith("__") and not callable(value)
        if not is_of_python and differ((old.get(key, _ABSENT),), (value,)):
            yield key


def _started_mocks(patches: dict[Place, Held]) -> Iterator[tuple[Any, str]]:
    """Yield the owner and the name of each attribute that a started `mock.patch` has replaced."""
    for place, held in patches.items():
        if place.name == STARTED_MOCKS:
            started = (each for each in chain(*held) if hasattr(each, "attribute"))
            yield from ((getattr(each, "target", None), each.attribute) for each in started)


def _globals_in(spaces: list[dict[str, Any]]) -> list[tuple[str, Any]]:
    return [pair for space in spaces for pair in space.items() if not pair[0].startswith("__")]


def _is_global_of_library(place: Place) -> bool:
    """Return whether `place` is a container such as `sys.path`."""
    module, _, name = place.name.rpartition(".")
    return module in sys.modules and dict_of(sys.modules[module]).get(name) is place.owner


def _held_by(roots: list[tuple[str, Any]], seen: set[int]) -> Iterator[tuple[str, Any]]:
    """Yield each object that the named `roots` hold, with the name of the nearest root."""
    waiting = list(roots)
    for name, value in waiting:
        kind = type(value)
        if kind in ATOMS or id(value) in seen or issubclass(kind, ModuleType):
            continue
        if str(kind.__module__).startswith(_OF_PYTEST):
            continue
        seen.add(id(value))
        yield name, value
        if kind is FunctionType:
            parts = [value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value)]
        elif issubclass(kind, type):
            parts = [*dict_of(value).values()] if is_isolated(value.__module__) else []
        else:
            parts = gc.get_referents(value)
        waiting += ((name, part) for part in parts)
