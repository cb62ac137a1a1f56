"""Captions for the steps of programs. Each program gets a column, although all are one node."""

from __future__ import annotations

import ast
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.model.raised import Details, Stack
from happysim.worlds.world import World

# How a step says whether more may reach a program before it rests.
PACES = ("to its end", "turn by turn")
# How it says that a thread was not preempted before a line.
_NEXT_LINE = "next line"
_GOES_ON = "it goes on"
_PACKET = re.compile(r"(?:(drop|duplicate) )?(\S+) -> (\S+): (.*)")
_FAULT = re.compile(r"(crash|restart) (\S+)|(partition|heal)\b.*")
_PAUSE = re.compile(r"(pause|resume) (\S+)( before .*)?")
# Of what programs send each other in time.
_BOOKKEEPING = re.compile(r"(, taken=\d+, end=.*)?, boots=\(\d+, \d+\)\)$")


class ProgramStep(NamedTuple):
    """The choice that it is `drawn` as, what happened, and what is new in the programs after it."""

    drawn: Choice
    event: str
    notes: tuple[str, ...]
    # Whether it is a request to a server, whose end has the reply and the user's line.
    is_request: bool = False


def columns_of(world: World) -> tuple[str, ...]:
    """The names of all processes, with the programs of a node in its place."""
    members = {node.name: node.happysim_members for node in world.own_nodes()}
    return tuple(each for name in world.tables.names for each in members.get(name) or (name,))


def down_programs(world: World) -> set[str]:
    """Those of several programs that have crashed."""
    begun = [node for node in world.own_nodes() if node.happysim_members and node.state]
    views = [world[name] for node in begun for name in node.happysim_members]
    return {each.name for each in views if not each.is_up and not each.is_done}


def picks_of(choice: Choice, options: tuple[str, ...]) -> tuple[Any, ...]:
    """What happened, which a choice does not say where nothing else could; and what was drawn."""
    picks: tuple[Any, ...] = ast.literal_eval(f"({choice.choosing},)") if choice.choosing else ()
    return (*options, *picks) if len(options) == 1 else picks


def program_step(choice: Choice, before: World, after: World | None) -> ProgramStep | None:
    """None where the choice is no step of programs."""
    nodes = {each.name: each for each in before.own_nodes() if each.happysim_is_program}
    node = nodes.get(choice.node)
    is_between = choice.kind in (Kind.PARTITION, Kind.HEAL) and before.tables.joint
    if not is_between and (
        node is None or (choice.kind is not Kind.FIRE and node.happysim_members)
    ):
        return None
    names = [name for each in nodes.values() for name in each.happysim_members or [each.name]]
    drawn, picks, detail = choice, picks_of(choice, ()), ""
    if node is None or choice.kind is not Kind.FIRE:
        word = "" if choice.kind is Kind.DELIVER else choice.kind.value
        event = f"{word} {_BOOKKEEPING.sub(')', choice.what)}".strip()
    elif node.happysim_goes_on:
        # A step that was rejected has not recorded which of several choices it was.
        event, *rest = picks_of(choice, node.options) or (f"one of: {'; '.join(node.options)}",)
        picks = tuple(rest)
        if node.happysim_members or names[1:]:
            moved = next((e for e in after.own_nodes() if e.name == node.name), 0) if after else 0
            detail = node.happysim_detail(event, moved) if node.happysim_members else ""
            packet = node.happysim_packet(event)
            drawn, event = _drawn(event, names)
            event = (packet.readable(event) if packet else event) + detail
    else:
        event = ast.literal_eval(choice.what.removeprefix("next "))
        if names[1:] and (packet := node.happysim_packet(event)):
            event = packet.readable(event)
    if event == _GOES_ON and drawn.node in names and (ready := _details(before, drawn.node).ready):
        event += f" with {', '.join(ready)}"
    if draws := [str(each) for each in picks if each not in (*PACES, _NEXT_LINE)]:
        event += f", choosing {', '.join(draws)}"
    notes = []
    for name in names if after is not None else ():
        new = Counter((after or before)[name].tasks) - Counter(before[name].tasks)
        was, now = _details(before, name), _details(after or before, name)
        texts = [*_named(new.elements(), was, now)]
        texts += [f"logged {each.ending}" for each in now.logged if each not in was.logged]
        texts = [text.partition("\n")[0] for text in texts]
        notes += [text if name == drawn.node else f"{name}: {text}" for text in texts]
    return ProgramStep(drawn, event, tuple(notes), bool(detail))


def logged_in(world: World) -> list[Stack]:
    """Return the errors that the programs of `world` have logged."""
    return [each for name in programs_in(world) for each in _details(world, name).logged]


def programs_in(world: World) -> list[str]:
    """Return the names of the programs of `world`."""
    programs = [each for each in world.own_nodes() if each.happysim_is_program]
    return [name for each in programs for name in each.happysim_members or [each.name]]


def local_of(world: World, name: str) -> Any:
    """Return the local state of the program `name`."""
    program: Any = world[name]
    if not hasattr(program, "happysim_local"):  # The only program is its own node.
        program = program.happysim_member(name)
    return program.happysim_local()


def _details(world: World, name: str) -> Details:
    details: Details = local_of(world, name).details
    return details


def _named(texts: Iterable[str], was: Details, now: Details) -> Iterator[str]:
    """Put the name of its task before each of `texts`, if the task has one."""
    moved = [each for each in now.names if each not in was.names]
    for text in texts:
        pair = next((each for each in moved if each[0] == text), None)
        if pair is not None:
            moved.remove(pair)
        yield f"task {pair[1]!r}: {text}" if pair else text


def _drawn(text: str, names: list[str]) -> tuple[Choice, str]:
    if (packet := _PACKET.fullmatch(text)) and packet[3] in names:
        how, source, target, what = packet.groups("")
        return Choice(Kind(how or "deliver"), target, source), f"{how} {what}".strip()
    if fault := _FAULT.fullmatch(text):
        return Choice(Kind(fault[1] or fault[3]), fault[2] or ""), fault[1] or text
    if (pause := _PAUSE.fullmatch(text)) and pause[2] in names:
        return Choice(Kind.FIRE, pause[2]), f"{pause[1]}{pause[3] or ''}"
    name, _, what = text.partition(": ")
    return (Choice(Kind.FIRE, name), what) if name in names else (Choice(Kind.FIRE, names[0]), text)
