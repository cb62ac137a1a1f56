"""An error of a handler or of a property as the end of a run, with the steps that led to it.

It is one where the scenario notes errors (`Scenario.errors`), as in a search.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.errors import HappysimError, ProtocolError
from happysim.sim.simulation import Simulation
from happysim.spec.property import Property, PropertyError, Sort


def noted_errors(simulation: Simulation) -> tuple[type[HappysimError], ...]:
    """The errors that are counterexamples in this run; none where its scenario notes none."""
    return () if simulation.first_world.tables.errors is None else (ProtocolError, PropertyError)


def record_last_step(simulation: Simulation) -> None:
    """Add to the schedule the step that an error has cut short."""
    for live in simulation.processes.values():
        if live.cut_short is not None and simulation.recorder is not None:
            kind, source, what, operation = live.cut_short
            simulation.recorder.step(kind, live, source, what, operation)


def broken_by(
    error: HappysimError, simulation: Simulation, properties: Sequence[Property]
) -> tuple[Property, str]:
    """The property that an error breaks, and the reason. Raises the error where there is none."""
    if isinstance(error, PropertyError):
        prop = error.of
    else:
        prop = next((each for each in properties if each.sort is Sort.NO_RAISE), None)
    errors = simulation.first_world.tables.errors
    if prop is None or errors is None:
        raise error
    record_last_step(simulation)
    errors[str(error)] = error
    return prop, str(error)
