"""`pytest --happysim-for`: shares the time among the searches, and says how to repeat a job.

Properties with the same fixtures get their jobs together, during the test of the first.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pytest

from happysim.front.long_checks import common_name
from happysim.front.plugin.keys import BEGAN
from happysim.runner.long_check import LongCheck
from happysim.runner.series import Series
from happysim.spec.suite import invariant_of


def share_of(
    config: pytest.Config, given: Mapping[str, Any], now: int, left: int, total: int
) -> LongCheck:
    """Return the check for `now` of the searches that are `left`, of so many in `total`.

    `given` has the session's search options.
    """
    seconds, job = config.getoption("happysim_for"), config.getoption("happysim_job")
    check = LongCheck.of(seconds, job, *map(given.get, ("seed", "workers", "executor")))
    check.goes_on = not config.getvalue("maxfail")
    check.deadline -= time.perf_counter() - config.stash[BEGAN]
    share = check.seconds_left * now / max(now, left)
    # A worker of xdist does not know which searches the others have made.
    if seconds and (workers := getattr(config, "workerinput", {}).get("workercount")):
        share = min(check.seconds_left, seconds * now * workers / total)
    return replace(check, deadline=time.perf_counter() + share)


def repeat_words(
    config: pytest.Config, items: Sequence[Any], series: Series, seed: int, job: int
) -> list[str]:
    """Return the command that repeats the `job` of `series` with `seed`, for its tests `items`."""
    words = [str(config.cwd_relative_nodeid(each.nodeid)) for each in items]
    if items[1:] and common_name(series.search):
        name = items[0].prop.name
        words = [words[0].partition("::")[0], "-k", name.removeprefix(invariant_of(name))]
    return ["pytest", *words, "--happysim-seed", str(seed), "--happysim-job", str(job)]
