"""Reads `happysim.toml`, which says how a project's traces are named and what was renamed.

The file lies in the folder from which the project's modules are imported. A trace cannot name
another one. With `renames = "path"`, the table `[renames]` is in that file instead.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

from happysim.content.input_files import (
    SETTINGS_MAX,
    BadInput,
    PastLimit,
    decoded,
    parse_toml,
    read_bytes,
)
from happysim.trace.file.renames import Renames, SettingsError

FILE = "happysim.toml"
RENAME_ADVICE = f"add the new name to [renames] in {FILE}"
_BY_PACKAGE = "traces_by_package"


@dataclass(frozen=True)
class Project:
    """The settings of a project. `by_package` lists packages with one subfolder per protocol."""

    renames: Renames
    by_package: tuple[str, ...] = ()

    def folder_of(self, module: str) -> str:
        """Return the name of the folder for the traces of the properties in `module`."""
        for package in self.by_package:
            if module.startswith(f"{package}."):
                return module.removeprefix(f"{package}.").partition(".")[0]
        return module.rpartition(".")[2]


def project_at(root: Path) -> Project:
    """Return the settings in `root`, or the defaults. Raises `SettingsError` for bad ones."""
    path = root / FILE
    settings = _toml(path, _text(path))
    if unknown := [each for each in settings if each not in ("renames", _BY_PACKAGE)]:
        raise SettingsError(
            f"{path}: unknown setting {unknown[0]!r:.80}; the file may have "
            f"`{_BY_PACKAGE}`, and then old names below `[renames]`"
        )
    packages = settings.get(_BY_PACKAGE, [])
    if not isinstance(packages, list) or not all(isinstance(each, str) for each in packages):
        raise SettingsError(f'{path}: `{_BY_PACKAGE}` must be a list, such as ["properties"]')
    if isinstance(name := settings.get("renames"), str):
        if not (root / name).is_file():
            raise SettingsError(f"{path}: `renames` names {name!r:.80}, which is not a file")
        path = root / name
    return Project(_renames(path, _text(path)), tuple(packages))


def project_of(module: str) -> Project:
    """Return the settings of the project that `module` was imported from, or of this folder."""
    file = getattr(sys.modules.get(module), "__file__", None)
    if file is None:
        return project_at(Path.cwd())
    path = Path(file)
    depth = module.count(".") + (path.stem == "__init__")
    return project_at(path.parents[depth] if depth < len(path.parents) else Path.cwd())


def _text(path: Path) -> str:
    try:
        return decoded(read_bytes(path, SETTINGS_MAX))
    except (FileNotFoundError, NotADirectoryError):
        return ""
    except (OSError, BadInput) as error:
        raise SettingsError(f"{path}: cannot be read: {error}") from None


@lru_cache(maxsize=8)
def _toml(path: Path, text: str) -> dict[str, Any]:
    try:
        return parse_toml(text)
    except PastLimit as error:
        raise SettingsError(f"{path}: {error}") from None
    except ValueError as error:
        raise SettingsError(f"{path}: is not valid TOML: {error}") from None


@lru_cache(maxsize=8)
def _renames(path: Path, text: str) -> Renames:
    settings = _toml(path, text)
    entries = settings.get("renames", {})
    if not isinstance(entries, dict) or settings.keys() - {"renames", _BY_PACKAGE}:
        raise SettingsError(f'{path}: write `[renames]`, and below it `"old" = "new"`')
    if _BY_PACKAGE in entries:
        raise SettingsError(f"{path}: move `{_BY_PACKAGE}` above `[renames]`")
    return Renames(entries, f"{path}, [renames]")
