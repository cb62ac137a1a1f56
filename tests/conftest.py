"""Settings that every test shares."""

import gc
import os
import sys
import threading
from collections.abc import Iterator

import pytest
from hypothesis import settings

from happysim.cluster import forked_workers
from properties.support.sizes import sized
from tests.quality import bugs
from tests.support import long_searches

# Use the same examples on every run and machine, so that failures are reproducible. There is no
# deadline, because an example's duration depends on the machine.
settings.register_profile("happysim", derandomize=True, deadline=None, max_examples=sized(15, 100))
settings.load_profile("happysim")

# With the default threshold, garbage collection takes a tenth of the test time.
gc.set_threshold(500_000)

if "PYTEST_XDIST_WORKER" in os.environ:
    # xdist already uses every CPU. Tests that need several workers set the number themselves.
    forked_workers.processors = lambda: 1
    # Its thread, which `threading` does not count, would make each worker a new interpreter.
    forked_workers.can_fork = lambda: sys.platform == "linux" and threading.active_count() == 1


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> Iterator[None]:
    # Marks must be set before `-m` selects by them, and searches are shared among what is left.
    long_searches.mark(items)
    long_searches.thin(items)
    yield
    bugs.share_searches(items)


def pytest_collection_finish() -> None:
    """Freeze modules and tests, which live to the end, so that the collector skips them."""
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def _collected() -> Iterator[None]:
    """Also freeze the objects that outlive a module's tests."""
    yield
    gc.collect()
    gc.freeze()
