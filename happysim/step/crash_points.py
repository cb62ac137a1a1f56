"""Crashes inside a handler, as local steps. `happysim.model.crash_point` has the model.

The handler runs once, to its end. Each crash is derived from what it had done at each sync.
"""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.crash_point import CrashPoint, HandlerRun, Stop, all_omissions
from happysim.model.disk import Sync
from happysim.step.local_step import FAILING, NodeState, Outcome
from happysim.step.node_disk import NodeDisk


def interrupted(
    disk: NodeDisk, outcome: Outcome, is_ordered: bool, wanted: str = "", exact: bool = False
) -> Iterator[tuple[CrashPoint, Outcome, list[int]]]:
    """Yield each distinct way to crash inside the handler that gave `outcome`.

    Each comes with its result, and with the indexes of the sends that it leaves in flight.

    `is_ordered` says whether the network's links are FIFO. If `wanted` is the text of a crash
    point, yield only that one, distinct or not, if it is possible. For `exact`, see `new_crashes`.
    """
    assert outcome.progress is not None
    before, syncs, (event, *_) = outcome.progress
    if outcome.state.status == FAILING or (not wanted and _syncs_first(disk, outcome, exact)):
        return
    synced = [each.fields for each in syncs]
    states = [disk.written(before, fields, synced[:at]) for at, fields in enumerate(synced)]
    end = Sync(outcome.state.fields, *map(len, (outcome.sends, outcome.records, outcome.forged)))
    marks = (*syncs, end)
    stops = [
        Stop(mark.sends, mark.records + mark.forged, _after_crashes(disk, state))
        for mark, state in zip(marks, (*states, outcome.state), strict=True)
    ]
    name, receivers = disk.site.name, [to for to, _, _ in outcome.sends]
    run = HandlerRun(name, _after_crashes(disk, before), stops, receivers, is_ordered)
    if wanted:
        point = CrashPoint.parse(wanted)
        points = [point] if point is not None and run.allows(point) else []
    else:
        # A crash erases timers, and on an ordered network the inbox, so those leave no trace.
        is_erased = event.kind in ("fire", "act") or (event.kind == "deliver" and is_ordered)
        partial = disk.faults.partial_sends > 0
        points = run.new_crashes(partial, all_omissions, exact, consumes=exact and not is_erased)
    for point in points:
        mark, surviving = marks[point.sync - 1], run.surviving(point)
        yield (
            point,
            Outcome(
                stops[point.sync - 1].disks[point.disk],
                tuple(outcome.sends[at] for at in surviving),
                (*outcome.records[: mark.records], ("abandon", name, None)),
                outcome.choosing,
                forged=outcome.forged[: mark.forged],
            ),
            surviving,
        )


def _syncs_first(disk: NodeDisk, outcome: Outcome, exact: bool) -> bool:
    """Return whether the handler behind `outcome` wrote, synced once, and only then sent.

    This is a fast path for the common handler in which `new_crashes` finds none.
    """
    assert outcome.progress is not None
    faults, syncs = disk.faults, outcome.progress.syncs
    if len(syncs) != 1 or exact or faults.partial_sends or faults.spoil_disks:
        return False
    fields, *effects = syncs[0]
    first, last = outcome.progress.before.fields, outcome.state.fields
    if any((*effects, outcome.records, outcome.forged)) or disk.values(fields) != disk.values(last):
        return False
    return disk.ghosts(first) == disk.ghosts(fields) == disk.ghosts(last)


def _after_crashes(disk: NodeDisk, state: NodeState) -> dict[str, NodeState]:
    return {fault.text: disk.crashed(state, fault) for fault in disk.crashes(state)}
