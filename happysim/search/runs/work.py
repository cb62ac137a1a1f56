"""The price list by which searches, shrinkers and replays share their time without reading a clock.

Prices apply to counts that depend on neither the machine, the kernel, nor the steps that an earlier
search cached. Each section has a unit of its own, because the steps of its loops differ in speed.
So a handler call has several prices, and only those of one section can be compared.
`benchmarks/bugs/find.py` and `benchmarks/quality/half_fixes.py` show the effect of a change.
"""

from __future__ import annotations

from collections.abc import Mapping

from happysim.model.program_control import SimulatedCost
from happysim.model.program_node import members_of
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.call_cost import CALL as CALL  # noqa: PLC0414 - exported
from happysim.search.runs.call_cost import call_cost as call_cost  # noqa: PLC0414 - exported
from happysim.spec.budget import SECOND as SECOND  # noqa: PLC0414 - exported
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.worlds.tables.surcharges import CHECK as CHECK  # noqa: PLC0414 - exported
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# -- in *work*, which is about a microsecond of CPU time with the native kernel --------------------

# An evaluation of a property in a search by fields. Any other costs `CHECK`.
FIELD_CHECK = 16
# A step of a guided run whose handler call and checks are cached.
GUIDED_STEP = 15
# A step of a run that is replayed and measured, with its handler call.
MEASURED_STEP = 80
# A step of a run of programs.
PROGRAM_STEP = 200
# A handler call of a guided run costs this many of a search, because its result is examined too.
GUIDED_CALL = 1.5
# A search or a random run visits this many states for one unit, if their steps are cached.
CACHED_STATES = 2
# A state that is still waiting counts as this many more. Many wait if messages pile up, and then
# the kernel must also number new inboxes.
WAITING_STATES = 3
# A search by fields makes this many calls of actions for the work of one ordinary handler call.
FIELD_CALLS = 8
# A step of the exhaustive search for a monitor, which copies it and builds the graph in Python.
MONITOR_STEP = 60
# A step of a timed guided run.
TIMED_STEP = 80
# A probe for a dead state under a timing, and each step of its continuations.
TIMED_PROBE, TIMED_PROBE_STEP = 800, 12
# A step between zones, and each of its variables and messages. An entry of a matrix costs 1.
ZONE_STEP, ZONE_ITEM = 40, 4
# A step of the search for dead states, where that is shared with jobs.
STUCK_STEP = 20

# On average over the strategies of a suite: a step of programs, of a simulation, and any other.
_SUITE_PROGRAM_STEP, _SUITE_SIMULATED_STEP, _SUITE_STEP = 3000, 40, 2
# A handler call in those: of programs, which are often run again from their start, and of nodes.
_SUITE_PROGRAM_CALL, _SUITE_CALL = 15_000, 600

# -- in work, as the default budget counts it ------------------------------------------------------

# The prices above divide the time among searches, and were chosen for the bugs that they find.
# Fitted to CPU time; `benchmarks/speed/default_budget.py` measures how well. Large states and
# many properties cost more; see `worlds/tables/surcharges.py`.

# A state and a transition of a search, a call of an action in a search by fields, and a call of an
# external node.
BUDGET_STATE, BUDGET_TRANSITION, BUDGET_FIELD_CALL, BUDGET_EXTERNAL_CALL = 0.2, 0.04, 40, 800
# A state that is still waiting, on an ordered network. If messages pile up there, most states have
# a queue that no other has, which the kernel must store and number.
BUDGET_WAITING_IF_ORDERED = 1.2
# Any state costs 1 more there for so many messages in the longest burst, because of longer queues.
BUDGET_BURST = 12
# A step of a guided run, and of a random one.
BUDGET_GUIDED_STEP, BUDGET_RANDOM = 3, 25
# The part of its price above that counts for a handler call or a check in a guided run.
BUDGET_GUIDED_SHARE = 0.8
# A step of the graph for liveness, if the native kernel can build that, and otherwise.
BUDGET_GRAPH_STEP, BUDGET_PLAIN_GRAPH_STEP = 0.4, 60
# A move of a new local state or inbox in the native graph. Python lists and labels those, and they
# are many if messages pile up.
BUDGET_GRAPH_MOVE = 25
# A step of a random run that looks for a cycle, and a unit of work of the search for dead states.
BUDGET_LASSO_STEP, BUDGET_STUCK = 100, 9
# In a search of programs: a state, the listing of its steps, and the computation of a new step.
BUDGET_PROGRAM_STATE, BUDGET_PROGRAM_CALL, BUDGET_PROGRAM_STEP = 60, 100, 220
# The extra work of a new step for each thread of its program, and for each item of its state. A
# step of a run has no fingerprint and no replay, so it costs only the second values.
_BUDGET_THREAD, _BUDGET_ITEM = 350, 0.7
_BUDGET_RUN_THREAD, _BUDGET_RUN_ITEM = 80, 0.05
# A step of a run also costs this for each further program, whose events and clocks it must order.
_BUDGET_RUN_PROGRAM = 80
# A step of a timed run of programs, and what they do in it.
BUDGET_TIMED_PROGRAM_STEP = 350
_BUDGET_SIMULATED = {
    SimulatedCost.EVENT: 250,
    SimulatedCost.START: 2000,
    SimulatedCost.FILE_CHANGE: 2000,
}
# In the search over sets of local states: a first question about a step or a message, the class of
# a local state, the lookup of a property's result, and an edge in the analysis of dead messages.
SET_STEPS, SET_MESSAGE, SET_CLASS, SET_COMBINATION, SET_EDGE = 6, 1, 8, 10, 1
# The part of the price of a handler call that counts there, because many calls change nothing.
SET_CALL_SHARE = 0.6
# The part of that price for a call that only finds out which fields the handler reads.
SET_TRACKED_SHARE = 0.8
# A delivery that is memoized by those fields.
SET_REPEATED = 6
# A step that is listed in a run which confirms a proof.
SET_LISTED_STEP = 10
# On counters: the extra work of a run of a handler, in ordinary calls. Then that of a comparison,
# of a new local state, and of a run of a property.
COUNTER_RUN = 2
COUNTER_COMPARISON = 12
COUNTER_STATE = 30
COUNTER_CHECK = 60
# The most of a budget that a proof on counters gets.
PART_FOR_COUNTERS = 1 / 4
# What its kernel does, in hundredths; see `Prices` in `kernel/state_sets/contract.py`.
SET_KERNEL = {"arc": 1, "closure": 200, "successor": 60, "box": 400, "combination": 12}

# -- in steps of a random run ----------------------------------------------------------------------

# A handler call on frozen values.
RANDOM_CALL = 4

# -- in steps of the search for dead states --------------------------------------------------------

# A handler call, and what counts as a state for `max_worlds`.
STUCK_CALL, STUCK_STATE = 16, 10

# -- in cached steps that a shrinker replays -------------------------------------------------------

# The cost of checking a `recovers` property in one state, which is a search of its own. It takes
# much longer if it finds nothing.
RECOVERY_COST, NO_RECOVERY_COST = 400, 10_000
# The most that a handler call costs in an ordinary state of several nodes.
_ORDINARY = 32
# In a search, several processes repeat most calls. A single one makes this many times as many.
_CALLS_IF_ALONE = 8
# `converges` continues each state for some rounds, which makes about this many times as many.
_CALLS_IF_CONTINUED = 16

# -- in cached steps of a saved schedule that a replay follows and edits ---------------------------

# A handler call, an evaluation of the property, and one that searches for a recovery or a cycle.
PLAN_CALL, PLAN_CHECK, PLAN_LONG_CHECK = 16, 6, 300
# In the guided runs from its states: a step of the kernel, and one that the property takes.
NEARBY_STEP, NEARBY_STEP_AHEAD = 0.25, 5
# An evaluation in them, and one that reads the clients' history, as for linearizability.
NEARBY_CHECK, NEARBY_HISTORY_CHECK = 4, 24
# A handler call in them, for each unit of `call_cost`, and that in a model of one process, which
# must also list all its actions again after each.
NEARBY_CALL, NEARBY_CALL_IF_ALONE = 0.5, 1.0
# A unit of work in the continuations of `converges`.
NEARBY_CONTINUATION = 0.1

# -- in cached steps of a replay's search of the whole scenario ------------------------------------

# A handler call: if steps are plain, and if each copies a monitor.
SCENARIO_CALL, SCENARIO_MONITOR_CALL = 60, 2
# The surcharge, in work, that takes as long as such a call.
SCENARIO_CALL_WORK = 200


def state_weight(prop: Property, world: World) -> float:
    """Return how many ordinary states a search of `prop` could visit for each one like `world`."""
    cost = call_cost(world) * (_CALLS_IF_ALONE if len(world.cells) == 1 else 1)
    cost += _CALLS_IF_ALONE * RECOVERY_COST * len(recoveries_in(prop))
    if prop.divergence:
        cost *= _CALLS_IF_CONTINUED
    return max(1.0, cost / _ORDINARY)


def call_work(search: CheckedSearch) -> int:
    """Return the work of a new handler call in `search`, from the size of its initial state."""
    return CALL * call_cost(next(iter(search.starts.values())))


def budget_of_call(search: CheckedSearch) -> int:
    """Return what the default budget counts for a new handler call in `search`."""
    if search.tables.has_programs:
        return BUDGET_PROGRAM_CALL
    return BUDGET_EXTERNAL_CALL if search.tables.externals else call_work(search)


def budget_of_programs(tables: Tables) -> int:
    """Return what the default budget counts for the steps computed by the programs."""
    if tables.programs is None:
        return 0
    effort = tables.programs.effort
    extra = _BUDGET_THREAD * effort.threads + _BUDGET_ITEM * effort.state_size
    return BUDGET_PROGRAM_STEP * effort.steps + int(extra)


def budget_of_run_step(tables: Tables) -> int:
    """Return what it counts for a step of a run of these programs, from their states so far."""
    assert tables.programs is not None
    effort = tables.programs.effort
    extra = _BUDGET_RUN_THREAD * effort.threads + _BUDGET_RUN_ITEM * effort.state_size
    programs = sum(len(members_of(node.kind)) for node in tables.nodes)
    of_others = _BUDGET_RUN_PROGRAM * max(0, programs - 1)
    return BUDGET_PROGRAM_STEP + of_others + int(extra / max(1, effort.steps))


def budget_of_timed_programs(steps: int, costs: Mapping[SimulatedCost, int]) -> int:
    """Return what it counts for `steps` of timed runs, in which programs have had these `costs`."""
    of_programs = sum(_BUDGET_SIMULATED[cost] * count for cost, count in costs.items())
    return BUDGET_TIMED_PROGRAM_STEP * steps + of_programs


def work_of(report: Report) -> int:
    """Estimate the work of the search that has made `report`."""
    if report.scenario.tables.has_programs:
        return _SUITE_PROGRAM_STEP * report.steps + _SUITE_PROGRAM_CALL * report.handler_calls
    if report.is_simulated:
        return _SUITE_SIMULATED_STEP * report.steps
    return _SUITE_STEP * report.steps + _SUITE_CALL * report.handler_calls
