"""Finds the steps that lead to a handler that hangs, by repeating its search with a call limit."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim.search.explore import explore
from happysim.search.stages.past_exceptions import exception_in
from happysim.spec.judging.skipped_failures import skipping
from happysim.spec.property import Property, no_handler_raises
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken
from happysim.step.call_limit import can_limit_calls, is_hang

# The CPU seconds after which a call counts as hanging. Shrinking waits that long many times.
_CALL_SECONDS = 0.25


def run_to_hang(
    scenario: Scenario, *properties: Property, call_seconds: float = _CALL_SECONDS, **options: Any
) -> Broken | None:
    """Repeat `explore(scenario, *properties, **options)`, and return the run to a call that hangs.

    That is a counterexample to `no_handler_raises`, in a copy of the scenario in which a handler
    raises `CallTooLong` after `call_seconds`. All other failures are skipped.

    Return None if no handler of a node takes that long. A program, a script, a guard or a property
    is not limited, so `options` should have `seconds`.
    """
    if not can_limit_calls():
        return None
    copies = [
        replace(prop, scenario=replace(prop.scenario, call_seconds=call_seconds), case_of=prop)
        for prop in properties
        if not prop.must_break
    ]
    # A search without properties would go on after the hang.
    copies = copies or [no_handler_raises(replace(scenario, call_seconds=call_seconds))]
    with skipping(lambda _, reason: not is_hang(reason)):
        report = explore(replace(scenario, call_seconds=call_seconds), *copies, **options)
    return exception_in(report)
