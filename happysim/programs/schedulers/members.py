"""Builds one node for each program, for a simulation or a search that also has ordinary nodes."""

from __future__ import annotations

import functools
from collections.abc import Sequence
from contextlib import closing

from happysim.programs.config import ProgramConfig
from happysim.programs.net.os_rules import owners_of
from happysim.programs.packets import Port
from happysim.programs.schedulers.member import Member
from happysim.programs.schedulers.search.program_search import ProgramSearch
from happysim.programs.schedulers.search.with_nodes import JointProgram, JointSearch
from happysim.programs.schedulers.simulation.timed_program import TimedProgram
from happysim.programs.states.simulated_steps import SimulatedSteps
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.unhashed_cache import UnhashedCache
from happysim.programs.states.views.program_view import startup_states


class _SimulatedPrograms(ProgramSearch):
    def _cache_of(self, config: ProgramConfig, renumbers: bool) -> TransitionCache:
        # In the traces of an early release, fingerprints decide the order of equal events.
        return TransitionCache(config) if config.orders_by_hash else UnhashedCache(config)


def joint(configs: Sequence[ProgramConfig]) -> tuple[ProgramSearch, list[Member]]:
    """Return the state space of programs that run beside ordinary nodes, and a node for each."""
    search = JointSearch(configs, renumbers=True)
    return search, [
        JointProgram.of(cache, _search=search, _place=place, happysim_control=search)(name)
        for place, (name, cache) in enumerate(search.caches.items())
    ]


def timed(configs: Sequence[ProgramConfig]) -> tuple[ProgramSearch, list[Member]]:
    """Return the state space of the programs `configs`, and a node for each, for a simulation."""
    search = _SimulatedPrograms(configs)
    search.draws_by_site = not configs[0].orders_by_hash
    ports = functools.cache(functools.partial(_first_ports, search))
    held = {"_first_ports": ports, "happysim_control": search}
    return search, [
        TimedProgram.of(cache, happysim_is_daemon=cache.config.daemon, **held)(
            name, disk=first.disk
        )
        for (name, cache), first in zip(search.caches.items(), search.first, strict=True)
    ]


def _first_ports(search: ProgramSearch) -> dict[tuple[bool, Port], str]:
    """Map each (is datagram, port) that is bound at startup to the program that binds it."""
    found = []
    for (name, cache), first in zip(search.caches.items(), search.first, strict=True):
        with closing(SimulatedSteps(cache)) as steps:
            states = startup_states(cache, steps.down(first.disk))
            ports = (local.ports for local in states if local.ports)
            found.append((name, steps.in_series(next, ports, ())))
    return owners_of(found)
