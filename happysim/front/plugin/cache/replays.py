"""Caches the search near a passing trace. The trace's own steps are replayed each time."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from happysim.front.plugin.cache.entries import Entries, Lookup, why_not_stored
from happysim.front.plugin.cache.guarded_key import guarded_key
from happysim.front.plugin.cache.json_values import JsonValues
from happysim.front.plugin.cache.key_sharing import shared_key
from happysim.search.search_key import CannotKey
from happysim.spec.property import Property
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

    of_test = None
    if checked is not None:
        result = result_in(checked[1], checked[0])
        # Top-ups only add runs, which leave a pass as it is.
        of_test = result.found is None, replace(result, found=None, runs=0, whole_runs=0)
    options = ascii((dumps(renamed(trace, root)), shared.share(trace, prop), of_test))
    lookup = _look_up(entries, name, prop, options)
    if lookup.key is None:
        replayed = replay(trace, root, effort, shared)
        entries.first_read(prop.scenario).record("a trace of its scenario has no key")
        entries.remove_pass(name)
        return CachedReplay(replayed, lookup.why_missing)
    reads = entries.observer(prop.scenario, lookup.key)
    earlier = None if reads.first else JsonValues().decode(lookup.result)
    replayed = reads.run(partial(replay, trace, root, effort, shared, earlier=earlier))
    if replayed.is_cached:
        return CachedReplay(replayed)
    entries.remove_pass(name)
    if reads.first:
        return CachedReplay(replayed, why_not_stored(reads.first))
    if not replayed.broken:
        try:
            entries.store(name, lookup.key, JsonValues().encode(replayed.as_earlier_pass()))
        except CannotKey as error:
            return CachedReplay(replayed, why_not_stored(error))
    return CachedReplay(replayed, lookup.why_missing or "its steps have led to other states")


def _look_up(entries: Entries, name: str, prop: Property, options: str) -> Lookup:
    if (key := shared_key(prop)) is not None:
        lookup = entries.look_up(name, partial(key.with_options, options))
        if lookup.result is not None:
            return lookup
    # A search needs a new key, because others may have memoized a read since that one.
    return entries.look_up(name, lambda: guarded_key(prop.scenario, [prop]).with_options(options))
