"""Swarm testing: each simulated run gets its own random configuration.

A run with every fault at its full rate seldom makes progress, and one setting of the rates finds
only one kind of bug. So each run draws which faults occur and how often, how lossy and slow the
network is, and the scenario's arguments from the given options.

**Source**: Groce, Zhang, Eide, Chen and Regehr, *Swarm testing*, 2012: omitting features at random
finds more bugs than including all of them in every run.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from inspect import Parameter
from typing import Any

from happysim.cluster.executors import check_executor
from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.content.prng import Random
from happysim.content.wrong_calls import explained
from happysim.errors import HandlerRaised, ScenarioError
from happysim.model.declared import Declared
from happysim.model.latency import Latency, lognormal, uniform_latency
from happysim.model.link import Link
from happysim.model.timing import exact
from happysim.sandbox.annotations import signature
from happysim.sim.declared_faults import permitted, within_timing
from happysim.sim.error_counterexample import noted_errors
from happysim.sim.faults import Fault
from happysim.sim.faults.beginnings import may_inject
from happysim.sim.faults.network import Clog, Echo, Partition, Reset
from happysim.sim.faults.node import Crash, Pause
from happysim.sim.liveness import check_core
from happysim.sim.long_timers import ROUNDS, DefaultUntil, outlast_timers
from happysim.sim.nemesis import At, Randomly, plans_of
from happysim.sim.overtime import DefaultCalm
from happysim.sim.runtime.disk import Disk
from happysim.sim.runtime.event_queue import NS
from happysim.sim.simulated_strategy import (
    Simulated,
    check_count,
    check_durations,
    drawn_seed,
)
from happysim.sim.simulation import Simulation
from happysim.sim.single_run import Knobs
from happysim.spec.policy import register_policy
from happysim.spec.scenario import Scenario
from happysim.worlds.world import World

Menu = tuple[tuple[str, Fault], ...]

# The defaults. Their identity distinguishes them from the same number given by a user.
_UNTIL, _CALM = float("30"), float("30")


def usual_faults() -> Menu:
    """Return the default `menu` of `swarm`, as `(name, fault)` pairs."""
    return (
        ("crashes", Crash(down_max=1)),
        ("pauses", Pause()),
        ("clogs", Clog()),
        ("echoes", Echo()),
        ("partitions", Partition()),
        ("one-way cuts", Partition(one_way=True)),
    )


@dataclass(frozen=True)
class Swarm(Simulated):
    """The strategy that `swarm()` returns."""

    menu: Menu = field(default_factory=usual_faults)
    arguments: tuple[tuple[str, tuple[Any, ...]], ...] = ()
    loss_max: float = 0.3
    duplicate_max: float = field(default=0.2, kw_only=True, repr=False)
    # Whether disks may lose unsynced writes, if the world declares that.
    forgets: bool = field(default=True, kw_only=True, repr=False)
    # Whether the user has left out `menu`, so that a world's declarations restrict it.
    has_usual_menu: bool = field(default=False, kw_only=True, repr=False, compare=False)
    # What that world declares, and the names of its nodes.
    timed: tuple[Declared, tuple[str, ...]] | None = field(default=None, kw_only=True, repr=False)

    @property
    def drawn_faults(self) -> tuple[Any, ...]:
        """The faults of `menu`, from which each run draws its own."""
        return tuple(fault for _, fault in self.menu)

    def without_faults(self, names: Collection[str]) -> Swarm:
        """See `Simulated`."""
        if "duplicates" in names:  # An echo duplicates messages too.
            names = [*names, "link faults"]
        return replace(
            self,
            faults=super().without_faults(names).faults,
            menu=tuple((name, fault) for name, fault in self.menu if not may_inject(fault, names)),
            loss_max=0.0 if "drops" in names else self.loss_max,
            duplicate_max=0.0 if "duplicates" in names else self.duplicate_max,
        )

    def drawer(self, scenario: Scenario) -> Callable[[int], Knobs]:
        """Return a function that draws a run's configuration from the seed and its number."""
        first = next(iter(self._typical(scenario).worlds.values()))
        paces, declared = [pace_of(first)], first.tables.declared
        if isinstance(self.until, DefaultUntil) and (late := pace_of(first, True)) > 2 * paces[0]:
            paces.append(late)
        is_free = first.tables.topology.is_default
        forgets = self.forgets and bool(declared.faults.unsynced_loss)
        swarm = self
        if declared.is_ordered:
            loss_max = self.loss_max if declared.loses else 0.0
            swarm = replace(self, loss_max=loss_max, duplicate_max=0.0)
        if declared.network.has_connections and self.has_usual_menu:
            menu = [(name, fault) for name, fault in self.menu if not isinstance(fault, Echo)]
            menu += [("resets", fault) for fault in permitted(Reset(), declared)]
            swarm = replace(swarm, menu=tuple(menu))
        if declared.timing is not None:
            swarm = replace(
                swarm,
                timed=(declared, tuple(first.node_classes)),
                loss_max=swarm.loss_max if declared.timing.loses or declared.faults.drops else 0.0,
                duplicate_max=swarm.duplicate_max if declared.duplicates else 0.0,
            )
        return lambda n: swarm.drawn(n, paces[self.seed_of(n) % len(paces)], is_free, forgets)

    def _typical(self, scenario: Scenario) -> Scenario:
        """Return `scenario` with the first option for each argument that has no default."""
        parameters = signature(scenario.function).parameters
        needed = {
            name: options[0]
            for name, options in self.arguments
            if name in parameters and parameters[name].default is Parameter.empty
        }
        if not needed:
            return scenario
        return replace(scenario, arguments=tuple({**needed, **dict(scenario.arguments)}.items()))

    def seed_of(self, number: int) -> int:
        """See `Simulated`."""
        return drawn_seed(self.seed, number)

    def drawn(self, number: int, pace: float, is_free: bool, forgets: bool) -> Knobs:
        """Draw the configuration of run `number`, with times in units of `pace` seconds.

        If `is_free`, the world has no `Network` of its own, so latencies are drawn too. If
        `forgets`, a crash may lose unsynced writes.
        """
        seed = self.seed_of(number)
        random = Random(seed, "knobs")
        profile = random.choice((*PROFILES, CUT_OFF))
        faults, of_faults = self._faults(random, pace, profile)
        link, of_links, is_lossy = self._link(random, pace, profile, is_free)
        arguments = tuple((name, random.choice(options)) for name, options in self.arguments)
        loses = not random.below(3) and forgets
        words = [profile, *of_links, *of_faults]
        if loses:
            words.append("disks lose unsynced writes")
        words += [f"{name}={describe(freeze(value))}" for name, value in arguments]
        # Under a timing, `within_timing` has chosen their nodes already.
        crashes = (plan for plan in faults if isinstance(plan.fault, Crash) and not plan.fault.node)
        return Knobs(
            seed=seed,
            until=self.until,
            faults=(*self.faults, *faults),
            calm=self.calm,
            core=self.core,
            link=link,
            disks=Disk(loses_unsynced=True) if loses else None,
            arguments=arguments,
            description=", ".join(words),
            held_back_max=_HELD_BACK_MAX * pace,
            checks_liveness=not (is_lossy and self.timed and not self.timed[0].faults.drops),
            declared_crashes=tuple(crashes) if self.has_usual_menu else (),
        )

    def _faults(
        self, random: Random, pace: float, profile: str
    ) -> tuple[list[Randomly], list[str]]:
        """Draw the faults and their rates. Return the plans and their descriptions.

        Times are in units of `pace` seconds. `profile` is the run's mix of faults, such as
        `ONE_AT_A_TIME`.
        """
        tempo = _scale(random, pace, 10 * pace)
        only = random.below(len(self.menu)) if self.menu else 0
        found: list[Randomly] = []
        least = ROUNDS * pace if isinstance(self.until, DefaultUntil) else 0.0
        words, span = [], max(self.until, least)
        for at, (name, fault) in enumerate(self.menu):
            every = _round(tempo * _scale(random, 0.5, 2.0))
            lasting = _round(tempo * _scale(random, 0.2, 2.0))
            at_work, is_drawn = bool(random.below(2)), not random.below(3)
            in_turn = profile in (ONE_AT_A_TIME, CUT_OFF)
            if in_turn:
                # Leave almost no gap, so that one fault is nearly always active.
                every, lasting = _round(lasting / 20), _round(pace * _scale(random, 1.0, 4.0))
                at_work = bool(random.below(4)) or profile == CUT_OFF
            if profile in (ONE_FAULT, ONE_AT_A_TIME):
                is_drawn = at == only
            if profile == CUT_OFF:
                is_drawn = fault == Partition()
            if not is_drawn or profile == NO_FAULTS:
                continue
            plans = [Randomly(fault, every, lasting, at_work, in_turn)]
            if self.timed and self.has_usual_menu:
                plans = [*within_timing(plans[0], *self.timed, span, random)]
            for plan in plans:
                found.append(plan)
                words.append(
                    f"{name} every {plan.every:g} s for {lasting:g} s"
                    + (" right after a step" if at_work else "")
                    + (" one at a time" if plan.in_turn else "")
                )
        return found, words

    def _link(
        self, random: Random, pace: float, profile: str, is_free: bool
    ) -> tuple[Callable[[Link], Link], list[str], bool]:
        """Draw the link parameters. Return their function and descriptions, and if they lose any.

        Times are in units of `pace` seconds. `profile` is the run's mix of faults, such as
        `STILL_NETWORK`. The latency is replaced only if `is_free`.
        """
        slowest = 0.2 * pace
        if self.timed and self.timed[0].timing:
            most = self.timed[0].timing.latency[1]
            slowest = min(slowest, float(exact(most, "latency"))) if most else slowest
        median = _scale(random, 0.002 * pace * (slowest / (0.2 * pace)), slowest)
        spread = random.below(13) / 10
        rates = {
            "loss": _rate(random, self.loss_max),
            "duplicate": _rate(random, self.duplicate_max),
            "reorder": _rate(random, 0.3),
        }
        held_back = _scale(random, 0.1 * pace, _HELD_BACK_MAX * pace)
        is_still = profile in (ONE_AT_A_TIME, CUT_OFF) and random.below(2)
        if profile == STILL_NETWORK or is_still:
            rates = dict.fromkeys(rates, 0.0)
        words = [f"latency {median:g} s spread {spread:g}"] if is_free else []
        words += [f"{name} {rate:g}" for name, rate in rates.items() if rate]
        if rates["reorder"]:
            words.append(f"held back up to {held_back:g} s")
        latency = lognormal(median, spread) if is_free else None
        return (
            _link_transform(latency, uniform_latency(0, held_back), rates),
            words,
            rates["loss"] > 0,
        )


# The fault profiles, one of which constrains the other draws of a run. Most bugs need one fault at
# the right time, and a second fault only masks them.
ANYTHING, NO_FAULTS, STILL_NETWORK, ONE_FAULT, ONE_AT_A_TIME, CUT_OFF = PROFILES = (
    "all faults",
    "unreliable network only",
    "reliable network",
    "one kind of fault",
    "one fault at a time",
    "one node cut off at a time",
)

_WARM_UP_SECONDS = 5.0
# The longest extra delay of a reordered message, in units of the protocol's time scale.
_HELD_BACK_MAX = 10


def pace_of(world: World, is_whole: bool = False) -> float:
    """Return a protocol's time scale: its longest timer delay in a fault-free start, in seconds.

    The default is 1 second if no timer is set. Much more frequent faults prevent all progress, and
    much rarer ones seldom interrupt an operation. With `is_whole`, it watches a whole default run.
    """
    simulation = Simulation(world)
    with suppress(HandlerRaised, *noted_errors(simulation)):  # a real run will report it
        simulation.run(_UNTIL if is_whole else _WARM_UP_SECONDS)
        if is_whole:
            outlast_timers(simulation)
    longest = max((live.host.longest_delay for live in simulation.nodes), default=0)
    return longest / NS if longest else 1.0


def _round(number: float) -> float:
    return float(f"{number:.3g}")


def _scale(random: Random, low: float, high: float) -> float:
    """Draw a number between `low` and `high`, log-uniformly in 12 steps."""
    steps = 12
    return _round(low * (high / low) ** (random.below(steps + 1) / steps))


def _rate(random: Random, most: float) -> float:
    """Draw a rate: 0 half of the time, and otherwise one to eight eighths of `most`."""
    return 0.0 if random.below(2) else _round(most * (1 + random.below(8)) / 8)


def _link_transform(
    latency: Latency | None, held_back: Latency, rates: dict[str, float]
) -> Callable[[Link], Link]:
    """Return a function that raises a link's loss, duplication and reordering to at least `rates`.

    It also sets the extra delay of reordered messages to `held_back`, and `latency` unless None.
    """

    def remake(link: Link) -> Link:
        changes: dict[str, Any] = {
            name: max(rate, getattr(link, name)) for name, rate in rates.items()
        }
        changes["reorder_by"] = held_back
        if latency is not None:
            changes["latency"] = latency
        return link.with_(**changes)

    return remake


@register_policy
@explained
def swarm(  # noqa: PLR0913 - each is a keyword that a user sets alone
    seed: int = 0,
    runs: int = 100,
    *,
    until: float = _UNTIL,
    calm: float | None = _CALM,
    faults: Sequence[At | Randomly] = (),
    menu: Menu | None = None,
    arguments: Mapping[str, Sequence[Any]] | None = None,
    loss_max: float = 0.3,
    core: str = "quorum",
    keep_going: bool = False,
    workers: int | None = None,
    executor: Any = None,
) -> Swarm:
    """Return a search strategy for swarm testing: simulations, each with a random configuration.

    Use it as `check(prop, by=swarm(seed=1, runs=200))`. Each run draws:

    - which faults of `menu` occur, how often, for how long, and whether right after a step;
    - the loss, duplication and reordering of links, and their latency if the world has no `Network`
      of its own. An `ordered()` link neither reorders nor duplicates, and loses messages only if
      the world's `Faults` have `drops`. Nor does a `tcp()` link, which loses none;
    - a value for each of `arguments`;
    - if the world declares `Faults(unsynced_loss=True)`, whether disks lose unsynced writes (in a
      third of the runs).

    Times are proportional to the protocol's longest timer. A failing run is reported with its
    configuration and its own seed, and `swarm(seed=THAT, runs=1)` repeats it on the same code. Its
    saved trace needs neither.

    In a world with `timing=`, links and clocks stay within it, and the default `menu` has only the
    faults that the world declares.

    A swarm proves nothing, so the verdict is `Unknown` if it finds no violation. To accept that,
    use `@bounded(by=swarm(seed=1), unknown_passes=True)`.

    Args:
        seed: Seeds the configurations and the runs.
        runs: The number of runs.
        until: The seconds of each run during which faults are injected. By default it is 30 s.
            Without `calm`, it then goes on to four times the longest timer, or for 20,000 events.
        calm: The seconds of a fault-free period after `until`, in which `eventually` properties
            must become true. With None, nothing is healed, and they must be true at `until`.
            By default it is 30 s, and goes on if the protocol may only be waiting for a timeout.
        faults: More faults to inject in every run, each made by `at` or `randomly`.
        menu: The faults to draw from, as `(name, fault)` pairs. The default is `Crash(down_max=1)`,
            `Pause()`, `Clog()`, `Echo()`, `Partition()` and `Partition(one_way=True)`. On
            `tcp()` it has no `Echo()`, and has `Reset()` if the world's `Faults` have `resets`.
            It crashes only the nodes that those `Faults` name as `crashable`.
        arguments: The values to draw from, by the name of a parameter of the scenario.
        loss_max: The highest message loss rate that is drawn.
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
        ScenarioError: If a count, duration or rate is out of range, or `core` is unknown.
    """
    check_count("runs", runs)
    check_executor(executor, workers)
    check_durations(until, calm)
    if not isinstance(loss_max, int | float) or not 0 <= loss_max <= 1:
        raise ScenarioError(f"loss_max={loss_max!r}: give a probability between 0 and 1")
    given = tuple((name, tuple(options)) for name, options in sorted(dict(arguments or {}).items()))
    for name, options in given:
        if not options:
            raise ScenarioError(f"arguments={{{name!r}: ()}}: give at least one value to draw")
    chosen = usual_faults() if menu is None else tuple(menu)
    return Swarm(
        seed=seed,
        runs=runs,
        until=DefaultUntil(until) if until is _UNTIL and calm is _CALM else until,
        faults=plans_of(faults, until),
        calm=DefaultCalm(_CALM) if calm is _CALM else calm,
        core=check_core(core),
        keep_going=keep_going,
        workers=workers,
        executor=executor,
        menu=chosen,
        has_usual_menu=menu is None,
        arguments=given,
        loss_max=loss_max,
    )
