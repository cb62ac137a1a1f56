"""Stops a real run before it has an effect outside its test.

No emulated run can rule that out: real timing, the real state of a fixture, a teardown after a
failure or a thread that outlives the test may take a path that none of them has taken.
"""

from __future__ import annotations

import atexit
import sys
import threading
import weakref
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any, NoReturn

import pytest

from happysim.content.overriding import overriding
from happysim.front.plugin.every_order.outside_effects import OwnResources
from happysim.programs.compiled_code_guard import DRIVER_EVENT, GUARD
from happysim.programs.frames import callers, package_of
from happysim.programs.threads.thread import is_pooled
from happysim.sandbox.descriptors import WRITE_EVENT
from happysim.sandbox.intercept import EVENTS, here
from happysim.sandbox.sqlite_guard import AUDITORS, SQLITE_GUARD, files_of

_STARTS = ("_thread.start_new_thread", "_thread.start_joinable_thread")
_EVENTS = frozenset(
    {*EVENTS, *_STARTS, "shutil.rmtree", "socket.getnameinfo"}
    | {"tempfile.mkstemp", "tempfile.mkdtemp", WRITE_EVENT, DRIVER_EVENT}
)
_RESOURCES = pytest.StashKey[OwnResources]()
# By the name of a wider fixture: the guard of the real run that has set it up.
_OF_FIXTURES = pytest.StashKey[dict[str, "Guard"]]()
# The guard of each thread that a real run has started, or that is inside `Guard.active`.
_OF_THREADS: weakref.WeakKeyDictionary[threading.Thread, Guard] = weakref.WeakKeyDictionary()
# The guards that are inside `Guard.active`.
_ACTIVE: list[Guard] = []


class Stopped(SystemExit):
    """Raised in place of an outside effect. Unlike other exceptions, it ends an event loop."""


class Guard:
    """Guards the real run of `item`, its teardowns and its threads. It permits what `allows` does.

    Attributes:
        stopped: Why it has first stopped the run, or "".
        is_lifted: Whether an ordinary test has taken over a fixture of that run.
    """

    def __init__(self, item: pytest.Function, allows: Collection[str]) -> None:
        self._config = item.config
        self._allows = allows
        self._own = item.config.stash.setdefault(_RESOURCES, OwnResources(has_older_servers=True))
        self.stopped = ""
        self.is_lifted = False
        self._older_threads: set[threading.Thread] = set()
        # By the `id` of a SQLite connection: whether it has a file that must not change.
        self._databases: dict[int, bool] = {}
        if factory := getattr(item.config, "_tmp_path_factory", None):
            self._own.folders.add(factory.getbasetemp())
        if cache_of_pytest := getattr(item.config, "cache", None):
            self._own.folders.add(cache_of_pytest._cachedir.resolve())
        if hypothesis := sys.modules.get("hypothesis.configuration"):
            folder = hypothesis.storage_directory(intent_to_write=False)
            self._own.folders.add(Path(getattr(folder, "path", folder)).resolve())
        if sys.pycache_prefix:
            self._own.folders.add(Path(sys.pycache_prefix).resolve())
        _install()

    @contextmanager
    def active(self) -> Iterator[None]:
        """Guard this thread and the workers of thread pools, until the block ends."""
        if self in _ACTIVE or self.is_lifted:
            yield
            return
        thread = threading.current_thread()
        outer = _OF_THREADS.get(thread)
        _OF_THREADS[thread] = self
        self._older_threads = set(threading.enumerate())
        SQLITE_GUARD.apply()
        _ACTIVE.append(self)
        try:
            with (
                self._own.on_loopback(),
                overriding(atexit, "register", _register_at_exit),
                GUARD.auditing(),
            ):
                yield
        finally:
            self.adopt_threads()
            _ACTIVE.remove(self)
            if outer is None:
                del _OF_THREADS[thread]
            else:
                _OF_THREADS[thread] = outer

    def adopt_threads(self) -> None:
        """Guard the threads that have started in `active`. Python 3.11 may not audit a start."""
        for thread in set(threading.enumerate()) - self._older_threads:
            _OF_THREADS.setdefault(thread, self)

    def add_fixture(self, name: str) -> None:
        """Record that the real run has set up the wider fixture `name`."""
        self._config.stash.setdefault(_OF_FIXTURES, {})[name] = self

    def protects(self, connection: Any) -> bool:
        """Return whether the SQLite `connection` has a file outside the test."""
        if id(connection) not in self._databases:
            files = files_of(connection)
            if files is None:
                return False
            self._databases[id(connection)] = not all(map(self._own.is_own_file, files))
        return self._databases[id(connection)]

    def stop(self, reason: str) -> NoReturn:
        """Raise `Stopped`, and record the `reason` in case the test catches that."""
        for guard in (self, *_ACTIVE):
            guard.stopped = guard.stopped or reason
        raise Stopped(f"the real run of a marked test was stopped, because {reason}")

    def check(self, event: str, args: tuple[Any, ...]) -> None:
        """Raise `Stopped` if the call behind the audit `event` has an outside effect."""
        effect = self._own.effect_of(event, args)
        if effect is not None and effect.kind not in self._allows and not _is_by_hypothesis():
            self.stop(f"it {effect.text}")


def lift_for(item: pytest.Item) -> None:
    """Stop guarding the wider fixtures of the ordinary test `item`, which needs them to be real."""
    guards = item.config.stash.get(_OF_FIXTURES, {})
    for name in guards.keys() & set(getattr(item, "fixturenames", ())):
        guards.pop(name).is_lifted = True


def _is_by_hypothesis() -> bool:
    """Return whether Hypothesis itself makes the call. It asks git about a failure."""
    packages = (package_of(frame) for frame in callers())
    outer = (
        name for name in packages if name != "happysim" and name not in sys.stdlib_module_names
    )
    return next(outer, "") == "hypothesis"


def _guard_here() -> Guard | None:
    """Return the guard of the current thread."""
    # `current_thread` would create an object for a thread that is starting or ending.
    thread = vars(threading)["_active"].get(threading.get_ident())
    if thread is None or here.sandbox is not None:
        return None
    if is_pooled(thread):  # It also works for later tests.
        return _ACTIVE[-1] if _ACTIVE else None
    if _ACTIVE and thread not in _OF_THREADS:
        _ACTIVE[-1].adopt_threads()
    guard = _OF_THREADS.get(thread)
    return None if guard is None or guard.is_lifted else guard


@cache
def _install() -> None:
    # Python's last events come after it has cleared the globals.
    def hook(event: str, args: Any, events: Any = _EVENTS, guarded: Any = _OF_THREADS) -> None:
        if event not in events or not guarded or (guard := _guard_here()) is None:
            return
        if event not in _STARTS:
            guard.check(event, args)
        elif isinstance(thread := getattr(args[0], "__self__", None), threading.Thread):
            guarded[thread] = guard

    sys.addaudithook(hook)
    AUDITORS.append(_is_protected)


def _is_protected(connection: Any) -> bool:
    guard = _guard_here()
    return guard is not None and guard.protects(connection)


class _AtExit:
    """A guarded `function` for `atexit`. It is equal to that, so that it can be unregistered."""

    def __init__(self, function: Callable[..., Any], guard: Guard) -> None:
        self._function = function
        self._guard = guard

    def __call__(self, /, *args: Any, **kwargs: Any) -> None:
        with self._guard.active():
            self._function(*args, **kwargs)

    def __eq__(self, other: object) -> bool:
        return self._function == other

    def __hash__(self) -> int:
        return hash(self._function)


def _register_at_exit(
    function: Any, /, *args: Any, _register: Any = atexit.register, **kwargs: Any
) -> Any:
    guard = _guard_here()
    # The exit function of `weakref.finalize` serves the finalizers of all tests.
    is_shared = getattr(function, "__self__", None) is weakref.finalize
    _register(function if guard is None or is_shared else _AtExit(function, guard), *args, **kwargs)
    return function
