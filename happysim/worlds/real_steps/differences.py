"""Compares the outcome of a compiled step with that of the real coroutines.

Locals are not compared, because the compiled method keeps other ones. Their effects are.
"""

from __future__ import annotations

from collections import Counter
from itertools import zip_longest
from operator import itemgetter
from typing import Any

from happysim.content.snapshots.snapshot import differences
from happysim.model.waiting.tasks import Ready
from happysim.step.local_step import Outcome
from happysim.step.process import NodeProcess
from happysim.worlds.real_steps.recorded_step import frozen_tasks, opened
from happysim.worlds.state_texts import message_text


def difference(process: NodeProcess, model: Outcome, real: Outcome) -> str | None:
    """Return how the outcome of a step of `process` differs in the `model`, or None."""
    if class_raised(model) != class_raised(real):
        return f"in the model {_raised_text(model)}, but in Python {_raised_text(real)}"
    if model.raised is not None:
        return None
    if real.state is None:
        return "only in Python is there nothing to choose from"
    if problem := _of_fields(process, model, real) or _of_sends(model, real):
        return problem
    in_python = _other_effects(process, real)
    for what, value in _other_effects(process, model).items():
        if value != in_python[what]:
            return f"{what} are not the same in the model and in Python"
    return None


def class_raised(outcome: Outcome) -> str | None:
    """Return the class of the exception. Its text may name a variable of the compiled method."""
    return None if outcome.raised is None else outcome.raised.message.partition(":")[0]


def _raised_text(outcome: Outcome) -> str:
    if outcome.raised is None:
        return "nothing is raised"
    return f"it raises {outcome.raised.message} ({outcome.raised.where})"


def _of_fields(process: NodeProcess, model: Outcome, real: Outcome) -> str | None:
    kind = process.kind
    fields = zip(kind.happysim_fields, model.state.fields, real.state.fields, strict=True)
    for name, in_model, in_python in fields:
        if name not in ("awaiting", "call_numbers") and in_model != in_python:
            path, model_text, python_text = differences(name, in_model, in_python)[0]
            return f"`{path}` becomes {model_text} in the model, but {python_text} in Python"
    return None


def _of_sends(model: Outcome, real: Outcome) -> str | None:
    # The order of the receivers is left out, because it often is that of a set.
    by_receiver = (sorted(outcome.sends, key=itemgetter(0)) for outcome in (model, real))
    for in_model, in_python in zip_longest(*by_receiver):
        if in_model != in_python:
            return f"the model sends {_send_text(in_model)}, but Python {_send_text(in_python)}"
    return None


def _send_text(send: tuple[str, Any, Any] | None) -> str:
    if send is None:
        return "nothing more"
    to, message, operation = send
    return f"{message_text(message, operation)} to {to}"


def _other_effects(process: NodeProcess, outcome: Outcome) -> dict[str, Any]:
    return {
        "the handlers that wait": _waits(process, outcome),
        "the timers": (outcome.state.timers, outcome.delays),
        "the choices": outcome.choosing,
        "the calls and results in the history": outcome.records,
        "the crashes": outcome.state.status,
        "the syncs": _synced_fields(process, outcome),
        "the closed connections": outcome.connection_calls,
    }


def _waits(process: NodeProcess, outcome: Outcome) -> dict[Any, int]:
    """Count the tasks after `outcome` by their methods, their wait, their origin and locks."""
    found: Counter[Any] = Counter()
    for task in map(opened, frozen_tasks(process.kind, outcome.state.fields)):
        methods = tuple([frame.routine for frame in task.frames])
        found[methods, _without_traceback(task.wait), task.origin, task.locks] += 1
    return dict(found)


def _without_traceback(frozen_wait: Any) -> Any:
    kind, *items = frozen_wait
    return Ready(*items)._replace(traceback=()) if kind is Ready else frozen_wait


def _synced_fields(process: NodeProcess, outcome: Outcome) -> list[Any]:
    """Return each sync of `outcome` with only the fields that a crash would keep."""
    syncs = () if outcome.progress is None else outcome.progress.syncs
    return [sync._replace(fields=process.disk.values(sync.fields)) for sync in syncs]
