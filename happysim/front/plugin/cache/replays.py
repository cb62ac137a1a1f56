"""Caches the search near a passing trace. The trace's own steps are replayed each time."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from happysim.front.plugin.cache.entries import Entries
from happysim.front.plugin.cache.guarded_key import guarded_key
from happysim.front.plugin.cache.json_values import JsonValues
from happysim.search.search_key import SearchKey
from happysim.trace.bug_search import Effort
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace, dumps
from happysim.trace.legacy_replays import saved_property
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from happysim.trace.shared_search import SharedSearch
from happysim.trace.whole_scenario_search import result_in


class CachedReplay(NamedTuple):
    """The result of a replay, and why its search was not taken from the cache, or ""."""

    replayed: Replayed
    why_searched: str = ""


def replay_with_cache(
    entries: Entries | None, trace: Trace, root: Path, effort: Effort, shared: SharedSearch
) -> CachedReplay:
    """Call `replay`, with the earlier pass of `trace` if `entries` have one for the same code."""
    if entries is None:
        return CachedReplay(replay(trace, root, effort, shared))
    prop = saved_property(trace, root)
    # A replay uses the search of its property's test, if the session has made that.
    checked = shared.report_on(prop)
    name = f"{trace.source} {effort.name} {checked is not None}"

    def make_key() -> SearchKey:
        text = dumps(renamed(trace, root))
        of_test = None
        if checked is not None:
            result = result_in(checked[1], checked[0])
            # Top-ups only add runs, which leave a pass as it is.
            of_test = result.found is None, replace(result, found=None, runs=0, whole_runs=0)
        return guarded_key(prop.scenario, [prop], text, shared.share(trace, prop), repr(of_test))

    lookup = entries.look_up(name, make_key)
    earlier = JsonValues().decode(lookup.result)
    replayed = replay(trace, root, effort, shared, earlier=earlier)
    if replayed.is_cached:
        return CachedReplay(replayed)
    if replayed.broken:
        entries.remove_pass(name)
    elif lookup.key is not None:
        entries.store(name, lookup.key, JsonValues().encode(replayed.as_earlier_pass()))
    return CachedReplay(replayed, lookup.why_missing or "its steps have led to other states")
