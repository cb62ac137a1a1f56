"""Traces of properties that depend on pytest: on a fixture, a `conftest.py` or its import path.

Such a trace names its test. A replay runs pytest on that test, which then replays the trace instead
of searching. A trace is untrusted, so the test must be in a file of the project that defines
properties.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from happysim.front.discovery.import_path import SETTINGS_FILES
from happysim.front.discovery.source_files import seems_to_define_properties
from happysim.front.plugin.every_order.replay_host import ReplayHost
from happysim.front.plugin.every_order.traces import (
    home_of_test,
    id_of,
    needed_options,
    replay_options,
    root_of,
)
from happysim.front.reporting.trace_commands import Origin
from happysim.sandbox.ownership import folders_of, is_installed
from happysim.spec.property import Property
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.declared_arguments import first_undeclared
from happysim.trace.file.format import MODULE, Step, Trace, TraceError, TraceSkipped
from happysim.trace.file.record import can_store, home_of
from happysim.trace.file.resolve import folder_to_replay
from happysim.trace.file.source_check import SourceCheck, file_of

# Plugins that affect a property only through a fixture. Others may set variables or patch code.
_HARMLESS = frozenset(
    """anyio happysim hypothesis pyfakefs pytest-asyncio pytest-cov pytest-mock pytest-timeout
    pytest-xdist time-machine""".split()  # noqa: SIM905 - a list would take a line for each
)
_PROJECT_FILES = (*SETTINGS_FILES, "setup.py")


def origin_of(item: Any) -> Origin:
    """Return what a replay needs to set up the property of the test `item`."""
    if hasattr(item, "origin"):  # It stands for a call of `verify`.
        origin: Origin = item.origin
        return origin
    return origin_in(item) if _needs_pytest(item) else Origin(item.config.invocation_params.dir)


def origin_in(item: pytest.Item) -> Origin:
    """Return what a replay needs to run the test `item` as this session does."""
    config, here = item.config, item.config.invocation_params.dir
    test, root = id_of(item), home_of_test(item)
    saved = config.rootpath / config.getoption("happysim_save") / "folder"
    folder = None if project_of(test, saved, here) == root else root
    sources = [each.read_text("utf-8", "replace") for each in _own_plugins(item)]
    options = [
        name
        for name in _option_names(needed_options(config))
        if name in ("-c", "-p") or any(f"{q}{name}{q}" in text for text in sources for q in "'\"")
    ]
    return Origin(here, folder, replay_options(config), test, options)


def check_options(trace: Trace, words: list[str]) -> None:
    """Raise `TraceError` if `trace` has passed, but may need a pytest option that `words` lacks."""
    if missing := sorted({*trace.options} - {*_option_names(words)}):
        raise TraceError(
            f"{trace.where('options')}: no violation was found, but the trace was saved with "
            f"pytest's option {missing[0]}; give it to pytest or in --pytest=OPTIONS, or remove it "
            "from this line if the bug does not depend on it"
        )


def _option_names(words: list[str]) -> list[str]:
    """Return the sorted names of the options among `words`, except one that blocks a plugin."""
    given = (each for each in words if each.startswith("-") and not each.startswith("-pno:"))
    return sorted({each.partition("=")[0] if each[:2] == "--" else each[:2] for each in given})


def project_of(test: str, trace: Path, here: Path) -> Path | None:
    """Return `root_of(test, trace, here)`. A folder above `here` must be its nearest project."""
    root = root_of(test, trace, here)
    if root is None or root.is_relative_to(here):
        return root
    projects = (e for e in (here, *here.parents) if any((e / n).exists() for n in _PROJECT_FILES))
    return root if root == next(projects, None) else None


def _needs_pytest(item: Any) -> bool:
    """Return whether the property of `item` may be missing, or behave otherwise, without pytest."""
    config, root, prop = item.config, item.config.rootpath, item.prop
    installed = {each.project_name for _, each in config.pluginmanager.list_plugin_distinfo()}
    return bool(
        item.variant
        or [*_own_plugins(item)]
        or installed - _HARMLESS
        or any(each.resolve() != root.resolve() for each in config.getini("pythonpath"))
        or config.invocation_params.dir != root
        or not all(can_store(*each) for each in prop.scenario.arguments)
        or not _is_found(prop, root)
        or not _has_declared_arguments(prop)
    )


def _has_declared_arguments(prop: Property) -> bool:
    """Return whether the module of `prop` has its arguments, which a hook may have made instead."""
    module = sys.modules[home_of(prop).partition(":")[0]]
    original = prop
    while original.case_of is not None:
        original = original.case_of
    return first_undeclared(module, original, dict(prop.scenario.arguments)) is None


def _own_plugins(item: pytest.Item) -> Iterator[Path]:
    """Yield the files of the project's plugins and `conftest.py` files that apply to `item`."""
    for plugin in filter(inspect.ismodule, item.config.pluginmanager.get_plugins()):
        if (file := vars(plugin).get("__file__")) and not is_installed(file):
            path = Path(file)
            if path.name != "conftest.py" or item.path.is_relative_to(path.parent):
                yield path


def _is_found(prop: Property, root: Path) -> bool:
    """Return whether `happysim replay` in the folder `root` finds `prop` by its name."""
    names = home_of(prop), prop.scenario.name
    trace = Trace(*names, (), "", "", "", Step("world", "?"), ())
    try:
        is_named = all(MODULE.fullmatch(each.partition(":")[0]) for each in names)
        return is_named and folder_to_replay(trace, prop, root) == root
    except TraceError:
        return False


class PropertyHost(ReplayHost):
    """A `ReplayHost` for a trace with the header `test`."""

    header = "test"

    def run(self, options: str) -> Any:
        """Run the test as `ReplayHost` does, on new imports of the project's modules.

        An earlier trace of the command may have imported them with another setup.
        """
        root = self._located[0]
        before = _unload(root)
        try:
            return super().run(options)
        finally:
            _unload(root)
            sys.modules.update(before)

    def _selection(self) -> list[str]:
        # pytest cannot parse every name, so `pytest_collection_modifyitems` selects the test.
        root, path, _ = self._located
        return [f"--rootdir={root}", str(path)]

    @cached_property
    def _located(self) -> tuple[Path, Path, str]:
        """The root of the project, the file of the test, and the rest of its id, after renames."""
        trace, where = self.trace, self.trace.where(self.header)
        file, _, inner = trace.test.partition("::")
        old, _, old_name = trace.prop.partition(":")
        new, _, new_name = renamed(trace, Path.cwd()).prop.partition(":")
        file = file.replace(f"{old.replace('.', '/')}.py", f"{new.replace('.', '/')}.py")
        root = project_of(file, Path(trace.source), Path.cwd())
        if root is None:
            raise TraceError(
                f"{where}: there is no file {file!r:.200} here; replay the trace from the root of "
                "its project, or write the test's new name into the trace"
            )
        path = root / file
        is_test = path.name.startswith("test_") or path.stem.endswith("_test")
        if path.suffix != ".py" or not (is_test or _defines(root, path, new_name)):
            raise TraceError(f"{where}: {file} was not imported, because it defines no property")
        return root, path, new_name.join(inner.rsplit(old_name, 1))

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[Any]) -> None:
        """Keep only the trace's test, or else another case whose arguments the trace replaces."""
        given, inner = dict(self.trace.arguments), self._located[2]
        tests = [(id_of(e).partition("::")[2], e) for e in items if hasattr(e, "prop")]
        found = [each for name, each in tests if name == inner]
        found += [
            each
            for name, each in tests
            if inner.startswith(f"{name.removesuffix(each.name)}{each.originalname}[")
            and each.arguments
            and given.keys() >= each.callspec.params.keys()
        ]
        items[:] = found[:1]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.skipped and not (self._results or self._error or _has_failed(report)):
            why = report.longrepr[2] if isinstance(report.longrepr, tuple) else "it is not run"
            self._error = TraceSkipped(f"not replayed, because pytest skips its test: {why}")


def _has_failed(report: pytest.TestReport) -> bool:
    """Return whether `report` counts as skipped only because its test was expected to fail."""
    return report.when == "call" and hasattr(report, "wasxfail")


def _unload(root: Path) -> dict[str, ModuleType]:
    """Remove the user's Python modules below `root` from `sys.modules`, and return them."""
    found = []
    for name, module in [*sys.modules.items()]:
        known = getattr(module, "__dict__", {})
        # A namespace package has no file, but keeps its submodules as attributes.
        folders = folders_of(known)
        file = known.get("__file__") or next((f"{each}/_.py" for each in folders), "")
        if (
            str(file).endswith(".py")
            and name.partition(".")[0] not in ("__main__", "happysim")
            and not is_installed(str(file))
            and Path(file).is_relative_to(root)
        ):
            found.append(name)
    return {name: sys.modules.pop(name) for name in found}


def _defines(root: Path, path: Path, name: str) -> bool:
    """Return whether the file `path` below `root` may define the property `name`, or any other."""
    module = ".".join(path.relative_to(root).with_suffix("").parts)
    if file_of(root, module) == path:
        return SourceCheck(root).may_define(module, name)
    return seems_to_define_properties(path)
