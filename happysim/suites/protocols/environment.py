"""The cluster sizes, networks and faults of a suite, given the caller's `nodes` and `faults`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.choice import Faults
from happysim.model.latency import uniform_latency
from happysim.model.link import Link
from happysim.model.network import Delivery, duplicating, unordered
from happysim.model.topology import Network
from happysim.sim.faults import Fault
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Cut, Degrade, Echo
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import At, Randomly, plans_of, randomly
from happysim.sim.simulated_strategy import Simulated
from happysim.sim.single_run import Knobs
from happysim.sim.swarm import Menu, swarm
from happysim.spec.policy import Policy
from happysim.spec.scenario import Scenario
from happysim.suites.suite import Effort, check_effort

Plan = At | Randomly
# How many times more runs a thorough suite makes.
_THOROUGH = 15


def lan(latency_max: float) -> Network:
    """Return a network whose latency is at most `latency_max` seconds, also in swarm testing."""
    return Network("lan", default=Link(uniform_latency(latency_max / 10, latency_max)))


@dataclass(frozen=True)
class _CyclingRuns(Simulated):
    """Simulations with the same faults that cycle through `combinations` of scenario arguments."""

    combinations: tuple[tuple[tuple[str, Any], ...], ...] = ((),)

    def drawer(self, scenario: Scenario) -> Callable[[int], Knobs]:
        """Return a function from a run's number to its seed, faults and scenario arguments.

        If there are fewer runs than combinations of arguments, the runs are spread evenly over
        them.
        """
        plain, count = super().drawer(scenario), len(self.combinations)

        def knobs(number: int) -> Knobs:
            arguments = self.combinations[number * max(count, self.runs) // self.runs % count]
            description = ", ".join(f"{name}={value}" for name, value in arguments)
            return replace(plain(number), arguments=arguments, description=description)

        return knobs


@dataclass(frozen=True)
class Environment:
    """The `nodes`, `faults` and `effort` arguments of a suite. None lets the suite choose.

    `effort` is "quick" or "thorough". A search obeys the budgets of `faults`. A simulation has no
    budgets, so it injects the kinds of fault whose budget is not zero. Delays, pauses and clock
    faults need no budget.
    """

    suite: str
    nodes: int | None
    faults: Faults | None
    effort: Effort
    nodes_min: int = 1

    def __post_init__(self) -> None:
        check_effort(self.effort)
        if self.nodes is not None and (type(self.nodes) is not int or self.nodes < self.nodes_min):
            raise ScenarioError(
                f"suites.{self.suite}: nodes={self.nodes!r}; give a whole number of at least "
                f"{self.nodes_min}"
            )
        if not isinstance(self.faults, Faults | None):
            raise ScenarioError(
                f"suites.{self.suite}: faults={self.faults!r}; give a budget such as "
                "Faults(crashes=1), or None to let the suite choose"
            )

    @property
    def size(self) -> int:
        """The cluster size for most of the suite's cases: the user's `nodes`, or else 3."""
        return self.nodes or 3

    def sizes(self, *preferred: int) -> tuple[int, ...]:
        """Return the cluster sizes to check: `preferred`, unless the user gave `nodes` or `faults`.

        Then there is only one size. Faults fix it too, because they may name nodes.
        """
        return preferred if self.nodes is None and self.faults is None else (self.size,)

    def runs(self, quick: int) -> int:
        """Return the number of runs: `quick` for `effort="quick"`, and more for "thorough"."""
        return quick if self.effort == "quick" else quick * _THOROUGH

    def depth(self, quick: int) -> int:
        """Return the depth bound: `quick` for `effort="quick"`, and 2 more for "thorough"."""
        return quick if self.effort == "quick" else quick + 2

    def budget(self, preferred: Faults) -> Faults:
        """Return the caller's fault budget, or `preferred` if none was given."""
        return preferred if self.faults is None else self.faults

    def delivery(self) -> Delivery:
        """Return the network model of a search: duplicating, unless the caller gave `faults`."""
        return duplicating() if self.faults is None else unordered()

    def allows(self, fault: Fault) -> bool:
        """Return whether the user's fault budgets permit all of `fault`, not just a weaker form."""
        return list(self.permitted(fault)) == [fault]

    def simulated(
        self,
        runs: int,
        until: float,
        plans: Iterable[Plan],
        calm: float | None = None,
        arguments: Mapping[str, Sequence[Any]] | None = None,
    ) -> Policy:
        """Return a policy of simulations that inject the faults of `plans` until second `until`.

        `runs` is their number for `effort="quick"`. Faults that the user's budgets forbid are left
        out. All nodes recover in the fault-free period of `calm` seconds that follows. The runs
        cycle through all combinations of the scenario's `arguments`.
        """
        faults = [
            replace(plan, fault=fault) for plan in plans for fault in self.permitted(plan.fault)
        ]
        choices = [[(name, each) for each in values] for name, values in (arguments or {}).items()]
        return _CyclingRuns(
            seed=1,
            runs=self.runs(runs),
            until=until,
            faults=plans_of(faults, until),
            calm=calm,
            core="all",
            workers=1,
            combinations=tuple(product(*choices)),
        )

    def swarm(
        self,
        runs: int,
        until: float,
        calm: float,
        menu: Menu,
        arguments: Mapping[str, Sequence[Any]],
        plans: Sequence[Plan] = (),
    ) -> Policy:
        """Return a swarm testing policy, whose runs each draw their faults from `menu`.

        They also draw the scenario's `arguments`. Every run also has the faults of `plans`. `runs`,
        `until` and `calm` are as for `simulated`. Any swarm can duplicate messages, so if the
        user's budgets forbid that, the runs have fixed fault rates instead.
        """
        if not self.allows(Echo()):
            drawn = [randomly(fault, every=until / 2, lasting=until / 6) for _, fault in menu]
            return self.simulated(runs, until, [*plans, *drawn], calm, arguments)
        return swarm(
            1,
            self.runs(runs),
            until=until,
            calm=calm,
            faults=plans,
            menu=tuple((name, each) for name, fault in menu for each in self.permitted(fault)),
            arguments=arguments,
            loss_max=0.3 if self.faults is None or self.faults.drops else 0.0,
            core="all",
            workers=1,
        )

    def permitted(self, fault: Fault) -> Iterator[Fault]:
        """Yield `fault` restricted to the user's fault budgets, or nothing if they forbid it.

        A crash may become several, one for each node that is allowed to crash.
        """
        budget = self.faults
        if budget is None:
            yield fault
        elif isinstance(fault, Crash):
            # Every simulated crash is followed by a restart.
            if budget.crashes and budget.restarts != 0:
                down_max = min(fault.down_max, budget.down_max)
                for name in budget.crashable or (fault.node,):
                    if fault.node in ("", name):
                        yield Crash(name, down_max)
        elif isinstance(fault, Degrade):
            link = fault.link.with_(
                loss=fault.link.loss if budget.drops else 0.0,
                duplicate=fault.link.duplicate if budget.duplicates else 0.0,
            )
            yield replace(fault, link=link)
        elif not any(
            isinstance(fault, kind) and not allowed
            for kind, allowed in (
                (Cut, budget.blocks_links),
                (Echo, budget.duplicates),
                (LoseUnsynced, budget.unsynced_loss),
            )
        ):
            yield fault
