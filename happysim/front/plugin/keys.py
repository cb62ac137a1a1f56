"""The names under which the parts of the plugin share data through pytest's objects.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

from typing import Any

import pytest

# The mark of a test that is checked over all its schedules, and the name of its user property.
MARK = "every_order"
# On the definition of a fixture: its function before any other plugin has wrapped it.
DECLARED = "happysim_declared"
# Stashed on our items: the counterexample or exception with which the item failed, or None.
FAILURE = pytest.StashKey[Any]()
# The user property of an item whose search was taken from the cache.
CACHED = "cached"
# The user property of a trace's item that says what `--happysim-update` has done to its file.
UPDATED = "happysim_update"
# Stashed on our items, and copied to their reports: the `Row` as JSON, or "" if there is no
# verdict.
ROW = pytest.StashKey[str]()
# Stashed on our items, and copied to their reports: a line on why no cached pass was used.
WHY_SEARCHED = pytest.StashKey[str]()
# Stashed on the configuration: the `time.perf_counter()` at the start of pytest.
BEGAN = pytest.StashKey[float]()
# Likewise: the `time.time_ns()` before the user's code was imported.
BEFORE_IMPORTS_NS = pytest.StashKey[int]()
# Stashed on the configuration: the properties that were not collected, because tests use them.
LEFT_TO_TESTS = pytest.StashKey[list[str]]()
# The name under which the hooks of `never_checked.py` are registered.
NEVER_CHECKED = "happysim-never-checked"
# The name under which the hooks of `trace_folders.py` are registered.
TRACE_FOLDERS = "happysim-trace-folders"
# Stashed on the configuration: the parts of a `LongSummary`, as JSON, that no report carries yet.
LONG_PARTS = pytest.StashKey[list[str]]()
# The user properties of a member that its failed suite has cut short, or has not started. Each
# holds the name of the member.
CUT_MEMBER = "happysim_cut"
SKIPPED_MEMBER = "happysim_skipped"
# Stashed on a failed item in a worker of xdist, and copied to its report: the key of its suite if
# the rest of that is skipped, and a diagram to print at once. Either may be "".
FAILED_SUITE = pytest.StashKey[tuple[str, str]]()
# Stashed on the configuration of such a worker: the keys that all workers have reported so far.
STOPPED_SUITES = pytest.StashKey[list[str]]()
