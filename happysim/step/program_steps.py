"""Local steps of the node that runs programs, which enumerates its own nondeterministic choices."""

from __future__ import annotations

from typing import Any

from happysim.content.freeze import freeze
from happysim.step.local_step import UP, NodeState, Outcome, raised_by


def outcomes_of_programs(process: Any, state: NodeState, where: str) -> list[Outcome]:
    """Return every outcome of the next event of the programs that the node `process` runs.

    `where` names the step in error messages.
    """
    kind, disk, found = process.kind, process.disk, []
    for choosing, fields, records, wait in kind.happysim_branches(process.name, state.fields):
        if isinstance(fields, Exception):
            found.append(Outcome(None, choosing=choosing, raised=raised_by(where, fields)))
            continue
        timers = () if wait is None else state.timers
        if disk.is_plain:
            after = NodeState(UP, fields, timers, full=state.full)
        else:
            writes = [fields] if disk.names else []
            after = disk.written(state, fields, writes)._replace(timers=timers)
        frozen = records and [(what, lane, freeze(value, where)) for what, lane, value in records]
        delays = () if wait is None else ((timers[0], wait, wait),)
        found.append(Outcome(after, (), tuple(frozen), choosing, None, delays))
    return found
