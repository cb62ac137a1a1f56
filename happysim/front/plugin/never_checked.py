"""Hooks that fail a session if it has neither collected a property nor checked it in a test.

Collection can only guess what tests will do with a property, so this observes it. A property is
*awaited* if the session runs all tests that could check it.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

import sys
from collections.abc import Generator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from happysim._lazy import imported
from happysim.front.discovery.source_files import FOLDER
from happysim.front.plugin.keys import TRACE_FOLDERS
from happysim.front.plugin.unchecked import (
    OPT_OUT,
    files_outside_testpaths,
    has_all_test_files,
    some_of,
    tested_folders,
    uncollected_files,
)

if TYPE_CHECKING:
    from happysim.front.plugin.awaited_properties import AwaitedProperties

_RECORDS = "happysim.spec.declarations.records"
# With these options, pytest runs no tests, or hides some from other plugins.
_PARTIAL = ("collectonly", "setuponly", "showfixtures", "show_fixtures_per_test", "lf")
_GREEN = (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED)


class NeverChecked:
    """The plugin. Under xdist the workers observe, and the controller adds up their reports."""

    def __init__(self) -> None:
        self._found: list[pytest.Item | pytest.Collector] = []
        self._opened: set[pytest.Collector] = set()
        self._observer: AwaitedProperties | None = None
        # By the id of each awaited property: whether pytest has collected its file.
        self._awaited: dict[str, bool] = {}
        self._checked: set[str] = set()
        self._files_with_skips: set[str] = set()
        # By the path of each file or folder that pytest should have collected: its error.
        self._uncollected: dict[str, str] = {}
        # The files whose properties exist in some process.
        self._loaded: set[str] = set()
        self._errors: list[str] = []

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(
        self, collector: pytest.Collector
    ) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
        """Record the tests and classes of each module, before any are deselected."""
        report = yield
        if isinstance(collector, pytest.Module | pytest.Class):
            self._opened.add(collector)
            self._found += report.result
        return report

    @pytest.hookimpl(trylast=True)
    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Look for files that were not collected, and begin to observe the awaited properties."""
        config = session.config
        if any(config.getoption(option, False) for option in _PARTIAL):
            return
        reached = {node.nodeid for node in (*session.items, *self._opened)}
        partial_files = {node.path.resolve() for node in self._found if node.nodeid not in reached}
        test_files = {node.path.resolve() for node in self._opened} - partial_files
        uncollected = uncollected_files(config)
        outside = files_outside_testpaths(config)
        if not (uncollected or outside or _RECORDS in sys.modules):
            return

        is_whole = not partial_files and has_all_test_files(config)
        if is_whole:
            self._uncollected = {str(path): error for path, error in uncollected.items()}
            self._uncollected |= _folder_error(config) if outside else {}
            self._uncollected |= _trace_errors(config)
        if _RECORDS not in sys.modules:
            return
        module = imported("happysim.front.plugin.awaited_properties")
        observer: AwaitedProperties = module.AwaitedProperties(config.rootpath.resolve())
        observer.add_modules(test_files, tested_folders(config) if is_whole else [], outside)
        observer.start(session.items)
        config.add_cleanup(observer.stop)
        self._observer = observer
        self._awaited = observer.ids()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, Any, Any]:
        """Attach the ids of the awaited properties that this phase of a test has checked."""
        report = yield
        if self._observer and (checked := self._observer.take_checked()):
            report.happysim_checked = checked
        return report

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Record a module that is skipped as a whole."""
        if report.skipped:
            self._files_with_skips.add(_file_of(report.nodeid))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Add up what the tests have checked."""
        self._checked.update(getattr(report, "happysim_checked", ()))
        if report.skipped:
            self._files_with_skips.add(_file_of(report.nodeid))

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        """Receive what the xdist worker `node` has found."""
        output = getattr(node, "workeroutput", {})
        self._awaited |= output.get("happysim_awaited", {})
        self._uncollected |= output.get("happysim_uncollected", {})
        self._loaded.update(output.get("happysim_loaded", ()))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Fail a session without other failures, if it has missed a property."""
        config = session.config
        self._loaded.update(_files_with_properties())
        if (output := getattr(config, "workeroutput", None)) is not None:
            output["happysim_awaited"] = self._awaited
            output["happysim_uncollected"] = self._uncollected
            output["happysim_loaded"] = sorted(self._loaded)
            return
        if session.exitstatus not in _GREEN:
            return
        # A test that has imported a file may have checked its properties without naming them.
        self._errors = [
            text for path, text in self._uncollected.items() if path not in self._loaded
        ]
        if missed := [name for name in self._awaited if self._is_missed(name)]:
            names = ", ".join(missed) if config.getoption("verbose") >= 1 else some_of(missed)
            self._errors.append(
                f"no test has checked {names}; pass a property to verify() in a test, or, if that "
                f"is intended, mark it with @{OPT_OUT}"
            )
        if self._errors:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def _is_missed(self, name: str) -> bool:
        """Return whether no test has checked the property `name`, and no skipped one might have."""
        if name in self._checked:
            return False
        is_in_test_file = self._awaited[name]
        if is_in_test_file:
            return _file_of(name) not in self._files_with_skips
        return not self._files_with_skips

    def pytest_terminal_summary(self, terminalreporter: Any, config: pytest.Config) -> None:
        """Print the errors, wrapped to the width of the terminal."""
        for error in self._errors:
            screen = imported("happysim.front.plugin.terminal").reporter_of(config).screen
            for line in screen.wrapped(f"happysim: the session fails: {error}"):
                terminalreporter.line(line, red=True)


def _file_of(test_id: str) -> str:
    return test_id.partition("::")[0]


def _files_with_properties() -> list[str]:
    if _RECORDS not in sys.modules:
        return []
    modules = sys.modules[_RECORDS].declaring_modules()
    files = (vars(module).get("__file__") for module, _ in modules)
    return [str(Path(file).resolve()) for file in files if file]


def _folder_error(config: pytest.Config) -> dict[str, str]:
    """Return the error for the folder of properties, unless an option of pytest ignores that."""
    folder = config.rootpath / FOLDER
    if config.hook.pytest_ignore_collect(collection_path=folder, config=config):
        return {}
    text = f"pytest did not collect the folder `{FOLDER}`; add it to testpaths or norecursedirs"
    return {str(folder): text}


def _trace_errors(config: pytest.Config) -> dict[str, str]:
    """Return the error for each folder with traces that `testpaths` leaves out."""
    plugin = config.pluginmanager.get_plugin(TRACE_FOLDERS)
    return plugin.skipped_traces(config) if plugin else {}
