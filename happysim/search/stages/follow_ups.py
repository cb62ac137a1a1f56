"""The smaller searches that may follow the main one. Each returns the report with its results."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from happysim.search.stages.watched import EndedSearch
from happysim.search.strategies.portfolio import after_memory
from happysim.spec.report import Report


def continued_with_guided_runs(
    report: Report, search: EndedSearch, explore: Callable[..., Report]
) -> Report:
    """Free the memory that `search` has filled. The default strategy then goes on, if it has time.

    `explore` is `happysim.explore`.
    """
    search.release_memory()
    bounds = search.bounds
    explore_again = partial(
        explore,
        search.scenario,
        max_worlds=bounds.max_worlds,
        memory_mib=bounds.memory_mib,
        within=bounds.within,
        history=bounds.history,
        progress=search.progress,
        past_exceptions=False,
    )
    return after_memory(report, bounds, explore_again)


def sampled_beyond_bound(report: Report, search: EndedSearch) -> Report:
    """Sample runs that go beyond `within`, if `search` had such a bound."""
    if not search.bounds.has_size_bound:
        return report
    from happysim.search.beyond_bound import with_sample_beyond_bound  # noqa: PLC0415 - slow

    seconds_used = search.watchdog.lasted
    return with_sample_beyond_bound(report, search.properties, search.bounds, seconds_used)
