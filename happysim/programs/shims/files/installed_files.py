"""Caches `os.stat` and `os.listdir` of installed packages across the runs of one program.

A library such as botocore looks at thousands of its own files at each start. They do not change
during a check, and no thread pauses at them.
"""

from __future__ import annotations

import errno
from collections.abc import Callable
from typing import Any

from happysim.programs.frames import is_aside
from happysim.programs.shims.files.overlay import HAS_OVERLAY, NotEmulated
from happysim.programs.shims.files.virtual_disk import IsReal, VirtualDisk, is_in_packages
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import sandboxed

CACHED_CALLS = ("stat", "listdir") if HAS_OVERLAY else ()


def cached_call(
    shim: Callable[..., Any], sandbox: ProgramSandbox, real: Any, /, *args: Any, **kwargs: Any
) -> Any:
    """Call `shim`, which stands for the function `real`, unless its result is known."""
    path = args[0] if len(args) == 1 and not kwargs else None
    disk = sandbox.disk
    is_installed = type(path) is str and is_in_packages(path)
    if not is_installed or disk is None or not disk.shows_real(args[0]) or is_aside():
        return shim(sandbox, real, *args, **kwargs)
    config = sandbox.loop.config
    key = config.name, real, path
    results = config.installed_files
    if key not in results:
        if not sandboxed(None, _is_resolved, disk, path):
            return shim(sandbox, real, path)
        try:
            results[key] = shim(sandbox, real, path)
        except FileNotFoundError as error:
            results[key] = error.strerror
    found = results[key]
    if type(found) is str:
        raise FileNotFoundError(errno.ENOENT, found, path)
    return found.copy() if type(found) is list else found


def _is_resolved(disk: VirtualDisk, path: str) -> bool:
    """Return whether `path` is absolute and has no link, which might lead to a program's data."""
    try:
        return disk.resolve(path) == path
    except (OSError, IsReal, NotEmulated):
        return False
