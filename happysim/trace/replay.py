"""Replays a trace as a test: does the saved bug still exist in the current code?

1. Follow: take the saved steps that are still enabled, check the property along them, and say where
   that run differs from the recorded one.
2. Search: if the run shows no violation, the bug may only have moved. So search near the saved
   steps, and then the whole scenario.
3. Question the pass: if that finds nothing either, look for a reason to think that the bug is still
   there, such as that the scenario has lost its fault. A replay with such a *doubt* is no pass.

If a stage finds another failure than the saved one, the first two are repeated without it.

The `Effort` says how far stages 2 and 3 go:

    effort   used for                      searches                    to remove a doubt
    -------  ----------------------------  --------------------------  ------------------------
    STEPS    a replay before a full check  nothing, if the steps pass  does nothing
    MATCH    drawing a saved run           nearby, if the run differs  does nothing
    NEARBY   a replay beside a full check  nearby                      does nothing
    FULL     a regression test             nearby, then the scenario   more search; hash seeds

The result is a `Replayed`. It is `broken` if any stage has found a violation, and `exact` if
every saved step was taken and has led to the recorded state.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from happysim.errors import NoClock, ProtocolError
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.search.programs.single_run import as_single_run
from happysim.search.schedule import follow_under
from happysim.spec.failure_kinds import skipping_with_parts
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.run_rules import RunRules
from happysim.trace.bug_search import BugSearch, Effort
from happysim.trace.divergence.comparison import compare
from happysim.trace.file.format import Trace
from happysim.trace.file.resolve import start_of
from happysim.trace.legacy_replays import follow_under_best_rules, saved_property
from happysim.trace.minimality import is_claim_outdated
from happysim.trace.moved_items import on_own_item
from happysim.trace.pass_doubts import questioned_pass, with_hash_seed_doubt
from happysim.trace.replayed import EarlierPass, Replayed
from happysim.trace.saved_failure import is_saved_failure
from happysim.trace.saved_steps import followed_run, stuttering_step_of, take_saved_steps
from happysim.trace.shared_search import SharedSearch

__all__ = ["Effort", "followed_run", "replay"]


def replay(
    trace: Trace,
    root: Path,
    effort: Effort = Effort.MATCH,
    shared: SharedSearch | None = None,
    announce: Callable[[str], None] | None = None,
    *,
    earlier: EarlierPass | None = None,
) -> Replayed:
    """Take the choices of `trace` again, and search beyond them as far as `effort` says.

    `root` is the project's folder. A replay that finds no violation is evidence of a fix only with
    `Effort.FULL`. Replays of unchanged code may pass the same `shared`, so that a scenario is
    searched once. `announce` gets a line before other hash seeds are tried, which is slow. An
    `earlier` pass of the same trace on the same code takes the place of stages 2 and 3.

    A run to an error of a handler or of the property is a violation; see `_counts_as_violation`.

    Raises `TraceError` if the trace's property, scenario or initial state no longer exists. A
    step that names something which no longer exists raises it only if no violation is found.
    """
    shared = shared or SharedSearch(root)
    replay_on = partial(_replay_item, root=root, effort=effort, shared=shared, announce=announce)
    return on_own_item(replay_on(trace, earlier=earlier), root, replay_on)


def _replay_item(
    trace: Trace,
    root: Path,
    effort: Effort,
    shared: SharedSearch,
    announce: Callable[[str], None] | None,
    earlier: EarlierPass | None = None,
) -> Replayed:
    """Replay `trace` on the property that it names. In a list, it may be of another item."""
    # Intercept clocks and I/O for the sandbox, and end the processes of external nodes afterwards.
    with patched(), children_stopped():
        prop = saved_property(trace, root)
        try:
            replayed = _follow_and_search(trace, prop, effort, shared, earlier)
        except (ProtocolError, PropertyError) as error:
            if not _counts_as_violation(error, prop):
                raise
            # A run to that error helps more than its traceback, so start again and find one.
            replayed = _follow_and_search(trace, _with_errors_as_violations(prop), effort, shared)
        else:
            if replayed.finds_other_failure:
                replayed = _past_other_failure(replayed, prop, effort, root)
        # A trace that must fail is replayed in each session, and its test prints no claim.
        if replayed.is_minimal and (effort is Effort.FULL or not prop.must_break):
            replayed = replace(replayed, is_claim_outdated=is_claim_outdated(replayed))

    # The last doubt needs new processes: the bug may show only under another PYTHONHASHSEED.
    if effort is Effort.FULL and not replayed.is_cached:
        return with_hash_seed_doubt(replayed, root, announce)
    return replayed


def _follow_and_search(
    trace: Trace,
    prop: Property,
    effort: Effort,
    shared: SharedSearch,
    earlier: EarlierPass | None = None,
) -> Replayed:
    """Go through the three stages."""
    # 1. This calls `_follow` once, or several times for a trace from an earlier release.
    before_search = follow_under_best_rules(trace, prop, _follow)
    if earlier is not None and (cached := before_search.with_earlier_pass(earlier)):
        return cached

    # 2. The search does nothing if the run still fails.
    search = BugSearch(
        before_search.trace,
        before_search.prop,
        before_search.run,
        before_search.exact,
        effort,
        shared,
    )
    after_search = before_search.with_search(search.result())
    if after_search.broken:
        return after_search

    # 3. It may replace that search by a larger one, so it needs both results.
    return questioned_pass(before_search, after_search, search, effort)


def _past_other_failure(other: Replayed, prop: Property, effort: Effort, root: Path) -> Replayed:
    """Look for the saved failure of `prop` again, after the replay `other` has found another."""
    trace = other.trace
    # The exception of a task or a job ends the run only later, so the saved steps may stop short.
    if other.prop.sort is Sort.NO_RAISE and other.run.world.tables.has_programs and other.missing:
        return replace(other, is_hidden=True)
    # No run goes on after an exception or a missed goal.
    if other.prop.sort is Sort.NO_RAISE or prop.is_of_liveness or recoveries_in(prop):
        return other

    def is_other(failed: Property, reason: str) -> bool:
        return failed.name == prop.name and not is_saved_failure(trace, prop, reason, False)

    # A copy of the scenario keeps the states of `other` valid.
    copy = replace(prop, scenario=prop.scenario.afresh(), case_of=prop)
    try:
        with skipping_with_parts([prop], is_other):
            own = follow_under_best_rules(trace, copy, _follow)
            search = BugSearch(trace, own.prop, own.run, own.exact, effort, SharedSearch(root))
            own = own.with_search(search.result())
    except (ProtocolError, PropertyError):  # The code need not work after the other failure.
        return replace(other, is_hidden=True)
    if not own.broken or own.finds_other_failure:
        return replace(other, is_hidden=own.is_hidden)
    first = follow_under(
        RunRules(own.run.kind), own.run.worlds[0], own.run.schedule, own.prop
    ).wrong
    if first is None or is_other(prop, first):
        return replace(other, is_hidden=True)
    return replace(own, other_failure=other.run.wrong)


def _follow(trace: Trace, prop: Property) -> Replayed:
    """Take the steps of `trace`, and compare each state with the recorded one."""
    prop.scenario.renew()  # Discard its cached steps.
    start_of(trace, prop)  # It explains an error of the scenario.
    run = as_single_run(prop, lambda: take_saved_steps(trace, prop, start_of(trace, prop)))
    start = start_of(trace, prop)
    divergence = compare(trace, prop, start, run)
    # A step that raises leads to no state.
    has_raised = len(run.worlds) == len(run.schedule)
    ends_early = prop.sort is not Sort.NO_RAISE or len(run.schedule) < len(trace.steps)
    return Replayed(
        trace,
        prop,
        run,
        drift=divergence.drift,  # the first difference
        missing=divergence.missing,  # the saved steps that could not be taken
        stale=divergence.stale,  # a name in the trace that the code no longer has
        stuttering=stuttering_step_of(trace, prop, start, run),  # why a saved cycle is unfair now
        is_hidden=has_raised and ends_early,
    )


def _counts_as_violation(error: ProtocolError | PropertyError, prop: Property) -> bool:
    """Return whether a run to `error`, in a handler or in `prop`, is a counterexample."""
    if prop.sort is Sort.REACHABLE:  # Its trace shows a success, and has no violations.
        return False
    return not isinstance(error, NoClock)  # The run is untimed, so the code is not at fault.


def _with_errors_as_violations(prop: Property) -> Property:
    """Return a variant of `prop` that such an error violates. Reports still name the original."""
    return replace(prop, scenario=prop.scenario.collecting_errors(), case_of=prop)
