"""Replays a trace as a test: does the saved bug still exist in the current code?

1. `_follow_and_compare` takes the saved steps that are still enabled, checks the property along
   them, and says where that run differs from the recorded one.
2. If the run shows no violation, the bug may only have moved. So `_search_for_bug` searches near
   the saved steps, and then the whole scenario.

The `Effort` says how far stage 2 goes:

    MATCH    near the steps, and only if the run differs; enough to draw a saved run
    NEARBY   near the steps; for a caller that searches the scenario itself
    FULL     also the whole scenario; for a test, whose pass is taken for a fix

The result is a `Replayed`. It is `broken` if either stage has found a violation, and `exact` if
every saved step was taken and has led to the recorded state. A pass may have a *doubt*: a reason to
think that the bug is still there, which the user sees as a warning.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from happysim.errors import ProtocolError
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.spec.property import Property, PropertyError
from happysim.trace.bug_search import BugSearch, Effort
from happysim.trace.divergence.comparison import compare
from happysim.trace.divergence.legacy_programs import as_saved
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.resolve import resolve, start_of
from happysim.trace.legacy_replays import closest_under_older_rules
from happysim.trace.pass_doubts import size_if_too_small, with_hash_seed_doubt, with_horizon_doubt
from happysim.trace.replayed import Replayed
from happysim.trace.saved_steps import followed_run, stuttering_step_of, take_saved_steps
from happysim.trace.shared_search import SharedSearch
from happysim.trace.user_errors import can_be_violation, with_errors_as_violations

__all__ = ["Effort", "followed_run", "replay"]


def replay(
    trace: Trace,
    root: Path,
    effort: Effort = Effort.MATCH,
    shared: SharedSearch | None = None,
    announce: Callable[[str], None] | None = None,
) -> Replayed:
    """Take the choices of `trace` again, and search beyond them as far as `effort` says.

    `root` is the project's folder. A replay that finds no violation is evidence of a fix only with
    `Effort.FULL`. Replays of unchanged code may pass the same `shared`, so that a scenario is
    searched once. A run that leads to an error of a handler, or of the property, is a violation.
    `announce` gets a line before other hash seeds are tried, which is slow.

    Raises `TraceError` as `resolve` does, if the scenario lacks the trace's initial state, and if
    the trace names something that no longer exists and no violation is found.
    """
    replayed = _replay_in_this_process(trace, root, effort, shared or SharedSearch(root))
    if effort is not Effort.FULL:
        return replayed
    # The order of a program's sets depends on PYTHONHASHSEED, so a changed run proves no fix yet.
    return with_hash_seed_doubt(replayed, root, announce)


@patched()  # It intercepts clocks and I/O for the sandbox.
@children_stopped()  # It ends the processes of external nodes afterwards.
def _replay_in_this_process(
    trace: Trace, root: Path, effort: Effort, shared: SharedSearch
) -> Replayed:
    """Find the property that `trace` names, and run both stages."""
    prop = resolve(trace, root)
    prop = as_saved(prop, trace)  # Earlier releases set up a scenario's programs differently.
    try:
        followed = _follow_and_compare(trace, prop)
        if not followed.exact:  # Perhaps the code is the same, but happysim's rules have changed.
            followed = closest_under_older_rules(followed, _follow_and_compare)
        return _search_for_bug(followed, effort, shared)
    except (ProtocolError, PropertyError) as error:
        # The user's code has an error. Start again, to report it as a violation with its run.
        if not can_be_violation(error, prop):
            raise
        followed = _follow_and_compare(trace, with_errors_as_violations(prop))
        return _search_for_bug(followed, effort, shared)


def _follow_and_compare(trace: Trace, prop: Property) -> Replayed:
    """Take the steps of `trace`, and compare each state with the recorded one."""
    prop.scenario.renew()  # Discard its cached steps.
    start = start_of(trace, prop)
    run = take_saved_steps(trace, prop, start)
    divergence = compare(trace, prop, start, run)
    return Replayed(
        trace,
        prop,
        run,
        drift=divergence.drift,  # the first difference
        missing=divergence.missing,  # the saved steps that could not be taken
        stale=divergence.stale,  # a name in the trace that the code no longer has
        stuttering=stuttering_step_of(trace, prop, start, run),  # why a saved cycle is unfair now
    )


def _search_for_bug(followed: Replayed, effort: Effort, shared: SharedSearch) -> Replayed:
    """Return `followed` after a search for its bug, as far as `effort` says."""
    search = BugSearch(followed.trace, followed.prop, followed.run, followed.exact, effort, shared)
    result = followed.with_search(search.result())

    # A pass says little if the bug was found by a larger search than this one. So search that far.
    size_so_far = size_if_too_small(result) if effort is Effort.FULL else None
    if size_so_far:
        larger = search.enlarged(result.searched, size_so_far)
        result = followed.with_search(larger)

    if result.broken:
        return result
    if result.stale:  # The trace names a node, message or timer that the code no longer has.
        raise TraceError(
            f"{result.stale}; no violation was found near the schedule either. If it was "
            "renamed, rename it in the trace; if it was removed, delete the trace or its lines"
        )
    # A daemon's run is cut after so many timers. If the property was still false then, say so.
    return with_horizon_doubt(result)
