"""The source of the user's modules as it was when a check first saw them loaded.

Workers that are not forked get this copy. So a file that is edited or deleted during a check does
not change the code that they run.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from happysim.sandbox.other_tools import are_files_faked
from happysim.sandbox.ownership import is_installed

_NOT_THE_USERS = {"happysim", "happysimulator", "__main__", "__mp_main__", *sys.stdlib_module_names}
# By file: the syntax tree that was imported instead of its text, such as that of a mutant.
SUBSTITUTED_TREES: dict[str, Any] = {}


class SourceFile(NamedTuple):
    """The `text` that a module was loaded from, and its `path`."""

    text: bytes
    path: str


class _Seen(NamedTuple):
    """A loaded module. A reload keeps its `identity`, but replaces its `spec`."""

    identity: int
    spec: object
    source: SourceFile | None


class _Imports:
    """Notices new modules in constant time. An import or a reload puts its module last."""

    def __init__(self) -> None:
        self._count = 0
        self._last_spec: object = None

    def have_happened(self) -> bool:
        """Return whether a module may have been loaded since the previous call."""
        try:
            last = next(reversed(sys.modules.values()))
        except RuntimeError:  # Another thread is importing.
            return True
        spec = vars(last).get("__spec__") if type(last) is ModuleType else last
        is_same = spec is self._last_spec and len(sys.modules) == self._count
        self._count = len(sys.modules)
        self._last_spec = spec
        return not is_same


_SEEN: dict[str, _Seen] = {}
_IMPORTS = _Imports()


def loaded_sources() -> dict[str, SourceFile]:
    """Return the source of each loaded module of the user. A file is read only once per import."""
    sources = {}
    for name, module in _foreign_modules().items():
        _record(name, module)
        if source := _SEEN[name].source:
            sources[name] = source
    return sources


def loaded_source(home: dict[str, Any]) -> SourceFile | None:
    """Return the source of the user's loaded module whose name is in the globals `home`."""
    name = str(home.get("__name__"))
    module = sys.modules.get(name)
    if type(module) is not ModuleType or name.partition(".")[0] in _NOT_THE_USERS:
        return None
    # Only the spec is compared, because `id` has other results while a handler is repeated.
    if name not in _SEEN or _SEEN[name].spec is not vars(module).get("__spec__"):
        _record(name, module)
    return _SEEN[name].source


def record_sources() -> None:
    """Read the files of the user's modules that were imported since the last call.

    Each search calls this. A look at thousands of modules would cost more than a small search.
    """
    if are_files_faked() or not _IMPORTS.have_happened():
        return
    modules = _foreign_modules()
    # A module that was imported again under a known name is at the end.
    for name, module in reversed(modules.items()):
        if not _record(name, module):
            break
    for name in modules.keys() - _SEEN.keys():
        _record(name, modules[name])


def _foreign_modules() -> dict[str, ModuleType]:
    """Return the loaded modules of the user and of libraries, in the order of their imports."""
    return {
        name: module
        for name, module in sys.modules.copy().items()
        if name.partition(".")[0] not in _NOT_THE_USERS and type(module) is ModuleType
    }


def _record(name: str, module: ModuleType) -> bool:
    """Read the source of `module`, and return True, unless it has been seen since its import."""
    spec, seen = vars(module).get("__spec__"), _SEEN.get(name)
    if seen is not None and seen.identity == id(module) and seen.spec is spec:
        return False
    _SEEN[name] = _Seen(id(module), spec, _read(module))
    return True


def _read(module: ModuleType) -> SourceFile | None:
    path = str(vars(module).get("__file__"))
    if path.endswith(".py") and not is_installed(path):
        with suppress(OSError):  # It may be in an archive, or deleted.
            return SourceFile(Path(path).read_bytes(), path)
    return None
