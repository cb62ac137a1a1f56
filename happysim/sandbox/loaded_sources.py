"""The source of the user's modules as it was when a check first saw them loaded.

Workers that are not forked get this copy. So a file that is edited or deleted during a check does
not change the code that they run.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from happysim.sandbox.other_tools import are_files_faked
from happysim.sandbox.ownership import is_installed

_NOT_THE_USERS = {"happysim", "happysimulator", "__main__", "__mp_main__", *sys.stdlib_module_names}


class SourceFile(NamedTuple):
    """The `text` that a module was loaded from, and its `path`."""

    text: bytes
    path: str


class _Seen(NamedTuple):
    """A loaded module. A reload keeps its `identity`, but replaces its `spec`."""

    identity: int
    spec: object
    source: SourceFile | None


_SEEN: dict[str, _Seen] = {}


def loaded_sources() -> dict[str, SourceFile]:
    """Return the source of each loaded module of the user. A file is read only once per import."""
    sources = {}
    for name, module in list(sys.modules.items()):
        if type(module) is not ModuleType:
            continue
        spec, seen = vars(module).get("__spec__"), _SEEN.get(name)
        if seen is None or seen.identity != id(module) or seen.spec is not spec:
            seen = _SEEN[name] = _Seen(id(module), spec, _read(name, module))
        if seen.source is not None:
            sources[name] = seen.source
    return sources


def record_sources() -> None:
    """Read the files of the user's modules that were imported since the last call."""
    if not are_files_faked():
        loaded_sources()


def _read(name: str, module: ModuleType) -> SourceFile | None:
    if name.partition(".")[0] in _NOT_THE_USERS:
        return None
    path = str(vars(module).get("__file__"))
    if path.endswith(".py") and not is_installed(path):
        with suppress(OSError):  # It may be in an archive, or deleted.
            return SourceFile(Path(path).read_bytes(), path)
    return None
