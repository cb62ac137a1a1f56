"""Selects the kernel: the native one if it is built, otherwise the reference.

Set `HAPPYSIM_KERNEL` to `reference` or `native` to override this. Both give the same results.
"""

from __future__ import annotations

import functools
import os
import warnings
from importlib import import_module
from typing import Any

from happysim.kernel import contract, reference

VARIABLE = "HAPPYSIM_KERNEL"


class KernelError(ImportError):
    """The kernel that the environment asks for is unknown, or is not built."""


def kernel() -> Any:
    """Return the kernel: a module with `name`, `start` and `explore`, like `kernel/reference.py`.

    Raises `KernelError` if the requested kernel is unavailable.
    """
    wanted = os.environ.get(VARIABLE, "")
    if wanted not in ("", "reference", "native"):
        raise KernelError(f"{VARIABLE}={wanted} is not a kernel; use reference or native")
    built, why_not = (None, "") if wanted == "reference" else native()
    if built is None and wanted == "native":
        raise KernelError(why_not)
    return built or reference


def kernel_for(plan: contract.Plan) -> Any:
    """Return `kernel()`, or the reference kernel if only that supports `plan`.

    The native kernel cannot combine symmetry reduction with a depth-limited DFS.
    """
    chosen = kernel()
    cut = plan.depth_first and plan.depth is not None
    return reference if plan.symmetric and cut else chosen


@functools.cache
def native() -> tuple[Any, str]:
    """Return (the native kernel, ""), or (None, the reason) if it is unavailable."""
    try:
        built = import_module("happysim.kernel._native")
    except ImportError as error:
        return None, f"the native kernel is not built: {error}"
    if built.CONTRACT == contract.VERSION:
        return built, ""
    stale = "the native kernel was built for another version of happysim"
    advice = "`happysim doctor` says how to rebuild it"
    warnings.warn(f"{stale}; {advice}. Until then searches use the reference kernel", stacklevel=4)
    return None, stale


def slower_kernel() -> str:
    """Return a hint about slow searches if the native kernel is missing, else an empty string."""
    if os.environ.get(VARIABLE) or native()[0] is not None:
        return ""
    return "searches run on the slower reference kernel; `happysim doctor` says why, and what to do"
