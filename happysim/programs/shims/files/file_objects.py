"""Shims for `open` and `tempfile`.

File objects come from `_pyio`, the standard library's `io` in Python, because those call `os`, and
their buffers can be hashed.
"""

from __future__ import annotations

import importlib
import io
import os
import warnings
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from happysim.content.overriding import overriding
from happysim.programs.frames import is_aside
from happysim.programs.shims.files.overlay import HAS_OVERLAY, NotEmulated
from happysim.programs.shims.files.virtual_disk import DESCRIPTORS, IsReal, VirtualDisk, disk_of
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.programs.threads.thread import Wait
from happysim.sandbox.intercept import here, sandboxed

_pyio: Any = importlib.import_module("_pyio")


class _BufferLock:
    """The lock of a file object's buffer. Threads do not switch when they take it."""

    is_held = False

    def _is_free(self) -> bool:
        return not self.is_held

    def __enter__(self) -> None:
        if self.is_held and isinstance(here.sandbox, ProgramSandbox):
            here.sandbox.loop.threads.wait(self._is_free, None, Wait.LOCK)
        self.is_held = True

    def __exit__(self, *error: object) -> None:
        self.is_held = False


def _finalize(file: Any) -> None:
    """Close the unreferenced `file`, but only while its own run is executing.

    At other times the garbage collector runs at arbitrary moments, and must not change the run.
    """
    disk = getattr(here.sandbox, "disk", None)
    if disk is not None and file in disk.files:
        is_leaked = False
        # The real finalizer ignores these errors too.
        with overriding(disk, "is_finalizing", True), suppress(OSError, ValueError):
            is_leaked = not file.closed and _raw_of(file).closefd
            file.close()
        if is_leaked and disk.loop.config.is_test:
            warnings.warn(f"unclosed file {file!r}", ResourceWarning, stacklevel=2)


def _raw_of(file: Any) -> Any:
    """Return the unbuffered file below `file`."""
    buffer = getattr(file, "buffer", file)
    return getattr(buffer, "raw", buffer)


def _like_real(name: str) -> type:
    """Return a subclass of `_pyio.<name>` whose instances pass `isinstance` for `io.<name>`."""
    real, base = getattr(io, name), getattr(_pyio, name)
    space = {"__class__": property(lambda self: real), "__del__": _finalize, "__slots__": ()}
    return type(base)(name, (base,), {**space, "__module__": __name__})  # type: ignore[no-any-return]


_NAMES = ("FileIO", "BufferedReader", "BufferedWriter", "BufferedRandom", "TextIOWrapper")
LIKE_REAL: dict[type, Any] = {getattr(io, name): _like_real(name) for name in _NAMES}
_CLASSES = {each.__base__: each for each in LIKE_REAL.values()}


def _is_virtual(disk: VirtualDisk, file: Any) -> bool:
    if isinstance(file, int):
        return file >= DESCRIPTORS.start
    try:
        disk.resolve(file)
    except IsReal:
        return HAS_OVERLAY and os.fsdecode(file) == os.devnull and not is_aside()
    except (OSError, TypeError, ValueError, NotEmulated):
        pass  # `_pyio.open` raises it again.
    return True


def open_file(sandbox: ProgramSandbox, real: Any, file: Any, *args: Any, **kwargs: Any) -> Any:
    """Emulate `open` on the run's virtual disk. Call `real` if `file` is outside that disk."""
    disk = sandboxed(None, disk_of, sandbox)
    if not sandboxed(None, _is_virtual, disk, file):
        return real(file, *args, **kwargs)
    made = layer = _pyio.open(file, *args, **kwargs)
    while type(layer) in _CLASSES:
        layer.__class__ = _CLASSES[type(layer)]
        disk.files.add(layer)
        state = vars(layer)
        state.update({name: _BufferLock() for name in state if name.endswith("_lock")})
        layer = state.get("_buffer", state.get("_raw"))
    return made


def temporary_names(sandbox: ProgramSandbox, real: Any) -> Iterator[str]:
    """Return an iterator of names for `tempfile` that are the same in every replay."""
    return real() if is_aside() else _Names()


class _Names(Iterator[str]):
    def __next__(self) -> str:
        sandbox: Any = here.sandbox
        name: str = sandbox.entropy(4).hex()
        sandbox.temporary_names.append(name)
        return name


def temporary_folder(sandbox: ProgramSandbox, real: Any, *args: Any) -> Any:
    """Call `tempfile._gettempdir` outside the run, because Python caches the result."""
    return sandboxed(None, real, *args)


def forgetting(forget: Callable[[Any], object]) -> Callable[..., None]:
    """Return a shim for the `__init__` of a temporary file or folder that cancels its cleanup.

    `forget` is called with the object when its run ends. Otherwise its finalizer would try to
    delete a virtual file from the real disk.
    """

    def init(sandbox: ProgramSandbox, real: Any, made: Any, *args: Any, **kwargs: Any) -> None:
        real(made, *args, **kwargs)
        if not is_aside():
            sandbox.at_end_if_alive(made, forget)

    return init
