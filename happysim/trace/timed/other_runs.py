"""Looks among the other runs of a suite's scenario for one that fails sooner.

Timers and heartbeats force most steps of a simulated run, so shrinking seldom removes a long
prelude, and never a server. Another seed may have neither. Each run is stopped once it is as long
as the best so far, and every second one has fewer clients. A user's own scenario keeps the run of
the seed that its check has named.
"""

from __future__ import annotations

from happysim.content.prng import Random
from happysim.errors import HappysimError
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.search.runs.call_cost import simulated_step_cost
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.same_failure import SameFailure
from happysim.sim.run_series import RunSeries
from happysim.spec.property import Sort
from happysim.spec.suite import is_of_suite, optional_clients, with_idle
from happysim.spec.verdict import Broken

# No other run is tried for one of at most this many steps.
SHORT_ENOUGH = 60
# The steps of all runs together, the most of one, and the cost of setting one up.
_EFFORT, _STEPS_MAX, _SETUP_STEPS = 20_000, 600, 60
# If the effort pays for fewer runs than this, none is likely to fail sooner.
_RUNS_MIN = 10
# The most runs, as a multiple of the scenario's own.
_MORE_RUNS = 8


@patched()
@children_stopped()
def failing_sooner(
    broken: Broken, deadline: Deadline, failure: SameFailure | None = None
) -> Broken:
    """Return the shortest simulated run found by the `deadline` that fails like `broken`.

    `failure` collects the runs that fail otherwise.
    """
    scenario, policy = broken.of.scenario, broken.of.scenario.bounds.by
    # A saved trace has no plans, and must stay the run that it is.
    is_new = is_of_suite(scenario) and getattr(broken.course, "plans", None) is not None
    is_of_steps = broken.of.sort in (Sort.ALWAYS, Sort.STEP_ALWAYS, Sort.MONITOR)
    is_of_steps &= broken.reason not in (scenario.errors or {})
    if not (is_new and is_of_steps and hasattr(policy, "drawer")) or scenario.tables.has_programs:
        return broken
    prop, clients = broken.of.case_of or broken.of, optional_clients(scenario)
    best, effort, steps_max = broken, 0, min(len(broken.schedule), _STEPS_MAX)
    failure = failure or SameFailure(broken)
    step_cost = simulated_step_cost(initial_world(scenario, broken.start))
    if _RUNS_MIN * step_cost * (_SETUP_STEPS + steps_max) > _EFFORT:
        return broken
    for number in range(_MORE_RUNS * policy.runs):
        if effort > _EFFORT or steps_max <= SHORT_ENOUGH or deadline.has_passed():
            break
        random = Random(number, "idle clients")
        idle = tuple(sorted(each for each in clients if number % 2 and random.below(3)))
        series = RunSeries(policy, with_idle(prop.scenario, idle), [prop], scenario.bounds, None)
        try:
            found, steps = series.failure_within(number, steps_max)
        except HappysimError:  # Another bug in the user's code, which is not the one to show.
            found, steps = None, steps_max
        effort += step_cost * (_SETUP_STEPS + steps)
        is_alike = found is not None and failure.accepts_verdict(found)
        if found is not None and is_alike and len(found.schedule) < len(best.schedule):
            best, steps_max = found, min(steps, len(found.schedule))
    return best
