"""Settings that every test shares."""

import gc
import os
import signal
import sys
import threading
from collections.abc import Generator, Iterator
from dataclasses import replace

import pytest
from _pytest import pytester
from hypothesis import settings
from hypothesis.internal.conjecture import providers

import happysim
from happysim.cluster import forked_workers
from happysim.front.plugin.ci import CI_VARIABLES
from happysim.front.plugin.keys import NEVER_CHECKED
from happysim.front.policy_options import load_policies
from happysim.model.assertions import text as assertion_text
from happysim.search.stages import beyond_bound
from happysim.trace import pass_doubts
from happysim.trace.divergence.other_hash_seeds import doubt_about
from properties.support.sizes import sized
from tests.quality import bugs
from tests.support.finer_steps import WITH_FINER_OPTIONS, finer_steps  # noqa: F401 - a fixture

try:
    import fcntl
except ImportError:
    fcntl = None

# These only read the sources. `make lint` runs them.
collect_ignore = ["lint"]

# Use the same examples on every run and machine, so that failures are reproducible. There is no
# deadline, because an example's duration depends on the machine.
settings.register_profile("happysim", derandomize=True, deadline=None, max_examples=sized(15, 60))
settings.load_profile("happysim")

# Hypothesis draws some values from the constants of the project's code. Finding them takes seconds.
providers.is_local_module_file = lambda path: False

# The sessions that tests start use cached passes only if they set `happysim_cache`.
os.environ["HAPPYSIM_CACHE"] = "false"

# Workers and other new processes need not load the plugins of the libraries under test.
os.environ.setdefault("PYTEST_ADDOPTS", "-p no:anyio -p no:fakefs -p no:time_machine")

# Some tests are parametrized by all policies.
load_policies()

# A passing replay of a program's trace may start a process for each hash seed. The tests of that
# feature start their own.
pass_doubts.doubt_about = lambda trace, *rest: doubt_about(
    replace(trace, hash_seeds=min(trace.hash_seeds, 1)), *rest
)

# Programs get `cuts=0` and `preemptions=0` as if those were written out, because most tests are
# about something else, and count states. Nor does a second search follow for files or adopted
# objects. The fixture `finer_steps` restores the real defaults.
for _module in WITH_FINER_OPTIONS:
    _module.FINER_OPTIONS = ()


# With the default threshold, garbage collection takes a tenth of the test time.
gc.set_threshold(500_000)

# A shell starts background jobs with Ctrl-C ignored, and some tests send it to themselves.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

_IS_WORKER = "PYTEST_XDIST_WORKER" in os.environ
if _IS_WORKER:
    # xdist already uses every CPU. Tests that need several workers set the number themselves.
    forked_workers.processors = lambda: 1
# The thread of xdist or of NumPy, which `threading` does not count, would make each worker a new
# interpreter.
forked_workers.can_fork = lambda: sys.platform == "linux" and threading.active_count() == 1

_INSTALLED = "built-in", "frozen", sys.prefix, sys.base_prefix, happysim.__path__[0]


def _is_installed(name: str) -> bool:
    # Bypass any `__getattr__`, which might import more modules.
    spec = getattr(sys.modules[name], "__dict__", {}).get("__spec__")
    return str(getattr(spec, "origin", None)).startswith(_INSTALLED)


class _ModulesSnapshot:
    """Lets pytester unload only a test's own files, instead of all that the test has imported.

    The modules that stay would keep the classes of those, and the next import would copy them.
    """

    def __init__(self, preserve: object) -> None:
        self._saved = sys.modules.copy()

    def restore(self) -> None:
        for name in sys.modules.keys() - self._saved.keys():
            if not _is_installed(name):
                del sys.modules[name]
        sys.modules.update(self._saved)


def _rewrite_no_plugin(config: pytest.Config, hook: object, *_: object) -> None:
    """Spare a session inside a test the listing of all files of the plugins, which are loaded."""
    config.pluginmanager.rewrite_hook = hook


pytester.SysModulesSnapshot = _ModulesSnapshot
pytest.Config._mark_plugins_for_rewrite = _rewrite_no_plugin


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Let one worker of xdist rewrite the assertions of a file, and the others read its cache."""
    if not (_IS_WORKER and fcntl and isinstance(collector, pytest.File)):
        return (yield)
    with collector.path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        try:
            return (yield)
        finally:
            fcntl.flock(file, fcntl.LOCK_UN)  # A forked child may still have the file open.


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> Iterator[None]:
    for item in items:
        # The search of a buggy variant ends early, so the mark of its scenario does not apply.
        if hasattr(item, "prop") and not item.prop.must_break:
            item.own_markers += getattr(item.prop.scenario.function, "pytestmark", [])
    # Searches are shared among the tests that `-m` and `-k` have left.
    yield
    bugs.share_searches(items)


# By the start of a test's id: the divisors of the search and of the runs beyond a bound. The soak
# gives the shipped properties all of both.
_SAMPLE_DIVISORS = {
    "properties/": sized((10, 120), (1, 1)),
    "tests/suites/": (20, 240),
    "tests/search/stages/test_beyond_bound.py": (1, 1),
    "": (1, 12),
}


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Size the sample that follows a bounded proof, which costs more than a small proof itself."""
    start = next(start for start in _SAMPLE_DIVISORS if item.nodeid.startswith(start))
    of_search, of_runs = _SAMPLE_DIVISORS[start]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(beyond_bound, "_WORK_OF_BFS", beyond_bound._WORK_OF_BFS // of_search)
        patch.setattr(beyond_bound, "_WORK_OF_RUNS", beyond_bound._WORK_OF_RUNS // of_runs)
        return (yield)


@pytest.hookimpl(wrapper=True, specname="pytest_runtest_protocol")
def pytest_tolerate_no_error_in_assertion_texts() -> Generator[None, object, object]:
    """Raise the errors that only cost a user the values in the text of a failed assertion."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(assertion_text, "_TOLERATED", ())
        return (yield)


@pytest.hookimpl(specname="pytest_collection_modifyitems")
def pytest_allow_unchecked(config: pytest.Config) -> None:
    """Allow unchecked properties, because many here are only inputs of the code under test."""
    config.pluginmanager.set_blocked(NEVER_CHECKED)


def pytest_collection_finish() -> None:
    """Freeze modules and tests, which live to the end, so that the collector skips them."""
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def _outside_ci() -> Iterator[None]:
    """Hide the variables by which pytest and the plugin detect CI and change their output."""
    with pytest.MonkeyPatch.context() as patch:
        for name in CI_VARIABLES:
            patch.delenv(name, raising=False)
        yield


@pytest.fixture(scope="module", autouse=True)
def _collected() -> Iterator[None]:
    """Also freeze the objects that outlive a module's tests."""
    yield
    gc.collect()
    gc.freeze()
