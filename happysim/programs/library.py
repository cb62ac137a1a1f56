"""`Library`: the declared facts about one third-party package, and the table of all of them.

The files in `libraries/` fill the table when `happysim.programs` is imported. The modules that
`libraries/` imports may read it only inside functions, because it is still empty while they load.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterable, Mapping
from types import FrameType, MappingProxyType
from typing import Any, NamedTuple

# In a program, a shim is called as `shim(sandbox, real, *args, **kwargs)` instead of `real`.
Shim = Callable[..., Any]
# Takes an object, and returns the values that are hashed in its place.
FingerprintRule = Callable[[Any], Any]
_EMPTY: Mapping[str, Any] = MappingProxyType({})


class OrmHooks(NamedTuple):
    """An ORM's implementations of the functions of `heap/orm.py`, which documents them."""

    schema_walker: Callable[[type], Callable[[Any], Iterable[Any]] | None]
    classes_kept_in_sets: Callable[[], list[type]]
    configure: Callable[[type], None]


class Library(NamedTuple):
    """How happysim treats the top-level package `name`. By default it is like the user's code."""

    name: str
    # The oldest and the newest release series whose internals its shims were tested with.
    versions: tuple[tuple[int, int], ...] = ()

    # Neither its globals nor its objects are part of a program's state, as with a logger.
    is_tool: bool = False
    # Its objects are state, but its globals are only caches, which all programs share. Only for
    # this field, `name` may be a package in a namespace, such as "google.protobuf".
    is_framework: bool = False
    # It takes a lock for most lookups in its caches. As in a framework, these are no switch points.
    locks_its_caches: bool = False
    # Whether this framework's globals are searched for `random.Random` objects, to seed them.
    may_hold_generators: bool = True
    # By `module.Class`: the rule for objects that cannot be hashed by their attributes.
    fingerprint_rules: Mapping[str, FingerprintRule] = _EMPTY
    orm: OrmHooks | None = None

    # It reads the clock at nearly every step, for timeouts and statistics. It gets the earliest
    # possible time, so that its readings do not multiply the states.
    reads_clock_roughly: bool = False
    # Returns whether its code in a frame discards the time that it reads, and so can be given 0.
    # This is asked only in a world with a real server.
    discards_clock_reading: Callable[[FrameType], bool] | None = None

    # By `module:attribute`: the shims that are installed once the package has been imported.
    shims: Mapping[str, Shim] = _EMPTY
    # Modules that `shims` need, and that some versions lack. They are imported first.
    optional_modules: tuple[str, ...] = ()
    # Like `shims`, but each waits until something else has imported its module.
    lazy_shims: Mapping[str, Shim] = _EMPTY

    # It only does I/O or waits for its callers, so a diagram shows their lines instead of its own.
    is_driver: bool = False
    # Drivers may use it to reach their sockets, so it is skipped in the search for the caller.
    is_below_drivers: bool = False
    # By module: the functions, classes and methods that would reach the network from compiled
    # code, separated by spaces. `compiled_code_guard.py` rejects a program that calls one.
    network_entry_points: Mapping[str, str] = _EMPTY
    # Called once, just before the entry points of the module `name` are guarded.
    install: Callable[[], None] | None = None
    # Part of the path of a shared library of its that does I/O on threads of its own. Its C calls
    # are not intercepted, because the holder of the GIL may be waiting for those threads.
    threaded_binary: str = ""


# By the name of the package.
LIBRARIES: dict[str, Library] = {}
_UNDECLARED = Library("")


def library_of(package: str) -> Library:
    """Return the declaration of the top-level `package`, or the defaults if it has none."""
    return LIBRARIES.get(package, _UNDECLARED)


def _version(package: str) -> str:
    return str(getattr(sys.modules[package], "__version__", "without a version")).split(" (")[0]


def has_tested_versions(package: str) -> bool:
    """Return whether `package` declares the versions that its shims were tested with."""
    return bool(library_of(package).versions)


def is_tested_version(package: str) -> bool:
    """Return whether the shims were tested with the imported version of the driver `package`."""
    oldest, newest = library_of(package).versions
    return oldest <= tuple(map(int, re.findall(r"\d+", _version(package))[:2])) <= newest


def check_version(loop: Any, package: str) -> None:
    """Reject the program on `loop` unless its version of the driver `package` is a tested one."""
    if not is_tested_version(package):
        tested = ("{}.{}".format(*each) for each in library_of(package).versions)
        series = " to ".join(dict.fromkeys(tested))
        loop.reject(
            f"uses {package} {_version(package)}",
            f"it may wait or keep state outside the scheduler; install {package} {series}",
        )
