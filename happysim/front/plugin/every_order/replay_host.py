"""Runs pytest on the test of a trace, so that `happysim replay` has the test's fixtures.

A trace is untrusted. It can name only a test of the current project, and cannot lift the sandbox.
"""

from __future__ import annotations

import io
import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from happysim.front.options import UsageError
from happysim.front.plugin.drawn_arguments import is_example_of
from happysim.front.plugin.every_order.traces import root_of
from happysim.spec.property import Property
from happysim.trace.file.declared_arguments import argument_code
from happysim.trace.file.format import Trace, TraceError

_HOST = pytest.StashKey["ReplayHost"]()
_OUTPUT_LINES_MAX = 25
# They override a project's `addopts`, which may deselect the test.
_OPTIONS = ("-q", "-rs", "--capture=no", "--color=no", "-m", "", "-k", "")


def host_of(config: pytest.Config) -> ReplayHost | None:
    """Return the plugin by which `happysim replay` started this pytest session, or None."""
    return config.stash.get(_HOST, None)


class ReplayHost:
    """A pytest plugin that runs the test of `trace`, which then replays instead of searching.

    `use` is called with the trace while the test's fixtures are set up.
    """

    header = "argument test"
    missed = "pytest did not check this test. If it was renamed, rename it in the trace"

    def __init__(self, trace: Trace, use: Callable[[Trace], Any]) -> None:
        self.trace, self._use, self._streams = trace, use, (sys.stdout, sys.stderr)
        self._results: list[Any] = []
        self._error: BaseException | None = None

    def example_for(self, test: Callable[..., Any]) -> dict[str, Any]:
        """Return the arguments that Hypothesis had generated for the saved run of `test`, if any.

        Raises `TraceError` if it could not have generated them.
        """
        example = dict(self._argument("example", dict) or {})
        for name, value in example.items():
            if not is_example_of(test, name, value):
                given = argument_code(str(name), value)
                raise TraceError(
                    f"{self.trace.where('argument example')}: the test was not called with "
                    f"{given}, because Hypothesis does not generate that for it. If you trust the "
                    f"trace, add an @example with {given} to the test"
                )
        return example

    @pytest.hookimpl(tryfirst=True)
    def pytest_cmdline_main(self, config: pytest.Config) -> None:
        """Turn pytest-testmon off. It would deselect the test, or record the replay as its run."""
        vars(config.option)["no-testmon"] = True

    def run(self, options: str) -> Any:
        """Run pytest on the trace's test with extra `options`. Return the replay callback's result.

        Raises `TraceError` if pytest does not call the test.
        """
        try:
            words = [*shlex.split(options), *_OPTIONS, *self._selection()]
        except ValueError as error:
            raise UsageError(f"--pytest={options}: {error}") from None
        if str(Path.cwd()) not in sys.path:  # As `python -m pytest` does.
            sys.path.insert(0, str(Path.cwd()))
        with (
            redirect_stdout(io.StringIO()) as output,
            redirect_stderr(output),
        ):
            pytest.main(words, plugins=[self])
        if self._error is not None:
            raise self._error
        if not self._results:
            lines = output.getvalue().strip().splitlines()[-_OUTPUT_LINES_MAX:]
            raise TraceError(
                f"{self.trace.where(self.header)}: {self.missed}; "
                "if it needs options, pass --pytest=OPTIONS\n"
                + "\n".join(f"  {each}" for each in lines)
            )
        return self._results[0]

    @contextmanager
    def replaying(self) -> Iterator[None]:
        """Wrap the call of the test, and keep its exception so that `run` raises it again."""
        try:
            yield
        except BaseException as error:
            self._error = error
            raise

    def replay(self, prop: Property) -> None:
        """Call the replay callback with the trace, bound to `prop`, the test's property."""
        with redirect_stdout(self._streams[0]), redirect_stderr(self._streams[1]):
            self._results.append(self._use(replace(self.trace, bound=prop)))

    def _argument(self, name: str, kind: type) -> Any:
        value = dict(self.trace.arguments).get(name)
        if value is not None and type(value) is not kind:
            raise TraceError(f"{self.trace.where(f'argument {name}')}: expected a {kind.__name__}")
        return value

    def _selection(self) -> list[str]:
        """Return the words of pytest's command line that select the test."""
        return [*self._flag(), self._test()]

    def _test(self) -> str:
        test, where = self._argument("test", str) or "", self.trace.where(self.header)
        file, _, name = test.partition("::")
        root = root_of(test, Path(self.trace.source), Path.cwd())
        if root is None or not name:
            raise TraceError(
                f"{where}: there is no test {test!r:.200} here; replay the trace from the root of "
                "its project, or write the test's new name into the trace"
            )
        if "test" not in Path(file).name.lower() and not name.lower().startswith("test"):
            raise TraceError(
                f"{where}: {file} was not imported, because it does not look like a file of tests; "
                f"if you trust it, run: pytest --every-order {shlex.quote(test)}"
            )
        return f"{root / file}::{name}"

    def _flag(self) -> list[str]:
        lines = self._argument("flag", tuple)
        if lines is None:
            return []
        if any(str(each).partition("=")[0].strip() == "allows" for each in lines):
            raise TraceError(
                f"{self.trace.where('argument flag')}: a trace cannot set `allows`; remove it, and "
                "pass --pytest='--every-order-option allows=...'"
            )
        return ["--every-order", *(f"--every-order-option={each}" for each in lines)]

    @pytest.hookimpl(tryfirst=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        config.stash[_HOST] = self
        config.pluginmanager.set_blocked("lfplugin")  # It would record the test as passed.
        if hasattr(config.option, "dist"):  # A worker of xdist would not have this plugin.
            vars(config.option).update(dist="no", tx=[], numprocesses=0)

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        if excinfo.type is KeyboardInterrupt:
            self._error = excinfo.value
