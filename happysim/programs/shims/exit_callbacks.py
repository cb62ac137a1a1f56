"""Shims for `atexit` and `weakref.finalize`, whose callbacks would outlive their run."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import Any

from happysim.model.note import assumption
from happysim.programs.frames import is_aside
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.threads.strand import Gone
from happysim.sandbox.finalizers import FINALIZERS, CutOff
from happysim.sandbox.real_files import without_real_files


class _Callback:
    """Wraps the `function` of a run's `weakref.finalize`, to keep it off the network and files."""

    def __init__(self, sandbox: ProgramSandbox, function: Callable[..., Any]) -> None:
        self.run, self.function = weakref.ref(sandbox), function
        self._allows = sandbox.loop.config.allows

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        guard = nullcontext() if "network" in self._allows else FINALIZERS.discarding()
        with guard, suppress(CutOff, Gone):
            if "files" in self._allows:
                return self.function(*args, **kwargs)
            return without_real_files(self.function, *args, **kwargs)


def _register(
    sandbox: ProgramSandbox, real: Any, function: Any, /, *args: Any, **kwargs: Any
) -> Any:
    if is_aside():
        return real(function, *args, **kwargs)
    sandbox.loop.note(
        assumption(
            f"the atexit functions of program {sandbox.loop.config.name} were not run", "no atexit"
        )
    )
    return function


def _new_finalizer(
    sandbox: ProgramSandbox, real: Any, finalizer: Any, /, *args: Any, **kwargs: Any
) -> None:
    # The first one registers the exit function that serves all of them.
    real(finalizer, *args, **kwargs)
    if not is_aside():
        entry = finalizer._registry[finalizer]
        entry.func = _Callback(sandbox, entry.func)


def _finalize(sandbox: ProgramSandbox, real: Any, finalizer: Any, *args: Any) -> Any:
    """Call the function of `finalizer` directly if this run registered it, or else call `real`.

    If a frame of `weakref` were on the stack, the function's calls would bypass the shims.
    """
    entry = finalizer._registry.get(finalizer)
    if entry is None or type(entry.func) is not _Callback or entry.func.run() is not sandbox:
        return real(finalizer, *args)
    del finalizer._registry[finalizer]
    return entry.func.function(*entry.args, **(entry.kwargs or {}))


SHIMS: dict[str, Callable[..., Any]] = {
    "atexit:register": _register,
    "weakref:finalize.__init__": _new_finalizer,
    "weakref:finalize.__call__": _finalize,
}
