"""The partial order of a schedule: which steps must keep their order, and which commute.

Schedules that differ only in the order of independent steps end in the same state (Mazurkiewicz
1977). One such order may satisfy the timing bounds although another does not. These stay ordered:

- the steps of one process, and a send and its receipt;
- steps that are recorded in the history, because it orders requests and responses;
- faults among themselves, because they share budgets;
- any step relative to a network fault, or to a crash that empties links;
- the last step, after which the property is evaluated.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.model.choice import Kind
from happysim.worlds.schedule_steps import MessageContent, ScheduleStep
from happysim.worlds.world import World

# Faults that affect only one process, unless links are ordered.
_OF_PROCESSES = frozenset({Kind.CRASH, Kind.RESTART, Kind.FILL, Kind.FREE})


def total_order(count: int) -> list[tuple[int, int]]:
    """Return the pairs (n - 1, n) that keep steps 1 to `count` in order. Step 0 is the start."""
    return [(number - 1, number) for number in range(1, count + 1)]


def precedence(world: World, steps: Sequence[ScheduleStep]) -> list[tuple[int, int]]:
    """Return the pairs `(one, other)` of step numbers such that `one` must not follow `other`.

    Steps are numbered from 1, and 0 is the start. Most pairs implied by transitivity are omitted.
    """
    links_keep_order = world.tables.network.kind == "ordered"
    pairs: list[tuple[int, int]] = []
    # `fence` is the latest step that is ordered with all others. `newest` has each process's last
    # step since then.
    fence = recorded = fault = 0
    newest: dict[str, int] = {}
    sent: dict[MessageContent, list[int]] = {}
    for number, step in enumerate(steps, 1):
        choice = step.choice
        is_local = (choice.kind in _OF_PROCESSES or choice.is_crash) and not links_keep_order
        if number == len(steps) or (choice.is_fault and not is_local):
            before = {fence, *newest.values()}
            fence, newest = number, {}
        else:
            before = {newest.get(step.node, fence)}
            newest[step.node] = number
        if choice.is_fault:
            before.add(fault)
            fault = number
        if step.records:
            before.add(recorded)
            recorded = number
        if step.receives is not None and len(sent.get(step.receives, [])) == 1:
            before.update(sent[step.receives])
        for content in step.sends:
            sent.setdefault(content, []).append(number)
        pairs += [(one, number) for one in sorted(before)]
    return pairs
