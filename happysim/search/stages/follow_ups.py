"""The sample that follows a search within a bound."""

from __future__ import annotations

from happysim.search.stages.watched import EndedSearch
from happysim.spec.report import Report


def sampled_beyond_bound(report: Report, search: EndedSearch) -> Report:
    """Sample runs that go beyond `within`, if `search` had such a bound."""
    if not search.bounds.has_size_bound:
        return report
    from happysim.search.beyond_bound import with_sample_beyond_bound  # noqa: PLC0415 - slow

    seconds_used = search.watchdog.lasted
    return with_sample_beyond_bound(report, search.properties, search.bounds, seconds_used)
