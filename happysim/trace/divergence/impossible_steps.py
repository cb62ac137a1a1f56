"""Detects hand-edited traces: steps that no run can have taken, whatever the code did.

A choice that is missing is a good sign where a mistake was mended. It is none where the file was
changed: where a line is spelt otherwise, came twice, is gone, or has changed places with another.
The name of a file says whether it was changed (`Trace.is_as_saved`), and then two things show how.
Of the world that a choice was taken in, the trace has a digest: in that very world the same
messages are in flight and the same timers set, today as then. And where one choice more, or one
less, leads to the world that is recorded, the code does what it did. Where all is as
recorded and the property whole, its next steps say whether a line is gone at the end.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from contextlib import suppress

from happysim.errors import NoClock
from happysim.model.choice import OF_MESSAGES, Choice, Kind
from happysim.search.schedule import follow
from happysim.spec.property import Property, Sort
from happysim.step.local_step import DOWN, NEW, UP, NodeState
from happysim.trace.file.format import DIGITS, Step
from happysim.trace.file.spelling import as_meant, as_spelt
from happysim.worlds.lookup import find
from happysim.worlds.rows import Move
from happysim.worlds.world import World

# So many worlds are looked at for choices that are missing.
_WORLDS_MAX = 500
_WORLDS_AFTER_MAX = 50
# The status that a node has when it does so.
_STATUS = {Kind.FIRE: UP, Kind.ACT: UP, Kind.START: NEW, Kind.RESTART: DOWN, Kind.FILL: UP}


def misspelt(text: str) -> str:
    """Why a text is that of no choice, with what to write instead; "" where it is that of one."""
    choice = Choice.parse(text)
    if choice is None or choice.kind.is_timed or as_spelt(choice) == choice:
        return ""
    meant = as_meant(text)
    advice = f"write `{meant}`" if meant and meant != text else "put there what was sent"
    return f"no message or value reads so: {text}; {advice}"


def is_recorded(step: Step, world: World) -> bool:
    """True where a world is the one that a trace has after a step."""
    return step.digest == world.digest()[:DIGITS]


def impossible(text: str, world: World) -> str:
    """Why a choice cannot have been taken in this very world; "" where it may have been."""
    choice = Choice.parse(text)
    slot = -1 if choice is None else world.tables.slot_of.get(choice.node, -1)
    if choice is None or slot < 0:
        return ""
    is_about = choice.kind in OF_MESSAGES
    if is_about and (choice.source, choice.what) not in world.arriving(choice.node):
        return "no such message is in flight there"
    if any(not world.faults_left[budget] for budget in choice.budgets):
        return f"no {' or '.join(choice.budgets)} are left there"
    state = world.tables.states[slot].values[world.state_number(slot)]
    if is_about or not isinstance(state, NodeState):
        return ""
    if choice.kind is Kind.FIRE and choice.what not in state.timers:
        return "that timer is not set there"
    if state.status != _STATUS.get(choice.kind, state.status):
        return f"{choice.node} is {state.status} there"
    return ""


def misplaced(steps: Sequence[Step], world: World) -> str:
    """What is wrong with the lines of a trace from a world on that is as recorded; "" for nothing.

    The first of the steps does not lead where it did. That is no change of code where one choice
    or a few before it make it do so, or where the next one does what it did without it.
    """
    if len(steps) > 1 and _leads_to(steps[1], world):
        return "this line does not belong here: without it, the next one does as recorded"
    if instead := _leading_to(steps[0], world):
        return f"what leads to the world that is recorded here is another choice: `{instead}`"
    lacking = _lacking(steps[0], world)
    if lacking:
        told = ", ".join(f"`{each}`" for each in lacking)
        return f"before this line others are missing, or stand elsewhere: {told}"
    return ""


def cut_off(prop: Property, world: World) -> tuple[Choice, ...]:
    """The fewest choices that break a property from the last world of a trace; none for nothing.

    A property that was mended is not broken so near to where it was.
    """
    if prop.sort.is_of_runs or prop.sort is Sort.REACHABLE:
        return ()
    seen, waiting = {world}, deque([(world, tuple[Choice, ...]())])
    while waiting and len(seen) < _WORLDS_AFTER_MAX:
        here, path = waiting.popleft()
        with suppress(NoClock):
            for choice in here.choices():
                run = follow(here, [choice], prop)
                if run.wrong is not None:
                    return (*path, choice)
                if run.world not in seen:
                    seen.add(run.world)
                    waiting.append((run.world, (*path, choice)))
    return ()


def _leading_to(step: Step, world: World) -> Choice | None:
    """The choice that leads where a step did; None where there is none."""
    with suppress(NoClock):
        for choice, slot, move in world.enabled():
            raises = isinstance(move, Move) and move.raised is not None
            if not raises and is_recorded(step, world.take(choice, slot, move)):
                return choice
    return None


def _lacking(step: Step, world: World) -> tuple[Choice, ...]:
    """The fewest choices after which a step leads where it did; none where few worlds show none."""
    seen, waiting = {world}, deque([(world, tuple[Choice, ...]())])
    while waiting and len(seen) < _WORLDS_MAX:
        here, path = waiting.popleft()
        try:
            enabled = list(here.enabled())
        except NoClock:
            continue
        for choice, slot, move in enabled:
            if isinstance(move, Move) and move.raised is not None:
                continue
            after = here.take(choice, slot, move)
            if after in seen:
                continue
            if _leads_to(step, after):
                return (*path, choice)
            seen.add(after)
            waiting.append((after, (*path, choice)))
    return ()


def _leads_to(step: Step, world: World) -> bool:
    found = find(world, step.choice)
    if found is None or (isinstance(found[2], Move) and found[2].raised is not None):
        return False
    return is_recorded(step, world.take(*found))
