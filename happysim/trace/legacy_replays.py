"""Replays a trace under the rules of earlier releases, if it diverges under today's.

A trace does not say which release saved it. So each set of rules that may apply is tried, until one
reproduces the recorded run. On a tie, the replay so far is kept.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from happysim.content.snapshots.interning import legacy_format
from happysim.model.raised import Tolerated, raised_in
from happysim.spec.property import Property, Sort
from happysim.trace.changes import raised
from happysim.trace.divergence.legacy_programs import (
    as_saved,
    by_hash,
    programs_of,
    with_old_clocks,
    with_old_names,
    with_old_pace,
)
from happysim.trace.divergence.legacy_snapshots import holds_snapshots, with_current_texts
from happysim.trace.file.format import Trace
from happysim.trace.file.resolve import resolve
from happysim.trace.file.rules import with_old_steps, with_old_wakes
from happysim.trace.replayed import Replayed

_Replay = Callable[[Trace, Property], Replayed]
# A saved run may lead past such errors to its own failure, which may be a caught assertion.
_TOLERATED = (
    Tolerated.UNCAUGHT_EXCEPTIONS,
    Tolerated.UNCAUGHT_EXCEPTIONS | Tolerated.CAUGHT_ASSERTIONS,
)


def saved_property(trace: Trace, root: Path) -> Property:
    """Return the property of `trace`, with its programs set up as the release that saved it did."""
    return as_saved(resolve(trace, root), trace)


def follow_under_best_rules(trace: Trace, prop: Property, replay: _Replay) -> Replayed:
    """Replay `trace` under today's rules, or under older ones if those fit it better.

    `replay` takes the steps of a trace and compares the states.
    """
    ends: list[str | None] = []

    def replay_noting_end(trace: Trace, prop: Property) -> Replayed:
        replayed = replay(trace, prop)
        ends.append(replayed.run.wrong or raised(replayed.run))
        return replayed

    best = _under_best_steps(trace, prop, replay_noting_end)
    if _has_saved_failure(best) or not any(map(raised_in, ends)):
        return best
    for tolerated in _TOLERATED:
        older = replace(prop, scenario=replace(prop.scenario, tolerated=tolerated), case_of=prop)
        if _has_saved_failure(replayed := _under_best_steps(trace, older, replay)):
            return replayed
    return best


def _has_saved_failure(replayed: Replayed) -> bool:
    return replayed.exact and replayed.broken and not replayed.finds_other_failure


def _under_best_steps(trace: Trace, prop: Property, replay: _Replay) -> Replayed:
    """Replay `trace` with the steps of the release that fit it best."""
    best = replay(trace, prop)
    if best.exact:
        return best
    if older := with_old_steps(prop, best.run.worlds[0]):
        best = _with_joined_steps(best, replay(trace, older))
        if best.exact:
            return best
        prop = older  # The rules below are of still earlier releases.
    if older := with_old_names(prop, trace):
        prop = older  # The rules below are of still earlier releases, which had these names too.
        best = min(best, replay(trace, prop), key=_distance)
    if not best.exact and holds_snapshots(best.run):
        best = min(best, _replay_legacy(trace, prop, replay), key=_distance)
    if not best.exact and (older := with_old_pace(prop, trace)):
        best = min(best, replay(trace, older), key=_distance_then_violation)
    if not best.exact and (older := by_hash(prop, trace)):
        best = _if_exact(replay(trace, older), otherwise=best)
    if not best.exact and best.run.worlds[0].tables.externals:
        as_printed = replace(prop.scenario, has_old_send_order=True)
        older = replace(prop, scenario=as_printed, case_of=prop)
        best = _if_exact(replay(trace, older), otherwise=best)
    if not best.exact and (older := with_old_wakes(prop, best.run.worlds[0])):
        best = _with_joined_steps(best, replay(trace, older))
    if best.missing and prop.sort is Sort.NO_RAISE and programs_of(best.run.worlds[0]):
        # The search for a liveness property may have found it, in which daemons go on.
        endless = replace(prop, scenario=prop.scenario.with_endless_daemons(True), case_of=prop)
        best = _if_exact(replay(trace, endless), otherwise=best)
    if not best.exact and (older := with_old_clocks(prop, trace)):
        best = min(best, replay(trace, older), key=_distance)
    return best


def _with_joined_steps(today: Replayed, joined: Replayed) -> Replayed:
    """Return the better of two replays of a trace. `joined` makes one step of two of today's."""
    if _distance(joined) >= _distance(today):
        return today
    # A property of steps may reject two handlers in one step, although it accepts each.
    if joined.broken and joined.prop.sort is not Sort.STEP_ALWAYS:
        return joined
    # The search that follows must have all of today's states.
    return replace(today, drift=joined.drift, missing=joined.missing)


def _distance(replayed: Replayed) -> tuple[int, bool]:
    """Return a sort key for how far `replayed` is from the recorded run."""
    return len(replayed.missing), not replayed.exact


def _distance_then_violation(replayed: Replayed) -> tuple[int, bool, bool]:
    return *_distance(replayed), not replayed.broken


def _if_exact(replayed: Replayed, otherwise: Replayed) -> Replayed:
    return replayed if replayed.exact else otherwise


def _replay_legacy(trace: Trace, prop: Property, replay: _Replay) -> Replayed:
    """Replay `trace` with snapshots in the legacy format, and repeat that run in today's."""
    with legacy_format():
        legacy = replay(trace, prop)
    current = replay(with_current_texts(trace, legacy.run), prop)
    if len(current.missing) > len(legacy.missing):
        return replace(current, trace=trace)
    return replace(current, trace=trace, drift=legacy.drift, missing=legacy.missing)
