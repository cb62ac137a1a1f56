"""Local steps of the node that runs programs, which enumerates its own nondeterministic choices."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from happysim.content.freeze import freeze
from happysim.model.raised import AFTER_RAISE
from happysim.step.local_step import UP, NodeState, Outcome, raised_by
from happysim.step.node_setup import NodeSetup

_T = TypeVar("_T")


def step_programs(process: NodeSetup, state: NodeState, name: str) -> list[Outcome]:
    """Return the next steps of the programs of `process`. The handler `name` stands for them."""
    process._calls[name] = 1
    return run_programs(process, name, outcomes_of_programs, process, state, process._where(name))


def run_programs(process: NodeSetup, name: str, step: Callable[..., _T], *arguments: Any) -> _T:
    """Call `step`, a step of searched programs, in the sandbox of the handler `name`."""
    token = AFTER_RAISE.set(process.after_raise)
    try:
        return process._sandbox_of(name).run(step, *arguments)
    finally:
        AFTER_RAISE.reset(token)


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
