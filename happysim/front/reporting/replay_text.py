"""Describes the result of a replay: its verdict, and the evidence behind a pass."""

from __future__ import annotations

from happysim.content.plain_text import count_of, excerpt
from happysim.front.reporting.results import possible_causes, with_possible_causes
from happysim.model.note import Note, doubt, vacuous
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.assumptions import assumed_in
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken, Holds, goal_reached
from happysim.trace.divergence.set_order import has_advice
from happysim.trace.file.format import accept_text, one_line
from happysim.trace.file.rules import constraint_of
from happysim.trace.replayed import Replayed


def summary_of(replayed: Replayed) -> str:
    """Return the outcome of a replay in one line."""
    name, searched = replayed.prop.name, replayed.searched
    did = "reached" if replayed.prop.sort is Sort.REACHABLE else "violated"
    if replayed.broken:
        how = "as recorded" if replayed.exact else "though the replay diverged"
        if replayed.exact and replayed.finds_other_failure:
            how = "on the saved schedule"
        if searched.scenario.found is not None:
            how = "on another schedule, found by searching the scenario"
        elif searched.found is not None:
            how = "on a schedule near the saved one"
        return f"{name} is {did} in {count_of(len(replayed.run.schedule), 'step')}, {how}"
    if searched.is_impossible and replayed.prop.sort is Sort.EVENTUALLY:
        return f"{name} is no longer {did}: the run now reaches its goal before the deadline"
    world = replayed.run.worlds[0]
    if searched.is_impossible and world.tables.declared.timing and not replayed.trace.loose:
        if not replayed.trace.is_timed:
            return f"{name} is no longer {did}: no times were found for the saved steps"
        if step := forbidden_by_timing(world, replayed.run.schedule, replayed.prop.is_of_liveness):
            why = f"step {step.number} at its saved time, because {step.why}"
            return f"{name} is no longer {did}: the timing rules out {why}"
    if searched.is_impossible:
        return f"{name} is no longer {did} in virtual time; only an untimed run can do this now"
    if replayed.stuttering is not None:
        return (
            f"{name} is no longer {did}: the saved cycle is not fair, because "
            f"`{replayed.stuttering}` changes nothing and so does not count as taking the action"
        )
    if replayed.prop.sort is Sort.NO_RAISE and not replayed.trace.reason:
        return f"{name} is not violated on this schedule, which was saved without a violation"
    has_states = replayed.trace.first.digest != "?"
    why = ", though every state is as recorded" if replayed.exact and has_states else ""
    return f"{name} is no longer {did} on this schedule{why}"


def details_of(replayed: Replayed, is_verbose: bool = False) -> list[str]:
    """Return the lines below a replay's summary: how it diverged, and what else was searched.

    A fix normally changes the run, so a quiet pass says how it diverged only if `is_verbose`.
    """
    if _is_quiet_pass(replayed) and not is_verbose:
        return [evidence_of(replayed)]
    last = "" if replayed.broken else evidence_of(replayed)
    if replayed.finds_other_failure:
        last = ""
    elif replayed.searched.found is not None and replayed.prop.sort is not Sort.REACHABLE:
        last = "`happysim shrink --update` on the trace shrinks this run and records it"
    lines = other_failure_of(replayed), replayed.drift, replayed.stale, last
    return [line for line in lines if line]


def other_failure_of(replayed: Replayed) -> str:
    """Return a line if `replayed` has found another failure than the saved one, or else ""."""
    if replayed.other_failure is not None:
        other = excerpt(one_line(replayed.other_failure)) or "no message"
        return f"the replay also found another failure: {other}"
    if not replayed.finds_other_failure:
        return ""
    state = "was not found" if replayed.is_gone else "may be hidden behind it"
    saved = excerpt(replayed.trace.reason) or "no message"
    return f"this is another failure than the saved one, which {state}: {saved}"


def _is_quiet_pass(replayed: Replayed) -> bool:
    """Return whether `replayed` passes, and its divergence gives the user nothing to act on."""
    if replayed.broken or replayed.is_doubtful or replayed.prop.sort is Sort.REACHABLE:
        return False
    if replayed.run.suspicion is not None or has_advice(replayed.drift):
        return False
    # An older trace is not tried under other hash seeds, so it needs the hint about them.
    return bool(replayed.trace.hash_seeds) or not replayed.run.worlds[0].tables.has_programs


def doubts_of(replayed: Replayed) -> list[Note]:
    """Return the doubts that keep `replayed` from passing, although it has found no violation."""
    if not replayed.is_doubtful:
        return []
    if not replayed.may_hide_bug:
        return [*replayed.doubts]
    text = f"{_why_hidden(replayed)}, so the bug may be hidden and not fixed"
    answer = (
        f"if it is fixed, add `accept: {accept_text(replayed.followed)}` to the trace's header, "
        "or run `happysim shrink --update` on the trace"
    )
    if replayed.stale:
        answer = f"if that was renamed, rename it in the trace too; otherwise, {answer}"
    return [*replayed.doubts, doubt(vacuous(text), answer)]


def doubts_of_replay(replayed: Replayed) -> list[str]:
    """Return a line for each doubt of `replayed`, followed by one for its answer."""
    return [line for note in doubts_of(replayed) for line in (f"doubt: {note}", note.answer)]


def _why_hidden(replayed: Replayed) -> str:
    if replayed.cut_off:
        return replayed.cut_off
    steps = len(replayed.trace.steps)
    if replayed.untested:
        why = replayed.untested
    elif replayed.followed < steps:
        why = f"the replay could follow only {replayed.followed} of {count_of(steps, 'step')}"
    elif not replayed.exact:
        why = "the replay led through other states"
    elif replayed.searched.is_impossible:
        why = "only their times rule out the saved steps"
    else:
        why = "only what can follow the saved steps has changed"
    if replayed.changed_setup:
        why += f", and the scenario has changed (its {'; its '.join(replayed.changed_setup)})"
    return why


def evidence_of(replayed: Replayed) -> str:
    """Describe how closely `replayed` followed its trace, and what else was searched."""
    searched, scenario = replayed.searched, replayed.searched.scenario
    steps = len(replayed.trace.steps)
    if replayed.exact:
        followed = "followed exactly"
    elif replayed.followed < steps:
        followed = f"followed for {replayed.followed} of {count_of(steps, 'step')}"
    elif replayed.missing:
        followed = "followed with small changes"
    else:
        followed = "followed through other states"
    tried = []
    if searched.nearby_worlds:
        tried.append(f"{count_of(searched.nearby_worlds, 'state')} near it")
    if searched.nearby_runs:
        noun = "simulated run" if replayed.trace.is_timed else "guided run"
        if replayed.run.world.tables.declared.timing and not replayed.trace.loose:
            noun = "timed run"
        tried.append(f"{count_of(searched.nearby_runs, noun)} near it")
    own = [
        count_of(n, noun) for n, noun in ((scenario.worlds, "state"), (scenario.runs, "run")) if n
    ]
    if own:
        shared = ", in the test of its property" if scenario.is_of_check else ""
        tried.append(f"{' and '.join(own)} of the scenario{shared}")
    extent = "not exhaustive"
    if replayed.is_exhaustive:
        extent = f"exhaustive within {scenario.bounds}" if scenario.bounds else "exhaustive"
    if replayed.smaller_search:
        sizes = f"{replayed.smaller_search}, against {replayed.trace.search_size}"
        extent += f", and smaller than the search that found the bug ({sizes})"
    if replayed.hash_seed_doubt:
        extent += f"; {replayed.hash_seed_doubt}"
    if replayed.is_cached:
        extent += " (cached)"
    return f"the schedule was {followed}; searched {', then '.join(tried) or 'nothing'}: {extent}"


def verdict_of(replayed: Replayed) -> Broken | Holds:
    """Return the verdict of a replay that violates, or reaches, its property."""
    prop, trace, run = replayed.prop, replayed.trace, replayed.run
    if replayed.searched.scenario.found is not None:
        return replayed.searched.scenario.found
    if prop.sort is Sort.REACHABLE:
        return goal_reached(prop, run.schedule, trace.start, run.kind)
    reason = reason_or_empty(run.wrong)
    if prop.sort is Sort.EVENTUALLY:
        reason = reason or trace.reason
    verdict = Broken(
        prop,
        reason=reason,
        schedule=run.schedule,
        start=trace.start,
        shortest=replayed.is_minimal and trace.found == "shortest",
        minimal=replayed.is_minimal,
        within=constraint_of(run, prop),
        run_kind=run.kind,
        course=replayed.searched.course or trace.course,
        cycle=run.cycle,
        hot=run.hot,
        stall=run.stall if run.hot else None,
        continuation=run.continuation,
        search_size=trace.search_size,
    )
    return with_possible_causes(verdict, assumed_in(run.world.tables, run.kind))


def cause_lines(verdict: Broken | Holds) -> list[str]:
    """Return a line for each assumption that the failure `verdict` of a replay may rest on."""
    return [f"note: {note}" for note in possible_causes(verdict, verdict.notes)]
