"""The traces of checked tests: finds those of earlier sessions, and saves new ones."""

from __future__ import annotations

import argparse
import os
import shlex
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.trace_commands import Origin
from happysim.model.raised import raised_in
from happysim.spec.property import Property
from happysim.spec.verdict import Broken
from happysim.trace.divergence.nearby_search import violation_along
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.hosted import TEST, hosted_trace, property_name
from happysim.trace.file.storage import NOT_SHRUNK, newest_first, read, save, saved

# Options that only select tests, distribute them or shape the report: without and with a value.
_FLAGS = """
    -q --quiet -v --verbose -x --exitfirst -s -l --showlocals --lf --last-failed --ff --failed-first
    --nf --new-first --sw --stepwise --pdb --no-header --no-summary --disable-warnings --full-trace
    --every-order --happysim-strict --happysim-witnesses --happysim-full --pyargs --cache-clear
    --happysim-update
""".split()  # noqa: SIM905
_WITH_VALUE = """
    -k -m -n -r --tb --maxfail --color --capture --durations --junitxml --junit-xml --basetemp
    --deselect --ignore --ignore-glob --dist --numprocesses --timeout --cov --cov-report
    --cov-fail-under --happysim-save
""".split()  # noqa: SIM905


@dataclass(frozen=True)
class Traces:
    """Finds and saves the traces of the `every_order` test `item`.

    `flag` has the non-default options of `--every-order`, and is None if the test has the mark
    instead. `example` has the arguments that Hypothesis has generated.
    """

    item: pytest.Function
    flag: tuple[str, ...] | None
    example: dict[str, Any]

    @property
    def _name(self) -> str:
        return property_name(self.item.path.stem, self.item.originalname)

    @property
    def _folder(self) -> Path:
        return self.item.config.rootpath / str(self.item.config.getoption("happysim_save"))

    @property
    def _arguments(self) -> dict[str, Any]:
        found = {"test": id_of(self.item), "flag": self.flag, "example": self.example or None}
        return {name: each for name, each in found.items() if each is not None}

    def still_broken(self, prop: Property) -> tuple[Broken, Path] | None:
        """Return a violation of `prop` that a saved trace still causes, with its file; or None."""
        for path, trace in self._saved():
            if (verdict := violation_along(trace, prop)) is not None:
                return verdict, path
        return None

    def _saved(self) -> Iterator[tuple[Path, Trace]]:
        """Yield the saved traces of this test with their files, newest first.

        Traces of simulations are skipped, because a simulation repeats its runs from its seed
        anyway.
        """
        for path in newest_first(saved(self._name, self._folder)):
            try:
                trace = read(path)
            except TraceError:
                continue  # The search that follows does not need it.
            is_ours = trace.scenario == TEST and not trace.loose
            if is_ours and repr(dict(trace.arguments)) == repr(self._arguments):
                yield path, trace

    @contextmanager
    def keeping(self, found: Broken) -> Iterator[None]:
        """Save the trace of `found` for as long as the block shrinks it, in case that is killed."""
        path = None
        with suppress(TraceError):  # The final trace has the same error, which is reported.
            trace = hosted_trace(found, self._name, TEST, self._arguments)
            path = save(replace(trace, found=NOT_SHRUNK), self._folder)
        yield
        if path is not None:
            path.unlink(missing_ok=True)

    def trace_of(self, verdict: Broken, error: BaseException) -> Trace | TraceError:
        """Return the trace of `verdict`, which raised `error`, or the error that prevents one."""
        try:
            trace = hosted_trace(verdict, self._name, TEST, self._arguments)
        except TraceError as why:
            return why
        # The message may hold an address or a time.
        raised = raised_in(verdict.reason)
        if raised is None or raised.is_deadlock:
            return trace
        return replace(trace, reason=f"{type(error).__name__} ({raised.where})")

    def save(self, trace: Trace | TraceError | Path) -> str:
        """Save `trace`, and return the lines that say where it is and how to replay it.

        A path is a trace that is saved already. An error says why there is none, and is reported.
        """
        try:
            if isinstance(trace, TraceError):
                raise trace
            path = trace if isinstance(trace, Path) else save(trace, self._folder)
        except TraceError as error:
            flag = [] if self.flag is None else ["--every-order"]
            flag += [f"--every-order-option={each}" for each in self.flag or ()]
            test = f"{short_path(self.item.path)}::{id_of(self.item).partition('::')[2]}"
            words = ["pytest", *needed_options(self.item.config), *flag, test]
            return f"not saved: {error}\nreplay: {shlex.join(words)}"
        here, root = self.item.config.invocation_params.dir, home_of_test(self.item)
        folder = None if root_of(id_of(self.item), path, here) == root else root
        origin = Origin(here, folder, replay_options(self.item.config))
        return f"saved: {origin.shown(path)}\n{origin.replay_line(path)}"


def home_of_test(item: pytest.Item) -> Path:
    """Return the folder to which a trace's id of the test `item` is relative."""
    root = item.config.rootpath
    return root if item.path.is_relative_to(root) else item.path.parent


def id_of(item: pytest.Item) -> str:
    """Return the id of the test `item` in a trace. xdist appends its group to `nodeid`."""
    inner = [e.name for e in item.listchain() if isinstance(e, pytest.Class | pytest.Item)]
    return "::".join([item.path.relative_to(home_of_test(item)).as_posix(), *inner])


def root_of(test: str, trace: Path, here: Path) -> Path | None:
    """Return the folder to which the test id `test` is relative, or None if there is none.

    It is looked for between the file `trace` and the user's folder `here`, and above that.
    """
    file = Path(test.partition("::")[0])
    if file.anchor or ".." in file.parts:
        return None
    below = [each for each in trace.resolve().parents if each.is_relative_to(here)]
    folders = (*below, here, *here.parents)
    # `Path.is_file` raises if a name is too long.
    return next((each for each in folders if os.path.isfile(each / file)), None)  # noqa: PTH113


def replay_options(config: pytest.Config) -> list[str]:
    """Return the options that `happysim replay` needs to run a test as this pytest session does."""
    needed = needed_options(config)
    return [f"--pytest={shlex.join(needed)}"] if needed else []


def needed_options(config: pytest.Config) -> list[str]:
    """Return the words of the command line that a test may need, such as a project's own option."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    parser.add_argument(*_FLAGS, action="store_true")
    parser.add_argument(*_WITH_VALUE, nargs="?")
    parser.add_argument("-p", dest="plugins", action="append", default=[])
    parser.add_argument("--every-order-option", dest="lines", action="append", default=[])
    words = [str(each) for each in config.invocation_params.args]
    try:
        known, words = parser.parse_known_args(words)
    except argparse.ArgumentError:
        pass
    else:
        words += [f"-p{each}" for each in known.plugins if each != "no:cacheprovider"]
        words += [f"--every-order-option={e}" for e in known.lines if e.startswith("allows")]
    return [each for each in words if each not in config.getoption("file_or_dir")]
