"""Keeps the file handlers of `logging` from destroying real files during a check.

A sandbox lets all calls of `logging` through, because correct code logs. So its handlers are
patched instead. One that checked code creates writes to a file without a name. Any other keeps its
real file, but only appends to it, and does not rotate it for checked code.
"""

from __future__ import annotations

import logging
import os
import sys
import tempfile
from collections.abc import Callable
from contextlib import nullcontext
from copy import copy
from functools import cache, partial, wraps
from typing import Any
from weakref import WeakSet

from happysim.sandbox.intercept import Sandbox, here, sandboxed
from happysim.sandbox.patching import CALLS, PATCHES, Replacement

# The handlers that checked code has created, and that have no real file.
_PRIVATE = WeakSet[logging.FileHandler]()
# Bound early, because a test may mock it.
_FILE_HANDLER = logging.FileHandler


def _create(sandbox: Sandbox, real: Any, handler: Any, /, *args: Any, **kwargs: Any) -> None:
    sandboxed(None, patch_log_handlers)  # Checked code may have imported `logging.handlers`.
    disk = sandbox.log_disk
    # A subclass that opens the file itself may need it to exist, as for `os.chmod`.
    has_own_open = type(handler)._open is not _FILE_HANDLER._open
    is_private = disk.takes_new_handler() if disk else not has_own_open
    if is_private:
        _PRIVATE.add(handler)
    with disk.taking_changes() if disk and is_private else nullcontext():
        real(handler, *args, **kwargs)


def _open(sandbox: Sandbox, real: Any, handler: Any) -> Any:
    if sandboxed(None, _is_device, handler.baseFilename):
        return real(handler)
    if handler not in _PRIVATE:
        appending = copy(handler)
        appending.mode = handler.mode.replace("w", "a")
        return real(appending)
    if (disk := sandbox.log_disk) is not None:
        disk.open_log(handler.baseFilename, handler.mode)
    how = {"encoding": handler.encoding, "errors": handler.errors}
    stream: Any = sandboxed(None, partial(tempfile.TemporaryFile, handler.mode, **how))
    # Its own name is its descriptor, which differs between runs.
    getattr(stream, "buffer", stream).raw.name = handler.baseFilename
    return stream


def _is_device(path: str) -> bool:
    """Return whether `path` is not for a regular file, as `/dev/stdout` or a named pipe."""
    is_special = os.path.exists(path) and not os.path.isfile(path)  # noqa: PTH110, PTH113
    return is_special or (path.startswith("/dev/") and not path.startswith("/dev/shm/"))


def _emit_without_rotation(sandbox: Sandbox, real: Any, handler: Any, record: Any) -> None:
    _FILE_HANDLER.emit(handler, record)


def _rotate(sandbox: Sandbox, real: Any, handler: Any) -> None:
    """Rotate the files of `handler` on a program's virtual disk, or else not at all."""
    if handler in _PRIVATE and (disk := sandbox.log_disk) is not None:
        with disk.taking_changes():
            real(handler)


def _guarded(instead: Callable[..., Any], real: Any) -> Callable[..., Any]:
    """Return a method that calls `instead(sandbox, real, ...)` for checked code, or else `real`."""

    @wraps(real)
    def method(*args: Any, **kwargs: Any) -> Any:
        sandbox = here.sandbox
        if sandbox is None or not sandbox.guards_files:
            return real(*args, **kwargs)
        return instead(sandbox, real, *args, **kwargs)

    return method


@cache
def _patch(owner: type, name: str, instead: Callable[..., Any]) -> None:
    patch = Replacement(CALLS, owner, name, partial(_guarded, instead))
    PATCHES.add(patch, patch)


def patch_log_handlers(level: int = CALLS) -> None:
    """Add the patches for the handler classes that are loaded. It is one of `PATCHES.finders`."""
    _patch(_FILE_HANDLER, "__init__", _create)
    _patch(_FILE_HANDLER, "_open", _open)
    if handlers := sys.modules.get("logging.handlers"):
        _patch(handlers.BaseRotatingHandler, "emit", _emit_without_rotation)
        _patch(handlers.RotatingFileHandler, "doRollover", _rotate)
        _patch(handlers.TimedRotatingFileHandler, "doRollover", _rotate)
