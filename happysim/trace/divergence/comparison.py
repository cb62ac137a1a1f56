"""Compares a replayed run with its trace, step by step, and describes where they differ."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from happysim.content.plain_text import excerpt
from happysim.errors import NoClock
from happysim.model.choice import Choice
from happysim.search.schedule import Run, follow_under
from happysim.spec.property import Property
from happysim.trace.changes import changes, raised
from happysim.trace.divergence.extra_clock_reads import find_with_extra_reads
from happysim.trace.divergence.impossible_steps import impossible, is_recorded, misspelling
from happysim.trace.divergence.new_fields import is_as_recorded, new_fields
from happysim.trace.divergence.set_order import (
    ADVICE,
    HASH_SEED_HINT,
    advice_on,
    advice_on_first,
    has_advice,
)
from happysim.trace.divergence.stale_names import missing_process, stale_name
from happysim.trace.file.changed_fields import changed_fields
from happysim.trace.file.format import Step, Trace, TraceError
from happysim.trace.file.initial_state import difference
from happysim.trace.file.record import record
from happysim.trace.file.rules import rules_of
from happysim.worlds.world import World

REMEDY = "Record the trace again, or correct the line."
# The longest line about a divergence, which has room for two large values.
_DRIFT_MAX = 3000


class Divergence(NamedTuple):
    """How a run differs from its trace. `Replayed` describes the attributes."""

    drift: str
    missing: tuple[str, ...]
    stale: str


def compare(trace: Trace, prop: Property, world: World, run: Run) -> Divergence:
    """Compare `trace` with `run`, which has taken those of its steps from `world` that it could.

    Raises `TraceError` for a step that no run can have recorded.
    """
    comparison = _Comparison(trace, prop, world, run)
    comparison.compare_steps()
    drift, missing = comparison.drift, comparison.missing
    if drift and not (missing or comparison.has_ended) and _is_only_renamed(trace, run):
        drift = ""
    drift = _advised(drift or _drift_of_cycle(trace, run), missing)
    stale = _stale(trace, world, set(comparison.taken)) if drift else ""
    # A damaged line may have megabytes.
    return Divergence(excerpt(drift, _DRIFT_MAX), tuple(missing), excerpt(stale))


class _Comparison:
    """Walks along the steps of a trace and those of its run, which may have skipped some."""

    def __init__(self, trace: Trace, prop: Property, world: World, run: Run) -> None:
        self.trace = trace
        self.prop = prop
        self.run = run
        self.taken = [str(choice) for choice in run.schedule]
        # A run ends at a violation, and at an exception, whose step has no state.
        self.has_ended = run.wrong is not None or len(run.worlds) == len(self.taken)
        # Fields that the nodes have gained since the recording do not count as differences.
        is_same_start = is_as_recorded(trace.first, world)
        self.new_fields = frozenset() if is_same_start else new_fields(trace, world)
        # The results: the first difference, and each step that the run has skipped.
        self.drift = _drift_of_first(trace, world, self.new_fields)
        self.missing: list[str] = []

    def compare_steps(self) -> None:
        """Set `drift` and `missing`."""
        trace, run = self.trace, self.run
        matched = 0  # the steps of the run so far
        last_matched = trace.first
        for step in trace.steps:
            is_at_end = matched == len(self.taken)
            if is_at_end and self.has_ended:
                self.drift = self.drift or _drift_of_end(trace, last_matched, run)
                return
            before = run.worlds[min(matched, len(run.worlds) - 1)]
            if is_at_end or self.taken[matched] != step.choice:
                self._note_missing(step, last_matched, before)
                continue
            matched += 1
            last_matched = step
            self.drift = self.drift or self._drift_after(step, before, matched)

    def _drift_after(self, step: Step, before: World, number: int) -> str:
        """Describe how the state after the run's step `number` differs from that after `step`."""
        if number < len(self.run.worlds):
            after = self.run.worlds[number]
            return _drift_of_step(self.trace, step, before, after, self.new_fields)
        # The step has raised. If it did so when it was recorded, it has no digest.
        return "" if step.digest == "?" else _drift_of_end(self.trace, step, self.run)

    def _note_missing(self, step: Step, last_matched: Step, world: World) -> None:
        """Note that the run has not taken `step` in `world`. Raise if the file is to blame."""
        trace = self.trace
        is_first = not self.missing
        if not trace.is_as_saved:  # Somebody has edited it.
            if problem := misspelling(step.choice):
                raise TraceError(f"{trace.source}, line {step.line}: {problem}")
            # A later choice may be missing only because the first one is.
            if is_first and is_recorded(last_matched, world):
                _check_taken(trace, step, world)
        ruled_out = _ruled_out(trace, self.prop, step, world)
        description = ruled_out or _missing(trace, step, world, lists_enabled=is_first)
        self.missing.append(description)
        self.drift = self.drift or description


def cycle_header(trace: Trace) -> str:
    """Return the file and line of the header that marks `trace` as a liveness violation."""
    if trace.is_stuck:
        return trace.where("stuck")
    return trace.where("hot" if trace.hot else "cycle")


def _ruled_out(trace: Trace, prop: Property, step: Step, world: World) -> str:
    """Describe `step` if it is enabled in `world`, but `assuming` rejects it. Else return ""."""
    rules = rules_of(trace, prop, world)
    if (assumption := rules.assumption) is None:
        return ""
    choice = Choice.parse(step.choice, step.at) or step.choice
    run = follow_under(rules.unconstrained(), world, [choice], skip_missing=True)
    if not run.schedule or assumption(run.world):
        return ""
    return f"{trace.source}, line {step.line}: ruled out by assuming=: {step.choice}"


def _is_only_renamed(trace: Trace, run: Run) -> bool:
    """Return whether `trace` was reviewed and then edited, and has exactly the values of `run`.

    A search and replace cannot update the digests, which include the names of fields and messages.
    """
    if trace.found or trace.is_as_saved:
        return False
    now = record(run, prop=trace.prop, scenario=trace.scenario)
    saved = _changed_values(trace)
    values = _changed_values(now)
    if values == saved:
        return True
    # Earlier releases wrote long values in full.
    for number, (before, after) in enumerate(pairwise(run.worlds), 1):
        values[number] = set(_new_texts(before, after, repeats=False).items())
    return values == saved


def _changed_values(trace: Trace) -> list[set[tuple[str, str]]]:
    return [set(step.changed) for step in (trace.first, *trace.steps)]


def _stale(trace: Trace, world: World, taken: Collection[str]) -> str:
    """Describe the first step of `trace` that names something that no longer exists, or return "".

    `taken` are the texts of the choices that the replay could take.
    """
    for step in trace.steps:
        problem = missing_process(step.choice, world)
        if not problem and step.choice not in taken:
            problem = stale_name(step.choice, world)
        if problem:
            return f"{trace.source}, line {step.line}: {problem}"
    return ""


def _drift_of_cycle(trace: Trace, run: Run) -> str:
    if run.suspicion is not None:
        return f"{cycle_header(trace)}: {run.suspicion.text('the run')}"
    if run.cycle is None or (run.cycle, len(run.schedule)) == (trace.cycle, len(trace.steps)):
        return ""
    if trace.is_stuck:
        return f"{trace.where('stuck')}: replay diverged: the run now gets stuck after other steps"
    return f"{trace.where('cycle')}: replay diverged: the run now ends in a different cycle"


def _advised(drift: str, missing: Sequence[str]) -> str:
    """Return the divergence message `drift`, with the hint on set order if one of `missing` has it.

    `missing` describes the choices that could not be taken. A trace has only a digest of the
    initial messages in flight, so a difference in order shows only at their delivery.
    """
    needs_advice = not has_advice(drift) and any(map(has_advice, missing))
    return drift + ADVICE if needs_advice else drift


def _check_taken(trace: Trace, step: Step, here: World) -> None:
    """Raise `TraceError` if `step` cannot have been taken in `here`, the recorded state."""
    if not stale_name(step.choice, here) and (reason := impossible(step.choice, here)):
        raise TraceError(
            f"{trace.source}, line {step.line}: this step is impossible: {step.choice}\n"
            f"  The state before it is as recorded, and {reason}. {REMEDY}"
        )


def _missing(trace: Trace, step: Step, world: World, lists_enabled: bool) -> str:
    """Describe `step`, which is not enabled in `world`. It is costly to list those that are."""
    in_flight = f"in flight: {step.choice.removeprefix('deliver ')}"
    waits = any(re.sub(r" \(\d+ times\)$", "", line) == in_flight for line in world.lines())
    hint = " (it is in flight, but cannot be delivered yet)" if waits else ""
    if wanted := Choice.parse(step.choice):
        sent = [text for source, text in world.arriving(wanted.node) if source == wanted.source]
        hint += next(filter(None, (advice_on(wanted.what, text) for text in sent)), "")
    description = f"{trace.source}, line {step.line}: no longer enabled: {step.choice}{hint}"
    if not lists_enabled:
        return description
    try:
        enabled = "".join(f"\n    {choice}" for choice in world.choices()) or "\n    (nothing)"
    except NoClock:
        if wanted and find_with_extra_reads(world, wanted, "0"):
            where = f"{trace.source}, line {step.line}"
            return f"{where}: replay diverged: `{step.choice}` now reads the clock more often"
        enabled = " (unknown, because a handler reads the clock)"
    return f"{description}\n  enabled steps:{enabled}"


def _drift_of_end(trace: Trace, last: Step, run: Run) -> str:
    """Describe a run that ends after the step `last`, although the trace continues."""
    reason = raised(run) or "the property is already decided there"
    return f"{trace.source}, line {last.line}: the run now ends after `{last.choice}`: {reason}"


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
    changed = _new_texts(before, after, repeats=True)
    listed = dict(changed_fields(before, after))
    # A trace may list the changes of a saved part, but need not.
    saved = dict(step.changed)
    unlisted = changed.keys() - listed.keys() - saved.keys()
    now = {name: text for name, text in changed.items() if name not in new and name not in unlisted}
    for name in saved | now:
        recorded = saved.get(name)
        whole = now.get(name)
        found = whole and listed.get(name, whole)
        if recorded not in (whole, found):
            return f"{at}: {_field(name, recorded, found)}{advice_on(recorded, found)}"
    sent = ", ".join(f"{what} to {to}" for to, what in _sent(before, after)) or "nothing"
    what = "the messages in flight or the fault budgets"
    if unlisted:
        what = f"the saved part, {what}"
    return f"{at}: {what} differ; the step now sends {sent}"


def _new_texts(before: World, after: World, repeats: bool) -> dict[str, str]:
    """Return the text of each field that a step has changed, by a name such as `n1.term`."""
    found = changes(before, after, repeats=repeats)
    return {f"{change.node}.{change.field}": change.after_text for change in found}


def _sent(before: World, after: World) -> Iterator[tuple[str, str]]:
    """Yield the receiver and the text of each message that is in flight only in `after`."""
    for name in after.tables.names:
        old = set(before.arriving(name))
        for source, text in after.arriving(name):
            if (source, text) not in old:
                yield name, text


def _field(name: str, recorded: str | None, now: str | None) -> str:
    if recorded is None:
        return f"{name} now changes to {now}, but did not change in the trace"
    if now is None:
        return f"{name} changed to {recorded} in the trace, but does not change now"
    return f"{name} is now {now}, but was {recorded} in the trace"
