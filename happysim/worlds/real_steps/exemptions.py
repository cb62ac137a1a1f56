"""The steps in which real coroutines may rightly differ from the model. A replay ends at those.

- A thawed dict of symmetric names iterates in sorted order. A live node keeps the dict that its
  handler has built. Neither order is wrong.
- If the model makes an assumption in a step, the verdict says so already.
- The limit on recursion depends on the depth of the stack.
- `sys.exit` is a violation at once, even if a `finally` block would wait first.
- If an exception crashes its node, the outcome does not show whether it is one of those two.

Which steps are exempt does not depend on the hash seed, so neither does an error.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any

from happysim.content.names import Name
from happysim.content.overriding import overriding
from happysim.model.host import Host
from happysim.step.local_step import DOWN, Outcome
from happysim.worlds.real_steps.differences import class_raised
from happysim.worlds.real_steps.live_node import LiveNode
from happysim.worlds.real_steps.recorded_step import RecordedStep

_ABRUPT = (RecursionError.__name__, SystemExit.__name__)
# These are not part of a node's state, and would lead to the whole process.
_OUTSIDE = (type, ModuleType, CodeType, Host)


def is_exempt_before(live: LiveNode, step: RecordedStep) -> bool:
    """Return whether `step` is exempt, by what is known before `live` takes it."""
    if any(isinstance(value, dict) and _has_unsorted_names(value) for value in _held_by(live)):
        return True
    process = step.process
    assumed: set[str] = set()
    with overriding(process.site, "assumed", assumed):
        process._run_once(step.state, step.event, step.handler, step.picks)
    return bool(assumed)


def is_exempt_after(step: RecordedStep, real: Outcome) -> bool:
    """Return whether `step` is exempt, now that a live node has had the outcome `real`."""
    if class_raised(step.outcome) in _ABRUPT or class_raised(real) == RecursionError.__name__:
        return True
    return any(outcome.state and outcome.state.status == DOWN for outcome in (step.outcome, real))


def _has_unsorted_names(value: dict[Any, Any]) -> bool:
    keys = list(dict.keys(value))
    return (
        len(keys) > 1 and any(type(key) is Name for key in keys) and keys != sorted(keys, key=str)
    )


def _held_by(live: LiveNode) -> Iterator[Any]:
    """Yield each object that the fields, locals and operands of `live` lead to."""
    # The waits of tasks are left out, because the scheduler ignores the order in them.
    pending = [value for name, value in vars(live.node).items() if name != "awaiting"]
    pending += [frame.saved for task in live.host.tasks for frame in task.frames]
    seen: dict[int, Any] = {id(live.node): live.node}
    while pending:
        value = pending.pop()
        if id(value) in seen or isinstance(value, _OUTSIDE) or _is_namespace(value):
            continue
        seen[id(value)] = value
        yield value
        if type(value) is FunctionType:
            pending += value.__closure__ or ()
        else:
            pending += gc.get_referents(value)


def _is_namespace(value: Any) -> bool:
    """Return whether `value` has the globals or the built-ins of a frame."""
    return type(value) is dict and "__name__" in value and "__spec__" in value
