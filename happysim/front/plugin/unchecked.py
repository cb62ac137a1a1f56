"""Hooks that collect the properties which have no variable, and find the files that were left out.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

import sys
from collections.abc import Generator
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from happysim.front.discovery.source_files import (
    FOLDER,
    files_below,
    python_files,
    seems_to_define_properties,
    unused_declarations,
)

_FILES = pytest.StashKey[dict[Path, bool]]()
_NAMES_MAX = 3
OPT_OUT = "pytest.mark.happysim(collect=False)"


@pytest.hookimpl(wrapper=True)
def pytest_collect_file(
    file_path: Path, parent: pytest.Collector
) -> Generator[None, list[Any], list[Any]]:
    """Record each Python file that pytest visits, and whether it is collected."""
    collectors = yield
    if file_path.suffix == ".py":
        is_module = any(isinstance(each, pytest.Module) for each in collectors)
        parent.config.stash.setdefault(_FILES, {})[file_path] = is_module
    return collectors


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """Add test items for the properties of a test module that are not in any variable."""
    report = yield
    declarations = sys.modules.get("happysim.spec.declarations.records")
    if not (declarations and report.passed and type(collector) is pytest.Module):
        return report
    if declarations.records_of(collector.obj):
        among_tests = import_module("happysim.front.plugin.properties_in_tests")
        try:
            report.result += among_tests.unnamed_items(collector)
        except collector.CollectError as error:
            return pytest.CollectReport(collector.nodeid, "failed", str(error), [])
    return report


def has_all_test_files(config: pytest.Config) -> bool:
    """Return whether the paths on the command line have left out no file with tests."""
    has_paths = config.args_source is pytest.Config.ArgsSource.ARGS
    has_ignored = config.getoption("ignore") or config.getoption("ignore_glob")
    if not (has_paths or has_ignored) and config.invocation_params.dir == config.rootpath:
        return True
    given = tested_folders(config)
    # pytest also comes across the neighbors of a path that it is given.
    visited = {
        path
        for path in config.stash.get(_FILES, {})
        if any(map(path.resolve().is_relative_to, given))
    }
    patterns = config.getini("python_files")
    for path in files_below(config.rootpath, "."):
        is_in_properties = FOLDER in path.relative_to(config.rootpath).parts
        has_tests = is_in_properties or any(map(path.match, patterns))
        if has_tests and path.suffix == ".py" and path not in visited:
            return False
    return True


def tested_folders(config: pytest.Config) -> list[Path]:
    """Return the paths whose properties the session should check, unless it selects some tests."""
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS:
        return [config.rootpath.resolve()]
    return [Path(config.invocation_params.dir, path).resolve() for path in config.args]


def uncollected_files(config: pytest.Config) -> dict[Path, str]:
    """Return the error for each file with properties that pytest has passed and no code names."""
    files = config.stash.get(_FILES, {})
    folders = tested_folders(config)
    others = [path for path, is_collected in files.items() if not is_collected]
    errors = {}
    for path, names in unused_declarations(others, [*files]):
        if any(folder in path.resolve().parents for folder in folders):
            shown = path.relative_to(config.rootpath) if config.rootpath in path.parents else path
            errors[path.resolve()] = (
                f"pytest did not collect {shown} ({some_of(names)}); move it to a folder "
                f"`{FOLDER}`, or, if that is intended, add `pytestmark = {OPT_OUT}` to it"
            )
    return errors


def files_outside_testpaths(config: pytest.Config) -> list[Path]:
    """Return the files in the project's folder of properties, if `testpaths` leaves that out."""
    folder = config.rootpath / FOLDER
    if config.args_source is not pytest.Config.ArgsSource.TESTPATHS or not folder.is_dir():
        return []
    if any(folder in path.parents for path in config.stash.get(_FILES, {})):
        return []
    return [path.resolve() for path in python_files(folder) if seems_to_define_properties(path)]


def some_of(names: list[str]) -> str:
    """Return the first of `names`, and the number of the others."""
    some = ", ".join(names[:_NAMES_MAX])
    return f"{some} and {len(names) - _NAMES_MAX} more" if len(names) > _NAMES_MAX else some


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Fail a test that has `@bounded`, and a property that cannot be checked."""
    scenarios = sys.modules.get("happysim.spec.scenario")
    if scenarios and type(item) is pytest.Function and scenarios.BOUNDS.is_on(item.obj):
        pytest.fail(
            f"@bounded has no effect on the test {item.name}; put it on the scenario, or pass its "
            "options to check() or to the mark every_order",
            pytrace=False,
        )
    declaration = getattr(getattr(item, "prop", None), "declaration", None)
    if why := getattr(declaration, "why_unchecked", ""):
        pytest.fail(f"{item.name} was not checked: {why}", pytrace=False)
