"""Code shared by the suites of `CRDTStore` and `MultiLeaderNode`: names, bounds and faults."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from string import ascii_lowercase
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.faults import Faults
from happysim.spec.policy import Policy
from happysim.suites.counters import faults_and_clocks
from happysim.suites.protocols.environment import Environment
from happysim.worlds.world import World

# A simulation injects faults for this many gossip intervals.
FAULTY_INTERVALS = 10
# Larger clusters are only sampled.
EXHAUSTIVE_MAX = 3
GUIDED_FAULTS = Faults(crashes=2, unsynced_loss=True, partitions=1, drops=2, duplicates=1)
SIMULATED_FAULTS = Faults(crashes=1, unsynced_loss=True)


def letter_names(suite: str, argument: str, count: int) -> tuple[str, ...]:
    """Return the names `a`, `b`, ... for `count` servers.

    If `count` is invalid, the error names the function `suite` and its parameter `argument`.
    """
    if type(count) is not int or not 2 <= count <= len(ascii_lowercase):
        raise ScenarioError(f"suites.{suite}: {argument}={count!r}; give a number from 2 to 26")
    return tuple(ascii_lowercase[:count])


def exhaustive_faults(names: tuple[str, ...]) -> Faults:
    """Return the default fault budgets of an exhaustive search: one crash and one lost message.

    Losses are limited to the servers `names`, because the clients do not retry.
    """
    return Faults(crashes=1, unsynced_loss=True, drops=1, droppable=names)


def in_flight_at_most(count: int, kinds: Any) -> Callable[[World], bool]:
    """Return a state constraint: at most `count` messages of the classes `kinds` are in flight."""

    def few_messages_in_flight(world: World) -> bool:
        return sum(isinstance(each.message, kinds) for each in world.in_flight) <= count

    return few_messages_in_flight


def simulations(
    environment: Environment, runs: int, interval: float, arguments: Mapping[str, Sequence[Any]]
) -> Policy:
    """Return a swarm testing policy for servers that gossip every `interval` seconds.

    Each of the `runs` draws its scenario arguments from `arguments`.
    """
    until, calm = FAULTY_INTERVALS * interval, max(100.0, 100 * interval)
    return environment.swarm(runs, until, calm, faults_and_clocks(), arguments)
