"""Replays the trace of a program whose code has changed.

A program with a new task goes through states and steps that the trace does not have. A short search
looks for runs that take the recorded choices in order, with only new steps in between.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

from happysim.errors import HandlerRaised
from happysim.model.choice import Choice, Kind
from happysim.model.node import ONE_NODE
from happysim.spec.property import Property
from happysim.step.process import NodeProcess
from happysim.trace.file.format import Trace
from happysim.trace.render.program_captions import PACES, picks_of
from happysim.worlds.world import World

_WORLDS_MAX = 5_000
# What does not say what happened: the number among equals, and, in older traces, when it came.
_ASIDE = re.compile(r"(, [^ ]+ s later)?( \(\d+\))?$")
_FAULT = re.compile(r"(crash|partition|drop|duplicate) .*|.*, cut|.* is cancelled.*")
_OF_ONE_NODE = re.compile(r"fire (\S+) next( choosing .*)?")
# The picks of a step of programs, or the choice of another process.
_Wish = tuple[Any, ...] | Choice


def programs_of(world: World) -> dict[str, str]:
    """The nodes that are programs, each with the timer by which it goes on."""
    nodes = [each for each in world.tables.processes if isinstance(each, NodeProcess)]
    return {each.name: each.kind.happysim_goes_on for each in nodes if each.kind.happysim_goes_on}


def as_saved(prop: Property, trace: Trace) -> Property:
    """The property over programs that are one node, where a trace has them so.

    Earlier versions had that in time too, and beside nodes.
    """
    steps = filter(None, (_OF_ONE_NODE.fullmatch(each.choice) for each in trace.steps))
    is_timed = any("next 'it begins'" in each.choice for each in trace.steps)
    if not is_timed and any(trace.loose or each[1] == "programs" for each in steps):
        return replace(prop, scenario=replace(prop.scenario, form=ONE_NODE), case_of=prop)
    return prop


def as_wished(world: World, trace: Trace) -> Iterator[tuple[Choice, ...]]:
    """Runs in which all that a trace chose happens in its order, or a program raises on the way."""
    names = programs_of(world)
    wishes = list(_wishes(trace, names))
    events = [each[0] if isinstance(each, tuple) else None for each in wishes]
    waiting: list[tuple[World, int, tuple[Choice, ...]]] = [(world, 0, ())]
    seen = set[Any]()
    while waiting and len(seen) < _WORLDS_MAX:
        world, done, taken = waiting.pop()
        if (world.numbers, done) in seen:
            continue
        seen.add((world.numbers, done))
        ways = []
        for choice in world.choices():
            is_own = choice.kind is Kind.FIRE and choice.node in names
            what: Any = _plain(picks_of(choice, world[choice.node].options)) if is_own else choice
            if wishes[done : done + 1] == [what]:
                ways.append((1, choice))
            elif is_own and what[0] not in events[done:] and not _FAULT.fullmatch(what[0]):
                ways.append((0, choice))
        if done == len(wishes) and (not ways or len(taken) > 2 * len(trace.steps) + 200):
            yield taken
            continue
        # After the last wish the run goes on in one way.
        ways = ways[:1] if done == len(wishes) else ways
        for gained, choice in sorted(ways, key=lambda way: -way[0])[::-1]:
            try:
                waiting.append((world.step(choice), done + gained, (*taken, choice)))
            except HandlerRaised:
                yield (*taken, choice)
            else:
                if gained and done + 1 == len(wishes):
                    yield (*taken, choice)


def _wishes(trace: Trace, names: Collection[str]) -> Iterator[_Wish]:
    options: dict[str, tuple[str, ...]] = dict.fromkeys(names, ("it begins",))
    for step in trace.steps:
        choice = Choice.parse(step.choice)
        if choice is not None and (choice.kind is not Kind.FIRE or choice.node not in names):
            yield choice
        elif choice is not None:
            # A line that somebody has spoilt wishes for nothing.
            with suppress(ValueError, SyntaxError, IndexError):
                picks = _plain(picks_of(choice, options[choice.node]))
                if not picks[0].endswith("it goes on"):
                    yield picks
        for name in names:
            if text := dict(step.changed).get(f"{name}.options"):
                options[name] = ()
                with suppress(ValueError, SyntaxError, TypeError):
                    options[name] = tuple(ast.literal_eval(text))


def _plain(picks: tuple[Any, ...]) -> tuple[Any, ...]:
    """What happened, whenever it came, and what was drawn then."""
    draws = [each for each in picks[1:] if not str(each).startswith((*PACES, "early, ", "late, "))]
    return _ASIDE.sub("", str(picks[0]), count=1), *draws
