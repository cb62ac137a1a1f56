"""Hooks that name the properties which were not collected, and which no test has checked either.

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
from happysim.front.plugin.unchecked import NAMED_FILES, print_warning, some_of

if TYPE_CHECKING:
    from happysim.front.plugin.awaited_properties import AwaitedProperties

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
        self._warning = ""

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
        """Begin to observe the awaited properties."""
        config = session.config
        if "happysim.spec.declarations.records" not in sys.modules:
            return
        if any(config.getoption(option, False) for option in _PARTIAL):
            return
        reached = {node.nodeid for node in (*session.items, *self._opened)}
        partial_files = {node.path.resolve() for node in self._found if node.nodeid not in reached}
        test_files = {node.path.resolve() for node in self._opened} - partial_files
        folders = [] if partial_files else _tested_folders(config)

        module = imported("happysim.front.plugin.awaited_properties")
        observer: AwaitedProperties = module.AwaitedProperties(config.rootpath.resolve())
        named_files = config.stash.setdefault(NAMED_FILES, set())
        observer.add_modules(test_files, folders, named_files)
        observer.start(session.items)
        config.add_cleanup(observer.stop)
        self._observer = observer
        self._awaited = observer.ids()
        getattr(config, "workeroutput", {})["happysim_awaited"] = self._awaited

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, Any, Any]:
        """Attach the ids of the awaited properties that this phase of a test has checked."""
        report = yield
        if self._observer and (checked := self._observer.take_checked()):
            report.happysim_checked = checked
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Add up what the tests have checked."""
        self._checked.update(getattr(report, "happysim_checked", ()))
        if report.skipped:
            self._files_with_skips.add(_file_of(report.nodeid))

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        """Receive the awaited properties from the xdist worker `node`."""
        self._awaited |= getattr(node, "workeroutput", {}).get("happysim_awaited", {})

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Prepare the warning for a session without failures. In strict mode, fail that."""
        config = session.config
        missed = [name for name in self._awaited if name not in self._checked]
        if not missed or session.exitstatus not in _GREEN or hasattr(config, "workerinput"):
            return
        names = ", ".join(missed) if config.getoption("verbose") >= 1 else some_of(missed)
        self._warning = (
            f"no test has checked {names}; pass a property to verify() in a test, or mark it with "
            "@pytest.mark.happysim(collect=False) if that is intended"
        )
        # A skipped test might have checked it, and another tool may check a file without tests.
        files = {_file_of(name) for name in missed if self._awaited[name]}
        if files - self._files_with_skips and config.getoption("happysim_strict"):
            self._warning += "; so strict mode fails this session"
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: Any, config: pytest.Config) -> None:
        """Print the warning."""
        if self._warning:
            print_warning(terminalreporter, config, self._warning)


def _file_of(test_id: str) -> str:
    return test_id.partition("::")[0]


def _tested_folders(config: pytest.Config) -> list[Path]:
    """Return the paths for whose code the session has collected all tests."""
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS:
        return [config.rootpath.resolve()]
    return [Path(config.invocation_params.dir, path).resolve() for path in config.args]
