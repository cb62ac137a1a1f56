"""Finds the saved traces of checked files, whichever front end has saved them, and wherever it ran.

The command saves below the current folder, and imports `tests/NAME.py` as `tests.NAME`, or as
`NAME` if it runs in `tests`. pytest saves below its rootdir, and names a module by its import
mode. So a trace is looked for in each of those folders, and its modules are known by their files.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from happysim.front.discovery.import_path import SETTINGS_FILES
from happysim.front.discovery.source_files import KEPT_FOLDER, TRACE_FOLDER, trace_files
from happysim.spec.scenario import Scenario
from happysim.trace.file.format import ClassName, Trace
from happysim.trace.file.project_settings import FILE
from happysim.trace.file.source_check import file_of

_OF_PROJECT = (*SETTINGS_FILES, FILE, "setup.py", ".git")


def saved_traces(root: Path, folder: Path | None, files: Iterable[Path]) -> dict[Path, Path]:
    """Return the traces that may be of `files`, each with the folder in which its check ran.

    This check runs in `root`, and saves in `folder` unless that is None.
    """
    top = next(filter(_is_project, (root, *root.parents)), root)
    above = (parent for file in files for parent in (root / file).resolve().parents)
    bases = dict.fromkeys([root, *(base for base in above if base.is_relative_to(top))])
    found: dict[Path, Path] = {}
    for base in bases:
        folders = [base / KEPT_FOLDER, base / TRACE_FOLDER]
        if base == root and folder is not None:
            folders.append(root / folder)
        for searched in folders:
            for path in trace_files(searched):
                found.setdefault(path, base)
    return found


def _is_project(folder: Path) -> bool:
    return any((folder / name).exists() for name in _OF_PROJECT)


def with_loaded_names(trace: Trace, base: Path, scenario: Scenario, home: str) -> Trace:
    """Return `trace` with the present names of the modules of `scenario` and of the module `home`.

    The check that saved it ran in the folder `base`.
    """
    classes = [value for _, value in scenario.arguments if isinstance(value, type)]
    modules = [home, scenario.function.__module__, *(kind.__module__ for kind in classes)]

    def loaded(saved: str) -> str:
        if saved in modules:
            return saved
        return next((module for module in modules if _is_same(saved, base, module)), saved)

    def in_loaded(saved: str) -> str:
        module, colon, name = saved.partition(":")
        return f"{loaded(module)}{colon}{name}"

    arguments = tuple(
        (key, replace(value, module=loaded(value.module)) if type(value) is ClassName else value)
        for key, value in trace.arguments
    )
    prop = in_loaded(trace.prop)
    return replace(trace, prop=prop, scenario=in_loaded(trace.scenario), arguments=arguments)


def _is_same(saved: str, base: Path, module: str) -> bool:
    """Return whether a check in `base` may have named the loaded `module` as `saved`."""
    if saved.rpartition(".")[2] != module.rpartition(".")[2]:
        return False
    if (file := getattr(sys.modules.get(module), "__file__", None)) is None:
        return False
    path = Path(file).resolve()
    found = next(filter(None, (file_of(folder, saved) for folder in (base, *path.parents))), None)
    return found is not None and found.resolve() == path
