"""Builds one node for each program, for a search with nodes or for a simulation."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, partial

from happysim.programs.config import ProgramConfig
from happysim.programs.net.rules import owners_of
from happysim.programs.packets import Port
from happysim.programs.schedulers.member import Member
from happysim.programs.schedulers.search.program_search import ProgramSearch
from happysim.programs.schedulers.search.with_nodes import JointProgram, JointSearch
from happysim.programs.schedulers.simulation.timed_program import TimedProgram
from happysim.programs.states.view import starting


def joint(starts: Sequence[ProgramConfig]) -> tuple[ProgramSearch, list[Member]]:
    """Return the system that stores the states of a search, and a node for each program."""
    system = JointSearch(starts, renumbers=True)
    return system, [
        JointProgram.of(states, _system=system, _place=place, happysim_control=system)(name)
        for place, (name, states) in enumerate(system.states.items())
    ]


def timed(starts: Sequence[ProgramConfig]) -> tuple[ProgramSearch, list[Member]]:
    """Return the system that stores the states of a simulation, and a node for each program."""
    system = ProgramSearch(starts)
    ports = cache(partial(_first_ports, system))
    return system, [
        TimedProgram.of(states, _first_ports=ports, happysim_control=system)(name, disk=first.disk)
        for (name, states), first in zip(system.states.items(), system.first, strict=True)
    ]


def _first_ports(system: ProgramSearch) -> dict[tuple[bool, Port], str]:
    """Return the owner of each port that programs open at startup, for loopback connections."""
    return owners_of(
        (name, next((each.ports for each in starting(states, first) if each.ports), ()))
        for (name, states), first in zip(system.states.items(), system.first, strict=True)
    )
