"""Reasons to doubt that a replay without a violation shows a fix; see `Replayed.is_doubtful`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from happysim.search.programs.horizon_verdicts import doubt_at_horizon
from happysim.spec.property import Sort
from happysim.spec.search_size import SearchSize
from happysim.trace.divergence.other_hash_seeds import doubt_about
from happysim.trace.replayed import Replayed


def size_if_too_small(replayed: Replayed) -> SearchSize | None:
    """Return the size of the replay's search, if the only doubt is that a larger one found the bug.

    Otherwise return None. If the scenario has changed, no search of the same size would settle it.
    """
    has_found_nothing = replayed.searched.found is None
    if has_found_nothing and replayed.is_doubtful and not replayed.changed_setup:
        return replayed.smaller_search
    return None


def with_horizon_doubt(replayed: Replayed) -> Replayed:
    """Note in `replayed` if its property is still false when the horizon cuts its run."""
    return replace(replayed, cut_off=doubt_at_horizon(replayed.prop, replayed.run.worlds[-1]))


def with_hash_seed_doubt(
    replayed: Replayed, root: Path, announce: Callable[[str], None] | None = None
) -> Replayed:
    """Note in `replayed` if it may have diverged only because this process has another hash seed.

    `announce` gets a line before other hash seeds are tried.

    Raises `TraceError` if the trace still fails under another hash seed.
    """
    is_clean = not (replayed.broken or replayed.is_doubtful or replayed.prop.sort is Sort.REACHABLE)
    is_accepted_by_user = replayed.trace.accepted is not None
    if is_clean and not replayed.exact and not is_accepted_by_user:
        return replace(replayed, hash_seed_doubt=doubt_about(replayed.trace, root, announce))
    return replayed
