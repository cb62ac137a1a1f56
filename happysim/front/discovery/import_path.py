"""Puts the folders of pytest's setting `pythonpath` on the import path, without importing pytest.

As in pytest, the settings are those of the first file that has any for pytest, in the nearest
folder at or above the files to check. If there is no such file, those of the current folder
apply.
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Mapping, Sequence
from importlib import import_module
from pathlib import Path
from typing import Any

from happysim.content.input_files import SETTINGS_MAX, PastLimit, parse_toml, read_bytes
from happysim.errors import HappysimError
from happysim.front.reporting.errors_as_text import short_path

_SETTING = "pythonpath"
# These count even if they are empty.
_OWN_FILES = "pytest.toml", ".pytest.toml", "pytest.ini", ".pytest.ini"
# In the order of their precedence.
SETTINGS_FILES = (*_OWN_FILES, "pyproject.toml", "tox.ini", "setup.cfg")


class SettingsError(HappysimError):
    """A file with pytest's settings is damaged."""


class SettingsPastLimit(HappysimError):
    """A file with pytest's settings is too large, or nested too deeply."""


def add_pythonpath(targets: Sequence[str]) -> None:
    """Let this process import from the `pythonpath` of the `targets`, or of the current folder.

    A trace among them is ignored, because the settings that come with it are untrusted too.
    Raises `SettingsError` or `SettingsPastLimit`.
    """
    paths = [Path(each.partition("::")[0]).resolve() for each in targets]
    named = [each for each in paths if each.suffix != ".trace" and os.path.exists(each)]  # noqa: PTH110 - it never raises
    on_one_drive = len({each.anchor for each in named}) == 1
    if on_one_drive:
        folders = pythonpath_at(Path(os.path.commonpath(named)), Path.cwd())
    else:
        folders = pythonpath_at(Path.cwd())
    if folders:
        # Duplicates would slow down the imports of a process that runs many commands.
        sys.path[:] = dict.fromkeys([*map(str, folders), *sys.path])
        import_module("happysim.trace.file.safe_import").allow_folders(folders)


def pythonpath_at(*starts: Path) -> list[Path]:
    """Return the folders that pytest would add for the first of `starts` that has its settings.

    Each start is a file or a folder. Raises `SettingsError` or `SettingsPastLimit`.
    """
    folders = dict.fromkeys(folder for start in starts for folder in (start, *start.parents))
    paths = (folder / name for folder in folders for name in SETTINGS_FILES)
    texts = {path: text for path in paths if (text := _text_of(path)) is not None}
    if not any(_SETTING in text for text in texts.values()):
        return []  # The parsers are slow to import.
    for path, text in texts.items():
        try:
            parse = _toml_settings if path.suffix == ".toml" else _ini_settings
            settings = parse(path, text)
            if settings is not None or path.name in _OWN_FILES:
                value = (settings or {}).get(_SETTING, [])
                return [(path.parent / each).resolve() for each in _words_of(value)]
        except PastLimit as error:
            raise SettingsPastLimit(f"{short_path(path)}: {error}") from None
        except ValueError as error:
            reason = str(error).partition("\n")[0]
            raise SettingsError(
                f"{short_path(path)}: cannot read pytest's `{_SETTING}`: {reason}"
            ) from error
    return []


def _text_of(path: Path) -> str | None:
    try:
        if not path.is_file():
            return None
        return read_bytes(path, SETTINGS_MAX).decode("utf-8-sig", "replace")
    except PastLimit as error:
        raise SettingsPastLimit(f"{short_path(path)}: {error}") from None
    except OSError:
        return None


def _toml_settings(path: Path, text: str) -> Mapping[str, Any] | None:
    """Return pytest's settings in the TOML file `path`, if any. Raises `ValueError`."""
    document = parse_toml(text)
    if path.name in _OWN_FILES:
        return _table(document, "pytest")
    table = _table(_table(document, "tool"), "pytest")
    if [*table] == ["ini_options"]:
        return _table(table, "ini_options")
    return table or None


def _table(parent: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    table = parent.get(name, {})
    if not isinstance(table, dict):
        raise ValueError(f"`{name}` is not a table")
    return table


def _ini_settings(path: Path, text: str) -> Mapping[str, Any] | None:
    """Return pytest's settings in the INI file `path`, if any. Raises `ValueError`."""
    configparser = import_module("configparser")
    # For pytest, no section has defaults for the others.
    parser = configparser.RawConfigParser(strict=False, default_section="")
    try:
        parser.read_string(text, path.name)
    except configparser.Error as error:
        raise ValueError(str(error)) from error
    section = "tool:pytest" if path.suffix == ".cfg" else "pytest"
    return dict(parser[section]) if parser.has_section(section) else None


def _words_of(value: object) -> list[str]:
    if isinstance(value, str):
        return shlex.split(value)
    if isinstance(value, list) and all(isinstance(each, str) for each in value):
        return value
    raise ValueError("write a list of strings")
