"""Finds the first step at which two runs differ, in its choice or in its effect."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import zip_longest

from happysim.model.choice import Choice
from happysim.search.schedule import Run
from happysim.worlds.world import World
from happysim.worlds.world_lines import IN_FLIGHT, facts_of


@dataclass(frozen=True)
class Difference:
    """One fact of a world in each of two runs; None where a run has nothing of the kind."""

    name: str
    one: str | None
    other: str | None


@dataclass(frozen=True)
class Parting:
    """Where two runs part: at the choice `number`, from 1.

    `choices` are those that they take there, None for a run that has ended. Where they are the same
    `facts` says how the worlds after it differ. `at_start` is how the first worlds differ already.
    """

    number: int
    choices: tuple[Choice | None, Choice | None]
    facts: tuple[Difference, ...]
    at_start: tuple[Difference, ...]


def parting(one: Run, other: Run) -> Parting | None:
    """Where two runs part; None where they are the same to the end, but for how they begin."""
    at_start = differences(one.worlds[0], other.worlds[0])
    known = set(at_start)
    for number, pair in enumerate(zip_longest(one.schedule, other.schedule), 1):
        if pair[0] != pair[1]:
            return Parting(number, pair, (), at_start)
        raised = [len(run.worlds) == number for run in (one, other)]
        if any(raised):
            return None if all(raised) else Parting(number, pair, (), at_start)
        found = differences(one.worlds[number], other.worlds[number])
        new = tuple(each for each in found if each not in known)
        if new:
            return Parting(number, pair, new, at_start)
        known = set(found)
    return Parting(0, (None, None), (), at_start) if at_start else None


def differences(one: World, other: World) -> tuple[Difference, ...]:
    """What differs between two worlds, in order of their lines, whoever is in them."""
    facts, others = _facts(one), _facts(other)
    names = dict.fromkeys([*facts, *others])
    return tuple(
        Difference(name, facts.get(name), others.get(name))
        for name in names
        if facts.get(name) != others.get(name)
    )


def _facts(world: World) -> dict[str, str]:
    """Return the facts of `world` by their subject. That of a message in flight is the message."""
    found = {}
    for fact in facts_of(world.tables, world.cells, world.ledger):
        if fact.node is not None:
            found[f"{fact.node}.{fact.name}"] = fact.value
        elif fact.name == IN_FLIGHT:
            found[str(fact)] = "yes"
        else:
            found[fact.name] = fact.value
    return found
