"""Reruns the handler call behind one step exactly once, to debug it or to capture its output."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager

from happysim.errors import ProtocolError
from happysim.model.actions import action_name
from happysim.model.disk import DiskFault
from happysim.step.handler_result import other_picks
from happysim.step.local_step import Event, NodeState, Version
from happysim.step.process import NodeProcess


def repeat_guard(process: NodeProcess, state: NodeState, action: str) -> None:
    """Call the guard of `action` again in `state`, for each `over=` value. Its errors propagate."""
    process = process.at(state)
    declared = process.kind.happysim_handlers.actions[action_name(action)]
    process._sandbox_of(declared.name).run(declared.enabled, process._thaw(state.fields))


def repeat_handler(
    process: NodeProcess,
    state: NodeState,
    event: Event,
    choosing: str,
    observed: Callable[[], AbstractContextManager[object]],
    may_raise: bool = True,
) -> None:
    """Call the handler for `event` once inside the context `observed()`, such as a debugger's.

    `choosing` is the text of the results that `host.choose` must return. The handler is first
    called outside that context, to find their indexes. Without a text, that is only needed if the
    step `may_raise`, because an error has none. Raises `ProtocolError`.
    """
    if isinstance(event.what, Version):
        with observed():
            state, event = process._after_upgrade(state, event)
    process = process.at(state)
    if isinstance(event.what, DiskFault):
        state = process.disk.restarted(state, event.what)
    name = process.handler_for(event, state)
    if name is None:
        return
    picks = _picks(process, state, event, name, choosing) if choosing or may_raise else ()
    if picks is not None:
        with observed():
            process._run_once(state, event, name, picks)


def _picks(
    process: NodeProcess, state: NodeState, event: Event, name: str, choosing: str
) -> tuple[int, ...] | None:
    pending: list[tuple[int, ...]] = [()]
    while pending:
        picks = pending.pop()
        try:
            run = process._run_once(state, event, name, picks)
        except ProtocolError:  # The error ends the step, regardless of the handler's picks.
            return picks
        if run.outcome.choosing == choosing and (run.outcome.state or run.outcome.raised):
            return run.picks
        pending += other_picks(run.options, run.picks, len(picks), choosing)
    return None
