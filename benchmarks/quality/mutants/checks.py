"""The checks that mutants are tested with. Each is a test, or a scenario with its properties.

pytest collects a file when one of its checks is first requested. So a process that is forked
earlier can import it with a mutation, and one that is forked later has nothing left to import.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import hypothesis
import pytest

from happysim.front.plugin.property_items import PropertyItem
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.search.check import group_by_scenario
from happysim.search.explore import explore
from happysim.sim.simulated_strategy import Simulated
from happysim.spec.property import Property, Sort

_MEMORY_MIB = 1500.0
# Returns the failure message, or "" if the check passes.
_Run = Callable[[], str]


@dataclass(frozen=True)
class Outcome:
    """One run of a check: its CPU time, its failure message, and whether it was cut short."""

    seconds: float
    wrong: str = ""
    is_cut: bool = False


def path_of(check: str) -> str:
    """Return the file of `check`, which is named `path::title`."""
    return check.partition("::")[0]


class Checks:
    """The checks of a project."""

    def __init__(self, session: pytest.Session) -> None:
        self.session, self.root = session, session.config.rootpath
        self._runs: dict[str, dict[str, _Run]] = {}

    def of(self, path: str) -> dict[str, _Run]:
        """Return the checks in `path` by name. Raises `RuntimeError` if it cannot be imported."""
        if path not in self._runs:
            failures = self.session.testsfailed
            items = self.session.perform_collect([str(self.root / path)])
            if self.session.testsfailed > failures:
                raise RuntimeError(f"{path} is not collected; `pytest {path}` says why")
            titles: Counter[str] = Counter()
            self._runs[path] = {}
            for title, run in self._titled(items):
                titles[title] += 1
                again = f" (no. {titles[title]})" if titles[title] > 1 else ""
                self._runs[path][f"{path}::{title}{again}"] = run
        return self._runs[path]

    def _titled(self, items: Sequence[Any]) -> Iterator[tuple[str, _Run]]:
        for item in items:
            if not isinstance(item, PropertyItem):
                yield item.nodeid.partition("::")[2], partial(self._test, item)
        stated = [each.prop for each in items if isinstance(each, PropertyItem)]
        for scenario, properties in group_by_scenario(stated):
            yield str(scenario), partial(_search, scenario, properties)

    def _test(self, item: pytest.Item) -> str:
        failures = self.session.testsfailed
        item.repr_failure = lambda *_: "fails"  # A traceback takes longer than most tests.
        item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
        return "fails" if self.session.testsfailed > failures else ""

    def run(self, check: str, seconds: float) -> Outcome:
        """Run `check` for at most `seconds` of CPU. If it is cut short, discard this process."""
        began, wrong, cut = time.process_time(), "", []
        try:
            # Mutating a default can change a title. That does not count as catching the mutant.
            run = self.of(path_of(check)).get(check, str)
            began = time.process_time()
            with _interrupted_after(seconds) as cut:
                wrong = run()
        except (Exception, _Interrupt) as error:
            wrong = f"{type(error).__name__}: {error}".partition("\n")[0]
        return Outcome(time.process_time() - began, "" if cut else wrong, bool(cut))


class _Interrupt(KeyboardInterrupt):
    """Ends a check early."""


@contextlib.contextmanager
def _interrupted_after(seconds: float) -> Iterator[list[bool]]:
    """Interrupt the block after `seconds`. The list records that, even if the code catches it."""
    cut: list[bool] = []

    def interrupt(number: int, frame: object) -> None:
        cut.append(True)
        raise _Interrupt

    signal.signal(signal.SIGPROF, interrupt)
    signal.setitimer(signal.ITIMER_PROF, seconds, 0.1)
    try:
        yield cut
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)


class _Broken(BaseException):
    """Ends a search at the first property that is broken."""


class _UntilBroken:
    """A `progress` for `explore`."""

    def __call__(self, explored: object) -> None:
        """Ignore the counts."""

    def found(self, prop: Property, verdict: object) -> None:
        if prop.sort is not Sort.REACHABLE and not prop.must_break:
            raise _Broken(f"{prop.name}: Broken")


def _search(scenario: Any, properties: Sequence[Property]) -> str:
    by = scenario.bounds.by
    if isinstance(by, Simulated):
        by = replace(by, workers=1)  # Lines are traced, and time is counted, in this process.
    try:
        report = explore(
            scenario, *properties, by=by, memory_mib=_MEMORY_MIB, progress=_UntilBroken()
        )
    except _Broken as broken:
        return str(broken)
    results = [result_of(prop, report) for prop in properties]
    for status in (ResultStatus.FAILED, ResultStatus.UNDECIDED):
        for result in results:
            if result.status is status:
                return f"{result.prop.name}: {result.text}".partition("\n")[0]
    return ""


def with_checks(root: Path, work: Callable[[Checks], None]) -> None:
    """Call `work` within a session of pytest in which nothing is collected yet."""
    raised: list[BaseException] = []

    class Instead:
        def pytest_collection(self) -> bool:
            return True

        def pytest_runtestloop(self, session: pytest.Session) -> bool:
            # A failure is enough, so do not shrink its example.
            phases = hypothesis.Phase.explicit, hypothesis.Phase.generate
            hypothesis.settings.register_profile("mutation", hypothesis.settings(phases=phases))
            hypothesis.settings.load_profile("mutation")
            try:
                work(Checks(session))
            except (Exception, KeyboardInterrupt) as error:
                raised.append(error)
            return True

    options = ["-qq", "-s", "--assert=plain", "-pno:cacheprovider", "-mnot slow"]
    code = pytest.main([*options, f"--rootdir={root}", str(root)], plugins=[Instead()])
    if raised:
        raise raised[0]
    if code not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        raise RuntimeError(f"pytest ends with {code!r}")
