"""The table of shims for the standard library, and `install_shims`, which adds `LIBRARIES`."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import Any

from happysim.programs.frames import is_aside
from happysim.programs.heap import patches
from happysim.programs.library import LIBRARIES, Shim, library_of
from happysim.programs.loop import OWN_LOOP
from happysim.programs.shims import (
    captures,
    compression,
    exit_callbacks,
    log_records,
    multiprocess,
    pickled_sets,
    process_settings,
    processes,
    sockets,
    threads,
    unemulated,
    virtual_descriptors,
)
from happysim.programs.shims.install import install_shim_at
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import apply_patches
from happysim.sandbox.other_tools import real_modules
from happysim.sandbox.patching import SHIMS


def reject_own_loop(sandbox: ProgramSandbox, *args: Any, **kwargs: Any) -> None:
    """Reject a program that replaces its event loop. This is a shim."""
    sandbox.loop.reject(*OWN_LOOP)


def _randbelow(sandbox: ProgramSandbox, real: Any, source: Any, outcomes: int) -> Any:
    """Emulate `SystemRandom._randbelow`. The scheduler picks among fewer than 10 `outcomes`.

    Ten or more outcomes are taken to be a digit or letter of a token, whose value does not matter,
    and are left to `real`.
    """
    is_few = outcomes < 10 and not is_aside()
    return sandbox.below(outcomes) if is_few else real(source, outcomes)


def _signal(sandbox: ProgramSandbox, real: Any, number: int, handler: Any) -> Any:
    # Skip the shim's frame. `asyncio.run` installs a handler only for Ctrl-C.
    if sys._getframe(2).f_globals.get("__name__") != "asyncio.runners":
        sandbox.loop.add_signal_handler()
    return sys.modules["signal"].SIG_DFL


# By the package whose import makes them needed: `module:function`, and its shim.
_SHIMS: dict[str, Mapping[str, Shim]] = {
    "asyncio": {
        **sockets.SHIMS,
        **captures.SHIMS,
        **log_records.SHIMS,
        **exit_callbacks.SHIMS,
        "os:_Environ.__setitem__": patches.change_variable,
        "os:_Environ.__delitem__": patches.change_variable,
        "random:SystemRandom._randbelow": _randbelow,
        "signal:signal": _signal,
        **processes.SHIMS,
        **process_settings.SHIMS,
        **unemulated.SHIMS,
        **virtual_descriptors.SHIMS,
        **threads.SHIMS,
        "asyncio:set_event_loop_policy": reject_own_loop,
    },
    "unittest.mock": {
        "unittest.mock:_patch.get_original": patches.mock_patch,
        "unittest.mock:_patch.start": patches.mock_start,
    },
    **multiprocess.SHIMS,
    "multiprocessing.util": processes.OF_MULTIPROCESSING,
    "pickle": pickled_sets.SHIMS,
    "zlib": compression.SHIMS,
}


@cache
def _pending() -> dict[str, Mapping[str, Shim]]:
    """Return the shims that are not installed yet, by package. The caller removes entries."""
    return _SHIMS | {name: each.shims for name, each in LIBRARIES.items() if each.shims}


def install_shims() -> None:
    """Apply the shims of all modules and libraries that have been imported by now."""
    apply_patches(SHIMS)
    if packages := [each for each in _pending() if each in sys.modules]:
        with real_modules():
            _add_shims(packages)


def _add_shims(packages: list[str]) -> None:
    for package in packages:
        if package == "asyncio":
            threads.install()
        for module in library_of(package).optional_modules:
            with suppress(ImportError):
                importlib.import_module(module)
        for path, instead in _pending().pop(package).items():
            module, _, inside = path.partition(":")
            install_shim_at(importlib.import_module(module), inside, instead)
        if package == "asyncio":
            sockets.install()
        elif package in multiprocess.SET_UPS:
            multiprocess.SET_UPS[package]()
