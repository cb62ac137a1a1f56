"""Replaying a trace: take its choices again, and say where and how the run differs now."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from happysim.errors import NoClock, ProtocolError
from happysim.model.choice import Choice
from happysim.search.liveness.lassos import follow_lasso
from happysim.search.liveness.piles import can_pile_up
from happysim.search.schedule import Run, follow
from happysim.spec.property import Property, PropertyError, Sort
from happysim.trace.changes import changes, raised
from happysim.trace.divergence.changed_programs import as_saved, as_wished, programs_of
from happysim.trace.divergence.extra_clock_reads import with_more_looks
from happysim.trace.divergence.impossible_steps import (
    cut_off,
    impossible,
    is_recorded,
    misplaced,
    misspelt,
)
from happysim.trace.divergence.new_fields import is_as_recorded, new_fields
from happysim.trace.divergence.set_order import ADVICE, advice_on, advice_on_first
from happysim.trace.divergence.stale_names import stale_name
from happysim.trace.file.first_world import difference
from happysim.trace.file.format import Step, Trace, TraceError
from happysim.trace.file.resolve import resolve, start_of
from happysim.trace.timed.recheck import judged_in_time
from happysim.worlds.world import World

_REMEDY = "Save the trace anew, or put the line right."


@dataclass(frozen=True)
class Replayed:
    """What a trace does now.

    `run` is the schedule as far as the property stayed whole; `broken` says that it was broken
    (or reached) at its end. `drift` says where the run first differs from what was recorded, and
    `missing` which choices could not be taken; both are empty where nothing has changed. Where the
    property would stay whole for want of them, others of their sort are taken if that breaks it.
    `mended_in_time` says that the choices would still break it without a clock, and that no run in
    time does: what is wrong with them cannot happen any more.
    """

    trace: Trace
    prop: Property
    run: Run
    drift: str = ""
    missing: tuple[str, ...] = ()
    mended_in_time: bool = False

    @property
    def broken(self) -> bool:
        return self.run.wrong is not None

    @property
    def exact(self) -> bool:
        """True where the run is what was recorded, world by world."""
        return not self.drift and not self.missing

    def check_end(self) -> None:
        """Raise `TraceError` where nothing is wrong for want of lines at the end of the trace."""
        trace, name = self.trace, self.prop.name
        # What is judged in time goes on by itself.
        is_timed = trace.is_in_time or trace.loose or self.mended_in_time
        if self.broken or not self.exact or trace.is_as_saved or is_timed:
            return
        if gone := cut_off(self.prop, self.run.world):
            told = ", ".join(f"`{each}`" for each in gone)
            raise TraceError(
                f"{trace.source}: lines are gone at the end: {name} is broken after {told}. "
                f"{_REMEDY}"
            )


def replay(trace: Trace, root: Path) -> Replayed:
    """Take a trace's choices again, as far as they are enabled. Errors as `resolve`.

    Raises `TraceError` where the scenario makes no world of the name that the trace starts from,
    and where a choice that is missing names what the code does not have any more. A run that leads
    to an error of a handler, or of the property, is broken by that error.
    """
    prop = as_saved(resolve(trace, root), trace)
    try:
        return _with_other_tasks(_replay(trace, prop))
    except NoClock:
        raise
    except (ProtocolError, PropertyError):
        if prop.sort is Sort.REACHABLE:
            raise
        whole = replace(prop, scenario=replace(prop.scenario, errors={}))
        return _with_other_tasks(_replay(trace, whole))


def _with_other_tasks(replayed: Replayed) -> Replayed:
    """The same; where a program does other things now, what was chosen is looked for among them."""
    world = replayed.run.worlds[0]
    if (
        replayed.broken
        or replayed.exact
        or replayed.trace.cycle is not None
        or not programs_of(world)
    ):
        return replayed
    for schedule in as_wished(world, replayed.trace):
        run = follow(world, schedule, replayed.prop, skip_missing=True)
        if run.wrong is not None:
            return replace(replayed, run=run)
    return replayed


def _replay(trace: Trace, prop: Property) -> Replayed:
    prop.scenario.renew()
    world = start_of(trace, prop)
    run = _followed(trace, prop, world)
    taken = [str(choice) for choice in run.schedule]
    ended = run.wrong is not None or len(run.worlds) == len(taken)
    missing: list[str] = []
    new = frozenset() if is_as_recorded(trace.first, world) else new_fields(trace, world)
    drift = _drift_of_first(trace, world, new)
    at, last = 0, trace.first
    parted: tuple[int, World] | None = None  # the first step that went another way, and from where
    for number, step in enumerate(trace.steps):
        if at == len(taken) and ended:
            drift = drift or _drift_of_end(trace, last, run)
            break
        here = run.worlds[min(at, len(run.worlds) - 1)]
        if at == len(taken) or taken[at] != step.choice:
            _check_possible(trace, step, here)
            # What comes after a choice that is missing may be missing for want of it.
            if not missing and is_recorded(last, here) and not trace.is_as_saved:
                _check_taken(trace, step, here)
            if not drift:
                parted = number, here
            missing.append(_missing(trace, step, here))
            drift = drift or missing[-1]
            continue
        at, last = at + 1, step
        if at < len(run.worlds):
            if not drift and (drift := _drift_of_step(trace, step, here, run.worlds[at], new)):
                parted = number, here
        elif step.digest != "?":
            drift = drift or _drift_of_end(trace, step, run)
    if missing and run.wrong is None and trace.cycle is None:
        # A message that says something else now may do the same harm. Any run is one that can be.
        schedule = with_more_looks(world, trace.schedule)
        like = follow(world, schedule, prop, skip_missing=True, similar=True)
        run = run if like.wrong is None else _with_times(like, trace)
    drift = drift or _drift_of_cycle(trace, run)
    if run.wrong is None and not trace.is_as_saved:
        _check_places(trace, parted)
    return _in_time(Replayed(trace, prop, run, _advised(drift, missing), tuple(missing)))


def _followed(trace: Trace, prop: Property, world: World) -> Run:
    """The run of a trace. Raises `TraceError` for a cycle that is none by its own digests."""
    if trace.cycle is None:
        return _with_times(follow(world, _choices_of(trace), prop, skip_missing=True), trace)
    where = trace.where("hot" if trace.hot else "cycle")
    if not prop.is_of_liveness:
        raise TraceError(f"{where}: {prop.name} awaits nothing in the end; take this line out")
    steps = trace.first, *trace.steps
    begin, end = steps[-1 - trace.cycle], steps[-1]
    may_differ = prop.liveness.view is not None or can_pile_up(world.tables)
    if len({begin.digest, end.digest} - {"?"}) > 1 and not may_differ:
        raise TraceError(
            f"{where}: these choices are no cycle: the world is {begin.digest} in line "
            f"{begin.line}, and {end.digest} in line {end.line}. {_REMEDY}"
        )
    return follow_lasso(world, trace.schedule, prop, trace.cycle, trace.hot)


def _drift_of_cycle(trace: Trace, run: Run) -> str:
    if run.cycle is None or (run.cycle, len(run.schedule)) == (trace.cycle, len(trace.steps)):
        return ""
    return f"{trace.where('cycle')}: the run goes on in another way now"


def _in_time(replayed: Replayed) -> Replayed:
    """The same, judged in time where that has a say."""
    run = replayed.run
    judged = judged_in_time(replayed.trace, replayed.prop, run, replayed.exact)
    if judged is None:
        return replace(replayed, run=replace(run, wrong=None), mended_in_time=True)
    return replace(replayed, run=judged)


def _choices_of(trace: Trace) -> Sequence[Choice | str]:
    """The choices of a trace; with their times, where it has every delivery."""
    if trace.course is None:
        return trace.schedule
    return [Choice.parse(step.choice, step.at) or step.choice for step in trace.steps]


def _advised(drift: str, missing: Sequence[str]) -> str:
    """What differs first, with what a choice that is missing says of the order of a set.

    Of what is in flight in the first world a trace has only the digest, until it is delivered.
    """
    return drift + ADVICE * (ADVICE not in drift and any(ADVICE in each for each in missing))


def _check_possible(trace: Trace, step: Step, here: World) -> None:
    """Raise `TraceError` for a choice that is missing, and that no run of this code can have."""
    where = f"{trace.source}, line {step.line}"
    if why := misspelt(step.choice):
        raise TraceError(f"{where}: {why}")
    # In time the code runs by itself, whatever the names of old were.
    if not trace.is_in_time and (name := stale_name(step.choice, here)):
        raise TraceError(
            f"{where}: {name}; where it has another name now, "
            "put that into the trace, else take out what is of no use any more"
        )


def _check_taken(trace: Trace, step: Step, here: World) -> None:
    """Raise `TraceError` for a choice that cannot have been taken in this world, as recorded."""
    if why := impossible(step.choice, here):
        raise TraceError(
            f"{trace.source}, line {step.line}: nobody can have taken this choice: {step.choice}\n"
            f"  The world before it is as recorded, and {why}. {_REMEDY}"
        )


def _check_places(trace: Trace, parted: tuple[int, World] | None) -> None:
    """Raise `TraceError` where a run goes another way for a line that is gone, or too many."""
    if parted is None:
        return
    number, before = parted
    steps = trace.steps[number : number + 2]
    last = trace.steps[number - 1] if number else trace.first
    if is_recorded(last, before) and (why := misplaced(steps, before)):
        raise TraceError(f"{trace.source}, line {steps[0].line}: {why}. {_REMEDY}")


def _with_times(run: Run, trace: Trace) -> Run:
    """The run with the times at which the trace took its choices."""
    steps = iter(trace.steps)
    timed = []
    for choice in run.schedule:
        found = next((step for step in steps if step.choice == str(choice)), None)
        timed.append(choice if found is None else replace(choice, at=found.at))
    return replace(run, schedule=tuple(timed))


def _missing(trace: Trace, step: Step, world: World) -> str:
    try:
        enabled = "".join(f"\n    {choice}" for choice in world.choices()) or "\n    (nothing)"
    except NoClock:
        enabled = " (it takes a clock to say what)"
    letter = f"in flight: {step.choice.removeprefix('deliver ')}"
    waits = any(re.sub(r" \(\d+ times\)$", "", line) == letter for line in world.lines())
    why = " (it is in flight, but held back)" if waits else ""
    if wanted := Choice.parse(step.choice):
        there = [what for source, what in world.arriving(wanted.node) if source == wanted.source]
        why += next(filter(None, (advice_on(wanted.what, what) for what in there)), "")
    return (
        f"{trace.source}, line {step.line}: not enabled any more: {step.choice}{why}\n"
        f"  enabled there:{enabled}"
    )


def _drift_of_end(trace: Trace, last: Step, run: Run) -> str:
    """The run has come to its end, where the trace goes on."""
    why = raised(run) or "the property says so there already"
    return f"{trace.source}, line {last.line}: the run ends after `{last.choice}` now: {why}"


def _drift_of_first(trace: Trace, world: World, new: Collection[str]) -> str:
    if is_as_recorded(trace.first, world, new):
        return ""
    at = f"{trace.source}, line {trace.first.line}: the first world drifted"
    return f"{at}: {difference(trace, world)}{advice_on_first(trace, world)}"


def _drift_of_step(
    trace: Trace, step: Step, before: World, after: World, new: Collection[str]
) -> str:
    if is_as_recorded(step, after, new):
        return ""
    at = f"{trace.source}, line {step.line}: the world after `{step.choice}` drifted"
    changed = {f"{each.node}.{each.field}": each.after_text for each in changes(before, after)}
    now = {name: text for name, text in changed.items() if name not in new}
    for name, recorded, found in _differences(dict(step.changed), now):
        return f"{at}: {_field(name, recorded, found)}{advice_on(recorded, found)}"
    return f"{at}: what is in flight, or the faults left, differ"


def _differences(
    recorded: Mapping[str, str], now: Mapping[str, str]
) -> Iterator[tuple[str, str | None, str | None]]:
    """Fields whose recorded text is not the one now: (node.field, recorded, now), in order."""
    for name in {**recorded, **now}:
        if recorded.get(name) != now.get(name):
            yield name, recorded.get(name), now.get(name)


def _field(name: str, recorded: str | None, now: str | None) -> str:
    if recorded is None:
        return f"{name} is {now} now, and is not in the trace"
    if now is None:
        return f"{name} was {recorded} in the trace, and is not so now"
    return f"{name} is {now} now, and was {recorded} in the trace"
