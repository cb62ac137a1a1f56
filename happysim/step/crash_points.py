"""Crashes inside a handler, as local steps. `happysim.model.crash_point` has the model.

The handler runs once, to its end. Each crash is derived from what it had done at each sync.
"""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.crash_point import CrashPoint, HandlerRun, Omissions, Stop, all_omissions
from happysim.model.disk import Sync
from happysim.model.tcp.calls import calls_before_crash
from happysim.step.local_step import FAILING, NodeState, Outcome
from happysim.step.node_disk import NodeDisk

# The parts of a state, besides fields, that a state constraint may read. No field has such a name.
STATUS = "(status)"
TIMERS = "(timers)"
MESSAGES = "(messages)"
ANYTHING = "(anything)"


def interrupted(  # noqa: PLR0913 - most are optional
    disk: NodeDisk,
    outcome: Outcome,
    is_ordered: bool,
    wanted: str = "",
    *,
    exact: bool = False,
    constrained: frozenset[str] = frozenset(),
    omissions: Omissions = all_omissions,
    spares_links: bool = False,
) -> Iterator[tuple[CrashPoint, Outcome, list[int]]]:
    """Yield each distinct way to crash inside the handler that gave `outcome`.

    Each comes with its result, and with the indexes of the sends that it leaves in flight.

    `is_ordered` says whether the network's links are FIFO. If `wanted` is the text of a crash
    point, yield only that one, distinct or not, if it is possible.
    `constrained` names the fields and other parts by which the search may exclude a state.
    For `exact` and `omissions`, see `new_crashes`, and for `spares_links`, `HandlerRun`.
    """
    assert outcome.progress is not None
    before, syncs, (event, *_) = outcome.progress
    if outcome.state.status == FAILING:
        return
    out_of_reach = _out_of_reach(disk, outcome, is_ordered, constrained) if constrained else []
    counts_sends = exact or (spares_links and bool(outcome.sends))
    if not (wanted or out_of_reach) and _syncs_first(disk, outcome, counts_sends):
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
    run = HandlerRun(name, _after_crashes(disk, before), stops, receivers, is_ordered, spares_links)
    if wanted:
        point = CrashPoint.parse(wanted)
        points = [point] if point is not None and run.allows(point) else []
    else:
        # A crash erases timers, and on an ordered network the inbox, so those leave no trace.
        is_erased = event.kind in ("fire", "act") or (event.kind == "deliver" and is_ordered)
        partial = disk.faults.partial_sends > 0
        consumes = exact and not is_erased
        points = run.new_crashes(partial, omissions, exact, consumes, out_of_reach)
    for point in points:
        mark, surviving = marks[point.sync - 1], run.surviving(point)
        calls = calls_before_crash(outcome.connection_calls, point.sync, receivers, surviving)
        yield (
            point,
            Outcome(
                stops[point.sync - 1].disks[point.disk],
                tuple(outcome.sends[at] for at in surviving),
                (*outcome.records[: mark.records], ("abandon", name, None)),
                outcome.choosing,
                forged=outcome.forged[: mark.forged],
                connection_calls=tuple(calls),
            ),
            surviving,
        )


def _out_of_reach(
    disk: NodeDisk, outcome: Outcome, is_ordered: bool, constrained: frozenset[str]
) -> list[str]:
    """Return the disk fault of each crash after a handler that a state constraint may hide.

    It hides a crash if the handler leaves the constraint, and the crash would enter it again. So
    both must change one of the `constrained` parts.
    """
    assert outcome.progress is not None
    if ANYTHING in constrained:
        return list(_after_crashes(disk, outcome.state))
    at_return = _parts(disk, outcome.state, constrained)
    # A crash empties ordered links, so it must wait for deliveries, which change other nodes.
    changes_others = MESSAGES in constrained or (is_ordered and bool(outcome.sends))
    if not changes_others and at_return == _parts(disk, outcome.progress.before, constrained):
        return []
    crashes = _after_crashes(disk, outcome.state).items()
    return [text for text, state in crashes if _parts(disk, state, constrained) != at_return]


def _parts(disk: NodeDisk, state: NodeState, names: frozenset[str]) -> list[object]:
    """Return the values of the parts of `state` that have one of these `names`."""
    parts = zip(
        (STATUS, TIMERS, *disk.field_names),
        (state.status, state.timers, *state.fields),
        strict=True,
    )
    return [value for name, value in parts if name in names]


def _syncs_first(disk: NodeDisk, outcome: Outcome, exact: bool) -> bool:
    """Return whether the handler behind `outcome` wrote, synced once, and only then sent.

    This is a fast path for the common handler in which `new_crashes` finds none.
    """
    assert outcome.progress is not None
    faults, syncs = disk.faults, outcome.progress.syncs
    if len(syncs) != 1 or exact or faults.partial_sends:
        return False
    if outcome.progress.before.losses:  # This write may outlast an earlier one.
        return False
    if faults.spoil_disks and (faults.tracks_writes or faults.images_kept):
        return False
    fields, *effects = syncs[0]
    first, last = outcome.progress.before.fields, outcome.state.fields
    if any((*effects, outcome.records, outcome.forged)) or disk.values(fields) != disk.values(last):
        return False
    return disk.ghosts(first) == disk.ghosts(fields) == disk.ghosts(last)


def _after_crashes(disk: NodeDisk, state: NodeState) -> dict[str, NodeState]:
    return {fault.text: disk.crashed(state, fault) for fault in disk.crashes(state)}
