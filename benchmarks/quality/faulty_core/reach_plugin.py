"""The pytest plugin that runs in a copy of the checkout. It imports nothing of the project.

`--record-reach FOLDER` writes a line of JSON for each test, with the probes that it has set.
`--only-tests FILE` runs the tests that the file lists, in that order. `--started FILE` keeps the id
of the running test, so that a hang can be attributed, and `--failed FILE` lists the failures.
"""

from __future__ import annotations

import base64
import builtins
import json
import os
import resource
import zlib
from collections.abc import Generator
from pathlib import Path

import pytest

COLLECTION = "(collection)"


def _cpu_seconds() -> float:
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


class ReachRecorder:
    """Maps the probes of this process and its children to a file, and logs them after each test."""

    def __init__(self, folder: Path) -> None:
        self.log = folder / f"{os.getpid()}.jsonl"
        shared = folder / f"{os.getpid()}.probes"
        shared.write_bytes(vars(builtins)["_probes"][:])
        vars(builtins)["_share_probes"](shared)
        self.probes = vars(builtins)["_probes"]
        os.environ["PROBES_FILE"] = str(shared)

    def write(self, test: str, seconds: float, is_slow: bool) -> None:
        probes = base64.b64encode(zlib.compress(self.probes[:], 1)).decode()
        self.probes[:] = bytes(len(self.probes))
        line = {"test": test, "seconds": seconds, "is_slow": is_slow, "probes": probes}
        with self.log.open("a") as file:
            print(json.dumps(line), file=file)

    def pytest_collection_finish(self) -> None:
        self.write(COLLECTION, 0.0, is_slow=False)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        started = _cpu_seconds()
        result = yield
        is_slow = item.get_closest_marker("slow") is not None
        self.write(item.nodeid, _cpu_seconds() - started, is_slow)
        return result


class Selection:
    """Keeps the listed tests, in the order of the list."""

    def __init__(self, tests: list[str]) -> None:
        self.tests = tests

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        by_id = {item.nodeid: item for item in items}
        items[:] = [by_id[test] for test in self.tests if test in by_id]


class FailureLog:
    """Writes the running test and the failed ones to files."""

    def __init__(self, started: Path, failed: Path) -> None:
        self.started = started
        self.failed = failed

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        self.started.write_text(nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        if report.failed:
            with self.failed.open("a") as file:
                print(report.nodeid, file=file)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self.pytest_runtest_logreport(report)


def pytest_addoption(parser: pytest.Parser) -> None:
    for name in ("--record-reach", "--only-tests", "--started", "--failed"):
        parser.addoption(name, type=Path)


def pytest_configure(config: pytest.Config) -> None:
    options = config.option
    if options.record_reach:
        config.pluginmanager.register(ReachRecorder(options.record_reach))
    if options.only_tests:
        config.pluginmanager.register(Selection(options.only_tests.read_text().splitlines()))
    if options.failed and not hasattr(config, "workerinput"):
        config.pluginmanager.register(FailureLog(options.started, options.failed))
