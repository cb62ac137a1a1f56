"""Finds the founder of a cluster: a server that leads at first without any other's consent.

Its leadership is no evidence that elections work. It is found by a run in which every server is
cut off from the others, and it is the first to lead there.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from happysim.errors import HandlerRaised, HappysimError
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched, sandboxed
from happysim.sim.faults.network import Partition
from happysim.sim.nemesis import at
from happysim.sim.runtime.event_queue import ns_of
from happysim.sim.simulation import Simulation
from happysim.spec.evidence import Sometimes
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.witness import WITNESSES, Witness, witnesses_of
from happysim.suites.names import server_names
from happysim.suites.suite import Check
from happysim.worlds.world import World

# The most steps and timeouts of that run.
_STEPS, _TIMEOUTS = 200, 70
_ONLY_FOUNDER = "only the founder led, which needs no election"


@dataclass
class Founders:
    """The founder for each number of servers.

    Attributes:
        leads: Whether a server of a world leads.
        make: Returns a world of so many servers, without clients.
        timeout: The suite's `timeout`, in seconds.
    """

    leads: Callable[[Any, Any], bool]
    make: Callable[[int], World]
    timeout: float
    _by_size: dict[int, str | None] = field(default_factory=dict)

    def find(self, size: int) -> None:
        """Look for the founder of `size` servers once. Call this before a run of them begins."""
        if size > 1 and size not in self._by_size:
            self._by_size[size] = sandboxed(None, self._first_to_lead_alone, size)

    @patched()
    @children_stopped()
    def _first_to_lead_alone(self, size: int) -> str | None:
        alone = at(0, Partition(*([name] for name in server_names(size))))
        # The search reports these, with the steps that lead to them.
        with suppress(HandlerRaised, HappysimError):
            run = Simulation(self.make(size), faults=[alone])
            while run.handled < _STEPS and run.now < ns_of(_TIMEOUTS * self.timeout):
                leaders = [each.name for each in run.world.nodes() if self.leads(run.world, each)]
                if leaders or not run.step():
                    return next(iter(leaders), None)
        return None

    def is_elected(self, world: Any, node: Any) -> bool:
        """Return whether `node` leads, and is not the founder."""
        return self.leads(world, node) and node.name != self._by_size.get(len(world.nodes()))

    def _founder_leads(self, world: Any, node: Any) -> bool:
        return node.name == self._by_size.get(len(world.nodes())) and self.leads(world, node)

    @property
    def evidence(self) -> list[Sometimes]:
        """What the runs of these servers are observed for."""
        return [
            Sometimes("elections", self.is_elected),
            Sometimes("changes of leader", self.leads, 2),
            Sometimes("founders", self._founder_leads, is_incidental=True),
        ]

    def requiring_election(self, check: Check, is_benign: bool) -> Check:
        """Return `check`, whose pass requires that a server other than the founder has led.

        A founder may last through a simulation, and through any run if its world `is_benign`.
        Then another scenario must have an election.
        """

        def state(scenario: Scenario) -> Property:
            prop = check(scenario)
            elected = Witness(
                partial(_of_some_server, self.is_elected),
                _ONLY_FOUNDER,
                only_if=partial(_of_some_server, self.leads),
                name="elections",
                is_optional=is_benign or capabilities(scenario.bounds.by).is_simulated,
            )
            WITNESSES.put(prop.function, (*witnesses_of(prop.function), elected))
            return prop

        return state


def _of_some_server(holds: Callable[[Any, Any], bool], world: World) -> bool:
    return any(holds(world, node) for node in world.nodes())
