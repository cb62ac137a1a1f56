"""The pytest plugin: properties and traces are tests.

- Every property in a file under a folder named `properties` is a test item; its id names it:
  `properties/raft/safety.py::single_leader_per_term`. So is one in any other file that is named on
  the command line. All properties of one scenario that are selected share one search. A folder of
  that name in which no file mentions happysim is left alone.
- So is a property that a test module defines, unless the module's own code uses it.
- Every `*.trace` file of happysim is a test item that replays it. A property that `must_break` has
  to be broken exactly as recorded, a `reachable` one has to be reached; any other has to hold now.
  The folder `traces` is collected even if `testpaths` leaves it out.
- A test with the mark `every_order` is checked over all its schedules. With `--every-order`, so is
  every async test.

If happysim is installed, every run of pytest loads this module, even in unrelated projects. So it
has only cheap imports, and loads `property_items` and `trace_items` when a file needs them.
"""

from __future__ import annotations

import ast
import inspect
import sys
import time
from collections.abc import Generator
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

import pytest

from happysim._lazy import imported
from happysim.front.discovery.source_files import (
    DECORATORS,
    FOLDER,
    TRACE_FOLDER,
    has_name_for_properties,
    may_be_trace,
    mentions_happysim,
    python_files,
    seems_to_define_properties,
)
from happysim.sandbox.intercept import log_clocks

MARK = "every_order"
# On the definition of a fixture: its function before any other plugin has wrapped it.
DECLARED = "happysim_declared"
# Stashed on our items: the counterexample or exception with which the item failed, or None.
FAILURE = pytest.StashKey[Any]()
# The user property of a trace's item that says what `--happysim-update` has done to its file.
UPDATED = "happysim_update"
# Stashed on our items, and copied to their reports: the `Row` as JSON, or "" if there is no
# verdict.
ROW = pytest.StashKey[str]()
# Stashed on the configuration: the `time.perf_counter()` at the start of pytest.
BEGAN = pytest.StashKey[float]()
# The user properties of an item that the summary prints, each once.
_REMARKS = "policy", "left_out", "jobs"
_TRACE_FOLDERS = "happysim-trace-folders"
_SERVERS = frozenset({"redis", "postgres"})
# If searches take more seconds than this, a slow kernel is mentioned.
_LONG = 5.0
# The search options of `happysim check`. Each is also a setting, such as `happysim_seconds`.
SETTINGS = (
    "budget",
    "by",
    "seed",
    "runs",
    "steps",
    "depth",
    "until",
    "calm",
    "workers",
    "executor",
    "memory",
    "reduce",
    "disk",
    "max_depth",
    "max_worlds",
    "seconds",
    "memory_mib",
)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the plugin's options and settings."""
    group = parser.getgroup("happysim")
    group.addoption(
        "--happysim-strict",
        action="store_true",
        help="fail a pass with a warning: it is vacuous, some behavior was not explored, or its "
        "emulation is approximate; fail an every_order test if it was only sampled or is "
        "unsupported, and --every-order if it has checked no test",
    )
    group.addoption(
        "--every-order",
        action="store_true",
        help="check every async test for race conditions and deadlocks, over all its schedules",
    )
    group.addoption(
        "--every-order-option",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="set an option of the every_order mark for unmarked tests, such as max_worlds=5000, "
        "or redis=True for a private Redis server",
    )
    parser.addini(
        "every_order_options",
        "values of --every-order-option, one per line",
        type="linelist",
        default=[],
    )
    group.addoption(
        "--happysim-save",
        default=TRACE_FOLDER,
        metavar="FOLDER",
        help=f"save traces of counterexamples in this folder (default: {TRACE_FOLDER})",
    )
    group.addoption(
        "--happysim-update",
        action="store_true",
        help="update the collected traces, as `happysim shrink --update` does: accept each pass "
        "that has a warning, and record each expected violation again that has diverged",
    )
    group.addoption(
        "--happysim-budget",
        metavar="SECONDS",
        help="give each search without limits of its own about this much CPU time, after which it "
        "passes as sampled; none lifts the budget (default: 20)",
    )
    group.addoption(
        "--happysim-seed",
        type=int,
        metavar="N",
        help="use this seed for the random runs of every suite and scenario, as in a nightly job",
    )
    group.addoption(
        "--happysim-for",
        type=lambda text: _loaded("long_checks").duration(text),
        metavar="DURATION",
        help="after the ordinary check of the properties, give those that are only sampled fresh "
        "seeds on all cores until DURATION has passed, such as 90s, 30m or 8h",
    )
    group.addoption(
        "--happysim-job",
        type=lambda text: _loaded("options").count(text),
        metavar="N",
        help="repeat only job N of such a check, with its --happysim-seed",
    )
    group.addoption(
        "--happysim-full",
        action="store_true",
        help="draw the counterexample of every failing property, with all its steps",
    )
    group.addoption(
        "--happysim-witnesses",
        action="store_true",
        help="show the witness of each `reachable` property that holds, and save it as a trace",
    )
    for name in SETTINGS:
        option = f"--{name.replace('_', '-')}"
        parser.addini(
            f"happysim_{name}",
            f"like `happysim check {option}`; a scenario's own policy and budgets take precedence",
            default=None,
        )
    parser.addini(
        "happysim_ci",
        "settings that apply if the variable CI is set, one per line, such as: seconds = 600",
        type="linelist",
        default=[],
    )


def setting_of(config: pytest.Config, name: str) -> Any:
    """Return the setting `name`: a text, a list of lines, None, or any value of native TOML."""
    # From pytest 9 on, `getini` rejects a TOML value of any type but the declared one.
    found: Any = getattr(config, "_inicfg", {}).get(name)
    return found.value if getattr(found, "mode", "") == "toml" else config.getini(name)


def lines_of(config: pytest.Config, name: str) -> list[str]:
    """Return the setting `name` as lines `NAME=VALUE`. It may be a text, a list or a table."""
    value = setting_of(config, name)
    if isinstance(value, list) and len(value) == 1 and str(value[0]).startswith("{"):
        # `[tool.pytest.ini_options]` has turned a table into text.
        with suppress(SyntaxError, ValueError):
            value = ast.literal_eval(str(value[0]))
    if isinstance(value, dict):
        return [f"{key}={each!r}" for key, each in value.items()]
    lines = value if isinstance(value, list) else str(value).splitlines()
    return [str(each).strip() for each in lines if str(each).strip()]


_folders = pytest.StashKey[dict[Path, bool]]()


def _is_among_properties(path: Path, config: pytest.Config) -> bool:
    """Return True if `path` is a property file, by its name, its folders and their contents."""
    below = path.parts
    if path.is_relative_to(config.rootpath):
        below = path.relative_to(config.rootpath).parts
    if not has_name_for_properties(path) or FOLDER not in below[:-1]:
        return False
    folder = path.parents[len(below) - 2 - below.index(FOLDER)]
    known = config.stash.setdefault(_folders, {})
    if folder not in known:
        # An unrelated package may have this name, and must not be imported.
        known[folder] = any(map(mentions_happysim, python_files(folder)))
    return known[folder]


def _is_test(path: Path, config: pytest.Config) -> bool:
    """Return True if `path` matches pytest's patterns for test files."""
    return any(path.match(pattern) for pattern in config.getini("python_files"))


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """Collect files of properties, and traces."""
    given = parent.session.isinitpath(file_path)
    if file_path.suffix == ".trace" and (given or may_be_trace(file_path)):
        kind = _loaded("plugin.trace_items").TraceFile
        found: pytest.Collector = kind.from_parent(parent, path=file_path)
        return found
    # A file that pytest treats as a test module goes to `pytest_pycollect_makemodule` instead.
    is_test = given or _is_test(file_path, parent.config)
    if not is_test and _is_among_properties(file_path, parent.config):
        return _property_file(file_path, parent, has_tests=False)
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makemodule(
    module_path: Path, parent: pytest.Collector
) -> pytest.Collector | None:
    """Also collect the properties of a file that pytest treats as a test module.

    This applies to a file in a `properties` folder, and to a file that is given explicitly and is
    not named like a test.
    """
    is_placed = _is_among_properties(module_path, parent.config)
    if _is_test(module_path, parent.config):
        ours = is_placed and seems_to_define_properties(module_path)
    else:
        is_named = has_name_for_properties(module_path)
        ours = is_placed or (is_named and seems_to_define_properties(module_path))
    return _property_file(module_path, parent, has_tests=True) if ours else None


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makeitem(
    collector: pytest.Module | pytest.Class, name: str, obj: object
) -> list[pytest.Item] | None:
    """Collect the properties of a test module."""
    defining = sys.modules.get("happysim.spec.property")
    if defining is None or not _may_hold(obj, defining):
        return None
    found: list[pytest.Item] | None = _loaded("plugin.properties_in_tests").items_in(
        collector, name, obj
    )
    return found


def _may_hold(value: Any, defining: ModuleType) -> bool:
    """Return whether `value` is or contains a property, or results from a bare `@always`.

    `defining` is the module that defines the class `Property`.
    """
    kind = type(value)
    if kind is FunctionType:
        return str(value.__module__).startswith(DECORATORS)
    if kind is staticmethod:
        return _may_hold(value.__func__, defining)
    if issubclass(kind, type):
        return _may_hold(dict(vars(value)), defining)
    members = value.values() if kind is dict else value if kind in (list, tuple) else [value]
    suites = sys.modules.get("happysim.spec.suite")
    kinds = (defining.Property, suites.Suite) if suites else defining.Property
    return any(issubclass(type(each), kinds) for each in members)


_left = pytest.StashKey[list[str]]()
# In a worker of xdist: a channel to the scheduler.
_to_controller = pytest.StashKey[Any]()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Replay traces after the last property, so that they can use the properties' searches."""
    if traces := sys.modules.get("happysim.front.plugin.trace_items"):
        end = max((at for at, each in enumerate(items) if hasattr(each, "prop")), default=0)
        items[: end + 1] = sorted(items[: end + 1], key=lambda e: isinstance(e, traces.TraceItem))
        traces.sort_suites(items)


@pytest.hookimpl(tryfirst=True)  # A worker's searches must arrive before its list of tests.
def pytest_collection_finish(session: pytest.Session) -> None:
    """Note which properties were not collected because tests use them, and which share a search."""
    channel = session.config.stash.get(_to_controller, None)
    if channel and (searches := sys.modules.get("happysim.front.plugin.shared_searches")):
        numbers = searches.search_numbers(session.items)
        if traces := sys.modules.get("happysim.front.plugin.trace_items"):
            numbers |= traces.search_numbers(session.items, numbers)
        channel.send(numbers)
    if plugin := sys.modules.get("happysim.front.plugin.properties_in_tests"):
        left = session.config.stash[_left] = plugin.left_to_tests(session.config)
        getattr(session.config, "workeroutput", {})["happysim_left"] = left


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Receive the list of uncollected properties from the xdist worker `node`."""
    if left := getattr(node, "workeroutput", {}).get("happysim_left"):
        node.config.stash[_left] = left


def _left_to_tests(config: pytest.Config) -> list[str]:
    left = config.stash.get(_left, [])
    if not left or config.getoption("collectonly"):
        return []
    if config.getoption("verbose") >= 1:
        return [f"{each} was not collected, because tests use it" for each in left]
    return [f"properties not collected because tests use them: {len(left)}; -v lists them"]


def _property_file(path: Path, parent: pytest.Collector, has_tests: bool) -> pytest.Collector:
    kind = _loaded("plugin.property_items").PropertyFile
    made: pytest.Collector = kind.from_parent(parent, path=path, has_tests=has_tests)
    return made


def _loaded(module: str) -> Any:
    """Import `module` of this package, which is too slow to import at startup."""
    return imported(f"happysim.front.{module}")


def pytest_configure(config: pytest.Config) -> None:
    """Register the plugin's marks and its other hooks."""
    config.pluginmanager.register(_loaded("plugin.unchecked"))
    config.pluginmanager.register(_loaded("plugin.leftover_patches"))
    config.pluginmanager.register(_loaded("plugin.ctrl_c"))
    config.pluginmanager.register(_loaded("plugin.verified_rows"))
    config.stash[BEGAN] = time.perf_counter()
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS:
        config.pluginmanager.register(_loaded("plugin.trace_folders"), _TRACE_FOLDERS)
    if hasattr(config, "workerinput"):
        # A worker of xdist parses the command line again, which lacks a seed that was drawn.
        config.option.happysim_seed = config.workerinput.get("happysim_seed")
    elif config.getoption("happysim_for") and config.option.happysim_seed is None:
        config.option.happysim_seed = import_module("happysim.runner.long_check").fresh_seed()
    # It is removed because other plugins expect plain data there.
    config.stash[_to_controller] = getattr(config, "workerinput", {}).pop("happysim_channel", None)
    config.addinivalue_line(
        "markers",
        "happysim(collect): whether to collect a property as a test, even if its module uses it",
    )
    config.addinivalue_line(
        "markers",
        f"{MARK}(latency=(0, 0.1), ...): check a test for race conditions and deadlocks, over all "
        "its schedules; the arguments are those of happysim.program and happysim.explore, and "
        "redis=True or postgres=True for a private server",
    )
    if config.getoption("every_order"):
        # Reports a wrong option at once.
        _loaded("plugin.every_order.order_options").of_flag(config)
        if config.getoption("happysim_strict") and not config.getoption("collectonly"):
            config.pluginmanager.register(_loaded("plugin.every_order.summary").StrictSession())


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Redirect database drivers to the private servers that the `--every-order` options ask for.

    This has to happen before `conftest.py` imports the drivers, or the rest of happysim.
    """
    _skip_assertion_rewriting(early_config)
    given = early_config.known_args_namespace
    if getattr(given, "every_order", False):
        lines = [*lines_of(early_config, "every_order_options"), *given.every_order_option]
        options = _loaded("plugin.every_order.order_options").of_lines(lines)
        if not _SERVERS.isdisjoint(options):
            _loaded("plugin.every_order.real_servers").redirect(options, early_config)


def _skip_assertion_rewriting(config: pytest.Config) -> None:
    """Keep pytest from recompiling all of happysim, as it does with the package of any plugin.

    That takes seconds, in every run if bytecode cannot be written. pytest has no public way.
    """
    hook = config.pluginmanager.rewrite_hook
    getattr(hook, "_must_rewrite", set()).discard("happysim")
    getattr(hook, "_marked_for_rewrite_cache", {}).clear()


_checked = pytest.StashKey[bool]()


def _is_checked(item: pytest.Item) -> bool:
    """Return whether `item` is a test to check over all its schedules. The result is cached."""
    if _checked not in item.stash:
        item.stash[_checked] = isinstance(item, pytest.Function) and (
            item.get_closest_marker(MARK) is not None
            or (item.config.getoption("every_order") and _is_async(item.obj, item.originalname))
        )
        item.stash[_checked] &= not hasattr(item, "prop")
    return item.stash[_checked]


def _is_async(test: Any, name: str) -> bool:
    """Return whether `test` is an `async def name`, even below plain decorators."""
    if hypothesis := getattr(test, "hypothesis", None):
        test = getattr(hypothesis.inner_test, "_anyio_original_func", hypothesis.inner_test)
    found = [getattr(test, "__func__", test)]
    for function in found:
        if inspect.iscoroutinefunction(function) and (
            function is found[0] or function.__name__ == name
        ):
            return True
        inner = [getattr(function, "__wrapped__", None)]
        # Without `functools.wraps`, the test is in the closure of its wrapper.
        for cell in getattr(function, "__closure__", None) or ():
            with suppress(ValueError):  # The cell is empty.
                inner.append(cell.cell_contents)
        found += [each for each in inner if type(each) is FunctionType and each not in found]
    return False


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Keep `every_order` tests and ordinary tests from sharing async fixtures of wider scope."""
    if _is_checked(item):
        log_clocks()  # Its fixtures may read them.
        plugins = item.config.pluginmanager
        if not plugins.has_plugin(MARK):
            plugins.register(
                _loaded("plugin.every_order.discarded_runs").DiscardedRuns(_is_checked), MARK
            )
        _loaded("plugin.every_order.async_fixtures").evict_real_values(item)
        if (mark := item.get_closest_marker(MARK)) and not _SERVERS.isdisjoint(mark.kwargs):
            _loaded("plugin.every_order.real_servers").redirect(mark.kwargs, item)
    elif plugin := sys.modules.get("happysim.front.plugin.every_order.async_fixtures"):
        plugin.evict_placeholders(item)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item) -> Generator[None, object, object]:
    """Stop redirecting database drivers to private servers, once the test's fixtures have ended."""
    try:
        return (yield)
    finally:
        if plugin := sys.modules.get("happysim.front.plugin.every_order.real_servers"):
            plugin.end_redirection(item)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Take over the call of an `every_order` test, so that no async plugin runs it instead."""
    if _is_checked(item):
        item.user_properties.append((MARK, ""))
        item.stash[FAILURE] = None
        vars(item)["runtest"] = lambda: _loaded("plugin.every_order.runner").check_test(item)
    elif item.config.getoption("every_order") and isinstance(item, pytest.Function):
        item.user_properties += [] if hasattr(item, "prop") else [(MARK, "not checked")]
    if _is_checked(item) or "happysim.sandbox.debugger" in sys.modules:
        import_module("happysim.sandbox.debugger").patch_pytest()


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Pass a worker of xdist the seed, the terminal's width, and a channel for its searches."""
    node.workerinput["happysim_seed"] = node.config.option.happysim_seed
    node.happysim_searches = {}
    channel = node.workerinput["happysim_channel"] = node.gateway.newchannel()
    channel.setcallback(node.happysim_searches.update)
    terminal = node.config.pluginmanager.get_plugin("terminalreporter")
    node.workerinput["happysim_width"] = getattr(terminal, "_screen_width", None)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[Any]
) -> Generator[None, Any, Any]:
    """Attach the item's verdict or trace. End the session if the user has quit the debugger."""
    debugger = sys.modules.get("happysim.sandbox.debugger")
    if debugger and call.excinfo and call.excinfo.errisinstance(debugger.DebuggerQuit):
        pytest.exit("Quitting debugger")
    may_take_runs = call.excinfo and "happysim.front.hypothesis_strategies" in sys.modules
    if may_take_runs and call.when == "call" and hasattr(getattr(item, "obj", None), "hypothesis"):
        _loaded("plugin.drawn_runs").report_failure(item, call.excinfo and call.excinfo.value)
    report = yield
    if call.when == "call" and ROW in item.stash:
        report.happysim_row = item.stash[ROW]
    return report


@pytest.hookimpl(wrapper=True)
def pytest_exception_interact(
    node: pytest.Item | pytest.Collector, call: pytest.CallInfo[Any]
) -> Generator[None, object, object]:
    """Let `--pdb` stop in the user's code."""
    errors = sys.modules.get("happysim.errors")
    has_raised = errors and call.excinfo and call.excinfo.errisinstance(errors.HandlerRaised)
    is_ours = has_raised or (FAILURE in node.stash and call.when == "call")
    if not (is_ours and node.config.getoption("usepdb", False)):
        return (yield)
    with _loaded("plugin.debugging").in_user_code(node, call):
        return (yield)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_fixture_setup(fixturedef: Any, request: Any) -> Generator[None, object, object]:
    """Defer the async fixtures of an `every_order` test, so that each run sets them up."""
    vars(fixturedef).setdefault(DECLARED, fixturedef.func)
    if not _is_checked(request._pyfuncitem):
        return (yield)
    return (yield from _loaded("plugin.every_order.async_fixtures").set_up(fixturedef, request))


def pytest_sessionstart(session: pytest.Session) -> None:
    """Let tests import the project's properties."""
    root = session.config.rootpath
    # Collecting a property does this too, but a test that imports one may be run alone.
    if any(map(mentions_happysim, python_files(root / FOLDER))) and str(root) not in sys.path:
        sys.path.insert(0, str(root))


@pytest.hookimpl(optionalhook=True, trylast=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """Keep the properties of a scenario on one worker if xdist uses `--dist load`."""
    if config.getvalue("dist") != "load":
        return None
    return _loaded("plugin.xdist_scheduler").LoadScheduling(config, log)


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Print witnesses, remarks, the verdicts with a warning (all with -v), and the totals."""
    reports = [each for some in terminalreporter.stats.values() for each in some]
    calls = [each for each in reports if getattr(each, "when", "") == "call"]
    verdict_reports = _loaded("plugin.verified_rows").verdict_reports
    updates = [text for each in calls for key, text in each.user_properties if key == UPDATED]
    calls += [each for report in reports for each in verdict_reports(report)]
    # Another project's tests may record properties with the same names as ours.
    calls = [each for each in calls if hasattr(each, "happysim_row") or _is_every_order(each)]
    calls.sort(key=lambda report: report.start)
    said = [dict(report.user_properties) for report in calls]
    if witnesses := [each["witness"] for each in said if "witness" in each]:
        terminalreporter.section("witnesses")
        terminalreporter.line("\n\n".join(witnesses))
    checked = [report for report, each in zip(calls, said, strict=True) if MARK in each]
    notes = sorted({each[key] for each in said for key in _REMARKS if key in each})
    is_idle = terminalreporter.stats.get("passed") and not any("jobs" in each for each in said)
    if config.getoption("happysim_for") and is_idle:
        notes.append("--happysim-for made no further runs: no property needed or had time for any")
    notes += [*sorted(updates), *_left_to_tests(config), *_every_order_summary(checked, config)]
    with_rows = [report for report in calls if hasattr(report, "happysim_row")]
    if sum(report.duration for report in with_rows) >= _LONG:
        notes += filter(None, [import_module("happysim.kernel.switch").slower_kernel()])
    folders = config.pluginmanager.get_plugin(_TRACE_FOLDERS)
    if folders and (with_rows or checked):  # An unrelated project is not searched for traces.
        notes += folders.skipped_traces(config)
    for note in notes:
        terminalreporter.line(f"happysim: {note}")
    if with_rows:
        _loaded("plugin.terminal").summarize(terminalreporter, with_rows)


def _is_every_order(report: Any) -> bool:
    return any(each[0] == MARK for each in getattr(report, "user_properties", ()))


def _every_order_summary(reports: list[Any], config: pytest.Config) -> list[str]:
    """Return the summary lines for the `reports` of `every_order` tests."""
    has_flag = config.getoption("every_order") and not config.getoption("collectonly")
    if not reports and not has_flag:
        return []
    return [*_loaded("plugin.every_order.summary").summary(reports, config)]
