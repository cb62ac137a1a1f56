"""Finds the actions that a liveness property needs to keep coming, although users may stop.

Actions are fair, so an endless series of writes repairs each lost one, and hides that nothing else
would. The search here looks for a state that is dead without such actions, and recovers with them.

Two kinds of action must not be blamed. One only finishes work that another has begun, as shipping
does for an order, so it stays fair. The other is needed only to get started, as by the goal "a
write has arrived". So users stop only after as many actions as a fault-free run needs for the goal.

The calls of an endless script or `async` client count as one action. It cannot say which of them
only finish its work, so it is blamed only if it may stop anywhere in a run without faults.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator
from contextlib import suppress
from copy import copy
from dataclasses import replace
from functools import partial, reduce
from operator import and_

from happysim.model.choice import Choice, Kind
from happysim.model.timer import BEGIN
from happysim.search.checked_search import CheckedSearch
from happysim.search.engines import Subject, subject_of
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.probe_limit import CutShort, ProbeLimit
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import QUICK_RUNS, Stalls
from happysim.search.liveness.stuck_search import StuckSearch
from happysim.search.liveness.walk import Lasso
from happysim.search.runs.work import BUDGET_STUCK, STUCK_CALL, STUCK_STEP
from happysim.search.timing.liveness import TimedStalls
from happysim.search.timing.plans import Manner
from happysim.search.timing.stuck_runs import Stuck
from happysim.spec.liveness.continuation import Continuation, Demand, Ending, Start, Steps
from happysim.spec.liveness.dead_states import DeadStates, Trial
from happysim.spec.liveness.fairness import Duty, unfair, user_step_name
from happysim.spec.property import Property
from happysim.spec.run_rules import TIMED
from happysim.spec.scenario import Bounds, Scenario
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.world import World

# The rounds of a fault-free run, and its most work. An action in its last third counts as endless.
_ROUNDS = 48
_WORK_OF_RUN = 4000
# A script may only be long, so it must go on in a run that is this many times as long.
_SCRIPT_FACTOR = 20
# The fault-free states get one part in so many of the work.
_FAULT_FREE_PARTS = 5
# The fault-free runs that count the actions before the goal. One alone may take needless ones.
_RUNS_TO_GOAL = 4
# The most initial states from which fault-free runs are made.
_STARTS_MAX = 4
# The work of the breadth-first search before guided runs take turns with it, and that of one step.
_HEAD_START = 3000
_STEP_WORK = 4
# The probes of one run may cost this many times the work of the whole search, to confirm a find.
_PROBE_FACTOR = 2


class EndlessActions:
    """The search for the endless actions that `prop` needs. It fills the tables of `scenario`.

    With `needs_fault`, an action is treated like a script: it may be needed in a fault-free run.

    Attributes:
        needed: The names of those that it has found so far.
    """

    def __init__(
        self, scenario: Scenario, prop: Property, bounds: Bounds, seed: int, *, needs_fault: bool
    ) -> None:
        self.needed: list[str] = []
        self._needs_fault = needs_fault
        self._scenario = scenario
        self._prop = prop
        self._bounds = bounds
        self._seed = seed
        self._is_timed = subject_of(scenario) is Subject.TIMED_NODES
        self._space = ProductSpace(prop, scenario.tables, bounds.assumption, bool(bounds.history))
        self._duty: Callable[[Choice], Duty] = self._space.labels.duty
        # The endless actions that are not yet known to be needed.
        self._stopped: list[str] = []
        self._before_goal = Counter[tuple[str, str]]()

    def search(self, work: int) -> None:
        """Add to `needed`, for about `work` in the units of `StuckSearch`."""
        with self._scenario.tables.using_up(True):
            worlds = [*filter(self._space.is_inside, self._scenario.worlds.values())]
            starts = [self._start_at(world) for world in worlds[:_STARTS_MAX]]
            for start in starts:
                while name := self._first_endless(start):
                    self._stopped.append(name)
            if self._stopped and not self._space.is_monitor:
                self._before_goal = reduce(and_, map(self._actions_before_goal, starts))
        self._keep_those_of_fault_free_runs(work // _FAULT_FREE_PARTS)
        self._find_needed(work)
        if any(map(_is_of_client, self.needed)):
            self._stopped = []
            with self._scenario.tables.using_up(True):
                late = self._late_actions(starts[0], _SCRIPT_FACTOR)
            self.needed = [name for name in self.needed if name in late or not _is_of_client(name)]

    def _find_needed(self, work: int) -> None:
        while self._stopped:
            found_before = len(self.needed)
            for done in self._runs(ProbeLimit(work_max=_PROBE_FACTOR * BUDGET_STUCK * work)):
                if len(self.needed) > found_before:
                    break
                if done >= work:
                    return
            if len(self.needed) == found_before:  # No state is left.
                return
            self._stopped = [name for name in self._stopped if name not in self.needed]

    def _keep_those_of_fault_free_runs(self, work: int) -> None:
        """Stop no longer the steps that only a fault can blame, if a fault-free run needs them."""
        endless = self._stopped
        self._stopped = [name for name in endless if self._is_blamed_only_by_faults(name)]
        kept: list[str] = []
        while self._stopped:
            limit = ProbeLimit(work_max=_PROBE_FACTOR * BUDGET_STUCK * work)
            for done in self._shortest_runs(self._without_stopped(), limit, has_faults=False):
                if self.needed or done >= work:
                    break
            if not self.needed:
                break
            kept += self.needed
            self.needed = []
            self._stopped = [name for name in self._stopped if name not in kept]
        self._stopped = [name for name in endless if name not in kept]

    def _is_blamed_only_by_faults(self, name: str) -> bool:
        return self._needs_fault or _is_of_client(name)

    def _start_at(self, world: World) -> Start:
        if not self._is_timed:
            return Prefix(self._space, self._space.first(world)).start
        stalls = TimedStalls(self._space, world, TIMED)
        self._duty = stalls.dead.steps.duty
        clocks, plan = stalls.follower.plan_for(())
        prefix = stalls.at(stalls.follower.run(clocks, plan, Manner())[0].moment)
        assert prefix is not None
        return prefix.start

    def _first_endless(self, start: Start) -> str | None:
        """Return the earliest action that keeps coming although those in `_stopped` do not."""
        return next(iter(self._late_actions(start, length=1)), None)

    def _late_actions(self, start: Start, length: int) -> list[str]:
        """Return the actions that may stop, but still come late in a run of this `length`."""
        run = self._fault_free_run(start, self._stopped, lambda _: False, 0, length)
        if run.ending is Ending.STOPPED:
            return []
        last_third = run.taken[[0, *run.round_ends][2 * run.rounds // 3] :]
        late = _actions_in(effect.choice for effect in last_third if not effect.idle)
        taken = _actions_in(effect.choice for effect in run.taken if not effect.idle)
        return [name for node, name in taken if late[node, name] and self._may_stop(node, name)]

    def _may_stop(self, node: str, action: str) -> bool:
        """Return whether `action` is that of a node or script, and is fair only by default."""
        tables = self._scenario.tables
        kind = ScriptProcess if action == f"{node} {Kind.INVOKE}" else NodeProcess
        if action in self._stopped or not isinstance(tables.processes[tables.slot_of[node]], kind):
            return False
        word = action.removeprefix(f"{node} ")
        rules = (rule for rule in self._prop.liveness.rules if rule.how != "unfair")
        return all({node, word, f"{node} {word}"}.isdisjoint(rule.steps) for rule in rules)

    def _actions_before_goal(self, start: Start) -> Counter[tuple[str, str]]:
        """Count the endless actions that fault-free runs take until the goal is first met."""

        def is_met(world: World) -> bool:
            return self._space.good(world).wrong is None

        counts = []
        for seed in range(_RUNS_TO_GOAL):
            run = self._fault_free_run(start, (), is_met, seed)
            if run.ending is Ending.RECOVERED:
                steps = (step for step in run.schedule if _is_among(step, self._stopped))
                counts.append(_actions_in(steps))
        return min(counts, key=Counter.total, default=Counter())

    def _fault_free_run(
        self,
        start: Start,
        stopped: Collection[str],
        until: Callable[[World], bool],
        seed: int,
        length: int = 1,
    ) -> Continuation:
        steps = Steps(self._space.rule, partial(self._duty_without, stopped), fills_rows=False)
        steps.needs_inboxes = True
        start = start._replace(observer=partial(_Until, until, start.world))
        run = (start.kind or Continuation)(steps, start, Demand(), 0, seed)
        run.advance(length * _ROUNDS, length * _WORK_OF_RUN)
        return run

    def _duty_without(self, stopped: Collection[str], step: Choice) -> Duty:
        return Duty(is_owed=False) if _is_among(step, stopped) else self._duty(step)

    def _without_stopped(self) -> Property:
        """Return the property, for which the `_stopped` actions need not happen."""
        prop = copy(self._prop)
        prop.scenario = self._scenario
        rules = (*prop.liveness.rules, unfair(*self._stopped))
        prop.liveness = replace(prop.liveness, rules=rules)
        return prop

    def _runs(self, limit: ProbeLimit) -> Iterator[int]:
        """Look for dead states without the `_stopped` actions. Yield the work after each run."""
        prop = self._without_stopped()
        if self._is_timed:
            search = CheckedSearch(self._scenario, [prop], self._bounds)
            timed = Stuck(search, prop, self._seed, limit)
            timed.prober.examine = self._examine
            while True:
                timed.advance([prop])
                yield timed.work // STUCK_STEP + timed.runs
        untimed = StuckSearch(self._scenario, prop, self._bounds, self._seed, limit)
        untimed.examine = self._examine
        for work in self._shortest_runs(prop, limit, has_faults=True):
            yield work + untimed.work
            if work > untimed.work + _HEAD_START:
                untimed.run()

    def _shortest_runs(self, prop: Property, limit: ProbeLimit, has_faults: bool) -> Iterator[int]:
        """Let the users stop in each state of `prop`, breadth first. Yield the work after each."""
        tables = self._scenario.tables
        space = ProductSpace(prop, tables, self._bounds.within, self._space.history)
        stalls = Stalls(space)
        stalls.dead.steps.spend = limit.spend
        worlds = filter(space.is_inside, self._scenario.worlds.values())
        queue = deque(Prefix(space, space.first(world)) for world in worlds)
        seen: set[Hashable] = set()
        work = 0
        while queue:
            prefix = queue.popleft()
            key = prefix.identity, frozenset(self._still_to_come(prefix).items())
            if key in seen:
                continue
            seen.add(key)
            limit.begin()
            with tables.using_up(True):
                if ended := prefix.repaired():
                    with suppress(CutShort):
                        self._examine(stalls, ended, Trial(), len(seen))
                choices = prefix.state.world.listed_choices()
                choices = tuple(step for step in choices if has_faults or not step.is_fault)
                queue.extend(filter(None, map(prefix.then, choices)))
            work += _STEP_WORK * len(choices) + STUCK_CALL + limit.spent // BUDGET_STUCK
            yield work

    def _still_to_come(self, prefix: Prefix) -> Counter[tuple[str, str]]:
        """Count the actions that must follow `prefix` before the users may stop."""
        return self._before_goal - _actions_in(prefix.schedule)

    def _examine(self, stalls: Stalls, prefix: Prefix, trial: Trial, seed: int) -> None:
        """If `prefix` leads to a dead state, add the actions that would revive it to `needed`."""
        is_outdated = any(name in self.needed for name in self._stopped)
        if is_outdated or self._still_to_come(prefix):
            return
        found = stalls.probe(prefix, trial, seed)
        if not isinstance(found, Lasso):
            return
        end = prefix.along(found.schedule[len(prefix.schedule) :])
        if end is None:
            return
        stopped = self._stopped
        for name in self._stopped:
            others = [other for other in stopped if other != name]
            duty = partial(self._duty_without, others)
            dead = DeadStates(stalls.space.rule, stalls.dead.goal, duty)
            dead.steps.spend = stalls.dead.steps.spend
            if dead.seems_dead(end.start, trial, QUICK_RUNS, _ROUNDS):
                stopped = others
        self.needed += stopped


def _is_among(step: Choice, actions: Collection[str]) -> bool:
    return _name_of(step) in actions


def _name_of(step: Choice) -> str:
    """Return how a fairness rule names `step` if it is an action or a client's call, or else ""."""
    word = user_step_name(step)
    return f"{step.node} {word}" if word and step.kind is not Kind.ACT else word


def _is_of_client(name: str) -> bool:
    return name.endswith((f" {Kind.INVOKE}", f" {BEGIN}"))


def _actions_in(schedule: Iterable[Choice]) -> Counter[tuple[str, str]]:
    """Count the actions of `schedule` by node and name, in the order in which they first occur."""
    actions = (step for step in schedule if _name_of(step) and not step.crashing)
    return Counter((step.node, _name_of(step)) for step in actions)


class _Until:
    """The `Observer` that waits from `world` on for a state in which `is_met` is true."""

    memory: Hashable = None
    unmet = ""

    def __init__(self, is_met: Callable[[World], bool], world: World) -> None:
        self._is_met = is_met
        self.wait: Hashable = None if is_met(world) else True

    def see(self, world: World, choice: Choice) -> Ending | None:
        return Ending.RECOVERED if self._is_met(world) else None

    def moved_to(self, world: World) -> _Until:
        return _Until(self._is_met, world)
