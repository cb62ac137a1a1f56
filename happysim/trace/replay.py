"""Replays a trace: takes its choices again, and reports where and how the run diverges."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from happysim.content.garbage_collection import no_collection
from happysim.content.plain_text import excerpt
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
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.search_size import SearchSize
from happysim.trace.bug_search import BugSearch, BugSearchResult, Effort
from happysim.trace.changes import changes, raised
from happysim.trace.divergence.extra_clock_reads import find_with_extra_reads
from happysim.trace.divergence.impossible_steps import impossible, is_recorded, misspelling
from happysim.trace.divergence.legacy_programs import (
    as_saved,
    by_hash,
    programs_of,
    with_old_clocks,
    with_old_pace,
)
from happysim.trace.divergence.legacy_snapshots import holds_snapshots, with_current_texts
from happysim.trace.divergence.new_fields import is_as_recorded, new_fields
from happysim.trace.divergence.other_hash_seeds import doubt_about
from happysim.trace.divergence.set_order import ADVICE, HASH_SEED_HINT, advice_on, advice_on_first
from happysim.trace.divergence.stale_names import missing_process, stale_name
from happysim.trace.equal_search import smaller_search
from happysim.trace.file.format import Step, Trace, TraceError
from happysim.trace.file.initial_state import difference
from happysim.trace.file.record import record
from happysim.trace.file.resolve import resolve, start_of
from happysim.trace.file.setup import changed_parts, setup_of
from happysim.trace.shared_search import SharedSearch
from happysim.worlds.world import World

_REMEDY = "Record the trace again, or correct the line."
# The longest line about a divergence, which has room for two large values.
_DRIFT_MAX = 3000


@dataclass(frozen=True)
class Replayed:
    """The result of replaying a trace on the current code.

    `run` is the schedule as far as the property held; `broken` says that it was violated (or
    reached) at its end. `drift` says where the run first differs from the recorded one, `missing`
    which choices could not be taken, and `stale` which line names something that no longer exists.

    `searched` says what was tried beyond the schedule. If that found a violation, `run` is that
    violation and `prop` its property, which is `no_handler_raises` if a handler raised first.

    `stuttering` is a step of the saved cycle that changes nothing, if that makes the cycle unfair.
    `hash_seed_doubt` says why the hash seed of this process may have hidden the bug.
    `cut_off` is set if the property is still false when the horizon of daemons cuts the run.
    """

    trace: Trace
    prop: Property
    run: Run
    drift: str = ""
    missing: tuple[str, ...] = ()
    stale: str = ""
    searched: BugSearchResult = field(default_factory=BugSearchResult)
    stuttering: Choice | None = None
    hash_seed_doubt: str = ""
    cut_off: str = ""

    @property
    def broken(self) -> bool:
        return self.run.wrong is not None

    @property
    def exact(self) -> bool:
        """True if the run matches the recorded one in every state."""
        return not self.drift and not self.missing

    @property
    def as_recorded(self) -> bool:
        """Whether `run` is the recorded run, and not one that a search found."""
        return self.exact and self.searched.found is None

    @property
    def followed(self) -> int:
        """The most saved steps that one run could take, with their saved values."""
        steps = len(self.trace.steps)
        return min(steps, max(steps - len(self.missing), self.searched.matched_steps))

    @property
    def looks_ahead(self) -> bool:
        """Whether a violation depends on what can follow a run, which a trace does not record."""
        prop = self.prop
        return prop.is_of_liveness or prop.sort is Sort.QUIESCENT or any(recoveries_in(prop))

    @property
    def is_doubtful(self) -> bool:
        """Whether it passes, although there is a reason to doubt that the bug is fixed."""
        if self.broken or self.prop.sort is Sort.REACHABLE:
            return False
        if self.hash_seed_doubt or (self.cut_off and self.trace.accepted is None):
            return True
        if not self._needs_evidence:
            return False
        return self.trace.search_size is None or bool(self.changed_setup or self.smaller_search)

    @cached_property
    def changed_setup(self) -> list[str]:
        """The parts of the scenario that have changed since the trace was saved."""
        if not self.trace.setup:
            return []
        return changed_parts(self.trace.setup, setup_of(self.prop.scenario, self.run.worlds[0]))

    @property
    def smaller_search(self) -> SearchSize | None:
        """The size of its search, if the trace says that a larger one has found the bug."""
        wanted, searched = self.trace.search_size, self.searched
        return wanted and smaller_search(wanted, self.prop, searched.scenario, searched.nearby_runs)

    @property
    def _needs_evidence(self) -> bool:
        """Whether the saved steps alone show less than the trace accepts.

        That is part of the schedule, or all of it and a sample of other runs, if it has led through
        other states or the failure lies outside its states: in its future, or in its times.
        """
        steps, accepted = len(self.trace.steps), self.trace.accepted
        if accepted is not None:
            return self.followed < min(accepted, steps)
        is_as_saved = self.exact and not (self.looks_ahead or self.searched.is_impossible)
        return self.followed < steps or not (is_as_saved or self.searched.scenario.is_complete)

    @property
    def start(self) -> str:
        """The name of the initial state of `run`."""
        found = self.searched.scenario.found
        return self.trace.start if found is None else found.start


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
    made = _replay_here(trace, root, effort, shared or SharedSearch(root))
    is_clean = not (made.broken or made.is_doubtful or made.prop.sort is Sort.REACHABLE)
    if effort is Effort.FULL and is_clean and not made.exact and trace.accepted is None:
        return replace(made, hash_seed_doubt=doubt_about(trace, root))
    return made


@patched()
@children_stopped()
def _replay_here(trace: Trace, root: Path, effort: Effort, shared: SharedSearch) -> Replayed:
    prop = as_saved(resolve(trace, root), trace)
    try:
        found = _replay(trace, prop)
        if not found.exact and holds_snapshots(found.run):
            found = min(found, _replay_legacy(trace, prop), key=_distance)
        if not found.exact and (older := with_old_pace(prop, trace)):
            both = found, _replay(trace, older)
            found = min(both, key=lambda e: (len(e.missing), not e.exact, e.run.wrong is None))
        if not found.exact and (older := by_hash(prop, trace)):
            found = again if (again := _replay(trace, older)).exact else found
        if found.missing and prop.sort is Sort.NO_RAISE and programs_of(found.run.worlds[0]):
            # The search for a liveness property may have found it, in which daemons go on.
            endless = replace(prop, scenario=prop.scenario.with_endless_daemons(True), case_of=prop)
            found = again if (again := _replay(trace, endless)).exact else found
        if not found.exact and (older := with_old_clocks(prop, trace)):
            found = min(found, _replay(trace, older), key=_distance)
        return _searched(found, effort, shared)
    except NoClock:
        raise
    except (ProtocolError, PropertyError):
        if prop.sort is Sort.REACHABLE:
            raise
        recording_errors = replace(prop, scenario=replace(prop.scenario, errors={}), case_of=prop)
        return _searched(_replay(trace, recording_errors), effort, shared)


def _distance(replayed: Replayed) -> tuple[int, bool]:
    return len(replayed.missing), not replayed.exact


def _replay_legacy(trace: Trace, prop: Property) -> Replayed:
    """Replay `trace` with snapshots in the legacy format, and repeat that run in today's."""
    with legacy_format():
        legacy = _replay(trace, prop)
    current = _replay(with_current_texts(trace, legacy.run), prop)
    if len(current.missing) > len(legacy.missing):
        return replace(current, trace=trace)
    return replace(current, trace=trace, drift=legacy.drift, missing=legacy.missing)


def _searched(replayed: Replayed, effort: Effort, shared: SharedSearch) -> Replayed:
    trace, prop, run = replayed.trace, replayed.prop, replayed.run
    search = BugSearch(trace, prop, run, replayed.exact, effort, shared)
    searched = search.result()
    if effort is Effort.FULL and searched.found is None:
        wrong = None if searched.is_impossible else run.wrong
        first = replace(replayed, run=replace(run, wrong=wrong), searched=searched)
        if first.is_doubtful and not first.changed_setup and (done := first.smaller_search):
            searched = search.enlarged(searched, done)
    if searched.found is not None:
        prop, run = searched.found
    elif searched.is_impossible:
        run = replace(run, wrong=None)
    if run.wrong is None and replayed.stale:
        raise TraceError(
            f"{replayed.stale}; no violation was found near the schedule either. If it was "
            "renamed, rename it in the trace; if it was removed, delete the trace or its lines"
        )
    made = replace(replayed, prop=prop, run=run, searched=searched)
    if made.broken:
        return made
    return replace(made, cut_off=doubt_at_horizon(prop, run.worlds[-1]))


def _replay(trace: Trace, prop: Property) -> Replayed:
    """Follow the schedule of `trace` and compare each state, skipping choices that are disabled."""
    prop.scenario.renew()
    world = start_of(trace, prop)
    with no_collection(world.tables.has_programs):
        run = _followed(trace, prop, world)
    taken = [str(choice) for choice in run.schedule]
    ended = run.wrong is not None or len(run.worlds) == len(taken)
    missing: list[str] = []
    new = frozenset() if is_as_recorded(trace.first, world) else new_fields(trace, world)
    drift = _drift_of_first(trace, world, new)
    at, last = 0, trace.first
    for step in trace.steps:
        if at == len(taken) and ended:
            drift = drift or _drift_of_end(trace, last, run)
            break
        here = run.worlds[min(at, len(run.worlds) - 1)]
        if at == len(taken) or taken[at] != step.choice:
            if not trace.is_as_saved and (why := misspelling(step.choice)):
                raise TraceError(f"{trace.source}, line {step.line}: {why}")
            # A later choice may be missing only because this one is.
            if not missing and is_recorded(last, here) and not trace.is_as_saved:
                _check_taken(trace, step, here)
            ruled_out = _ruled_out(trace, prop, step, here)
            missing.append(ruled_out or _missing(trace, step, here, lists_enabled=not missing))
            drift = drift or missing[-1]
            continue
        at, last = at + 1, step
        if at < len(run.worlds):
            drift = drift or _drift_of_step(trace, step, here, run.worlds[at], new)
        elif step.digest != "?":
            drift = drift or _drift_of_end(trace, step, run)
    if drift and not (missing or ended) and _is_only_renamed(trace, run):
        drift = ""
    drift = _advised(drift or _drift_of_cycle(trace, run), missing)
    stale = _stale(trace, world, set(taken)) if drift else ""
    stuttering = None
    if trace.cycle and run.wrong is None and world.tables.declared.timing is None:
        stuttering = stuttering_step(world, trace.schedule, prop, trace.cycle)
    # A damaged line may have megabytes.
    drift, stale = excerpt(drift, _DRIFT_MAX), excerpt(stale)
    return Replayed(trace, prop, run, drift, tuple(missing), stale, stuttering=stuttering)


def _is_only_renamed(trace: Trace, run: Run) -> bool:
    """Return whether `trace` was reviewed and then edited, and has exactly the values of `run`.

    A search and replace cannot update the digests, which include the names of fields and messages.
    """
    if trace.found or trace.is_as_saved:
        return False
    made = record(run, prop=trace.prop, scenario=trace.scenario)
    now, saved = ([{*step.changed} for step in (e.first, *e.steps)] for e in (made, trace))
    return now == saved


def _stale(trace: Trace, world: World, taken: Collection[str]) -> str:
    """Describe the first step of `trace` that names something that no longer exists, or return "".

    `taken` are the texts of the choices that the replay could take.
    """
    for step in trace.steps:
        why = missing_process(step.choice, world)
        if why or (step.choice not in taken and (why := stale_name(step.choice, world))):
            return f"{trace.source}, line {step.line}: {why}"
    return ""


def _followed(trace: Trace, prop: Property, world: World) -> Run:
    """Take the steps of `trace` from `world`, checking `prop`, and return the run.

    Raises `TraceError` if the trace claims a cycle, but its recorded states do not form one.
    """
    if trace.cycle is None:
        within = _assumption(trace, prop)
        run = follow(world, _choices_of(trace), prop, skip_missing=True, within=within)
        return _with_times(run, trace)
    where = trace.where("stuck" if trace.is_stuck else "hot" if trace.hot else "cycle")
    if not prop.is_of_liveness:
        raise TraceError(f"{where}: {prop.name} is not a liveness property; remove this line")
    if world.tables.declared.timing is not None and not trace.loose:
        choices = [*filter(None, (Choice.parse(each.choice, each.at) for each in trace.steps))]
        found = stuck_run(world, prop, choices, trace.cycle)
        if found and [*found.schedule] == choices:
            return found
        return follow(world, choices, skip_missing=True)
    if trace.is_stuck:
        return follow_stall(world, trace.schedule, prop)
    steps = trace.first, *trace.steps
    begin, end = steps[-1 - trace.cycle], steps[-1]
    may_differ = prop.liveness.view is not None or can_pile_up(world.tables)
    if len({begin.digest, end.digest} - {"?"}) > 1 and not may_differ:
        raise TraceError(
            f"{where}: these steps are not a cycle: the state is {begin.digest} in line "
            f"{begin.line}, and {end.digest} in line {end.line}. {_REMEDY}"
        )
    return follow_lasso(world, trace.schedule, prop, trace.cycle, trace.hot)


def _assumption(trace: Trace, prop: Property) -> Callable[[World], bool] | None:
    """Return the state constraint that the replay of `trace` obeys. A simulation has none."""
    return None if trace.loose else prop.scenario.bounds.assumption


def _ruled_out(trace: Trace, prop: Property, step: Step, world: World) -> str:
    """Describe `step` if it is enabled in `world`, but `assuming` rejects it. Else return ""."""
    if (assumption := _assumption(trace, prop)) is None:
        return ""
    run = follow(world, [Choice.parse(step.choice, step.at) or step.choice], skip_missing=True)
    if not run.schedule or assumption(run.world):
        return ""
    return f"{trace.source}, line {step.line}: ruled out by assuming=: {step.choice}"


def followed_run(trace: Trace, world: World) -> Run:
    """Take those steps of `trace` from `world` that are enabled, and check no property."""
    return follow(world, _choices_of(trace), skip_missing=True)


def _drift_of_cycle(trace: Trace, run: Run) -> str:
    if run.suspicion is not None:
        where = trace.where("stuck" if trace.is_stuck else "hot" if trace.hot else "cycle")
        return f"{where}: {run.suspicion.warning('the run')}"
    if run.cycle is None or (run.cycle, len(run.schedule)) == (trace.cycle, len(trace.steps)):
        return ""
    if trace.is_stuck:
        return f"{trace.where('stuck')}: replay diverged: the run now gets stuck after other steps"
    return f"{trace.where('cycle')}: replay diverged: the run now ends in a different cycle"


def _choices_of(trace: Trace) -> Sequence[Choice | str]:
    """Return the choices of `trace`, with their times if it records every delivery."""
    if trace.course is None:
        return trace.schedule
    return [Choice.parse(step.choice, step.at) or step.choice for step in trace.steps]


def _advised(drift: str, missing: Sequence[str]) -> str:
    """Return the divergence message `drift`, with the hint on set order if one of `missing` has it.

    `missing` describes the choices that could not be taken. A trace has only a digest of the
    initial messages in flight, so a difference in order shows only at their delivery.
    """
    needs_advice = ADVICE not in drift and any(ADVICE in each for each in missing)
    return drift + ADVICE if needs_advice else drift


def _check_taken(trace: Trace, step: Step, here: World) -> None:
    """Raise `TraceError` if `step` cannot have been taken in `here`, the recorded state."""
    if not stale_name(step.choice, here) and (why := impossible(step.choice, here)):
        raise TraceError(
            f"{trace.source}, line {step.line}: this step is impossible: {step.choice}\n"
            f"  The state before it is as recorded, and {why}. {_REMEDY}"
        )


def _with_times(run: Run, trace: Trace) -> Run:
    """Return `run` with the times that `trace` recorded for its choices."""
    steps = iter(trace.steps)
    timed = []
    for choice in run.schedule:
        found = next((step for step in steps if step.choice == str(choice)), None)
        timed.append(choice if found is None else replace(choice, at=found.at))
    return replace(run, schedule=tuple(timed))


def _missing(trace: Trace, step: Step, world: World, lists_enabled: bool) -> str:
    """Describe `step`, which is not enabled in `world`. It is costly to list those that are."""
    letter = f"in flight: {step.choice.removeprefix('deliver ')}"
    waits = any(re.sub(r" \(\d+ times\)$", "", line) == letter for line in world.lines())
    why = " (it is in flight, but cannot be delivered yet)" if waits else ""
    if wanted := Choice.parse(step.choice):
        there = [what for source, what in world.arriving(wanted.node) if source == wanted.source]
        why += next(filter(None, (advice_on(wanted.what, what) for what in there)), "")
    said = f"{trace.source}, line {step.line}: no longer enabled: {step.choice}{why}"
    if not lists_enabled:
        return said
    try:
        enabled = "".join(f"\n    {choice}" for choice in world.choices()) or "\n    (nothing)"
    except NoClock:
        if wanted and find_with_extra_reads(world, wanted, "0"):
            where = f"{trace.source}, line {step.line}"
            return f"{where}: replay diverged: `{step.choice}` now reads the clock more often"
        enabled = " (unknown, because a handler reads the clock)"
    return f"{said}\n  enabled steps:{enabled}"


def _drift_of_end(trace: Trace, last: Step, run: Run) -> str:
    """Describe a run that ends after the step `last`, although the trace continues."""
    why = raised(run) or "the property is already decided there"
    return f"{trace.source}, line {last.line}: the run now ends after `{last.choice}`: {why}"


def _drift_of_first(trace: Trace, world: World, new: Collection[str]) -> str:
    if is_as_recorded(trace.first, world, new):
        return ""
    at = f"{trace.source}, line {trace.first.line}: replay diverged in the initial state"
    return f"{at}: {difference(trace, world)}{advice_on_first(trace, world)}"


def _drift_of_step(
    trace: Trace, step: Step, before: World, after: World, new: Collection[str]
) -> str:
    if is_as_recorded(step, after, new):
        return ""
    at = f"{trace.source}, line {step.line}: replay diverged after `{step.choice}`"
    if before.tables.has_programs:
        at += HASH_SEED_HINT
    changed, listed = (
        {f"{e.node}.{e.field}": e.after_text for e in changes(before, after, repeats=repeats)}
        for repeats in (True, False)
    )
    # A trace may list the changes of a saved part, but need not.
    saved = dict(step.changed)
    unlisted = changed.keys() - listed.keys() - saved.keys()
    now = {name: text for name, text in changed.items() if name not in new and name not in unlisted}
    for name in saved | now:
        if (recorded := saved.get(name)) != (found := now.get(name)):
            return f"{at}: {_field(name, recorded, found)}{advice_on(recorded, found)}"
    sent = ", ".join(f"{what} to {to}" for to, what in _sent(before, after)) or "nothing"
    what = "the messages in flight or the fault budgets"
    if unlisted:
        what = f"the saved part, {what}"
    return f"{at}: {what} differ; the step now sends {sent}"


def _sent(before: World, after: World) -> Iterator[tuple[str, str]]:
    """Yield the receiver and the text of each message that is in flight only in `after`."""
    for name in after.tables.names:
        old = set(before.arriving(name))
        yield from ((name, each[1]) for each in after.arriving(name) if each not in old)


def _field(name: str, recorded: str | None, now: str | None) -> str:
    if recorded is None:
        return f"{name} now changes to {now}, but did not change in the trace"
    if now is None:
        return f"{name} changed to {recorded} in the trace, but does not change now"
    return f"{name} is now {now}, but was {recorded} in the trace"
