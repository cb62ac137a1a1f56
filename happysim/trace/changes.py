"""Lists the fields that each step of a run changed, and the exception that ended the run.

Texts are those of `World.lines()`, so they are the same on every machine and in every process. The
fault budgets and the history do not belong to a node, and are not listed.
"""

from __future__ import annotations

import ast
from dataclasses import replace
from itertools import zip_longest
from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.content.plain_text import plain, unescaped
from happysim.content.snapshots.snapshot import differences, displayed_differences, is_adopted
from happysim.errors import ScenarioError
from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.step.local_step import Event, NodeState
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.step_lookup import event_with_picks, find
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World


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
        return f"{self.node}.{self.field}: {self.values_text}"

    @property
    def values_text(self) -> str:
        """Both values, as their author wrote them."""
        before = as_written(self.field, self.before_text)
        after = as_written(self.field, self.after_text)
        return f"{before} -> {after}"


def as_written(field: str, text: str) -> str:
    """Return the value of `field`, which a trace spells as `text`, as its author wrote it."""
    if field == "timers" and text.startswith("["):
        # Each timer is a string that holds the text of its data.
        return repr([unescaped(timer) for timer in ast.literal_eval(text)])
    return unescaped(text)


def changes(
    before: World, after: World, *, repeats: bool = True, is_displayed: bool = False
) -> tuple[Change, ...]:
    """Return the fields that differ between `before` and `after`, by node and in field order.

    Without `repeats`, the saved part of a connected object is left out if that object has changed.
    If it `is_displayed`, the attributes of an adopted object are as in a diagram, and not a trace.

    Raises `ScenarioError` if the worlds have different nodes.
    """
    if before.tables.names != after.tables.names:
        raise ScenarioError(
            "changes(before, after) needs two worlds with the same nodes, but got "
            f"{', '.join(before.tables.names)} and {', '.join(after.tables.names)}"
        )
    compare = displayed_differences if is_displayed else differences
    found: list[Change] = []
    for slot, name in enumerate(before.tables.names):
        # Within one run most cells have the same number, so their fields need no comparison.
        if before.tables is after.tables and before.cells[slot] == after.cells[slot]:
            continue
        pairs = _paired(_texts(before, slot, after), _texts(after, slot, before))
        old, new = fields_of(before, slot), fields_of(after, slot)
        is_script = isinstance(before.tables.processes[slot], ScriptProcess)
        skipped = () if repeats else _repeated(after, slot, old, new)
        for field, was, now in pairs:
            if field in skipped:
                continue
            if was != now and is_adopted(old.get(field)) and is_adopted(new.get(field)):
                found += [Change(name, *e) for e in compare(field, old[field], new[field])]
            # A script's calls and answers already show whether it is waiting.
            elif was != now and not (field == "waiting" and is_script):
                found.append(Change(name, field, was, now))
    return tuple(found)


def _paired(old: list[tuple[str, str]], new: list[tuple[str, str]]) -> list[tuple[str, str, str]]:
    """Return the name and both texts of each field. After an upgrade, only the `new` ones count."""
    # Only `unsynced` may be missing in one class, and it comes last.
    pairs = list(zip_longest(old, new, fillvalue=("unsynced", "[]")))
    if all(one[0] == other[0] for one, other in pairs):
        return [(field, was, now) for (field, was), (_, now) in pairs]
    earlier = dict(old)
    return [(field, earlier.get(field, "(absent)"), now) for field, now in new]


def _repeated(world: World, slot: int, old: dict[str, Frozen], new: dict[str, Frozen]) -> list[str]:
    """Return the fields of process `slot` that copy an object which differs in `old` and `new`."""
    process = world.tables.processes[slot]
    copies = process.kind.happysim_copies if isinstance(process, NodeProcess) else {}
    return [
        field
        for field, original in copies.items()
        if is_adopted(new.get(original)) and old.get(original) != new[original]
    ]


def _texts(world: World, slot: int, other: World) -> list[tuple[str, str]]:
    """Return the name and text of each field of the process with index `slot` in `world`.

    An optional field is normally omitted if it is None, but is included if `other` has a value.
    """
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
    """Return the fields of the process with index `slot`, by name and in their hashable form.

    A script has none.
    """
    process = world.tables.processes[slot]
    if not isinstance(process, NodeProcess):
        return {}
    state = world.tables.states[slot].values[world.state_number(slot)]
    return dict(zip(process.at(state).kind.happysim_fields, state.fields, strict=True))


def reset_timers(world: World, choice: Choice) -> tuple[str, ...]:
    """Return the pending timers that the delivery `choice` resets in `world`."""
    if choice.kind is not Kind.DELIVER:
        return ()
    tables, slot = world.tables, world.tables.slot_of[choice.node]
    process, state = tables.processes[slot], tables.states[slot].values[world.state_number(slot)]
    if not (isinstance(process, NodeProcess) and isinstance(state, NodeState) and state.timers):
        return ()
    event = event_in(world, choice)
    if choice.reading and not (choice.crashing or tables.has_programs):
        bare = Choice(choice.kind, choice.node, choice.source, choice.what)
        effects = tables.replayed_effects(slot, world.state_number(slot), event, bare)
        taken = [e.delays for e in effects if e.choice == replace(bare, choosing=choice.choosing)]
    else:
        taken = [e.delays for e in process.run(state, event) if e.choosing == choice.choosing]
    return tuple(timer for delays in taken for timer, _, _ in delays if timer in state.timers)


def event_in(world: World, choice: Choice) -> Event:
    """Return the event that `choice`, which is enabled in `world`, applies to its node."""
    tables, envelope = world.tables, None
    slot = tables.slot_of[choice.node]
    if choice.kind is Kind.DELIVER:
        number = tables.envelopes.with_text(tables.slot_of[choice.source], slot, choice.what)
        envelope = tables.envelopes.values[number]
    state = tables.states[slot].values[world.state_number(slot)]
    return event_with_picks(tables.processes[slot], state, choice, envelope)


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
        if number <= len(steps):
            for one in steps[number - 1]:
                field = f"{one.node}.{one.field}"
                lines.append(f"{indent}{field:<{widest}}  {one.values_text}")
    error = raised(run)
    if error is not None:
        lines.append(f"{indent}raised: {error}")
    if run.wrong and run.wrong != error:
        lines += [f"{indent}{line}" for line in f"wrong: {run.wrong}".splitlines()]
    return plain(unescaped("\n".join(lines)))
