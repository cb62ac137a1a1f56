"""Workloads and timing shared by the suites of chain replication and primary-backup."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from happysim.model.faults import Faults
from happysim.model.node import Node
from happysim.search.strategies.bfs import bfs
from happysim.sim.faults.network import Bridge, Partition
from happysim.sim.nemesis import at
from happysim.sim.swarm import Menu, usual_faults
from happysim.spec.objects import SequentialObject
from happysim.spec.policy import Policy
from happysim.spec.property_decorators import eventually
from happysim.suites import leader_churn
from happysim.suites.clients import is_linearizable
from happysim.suites.counters import Wrap, all_clients_finished, counter_clients
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.environment import Environment, Plan, lan
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

ALL_KEYS = "*"
# Several times the states of the largest exhaustive case.
_STATES_MAX = 100_000


@dataclass(frozen=True)
class _WholeText(SequentialObject):
    """A state machine whose state is its whole history, so that no wrong order can go unnoticed.

    A command is a word that starts with its key, or with `ALL_KEYS`. `"x1"` is appended to the text
    and returns all of it. `"x?"` returns the words that concern the key `x`.
    """

    initial = ""

    def apply(self, state: str, operation: str) -> tuple[str, str]:
        """Return the next state and the result."""
        if operation.endswith("?"):
            words = [word for word in state.split() if word[0] in (operation[0], ALL_KEYS)]
            return state, " ".join(words)
        return f"{state}{operation} ", f"{state}{operation}"


@dataclass(frozen=True)
class KeyedText(_WholeText):
    """A state machine that appends words to a text, where a word's first letter is its CRAQ key.

    An update returns the words of all keys, so histories cannot be checked key by key.
    """

    def key(self, operation: str) -> str | None:
        """Return the key of `operation`, or None if it concerns all keys."""
        return None if operation[0] == ALL_KEYS else operation[0]


def linearizable(world: World) -> bool | str:
    """Each command takes effect once, between its request and its response."""
    return is_linearizable(world, _WholeText())


def exhaustive(
    name: str, make: Callable[[], World], checks: Mapping[str, Check], assuming: Any = None
) -> Case:
    """Return a case that checks `checks` by breadth-first search from the world `make()`.

    `assuming` is as for `bounded`. The number of states is capped, in case a bug makes it explode.
    """
    return Case(name, make, checks, bfs(), assuming=assuming, max_worlds=_STATES_MAX)


def progress(world: World) -> bool | str:
    """Once the faults stop, every client gets its results."""
    return all_clients_finished(world)


def faults_and_bridges() -> Menu:
    """Return the default faults of swarm testing, plus partial partitions."""
    return (*usual_faults(), ("bridges", Bridge()))


@dataclass(frozen=True)
class TimeScale:
    """The durations of simulated runs, in seconds, derived from the protocol's two timers.

    `check_seconds` is the period of failure detection (None if off), and `resend_seconds` that of
    retransmission.
    """

    check_seconds: float | None
    resend_seconds: float

    @property
    def fastest(self) -> float:
        """The shorter timer interval. A round trip must stay well below it."""
        return min(self.check_seconds or self.resend_seconds, self.resend_seconds)

    @property
    def slowest(self) -> float:
        """The longer timer interval, which determines how long a recovery takes."""
        return max(self.check_seconds or 0.0, self.resend_seconds)

    @property
    def until(self) -> float:
        """How long faults are injected. The shorter timer limits the cost of a run."""
        return min(12 * self.slowest, 200 * self.fastest)

    @property
    def calm(self) -> float:
        """The length of the fault-free period. A run ends early once the system has recovered."""
        return 200 * self.slowest

    @property
    def suits_churn(self) -> bool:
        """Whether the timers have the time scale that `leader_churn.churn` assumes."""
        return 0.05 <= self.fastest <= self.slowest <= 2.0

    def with_counters(
        self, requests: tuple[Wrap, Wrap], names: tuple[str, ...], *nodes: Node
    ) -> World:
        """Return a world of `nodes`, and clients that increment and read counters at `names`.

        `requests` has two functions that wrap a command in a request: for increments, and for
        reads.
        """
        scripts = counter_clients(requests, names, 2, self.slowest, self.until)
        faults = Faults(crashes=1, unsynced_loss=True)
        return World.of(*nodes, *scripts, faults=faults, network=lan(self.fastest / 10))


def churn(
    environment: Environment, timing: TimeScale, runs: int, *more: Plan, **arguments: Sequence[Any]
) -> Policy:
    """Return a policy of simulations with the faults of `leader_churn.churn`, and `more` faults.

    The runs cycle through the combinations of `arguments`, which are values for the scenario.
    """
    usual = leader_churn.churn(runs, seconds=8.0)
    plans = [*usual.faults, *more]
    return environment.simulated(runs, usual.until, plans, 30.0 + timing.calm, arguments)


def cut_link_cases(
    environment: Environment, timing: TimeScale, make: Callable[[], World]
) -> list[Case]:
    """Return cases in which the server `n1` is permanently cut off from one or all other servers.

    The master or view service reaches all servers, and clients must finish although nothing heals.
    `make` creates a world with `TimeScale.with_counters`.
    """
    first, *others = server_names(environment.size)
    if timing.check_seconds is None or not others or not environment.allows(Partition()):
        return []
    cuts = {"one_link_cut": others[:1], "first_server_isolated": others}
    until = timing.until + 40 * timing.slowest
    return [
        Case(
            f"{environment.size}_nodes_{name}",
            make,
            checks_of(eventually, progress),
            environment.simulated(1, until, [at(0.0, Partition([first], side))]),
        )
        for name, side in cuts.items()
    ]
