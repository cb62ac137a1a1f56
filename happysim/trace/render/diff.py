"""Finds the first step at which two runs differ, in its choice or in its effect."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import zip_longest

from happysim.model.choice import Choice
from happysim.search.schedule import Run
from happysim.trace.changes import as_written
from happysim.worlds.world import World
from happysim.worlds.world_lines import IN_FLIGHT, facts_of


@dataclass(frozen=True)
class Difference:
    """The values of one part of the state in two runs. None means that a run lacks that part."""

    name: str
    one: str | None
    other: str | None


@dataclass(frozen=True)
class Divergence:
    """The step at which two runs diverge. `number` counts from 1.

    `choices` has the choice of each run, or None for a run that has ended. If the choices are
    equal, `facts` has the differences between the resulting states. `at_start` has the differences
    between the initial states.
    """

    number: int
    choices: tuple[Choice | None, Choice | None]
    facts: tuple[Difference, ...]
    at_start: tuple[Difference, ...]


def first_divergence(one: Run, other: Run) -> Divergence | None:
    """Return where the runs `one` and `other` diverge, or None if they are the same.

    If only their initial states differ, the result has the step number 0.
    """
    at_start = differences(one.worlds[0], other.worlds[0])
    known, is_timed = set(at_start), all(e.world.tables.declared.timing for e in (one, other))
    for number, pair in enumerate(zip_longest(one.schedule, other.schedule), 1):
        if pair[0] != pair[1] or (is_timed and pair[0].at != pair[1].at):
            return Divergence(number, pair, (), at_start)
        raised = [len(run.worlds) == number for run in (one, other)]
        if any(raised):
            return None if all(raised) else Divergence(number, pair, (), at_start)
        found = differences(one.worlds[number], other.worlds[number])
        new = tuple(each for each in found if each not in known)
        if new:
            return Divergence(number, pair, new, at_start)
        known = set(found)
    return Divergence(0, (None, None), (), at_start) if at_start else None


def differences(one: World, other: World) -> tuple[Difference, ...]:
    """Return the values that differ between two states, which need not have the same nodes."""
    facts, others = _facts(one), _facts(other)
    names = dict.fromkeys([*facts, *others])
    return tuple(
        Difference(name, facts.get(name), others.get(name))
        for name in names
        if facts.get(name) != others.get(name)
    )


def _facts(world: World) -> dict[str, str]:
    """Return the text of each value in `world`, by a name such as `n1.log`.

    A message in flight has its description as the name, and "yes" as the value.
    """
    found = {}
    for fact in facts_of(world.tables, world.cells, world.ledger):
        if fact.node is not None:
            found[f"{fact.node}.{fact.name}"] = as_written(fact.name, fact.value)
        elif fact.name == IN_FLIGHT:
            found[str(fact)] = "yes"
        else:
            found[fact.name] = fact.value
    return found
