"""Makes the host for one call of a handler, and calls that handler in its sandbox."""

from __future__ import annotations

import enum
from collections.abc import Iterable
from functools import partial
from typing import Any

from happysim.content.codec import field_names
from happysim.content.freeze import thaw
from happysim.errors import DiskFull, NothingToChoose, ProtocolError, is_error
from happysim.model.caught_errors import Unwind, runs_step
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.note import doubt, vacuous
from happysim.model.raised import Raised
from happysim.model.readings import Readings
from happysim.model.site import Site
from happysim.model.tcp.calls import HandlerStart
from happysim.model.tcp.connections import FIRST
from happysim.model.timer import DataTimer
from happysim.sandbox.panics import exception_or_panic
from happysim.step.announcements import MomentLog
from happysim.step.copied_constants import copy_doubts
from happysim.step.guards import action_arguments
from happysim.step.handler_result import Picks, reject_result
from happysim.step.handler_sandbox import runs_only_shipped_code
from happysim.step.local_step import Event, NodeState, hidden_error, raised_in_handler
from happysim.step.node_setup import NodeSetup


class Stopped(enum.Enum):
    """An error of its host that has ended a handler, and that is not a bug."""

    DISK_FULL = enum.auto()
    NOTHING_TO_CHOOSE = enum.auto()


# Why a handler has not returned.
Failure = Raised | Stopped


def new_host(
    process: NodeSetup,
    node: Node,
    state: NodeState,
    event: Event,
    name: str,
    picks: Picks,
    log: MomentLog | None = None,
) -> Host:
    """Return a host for the handler `name` of `node`, which is thawed from `state`, for `event`.

    Its first calls of `choose` take the options `picks`. It notes its effects in `log`, if given.
    """
    where = (process._sandboxes.get(name) or process._sandbox_of(name)).where
    host = (Host if log is None else log.hosts_of(node))(
        process.site,
        where,
        state.timers,
        picks,
        event.source or None,
        event.operation,
        event.drawing,
    )
    if process._compares_constants:
        process.site.assumed.update(copy_doubts(process.kind, state.fields, event.what))
    if event.readings:
        host._readings = Readings(event.readings)
    if process.site.needs is not None:
        is_from_peer = event.source not in ("", process.name)
        connection = (event.stamp or FIRST) if is_from_peer else None
        host._start = HandlerStart(state.network, event.what, connection, event.source)
    host._bad_records = state.bad_records
    host._disk_is_full = state.full
    host._on_sync = partial(process._freeze, node, process.name, where, state.fields)
    if process.prepare_host is not None:
        process.prepare_host(host)
    return host


@runs_step("host")
def call_handler(
    process: NodeSetup, name: str, node: Node, host: Host, state: NodeState, event: Event
) -> Failure | None:
    """Call the handler `name` of `node` for `event`, and close its `host`, from `new_host`.

    Return None if the handler has returned. A misuse of happysim is raised, not returned.
    """
    sandbox = process._sandboxes[name]
    handler = getattr(node, name)
    if process.call_seconds is not None:
        handler = process.limited(handler)
    if (order := process.write_order) is not None:
        handler = order.watching(handler, node, host, process.site.assumed)
    is_delivery = event.kind == "deliver"
    arguments = () if is_delivery else _arguments(process, host, state, event)

    is_shipped = runs_only_shipped_code(process.kind, state, event)
    run = sandbox.run_unobserved if is_shipped else sandbox.run

    result = None
    raised: BaseException | None = None
    try:
        if is_delivery:
            # Each run gets its own copy, because a value with freeze hooks may be mutable.
            result = run(handler, host, event.source, thaw(event.what))
        else:
            result = run(handler, host, *arguments)
    except (exception_or_panic(), SystemExit, Unwind) as error:
        raised = error

    host._closed = True
    if host._errors:
        if host._no_clock is not None:  # Even a handler that expects this needs a time.
            raise host._no_clock
        raised = hidden_error(host, sandbox.where, process.kind) or raised
    if raised is not None:
        return _failure(process, name, event, raised)
    if result is not None:
        reject_result(result, sandbox.where, getattr(process.kind, name))
    return None


def _failure(process: NodeSetup, name: str, event: Event, error: BaseException) -> Failure:
    """Return what the `error` of the handler `name` for `event` means, or raise it again."""
    if isinstance(error, DiskFull):
        return Stopped.DISK_FULL
    if event.kind == "act" and isinstance(error, NothingToChoose):
        return Stopped.NOTHING_TO_CHOOSE
    if is_error(error):
        raise error
    return raised_in_handler(process._where(name), error, process.kind, name)


def _arguments(process: NodeSetup, host: Host, state: NodeState, event: Event) -> Iterable[Any]:
    """Return the arguments after `host` for the handler of an `event` other than a delivery.

    They are an action's `over=` values or a timer's data. A timer that fires is also unset.
    """
    what: Any = event.what
    if event.kind == "act":
        return action_arguments(process, what, state)
    if event.kind == "fire":
        host._timers.discard(str(what))
        if what not in process.site.timers:
            return (thaw(data_timer(what, state.timers).data),)
    return ()


def data_timer(text: Any, timers: Iterable[str]) -> DataTimer:
    """Return the `DataTimer` among the pending `timers` whose name and data read as `text`."""
    return next(timer for timer in timers if timer == text and isinstance(timer, DataTimer))


def ignore_unknown(kind: type[Node], site: Site, message: type, is_allowed: bool) -> None:
    """Drop a `message` that the class `kind` does not handle, if that `is_allowed`, or raise."""
    problem = f"{site.name} runs {kind.__name__}, which does not handle {message.__name__}"
    remedy = "add a handler"
    if request := kind.happysim_handlers.namesake_of(message):
        given = ", ".join(field_names(message))
        problem += f"({given}), because its method takes ({', '.join(field_names(request))})"
        remedy = "accept the parameters of both versions, with defaults"
    if not is_allowed:
        raise ProtocolError(
            f"{problem}; {remedy}, or drop such messages with Faults(ignores_unknown=True)"
        )
    if request:
        brief = f"{site.name} dropped calls of {message.__name__}"
        note = vacuous(f"{problem}, so those calls were dropped", brief)
        answer = f"{remedy}, or give the method a new name"
        site.assumed.add(doubt(note, answer, waiver=f"dropped:{message.__name__}"))
