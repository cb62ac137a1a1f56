"""The pytest plugin of `make soak`: shards, a log to resume from, and a CPU limit for each test.

The log is a file in `build/soak/` that is named after the code, the Python version and the kernel.
Each line has an outcome, the CPU seconds and the id of a test, separated by tabs. A test whose
latest outcome is `passed` is not run again.
"""

from __future__ import annotations

import hashlib
import os
import re
import resource
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple
from zlib import crc32

import pytest

from happysim import Property
from happysim.kernel.switch import VARIABLE
from tests.support.kernels import NATIVE_IS_BUILT


class Shard(NamedTuple):
    """Part `number` of `count`, counted from 1."""

    number: int
    count: int

    @classmethod
    def parse(cls, text: str) -> Shard:
        found = re.fullmatch(r"(\d+)/(\d+)", text)
        if not found or not 1 <= int(found[1]) <= int(found[2]):
            raise pytest.UsageError(f'the shard is "{text}"; give k/n with 1 <= k <= n, as in 3/16')
        return cls(int(found[1]), int(found[2]))

    def holds(self, item: pytest.Item) -> bool:
        return crc32(_unit(item).encode()) % self.count == self.number - 1


def _unit(item: pytest.Item) -> str:
    """Return a name that `item` shares with the tests that must be in the same shard."""
    params = item.callspec.params if hasattr(item, "callspec") else {}
    prop = getattr(item, "prop", params.get("bug"))
    if isinstance(prop, Property):
        return prop.scenario.name  # They share one search.
    if item.get_closest_marker("slow"):
        return item.nodeid
    return item.nodeid.partition("::")[0]  # They are cheap, but may share a costly fixture.


def code_version(root: Path) -> str:
    """Return the commit of `root`, followed by a hash of its uncommitted changes, if any.

    Outside a git checkout the name is new each time, so that the soak does not resume.
    """

    def git(*arguments: str) -> bytes:
        return subprocess.run(["git", *arguments], cwd=root, capture_output=True, check=True).stdout

    try:
        commit = git("rev-parse", "--short=12", "HEAD").decode().strip()
    except (OSError, subprocess.CalledProcessError):
        return f"no-commit-{time.time_ns()}"
    changes = [git("diff", "--binary", "HEAD")]
    for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0"):
        if (path := root / os.fsdecode(name)).is_file():
            changes += [name, path.read_bytes()]
    digest = hashlib.sha256(b"\0".join(changes)).hexdigest()[:8]
    return f"{commit}+{digest}" if any(changes) else commit


class Log:
    """The outcomes of the tests on one version of the code."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def read(self) -> dict[str, tuple[str, float]]:
        """Return the latest outcome and CPU seconds of each test, by its id."""
        text = self.path.read_text(encoding="utf-8") if self.path.exists() else ""
        # A run that was killed may have left half a line.
        lines = re.findall(r"^([a-z]+)\t(\d+\.\d+)\t(.+)\n", text, re.MULTILINE)
        return {test: (outcome, float(seconds)) for outcome, seconds, test in lines}

    def append(self, test: str, outcome: str, seconds: float) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        with self.path.open("a", encoding="utf-8") as file:
            file.write(f"{outcome}\t{seconds:.3f}\t{test}\n")


def _cpu_seconds() -> float:
    """Return the CPU time of this process and of the children that it has waited for."""
    whose = resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN
    return sum(each.ru_utime + each.ru_stime for each in map(resource.getrusage, whose))


class _OverLimit(BaseException):
    """Not `pytest.fail`, which a search would take for a violation of a property."""


@contextmanager
def _cpu_limit(seconds: float) -> Iterator[None]:
    """Fail a test that uses more than `seconds`. Its children count once they have ended."""

    def interrupt(*_: object) -> None:
        raise _OverLimit

    started, handler = _cpu_seconds(), signal.signal(signal.SIGPROF, interrupt)
    signal.setitimer(signal.ITIMER_PROF, seconds, 1)
    try:
        yield
        if _cpu_seconds() - started > seconds:
            raise _OverLimit
    except _OverLimit:
        pytest.fail(f"the test exceeded its limit of {seconds:g} CPU seconds; make it smaller")
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, handler)


class Runner:
    """Selects, limits and times the tests, in each process that runs some."""

    def __init__(self, shard: Shard, passed: frozenset[str], limit: float) -> None:
        self.shard, self.passed, self.limit = shard, passed, limit
        self.started = 0.0

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        mine = [each for each in items if self.shard.holds(each)]
        todo = {each for each in mine if each.nodeid not in self.passed}
        # A search depends on all of its properties, so it is repeated with all of them.
        searches = {_unit(each) for each in todo if hasattr(each, "prop")}
        todo.update(each for each in mine if hasattr(each, "prop") and _unit(each) in searches)
        left = {*items} - todo
        config.hook.pytest_deselected(items=[each for each in items if each in left])
        items[:] = [each for each in items if each not in left]

    def pytest_runtest_logstart(self) -> None:
        self.started = _cpu_seconds()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self) -> Generator[None, object, object]:
        with _cpu_limit(self.limit):
            return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, Any, Any]:
        report = yield
        report.cpu_seconds = _cpu_seconds() - self.started
        return report


class Recorder:
    """Writes the log, in the process that receives all reports."""

    def __init__(self, log: Log, passed: frozenset[str]) -> None:
        self.log, self.passed = log, passed
        self.outcomes: dict[str, str] = {}

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        # A worker that replaces a crashed one must collect the same tests, though the log grew.
        node.workerinput["soak_passed"] = list(self.passed)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not report.passed and not (report.skipped and hasattr(report, "wasxfail")):
            self.outcomes[report.nodeid] = report.outcome
        # The report of a crashed worker has no phase.
        if report.when not in ("setup", "call"):
            outcome = self.outcomes.pop(report.nodeid, "passed")
            self.log.append(report.nodeid, outcome, getattr(report, "cpu_seconds", 0.0))

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self.passed:
            session.exitstatus = pytest.ExitCode.OK

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        results = self.log.read().values()
        counts = sorted(Counter(outcome for outcome, _ in results).items())
        tally = ", ".join(f"{count:,} {outcome}" for outcome, count in counts) or "no tests"
        minutes = sum(seconds for _, seconds in results) / 60
        terminalreporter.line(f"{self.log.path}: {tally} in {minutes:.1f} CPU minutes")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shard", default="1/1", metavar="K/N", help="run part K of N")
    parser.addoption("--cpu-limit", type=float, default=360, help="CPU seconds for each test")


def pytest_configure(config: pytest.Config) -> None:
    shard = Shard.parse(config.getoption("shard"))
    if hasattr(config, "workerinput"):
        passed = frozenset(config.workerinput["soak_passed"])
    else:
        kernel = os.environ.get(VARIABLE) or ("native" if NATIVE_IS_BUILT else "reference")
        name = f"{code_version(config.rootpath)}-{sys.implementation.cache_tag}-{kernel}.tsv"
        log = Log(config.rootpath / "build" / "soak" / name)
        passed = frozenset(test for test, (outcome, _) in log.read().items() if outcome == "passed")
        config.pluginmanager.register(Recorder(log, passed))
    config.pluginmanager.register(Runner(shard, passed, config.getoption("cpu_limit")))
