"""The search behind `recovers`: is a goal reachable from a state without any new fault?"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from heapq import heappop, heappush
from itertools import cycle, islice
from weakref import WeakKeyDictionary

from happysim.content.plain_text import count_of
from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.model.client_role import is_waiting_client
from happysim.model.raised import Raised
from happysim.model.timer import BEGIN
from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.budget import Budget
from happysim.spec.continuation_rule import (
    ContinuationRule,
    fault_free_steps,
    is_fault_free,
    repairs,
    ruled_out_text,
)
from happysim.spec.liveness.continuation import Ending, Start
from happysim.spec.liveness.dead_states import DeadStates, Trial
from happysim.spec.liveness.fairness import (
    Duty,
    Fairness,
    Liveness,
    eventual_synchrony,
    user_step_name,
)
from happysim.spec.liveness.stall import Stall, Suspicion
from happysim.spec.liveness.timed_continuation import timed_start
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.property_marks import PARTS
from happysim.step.process import NodeProcess
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move
from happysim.worlds.tables.surcharges import SMALL_CALL
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept

_Numbers = tuple[int, ...]
# The states to search before a timed run is tried. They suffice next to a state that is known.
_NEARBY = 8
# The surcharge on a check for each step that its search or its timed runs take.
_STEP = 8


@dataclass
class _Results:
    """What is known about the states of one `Tables`.

    `known` has the result for each state that was checked, or that lies on a run to the goal.
    `undecided` has those that passed only because the search gave up, and `suspicion`
    is about the first of them that may be dead. `raised` is the first exception that has kept a
    search from seeing all runs. `is_capped` says whether a budget's cap on time has ended one.
    `timed` has the states that were also continued under a `Timing`, and `needs_other_timing` says
    whether one of them has then missed the goal.
    """

    known: dict[_Numbers, bool | str] = field(default_factory=dict)
    stalls: dict[_Numbers, Stall] = field(default_factory=dict)
    undecided: set[_Numbers] = field(default_factory=set)
    suspicion: Suspicion | None = None
    raised: Raised | None = None
    is_capped: bool = False
    timed: set[_Numbers] = field(default_factory=set)
    needs_other_timing: bool = False


class RecoverySearch:
    """Searches for fault-free runs to `goal`, visiting at most `worlds_max` states each time.

    It tries a timed run after the first `nearby` of them. No run takes an action or a call of a
    client that the `rules` make unfair.
    """

    def __init__(
        self,
        goal: Property,
        worlds_max: int,
        nearby: int = _NEARBY,
        rules: tuple[Fairness, ...] = (),
    ) -> None:
        self.goal, self.worlds_max = goal, worlds_max
        self.rules = rules
        self._nearby = nearby
        self._results: WeakKeyDictionary[Tables, _Results] = WeakKeyDictionary()
        # These keep their tables alive, so only the latest are kept.
        self._timed: tuple[DeadStates, MemoizedProperty] | None = None
        self._budget: Budget | None = None

    def __reduce__(self) -> tuple[object, ...]:
        return RecoverySearch, (self.goal, self.worlds_max, self._nearby, self.rules)

    def as_liveness(self) -> Property:
        """Return the stronger property that every timely run reaches the goal from each state."""
        liveness = Liveness((eventual_synchrony(), *self.rules), when=lambda world: True)
        return replace(self.goal, sort=Sort.EVENTUALLY, liveness=liveness)

    def _may_take(self, step: Choice) -> bool:
        word = user_step_name(step)
        if not word:
            return True
        names = {word, f"{step.node} {word}"}
        hows = [rule.how for rule in self.rules if not names.isdisjoint(rule.steps)]
        return hows[-1:] != ["unfair"]

    def _check_rules(self, tables: Tables) -> None:
        """Reject a name in the rules that is not an action, or the calls of a client."""
        known: set[str] = set()
        for name, process in zip(tables.names, tables.processes, strict=True):
            words = [Kind.INVOKE.value]
            if isinstance(process, NodeProcess):
                words = [*process.kind.happysim_handlers.actions]
                if is_waiting_client(process.kind):
                    words.append(BEGIN)
            known.update(words, (f"{name} {word}" for word in words))
        for rule in self.rules:
            if unknown := [name for name in rule.steps if name not in known]:
                raise PropertyError(
                    f"{self.goal.name}: {rule}: the scenario has no action {unknown[0]!r}; for "
                    "@recovers, name an action, the calls of a script as in 'c1 invoke', or "
                    f"those of an async client as in 'c1 {BEGIN}'"
                )

    def renew(self) -> None:
        """Discard the cached steps, which keep the tables of a search alive."""
        self._timed = None

    def judge(self, world: World) -> bool | str:
        """Return a message if no fault-free run from `world` reaches the goal, and else True.

        It is also True if that could not be decided; see `undecided`.
        """
        if not isinstance(world, World):
            raise PropertyError(
                f"{self.goal.name}: @recovers explores possible futures, which a simulation "
                "cannot do; check it with a search, or use @eventually"
            )
        _ = world.numbers  # Log the whole state as read.
        if world.history_number >= 0:
            _ = world.history  # Log it as read, because the goal may read a later history.
        key = self._decide(world)
        return self._results[world.tables].known[key]

    def _decide(self, world: World) -> _Numbers:
        """Search from `world` unless its result is known, and return the key of that result.

        The history is left out unless the goal reads it. It multiplies the states, so a replay
        that keeps it would otherwise give up where the check did not.
        """
        try:
            return self._decide_with(world, history=-1)
        except HistoryNotKept:
            if world.history_number < 0:
                raise
        return self._decide_with(world, world.history_number)

    def _decide_with(self, world: World, history: int) -> _Numbers:
        tables = world.tables
        first = World(tables, world.cells, world.ledger, history)
        results = self._results.get(tables) or self._results.setdefault(tables, _Results())
        taken = tables.taken
        with tables.using_up(True):
            if first.numbers not in results.known:
                results.known[first.numbers] = self._search(first, results)
            has_passed = results.known[first.numbers] is True
            if has_passed and tables.declared.timing is not None:
                self._confirm_in_virtual_time(first, results)
        tables.surcharges.total += _STEP * (tables.taken - taken)
        return first.numbers

    @contextmanager
    def within(self, budget: Budget) -> Iterator[None]:
        """Leave states undecided while the search that has `budget` is beyond its cap on time.

        That search asks its budget only between runs, and each state of one may take seconds.
        """
        # Decide each state again, so that what a search pays does not depend on earlier ones.
        self._timed = None
        for results in self._results.values():
            results.known.clear()
            results.timed.clear()
        outer = self._budget
        self._budget = budget
        try:
            yield
        finally:
            self._budget = outer

    def undecided(self, tables: Tables) -> int:
        """Return the number of states of `tables` for which the search has given up."""
        return len(self._results[tables].undecided) if tables in self._results else 0

    def is_undecided(self, world: World) -> bool:
        """Return whether `judge` passes `world` only because the search has given up."""
        key = self._decide(world)
        return key in self._results[world.tables].undecided

    def suspicion(self, tables: Tables) -> Suspicion | None:
        """Return why one of those states may be dead, if timed runs from it did not recover."""
        return self._results[tables].suspicion if tables in self._results else None

    def is_capped(self, tables: Tables) -> bool:
        """Return whether the cap on time has left some of those states undecided."""
        return tables in self._results and self._results[tables].is_capped

    def why_undecided(self, tables: Tables) -> str | None:
        """Return why the search has given up for some states of `tables`, if it has."""
        if not (count := self.undecided(tables)):
            return None
        results = self._results[tables]
        if results.raised:
            return f"a run that may lead to the goal ends because {results.raised}"
        if results.needs_other_timing:
            return "from some state, the goal was reached only by a run that ignores the timing"
        no_run = f"from {count_of(count, 'state')}, no run to the goal was found"
        if results.is_capped:
            return f"{no_run} within calm_worlds={self.worlds_max} and the cap on time"
        return f"{no_run} within calm_worlds={self.worlds_max}; raise that limit"

    def stall_at(self, world: World) -> Stall | None:
        """Return why nothing moves after `world`, if only timed runs show that it is dead."""
        is_dead = self.judge(world) is not True
        return self._results[world.tables].stalls.get(self._decide(world)) if is_dead else None

    def _search(self, first: World, results: _Results) -> bool | str:
        goal = self.goal
        dead, memoized = self._timed_runs_in(first.tables)
        dead.steps.spend = partial(_charge, first.tables)
        futures = _Futures(first, dead.steps.rule, self._may_take)
        worlds = futures.worlds()

        def finds_goal(count: int) -> bool:
            for world in islice(worlds, count):
                if results.known.get(world.numbers) is True or not _is_unmet(goal, world):
                    at: _Numbers | None = world.numbers
                    while at is not None:
                        results.known.setdefault(at, True)
                        at = futures.before[at]
                    return True
            return False

        nearby = min(self._nearby, self.worlds_max)
        if finds_goal(nearby):
            return True
        if self._budget is not None and self._budget.is_out_of_time():
            results.undecided.add(first.numbers)
            results.is_capped = True
            return True
        # Programs keep their own time.
        ends = [] if first.tables.has_programs else _repaired(first, dead.steps.rule)
        starts = [Start(each, partial(_Observer, memoized, each)) for each, _ in ends]
        runs = (dead.run(each, Trial(spares_writes=True), 1) for each in starts)
        if any(each.ending is Ending.RECOVERED for each in runs):
            return True
        if finds_goal(self.worlds_max + 1 - nearby):
            return True
        has_more = next(worlds, None) is not None
        if futures.exceptions:  # The goal may lie beyond the step that has raised.
            results.undecided.add(first.numbers)
            results.raised = results.raised or futures.exceptions[0]
            return True
        why = "no fault-free run from here reaches the goal"
        if has_more:
            dead.suspicion = None
            # A timed run ends no fault, although the assumption may allow that later.
            may_end_fault = any(step.kind in REPAIRS for step in futures.ruled_out)
            stalls = [] if may_end_fault else [dead.stall(each, Trial()) for each in starts]
            if not stalls or not all(stalls):
                results.undecided.add(first.numbers)
                results.suspicion = results.suspicion or dead.suspicion
                return True
            stall = next(filter(None, stalls))
            aftermath = (*ends[0][1], *stall.aftermath)
            results.stalls[first.numbers] = replace(stall, aftermath=aftermath)
            why = stall.evidence
        impossible = ruled_out_text(futures.ruled_out)
        return "; ".join(filter(None, (goal.ask(goal.function, first), why, impossible)))

    def _confirm_in_virtual_time(self, first: World, results: _Results) -> None:
        """Leave `first` undecided if it reaches the goal only in runs that ignore the timing."""
        if first.numbers in results.undecided or first.numbers in results.timed:
            return
        results.timed.add(first.numbers)
        # One such state suffices for the warning, and each costs several long runs.
        if not results.needs_other_timing and not self._recovers_in_virtual_time(first):
            results.undecided.add(first.numbers)
            results.needs_other_timing = True

    def _recovers_in_virtual_time(self, first: World) -> bool:
        dead, memoized = self._timed_runs_in(first.tables)
        if first.tables.has_programs or not _is_unmet(self.goal, first):
            return True
        ends = [end for end, _ in _repaired(first, dead.steps.rule)]
        starts = (timed_start(end, partial(_Observer, memoized, end)) for end in ends)
        return any(map(dead.can_recover, starts))

    def _timed_runs_in(self, tables: Tables) -> tuple[DeadStates, MemoizedProperty]:
        if self._timed is None or self._timed[0].steps.tables is not tables:
            memoized = MemoizedProperty(self.goal.name, partial(self.goal.ask, self.goal.function))
            rule = ContinuationRule.of(tables)
            self._check_rules(tables)
            dead = DeadStates(rule, "once", lambda step: Duty(self._may_take(step)), True)
            self._timed = dead, memoized
        return self._timed


# On the function of a property that `recovers` has made.
RECOVERY: FunctionMark[RecoverySearch | None] = FunctionMark("happysim_recovery", default=None)


def recoveries_in(prop: Property) -> list[RecoverySearch]:
    """Return the searches of `prop`, if it is made by `recovers`, or of its parts that are."""
    parts = PARTS.of(prop.function) or (prop,)
    found = (RECOVERY.of(each.function) for each in parts)
    return [each for each in found if each is not None]


def continues_states(prop: Property) -> bool:
    """Return whether the function of `prop` makes continuations, and so reads their rule."""
    return bool(prop.divergence or recoveries_in(prop))


def has_undecided_states(prop: Property, tables: Tables) -> bool:
    """Return whether `prop` has passed a state of `tables` only because its search gave up."""
    return any(recovery.undecided(tables) for recovery in recoveries_in(prop))


def _charge(tables: Tables, steps: int, calls: int, surcharge: int) -> None:
    """Charge a part of a timed run, whose own `surcharge` is counted already."""
    tables.surcharges.total += _STEP * steps + SMALL_CALL * calls


def _is_unmet(goal: Property, world: World) -> bool:
    return goal.ask(goal.function, world) is not None


class _Observer:
    """Waits for `goal` along a continuation from `world`; see `Observer`."""

    memory: Hashable = None

    def __init__(self, goal: MemoizedProperty, world: World) -> None:
        self._goal, self.unmet = goal, ""
        self.wait: Hashable = None
        self._note(world)

    def see(self, world: World, choice: Choice) -> Ending | None:
        self._note(world)
        return None

    def moved_to(self, world: World) -> _Observer:
        return _Observer(MemoizedProperty(self._goal.name, self._goal.judge), world)

    def _note(self, world: World) -> None:
        wrong = self._goal(world).wrong
        self.wait, self.unmet = None if wrong is None else True, wrong or ""


def _repaired(first: World, rule: ContinuationRule) -> list[tuple[World, tuple[Choice, ...]]]:
    """Return a state, and the steps to it, for each set of faults of `first` that may end."""
    ends, left, seen = [], [(first, tuple[Choice, ...]())], set[frozenset[Choice]]()
    while left:
        world, taken = left.pop()
        steps = filter(None, (find(world, each) for each in repairs(world)))
        allowed = [
            (choice, slot, move)
            for choice, slot, move in steps
            if is_fault_free(choice, move)
            and not _raised_by(move)
            and rule.allows(world.take(choice, slot, move))
        ]
        if not allowed:
            ends.append((world, taken))
        for step in allowed:
            if frozenset(more := (*taken, step[0])) not in seen:
                seen.add(frozenset(more))
                left.append((world.take(*step), more))
    return ends


class _Futures:
    """The states that continuations from `first` can reach under `rule`, if it `may_take` a step.

    Attributes:
        before: The parent of each state that was generated.
        exceptions: Those of the steps that raise, which are not taken.
        ruled_out: The steps that the assumption has disabled.
    """

    def __init__(
        self, first: World, rule: ContinuationRule, may_take: Callable[[Choice], bool]
    ) -> None:
        self._may_take = may_take
        self._first = first
        self._rule = rule
        self.before: dict[_Numbers, _Numbers | None] = {first.numbers: None}
        self.exceptions: list[Raised] = []
        self.ruled_out: list[Choice] = []

    def worlds(self) -> Iterator[World]:
        """Yield each of the states once.

        Two orders alternate. Breadth first ensures that no state is postponed forever. The other
        takes the deepest state among those with the fewest timers and actions on their path,
        because protocols normally make progress that way.
        """
        before = self.before
        start = (0, 0, 0, self._first)
        nearest, likeliest, done = deque([start]), [start], set[int]()
        for take in cycle((lambda: heappop(likeliest), nearest.popleft)):
            if len(done) == len(before):
                return
            timers, height, number, world = take()
            if number in done:
                continue
            done.add(number)
            yield world
            for choice, slot, move in fault_free_steps(world):
                if not self._may_take(choice):
                    continue
                if raised := _raised_by(move):
                    self.exceptions.append(raised)
                    continue
                after = world.take(choice, slot, move)
                if after.numbers in before:
                    continue
                if not self._rule.allows(after):
                    self.ruled_out.append(choice)
                    continue
                more = timers + (choice.kind in (Kind.FIRE, Kind.ACT))
                entry = more, height - 1, len(before), after
                before[after.numbers] = world.numbers
                nearest.append(entry)
                heappush(likeliest, entry)


def _raised_by(move: Move | int) -> Raised | None:
    return move.raised if isinstance(move, Move) else None
