"""Draws the faults of simulated runs of a cluster with a leader, within the budgets of `Faults`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from itertools import permutations

from happysim.content.prng import Random
from happysim.model.declared import Declared
from happysim.model.faults import Faults, unlimited
from happysim.model.latency import exponential, uniform_latency
from happysim.model.link import Link
from happysim.model.network import unordered
from happysim.sim.faults import Fault, FaultTarget
from happysim.sim.faults.network import Bridge, Clog, Echo, Partition
from happysim.sim.faults.node import Crash, Pause
from happysim.sim.nemesis import At, Randomly, at, randomly
from happysim.sim.runtime.disk import LiveDisk
from happysim.sim.simulated_strategy import SEEDS
from happysim.sim.single_run import Knobs
from happysim.sim.swarm import Swarm
from happysim.spec.scenario import Scenario
from happysim.suites.protocols.environment import Environment
from happysim.suites.protocols.raft.leader_faults import (
    CRASH,
    CUT,
    DELAY,
    ONE_WAY,
    DeposeLeaders,
    IsolateLeader,
    TargetedFault,
    leaders,
)

ALL_FAULTS = Faults(
    crashes=unlimited,
    partitions=unlimited,
    drops=unlimited,
    duplicates=unlimited,
    unsynced_loss=True,
)
# A simulation ignores budgets, but a trace with lost writes needs them declared.
DECLARED_FAULTS = Faults(crashes=1, unsynced_loss=True)
Plan = At | Randomly


def cuts_one_way(faults: Faults) -> bool:
    """Return whether `faults` let a link fail in one direction."""
    return Declared(faults, unordered()).cuts_one_way


def _has_unsynced_writes(disk: LiveDisk | None) -> bool:
    return disk is not None and any(each.budget == "crashes" for each in disk.crashes())


@dataclass(frozen=True)
class CrashOneOf(TargetedFault):
    """Crash one node, preferring one with unsynced writes, and then a leader.

    `nodes` limits the victims, unless it is empty. With `only_unsynced`, nothing happens unless a
    node has unsynced writes.
    """

    nodes: tuple[str, ...] = ()
    down_max: float = unlimited
    only_unsynced: bool = False

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        up = [each for each in simulation.nodes if each.is_up]
        if len(simulation.nodes) - len(up) >= self.down_max:
            return None
        up = [each for each in up if each.name in self.nodes or not self.nodes]
        victims = [each for each in up if _has_unsynced_writes(each.host.disk)]
        if not victims and not self.only_unsynced:
            leading = [each for each in up if each.name in leaders(simulation)]
            victims = leading if leading and random.below(2) else up
        return Crash(random.choice(victims).name) if victims else None


class Nemesis:
    """Draws the faults and the links of one run.

    Args:
        env: The budgets, by default all, and the timing. Without that, delays and pauses are free.
        random: The source of the draws.
        pace: The longest election timeout, in seconds.
        until: The time at which faults stop.
        names: The nodes.
    """

    def __init__(
        self, env: Environment, random: Random, pace: float, until: float, names: tuple[str, ...]
    ) -> None:
        faults = env.budget(ALL_FAULTS)
        self.env, self.faults, self.random, self.names = env, faults, random, names
        self.pace, self.until = pace, until
        self.latency = pace * random.choice((0.02, 0.04, 0.08))
        self.may_cut = faults.partitions == faults.heals == unlimited and not faults.splits
        self.may_cut_one_way = self.may_cut and cuts_one_way(faults)
        self.may_crash = faults.crashes == faults.restarts == unlimited

    def plans(self, with_crashes: bool = False) -> dict[str, list[Plan]]:
        """Draw the fault schedules of one run, by name: usually leader churn, and a few others.

        Partitions and crashes are always included if their budget is finite. `with_crashes` always
        includes crashes, some aimed at nodes with unsynced writes, and leaves out replays of old
        messages.
        """
        random, pace, faults = self.random, self.pace, self.faults
        may_echo = faults.duplicates == unlimited and not with_crashes
        may_echo &= self.env.is_timely(Echo())
        menu: dict[str, list[Plan]] = {
            "leader churn": self._churn(may_echo),
            "partitions": self._partitions(),
            "crashes": self._crashes() + (self._unsynced_crashes() if with_crashes else []),
            "clogs": [randomly(Clog(), every=2 * pace, lasting=3 * pace)],
            "pauses": [randomly(Pause(), every=5 * pace, lasting=pace, at_work=True)],
            "echoes": [randomly(Echo(), every=pace, lasting=4 * pace)] if may_echo else [],
        }
        budgets = {"partitions": faults.partitions, "crashes": faults.crashes}
        if self.env.timing:
            menu["clogs"] = menu["clogs"] if self.env.is_timely(Clog()) else []
            menu["pauses"], budgets["pauses"] = self.env.pauses(self.until), faults.pauses
        if faults.cuts and len(self.names) > 1:
            links = permutations(self.names, 2)
            one_way: list[Fault] = [Partition([a], [b], one_way=True) for a, b in links]
            menu["cuts"] = list(self._budgeted(one_way, faults.cuts, faults.mends))
            budgets["cuts"] = faults.cuts
        chosen = {name for name, budget in budgets.items() if budget < unlimited}
        chosen.update([name for name in menu if not random.below(4)])
        if with_crashes:
            chosen.add("crashes")
        chosen.add("leader churn" if random.below(8) else "partitions")
        return {name: plans for name, plans in menu.items() if plans and name in chosen}

    def link(self, may_duplicate: bool) -> tuple[Link, str]:
        """Draw the latency, loss, duplication and reordering of all links, with a description."""
        random, mean = self.random, self.latency
        latency = exponential(mean) if random.below(2) else uniform_latency(mean / 2, 3 * mean / 2)
        loss, duplicate = random.choice((0, 0, 0.03, 0.1)), random.choice((0, 0.03, 0.1))
        loss = loss if self.faults.drops == unlimited and not self.faults.droppable else 0
        duplicate = duplicate if may_duplicate else 0
        reorder = random.choice((0, 0.03, 0.1))
        late = exponential(self.pace * random.choice((0.5, 3)))
        link = Link(latency, loss=loss, duplicate=duplicate, reorder=reorder, reorder_by=late)
        rates = {"loss": loss, "duplicate": duplicate, "reorder": reorder}
        words = [f"latency {mean:g} s", *(f"{name} {p:g}" for name, p in rates.items() if p)]
        return link, ", ".join(words)

    def _churn(self, may_echo: bool) -> list[Plan]:
        faults = self.faults
        may_crash = self.may_crash and not faults.crashable and faults.down_max == unlimited
        allowed = {DELAY: self.env.is_timely(Clog()), CUT: self.may_cut}
        allowed |= {ONE_WAY: self.may_cut_one_way, CRASH: may_crash}
        means = tuple(each for each in (DELAY, CUT, CUT, CUT, ONE_WAY, CRASH) if allowed[each])
        seed = self.random.below(SEEDS)
        churn = DeposeLeaders(seed, means, self.latency, self.pace, may_echo and seed % 3 == 0)
        return [at(0.0, churn)] if means else []

    def _partitions(self) -> list[Plan]:
        faults = self.faults
        if self.may_cut:
            kinds: list[Fault] = [Partition(), Partition(one_way=True), Bridge()]
            cut = self.random.choice(kinds if self.may_cut_one_way else kinds[:1])
            return [randomly(cut, every=2 * self.pace, lasting=1.5 * self.pace, in_turn=True)]
        cuts: list[Fault] = [
            Partition(side, [each for each in self.names if each not in side])
            for side in faults.splits
        ]
        return list(self._budgeted(cuts or [IsolateLeader()], faults.partitions, faults.heals))

    def _crashes(self) -> list[Plan]:
        faults, pace = self.faults, self.pace
        crash = CrashOneOf(faults.crashable, faults.down_max)
        if not self.may_crash:
            return list(self._budgeted([crash], faults.crashes, faults.restarts))
        down = pace * self.random.choice((0.05, 0.05, 1.0))
        # Only `Crash` itself can fall inside a handler.
        plain = [Crash(name, faults.down_max) for name in faults.crashable or ("",)]
        return [
            randomly(crash, every=6 * pace, lasting=down),
            *(randomly(each, every=3 * pace * len(plain), lasting=down) for each in plain),
        ]

    def _unsynced_crashes(self) -> list[Plan]:
        """Return frequent random crashes that hit only nodes with unsynced writes."""
        faults = self.faults
        if not self.may_crash:
            return []
        crash = CrashOneOf(faults.crashable, faults.down_max, only_unsynced=True)
        return [randomly(crash, every=self.latency / 2, lasting=self.pace / 20)]

    def _budgeted(self, choices: list[Fault], begins: float, ends: float | None) -> Iterator[Plan]:
        """Yield at most `begins` faults, drawn from `choices` and scheduled one after another.

        Only the first `ends` of them heal. The next one is permanent, and is the last.
        """
        times = int(min(begins, self.until / self.pace / 3))
        span = (self.until - self.pace) / max(times, 1)
        for number in range(times):
            lasting = min(span / 2, self.pace * self.random.choice((0.05, 1.0, 2.0, 4.0)))
            start = self.pace + number * span + self.random.unit() * (span - lasting)
            is_ended = number < (ends or 0)
            yield at(start, self.random.choice(choices), lasting if is_ended else None)
            if not is_ended:
                return


@dataclass(frozen=True)
class DrawnRuns(Swarm):
    """A swarm testing policy in which `draw(random, seed)` gives each run's configuration."""

    draw: Callable[[Random, int], Knobs] = field(kw_only=True)
    # The texts in the scenario arguments that `draw` may give, which a trace may therefore pass.
    drawn_words: tuple[str, ...] = field(default=(), kw_only=True, repr=False, compare=False)

    def drawer(self, scenario: Scenario) -> Callable[[int], Knobs]:
        """Return a function from a run's number to its seed, faults, links and arguments."""

        def knobs(number: int) -> Knobs:
            seed = self.seed_of(number)
            return self.draw(Random(seed, "knobs"), seed)

        return knobs
