"""The umask and the time zone of a run, which the real process has only while that run executes.

They are set for real, because `datetime`, SQLite and the kernel read them behind any shim.
"""

from __future__ import annotations

import importlib
import os
import time
from collections.abc import Callable
from typing import Any, Protocol

from happysim.programs.frames import callers, is_aside, package_of
from happysim.programs.heap.patches import Environment
from happysim.programs.net.network import Network
from happysim.sandbox.intercept import sandboxed

# The functions of the system, without our shims or a test's mocks. Windows lacks `tzset`.
_SYSTEM: Any = importlib.import_module(os.name)
_TIME: dict[str, Any] = dict(vars(time))
_UTC = "UTC0"
# The zones that the executing runs have put in place, innermost last. None is the machine's.
_zones: list[str | None] = []


class ProcessSettings:
    """Swaps the umask and the time zone of a run with those of the process.

    The run's `network` stores them as a part of its state. It begins in UTC, unless it
    `has_local_zone`.
    """

    def __init__(self, network: Network, has_local_zone: bool) -> None:
        self._network = network
        is_utc = time.tzname == ("UTC", "UTC")
        is_kept = has_local_zone or (is_utc and not any(_zones)) or "tzset" not in _TIME
        self._first_zone = None if is_kept else _UTC
        self._outer_umask: int | None = None

    def enter(self) -> None:
        """Give the process the settings of the run."""
        _zones.append(_zones[-1] if _zones else None)
        self.set_zone(self._network.setting("zone"))
        if (mask := self._network.setting("umask")) is not None:
            self.set_umask(mask)

    def leave(self) -> None:
        """Undo `enter`, and the run's later changes."""
        zone = _zones.pop()
        outer_zone = _zones[-1] if _zones else None
        if zone != outer_zone:
            sandboxed(None, _apply_zone, outer_zone)
        if self._outer_umask is not None:
            _SYSTEM.umask(self._outer_umask)
            self._outer_umask = None

    def set_zone(self, zone: str | None) -> None:
        """Switch to `zone`, a value of `TZ`, or for None to the zone with which the run began."""
        wanted = self._first_zone if zone is None else zone
        if wanted != _zones[-1]:
            sandboxed(None, _apply_zone, wanted)
            _zones[-1] = wanted

    def set_umask(self, mask: int) -> int:
        """Set the umask, and return the previous one."""
        previous: int = _SYSTEM.umask(mask)
        if self._outer_umask is None:
            self._outer_umask = previous
        return previous


def _apply_zone(zone: str | None) -> None:
    if zone is None:
        variables = vars(os.environ)["_data"]
        real = (variables.first if type(variables) is Environment else variables).get(b"TZ")
        _SYSTEM.unsetenv("TZ") if real is None else _SYSTEM.putenv("TZ", real)
    else:
        _SYSTEM.putenv("TZ", zone)
    _TIME["tzset"]()


class _Run(Protocol):
    loop: Any
    settings: ProcessSettings
    has_local_zone: bool


def _tzset(sandbox: _Run, real: Any) -> None:
    if is_aside():
        real()
        return
    # `strptime` calls it to fill a cache. Neither may bring back the zone of the machine.
    is_unchanged = type(vars(os.environ)["_data"]) is not Environment
    if is_unchanged or "_strptime" in map(package_of, callers()):
        return
    zone = os.environ.get("TZ")
    sandbox.loop.network.keep("zone", zone)
    sandbox.has_local_zone = True
    sandbox.settings.set_zone(zone)


def _umask(sandbox: _Run, real: Any, mask: int, /) -> Any:
    if is_aside():
        return real(mask)
    previous = sandbox.settings.set_umask(mask)
    sandbox.loop.network.keep("umask", mask)
    return previous


SHIMS: dict[str, Callable[..., Any]] = {"time:tzset": _tzset, "os:umask": _umask}
