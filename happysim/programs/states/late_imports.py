"""Imports during a step: the module is loaded outside the run, and the run starts again.

An import happens once per process, so no run may contain one: it would differ from its replays.
"""

from __future__ import annotations

import importlib
import sys
from asyncio import events
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, Protocol

from happysim.programs.errors import StartAgain
from happysim.programs.shims import repeatable
from happysim.programs.shims.libraries import lead_libraries
from happysim.programs.shims.time_and_random import ProgramSurroundings
from happysim.sandbox.intercept import here, surrounded

_BOOTSTRAP: dict[str, Any] = vars(vars(importlib)["_bootstrap"])
# The first executes a module that was found, and the second is behind `importlib.import_module`.
_REAL = {name: _BOOTSTRAP[name] for name in ("_load_unlocked", "_gcd_import")}


class Importer(Protocol):
    """The isolation of the run that imports."""

    # The names of the modules that it has loaded.
    loaded: set[str]

    def lacks(self, module: ModuleType) -> bool:
        """Return whether the globals of `module` still have to be isolated."""

    def extend(self, load: Callable[[], Any], name: str) -> Any:
        """Call `load` with the run's changes swapped out, and isolate the module `name`."""


# The isolations whose runs are entered, innermost last.
_entered: list[Importer] = []
# Those that are importing what the functions of their programs name.
preparing: list[Importer] = []


def importer() -> Any:
    """Return the isolation on whose behalf a module may be imported now, or None."""
    return next(reversed(preparing or _entered), None)


def enter(importer: Importer) -> None:
    """Report imports to `importer`. The hooks do not stay, because they show in tracebacks."""
    _entered.append(importer)
    _BOOTSTRAP.update(_HOOKS)


def leave() -> None:
    """Undo the latest `enter`."""
    _entered.pop()
    if not _entered:
        _BOOTSTRAP.update(_REAL)


def _load(spec: ModuleSpec) -> Any:
    # A module that fails to load, or that the program removes, is loaded by each run for itself.
    if type(here.surroundings) is not ProgramSurroundings or spec.name in _entered[-1].loaded:
        return _REAL["_load_unlocked"](spec)
    _entered[-1].loaded.add(spec.name)

    def load() -> Any:
        module = _REAL["_load_unlocked"](spec)
        parent, _, child = spec.name.rpartition(".")
        if parent in sys.modules:
            setattr(sys.modules[parent], child, module)
        lead_libraries()
        repeatable.install()
        return module

    return _outside(load, "")


def _import_module(*args: Any, **how: Any) -> Any:
    module = _REAL["_gcd_import"](*args, **how)
    if type(here.surroundings) is ProgramSurroundings and _entered[-1].lacks(module):
        _outside(lambda: None, module.__name__)
    return module


def _outside(load: Callable[[], Any], name: str) -> Any:
    around: Any = here.surroundings
    running = events._get_running_loop()
    # It is not raised here, because a library could remember that its import failed.
    around.loop.refused = around.loop.refused or StartAgain()
    events._set_running_loop(None)
    _BOOTSTRAP.update(_REAL)
    try:
        return surrounded(None, _entered[-1].extend, load, name)
    finally:
        _BOOTSTRAP.update(_HOOKS)
        events._set_running_loop(running)


_HOOKS = {"_load_unlocked": _load, "_gcd_import": _import_module}
