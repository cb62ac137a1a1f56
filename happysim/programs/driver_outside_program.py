"""Rejects a database driver that a property or a scenario calls, outside any program.

Only programs are redirected to the world's private server. Anywhere else the driver would reach the
real server in its URL. This applies only if the world has a server for that driver.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from types import FrameType
from typing import Any
from weakref import WeakKeyDictionary

from happysim.programs.frames import callers, own_caller, package_of, place
from happysim.programs.server_engine import Engine, ServerError
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Ownership

# The drivers of all servers that this process has declared.
_DRIVERS: set[str] = set()
_NOT_SENT = "it would reach the server in its URL, so nothing was sent"


class ScenarioGuard:
    """Keeps database drivers from connecting during one call of a scenario function.

    `kinds` are the kinds of server whose drivers it watches. `may_declare(kind)` says whether the
    scenario might still add a server of that kind to its world.
    """

    def __init__(
        self, kinds: Sequence[type[Engine]], may_declare: Callable[[type[Engine]], bool]
    ) -> None:
        self.kinds = {driver: kind for kind in kinds for driver in kind.drivers}
        self._may_declare = may_declare
        self.error: ServerError | None = None

    def adopt(self, thread: threading.Thread) -> None:
        """Guard `thread` for as long as it lives, because a connection pool keeps retrying."""
        _OF_THREADS[thread] = self

    def forbids(self, package: str) -> bool:
        """Return whether the driver `package` must not connect."""
        kind = self.kinds.get(package)
        return kind is not None and (package in _DRIVERS or self._may_declare(kind))

    def reject(self, package: str) -> ServerError:
        """Record and return the error for a connection of the driver `package`."""
        kind, at = self.kinds[package], place(own_caller(Ownership()))
        error = ServerError(
            f"{package} connects to {kind.title} in a scenario{at and f' ({at})'}; {_NOT_SENT}. "
            f"Move that into a function, and pass it as {kind.function}(..., setup=function)"
        )
        self.error = self.error or error
        return error


# The guards of the scenarios that are running, and of the threads that a scenario has started.
RUNNING: list[ScenarioGuard] = []
_OF_THREADS = WeakKeyDictionary[threading.Thread, ScenarioGuard]()


def declare(kind: type[Engine]) -> None:
    """Record that a server of `kind`, such as Redis, was declared, so its drivers are guarded."""
    _DRIVERS.update(kind.drivers)


def scenario_guard() -> ScenarioGuard | None:
    """Return the driver guard of the scenario function that this thread works for.

    Return None if there is none, or if the caller is a program.
    """
    if not (RUNNING or _OF_THREADS) or hasattr(here.sandbox, "loop"):
        return None
    return _OF_THREADS.get(threading.current_thread()) or next(reversed(RUNNING), None)


def driver_in_scenario() -> str:
    """Return the name of the driver package on this stack if a scenario called it, else ""."""
    guard = scenario_guard()
    packages = map(package_of, callers()) if guard else ()
    return next((each for each in packages if guard and each in guard.kinds), "")


def check_driver(package: str) -> None:
    """Raise `ServerError` if the driver `package`, outside any program, must not connect now."""
    if (guard := scenario_guard()) is not None and guard.forbids(package):
        raise guard.reject(package)
    if package not in _DRIVERS:
        return
    for frame, name, kind in _servers_of_properties():
        if package in kind.drivers:
            raise ServerError(
                f"{package} connects to {kind.title} in a property ({place(frame)}); {_NOT_SENT}. "
                f'Read the state with world["{name}"].query(...) or world["{name}"].run(function)'
            )


def _servers_of_properties() -> Iterator[tuple[FrameType, str, type[Engine]]]:
    """Yield (frame, server name, kind) for each real server that a calling property can see.

    It looks for worlds in the arguments of each function on this stack that happysim has called.
    """
    for frame in callers():
        if frame.f_back and package_of(frame.f_back) == "happysim" != package_of(frame):
            code, held = frame.f_code, frame.f_locals
            given = [held.get(name) for name in code.co_varnames[: code.co_argcount + 1]]
            given += [part for each in given if type(each) is tuple for part in each]
            for name, machine in (pair for each in given for pair in _servers_of(each).items()):
                yield frame, name, machine.kind


def _servers_of(value: Any) -> dict[str, Any]:
    tables = type(value).__module__.startswith("happysim") and getattr(value, "tables", None)
    return dict(getattr(getattr(tables, "programs", None), "servers", {}))
