"""Builds the result of a handler's call from the node's new fields and the effects in its host."""

from __future__ import annotations

from happysim.content.freeze import Frozen
from happysim.model.disk import DiskFault
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.picks import picks_text
from happysim.model.raised import AfterRaise
from happysim.model.timer import Delays
from happysim.step.handler_call import Failure, Stopped
from happysim.step.handler_result import HandlerResult
from happysim.step.local_step import DISABLED, FAILING, UP, Event, NodeState, Outcome, Progress
from happysim.step.node_setup import NodeSetup

# `_new(Outcome, items)` is `Outcome(*items)` in half the time. It needs every item.
_new = tuple.__new__
PLAIN_CRASH = DiskFault("crashes", 0)


def result_of(
    process: NodeSetup,
    fields: tuple[Frozen, ...],
    host: Host,
    state: NodeState,
    event: Event,
    name: str,
    status: str = UP,
) -> HandlerResult:
    """Return the result of the handler `name`, which began in `state` and has left `fields`."""
    timers = tuple(sorted(host._timers)) if host._timers else ()
    if not process.disk.is_plain:
        after = process.disk.written(state, fields, [sync.fields for sync in host._syncs])
        if status != state.status or timers != state.timers:
            after = after._replace(status=status, timers=timers)
    elif fields != state.fields or timers != state.timers or status != state.status:
        # A plain disk has no older images and no damaged records.
        parts = (
            status,
            fields,
            timers,
            (),  # unsynced
            (),  # bad_records
            (),  # synced
            state.version,
            state.full,
            state.past,
            (),  # backups
            state.network,
            state.losses,
        )
        after = _new(NodeState, parts)
    else:
        after = state

    if host._syncs:
        process.site.syncing.add(name)
    picks = tuple(host._picks) if host._picks else ()
    # From its progress, `crash_points.py` derives the steps that crash inside this handler.
    may_crash = process._has_crash_points and (
        host._syncs or (host._sends and process.faults.partial_sends)
    )
    progress = None
    if may_crash or status == FAILING:
        progress = _new(Progress, (state, host._syncs, (event, name, picks)))
    items = (
        after,  # state
        tuple(host._sends),  # sends
        host._events,  # records
        picks_text(host._options, picks) if picks else "",  # choosing
        None,  # raised
        _sorted_delays(host._delays) if host._delays else (),  # delays
        host._forged,  # forged
        progress,
        host._connection_calls,
    )
    return _new(HandlerResult, (_new(Outcome, items), host._options, picks))


def result_of_failure(
    process: NodeSetup,
    failure: Failure,
    node: Node,
    host: Host,
    state: NodeState,
    event: Event,
    name: str,
) -> HandlerResult:
    """Return the result of the handler `name`, which began in `state` and ended in `failure`."""
    picks = tuple(host._picks)
    if failure is Stopped.NOTHING_TO_CHOOSE:
        return HandlerResult(DISABLED, host._options, picks)
    if failure is Stopped.DISK_FULL:
        # Its unsynced writes are undone, its timers are gone, and a crash follows.
        fields = process._freeze(node, process.name, host._where, state.fields)
        synced = host._syncs[-1].fields if host._syncs else state.fields
        fields = process.disk.undone(fields, synced)
        host._timers.clear()
        return result_of(process, fields, host, state, event, name, FAILING)

    choosing = picks_text(host._options, picks)
    if process.after_raise is AfterRaise.END or failure.is_deadlock:
        outcome = Outcome(None, choosing=choosing, raised=failure)
    else:
        after = process.disk.crashed(state, PLAIN_CRASH)
        if process.after_raise is AfterRaise.FREEZE:
            # Properties still see its fields, until a restart erases them.
            after = after._replace(fields=state.fields)
        outcome = crash_outcome(process.name, after, choosing)
    return HandlerResult(outcome, host._options, picks)


def crash_outcome(name: str, after: NodeState, choosing: str = "") -> Outcome:
    """Return the outcome of a crash that leaves the node `name` in the state `after`."""
    # Any open call that this node made as a client becomes indeterminate.
    return Outcome(after, records=(("abandon", name, None),), choosing=choosing)


def _sorted_delays(delays: dict[str, tuple[float, float]]) -> Delays:
    """Return (timer, least seconds, most seconds) for each of `delays`, in the order of names."""
    if len(delays) == 1:
        ((timer, (low, high)),) = delays.items()
        return ((timer, low, high),)
    return tuple([(timer, *delays[timer]) for timer in sorted(delays)])
