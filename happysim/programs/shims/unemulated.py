"""Rejects the calls that `fidelity/calls.py` lists as not emulated, before they take effect."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from happysim.programs.fidelity.behavior import Behavior
from happysim.programs.fidelity.calls import UNEMULATED
from happysim.programs.frames import callers, is_aside
from happysim.programs.shims.time_and_random import ProgramSandbox


def _reject(
    call: str, row: Behavior, sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any
) -> Any:
    is_allowed = any(kind in sandbox.loop.config.allows for kind in row.allows)
    if not (is_allowed or is_aside() or _is_in_child()):
        sandbox.loop.reject(f"calls {call}(), which is not emulated", row.text)
    return real(*args, **kwargs)


def _is_in_child() -> bool:
    """Return whether the caller is the `preexec_fn` of a subprocess, which runs after the fork."""
    return any(frame.f_code.co_qualname == "Popen._execute_child" for frame in callers())


SHIMS: dict[str, Callable[..., Any]] = {
    f"{module}:{name}": partial(_reject, f"{module}.{name}", row)
    for module, rows in UNEMULATED.items()
    for row in rows
    for name in row.names
}
