"""`simulate`: one complete run of a scenario in virtual time."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.sim.nemesis import At, Randomly, plans_of
from happysim.sim.simulated_strategy import check_durations
from happysim.sim.simulation import Simulation
from happysim.sim.single_run import Knobs, run_once, start_of
from happysim.spec.declarations.call_sites import caller_of, warn_if_dropped
from happysim.spec.determinism.hidden_state import rejecting_changes
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario, scenario_of
from happysim.worlds.world import World


@explained
@patched()
@children_stopped()
def simulate(
    scenario: Scenario | World | Callable[..., Any],
    *properties: Property,
    seed: int = 0,
    until: float = 60.0,
    faults: Sequence[At | Randomly] = (),
    calm: float | None = None,
    trace: bool = False,
) -> Simulation:
    """Simulate one run of a scenario in virtual time, and return the finished `Simulation`.

    Its `broken` is None, or the violated property and its message. The same seed gives the same run
    on every machine.

    Args:
        scenario: A `World`, or a function that returns one. Of several initial states, the first is
            used.
        properties: The properties to check. The run stops at the first violation.
        seed: Seeds all random draws.
        until: The simulated duration in seconds.
        faults: The faults to inject, each made by `at` or `randomly`.
        calm: The seconds of a fault-free period after `until`, in which `eventually` properties
            must become true. A majority of each protocol's nodes is healed for it. With None,
            nothing is healed, and they must be true at `until`.
        trace: Whether to record every step, with its time, in `schedule`.

    Raises:
        ScenarioError: Before the run starts, if a duration is invalid or a fault names an unknown
            node.
        DeterminismError: After the run, if a handler has changed state outside its node's fields.
    """
    check_durations(until, calm)
    scenario = scenario_of(scenario)
    _, world = start_of(scenario, 0)
    knobs = Knobs(seed, until, plans_of(faults, until), calm)
    with rejecting_changes(scenario, world.tables):
        simulation, broken = run_once(
            world, properties, knobs, trace=trace, may_be_cut=False, observes_code=True
        )
    simulation.broken = broken[0] if broken else None
    if broken:
        text = f"{broken[0][0].name} is violated, but the run is dropped; test its `broken`"
        warn_if_dropped(caller_of(sys._getframe()), text)
    return simulation
