"""Worlds and searches for the suite of a protocol whose nodes are identical peers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.choice import Faults
from happysim.model.latency import exponential
from happysim.model.link import Link
from happysim.model.node import Node
from happysim.model.script import Script
from happysim.search.strategies.guided import guided
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Degrade, Echo, Partition
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import randomly
from happysim.spec.policy import Policy, capabilities
from happysim.suites.counters import faults_and_clocks
from happysim.suites.protocols.environment import Environment, Plan, lan
from happysim.worlds.world import World


@dataclass(frozen=True)
class Timing:
    """The time scale of simulated runs, in seconds. A suite derives it from the nodes' options.

    Attributes:
        timeout: The protocol's main timeout. Faults come and go at this rate.
        latency: The longest delay of a healthy link, which must let the protocol make progress.
        until: How long faults are injected.
        calm: The length of the fault-free period afterwards, within which progress is due.
    """

    timeout: float
    latency: float
    until: float
    calm: float


@dataclass(frozen=True)
class PeerPlan:
    """Builds the nodes, worlds and searches of a suite whose nodes are identical peers.

    `kind` is the caller's class, which must derive from `base`. `options` are its arguments.
    """

    env: Environment
    base: type[Node]
    kind: type[Any]
    options: Mapping[str, Any]

    def __post_init__(self) -> None:
        if not (isinstance(self.kind, type) and issubclass(self.kind, self.base)):
            raise ScenarioError(
                f"suites.{self.env.suite}({self.kind!r:.60}): give the class {self.base.__name__} "
                "or a subclass, and its options as keywords"
            )

    def sample(self, *reserved: str, name: str = "n1", **settings: Any) -> Any:
        """Return a sample node, to validate the caller's options and to read the defaults.

        Raises `ScenarioError` for an unknown option, or for one that the suite sets: `reserved`,
        `peers` and `network`.
        """
        suite, own = self.env.suite, {"peers", "network", *reserved}
        if taken := sorted(own & self.options.keys()):
            raise ScenarioError(f"suites.{suite} sets {taken[0]}= itself; leave it out")
        try:
            return self.node(name, **settings)
        except TypeError as error:
            known = ", ".join(each for each in self.kind.happysim_fields if each not in own)
            raise ScenarioError(
                f"suites.{suite} cannot make a {self.kind.__name__}: {error}; "
                f"its fields are {known}"
            ) from error

    def node(self, name: str, **settings: Any) -> Any:
        """Return a node with the caller's options and these further `settings`."""
        return self.kind(name, **{**self.options, **settings})

    def guided(self, runs: int) -> Policy:
        """Return a guided search policy with `runs` runs, or more for `effort="thorough"`."""
        return guided(1, self.env.runs(runs), workers=1)

    def searched(self, *processes: Node | Script, crashes: int) -> World:
        """Return a world of `processes` for a search, with the user's fault budgets if given.

        Otherwise it allows this many `crashes`, which lose unsynced writes, and every message may
        arrive any number of times or never. That covers partitions too.
        """
        faults = self.env.budget(Faults(crashes=crashes, unsynced_loss=crashes > 0))
        return World.of(*processes, faults=faults, network=self.env.delivery())

    def timed(self, *processes: Node | Script, timing: Timing) -> World:
        """Return a world for a simulation, whose links are healthy unless a fault is injected."""
        faults = self.env.budget(Faults(crashes=1, unsynced_loss=True))
        return World.of(*processes, faults=faults, network=lan(timing.latency))

    def simulations(
        self, timing: Timing, runs: int, arguments: Mapping[str, Sequence[Any]], has_quorum: bool
    ) -> Iterator[tuple[str, Policy, bool]]:
        """Yield (case name, policy, whether all nodes recover) for random faults and leader churn.

        Each policy makes `runs` runs for `effort="quick"`, which draw the scenario's `arguments`.
        `has_quorum` says that a majority is enough for progress, and the first then heals only a
        majority.
        """
        mixed: Any = self.env.swarm(runs, timing.until, timing.calm, faults_and_clocks(), arguments)
        if has_quorum and capabilities(mixed).drawn_faults is not None:
            yield "swarm", replace(mixed, core="quorum", seed=2), False
        else:
            yield "swarm", mixed, True
        plans = [each for each in _churn(timing) if self.env.allows(each.fault)]
        yield "churn", self.env.swarm(runs, timing.until, timing.calm, (), arguments, plans), True


def _churn(timing: Timing) -> list[Plan]:
    """Return faults that cause an election every few timeouts, and deliver very late messages."""
    timeout = timing.timeout
    slow = Link(exponential(timeout / 3), reorder=0.1, reorder_by=exponential(3 * timeout))
    return [
        randomly(Degrade(slow), every=timeout / 2, lasting=4 * timeout),
        randomly(Partition(), every=timeout, lasting=2 * timeout, in_turn=True),
        randomly(Echo(), every=timeout, lasting=3 * timeout),
        randomly(LoseUnsynced(), every=timeout, lasting=timing.until),
        randomly(Crash(), every=2 * timeout, lasting=timeout / 3, at_work=True),
    ]
