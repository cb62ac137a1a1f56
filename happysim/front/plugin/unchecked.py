"""Hooks that collect the properties which have no variable, and report those left unchecked.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

import sys
from collections.abc import Generator, Iterable
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from happysim.front.discovery.source_files import (
    FOLDER,
    python_files,
    seems_to_define_properties,
    unused_declarations,
)

_FILES = pytest.StashKey[dict[Path, bool]]()
_LINES = pytest.StashKey[list[str]]()
# The files that a warning names as not collected.
NAMED_FILES = pytest.StashKey[set[Path]]()
_NAMES_MAX = 3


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


def pytest_collection_finish(session: pytest.Session) -> None:
    """Skip the properties that cannot be checked, and look for files that were not collected."""
    config, lines = session.config, []
    for item in session.items:
        if why := _why_unchecked(item):
            item.add_marker(pytest.mark.skip(reason=why))
            lines.append(f"{item.nodeid} was not checked: {why}")
    files = config.stash.get(_FILES, {})
    # pytest also comes across the neighbors of a file that it is given.
    folders = [Path(config.invocation_params.dir, each).resolve() for each in config.args]
    others = [path for path, is_collected in files.items() if not is_collected]
    for path, names in unused_declarations(others, [*files]):
        if any(folder in path.resolve().parents for folder in folders):
            shown = path.relative_to(config.rootpath) if config.rootpath in path.parents else path
            config.stash.setdefault(NAMED_FILES, set()).add(path.resolve())
            some = some_of(names)
            lines.append(
                f"pytest did not collect {shown} ({some}); move it to a folder `properties`, "
                "or name it on the command line"
            )
    lines += _unvisited_folder(config, files)
    config.stash[_LINES] = getattr(config, "workeroutput", {})["happysim_unchecked"] = lines


def _unvisited_folder(config: pytest.Config, visited: Iterable[Path]) -> list[str]:
    """Return a warning if `testpaths` leaves out the project's folder of properties."""
    folder = config.rootpath / FOLDER
    if config.args_source is not pytest.Config.ArgsSource.TESTPATHS or not folder.is_dir():
        return []
    if any(folder in path.parents for path in visited):
        return []
    files = [*filter(seems_to_define_properties, python_files(folder))]
    config.stash.setdefault(NAMED_FILES, set()).update(path.resolve() for path in files)
    if not files or config.hook.pytest_ignore_collect(collection_path=folder, config=config):
        return []
    return [f"pytest did not collect the folder `{FOLDER}`; add it to testpaths or norecursedirs"]


def some_of(names: list[str]) -> str:
    """Return the first of `names`, and the number of the others."""
    some = ", ".join(names[:_NAMES_MAX])
    return f"{some} and {len(names) - _NAMES_MAX} more" if len(names) > _NAMES_MAX else some


def _why_unchecked(item: pytest.Item) -> str:
    declaration = getattr(getattr(item, "prop", None), "declaration", None)
    return str(getattr(declaration, "why_unchecked", ""))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Fail a test that has `@bounded`, and in strict mode a property that cannot be checked."""
    scenarios = sys.modules.get("happysim.spec.scenario")
    if scenarios and type(item) is pytest.Function and scenarios.BOUNDS.is_on(item.obj):
        pytest.fail(
            f"@bounded has no effect on the test {item.name}; put it on the scenario, or pass its "
            "options to check() or to the mark every_order",
            pytrace=False,
        )
    if (why := _why_unchecked(item)) and item.config.getoption("happysim_strict"):
        pytest.fail(f"{item.name} was not checked: {why}", pytrace=False)


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Receive the warnings about unchecked properties from the xdist worker `node`."""
    if lines := getattr(node, "workeroutput", {}).get("happysim_unchecked"):
        node.config.stash[_LINES] = lines


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Print a warning for each property that was not checked or not collected."""
    if not config.getoption("collectonly"):
        for warning in config.stash.get(_LINES, []):
            print_warning(terminalreporter, config, warning)


def print_warning(terminal: Any, config: pytest.Config, warning: str) -> None:
    """Print `warning` in the summary, wrapped to the width of the `terminal`."""
    screen = import_module("happysim.front.plugin.terminal").reporter_of(config).screen
    for line in screen.wrapped(f"happysim: warning: {warning}"):
        terminal.line(line)
