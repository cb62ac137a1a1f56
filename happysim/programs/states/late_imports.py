"""Handles an import during a step: the module is loaded outside the run, and the run restarts.

An import happens once per process, so no run may contain one: it would differ from its replays.
A module that is loaded already, and that the program finds by a computed name, is isolated in the
same way. Each such lookup goes through `importlib.import_module`, `__import__` or `sys.modules`.
"""

from __future__ import annotations

import builtins
import dis
import importlib
import sys
from asyncio import events
from collections.abc import Callable
from functools import partial
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, Protocol

from happysim.programs.errors import StartAgain
from happysim.programs.frames import package_of
from happysim.programs.heap.isolated_modules import MADE_BY_RUNS, is_isolated
from happysim.programs.heap.reachable import Reachable
from happysim.programs.shims import repeatable
from happysim.programs.shims.table import install_shims
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.states.recording_scheduler import RecordingScheduler
from happysim.sandbox.cpython import dict_of
from happysim.sandbox.intercept import here, sandboxed

_BOOTSTRAP: dict[str, Any] = vars(vars(importlib)["_bootstrap"])
# They execute a module that was found, are behind `importlib.import_module`, and set up a module.
_REAL = {name: _BOOTSTRAP[name] for name in ("_load_unlocked", "_gcd_import", "_init_module_attrs")}
_BUILTINS, _MODULES = vars(builtins), sys.modules
_IMPORT_NAME = dis.opmap["IMPORT_NAME"]
_PARAMETERS = ("name", "globals", "locals", "fromlist", "level")


class Importer(Protocol):
    """The part of `Isolation` that the import hooks need."""

    # The names of the modules that it has loaded.
    loaded: set[str]
    reachable: Reachable
    has_recorded: bool

    @property
    def reads_sys_modules(self) -> bool:
        """True if the program's code may look a module up in `sys.modules`."""

    def lacks(self, module: ModuleType) -> bool:
        """Return whether each run needs its own copy of the globals of `module`, and has none."""

    def note_if_made(self, module: object) -> None:
        """Add `module` to `MADE_BY_RUNS` if the run has created it by calling `ModuleType`."""

    def extend(self, load: Callable[[], Any], module: ModuleType | None = None) -> Any:
        """Call `load`, which may import modules, outside the run, and return its result.

        Each run then gets its own copy of the globals of `module`.
        """


# The isolations whose runs are entered, innermost last.
_entered: list[Importer] = []
# The isolations that are importing, ahead of any run, the modules that their programs' functions
# name.
preparing: list[Importer] = []


def importer() -> Any:
    """Return the `Isolation` of the program that is running or being prepared, or None."""
    return next(reversed(preparing or _entered), None)


def enter(importer: Importer) -> None:
    """Install the import hooks, which report to `importer`, until `leave`.

    They are not permanent, because they show in tracebacks.
    """
    _entered.append(importer)
    _BOOTSTRAP.update(_HOOKS)
    if getattr(real := _BUILTINS["__import__"], "func", None) is not _import:
        _BUILTINS["__import__"] = partial(_import, real)
    if importer.reads_sys_modules and type(sys) is ModuleType:
        sys.__class__ = _Sys


def leave() -> None:
    """Undo the latest `enter`, and remove the import hooks if that was the outermost one."""
    _entered.pop()
    if not _entered:
        _BOOTSTRAP.update(_REAL)
        if getattr(hook := _BUILTINS["__import__"], "func", None) is _import:
            _BUILTINS["__import__"] = hook.args[0]
        if type(sys) is _Sys:
            sys.__class__ = ModuleType  # type: ignore[assignment]


def _load(spec: ModuleSpec) -> Any:
    # A module that fails to load, or that the program removes, is loaded by each run for itself.
    if type(here.sandbox) is not ProgramSandbox or spec.name in _entered[-1].loaded:
        return _REAL["_load_unlocked"](spec)
    _entered[-1].loaded.add(spec.name)

    def load() -> Any:
        module = _REAL["_load_unlocked"](spec)
        parent, _, child = spec.name.rpartition(".")
        if parent in sys.modules:
            setattr(sys.modules[parent], child, module)
        install_shims()
        repeatable.install()
        return module

    return _outside(load)


def _set_up(spec: ModuleSpec, module: Any, *, override: bool = False) -> Any:
    """Record that a run has created `module` from `spec`, unless it is being reloaded."""
    if type(here.sandbox) is ProgramSandbox and not override and isinstance(module, ModuleType):
        MADE_BY_RUNS.add(module)
    return _REAL["_init_module_attrs"](spec, module, override=override)


def _import_module(*args: Any, **how: Any) -> Any:
    return _isolated(_REAL["_gcd_import"](*args, **how))


def _import(real: Callable[..., Any], *args: Any, **how: Any) -> Any:
    """Call the `real` `__import__`, and isolate the module if it was found by a computed name.

    `pickle` and other code in C call `__import__` too.
    """
    module = real(*args, **how)
    caller = sys._getframe().f_back
    # Of the modules in an `import` statement, the heap walk has found the globals that are used.
    if caller is not None and caller.f_code.co_code[caller.f_lasti] != _IMPORT_NAME:
        given = dict(zip(_PARAMETERS, args, strict=False), **how)
        members = given.get("fromlist") or ()
        _isolated(module if members or given.get("level") else sys.modules.get(given["name"]))
        for each in members:
            _isolated(dict_of(module).get(each))
    return module


def _isolated(module: Any) -> Any:
    """Return `module`, after isolating its globals if a running program has looked it up."""
    if type(here.sandbox) is ProgramSandbox:
        _entered[-1].note_if_made(module)
        if _entered[-1].lacks(module):
            _outside(lambda: None, module)
    return module


class _Modules:
    """The view of `sys.modules` that a program gets, which isolates each module looked up."""

    __slots__ = ()

    def __getitem__(self, name: str) -> Any:
        return _isolated(_MODULES[name])

    def get(self, name: str, default: Any = None, /) -> Any:
        return self[name] if name in _MODULES else default

    def __setitem__(self, name: str, module: Any) -> None:
        if _entered:
            _entered[-1].note_if_made(module)
        _MODULES[name] = module

    def __getattr__(self, name: str) -> Any:
        return getattr(_MODULES, name)

    __class__ = dict  # type: ignore[assignment]
    __contains__, __iter__, __len__ = _MODULES.__contains__, _MODULES.__iter__, _MODULES.__len__
    __delitem__ = _MODULES.__delitem__
    __or__, __eq__, __repr__ = _MODULES.__or__, _MODULES.__eq__, _MODULES.__repr__


MODULES_VIEW = _Modules()


class _Sys(ModuleType):
    """The class of the module `sys` during a run, which intercepts `sys.modules`."""

    def __new__(cls, *args: Any) -> Any:
        """Return a plain module, because importlib creates each module by `type(sys)(name)`."""
        return ModuleType(*args)

    @property
    def modules(self) -> Any:
        found, is_run = vars(sys)["modules"], type(here.sandbox) is ProgramSandbox
        is_own = is_run and found is _MODULES and is_isolated(package_of(sys._getframe(1)))
        return MODULES_VIEW if is_own else found

    @modules.setter
    def modules(self, value: Any) -> None:
        vars(sys)["modules"] = _MODULES if value is MODULES_VIEW else value

    def __getattr__(self, name: str) -> Any:
        """Raise `AttributeError`.

        Without this method, the interpreter's fast path for modules may skip the property.
        """
        raise AttributeError(f"module 'sys' has no attribute {name!r}")


def _outside(load: Callable[[], Any], module: ModuleType | None = None) -> Any:
    sandbox: Any = here.sandbox
    loop = events._get_running_loop()
    # It is not raised here, because a library could cache the failure of its import.
    sandbox.loop.aborted_by = sandbox.loop.aborted_by or StartAgain()
    if isinstance(scheduler := sandbox.loop.scheduler, RecordingScheduler) and scheduler.answers:
        _entered[-1].has_recorded = True
    events._set_running_loop(None)
    _BOOTSTRAP.update(_REAL)
    kind, sys.__class__ = type(sys), ModuleType
    try:
        return sandboxed(None, _entered[-1].extend, load, module)
    finally:
        # The run goes on until it pauses, and may call the new code.
        for owner, name in _entered[-1].reachable.assigned:
            sandbox.patches.follow(owner, name)
        sys.__class__ = kind
        _BOOTSTRAP.update(_HOOKS)
        events._set_running_loop(loop)


_HOOKS = {"_load_unlocked": _load, "_gcd_import": _import_module, "_init_module_attrs": _set_up}
