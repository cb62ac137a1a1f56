"""Finds the enabled step that a choice's text names, without computing the others.

The text of a choice may include clock readings, which are then fed to its handler. So a schedule
from a simulation can be replayed in a search, which has no clock.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING, Any

from happysim.content.overriding import overriding
from happysim.content.plain_text import unescaped
from happysim.errors import NoClock, ScheduleError
from happysim.model.choice import OF_MESSAGES, OF_NETWORK, Choice, Kind
from happysim.model.fault_steps import Reset
from happysim.model.fault_text import split_spared
from happysim.model.network import Inbox
from happysim.model.program_node import is_searched_program
from happysim.model.raised import Misused
from happysim.model.readings import COPIED, FULL, OF_OBJECT
from happysim.step.local_step import Event, NodeState, ScriptState
from happysim.step.process import NodeProcess, Process
from happysim.worlds.tables.rows import FREE, NOWHERE, Effect, Envelope, Move, is_ignored
from happysim.worlds.tables.tables import Tables
from happysim.worlds.varied_draws import middle_of, varies_draws, without_draws

if TYPE_CHECKING:
    from happysim.worlds.world import World

_RUN_PROGRAMS = (Kind.FIRE, Kind.DELIVER, Kind.RESTART)
IS_SEARCHING = ContextVar("is searching", default=False)


def find(world: World, choice: Choice | str) -> tuple[Choice, int, Move | int] | None:
    """For the engine: return `choice` as `World.enabled` lists it, or None if it is not enabled.

    Only the steps of the node that `choice` names are computed. A crash inside a handler is found
    if it is possible, whether or not a search would list it.
    """
    wanted = choice if isinstance(choice, Choice) else Choice.parse(choice)
    if wanted is None:
        return None
    tables = world.tables
    if wanted.choosing and wanted.kind is Kind.FIRE and tables.programs and not tables.names[1:]:
        return find_uncached(world, wanted)  # To list its steps would run every one of them.
    found = _find_cached(world, wanted)
    if found is None and wanted.choosing and world.tables.programs is not None:
        # It may hold a sampled value, or the first picks of several programs.
        return find_uncached(world, wanted)
    return found


def find_with_middle_draws(
    world: World, choice: Choice | str
) -> tuple[Choice, int, Move | int] | None:
    """Like `find`, for a step of a scenario that is several in a second search."""
    if not varies_draws(world.tables):
        return None
    alike = [step for step in world.choices() if str(without_draws(step)) == str(choice)]
    middle = middle_of(alike)
    return None if middle is None else find(world, middle)


def is_skipped(choice: Choice, world: World) -> bool:
    """Return whether an untimed replay in `world` skips `choice`, as a step of a simulation.

    If the scenario allows no cuts, a cut is a simulation's even if its time was removed. A search
    under a `Timing` has the cuts of its budget.
    """
    if choice.link and world.tables.declared.timing is not None:
        return not world.tables.faults.cuts
    return choice.is_timed or (choice.kind.is_timed and not world.tables.faults.cuts)


def find_uncached(world: World, wanted: Choice) -> tuple[Choice, int, Move | int] | None:
    """Return `wanted` as `World.enabled` lists it, or None, bypassing the cache of program steps.

    The program runs the step again, with only the nondeterministic picks that `wanted` records.
    """
    tables: Any = world.tables
    slot = tables.slot_of.get(wanted.node, -1)
    kind = tables.fixed_kinds[slot] if slot >= 0 else None
    if not is_searched_program(kind) or wanted.kind not in _RUN_PROGRAMS:
        return _find_cached(world, wanted)
    state, inbox = tables.cells[slot].values[world.cells[slot]]
    with tables.programs.following(wanted.choosing):
        if slot in tables.joint and wanted.kind is not Kind.DELIVER:
            ways = tables.uncomputed_effects(slot, state)
            effects = [
                each for way, compute in ways if way.kind is wanted.kind for each in compute()
            ]
            moves = [tables.move(slot, inbox, each) for each in effects]
        else:
            moves = [
                tables.move(slot, rest, each, source)
                for effects, rest, source in _effects(tables, slot, state, inbox, wanted, True)
                for each in effects
            ]
    for move in moves:
        is_it = str(move.choice) == str(wanted) or isinstance(move.raised, Misused)
        if is_it and tables.can_take(world.ledger, move, slot):
            return move.choice, slot, move
    return None


def run_again(world: World, slot: int, choice: Choice) -> None:
    """Run the handler of the enabled `choice`, even if its effects are cached."""
    state, inbox = world.tables.cells[slot].values[world.cells[slot]]
    list(_effects(world.tables, slot, state, inbox, replace(choice, crashing=""), True))


def spares_an_empty_link(world: World, choice: Choice) -> bool:
    """Return whether the crash `choice` has the same effect as one that spares fewer links."""
    senders = ({source for source, _ in world.arriving(name)} for name in choice.spared)
    return any(choice.node not in sources for sources in senders)


def is_listed_by_default(world: World, choice: Choice) -> bool:
    """Return whether the enabled `choice` is listed even if no search asks for more crashes."""
    tables = world.tables
    if not (choice.crashing and (tables.has_all_crashes or tables.constrained)):
        return True
    slot = tables.slot_of[choice.node]
    state, inbox = tables.cells[slot].values[world.cells[slot]]
    handler = replace(choice, crashing="")
    with (
        overriding(tables, "has_all_crashes", False),
        overriding(tables, "constrained", frozenset()),
    ):
        found = list(_effects(tables, slot, state, inbox, handler, uncached=True))
    return any(effect.choice == choice for effects, _, _ in found for effect in effects)


@contextmanager
def searching() -> Iterator[None]:
    """Return a context in which `World.choices` has all steps that the search has asked for.

    A user's strategy has no other way to get them.
    """
    token = IS_SEARCHING.set(True)
    try:
        yield
    finally:
        IS_SEARCHING.reset(token)


def take_again(world: World, choice: Choice) -> None:
    """Let the program of the enabled `choice` take that step once, even if it is cached."""
    slot = world.tables.slot_of[choice.node]
    if is_searched_program(world.tables.fixed_kinds[slot]):
        find_uncached(world, choice)
    else:
        run_again(world, slot, choice)


def _find_cached(world: World, wanted: Choice) -> tuple[Choice, int, Move | int] | None:
    text, tables = str(wanted), world.tables
    for slot in tables.joint:
        if wanted.node in (tables.names[slot], ""):
            for move in chain(*tables.moves(slot, world.cells[slot])):
                if str(move.choice) == text and tables.can_take(world.ledger, move, slot):
                    return move.choice, slot, move
            if wanted.node:
                return None
    if wanted.kind in OF_NETWORK:
        fault = tables.fault_budgets.network_fault(world.ledger, wanted)
        if fault is None:
            return None
        after, choice = fault
        return choice, -1, after
    slot = tables.slot_of.get(wanted.node, -1)
    if slot < 0:
        return None
    # A step with a time seldom recurs, so the outcomes of its other picks would be wasted. Real
    # coroutines confirm a step by all its outcomes.
    only_its_picks = wanted.at is not None and tables.step_log is None
    for move in moves_wanted(tables, slot, world.cells[slot], wanted, only_its_picks):
        # A happysim error ends the whole handler, so its move matches any picks.
        if str(move.choice) == text or isinstance(move.raised, Misused):
            return (move.choice, slot, move) if tables.can_take(world.ledger, move, slot) else None
    return None


def find_by_prefix(world: World, prefix: str) -> Choice:
    """Return the enabled choice whose text is `prefix`, or else the only one that starts with it.

    Raises `ScheduleError` if there is none, or several.
    """
    if not isinstance(prefix, str):
        raise TypeError(f"follow takes each step as a separate string, not {prefix!r:.80}")
    if found := find(world, prefix):
        return found[0]
    choices = world.choices()
    matches = [each for each in choices if _starts_with(each, prefix) and not each.crashing]
    matches = [each for each in matches if not each.in_outage] or matches
    if len(matches) == 1:
        return matches[0]
    if varies_draws(world.tables) and (middle := middle_of(matches)):
        return middle
    listed = "".join(f"\n    {each}" for each in matches or choices) or "\n    (nothing)"
    if matches:
        raise ScheduleError(f"{len(matches)} steps start with {prefix!r}; give more of:{listed}")
    raise ScheduleError(f"no enabled step starts with {prefix!r}\n  enabled steps:{listed}")


def _starts_with(choice: Choice, prefix: str) -> bool:
    """Return whether `choice` starts with `prefix`, as a trace spells it or as it is shown."""
    return str(choice).startswith(prefix) or unescaped(str(choice)).startswith(prefix)


def not_enabled(choice: Choice | str, world: World) -> str:
    """Return the error message for a `choice` that is not enabled in `world`.

    Raises `ProtocolError` if the choice is disabled only because its handler reads a clock.
    """
    wanted = choice if isinstance(choice, Choice) else Choice.parse(choice)
    if wanted is not None and is_skipped(wanted, world):
        return (
            f"{choice}: this step exists only in a simulation; check(prop, "
            "by=replay(run.schedule)) replays a simulated run and skips such steps"
        )
    slot = -1 if wanted is None or wanted.reading else world.tables.slot_of.get(wanted.node, -1)
    if wanted is not None and slot >= 0 and slot not in world.tables.joint:
        tuple(moves_like(world.tables, slot, world.cells[slot], wanted))
    try:
        enabled = "".join(f"\n    {each}" for each in world.choices()) or "\n    (nothing)"
    except NoClock:
        return f"not enabled here: {choice}\n  (listing the enabled steps would need a clock)"
    return f"not enabled here: {choice}\n  enabled steps:{enabled}"


def why_not(world: World, choice: Choice) -> str:
    """Return the declaration that keeps `choice` from being a step of `world`."""
    left = world.faults_left
    if spent := [name for name in choice.budgets if not left.get(name)]:
        return f"Faults({spent[0]}=...) has no budget left"
    if choice.kind in OF_MESSAGES and (choice.source, choice.what) not in world.arriving(
        choice.node
    ):
        return "no such message is in flight"
    if choice.in_outage:
        return "no outage of an unordered() network can lose that message now"
    if choice.is_fault:
        return "the scenario's Faults and network do not allow this fault here"
    if choice.kind is Kind.DELIVER:
        return f"the {world.tables.network.name} network, a cut or a crash holds the message back"
    if choice.node in world.script_calls:
        return f"the script {choice.node} does not do that now"
    return "it is not enabled"


def moves_wanted(
    tables: Tables, slot: int, cell: int, wanted: Choice, only_its_picks: bool = False
) -> Sequence[Move]:
    """Return the steps of process `slot` that could be the choice `wanted`.

    `cell` is the number of the process's local state and inbox. With `only_its_picks`, the steps
    with other results of `host.choose` may be missing.
    """
    with suppress(NoClock):
        return tuple(moves_like(tables, slot, cell, wanted, only_its_picks))
    if wanted.choosing:  # The cache has all picks, and only the others may read the clock.
        with suppress(NoClock):
            return tuple(moves_like(tables, slot, cell, wanted, only_its_picks=True, uncached=True))
    # The handler reads its clock more often than the choice records, so it does not match.
    return ()


def moves_like(
    tables: Tables,
    slot: int,
    cell: int,
    wanted: Choice,
    only_its_picks: bool = False,
    uncached: bool = False,
) -> Iterator[Move]:
    """Yield the steps of process `slot` that could be `wanted`, using the clock readings in it.

    With `uncached`, the handler runs again. The other arguments are those of `moves_wanted`.
    """
    state, inbox = tables.cells[slot].values[cell]
    if wanted.kind is Kind.CRASH:
        crashes = tables.crash_effects(slot, state, wanted.what)
        yield from tables.faults_of(slot, state, inbox, crashes, ())
    elif wanted.kind in (Kind.DROP, Kind.DUPLICATE):
        message = _message(tables, slot, inbox, wanted)
        moves = tables.faults_of(slot, state, inbox, [], message, in_outage=wanted.in_outage)
        yield from (move for move in moves if move.choice.in_outage == wanted.in_outage)
    else:
        choosing = wanted.choosing if only_its_picks else ""
        found = _effects(tables, slot, state, inbox, wanted, uncached, choosing)
        for effects, rest, source in found:
            for effect in effects:
                choice = effect.choice
                if wanted.reading:
                    choice = replace(choice, reading=wanted.reading, drawing=wanted.drawing)
                yield tables.move(slot, rest, effect._replace(choice=choice), source)


def _message(tables: Tables, slot: int, inbox: Inbox, wanted: Choice) -> tuple[int, ...]:
    """Return the number of the message that the choice `wanted` names, in a tuple.

    Returns () if it cannot be the next to leave the `inbox` of process `slot`.
    """
    source = tables.slot_of.get(wanted.source, NOWHERE)
    number = tables.message_named(source, slot, wanted.what, inbox)
    return (number,) if number in tables.network.heads(inbox) else ()


def _effects(
    tables: Tables,
    slot: int,
    state: int,
    inbox: Inbox,
    wanted: Choice,
    uncached: bool = False,
    choosing: str = "",
) -> Iterator[tuple[list[Effect], Inbox, int]]:
    """Yield what the choice `wanted` can do to process `slot` in the local `state`.

    Each item has the handler's effects, the remaining inbox, and the sender's index (`NOWHERE`
    unless it is a delivery). With `uncached`, the handler runs again. `choosing` is as in an
    `Event`.
    """
    process, value = tables.processes[slot], tables.states[slot].values[state]
    if wanted.kind is Kind.DELIVER and tables.receives(slot, state):
        for number in _message(tables, slot, inbox, wanted):
            envelope: Envelope = tables.envelopes.values[number]
            source = envelope.source
            rest = tables.network.take(inbox, number, source)
            if not (wanted.reading or wanted.crashing or uncached):
                yield tables.delivery_effects(slot, state, number), rest, source
                rest = tables.network.drop(inbox, number, source)
                yield tables.ignored_effects(slot, state, number), rest, source
                continue
            event = event_of(process, value, wanted, envelope)._replace(choosing=choosing)
            is_cached = not (wanted.crashing or uncached or tables.has_programs)
            compute = tables.replayed_effects if is_cached else tables.effects_of
            yield compute(slot, state, event, _bare(wanted), FREE), rest, source
    elif wanted.kind in (Kind.FIRE, Kind.ACT, Kind.START, Kind.INVOKE):
        event = event_of(process, value, wanted)
        if event._replace(readings=(), drawing="") not in tables.events(slot, state):
            return
        if isinstance(process, NodeProcess) and not is_searched_program(process.kind):
            event = event._replace(choosing=choosing)
        if wanted.crashing or uncached:
            yield tables.effects_of(slot, state, event, _bare(wanted), FREE), inbox, NOWHERE
        else:
            yield tables.event_effects(slot, state, event), inbox, NOWHERE
    elif wanted.kind in (Kind.RESTART, Kind.FILL, Kind.FREE, Kind.RESET):
        bare = _bare(wanted)
        for event, choice, cost in tables.other_faults(slot, value):
            if choice.what == bare.what and choice.kind is bare.kind:
                timed = event._replace(readings=readings_of(wanted))
                yield tables.effects_of(slot, state, timed, bare, cost), inbox, NOWHERE


def _bare(choice: Choice) -> Choice:
    """Return `choice` without its time, its random picks, and its clock or disk readings."""
    return replace(choice, choosing="", reading="", drawing="", at=None)


def event_with_picks(
    process: Process, state: NodeState | ScriptState, choice: Choice, envelope: Envelope | None
) -> Event:
    """Like `event_of`, but a node may skip other picks, which may be many or need more readings."""
    event = event_of(process, state, choice, envelope)
    return event._replace(choosing=choice.choosing) if isinstance(process, NodeProcess) else event


def event_of(
    process: Process,
    state: NodeState | ScriptState,
    choice: Choice,
    envelope: Envelope | None = None,
) -> Event:
    """Return the event that `choice` applies to `process`. It must be enabled in `state`.

    For a delivery, pass the message as `envelope`.
    """
    readings = readings_of(choice)
    if envelope is not None:
        _, _, message, operation, _, stamp = envelope
        return Event("deliver", message, choice.source, operation, readings, stamp, choice.drawing)
    if choice.kind in (Kind.CRASH, Kind.RESTART):
        assert isinstance(process, NodeProcess)
        assert isinstance(state, NodeState)
        ways = process.crashes(state) if choice.kind is Kind.CRASH else process.restarts(state)
        text, _ = split_spared(choice.what)
        event = next(each for each in ways if each.text == text)
        return event._replace(readings=readings)
    if choice.kind is Kind.RESET and isinstance(reset := choice.fault, Reset):
        return Event("reset", (reset.peer, reset.connection))
    what = None if choice.kind is Kind.INVOKE else choice.what or None
    return Event(choice.kind.value, what, readings=readings, drawing=choice.drawing)


def is_ignored_delivery(world: World, choice: Choice | str) -> bool:
    """Return whether `choice` would only consume a message that its receiver ignores."""
    found = find(world, choice)
    if found is None:
        return False
    _, _, move = found
    return is_ignored(move)


def repeated_steps(schedule: Sequence[Choice | str]) -> set[int]:
    """Return the number, from 1, of each step of `schedule` that comes again later in it."""
    last_number = {str(choice): number for number, choice in enumerate(schedule, 1)}
    return set(range(1, len(schedule) + 1)) - set(last_number.values())


def readings_of(choice: Choice) -> tuple[int | str, ...]:
    """Return the values that the handler of `choice` read from its clock and its disk."""
    shown = choice.reading.split(", ") if choice.reading else ()
    return tuple(
        each if each.startswith((COPIED, FULL, OF_OBJECT)) else int(each) for each in shown
    )
