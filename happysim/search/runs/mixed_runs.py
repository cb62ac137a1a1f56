"""The portfolio's random runs: one endless series, in which each strategy gets equal work.

A unit of work is about what a search spends on one state. It is estimated from the runs alone, not
from a clock or from the tables' caches, so the series is the same on every machine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.content.plain_text import count_of
from happysim.errors import HappysimError
from happysim.kernel.contract import Exploration
from happysim.model.external_control import raise_if_external
from happysim.model.note import origin
from happysim.search.checked_search import CheckedSearch
from happysim.search.property_checker import Finding
from happysim.search.runs.random_runs import RandomRuns
from happysim.search.runs.walk import Schedules
from happysim.search.runs.work import BUDGET_RANDOM, RANDOM_CALL, budget_of_call
from happysim.search.schedule import follow_under
from happysim.search.strategies.delays import delays
from happysim.search.strategies.pct import pct
from happysim.search.strategies.uniform import uniform
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.run_rules import UNTIMED
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Verdict, found_after

_STRATEGIES: dict[str, Callable[..., RandomRuns]] = {
    "delays": delays,
    "uniform": uniform,
    "pct": partial(pct, depth=5),
}
_SIMULATED = "swarm"

# The work of a step in a run that found no new local state. With few local states the exhaustive
# search is likely to finish, so such runs are overcharged to leave it more time.
_STALE_STEP = 32
# If runs still find new local states after this many calls, there may be infinitely many.
_MANY_CALLS = 1500
# The length of the shortest runs, how often it is doubled, and the factor for simulated runs.
_STEPS, _DOUBLINGS, _SIMULATED_FACTOR = 25, 4, 40


class MixedRuns:
    """Alternates between several random strategies and simulations; the portfolio's `Sampler`.

    It shares the step cache of `search`.
    """

    def __init__(self, search: CheckedSearch, seed: int) -> None:
        self.search, self.seed = search, seed
        self.found: dict[Property, Verdict] = {}
        self.notes: tuple[str, ...] = ()
        self.outlook, self.handlers = "", dict[str, bool]()
        self.work = 0
        self._schedules: Schedules = {}
        self._walks = uniform(seed).walks(search, self._schedules)
        self._runs = dict.fromkeys([*_STRATEGIES, _SIMULATED], 0)
        self._spent = dict.fromkeys(_STRATEGIES, 0)
        self._stale_runs = self._simulated_steps = 0
        self._surcharge = 0
        self._call_work = budget_of_call(search)
        self._swarms: dict[str, Any] = {}
        has_timers = any(each.kind.happysim_handlers.timers for each in search.tables.nodes)
        # A simulated run would soon leave any bound.
        self._wants_simulation = has_timers and search.bounds.within is None
        # A simulated run of programs is not a run of their search.
        self._wants_simulation &= not search.tables.has_programs
        self._wants_simulation &= search.tables.network.kind != "causal"

    @property
    def runs(self) -> int:
        """The number of runs so far."""
        return sum(self._runs.values())

    @property
    def budget_work(self) -> int:
        """See `Sampler`."""
        walks = self._walks
        steps = walks.steps + self._simulated_steps
        return BUDGET_RANDOM * steps + self._call_work * walks.calls + self._surcharge

    @property
    def summary(self) -> str:
        """See `Sampler`."""
        return count_of(self.runs, "random run")

    @property
    def explored(self) -> Exploration:
        """The counts of states, steps and depth of the runs, other than the simulated ones."""
        return Exploration(self._walks.worlds, self._walks.steps, self._walks.depth, stopped="done")

    @property
    def _event_work(self) -> int:
        """The cost charged for one simulated event, where a state of a search costs about 1.

        It is low while runs keep finding new local states, so that simulations get more events.
        """
        are_many = self._walks.calls >= _MANY_CALLS and 4 * self._stale_runs < self.runs
        return 1 if are_many else _STALE_STEP

    def advance(self, work: int) -> Iterator[None]:
        """See `Sampler`."""
        while self.work < work:
            self.run()
            yield

    def report(self) -> Report:
        """See `ReportingSampler`."""
        return self.search.report(self.explored, {})

    def run(self) -> None:
        """Make the next run, with the random strategy whose runs have cost the least so far."""
        strategy = min(self._spent, key=self._spent.__getitem__)
        number = self._runs[strategy]
        charged = self._surcharge
        work = (
            self._simulated_run(number) if strategy == _SIMULATED else self._walk(strategy, number)
        )
        if work is None:
            del self._spent[strategy]
            return
        # Otherwise costly runs would take the budget of the other searches.
        work += (self._surcharge - charged) // BUDGET_RANDOM
        self._runs[strategy] += 1
        self._spent[strategy] += work
        self.work += work
        # Simulations serve to go deep. They join in once some run has hit its length limit, and
        # another strategy has had as much work as the first simulation takes.
        is_due = self._spent[strategy] >= self._event_work * _SIMULATED_FACTOR * _STEPS
        if self._wants_simulation and is_due and self._walks.depth > _STEPS:
            self._wants_simulation, self._spent[_SIMULATED] = False, min(self._spent.values())

    def _walk(self, strategy: str, number: int) -> int:
        walks, search = self._walks, self.search
        steps, calls = walks.steps, walks.calls
        # In long runs of the other strategies, messages pile up and make each step slower.
        length = _length(number) if strategy == "delays" else min(_length(number), 4 * _STEPS)
        surcharges = search.tables.surcharges
        charged = surcharges.total
        evaluations = surcharges.evaluations
        with search.setting_uses_up():
            walks.run(number, _STRATEGIES[strategy](self.seed, steps=length))
        for prop, (start, schedule) in self._schedules.items():
            if prop not in self.found:
                finding = search.checker.findings[prop]
                self._note(prop, search.verdict(prop, finding, schedule, start), strategy)
        steps, calls = walks.steps - steps + 1, walks.calls - calls
        surcharges.add_checks(steps, evaluations)
        self._surcharge += surcharges.total - charged
        self._stale_runs += not calls
        return steps + RANDOM_CALL * calls if calls else _STALE_STEP * steps

    def _simulated_run(self, number: int) -> int | None:
        """Make a simulated run and return its estimated cost, or None if it cannot be simulated.

        A violation counts only if an untimed replay within the fault budgets reproduces it.
        """
        from happysim.sim.declared_swarm import DeclaredSwarm  # noqa: PLC0415 - seldom needed

        search, events = self.search, _SIMULATED_FACTOR * _length(number)
        start, world = list(search.starts.items())[number % len(search.starts)]
        *asked, no_raise = search.properties
        try:
            if start not in self._swarms:
                self._swarms[start] = DeclaredSwarm(world, no_raise, self.seed)
            undecided = [
                prop for prop in asked if prop not in self.found and prop.liveness.can_simulate
            ]
            swarm = self._swarms[start]
            charged = swarm.surcharge
            suspects, schedule = swarm.run(number, events, undecided)
            self._surcharge += swarm.surcharge - charged
        except HappysimError as error:
            raise_if_external(error)
            self.notes = (f"simulated runs were abandoned: {error}",)
            return None
        self._simulated_steps += events
        for prop in [each for each in suspects if each not in self.found]:
            with search.tables.using_up(True):
                run = follow_under(UNTIMED, world, schedule, prop, skip_missing=True)
            if run.wrong is not None:
                verdict = search.verdict(prop, Finding(0, run.wrong), run.schedule, start)
                self._note(prop, verdict, _SIMULATED)
        return self._event_work * events + RANDOM_CALL * len(schedule)

    def _note(self, prop: Property, verdict: Verdict, strategy: str) -> None:
        how = f"found in random run {self.runs + 1:,} of the portfolio, by {strategy}"
        verdict = found_after(verdict, self.runs + 1, Unit.RUNS)
        self.found[prop] = replace(verdict, notes=(origin(how),))


def _length(number: int) -> int:
    """Return the length of run `number`. Runs that are twice as long are half as frequent.

    Runs come in pairs of equal length, because only every second run consumes ignored messages.
    """
    pair = number // 2 + 1
    return _STEPS * min(pair & -pair, 1 << _DOUBLINGS)
