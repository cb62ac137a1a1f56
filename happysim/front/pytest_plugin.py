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
has only the hooks, and cheap imports. It loads the other parts of `plugin/`, such as
`property_items` and `trace_items`, when a file needs them. No part imports this module.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Generator
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from happysim._lazy import imported
from happysim.front.discovery.source_files import (
    FOLDER,
    has_name_for_properties,
    may_be_trace,
    mentions_happysim,
    python_files,
    seems_to_define_properties,
)
from happysim.front.plugin.checked_tests import is_checked, is_used_by_marked_test, is_users_test
from happysim.front.plugin.collection import is_among_properties, is_test_file, may_hold_property
from happysim.front.plugin.keys import (
    BEFORE_IMPORTS_NS,
    BEGAN,
    DECLARED,
    FAILED_SUITE,
    FAILURE,
    LEFT_TO_TESTS,
    LONG_PARTS,
    MARK,
    NEVER_CHECKED,
    ROW,
    STOPPED_SUITES,
    TRACE_FOLDERS,
    WHY_SEARCHED,
)
from happysim.front.plugin.options import add_options, lines_of
from happysim.front.plugin.session_summary import escape_single_characters, summarize_session
from happysim.sandbox.intercept import log_clocks

_SERVERS = frozenset({"redis", "postgres"})
# In a worker of xdist: a channel to the scheduler.
_to_controller = pytest.StashKey[Any]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the plugin's options and settings."""
    add_options(parser)


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """Collect files of properties, and traces."""
    given = parent.session.isinitpath(file_path)
    if file_path.suffix == ".trace" and (given or may_be_trace(file_path)):
        kind = _loaded("plugin.trace_items").TraceFile
        found: pytest.Collector = kind.from_parent(parent, path=file_path)
        return found
    # A file that pytest treats as a test module goes to `pytest_pycollect_makemodule` instead.
    is_test = given or is_test_file(file_path, parent.config)
    if not is_test and is_among_properties(file_path, parent.config):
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
    is_placed = is_among_properties(module_path, parent.config)
    if is_test_file(module_path, parent.config):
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
    if defining is None or not may_hold_property(obj, defining):
        return None
    found: list[pytest.Item] | None = _loaded("plugin.properties_in_tests").items_in(
        collector, name, obj
    )
    return found


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Replay traces after the last property, so that they can use the properties' searches."""
    if traces := sys.modules.get("happysim.front.plugin.trace_items"):
        end = 1 + max((at for at, item in enumerate(items) if hasattr(item, "prop")), default=0)
        items[:end] = sorted(items[:end], key=lambda item: isinstance(item, traces.TraceItem))
        traces.sort_suites(items)


@pytest.hookimpl(tryfirst=True)  # A worker's searches must arrive before its list of tests.
def pytest_collection_finish(session: pytest.Session) -> None:
    """Note which properties were not collected because tests use them, and which share a search."""
    channel = session.config.stash.get(_to_controller, None)
    if channel and (tests := sys.modules.get("happysim.front.plugin.searched_tests")):
        numbers = tests.search_numbers(session.items)
        if traces := sys.modules.get("happysim.front.plugin.trace_items"):
            numbers |= traces.search_numbers(session.items, numbers)
        channel.send(numbers)
    if plugin := sys.modules.get("happysim.front.plugin.properties_in_tests"):
        left = session.config.stash[LEFT_TO_TESTS] = plugin.left_to_tests(session.config)
        getattr(session.config, "workeroutput", {})["happysim_left"] = left


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Receive the list of uncollected properties from the xdist worker `node`."""
    if left := getattr(node, "workeroutput", {}).get("happysim_left"):
        node.config.stash[LEFT_TO_TESTS] = left


def _property_file(path: Path, parent: pytest.Collector, has_tests: bool) -> pytest.Collector:
    kind = _loaded("plugin.property_items").PropertyFile
    file: pytest.Collector = kind.from_parent(parent, path=path, has_tests=has_tests)
    return file


def _loaded(module: str) -> Any:
    """Import `module` of this package, which is too slow to import at startup."""
    return imported(f"happysim.front.{module}")


def pytest_configure(config: pytest.Config) -> None:
    """Register the plugin's marks and its other hooks."""
    config.pluginmanager.register(_loaded("plugin.unchecked"))
    config.pluginmanager.register(_loaded("plugin.never_checked").NeverChecked(), NEVER_CHECKED)
    config.pluginmanager.register(_loaded("plugin.leftover_patches"))
    config.pluginmanager.register(_loaded("plugin.ctrl_c"))
    config.pluginmanager.register(_loaded("plugin.quiet_exits"))
    config.pluginmanager.register(_loaded("plugin.verified_rows"))
    config.stash[BEGAN] = time.perf_counter()
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS:
        config.pluginmanager.register(_loaded("plugin.trace_folders"), TRACE_FOLDERS)
    if hasattr(config, "workerinput"):
        # A worker of xdist parses the command line again, which lacks a seed that was drawn.
        config.option.happysim_seed = config.workerinput.get("happysim_seed")
    elif config.getoption("happysim_for") and config.option.happysim_seed is None:
        config.option.happysim_seed = import_module("happysim.runner.long_check").fresh_seed()
    # It is removed because other plugins expect plain data there.
    config.stash[_to_controller] = getattr(config, "workerinput", {}).pop("happysim_channel", None)
    config.stash[STOPPED_SUITES] = []
    if from_controller := getattr(config, "workerinput", {}).pop("happysim_suites", None):
        from_controller.setcallback(config.stash[STOPPED_SUITES].append)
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
    early_config.stash[BEFORE_IMPORTS_NS] = time.time_ns()  # noqa: TID251 - for the times of files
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


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Keep `every_order` tests and ordinary tests from sharing async fixtures of wider scope."""
    if is_checked(item):
        log_clocks()  # Its fixtures may read them.
        plugins = item.config.pluginmanager
        if not plugins.has_plugin(MARK):
            plugins.register(
                _loaded("plugin.every_order.discarded_runs").DiscardedRuns(is_checked), MARK
            )
        if mark := item.get_closest_marker(MARK):
            _loaded("plugin.every_order.real_fixtures").hide(item)
        _loaded("plugin.every_order.async_fixtures").evict_real_values(item)
        if mark and not _SERVERS.isdisjoint(mark.kwargs):
            _loaded("plugin.every_order.real_servers").redirect(mark.kwargs, item)
    elif plugin := sys.modules.get("happysim.front.plugin.every_order.async_fixtures"):
        plugin.evict_placeholders(item)
        if guards := sys.modules.get("happysim.front.plugin.every_order.real_guard"):
            guards.lift_for(item)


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
    if is_checked(item):
        item.user_properties.append((MARK, ""))
        item.stash[FAILURE] = None
        vars(item)["runtest"] = lambda: _loaded("plugin.every_order.runner").check_test(item)
    elif item.config.getoption("every_order") and is_users_test(item):
        item.user_properties.append((MARK, "not checked"))
    if is_checked(item) or "happysim.sandbox.debugger" in sys.modules:
        import_module("happysim.sandbox.debugger").patch_pytest()


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Pass a worker of xdist the seed, facts about the terminal, and our channels."""
    node.workerinput["happysim_seed"] = node.config.option.happysim_seed
    node.happysim_searches = {}
    channel = node.workerinput["happysim_channel"] = node.gateway.newchannel()
    channel.setcallback(node.happysim_searches.update)
    relay = _loaded("plugin.xdist_suites").relay_of(node.config)
    node.workerinput["happysim_suites"] = relay.channel_to(node)
    terminal = node.config.pluginmanager.get_plugin("terminalreporter")
    node.workerinput["happysim_width"] = getattr(terminal, "_screen_width", None)
    stream = terminal and terminal._tw._file
    node.workerinput["happysim_encoding"] = getattr(stream, "encoding", None)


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
    if call.when == "call" and WHY_SEARCHED in item.stash:
        report.happysim_why_searched = item.stash[WHY_SEARCHED]
    if call.when == "call" and FAILED_SUITE in item.stash:
        suite, diagram = item.stash[FAILED_SUITE]
        report.happysim_failed_suite = _encodable(suite), _encodable(diagram)
    if hasattr(item.config, "workerinput") and LONG_PARTS in item.config.stash:
        report.happysim_long_parts = item.config.stash[LONG_PARTS]
        del item.config.stash[LONG_PARTS]
    items = sys.modules.get("happysim.front.plugin.property_items")
    if items and isinstance(item, items.PropertyItem) and isinstance(report.longrepr, tuple):
        report.happysim_skip_reason = report.longrepr[-1].removeprefix("Skipped: ")
    if ROW in item.stash or FAILURE in item.stash:
        report.longrepr = _encodable(report.longrepr)
        report.user_properties = [
            (name, _encodable(value)) for name, value in report.user_properties
        ]
    return report


def _encodable(value: object) -> object:
    """Escape the lone surrogates in `value` if it is a string, because xdist cannot send them."""
    if isinstance(value, str):
        return value.encode(errors="backslashreplace").decode()
    return value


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
    is_wider = fixturedef.scope != "function"
    if is_wider and is_used_by_marked_test(fixturedef.argname, request._pyfuncitem):
        module = "real_fixtures"
    elif is_checked(request._pyfuncitem):
        module = "async_fixtures"
    else:
        return (yield)
    return (yield from _loaded(f"plugin.every_order.{module}").set_up(fixturedef, request))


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


@pytest.hookimpl(wrapper=True, tryfirst=True, specname="pytest_terminal_summary")
def pytest_before_failures(terminalreporter: Any) -> Generator[None, object, object]:
    """Keep our failures readable if the output's encoding lacks one of their characters."""
    escape_single_characters(terminalreporter)
    return (yield)


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Print witnesses and the totals, and with -v also the remarks and all verdicts."""
    summarize_session(terminalreporter, config)
