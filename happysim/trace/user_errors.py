"""Lets a replay report an error of the user's code as a violation, which has a run to show."""

from __future__ import annotations

from dataclasses import replace

from happysim.errors import NoClock
from happysim.spec.property import Property, Sort


def can_be_violation(error: Exception, prop: Property) -> bool:
    """Return whether a run that ends in `error` can count as a violation of `prop`."""
    needs_simulation = isinstance(error, NoClock)  # A handler has read its clock in an untimed run.
    is_goal = prop.sort is Sort.REACHABLE  # Its trace shows a success, not a failure.
    return not needs_simulation and not is_goal


def with_errors_as_violations(prop: Property) -> Property:
    """Return a copy of `prop` whose scenario collects errors in `errors`, and raises none."""
    return replace(prop, scenario=replace(prop.scenario, errors={}), case_of=prop)
