"""Extracts the messages, timers and clock readings of each step of a schedule.

A schedule only lists choices. Each one is executed again to learn which messages it sends and
receives, and which timers it sets with which delays.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from itertools import product
from types import MappingProxyType
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.errors import HappysimError, ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.script import Operation
from happysim.model.tcp.connections import FIRST
from happysim.model.tcp.text import on_connection
from happysim.step.crash_points import interrupted
from happysim.step.local_step import UP, NodeState, Outcome, ScriptState
from happysim.step.local_step import Event as LocalEvent
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.state_texts import message_text
from happysim.worlds.step_lookup import event_of, event_with_picks, find, not_enabled, readings_of
from happysim.worlds.tables.rows import Cell, Envelope, Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.tables.tcp_tables import TcpTables
from happysim.worlds.world import World


class MessageContent(NamedTuple):
    """A message that is compared by value, so its copies are equal."""

    source: str
    target: str
    message: Frozen
    operation: Operation | None
    connection: int = FIRST

    @property
    def text(self) -> str:
        """The message as a step that delivers it names it."""
        return on_connection(message_text(self.message, self.operation), self.connection)


class ScheduleStep(NamedTuple):
    """The effects of one step of a schedule that matter for timing.

    `delays` holds the timers that it sets, and `timers` those pending after it. `records` is true
    if the step adds to the client history. It `loses` the messages on `tcp()` connections that its
    process reads no more, and its own to the `unreached` peers.
    """

    choice: Choice
    node: str = ""
    receives: MessageContent | None = None
    sends: tuple[MessageContent, ...] = ()
    delays: Mapping[str, tuple[Any, Any]] = MappingProxyType({})
    timers: tuple[str, ...] = ()
    readings: tuple[int, ...] = ()
    records: bool = False
    loses: frozenset[MessageContent] = frozenset()
    unreached: tuple[str, ...] = ()


class ScheduleStart(NamedTuple):
    """The messages and timers before the first step. `is_fresh` means all nodes just started."""

    is_fresh: bool
    in_flight: tuple[MessageContent, ...]
    # Per node: the pending timers, with their delays if known.
    timers: dict[str, dict[str, tuple[Any, Any] | None]]


class TimerSpan(NamedTuple):
    """A timer that was set to `seconds`, from the step that set it to the one that ended it.

    Steps are numbered from 1, and 0 is the start.
    """

    node: str
    timer: str
    seconds: Any
    set_by: int = 0
    ended_by: int = 0
    fires: bool = False


def timer_spans(start: ScheduleStart, steps: Sequence[ScheduleStep]) -> Iterator[TimerSpan]:
    """Yield each timer once it fires, is reset or is cancelled, or else after the last step."""
    pending = {
        (node, timer): TimerSpan(node, timer, seconds)
        for node, timers in start.timers.items()
        for timer, seconds in timers.items()
    }
    for number, step in enumerate(steps, 1):
        for node, timer in [key for key in pending if key[0] == step.node]:
            fires = step.choice.kind is Kind.FIRE and step.choice.what == timer
            if fires or timer in step.delays or timer not in step.timers:
                yield pending.pop((node, timer))._replace(ended_by=number, fires=fires)
        for timer, seconds in step.delays.items():
            if timer in step.timers:
                pending[step.node, timer] = TimerSpan(step.node, timer, seconds, number)
    yield from (each._replace(ended_by=len(steps)) for each in pending.values())


def schedule_start(world: World) -> ScheduleStart:
    """Return the messages in flight and the pending timers of `world`."""
    tables = world.tables
    if (known := tables.starts.get(world.numbers)) is not None:
        return known  # type: ignore[no-any-return]
    in_flight = [_content(world, tables.envelopes.values[e]) for e in tables.in_flight(world.cells)]
    timers: dict[str, dict[str, tuple[Any, Any] | None]] = {}
    for slot, process in enumerate(tables.processes):
        state = tables.states[slot].values[tables.state(slot, world.cells[slot])]
        name = tables.names[slot]
        if isinstance(process, ScriptProcess):
            timers[name] = dict(script_delays(process, state))
        elif state.timers:
            delays = {**process.site.delays, **(process.site.initial_delays or {})}
            timers[name] = {timer: delays.get(timer) for timer in state.timers}
    is_fresh = tables.first == world.numbers or (world.cells, world.ledger) in tables.start_crashes
    if is_fresh:
        timers = {name: _at_start(world, name, each) for name, each in timers.items()}
    else:
        for (name, timer), delay in _last_delays(world).items():
            if timer in timers.get(name, ()):
                timers[name][timer] = delay
    return ScheduleStart(is_fresh, tuple(in_flight), timers)


def _last_delays(world: World) -> dict[tuple[str, str], Any]:
    """Return the delay that each node last set each timer to, on the scenario's way to `world`."""
    tables, found = world.tables, dict[tuple[str, str], Any]()
    while world.numbers != tables.first and (came := tables.came_from.get(world.numbers)):
        world, step = came[0], schedule_step(*came)
        found = {(step.node, timer): each for timer, each in step.delays.items()} | found
    timers = schedule_start(world).timers if world.numbers == tables.first else {}
    return {(name, e): delay for name in timers for e, delay in timers[name].items()} | found


def _at_start(
    world: World, name: str, timers: dict[str, tuple[Any, Any] | None]
) -> dict[str, tuple[Any, Any] | None]:
    """Map each of `timers` to the range of seconds that `on_start` of node `name` set it to.

    The range is None if it is unknown. For a client script, `timers` is returned unchanged.
    """
    process = world.tables.processes[world.tables.slot_of[name]]
    if isinstance(process, ScriptProcess):
        return timers
    readings = (0,) if process.site.has_timing else ()
    outcomes = process.run(process.initial(), LocalEvent("start", readings=readings))
    delays = delays_of(outcomes[0]) if len(outcomes) == 1 else {}
    return {timer: delays.get(timer) for timer in timers}


def schedule_steps(world: World, schedule: Iterable[Choice | str]) -> Iterator[ScheduleStep]:
    """Execute `schedule` from `world`, and yield its steps.

    Raises `ScheduleError` if a choice is not enabled.
    """
    for number, wanted in enumerate(schedule, 1):
        found = find(world, wanted)
        if found is None:
            raise ScheduleError(f"choice {number}: {not_enabled(wanted, world)}")
        choice, slot, move = found
        if _raises(move):
            # The run ends here: the step consumes its message or timer, and has no effect.
            is_delivery = choice.kind is Kind.DELIVER
            taken = (
                _content(world, _message_in_flight(world, choice, slot)) if is_delivery else None
            )
            shown = tuple(each for each in readings_of(choice) if isinstance(each, int))
            yield ScheduleStep(choice, choice.node, taken, readings=shown)
            return
        after = world.take(choice, slot, move)
        yield schedule_step(world, after, choice, slot)
        world = after


def _raises(move: Move | int) -> bool:
    return isinstance(move, Move) and move.raised is not None


def hidden_timer_resets(
    world: World, schedule: Iterable[Choice | str], *, in_any_order: bool = False
) -> set[tuple[str, str]]:
    """Return each `(node, timer)` that a delivery with no other effect could reset in `schedule`.

    A search omits such deliveries, but they affect timing. With `in_any_order`, any message of the
    run may arrive in any state that its receiver passes through.
    """
    taken = set()
    states: dict[int, set[int]] = {}
    envelopes: dict[int, set[int]] = {}
    for wanted in [*schedule, None]:
        for slot, number in enumerate(world.cells):
            cell: Cell = world.tables.cells[slot].values[number]
            waiting = {envelope for envelope, _ in world.tables.network.waiting(cell.inbox)}
            states.setdefault(slot, set()).add(cell.state)
            envelopes.setdefault(slot, set()).update(waiting)
            taken |= {(slot, cell.state, envelope) for envelope in waiting}
        step = None if wanted is None else find(world, wanted)
        if step is not None and not _raises(step[2]):
            world = world.take(*step)
    if in_any_order:
        taken = {
            (slot, *each) for slot in states for each in product(states[slot], envelopes[slot])
        }
    return {timer for each in sorted(taken) for timer in timers_reset_by(world.tables, *each)}


def timers_reset_by(
    tables: Tables, slot: int, state: int, envelope: int
) -> Iterator[tuple[str, str]]:
    """Yield each `(node, timer)` that a delivery resets without any other effect.

    It delivers message number `envelope` to process `slot` in the local state numbered `state`.
    """
    value = tables.states[slot].values[state]
    if not isinstance(value, NodeState) or value.status != UP or not value.timers:
        return
    of: Envelope = tables.envelopes.values[envelope]
    event = LocalEvent("deliver", of.message, tables.names[of.source], of.operation, stamp=of.stamp)
    try:
        outcomes = tables.processes[slot].run(value, event)  # type: ignore[arg-type]
    except HappysimError:
        return
    for outcome in outcomes:
        if outcome.state == value and not outcome.sends:
            yield from ((tables.names[slot], timer) for timer, _, _ in outcome.delays)


def schedule_step(world: World, after: World, choice: Choice, slot: int) -> ScheduleStep:
    """Return the effects of the step `choice` of process `slot`, from `world` to `after`."""
    if slot < 0 or choice.kind in (Kind.DROP, Kind.DUPLICATE):
        about = _message_in_flight(world, choice, slot) if slot >= 0 else None
        return ScheduleStep(choice, receives=None if about is None else _content(world, about))
    tables = world.tables
    envelope = _message_in_flight(world, choice, slot) if choice.kind is Kind.DELIVER else None
    state = tables.states[slot].values[world.state_number(slot)]
    process = tables.processes[slot]
    event = event_with_picks(process, state, choice, envelope)
    outcome = outcome_of(process.run(state, event), choice)
    if choice.crashing:
        assert isinstance(process, NodeProcess)
        disk, is_ordered = process.at(outcome.state).disk, tables.network.kind == "ordered"
        [(_, outcome, _)] = interrupted(disk, outcome, is_ordered, choice.crashing)
    left = tables.states[slot].values[after.state_number(slot)]
    if isinstance(process, ScriptProcess):
        delays = script_delays(process, left)
        # An ignored response does not restart the wait.
        timers = tuple(delays)
        if not tables.has_changed(slot, world.state_number(slot), after.state_number(slot)):
            delays = {}
    else:
        delays, timers = delays_of(outcome), left.timers
    sends = [MessageContent(tables.names[slot], *sent) for sent in outcome.sends]
    sends += [MessageContent(*sent, None) for sent in outcome.forged]
    loses = []
    unreached: set[str] = set()
    if isinstance(tables, TcpTables) and tables.tracks_connections:
        endpoint, numbers = tables.transmitted(slot, world.state_number(slot), event, outcome)
        unreached = endpoint.unreached
        sends = [_content(world, tables.envelopes.values[number]) for number in numbers]
        for number in tables.in_flight(world.cells):
            if tables.is_lost(slot, after.state_number(slot), number):
                loses.append(_content(world, tables.envelopes.values[number]))
    return ScheduleStep(
        choice,
        tables.names[slot],
        None if envelope is None else _content(world, envelope),
        tuple(sends),
        delays,
        timers,
        tuple(each for each in event.readings if isinstance(each, int)),
        after.history_number != world.history_number,
        frozenset(loses),
        tuple(sorted(unreached)),
    )


def local_event(world: World, choice: Choice, slot: int) -> LocalEvent:
    """Return the event that the step `choice` gives to process `slot` in `world`."""
    tables = world.tables
    envelope = _message_in_flight(world, choice, slot) if choice.kind is Kind.DELIVER else None
    state = tables.states[slot].values[world.state_number(slot)]
    return event_of(tables.processes[slot], state, choice, envelope)


def script_delays(process: ScriptProcess, state: ScriptState) -> dict[str, tuple[Any, Any]]:
    """Return the range of seconds that a client script waits, under "timeout" or "sleep"; or {}."""
    waits = process.waits_ns(state)
    if waits is None:
        return {}
    low, high = (Fraction(ns, 10**9) for ns in waits)
    return {"timeout" if state.waiting else "sleep": (low, high)}


def outcome_of(outcomes: list[Outcome], choice: Choice) -> Outcome:
    """Return the one of a handler's `outcomes` that made the nondeterministic picks in `choice`."""
    return next(each for each in outcomes if each.choosing == choice.choosing)


def delays_of(outcome: Outcome) -> dict[str, tuple[Any, Any]]:
    """Return the timers that `outcome` sets, each with its range of seconds."""
    return {timer: (low, high) for timer, low, high in outcome.delays}


def _message_in_flight(world: World, choice: Choice, slot: int) -> Envelope:
    """Return the message in flight that `choice` refers to."""
    tables = world.tables
    cell: Cell = tables.cells[slot].values[world.cells[slot]]
    for number, _ in tables.network.waiting(cell.inbox):
        envelope: Envelope = tables.envelopes.values[number]
        if (tables.names[envelope.source], envelope.text) == (choice.source, choice.what):
            return envelope
    raise AssertionError(f"{choice} refers to a message that is not in flight")


def _content(world: World, envelope: Envelope) -> MessageContent:
    names = world.tables.names
    source, target, message, operation, _, stamp = envelope
    connection = stamp if isinstance(stamp, int) else FIRST
    return MessageContent(names[source], names[target], message, operation, connection)
