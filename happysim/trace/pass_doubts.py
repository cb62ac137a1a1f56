"""Reasons to doubt that a replay without a violation shows a fix; see `Replayed.is_doubtful`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from happysim.model.note import LIKELY_BUG, Note, NoteKind, answered
from happysim.search.programs.horizon_verdicts import doubt_at_horizon
from happysim.search.strategies.guided import guided
from happysim.search.vacuity.witnesses import is_tested_along
from happysim.spec.assumptions import assumed_in
from happysim.spec.convergence.answers import Answer, waiver_for
from happysim.spec.property import Sort
from happysim.trace.bug_search import BugSearch, Effort
from happysim.trace.divergence.other_hash_seeds import doubt_about
from happysim.trace.file.format import TraceError
from happysim.trace.replayed import Replayed
from happysim.trace.whole_scenario_search import explore_briefly, plain_doubt, result_in

# So many runs look for something to check, if the saved steps no longer lead to it.
_RUNS_FOR_WITNESS = 300
# With these answers, an edit may only have hidden that the replicas differ for good.
_NO_REPAIR = (
    Answer.NEEDS_WRITE,
    Answer.KEEPS_CHANGING,
    Answer.OTHER_TIMING,
    Answer.UNDONE,
    Answer.UNFINISHED,
    Answer.UNCOMPARED,
)


def questioned_pass(
    followed: Replayed, passed: Replayed, search: BugSearch, effort: Effort
) -> Replayed:
    """Return `passed` with its doubts, or the violation that a larger search finds.

    `passed` is `followed` after `search`. Raises `TraceError` if the trace of a reached goal names
    something that no longer exists.
    """
    result = passed
    # If the scenario has changed, no search of the same size would settle it.
    own_size = None if passed.may_hide_bug else passed.smaller_search
    if effort is Effort.FULL and own_size:
        result = followed.with_search(search.enlarged(passed.searched, own_size))
        if result.broken:
            return result
    if result.stale and result.prop.sort is Sort.REACHABLE:
        raise TraceError(f"{result.stale}; rename it in the trace, or delete the trace")
    if not _is_accepted(result) and (untested := _why_untested(result)):
        result = replace(result, untested=untested)
    elif effort is Effort.FULL:
        result = _with_evidence_checked(result)
    # A daemon's run is cut after so many timers. If the property was still false then, say so.
    cut_off = doubt_at_horizon(result.prop, result.run.worlds[-1])
    return replace(result, cut_off=cut_off, doubts=_doubts_of_check(result))


def _doubts_of_check(replayed: Replayed) -> tuple[Note, ...]:
    """Return the open doubts that the steps and the searches of `replayed` have met."""
    tables = replayed.run.worlds[0].tables
    of_steps = [answered(note, tables.allows) for note in assumed_in(tables, replayed.run.kind)]
    notes = (*of_steps, *replayed.searched.scenario.doubts)
    return tuple(dict.fromkeys(plain_doubt(note) for note in notes if note.is_doubt))


def _with_evidence_checked(replayed: Replayed) -> Replayed:
    """Return `replayed` with the note of a check that says why it could not have failed."""
    prop = replayed.prop
    steps = len(replayed.trace.steps)
    if _is_accepted(replayed) or prop.sort is Sort.REACHABLE:
        return replayed
    searched = replayed.searched.scenario
    died = [note.text for note in searched.warnings if note.detail == LIKELY_BUG]
    if died and replayed.followed < steps:
        return replace(replayed, untested=died[0])
    if not (searched.is_complete or searched.is_of_check):
        # The search was too short to say that something never happens.
        tables = replayed.run.world.tables
        is_costly = tables.has_programs or tables.externals or replayed.trace.loose
        runs = guided(runs=_RUNS_FOR_WITNESS)
        if is_costly or is_tested_along(prop, replayed.run.worlds, runs):
            return replayed
        searched = result_in(explore_briefly([prop], runs, None), prop)
        if searched.found is not None:
            return replayed.with_search(replayed.searched.with_larger(searched))
    lacks = [note.text for note in searched.warnings if note.kind is NoteKind.VACUOUS]
    return replace(replayed, untested=lacks[0]) if lacks else replayed


def _is_accepted(replayed: Replayed) -> bool:
    accepted = replayed.trace.accepted
    return accepted is not None and replayed.followed >= min(accepted, len(replayed.trace.steps))


def _why_untested(replayed: Replayed) -> str:
    """Return why the saved steps of `replayed` show nothing about the current code, or ""."""
    if replayed.stale:
        return "the trace names something that no longer exists"
    return _why_end_is_undecided(replayed)


def _why_end_is_undecided(replayed: Replayed) -> str:
    """Return why the replicas of `converges` have no repair at the end of the run, or ""."""
    divergence = replayed.prop.divergence
    world = replayed.run.worlds[-1]
    continuations = divergence and divergence.continuations(world)
    if not continuations or waiver_for(replayed.prop.name) in world.tables.allows:
        return ""
    counted = continuations.outcome(world).counted_for(replayed.prop.name)
    return f"after its last step, {counted.why}" if counted.answer in _NO_REPAIR else ""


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
        doubt = doubt_about(replayed.trace, replayed.run, root, announce)
        return replace(replayed, hash_seed_doubt=doubt)
    return replayed


def reject_if_hidden_by_hash_seed(
    replayed: Replayed, root: Path, announce: Callable[[str], None] | None = None
) -> None:
    """Raise `TraceError` if the trace that `replayed` passes fails under another hash seed.

    A replay with a doubt tries none. Call this before that doubt is accepted.
    """
    if replayed.is_doubtful and not (replayed.exact or replayed.hash_seed_doubt):
        doubt_about(replayed.trace, replayed.run, root, announce)
