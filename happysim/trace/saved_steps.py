"""Takes the steps of a trace on the current code, and skips those that are no longer enabled.

The trace of a liveness violation ends in a cycle or in a stuck state, which must be checked too.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from happysim.content.garbage_collection import no_collection
from happysim.model.choice import Choice
from happysim.search.convergence.endings import to_its_end
from happysim.search.liveness.lassos import follow_lasso, follow_stall, stuttering_step
from happysim.search.liveness.piled_messages import can_pile_up
from happysim.search.schedule import Run, follow_under
from happysim.search.timing.liveness import stuck_run
from happysim.spec.property import Property
from happysim.spec.run_rules import RunKind, RunRules, kind_of_given
from happysim.trace.divergence.comparison import REMEDY, cycle_header
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.rules import rules_of
from happysim.worlds.world import World


def take_saved_steps(trace: Trace, prop: Property, world: World) -> Run:
    """Take the steps of `trace` from `world`, checking `prop`, and return the run.

    Raises `TraceError` if the trace claims a cycle, but its recorded states do not form one.
    """
    with no_collection(world.tables.has_programs):
        rules = rules_of(trace, prop, world)
        if trace.cycle is not None:
            return _follow_liveness(trace, rules, prop, world, trace.cycle)
        return _follow_steps(trace, rules.beyond_bound(), world, prop)


def stuttering_step_of(trace: Trace, prop: Property, world: World, run: Run) -> Choice | None:
    """Return a step of the saved cycle that now changes nothing, if that is why `run` passes."""
    if trace.cycle and run.wrong is None and world.tables.declared.timing is None:
        return stuttering_step(world, trace.schedule, prop, trace.cycle)
    return None


def _follow_liveness(
    trace: Trace, rules: RunRules, prop: Property, world: World, cycle: int
) -> Run:
    """Follow a run that is stuck, or whose last `cycle` steps repeat."""
    if not prop.is_of_liveness:
        raise TraceError(
            f"{cycle_header(trace)}: {prop.name} is not a liveness property; remove this line"
        )
    if world.tables.declared.timing is not None and not trace.loose:
        return _follow_timed(trace, rules, prop, world, cycle)
    rules = rules.without_times()  # The scenario may have had a timing when the trace was saved.
    if trace.is_stuck:
        return follow_stall(rules, world, trace.schedule, prop)
    # The ends of a cycle need not be equal if a view hides a part, if messages can pile up, or if
    # calls get new numbers.
    tables = world.tables
    if prop.liveness.view is None and not (can_pile_up(tables) or tables.has_waiting_handlers):
        _check_cycle_closes(trace, cycle)
    return follow_lasso(rules, world, trace.schedule, prop, cycle, trace.hot)


def _follow_timed(trace: Trace, rules: RunRules, prop: Property, world: World, cycle: int) -> Run:
    """Follow a liveness violation under a `Timing`. It counts only if all its steps are taken."""
    parsed = (Choice.parse(step.choice, step.at) for step in trace.steps)
    choices = [choice for choice in parsed if choice is not None]
    timed = replace(rules, kind=RunKind.TIMED)
    violation = stuck_run(timed, world, prop, choices, cycle, may_cycle=cycle > 0)
    if violation and list(violation.schedule) == choices:
        return violation
    return follow_under(rules.beyond_bound(), world, choices, skip_missing=True)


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
    kind = kind_of_given(trace.steps, world, trace.loose)
    return _follow_steps(trace, RunRules(kind), world, None)


def _follow_steps(trace: Trace, rules: RunRules, world: World, prop: Property | None) -> Run:
    """Take the enabled steps of `trace`."""
    choices = [Choice.parse(step.choice, step.at) or step.choice for step in trace.steps]
    take = partial(follow_under, rules, world, choices, skip_missing=True)
    return to_its_end(take(prop), take)
