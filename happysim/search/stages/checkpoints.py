"""Gives all attempts of one search the same checkpoint, and names that in the report."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from typing import Any

from happysim.sandbox.signals import termination_delayed
from happysim.search.checkpoint.destination import Destination, shared_destinations
from happysim.search.vacuity.witnesses import has_checkpoint
from happysim.spec.policy import Policy
from happysim.spec.report import Report


@contextmanager
def saving_checkpoints(policy: Policy) -> Iterator[dict[str, Destination]]:
    """Yield the destinations of the search in the block, whose strategy is `policy`."""
    signals = termination_delayed() if has_checkpoint(policy) else nullcontext()
    with signals, shared_destinations() as destinations:
        yield destinations


def with_checkpoint(report: Report, destinations: dict[str, Destination]) -> Report:
    """Return `report` with the file from which its search can go on, if it is unfinished."""
    if report.complete or report.stopped == "done":
        return report
    for destination in destinations.values():
        report = replace(report, checkpoint=destination.saved)
    return report


def without_checkpoint(policy: Any) -> Any:
    """Return the `policy` of a scenario for a search of other code, or from another state."""
    return replace(policy, checkpoint=None, resume=None) if has_checkpoint(policy) else policy
