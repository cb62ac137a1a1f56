"""Jepsen's `unique-ids`: no two successful calls of `generate` return the same value."""

from __future__ import annotations

from happysim.content.freeze import Frozen, freeze
from happysim.histories.check.workloads.finding import Finding, Settings, completed, counted
from happysim.histories.recording import Recording


def check_unique_ids(found: Recording, settings: Settings) -> Finding:
    """Check that all ids are distinct."""
    first, repeated = dict[Frozen, int](), dict[int, int]()
    for row in settings.limits.each(completed(found, "generate")):
        earlier = first.setdefault(freeze(found.results[row]), row)
        if earlier != row:
            repeated.setdefault(earlier, row)
    for one, other in repeated.items():
        why = (
            f"The calls on lines {found.lines[one]} and {found.lines[other]} both returned "
            f"{found.results[one]!r:.60}."
        )
        return Finding(False, counted(len(repeated), "duplicate id"), (one, other), why)
    return Finding(True)
