"""Installs the shims that redirect file operations and SQLite to a program's virtual disk."""

from __future__ import annotations

import builtins
import copy
import importlib
import importlib.util
import inspect
import io
import os
import sqlite3
import stat
import tempfile
from collections.abc import Callable
from contextlib import suppress
from functools import cache, partial
from typing import Any

from happysim.programs.fidelity.system import CALL, CALLS
from happysim.programs.frames import is_aside
from happysim.programs.heap.fingerprint import register_rules
from happysim.programs.shims.files import file_objects
from happysim.programs.shims.files.descriptor_calls import FCNTL_CALLS, OS_CALLS
from happysim.programs.shims.files.installed_files import CACHED_CALLS, cached_call
from happysim.programs.shims.files.overlay import NotEmulated, read_file, status_of
from happysim.programs.shims.files.path_calls import PATH_CALLS
from happysim.programs.shims.files.virtual_disk import DESCRIPTORS, IsReal, VirtualDisk, disk_of
from happysim.programs.shims.install import install_shim
from happysim.programs.shims.sqlite import connection as sqlite
from happysim.programs.shims.sqlite.cursor import Cursor
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.early_bindings import intercept_defaults, intercepted
from happysim.sandbox.intercept import LISTENERS, Sandbox, sandboxed
from happysim.sandbox.other_tools import real_modules
from happysim.sandbox.patching import PATCHES

_Shim = tuple[Any, str, Callable[..., Any]]
# Modules of the standard library that keep `open` under another name.
_OPEN_ALIASES = {"bz2": "_builtin_open", "tarfile": "bltn_open"}


@cache
def install_file_shims() -> None:
    """Add the shims for files and SQLite to the patches. Call `install_shims` first."""
    with real_modules():
        for owner, name, instead in _shims():
            install_shim(owner, name, instead)
        for module, name in _OPEN_ALIASES.items():
            with suppress(ImportError):
                PATCHES.replace(importlib.import_module(module), name, intercepted)
        for method in filter(inspect.isfunction, vars(_closer()).values()):
            intercept_defaults(method)
        # Since Python 3.13 `pathlib` holds these itself.
        if globber := getattr(importlib.import_module("glob"), "_StringGlobber", None):
            for name in vars(globber).keys() & {"scandir", "lstat"}:
                if inspect.isbuiltin(getattr(globber, name)):
                    PATCHES.replace(globber, name, intercepted)


def _closer() -> Any:
    return vars(tempfile)["_TemporaryFileCloser"]


def _shims() -> list[_Shim]:
    register_rules(
        {
            # `VirtualDisk.descriptors` has their state.
            "happysim.programs.shims.files.virtual_disk.VirtualDisk": lambda disk: None,
            "happysim.programs.shims.files.inodes.OpenFile": lambda file: (
                file.node or file.path,
                file.flags,
                file.pipe,
            ),
            "happysim.programs.shims.files.inodes.Node": lambda node: node.number,
            # `Connection.parts` has its state.
            "happysim.programs.shims.sqlite.session.Session": lambda session: None,
            "happysim.programs.shims.sqlite.connection.Connection": sqlite.Connection.parts,
            "happysim.programs.shims.sqlite.cursor.Cursor": Cursor.parts,
        }
    )
    LISTENERS.update({"open": _check_open, "mmap.__new__": _check_mmap})
    calls = [(os, name, *each) for name, each in PATH_CALLS.items()]
    calls += [(os, name, each, ()) for name, each in OS_CALLS.items()]
    if importlib.util.find_spec("fcntl"):
        fcntl = importlib.import_module("fcntl")
        calls += [(fcntl, name, each, ()) for name, each in FCNTL_CALLS.items()]
    calls = [
        (owner, name, _with_fidelity_note(name, each), paths) for owner, name, each, paths in calls
    ]
    forget_file = file_objects.forgetting(
        lambda closer: vars(closer).update(close_called=True, cleanup_called=True)
    )
    forget_folder = file_objects.forgetting(lambda folder: folder._finalizer.detach())
    shims: list[_Shim] = [
        *((owner, name, _shim_of(name, emulate, paths)) for owner, name, emulate, paths in calls),
        (builtins, "open", file_objects.open_file),
        (io, "open", file_objects.open_file),
        (tempfile, "_get_candidate_names", file_objects.temporary_names),
        (tempfile, "_gettempdir", file_objects.temporary_folder),
        (tempfile.TemporaryDirectory, "__init__", forget_folder),
        (_closer(), "__init__", forget_file),
        (sqlite3, "connect", sqlite.connect),
        (sqlite3.dbapi2, "connect", sqlite.connect),
    ]
    for module in ("dbm.gnu", "dbm.ndbm"):
        with suppress(ImportError):
            shims.append((importlib.import_module(module), "open", _open_dbm))
    return [each for each in shims if hasattr(*each[:2])]


def _shim_of(name: str, emulate: Callable[..., Any], paths: tuple[str, ...]) -> Callable[..., Any]:
    shim = partial(_call, emulate, paths)
    return partial(cached_call, shim) if name in CACHED_CALLS else shim


def _with_fidelity_note(name: str, emulate: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `emulate`, the shim of the file call `name`, to note an approximation in the verdict.

    A call that `programs/fidelity` lists as exact is not wrapped.
    """

    def noting(disk: VirtualDisk, *args: Any, **kwargs: Any) -> Any:
        found = emulate(disk, *args, **kwargs)
        disk.loop.note(CALL.note(name))
        return found

    return emulate if name in CALLS.names else noting


def _call(
    emulate: Callable[..., Any],
    paths: tuple[str, ...],
    sandbox: ProgramSandbox,
    real: Any,
    /,
    *args: Any,
    **kwargs: Any,
) -> Any:
    """Call `emulate` on the run's virtual disk, or `real` if the call is about a real file.

    `paths` are the names of the parameters whose values an `OSError` includes.
    """
    try:
        return sandboxed(None, _on_disk, sandbox, emulate, args, kwargs)
    except IsReal:
        error: Exception | None = None
    except (OSError, NotEmulated) as raised:
        # A copy, because its traceback would make a cycle that delays the callers' finalizers.
        error = copy.copy(raised)
    if isinstance(error, NotEmulated):
        sandbox.loop.reject(*error.args)
    if isinstance(error, OSError):
        given = [*args, *(kwargs[each] for each in paths[len(args) :] if each in kwargs)][
            : len(paths)
        ]
        names = [each if each is None or type(each) is int else os.fspath(each) for each in given]
        raise OSError(error.errno, error.strerror, *names[:1], *(names[1:] and (None, names[1])))
    if cwd := sandbox.disk and sandbox.disk.cwd:
        args = (*(_inside(cwd, each) for each in args[: len(paths)]), *args[len(paths) :])
    found = real(*args, **kwargs)
    if sandbox.disk is not None and real.__name__ in ("open", "dup"):
        sandbox.disk.real_descriptors.add(found)
    return found


def _on_disk(sandbox: ProgramSandbox, emulate: Callable[..., Any], args: Any, kwargs: Any) -> Any:
    disk = disk_of(sandbox)
    try:
        return emulate(disk, *args, **kwargs)
    finally:
        disk.after_change()


def _open_dbm(sandbox: ProgramSandbox, real: Any, *args: Any, **kwargs: Any) -> Any:
    if "files" not in sandbox.loop.config.allows and not is_aside():
        sandbox.loop.reject("opens a real file with a dbm library in C", "use dbm.dumb or sqlite3")
    return real(*args, **kwargs)


def _inside(folder: str, path: Any) -> Any:
    is_path = isinstance(path, str | bytes | os.PathLike)
    return os.path.join(folder, os.fsdecode(path)) if is_path else path  # noqa: PTH118


def _check_open(sandbox: Sandbox, args: tuple[Any, ...]) -> None:
    """Reject an `open` that bypasses the shims, if the real file differs from the virtual one."""
    if not isinstance(sandbox, ProgramSandbox) or sandbox.disk is None or is_aside():
        return
    if sandboxed(None, _differs, sandbox.disk, args[0]):
        sandbox.loop.reject(
            "opens a virtual file with io.FileIO() or in an extension module", "use open()"
        )


def _differs(disk: VirtualDisk, file: Any) -> bool:
    if isinstance(file, int):
        return file >= DESCRIPTORS.start
    try:
        path = disk.resolve(file)
    except (IsReal, OSError):
        return False
    except NotEmulated:
        return True
    if not disk.overlay.owns(path):
        return False
    return _content(path) != _content(disk.overlay.locate(path))


def _content(real: str) -> bytes | None:
    status = status_of(real)
    return read_file(real) if status is not None and stat.S_ISREG(status.st_mode) else None


def _check_mmap(sandbox: Sandbox, args: tuple[Any, ...]) -> None:
    if isinstance(sandbox, ProgramSandbox) and args[0] >= DESCRIPTORS.start:
        sandbox.loop.reject("maps a file into memory", "read and write the file instead")
