"""The keywords that all suites take, and the sizes, faults and searches that follow from them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from itertools import product
from math import inf
from typing import Any

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.model.bounded_link import bounded_link
from happysim.model.declared import Declared
from happysim.model.faults import Faults
from happysim.model.latency import NS_PER_S, exponential, uniform_latency
from happysim.model.link import Link
from happysim.model.network import Delivery, duplicating, unordered
from happysim.model.node import Node
from happysim.model.script import Script
from happysim.model.timing import Timing
from happysim.model.topology import Network
from happysim.search.stages.fault_limits import uninjected
from happysim.search.strategies.guided import guided
from happysim.search.strategies.portfolio import portfolio
from happysim.sim.adversary.healthy_run import probe_of
from happysim.sim.declared_faults import permitted, within_timing
from happysim.sim.faults import Fault
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Clog, Degrade, Echo, Partition
from happysim.sim.faults.node import Crash, Drift, Jump, Pause, Skew
from happysim.sim.nemesis import At, Randomly, plans_of, randomly
from happysim.sim.overtime import DefaultCalm
from happysim.sim.runtime.disk import Disk
from happysim.sim.simulated_strategy import Simulated
from happysim.sim.single_run import Knobs
from happysim.sim.swarm import Menu, swarm
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.suite import UNINJECTED
from happysim.suites.counters import faults_and_clocks
from happysim.suites.evidence import requiring_evidence
from happysim.suites.protocols.under_timing import timed_cases
from happysim.suites.suite import Case, Effort, Suite, check_effort
from happysim.worlds.world import World

Plan = At | Randomly
# How many times more runs a thorough suite makes.
_THOROUGH = 15


def lan(latency_max: float, delivery: Delivery | None = None) -> Network:
    """Return a network whose latency is at most `latency_max` seconds, also in swarm testing."""
    link = Link(uniform_latency(latency_max / 10, latency_max))
    return Network("lan", default=link, delivery=delivery)


@dataclass(frozen=True)
class TimeScale:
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
class _CyclingRuns(Simulated):
    """Simulations with the same faults that cycle through `combinations` of scenario arguments."""

    combinations: tuple[tuple[tuple[str, Any], ...], ...] = ((),)
    # About the most steps of one run. Unlike `steps_max`, it stays if the user asks for more runs.
    run_steps: float = inf
    # If not 0, only a start of more seconds is waited for. The scenario then gets it as `start`.
    expected_start: float = 0.0
    # Whether the caller's budgets let a crash lose unsynced writes.
    forgets: bool = field(default=True, kw_only=True, repr=False)

    def _disks(self, scenario: Scenario) -> Disk | None:
        return super()._disks(scenario) if self.forgets else None

    @property
    def drawn_words(self) -> tuple[Any, ...]:
        """The values of the arguments that its runs get, whose texts a trace may therefore pass."""
        return tuple(value for arguments in self.combinations for _, value in arguments)

    def within_steps(self, steps: int) -> _CyclingRuns:
        """Return a copy whose runs together take about `steps` steps at most."""
        return replace(self, steps_max=steps, run_steps=steps)

    def drawer(self, scenario: Scenario) -> Callable[[int], Knobs]:
        """Return a function from a run's number to its seed, faults and scenario arguments.

        If there are fewer runs than combinations of arguments, the runs are spread evenly over
        them.
        """
        plain, count = super().drawer(scenario), len(self.combinations)
        until, calm, started = self.until, self.calm, 0.0
        # Busy programs get shorter runs. Overtime keeps a shorter fault-free period sound.
        if (self.run_steps < inf or self.expected_start) and (probe := probe_of(scenario)).rate:
            started = round(probe.started / NS_PER_S, 3) if probe.timeout else 0.0
            started = started if started > self.expected_start else 0.0
            most = round(self.run_steps / probe.rate / NS_PER_S, 3)
            until = until if calm else min(until, most)
            calm = calm and DefaultCalm(min(calm, max(until, most / 2)))

        def knobs(number: int) -> Knobs:
            arguments = self.combinations[number * max(count, self.runs) // self.runs % count]
            arguments += (("start", started),) if started and self.expected_start else ()
            description = ", ".join(f"{name}={value}" for name, value in arguments)
            drawn = replace(plain(number), until=started + until, calm=calm)
            if started and number % 3 < 2:  # Every third run disturbs the start.
                faults = tuple(_later(each, started) for each in self.faults)
                moved = tuple(each for each in faults if isinstance(each, At))
                drawn = replace(drawn, faults=faults, allowed=moved)
            return replace(drawn, arguments=arguments, description=description)

        return knobs


def _later(plan: Plan, seconds: float) -> Plan:
    """Return `plan` with its first fault so many `seconds` later."""
    if isinstance(plan, At):
        return replace(plan, seconds=plan.seconds + seconds)
    return replace(plan, after=seconds)


@dataclass(frozen=True)
class Environment:
    """The `nodes`, `faults`, `effort` and `seed` of a suite. None lets the suite choose.

    `effort` is "quick" or "thorough". A search obeys the budgets of `faults`. A simulation has no
    budgets, so it injects the kinds of fault whose budget is not zero. Without a `timing`, delays,
    pauses and clock faults need no budget. With one, there are only those that it allows.
    """

    suite: str
    nodes: int | None
    faults: Faults | None
    effort: Effort = "quick"
    seed: int = 1
    _: KW_ONLY
    nodes_min: int = 1
    nodes_max: int | None = None
    network: Delivery | None = None
    timing: Timing | None = None
    # The `allows=` of `World.of`.
    waivers: Sequence[str] = ()
    # See `Suite.left_out`.
    left_out: dict[str, str] = field(default_factory=dict, compare=False)

    def __post_init__(self) -> None:
        check_effort(self.effort)
        check_count(self.suite, "nodes", self.nodes, self.nodes_min, self.nodes_max)
        if type(self.seed) is not int:
            raise ScenarioError(f"suites.{self.suite}: seed={self.seed!r}; give a whole number")
        if not isinstance(self.faults, Faults | None):
            raise ScenarioError(
                f"suites.{self.suite}: faults={self.faults!r}; give a budget such as "
                "Faults(crashes=1), or None to let the suite choose"
            )
        if not isinstance(self.timing, Timing | None):
            raise ScenarioError(
                f"suites.{self.suite}: timing={self.timing!r}; give bounds such as "
                "Timing(latency=(0, 0.05), drift=0.01)"
            )
        if self.timing and not self.timing.loses and self.faults is None:
            # A suite's own faults would lose messages.
            object.__setattr__(self, "faults", Faults(crashes=1, unsynced_loss=True))

    def suite_of(
        self,
        cases: Iterable[Case],
        timed_steps: int = 50_000,
        untimed: Sequence[Case] = (),
        timed_runs: int = 0,
        general: Sequence[Property] = (),
    ) -> Suite:
        """Return the suite of `cases`, the cheap ones first, with `seed` in all random searches.

        Under a `timing`, the searches for safety of a quick suite share `timed_steps` steps. Each
        makes at most `timed_runs` runs, unless that is 0. The cases `untimed` never have a timing.
        The members of a `general` suite are added as they are.
        """
        if self.timing:
            steps, runs = self.runs(timed_steps), self.runs(timed_runs) or None
            cases = timed_cases(self.suite, [*cases], self.timing, steps, self.nodes or 5, runs)
        every = [replace(e, left_out={**e.left_out, **self.left_out}) for e in (*cases, *untimed)]
        groups: list[tuple[int, Any]] = [(_cost(e.by), self._seeded(e)) for e in every]
        groups += [(_cost(each.scenario.bounds.by), each) for each in general]
        members = [group for _, group in sorted(groups, key=lambda each: each[0])]
        suite = Suite(self.suite, members)
        lacking = self._uninjected([member.scenario.bounds.by for member in suite])
        for member in suite:
            UNINJECTED.put(member.scenario.function, lacking)
        return requiring_evidence(suite)

    def _uninjected(self, strategies: Sequence[Any]) -> tuple[str, ...]:
        """Return the budgets of `faults` that none of `strategies` injects. A search has all."""
        declared = self.declared
        if declared is None or not all(capabilities(by).is_simulated for by in strategies):
            return ()
        faults = [plan.fault for by in strategies for plan in by.faults]
        # A fault that is aimed at a leader wraps the one that it injects.
        faults = [getattr(fault, "fault", fault) for fault in faults]
        return uninjected(declared.faults, faults, declared.is_ordered)

    def _seeded(self, case: Case) -> Case:
        by: Any = case.by or portfolio()
        if self.seed == 1 or not hasattr(by, "seed"):
            return case
        return replace(case, by=replace(by, seed=self.seed))

    @property
    def size(self) -> int:
        """The cluster size for most of the suite's cases: the user's `nodes`, or else 3."""
        return self.nodes or 3

    @property
    def has_connections(self) -> bool:
        """Whether the user's network is `tcp()`."""
        return self.network is not None and self.network.has_connections

    @property
    def declared(self) -> Declared | None:
        """The user's faults and network, or None if the suite may choose the faults."""
        return None if self.faults is None else Declared(self.faults, self.network or unordered())

    @property
    def drift(self) -> float:
        """The largest clock drift that `timing` allows, or 0 without one."""
        timing = self.timing or Timing()
        return float(max(map(timing.drift_of, ("", *timing.drifts))))

    def is_timely(self, fault: Fault) -> bool:
        """Return whether `timing` allows `fault` at any time. For pauses, see `pauses`."""
        if self.timing is None:
            return True
        if isinstance(fault, Clog | Echo):
            return all(e[1] is None for e in (self.timing.latency, *self.timing.links.values()))
        if isinstance(fault, Degrade):
            return not self.timing.links  # It hits any link, and `permitted` fits it to `latency`.
        return not isinstance(fault, Pause | Skew | Drift | Jump)

    def pauses(self, until: float) -> list[Plan]:
        """Return the pauses that `faults` declare under a `timing`, for `until` seconds."""
        declared = Declared(self.budget(Faults()), unordered(), self.timing)
        lasting = min(declared.pause_max_ns / NS_PER_S, until / 4)
        plan, random = Randomly(Pause(), until / 10, lasting, True), Random(self.seed, "pauses")
        return [*within_timing(plan, declared, (), until, random)] if self.timing else []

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
        """Return the caller's fault budget, or `preferred` if none was given.

        On `tcp()`, resets replace the preferred drops and duplicates.
        """
        if self.faults is not None:
            return self.faults
        if not self.has_connections:
            return preferred
        resets = max(preferred.resets, preferred.drops, preferred.duplicates)
        return replace(preferred, drops=0, duplicates=0, resets=resets)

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
        choices = [[(name, each) for each in values] for name, values in (arguments or {}).items()]
        return _CyclingRuns(
            seed=1,
            runs=self.runs(runs),
            until=until,
            faults=plans_of(self.permitted_plans(plans), until),
            calm=calm,
            core="all",
            workers=1,
            combinations=tuple(product(*choices)),
            forgets=self.allows(LoseUnsynced()),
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
        if any(isinstance(fault, Pause) for _, fault in menu):
            plans = [*plans, *self.pauses(until)]
        if not self.allows(Echo()):
            drawn = [randomly(fault, every=until / 2, lasting=until / 6) for _, fault in menu]
            return self.simulated(runs, until, [*plans, *drawn], calm, arguments)
        made = swarm(
            1,
            self.runs(runs),
            until=until,
            calm=calm,
            faults=self.permitted_plans(plans),
            menu=tuple((name, each) for name, fault in menu for each in self.permitted(fault)),
            arguments=arguments,
            loss_max=0.3 if self.declared is None or self.declared.loses else 0.0,
            core="all",
            workers=1,
        )
        return replace(made, forgets=self.allows(LoseUnsynced()))

    def guided(self, runs: int) -> Policy:
        """Return a guided search policy with `runs` runs, or more for `effort="thorough"`."""
        return guided(1, self.runs(runs), workers=1)

    def searched(self, *processes: Node | Script, crashes: int) -> World:
        """Return a world of `processes` for a search, with the user's fault budgets if given.

        Otherwise it allows this many `crashes`, which lose unsynced writes, and every message may
        arrive any number of times or never. That covers partitions too.
        """
        faults = self.budget(Faults(crashes=crashes, unsynced_loss=crashes > 0))
        return World.of(*processes, faults=faults, network=self.delivery(), allows=self.waivers)

    def timed(self, *processes: Node | Script, timing: TimeScale) -> World:
        """Return a world for a simulation, whose links are healthy unless a fault is injected."""
        faults = self.budget(Faults(crashes=1, unsynced_loss=True))
        return World.of(*processes, faults=faults, network=lan(timing.latency), allows=self.waivers)

    def simulations(
        self, timing: TimeScale, runs: int, arguments: Mapping[str, Sequence[Any]], has_quorum: bool
    ) -> Iterator[tuple[str, Policy, bool]]:
        """Yield (case name, policy, whether all nodes recover) for random faults and leader churn.

        Each policy makes `runs` runs for `effort="quick"`, which draw the scenario's `arguments`.
        `has_quorum` says that a majority is enough for progress, and the first then heals only a
        majority.
        """
        mixed: Any = self.swarm(runs, timing.until, timing.calm, faults_and_clocks(), arguments)
        if has_quorum and capabilities(mixed).drawn_faults is not None:
            yield "swarm", replace(mixed, core="quorum", seed=2), False
        else:
            yield "swarm", mixed, True
        plans = [each for each in churn(timing) if self.allows(each.fault)]
        yield "churn", self.swarm(runs, timing.until, timing.calm, (), arguments, plans), True

    def permitted_plans(self, plans: Iterable[Plan]) -> list[Plan]:
        """Return `plans` with only the faults that are `permitted`."""
        return [
            replace(plan, fault=each)
            for plan in plans
            for each in ([plan.fault] if _is_budgeted(plan) else self.permitted(plan.fault))
        ]

    def permitted(self, fault: Fault) -> Iterator[Fault]:
        """Yield `fault` within the user's fault budgets and timing, unless they forbid it."""
        if not self.is_timely(fault):
            return iter(())
        if self.timing and isinstance(fault, Degrade):
            bounds = Declared(Faults(), unordered(), self.timing).latency_ns("", "")
            fault = replace(fault, link=bounded_link(fault.link, *bounds))
        return iter([fault]) if self.declared is None else permitted(fault, self.declared)


def churn(timing: TimeScale) -> list[Plan]:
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


def _is_budgeted(plan: Plan) -> bool:
    """Return whether `plan` was made from the user's budgets, by `Environment.pauses`."""
    return isinstance(plan, Randomly) and plan.lasting_max_ns < inf


def _cost(by: Policy | None) -> int:
    """Rank a case with the strategy `by` by the usual cost of finding a bug, and of shrinking it.

    Small exhaustive searches come first, then guided runs, and then the searches for dead states,
    which have the default strategy. Simulations cost the most, but for a suite's openings.
    """
    if getattr(by, "comes_first", False):
        return -1
    can = capabilities(by)
    is_late = by is None or getattr(by, "is_sample", False)
    return 3 if can.is_simulated else 1 if can.is_sampling else 2 if is_late else 0


def check_count(suite: str, name: str, count: object, low: int, high: int | None) -> None:
    """Raise `ScenarioError` unless the argument `name` of `suite` is None or within the limits."""
    if count is not None and (type(count) is not int or not low <= count <= (high or count)):
        limits = f"of at least {low}" if high is None else f"from {low} to {high}"
        raise ScenarioError(f"suites.{suite}: {name}={count!r}; give a whole number {limits}")


def nodes_or(suite: str, nodes: int | None, keyword: str, count: int | None) -> int | None:
    """Return the cluster size of a `suite` that takes it as `nodes`, or as `keyword=count`."""
    if None not in (nodes, count) and nodes != count:
        raise ScenarioError(f"suites.{suite}: nodes= and {keyword}= mean the same; give one")
    return count if nodes is None else nodes
