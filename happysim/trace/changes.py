"""The fields that each step of a run changed, and the step that sent each message.

Texts are those of `World.lines()`, so they are the same on every machine and in every process. The
fault budgets and the history do not belong to a node, and are not listed.
"""

from __future__ import annotations

from collections import deque
from itertools import zip_longest
from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.content.plain_text import plain
from happysim.content.snapshots.snapshot import differences
from happysim.errors import ScenarioError
from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.step.local_step import NodeState
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.lookup import event_of, find
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World

# A message in flight to a process: its sender and its text.
_MessageKey = tuple[str, str]
# By receiver and message in flight: the steps that sent its copies, in order.
_Sent = dict[str, dict[_MessageKey, deque[int]]]


class Change(NamedTuple):
    """One field of one node (or client script), before and after.

    `field` is a declared field, `(status)` (new, up or down), `timers` (those that are set),
    `(damage)` and `(synced)` (its damaged records and older disk images, if such faults are
    possible), `unsynced` (older durable values that a crash may fall back to), or, of a script,
    `answers`.
    """

    node: str
    field: str
    before_text: str
    after_text: str

    def __str__(self) -> str:
        return f"{self.node}.{self.field}: {self.before_text} -> {self.after_text}"


def changes(before: World, after: World) -> tuple[Change, ...]:
    """Return the fields that differ between `before` and `after`, by node and in field order.

    Raises `ScenarioError` if the worlds have different nodes.
    """
    if before.tables.names != after.tables.names:
        raise ScenarioError(
            "changes(before, after) needs two worlds with the same nodes, but got "
            f"{', '.join(before.tables.names)} and {', '.join(after.tables.names)}"
        )
    found: list[Change] = []
    for slot, name in enumerate(before.tables.names):
        # Within one run most cells have the same number, so their fields need no comparison.
        if before.tables is after.tables and before.cells[slot] == after.cells[slot]:
            continue
        # By position and not by name: a node may declare a field called `status` of its own. Only
        # `unsynced` may be missing, and it comes last.
        pairs = zip_longest(
            _texts(before, slot, after), _texts(after, slot, before), fillvalue=("unsynced", "[]")
        )
        old, new = fields_of(before, slot), fields_of(after, slot)
        for (field, was), (_, now) in pairs:
            if was != now and _is_adopted(old.get(field)) and _is_adopted(new.get(field)):
                found += [Change(name, *e) for e in differences(field, old[field], new[field])]
            # A script's calls and answers already show whether it is waiting.
            elif was != now and not (field == "waiting" and _is_script(before, slot)):
                found.append(Change(name, field, was, now))
    return tuple(found)


def _texts(world: World, slot: int, other: World) -> list[tuple[str, str]]:
    """Return the field texts of `slot`, adding the optional fields that only `other` shows."""
    own, others = (
        list(each.tables.state_text(slot, each.tables.state(slot, each.cells[slot])))
        for each in (world, other)
    )
    process = world.tables.processes[slot]
    if isinstance(process, NodeProcess) and process.kind.happysim_optional:
        hidden = process.kind.happysim_optional - dict(own).keys()
        for at, (field, _) in enumerate(others):
            if field in hidden:
                own.insert(at, (field, "None"))
    return own


def fields_of(world: World, slot: int) -> dict[str, Frozen]:
    """Return the frozen fields of the process in `slot`, by name. A script has none."""
    process = world.tables.processes[slot]
    if not isinstance(process, NodeProcess):
        return {}
    state = world.tables.states[slot].values[world.state_number(slot)]
    return dict(zip(process.at(state).kind.happysim_fields, state.fields, strict=True))


def _is_adopted(value: Frozen) -> bool:
    return type(value) is tuple and hasattr(value[0], "happysim_parts")


def _is_script(world: World, slot: int) -> bool:
    return isinstance(world.tables.processes[slot], ScriptProcess)


def reset_timers(world: World, choice: Choice) -> tuple[str, ...]:
    """Return the pending timers that the delivery `choice` resets in `world`."""
    tables = world.tables
    slot = tables.slot_of.get(choice.node, -1)
    state = tables.states[slot].values[world.state_number(slot)] if slot >= 0 else None
    process = tables.processes[slot]
    if (
        choice.kind is not Kind.DELIVER
        or not isinstance(state, NodeState)
        or not isinstance(process, NodeProcess)
        or not state.timers
    ):
        return ()
    number = tables.envelopes.with_text(tables.slot_of[choice.source], slot, choice.what)
    event = event_of(process, state, choice, tables.envelopes.values[number])
    return tuple(
        timer
        for outcome in process.run(state, event)
        if outcome.choosing == choice.choosing
        for timer, _, _ in outcome.delays
        if timer in state.timers
    )


def sent_at(run: Run) -> tuple[int | None, ...]:
    """Return for each choice the number of the step that sent its message, or None.

    Steps count from 1, and 0 means the initial state. Worlds do not number their messages, so of
    equal messages the oldest is assumed to arrive first. In a simulated run, lost messages still
    count as in flight, so the newest is assumed, except on an ordered network.
    """
    return _sent(run)[0]


def times_of_sending(run: Run) -> list[int | None]:
    """Return for each choice of a simulated run the time when its message was sent, or None."""
    times = [0, *(choice.at for choice in run.schedule)]
    return [None if number is None else times[number] for number in sent_at(run)]


def undelivered(run: Run) -> tuple[tuple[Choice, int], ...]:
    """Return the delivery of each message still in flight after `run`, with its sending step.

    In a simulated run, this includes messages that were lost.
    """
    return tuple(
        (Choice(Kind.DELIVER, name, source, text), number)
        for name, letters in _sent(run)[1].items()
        for (source, text), numbers in letters.items()
        for number in numbers
    )


def _sent(run: Run) -> tuple[tuple[int | None, ...], _Sent]:
    """Return the sending step of each choice's message, and the messages left in flight."""
    kind = run.worlds[0].tables.network.kind
    keeps = kind == "duplicating"
    is_timed = any(choice.at is not None for choice in run.schedule) and kind != "ordered"
    sent: _Sent = {name: {} for name in run.worlds[0].tables.names}
    found: list[int | None] = []
    _match(sent, run.worlds[0], 0)
    for number, choice in enumerate(run.schedule, 1):
        found.append(_take(sent, choice, keeps, is_timed) if choice.source else None)
        if number < len(run.worlds):
            _match(sent, run.worlds[number], number, run.worlds[number - 1])
    return tuple(found), sent


def _take(sent: _Sent, choice: Choice, keeps: bool, newest: bool) -> int:
    waiting = sent[choice.node][choice.source, choice.what]
    taken = waiting[-1 if newest else 0]
    if choice.kind is Kind.DUPLICATE:
        (waiting.append if newest else waiting.appendleft)(taken)
    elif choice.kind is Kind.DROP or not keeps:
        if newest:
            waiting.pop()
        else:
            waiting.popleft()
    return taken


def _match(sent: _Sent, world: World, number: int, before: World | None = None) -> None:
    """Update `sent` to the messages in flight in `world`, the state after step `number`.

    New copies were sent in that step, and missing ones were lost.
    """
    tables = world.tables
    for slot, name in enumerate(tables.names):
        # In a long run, most processes and their inboxes are unchanged by a step.
        if (
            before is not None
            and before.tables is tables
            and before.cells[slot] == world.cells[slot]
        ):
            continue
        counts: dict[_MessageKey, int] = {}
        for envelope, copies in tables.network.waiting(world.read(("inbox", slot))):
            source, _, _, _, text, _ = tables.envelopes.values[envelope]
            letter = (tables.names[source], text)
            counts[letter] = counts.get(letter, 0) + copies
        known = sent[name]
        for letter in {**known, **counts}:
            waiting = known.setdefault(letter, deque())
            copies = counts.get(letter, 0)
            waiting.extend([number] * (copies - len(waiting)))
            while len(waiting) > copies:
                waiting.popleft()
            if not waiting:
                del known[letter]


def raised(run: Run) -> str | None:
    """Describe the exception that the last step of `run` raised, or return None."""
    if len(run.worlds) > len(run.schedule):
        return None
    last = run.schedule[-1]
    found = find(run.worlds[-1], last)
    if found is not None and isinstance(found[2], Move):
        return found[2].raised and found[2].raised.reason
    raise ScenarioError(f"the last step of this run is not enabled in its last state: {last}")


def table(run: Run) -> str:
    """Return every step of `run` with all its changes in full: the long form of `diagram`.

    Each choice has a line, numbered from 1, followed by a line for each change.
    """
    steps = [changes(*pair) for pair in zip(run.worlds, run.worlds[1:], strict=False)]
    widest = max((len(f"{one.node}.{one.field}") for step in steps for one in step), default=0)
    digits = len(str(len(run.schedule)))
    indent = " " * (digits + 6)
    lines: list[str] = []
    for number, choice in enumerate(run.schedule, 1):
        lines.append(f"{number:>{digits}}  {choice}")
        for one in steps[number - 1] if number <= len(steps) else ():
            field = f"{one.node}.{one.field}"
            lines.append(f"{indent}{field:<{widest}}  {one.before_text} -> {one.after_text}")
    error = raised(run)
    if error is not None:
        lines.append(f"{indent}raised: {error}")
    if run.wrong and run.wrong != error:
        lines += [f"{indent}{line}" for line in f"wrong: {run.wrong}".splitlines()]
    return plain("\n".join(lines))
