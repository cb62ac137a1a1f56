"""The `simulated` strategy, which checks properties over runs with user-specified faults."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from typing import Any, ClassVar

from happysim.cluster.executors import check_executor
from happysim.content.prng import Random
from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.program_node import is_program
from happysim.sim.faults.beginnings import may_inject
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.liveness import check_core
from happysim.sim.nemesis import At, Randomly, plans_of
from happysim.sim.run_series import RunSeries
from happysim.sim.runtime.disk import Disk
from happysim.sim.single_run import Knobs, Plans
from happysim.spec.policy import register_policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import DEFAULT_SEEDS

# The upper limit of run seeds: large enough that they seldom collide, and short enough to type.
SEEDS = 10**9


@dataclass(frozen=True)
class Simulated:
    """The strategy that `simulated()` returns."""

    seed: int = 0
    runs: int = 1
    until: float = 60.0
    faults: Plans = ()
    calm: float | None = None
    core: str = "quorum"
    keep_going: bool = False
    workers: int | None = field(default=None, compare=False)
    executor: Any = field(default=None, compare=False, repr=False)
    # Set by `for_each_property`.
    checks_each: bool = field(default=False, kw_only=True, repr=False)

    # No further run begins after so many steps.
    steps_max: float = field(default=inf, kw_only=True, repr=False)
    # Whether run `n` has the seed `seed + n`, as it has anyway with the default seeds.
    counts_up: bool = field(default=False, kw_only=True, repr=False)

    # See `Capabilities`.
    is_simulated: ClassVar[bool] = True
    can_pause: ClassVar[bool] = True

    @property
    def has_fixed_runs(self) -> bool:
        """True if a trace's replay must repeat these seeded runs, to inject the user's faults.

        It is false for a subclass, which draws its own faults, and for a suite's long runs.
        """
        return type(self) is Simulated and self.steps_max == inf

    def for_replay(self, runs_max: int | None) -> Simulated:
        """Return a copy for replay: at most `runs_max` runs, ending at the first violation."""
        runs = self.runs if runs_max is None else min(runs_max, self.runs)
        return replace(self, runs=runs, keep_going=False, executor=None)

    def for_each_property(self) -> Simulated:
        """Return a copy that goes on after a violation, to check the other properties."""
        return replace(self, checks_each=True)

    def without_faults(self, names: Collection[str]) -> Simulated:
        """Return a copy that injects none of the faults with `names`; see `InjectedFaults`."""
        plans = (plan for plan in self.faults if not may_inject(plan.fault, names))
        return replace(self, faults=tuple(plans))

    def in_one_process(self) -> Simulated:
        """Return a copy that starts no worker processes."""
        return replace(self, workers=1)

    def seed_of(self, number: int) -> int:
        """Return the seed of run `number`, which determines all of its draws.

        Run 0 has the strategy's own seed, so any run can be repeated as run 0 of another series.
        """
        if self.counts_up or self.seed in DEFAULT_SEEDS:
            return self.seed + number
        return drawn_seed(self.seed, number)

    def drawer(self, scenario: Scenario) -> Callable[[int], Knobs]:
        """Return a function from a run's number to its configuration."""
        disks = self._disks(scenario)
        return lambda number: Knobs(
            self.seed_of(number), self.until, self.faults, self.calm, self.core, disks=disks
        )

    def _disks(self, scenario: Scenario) -> Disk | None:
        """Return disks that obey the `unsynced_loss` of `scenario`, unless a plan says when."""
        planned = [plan.fault for plan in self.faults]
        if any(isinstance(fault, LoseUnsynced) for fault in planned):
            return None
        if not any(may_inject(fault, ("crashes", "disk faults")) for fault in planned):
            return None
        tables = scenario.tables
        # A program loses the writes to its own files.
        has_nodes = not all(is_program(node.kind) for node in tables.nodes)
        return Disk(loses_unsynced=True) if has_nodes and tables.faults.unsynced_loss else None

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """Make the runs and report their verdicts, stopping at the first violation.

        With `keep_going`, all runs are made, and each property reports its first violation.
        """
        return RunSeries(self, scenario, properties, bounds, progress).report()


def drawn_seed(seed: int, number: int) -> int:
    """Return the seed of run `number` in a series that shares no runs with those of other seeds."""
    return Random(seed, f"run {number}").below(SEEDS) if number else seed


@register_policy
@explained
def simulated(  # noqa: PLR0913 - each is a keyword that a user sets alone
    seed: int = 0,
    runs: int = 1,
    *,
    until: float = 60.0,
    faults: Sequence[At | Randomly] = (),
    calm: float | None = None,
    core: str = "quorum",
    keep_going: bool = False,
    workers: int | None = None,
    executor: Any = None,
) -> Simulated:
    """Return a search strategy that makes deterministic simulation runs with the given faults.

    Use it as `check(prop, by=simulated(...))`. It proves nothing, so the verdict is `Unknown` if it
    finds no violation. To accept that, use `@bounded(by=simulated(), unknown_passes=True)`.

    Args:
        seed: The seed of the first run, from which those of the others are drawn. Only the default
            seeds, 0 and 1, share runs: there, run `n` has the seed `seed + n`.
        runs: The number of runs.
        until: The simulated duration of each run in seconds.
        faults: The faults to inject in each run, each made by `at` or `randomly`. If the world
            declares `unsynced_loss`, any crash may lose writes, or only those during a
            `LoseUnsynced` if there is one.
        calm: The seconds of a fault-free period after `until`, in which `eventually` properties
            must become true. With None, nothing is healed, and they must be true at `until`.
        core: The nodes that are healed for the fault-free period: `"quorum"`, a majority of the
            nodes of each protocol, or `"all"`. Faults of the other nodes stay in force.
        keep_going: If false, the first run that violates a property is the last. If true, all runs
            are made, and each property reports the first run that violates it.
        workers: The number of processes that share the runs; by default one per CPU.
            This never changes a result.
        executor: Makes the runs instead of local processes: a `concurrent.futures.Executor`, a Dask
            `Client` or `"dask:ADDRESS"`. This never changes a result. Give each worker one
            thread, and shut the executor down yourself.

    Raises:
        ScenarioError: If a count is below 1, a duration is not positive, or `core` is unknown.
    """
    check_count("runs", runs)
    check_executor(executor, workers)
    check_durations(until, calm)
    core = check_core(core)
    return Simulated(
        seed, runs, until, plans_of(faults, until), calm, core, keep_going, workers, executor
    )


def check_count(name: str, count: object) -> None:
    """Raise `ScenarioError` unless `count` is an integer of at least 1."""
    if not isinstance(count, int) or isinstance(count, bool) or count < 1:
        raise ScenarioError(f"{name}={count!r}: give a whole number of at least 1")


def check_durations(until: object, calm: object) -> None:
    """Raise `ScenarioError` unless these are valid lengths for the two phases of a run."""
    check_time("until", until)
    if calm is not None:
        check_time("calm", calm)


def check_time(name: str, seconds: object) -> None:
    """Raise `ScenarioError` unless `seconds` is a finite, positive number."""
    number = isinstance(seconds, int | float) and not isinstance(seconds, bool)
    if not number or not 0 < seconds < float("inf"):  # type: ignore[operator]
        raise ScenarioError(f"{name}={seconds!r}: give a finite number of seconds above 0")
