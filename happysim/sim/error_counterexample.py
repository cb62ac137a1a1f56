"""Turns an error in a handler or a property into a counterexample.

As in a search, this only applies if the scenario records errors (`Scenario.errors`).
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.errors import HappysimError, ProtocolError
from happysim.model.external_control import raise_if_external
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.sandbox.watchdog import end_if_out_of_memory
from happysim.sim.controls import Controls
from happysim.spec.judging.errors import NotInSimulation
from happysim.spec.property import Property, PropertyError, Sort


def noted_errors(simulation: Controls) -> tuple[type[HappysimError], ...]:
    """Return the exception classes that `simulation` reports as violations instead of raising."""
    errors = simulation.cluster.initial_world.tables.errors
    return () if errors is None else (ProtocolError, PropertyError)


def record_last_step(simulation: Controls) -> None:
    """Add the step that an error interrupted to the recorded schedule."""
    for live in simulation.processes.values():
        if live.aborted_step is not None and simulation.recorder is not None:
            kind, source, what, operation = live.aborted_step
            simulation.recorder.step(kind, live, source, what, operation)


def broken_by(
    error: HappysimError, simulation: Controls, properties: Sequence[Property]
) -> tuple[Property, str]:
    """Return the property that `error` violates, and the reason. Re-raise it if there is none."""
    end_if_out_of_memory(error)
    raise_if_internal(error)
    raise_if_external(error)
    if isinstance(error, PropertyError):
        prop = error.of
    else:
        prop = next((each for each in properties if each.sort is Sort.NO_RAISE), None)
    errors = simulation.cluster.initial_world.tables.errors
    if prop is None or errors is None or isinstance(error, NotInSimulation):
        raise error
    record_last_step(simulation)
    errors[str(error)] = error
    return prop, str(error)
