"""Lets a property file import the modules in its own folder, as a script can."""

from __future__ import annotations

import importlib.util
import sys
from pathlib import Path

from happysim.trace.file.source_check import SourceCheck

# The folders that `allow_siblings` has added to `sys.path`.
_ADDED: set[Path] = set()


def allow_siblings(path: Path) -> None:
    """Append the folder of `path` to `sys.path`, if that file needs it for one of its imports.

    The folder comes last, so it hides no other module. Raises `ImportError` if the file would get
    the sibling of another property file instead of its own.
    """
    folder = path.resolve().parent
    for name in SourceCheck(folder).own_imports(path.stem):
        try:
            spec = importlib.util.find_spec(name)
        except ValueError:  # It is in `sys.modules`, but was not imported from a file.
            continue
        if spec is None:
            if str(folder) not in sys.path:
                sys.path.append(str(folder))
                _ADDED.add(folder)
            continue
        home = Path(next(iter(spec.submodule_search_locations or ()), spec.origin or ""))
        if home.parent != folder and home.parent in _ADDED:
            raise ImportError(
                f"the name {name} is taken by {home}; rename one of the two, or check the two "
                "folders in separate commands"
            )
