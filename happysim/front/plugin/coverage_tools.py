"""Detects the tools that watch which code runs: coverage.py, pytest-testmon and debuggers."""

from __future__ import annotations

import os
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest


def is_traced() -> bool:
    """Return whether a coverage tool or a debugger is watching this process."""
    if sys.gettrace() is not None or _running_coverage() is not None:
        return True
    monitoring = getattr(sys, "monitoring", None)  # It is new in Python 3.12.
    if monitoring is None:
        return False
    return any(map(monitoring.get_tool, (monitoring.COVERAGE_ID, monitoring.DEBUGGER_ID)))


def has_coverage_by_test(config: pytest.Config) -> bool:
    """Return whether the session records the code that each test runs.

    A later session may select its tests by that record. So each test must run all the code that its
    result depends on: it can use neither the search of another test, nor a worker process.
    """
    if config.pluginmanager.has_plugin("TestmonCollect"):
        return True
    coverage = _running_coverage()
    if coverage is None:
        return False
    # Other tools, such as pytest-cov, name the test by `switch_context`, which has no getter.
    context = getattr(getattr(coverage, "_data", None), "_current_context", None)
    return bool(context) and context != coverage.get_option("run:context")


@contextmanager
def python_for_test(config: pytest.Config) -> Iterator[list[str]]:
    """Yield the command for a child Python. The code that it runs counts for the current test."""
    coverage = _running_coverage()
    if coverage is None or not has_coverage_by_test(config):
        yield [sys.executable]
        return
    has_arcs = coverage.get_option("run:branch")
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        if config.pluginmanager.has_plugin("_cov"):  # In the child, it would pause our measuring.
            patch.setenv("PYTEST_ADDOPTS", "--no-cov", prepend=" ")
        file = Path(folder, "coverage")
        options = [f"--rcfile={os.devnull}", f"--data-file={file}", f"--source={config.rootpath}"]
        if has_arcs:
            options.append("--branch")
        yield [sys.executable, "-m", "coverage", "run", *options]
        of_child = sys.modules["coverage"].CoverageData(file)
        of_child.read()
        for name in of_child.measured_files():
            if not of_child.lines(name) or not coverage._should_trace(name, None).trace:
                continue
            if has_arcs:
                coverage._data.add_arcs({name: of_child.arcs(name)})
            else:
                coverage._data.add_lines({name: of_child.lines(name)})
        of_child.erase()  # This closes its database.


def _running_coverage() -> Any:
    """Return the `coverage.Coverage` that is measuring, or None."""
    kind = getattr(sys.modules.get("coverage"), "Coverage", None)
    if not hasattr(kind, "current"):  # A project may have a module of that name.
        return None
    return kind.current()  # type: ignore[union-attr]
