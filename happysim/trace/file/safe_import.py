"""Imports a module that a trace names, only if it lies below a given folder or on PYTHONPATH."""

from __future__ import annotations

import importlib
import importlib.util
import os
import sys
from collections.abc import Iterable
from pathlib import Path
from types import ModuleType

from happysim.sandbox import exits
from happysim.trace.file.format import TraceError
from happysim.trace.file.project_settings import RENAME_ADVICE
from happysim.trace.file.siblings import allow_siblings
from happysim.trace.file.source_check import SourceCheck, file_of

# The folders that `allow_folders` was given.
_ALLOWED: dict[str, None] = {}


def allow_folders(folders: Iterable[Path]) -> None:
    """Let `folders`, which the user's settings name, count like those of PYTHONPATH."""
    _ALLOWED.update(dict.fromkeys(map(str, folders)))


@exits.guarding(may_skip=True)
def import_below(root: Path, module_name: str, where: str, name: str = "") -> ModuleType:
    """Import `module_name`, if it is already imported or is a property file below `root`.

    The folders of PYTHONPATH count like `root`, because the user has named them. Raises
    `TraceError`, which starts with the location `where`, for other modules. `name` is the property
    that it should define.
    """
    path = None
    if module_name not in sys.modules:
        home = _home(root, module_name)
        _check_location(module_name, home, where, name)
        path = file_of(home, module_name)
        if str(root) not in sys.path:  # As under `python -m pytest`.
            sys.path.append(str(root))
    try:
        if path is not None:
            allow_siblings(path)
        return importlib.import_module(module_name)
    except (Exception, SystemExit) as error:
        raise TraceError(f"{where}: {module_name} cannot be imported: {error}") from error


def folder_to_import(root: Path, module: ModuleType, name: str) -> Path:
    """Return `root` if `import_below` finds `module` there in a new process, else its own folder.

    Raises `TraceError` if it would not be imported for its property `name` in either.
    """
    module_name, path = module.__name__, Path(getattr(module, "__file__", None) or "")
    depth = module_name.count(".") + (path.stem == "__init__")
    for folder in root, *path.parents[depth : depth + 1]:
        home = _home(folder, module_name)
        if (found := file_of(home, module_name)) and found.resolve() == path.resolve():
            _check_text(module_name, home, "in a replay", name)
            return folder
    raise TraceError(
        f"a replay could not import {module_name} by that name; move the property to a module "
        "of the project"
    )


def _home(root: Path, module_name: str) -> Path:
    """Return the allowed folder that has the module `module_name`, or else `root`."""
    folders = _import_root(root, module_name), *_python_path()
    return next((each for each in folders if file_of(each, module_name)), root)


def _python_path() -> list[Path]:
    """Return the folders of `allow_folders` and PYTHONPATH that are on the import path."""
    named = filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))
    return [Path(each) for each in (*_ALLOWED, *map(os.path.abspath, named)) if each in sys.path]


def _import_root(root: Path, module_name: str) -> Path:
    """Return the folder at or below `root` that a module is imported from.

    pytest names a test module after the nearest folder that is not a package.
    """
    last = module_name.rpartition(".")[2]
    if not (last.startswith("test") or last.endswith("_test")) or file_of(root, module_name):
        return root
    found = []
    for here, folders, files in os.walk(root):
        if "__init__.py" in files or "pyvenv.cfg" in files:
            folders.clear()
            continue
        folders[:] = [each for each in folders if not each.startswith((".", "__"))]
        found += [Path(here)] if file_of(Path(here), module_name) else []
    return found[0] if len(found) == 1 else root


def _check_location(module_name: str, root: Path, where: str, name: str) -> None:
    """Raise `TraceError` unless `module_name` resolves to a property file below `root`."""
    relative = Path(*module_name.split("."))
    candidates = [root / relative.with_suffix(".py"), root / relative / "__init__.py"]
    if file_of(root, module_name) is None:
        raise TraceError(
            f"{where}: there is no module {module_name:.80} in {root}; "
            "replay the trace from the root of its project, or add the module's folder to "
            f"PYTHONPATH, or write the module's new name into the trace, or {RENAME_ADVICE}"
        )
    is_inside = "." in module_name
    if is_inside:
        # Finding a module inside a package runs the package's code.
        _check_text(module_name, root, where, name)
    if str(root) not in sys.path:
        sys.path.insert(0, str(root))
    try:
        spec = importlib.util.find_spec(module_name)
    except (Exception, SystemExit) as error:
        raise TraceError(f"{where}: {module_name} cannot be imported: {error}") from error
    origin = spec.origin if spec is not None else None
    if origin is None or Path(origin).resolve() not in [path.resolve() for path in candidates]:
        raise TraceError(
            f"{where}: {module_name} is {origin or 'something else'} here, not a file in "
            f"{root}; rename one of the two"
        )
    if not is_inside:
        _check_text(module_name, root, where, name)


def _check_text(module_name: str, root: Path, where: str, name: str) -> None:
    """Raise `TraceError` unless the module's source looks as if it defines properties."""
    if not SourceCheck(root).may_define(module_name, name):
        raise TraceError(
            f"{where}: {module_name} was not imported, because it defines no property; name the "
            "module that defines it in the line `property:`"
        )
