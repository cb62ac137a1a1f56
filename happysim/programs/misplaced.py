"""Rejects a driver that a property or a scenario calls, if their world has a server for it.

Only programs are led to that server. Anywhere else the driver would reach the one in its URL.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import FrameType
from typing import Any
from weakref import WeakKeyDictionary

from happysim.programs.engine import Engine, ServerError
from happysim.programs.frames import callers, package_of, place
from happysim.sandbox.intercept import Surroundings, here

# By the surroundings in which a scenario function runs: the kinds of its servers.
_OF_SCENARIOS = WeakKeyDictionary[Surroundings, set[type[Engine]]]()
# The drivers of all servers that this process has declared.
_DRIVERS: set[str] = set()
_NOT_SENT = "it would reach the server in its URL, so nothing was sent"


def declare(kind: type[Engine]) -> None:
    """Record that the scenario which is running, if any, has a server of `kind`."""
    _DRIVERS.update(kind.drivers)
    if here.surroundings is not None:
        _OF_SCENARIOS.setdefault(here.surroundings, set()).add(kind)


def check_driver(package: str) -> None:
    """Raise `ServerError` if the driver `package`, outside any program, must not connect now."""
    if package not in _DRIVERS:
        return
    for kind in _OF_SCENARIOS.get(here.surroundings, ()) if here.surroundings else ():
        if package in kind.drivers:
            raise ServerError(
                f"{package} connects to {kind.title} in a scenario; {_NOT_SENT}. Move that into a "
                f"function, and pass it as {kind.function}(..., setup=function)"
            )
    for frame, name, kind in _servers_of_properties():
        if package in kind.drivers:
            raise ServerError(
                f"{package} connects to {kind.title} in a property ({place(frame)}); {_NOT_SENT}. "
                f'Read the state with world["{name}"].query(...) or world["{name}"].run(function)'
            )


def _servers_of_properties() -> Iterator[tuple[FrameType, str, type[Engine]]]:
    """Yield the servers of the worlds that happysim has passed to code on this stack."""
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
