"""Builds one node for each program, for a search with nodes or for a simulation."""

from __future__ import annotations

import functools
from collections.abc import Sequence

from happysim.programs.config import ProgramConfig
from happysim.programs.net.os_rules import owners_of
from happysim.programs.packets import Port
from happysim.programs.schedulers.member import Member
from happysim.programs.schedulers.search.program_search import ProgramSearch
from happysim.programs.schedulers.search.with_nodes import JointProgram, JointSearch
from happysim.programs.schedulers.simulation.timed_program import TimedProgram
from happysim.programs.states.views.program_view import startup_states


def joint(configs: Sequence[ProgramConfig]) -> tuple[ProgramSearch, list[Member]]:
    """Return a search of the programs `configs` beside nodes, and a node for each program."""
    search = JointSearch(configs, renumbers=True)
    return search, [
        JointProgram.of(cache, _search=search, _place=place, happysim_control=search)(name)
        for place, (name, cache) in enumerate(search.caches.items())
    ]


def timed(configs: Sequence[ProgramConfig]) -> tuple[ProgramSearch, list[Member]]:
    """Return the state caches of the programs `configs`, and a simulated node for each."""
    search = ProgramSearch(configs)
    ports = functools.cache(functools.partial(_first_ports, search))
    return search, [
        TimedProgram.of(cache, _first_ports=ports, happysim_control=search)(name, disk=first.disk)
        for (name, cache), first in zip(search.caches.items(), search.first, strict=True)
    ]


def _first_ports(search: ProgramSearch) -> dict[tuple[bool, Port], str]:
    """Return the owner of each port that programs open at startup, for loopback connections."""
    return owners_of(
        (name, next((each.ports for each in startup_states(cache, first) if each.ports), ()))
        for (name, cache), first in zip(search.caches.items(), search.first, strict=True)
    )
