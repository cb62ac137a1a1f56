"""Extracts from a run what its programs did: the event of each step, and each task's activity."""

from __future__ import annotations

from collections.abc import Container, Iterator
from functools import partial
from typing import Any

from happysim.content.freeze import thaw
from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.model.program_node import ProgramNode, members_of
from happysim.model.program_step import Activity, ProgramStep
from happysim.model.raised import Details, Stack
from happysim.search.schedule import Run
from happysim.worlds.step_lookup import take_again
from happysim.worlds.world import World

_RUN_CODE = (Kind.FIRE, Kind.DELIVER, Kind.RESTART, Kind.START)


def step_of(choice: Choice, before: World, after: World | None) -> ProgramStep | None:
    """Return what `choice` means for a program, such as a packet or a timer.

    Returns None if it is not a step of a program.
    """
    tables = before.tables
    if tables.programs is None:
        return None
    node, moved = (_node(each, choice.node) for each in (before, after))
    is_between = choice.kind in (Kind.PARTITION, Kind.HEAL) and tables.joint
    if not is_between and (node is None or (choice.kind is not Kind.FIRE and members_of(node))):
        return None
    message = None
    if choice.source and not node.happysim_is_searched:
        ends = tables.slot_of[choice.source], tables.slot_of[choice.node]
        message = thaw(tables.envelopes.values[tables.envelopes.with_text(*ends, choice.what)][2])
    return tables.programs.step_of(choice, node, moved, message)


def steps_of(run: Run) -> Iterator[ProgramStep | None]:
    """Yield the program event of each step of `run`, or None for a step of an ordinary node."""
    if "program_steps" not in vars(run):  # A run is drawn many times.
        later = [*run.worlds[1:], None]
        vars(run)["program_steps"] = list(map(step_of, run.schedule, run.worlds, later))
    return iter(vars(run)["program_steps"])


def _node(world: World | None, name: str) -> Any:
    nodes = () if world is None else world.own_nodes()
    return next(
        (each for each in nodes if each.name == name and isinstance(each, ProgramNode)), None
    )


def activities_of(run: Run, shown: Container[int] | None) -> tuple[dict[int, Activity], str]:
    """Repeat `run`. Return what its programs did in each step, by number, and an error text.

    Changes of variables are recorded for the steps in `shown`, or for all if that is None. If the
    repetition fails, the later steps are missing and the text says why; otherwise it is "".
    """
    wanted = {e for e in range(len(run.schedule) + 1) if shown is None or e in shown or not e}
    if not wanted <= vars(run).get("observed", [set()])[0]:  # A run is drawn many times.
        vars(run)["observed"] = wanted, _repeated(run, wanted)
    return vars(run)["observed"][1]  # type: ignore[no-any-return]


def _repeated(run: Run, shown: Container[int]) -> tuple[dict[int, Activity], str]:
    tables, found = run.worlds[0].tables, dict[int, Activity]()
    if tables.programs is None:
        return found, ""
    nodes = {each.name for each in run.worlds[0].own_nodes() if isinstance(each, ProgramNode)}
    with tables.programs.observing() as observation:
        for number, (choice, world) in enumerate(zip(run.schedule, run.worlds, strict=False), 1):
            if choice.node not in nodes or choice.kind not in _RUN_CODE:
                found[number] = Activity()
                continue
            try:
                take = partial(take_again, world, choice)
                found[number] = observation.step(take, number in shown)
            except HappysimError as error:
                # A step that was rejected is rejected again, and the run's conclusion says why.
                return found, "" if number == len(run.worlds) else str(error) or repr(error)
    return found, ""


def columns_of(world: World) -> tuple[str, ...]:
    """Return a diagram's column names: one for each process, or for each program that it runs."""
    members = {node.name: members_of(node) for node in world.own_nodes()}
    return tuple(each for name in world.tables.names for each in members.get(name) or (name,))


def down_programs(world: World) -> set[str]:
    """Return the names of the crashed programs in `world`, of those that run in a shared node."""
    begun = [node for node in world.own_nodes() if members_of(node) and node.state]
    views = [world[name] for node in begun for name in members_of(node)]
    return {each.name for each in views if not each.is_up and not each.is_done}


def logged_in(world: World) -> list[Stack]:
    """Return the errors that the programs of `world` have logged."""
    return [each for name in programs_in(world) for each in details_of(world, name).logged]


def programs_in(world: World) -> list[str]:
    """Return the names of the programs of `world`."""
    programs = [each for each in world.own_nodes() if isinstance(each, ProgramNode)]
    return [name for each in programs for name in members_of(each) or [each.name]]


def servers_in(world: World) -> list[str]:
    """Return the names of the programs in `world` that are real servers: Redis or PostgreSQL."""
    return [each for each in programs_in(world) if hasattr(type(world[each]), "happysim_data")]


def local_of(world: World, name: str) -> Any:
    """Return the local state of the program `name`."""
    program: Any = world[name]
    if not hasattr(program, "happysim_local"):  # The only program is its own node.
        program = program.happysim_member(name)
    return program.happysim_local()


def details_of(world: World, name: str) -> Details:
    """Return the display-only details of the program `name`, such as task names and logs."""
    details: Details = local_of(world, name).details
    return details
