"""Jepsen's `unique-ids`: no two successful calls of `generate` return the same value."""

from __future__ import annotations

from happysim.content.freeze import Frozen, freeze
from happysim.content.plain_text import count_of
from happysim.histories.check.workloads.finding import Finding, Settings, completed
from happysim.histories.recording import FileError, Recording, shown


def check_unique_ids(found: Recording, settings: Settings) -> Finding:
    """Check that all ids are distinct."""
    first, repeated = dict[Frozen, int](), dict[int, int]()
    for row in settings.limits.each(completed(found, "generate")):
        if found.results[row] is None:
            raise FileError.at(
                found.lines[row], "the call succeeded, but has no id; pass --column result=NAME"
            )
        earlier = first.setdefault(freeze(found.results[row]), row)
        if earlier != row:
            repeated.setdefault(earlier, row)
    for one, other in repeated.items():
        why = (
            f"The calls on lines {found.lines[one]} and {found.lines[other]} both returned "
            f"{shown(found.results[one])}."
        )
        return Finding(False, count_of(len(repeated), "duplicate id"), (one, other), why)
    return Finding(True) if first else Finding(None, "no call succeeded, so nothing was checked")
