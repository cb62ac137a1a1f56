"""What `happysim check --for` and `pytest --happysim-for` share: their options and their output."""

from __future__ import annotations

import argparse
import math
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from happysim.errors import ScenarioError
from happysim.front.discovery.property_files import cases_in
from happysim.front.reporting.long_summary import LongSummary, Unchecked, Why
from happysim.front.reporting.trace_commands import quoted
from happysim.runner.worker_searches import Search
from happysim.spec.partial_samples import has_got_no_time
from happysim.spec.property import Property
from happysim.spec.suite import scenario_name_of

if TYPE_CHECKING:
    from happysim.runner.series import Series

_SHRINKING_MIN = 2.0  # in seconds
HELP_FOR = (
    "after the ordinary check, go on with fresh seeds on all cores until DURATION has passed, such "
    "as 90s, 30m or 8h, and list the distinct findings; a proved property gets no more runs"
)
HELP_JOB = "repeat only job N of a check with --for, with its seed, in this process"


def duration(text: str) -> float:
    """Parse a duration, and return its seconds."""
    from happysim.runner.long_check import seconds_of  # noqa: PLC0415 - for a quick start

    try:
        return seconds_of(text)
    except ScenarioError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def shrinking_seconds(limit: float | None, left: float) -> float | None:
    """Return the time for shrinking: its `limit`, but not much more than is `left` of the check."""
    return limit if left == math.inf else min(limit or math.inf, max(left, _SHRINKING_MIN))


def common_name(search: Search) -> str:
    """Return the name that selects exactly the properties of `search` in their suite, or ""."""
    name = scenario_name_of(search.properties[0])
    every = cases_in(search.home) if name and search.home else ()
    is_whole = sum(scenario_name_of(each) == name for each in every) == len(search.properties)
    return name if is_whole else ""


def repeat_line(words: Sequence[str]) -> str:
    """Return the line with the command `words`, which repeats a job."""
    return f"find it again: {quoted(words)}"


def add_jobs(summary: LongSummary, every: Sequence[Series], files: Mapping[Property, str]) -> None:
    """Add to `summary` the jobs of `every` series, or why an open one has had none.

    `files` has the file of each property.
    """
    titles = [scenario_name_of(e.search.properties[0]) or str(e.search.scenario) for e in every]
    for title, series in zip(titles, every, strict=True):
        first = series.search.properties[0]
        name = first.name if titles.count(title) > 1 else title
        if series.totals.jobs:
            summary.jobs.append(f"{name}: {series.totals}")
        elif series.is_open and not has_got_no_time(series.report):
            why = "no time was left" if series.search.takes_jobs else "its strategy has no seed"
            summary.unchecked.append(Unchecked(Why.NO_JOBS, files[first], name, why))
