"""The calls and the operations for which a node waits, read from a property's `view` of it."""

from __future__ import annotations

from typing import Any

from happysim.model.client_role import lane_name
from happysim.model.waiting.tasks import Calling


def calls_in(view: Any) -> list[Calling]:
    """Return the calls of the node that have not ended."""
    return [task.wait for task in view.awaiting if type(task.wait) is Calling]


def missing_of(call: Calling) -> tuple[list[str], int]:
    """Return the callees that have not answered `call`, and how many of them may have to."""
    if call.quorum is None:
        return [str(call.to)], 1
    needed, missing, answers = call.quorum
    return sorted(missing), len(missing) if needed is None else needed - len(answers)


def lanes_in(view: Any) -> set[str]:
    """Return the lanes of the history in which the node has an operation. It has `own_lane`."""
    numbers = {view.own_lane, *(task.lane for task in view.awaiting)}
    numbers.update(call.lane for call in calls_in(view))
    return {lane_name(view.name, number) for number in numbers if number > 0}
