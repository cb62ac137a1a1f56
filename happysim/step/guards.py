"""Evaluates an action's guard and its `over=` values, to find its enabled steps."""

from __future__ import annotations

from functools import partial
from typing import Any

from happysim.errors import DeterminismError
from happysim.model.actions import Action, BoundAction, action_name, arguments_of
from happysim.sandbox.determinism import run_shifted
from happysim.sandbox.panics import exception_or_panic
from happysim.step.guard_error import GuardError
from happysim.step.local_step import ADVICE, NodeState
from happysim.step.node_setup import NodeSetup


def enabled_steps(process: NodeSetup, action: Action, state: NodeState) -> tuple[str, ...]:
    """Return the text of each step of `action` that is enabled in `state`, by `over=` value."""
    if not action.reads_state:
        return action.enabled(None)
    name = action.name
    try:
        sandbox = process._sandboxes.get(name) or process._sandbox_of(name)
        steps = sandbox.run(action.enabled, process._thaw(state.fields))
        if not process._should_rerun(action.when or action.over):
            return steps
        again = run_shifted(partial(sandbox.run, action.enabled, process._thaw(state.fields)))
    except DeterminismError:
        raise
    except (exception_or_panic(), SystemExit) as error:
        raise GuardError.of(process._where(name), action, error) from error
    if again != steps:
        part = "guard" if action.over is None else "over= or its guard"
        raise DeterminismError(f"{process._where(name)}: its {part} is not deterministic; {ADVICE}")
    return steps


def action_arguments(process: NodeSetup, step: str, state: NodeState) -> list[Any]:
    """Return the `over=` arguments of the enabled action `step`, which may be only its text."""
    if type(step) is not BoundAction and step.endswith(")"):
        action = process.kind.happysim_handlers.actions[action_name(step)]
        steps = enabled_steps(process, action, state)
        step = steps[steps.index(step)]
    return arguments_of(step)
