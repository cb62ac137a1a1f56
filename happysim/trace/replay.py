"""Replays a trace as a test: does the saved bug still exist in the current code?

1. `_follow` takes the saved steps that are still enabled, and checks the property along them.
2. `compare` (`divergence/comparison.py`) says where that run first differs from the recorded one.
3. If the run shows no violation, the bug may only have moved. So `BugSearch` searches near the
   saved steps, and then the whole scenario.

The result is a `Replayed`, which also knows whether a pass is doubtful.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from happysim.content.garbage_collection import no_collection
from happysim.content.snapshots.interning import legacy_format
from happysim.errors import NoClock, ProtocolError
from happysim.model.choice import Choice
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.search.liveness.lassos import follow_lasso, follow_stall, stuttering_step
from happysim.search.liveness.piled_messages import can_pile_up
from happysim.search.programs.horizon_verdicts import doubt_at_horizon
from happysim.search.schedule import Run, follow
from happysim.search.timing.liveness import stuck_run
from happysim.spec.property import Property, PropertyError, Sort
from happysim.trace.bug_search import BugSearch, BugSearchResult, Effort
from happysim.trace.divergence.comparison import REMEDY, assumption_of, compare, cycle_header
from happysim.trace.divergence.legacy_programs import (
    as_saved,
    by_hash,
    programs_of,
    with_old_clocks,
    with_old_pace,
)
from happysim.trace.divergence.legacy_snapshots import holds_snapshots, with_current_texts
from happysim.trace.divergence.other_hash_seeds import doubt_about
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.resolve import resolve, start_of
from happysim.trace.replayed import Replayed
from happysim.trace.shared_search import SharedSearch
from happysim.worlds.world import World


def replay(
    trace: Trace, root: Path, effort: Effort = Effort.MATCH, shared: SharedSearch | None = None
) -> Replayed:
    """Take the choices of `trace` again, and search beyond them as far as `effort` says.

    `root` is the project's folder. A replay that finds no violation is evidence of a fix only with
    `Effort.FULL`. Replays of unchanged code may pass the same `shared`, so that a scenario is
    searched once. A run that leads to an error of a handler, or of the property, is a violation.

    Raises `TraceError` as `resolve` does, if the scenario lacks the trace's initial state, and if
    the trace names something that no longer exists and no violation is found.
    """
    replayed = _replay_in_this_process(trace, root, effort, shared or SharedSearch(root))
    is_clean = not (replayed.broken or replayed.is_doubtful or replayed.prop.sort is Sort.REACHABLE)
    if effort is Effort.FULL and is_clean and not replayed.exact and trace.accepted is None:
        # The run may have diverged only because this process has another hash seed.
        return replace(replayed, hash_seed_doubt=doubt_about(trace, root))
    return replayed


@patched()
@children_stopped()
def _replay_in_this_process(
    trace: Trace, root: Path, effort: Effort, shared: SharedSearch
) -> Replayed:
    prop = as_saved(resolve(trace, root), trace)
    try:
        return _searched(_closest_replay(trace, prop), effort, shared)
    except NoClock:
        raise
    except (ProtocolError, PropertyError):
        if prop.sort is Sort.REACHABLE:
            raise
        # Start again with a scenario in which such an error is a violation, and has a run.
        collecting = replace(prop, scenario=replace(prop.scenario, errors={}), case_of=prop)
        return _searched(_replay(trace, collecting), effort, shared)


# -- taking the saved steps ----------------------------------------------------------------------


def _replay(trace: Trace, prop: Property) -> Replayed:
    """Follow the schedule of `trace` and compare each state, skipping choices that are disabled."""
    prop.scenario.renew()
    world = start_of(trace, prop)
    with no_collection(world.tables.has_programs):
        run = _follow(trace, prop, world)
    divergence = compare(trace, prop, world, run)
    stuttering = None
    if trace.cycle and run.wrong is None and world.tables.declared.timing is None:
        stuttering = stuttering_step(world, trace.schedule, prop, trace.cycle)
    return Replayed(
        trace,
        prop,
        run,
        drift=divergence.drift,
        missing=divergence.missing,
        stale=divergence.stale,
        stuttering=stuttering,
    )


def _follow(trace: Trace, prop: Property, world: World) -> Run:
    """Take the steps of `trace` from `world`, checking `prop`, and return the run.

    Raises `TraceError` if the trace claims a cycle, but its recorded states do not form one.
    """
    if trace.cycle is None:
        within = assumption_of(trace, prop)
        run = follow(world, _choices_of(trace), prop, skip_missing=True, within=within)
        return _with_times(run, trace)
    # The trace is of a liveness violation: its run ends in a cycle, or is stuck.
    if not prop.is_of_liveness:
        raise TraceError(
            f"{cycle_header(trace)}: {prop.name} is not a liveness property; remove this line"
        )
    if world.tables.declared.timing is not None and not trace.loose:
        return _follow_timed(trace, prop, world, trace.cycle)
    if trace.is_stuck:
        return follow_stall(world, trace.schedule, prop)
    # The ends of a cycle need not be equal if a view hides a part, or if messages can pile up.
    if prop.liveness.view is None and not can_pile_up(world.tables):
        _check_cycle_closes(trace, trace.cycle)
    return follow_lasso(world, trace.schedule, prop, trace.cycle, trace.hot)


def _follow_timed(trace: Trace, prop: Property, world: World, cycle: int) -> Run:
    """Follow a liveness violation under a `Timing`. It counts only if all its steps are taken."""
    parsed = (Choice.parse(step.choice, step.at) for step in trace.steps)
    choices = [choice for choice in parsed if choice is not None]
    violation = stuck_run(world, prop, choices, cycle)
    if violation and list(violation.schedule) == choices:
        return violation
    return follow(world, choices, skip_missing=True)


def _check_cycle_closes(trace: Trace, cycle: int) -> None:
    """Raise `TraceError` unless the last `cycle` steps of `trace` end where they began."""
    steps = trace.first, *trace.steps
    begin = steps[-1 - cycle]
    end = steps[-1]
    is_known = "?" not in (begin.digest, end.digest)
    if is_known and begin.digest != end.digest:
        raise TraceError(
            f"{cycle_header(trace)}: these steps are not a cycle: the state is {begin.digest} in "
            f"line {begin.line}, and {end.digest} in line {end.line}. {REMEDY}"
        )


def followed_run(trace: Trace, world: World) -> Run:
    """Take those steps of `trace` from `world` that are enabled, and check no property."""
    return follow(world, _choices_of(trace), skip_missing=True)


def _choices_of(trace: Trace) -> Sequence[Choice | str]:
    """Return the choices of `trace`, with their times if it records every delivery."""
    if trace.course is None:
        return trace.schedule
    return [Choice.parse(step.choice, step.at) or step.choice for step in trace.steps]


def _with_times(run: Run, trace: Trace) -> Run:
    """Return `run` with the times that `trace` recorded for its choices."""
    steps = iter(trace.steps)
    timed = []
    for choice in run.schedule:
        saved = next((step for step in steps if step.choice == str(choice)), None)
        timed.append(choice if saved is None else replace(choice, at=saved.at))
    return replace(run, schedule=tuple(timed))


# -- traces that were saved under other rules ----------------------------------------------------


def _closest_replay(trace: Trace, prop: Property) -> Replayed:
    """Replay `trace`. If it diverges, try the rules of earlier releases, and keep the best fit."""
    best = _replay(trace, prop)
    if not best.exact and holds_snapshots(best.run):
        best = min(best, _replay_legacy(trace, prop), key=_distance)
    if not best.exact and (older := with_old_pace(prop, trace)):
        best = min(best, _replay(trace, older), key=_distance_then_violation)
    if not best.exact and (older := by_hash(prop, trace)):
        best = _if_exact(_replay(trace, older), otherwise=best)
    if best.missing and prop.sort is Sort.NO_RAISE and programs_of(best.run.worlds[0]):
        # The search for a liveness property may have found it, in which daemons go on.
        endless = replace(prop, scenario=prop.scenario.with_endless_daemons(True), case_of=prop)
        best = _if_exact(_replay(trace, endless), otherwise=best)
    if not best.exact and (older := with_old_clocks(prop, trace)):
        best = min(best, _replay(trace, older), key=_distance)
    return best


def _distance(replayed: Replayed) -> tuple[int, bool]:
    """Return a sort key for how far `replayed` is from the recorded run."""
    return len(replayed.missing), not replayed.exact


def _distance_then_violation(replayed: Replayed) -> tuple[int, bool, bool]:
    return *_distance(replayed), not replayed.broken


def _if_exact(replayed: Replayed, otherwise: Replayed) -> Replayed:
    return replayed if replayed.exact else otherwise


def _replay_legacy(trace: Trace, prop: Property) -> Replayed:
    """Replay `trace` with snapshots in the legacy format, and repeat that run in today's."""
    with legacy_format():
        legacy = _replay(trace, prop)
    current = _replay(with_current_texts(trace, legacy.run), prop)
    if len(current.missing) > len(legacy.missing):
        return replace(current, trace=trace)
    return replace(current, trace=trace, drift=legacy.drift, missing=legacy.missing)


# -- searching beyond the saved steps ------------------------------------------------------------


def _searched(replayed: Replayed, effort: Effort, shared: SharedSearch) -> Replayed:
    """Return `replayed` after a search for its bug, as far as `effort` says.

    Raises `TraceError` if there is no violation, and the trace names something that is gone.
    """
    search = BugSearch(replayed.trace, replayed.prop, replayed.run, replayed.exact, effort, shared)
    result = _with_search_result(replayed, search.result())
    if effort is Effort.FULL and result.searched.found is None:
        # If the only doubt is that a larger search has found the bug, search that far too.
        could_help = result.is_doubtful and not result.changed_setup
        if could_help and (size_so_far := result.smaller_search):
            result = _with_search_result(replayed, search.enlarged(result.searched, size_so_far))
    if result.broken:
        return result
    if result.stale:
        raise TraceError(
            f"{result.stale}; no violation was found near the schedule either. If it was "
            "renamed, rename it in the trace; if it was removed, delete the trace or its lines"
        )
    return replace(result, cut_off=doubt_at_horizon(result.prop, result.run.worlds[-1]))


def _with_search_result(replayed: Replayed, searched: BugSearchResult) -> Replayed:
    """Return `replayed` with the violation that was `searched` for, if one was found."""
    prop, run = replayed.prop, replayed.run
    if searched.found is not None:
        prop, run = searched.found
    elif searched.is_impossible:  # The saved steps are a violation, but no clock allows them.
        run = replace(run, wrong=None)
    return replace(replayed, prop=prop, run=run, searched=searched)
