"""Best-first search for a violation near a saved schedule, by edit distance.

A search state is a world and a position in the schedule. A move takes a choice that matches the
saved step at that position, inserts another choice, or skips the saved step. Two queues take turns:
one is ordered by the cost of the edits, and tries small changes anywhere; the other also rewards
each match, and so gets through a long schedule that needs many edits.

The budget counts states and all costs are integers, so the result is deterministic.

Related: Scott et al., *Minimizing faulty executions of distributed systems*, NSDI 2016.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush
from itertools import count
from math import ceil

from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.search.liveness.lassos import follow_lasso, follow_stall
from happysim.search.run_checker import checker_of
from happysim.search.schedule import Run, follow_under, initial_world, similar_choice
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.run_rules import RunKind, rules_of_scenario
from happysim.spec.verdict import Broken
from happysim.trace.divergence.extra_clock_reads import find_with_extra_reads, latest_readings
from happysim.trace.divergence.legacy_programs import programs_of
from happysim.trace.divergence.similarity import Action, Matcher, action_of, saved_steps
from happysim.trace.file.format import Trace
from happysim.trace.file.resolve import in_steps_of
from happysim.trace.file.rules import constraint_of
from happysim.worlds.program_forms import deadlock_in
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.world import World

# The costs of edits, in the unit of `Matcher.distance`. `_RUN_ON` is the cost of the only enabled
# event, and of one event after the end of the schedule; it is low so that runs reach their end.
_RUN_ON, _INSERT, _SKIP, _INSERT_FAULT, _MATCH_REWARD = 4, 80, 100, 160, 240
# A property of whole runs is evaluated from the start of each candidate, so their number is
# limited.
_WHOLE_RUNS_MAX, _LASSOS_MAX = 200, 20

_Enabled = tuple[Choice, int, Move | int]


@dataclass(slots=True)
class _State:
    """A node of the search: a `position` in the saved schedule, reached by `step` from `parent`.

    `step` is None if a saved step was skipped. `world` is the state before `step` until the node is
    visited, and then the state after it.
    """

    parent: _State | None
    world: World
    step: _Enabled | None
    position: int
    cost: int
    matched: int
    is_visited: bool = False

    def schedule(self) -> list[Choice]:
        choices: list[Choice] = []
        state: _State | None = self
        while state is not None:
            if state.step is not None:
                choices.append(state.step[0])
            state = state.parent
        return choices[::-1]


class NearbySearch:
    """Searches from `world` for a run near `trace` that violates `prop`, or reaches it.

    With `any_failure`, a handler that raises and a deadlocked program count too. No choice is
    inserted into a trace from a simulation, because this search has no fault budget or clock to
    rule one out. It checks the part `share` of the usual number of whole runs.
    """

    def __init__(
        self, trace: Trace, prop: Property, world: World, any_failure: bool, share: float = 1.0
    ) -> None:
        self._trace, self._prop, self._first = trace, prop, world
        self._no_raise = prop if prop.sort is Sort.NO_RAISE else None
        if any_failure and self._no_raise is None:
            self._no_raise = no_handler_raises(prop.scenario)
        self._steps = list(saved_steps(trace, world))
        self._latest = list(latest_readings(step.choice for step in self._steps))
        self._matcher = Matcher(self._steps, world.tables.names)
        self._programs = programs_of(world)
        self._checker = checker_of(None if prop.sort.is_of_runs else prop)
        self._queues: tuple[list[tuple[int, int, _State]], ...] = ([], [])
        self._order = count()
        self._seen: set[tuple[tuple[int, ...], int]] = set()
        # The numbers of the worlds visited so far.
        self.worlds: set[tuple[int, ...]] = set()
        self._rules = rules_of_scenario(prop.scenario, RunKind.UNTIMED)
        self._whole_runs_left = ceil(
            share * (_WHOLE_RUNS_MAX if trace.cycle is None else _LASSOS_MAX)
        )
        # The most saved steps that any one run has matched.
        self.matched = 0
        self._push(_State(None, world, None, 0, 0, 0))

    def run(self, states_max: int) -> tuple[Property, Run] | None:
        """Search until `states_max` states are visited. Return a violated property and its run."""
        while len(self._seen) < states_max and self._whole_runs_left > 0:
            queue = self._queues[len(self._seen) % 2]
            if not queue:
                break
            state = heappop(queue)[2]
            if not state.is_visited and (found := self._visit(state)):
                return found
        return None

    def _push(self, state: _State) -> None:
        order = next(self._order)
        heappush(self._queues[0], (state.cost - _MATCH_REWARD * state.matched, order, state))
        heappush(self._queues[1], (state.cost, order, state))

    def _visit(self, state: _State) -> tuple[Property, Run] | None:
        state.is_visited = True
        before = world = state.world
        if state.step is not None:
            choice, _, move = state.step
            if isinstance(move, Move) and move.raised is not None:
                return self._confirm(self._no_raise, state)
            state.world = world = before.take(*state.step)
            within = self._rules.constraint
            if within is not None and not within(world):
                return None
            is_of_steps = self._prop.sort is Sort.STEP_ALWAYS
            if is_of_steps and self._checker.step(before, choice, world) is not None:
                return self._confirm(self._prop, state)
        if (world.numbers, state.position) in self._seen:
            return None
        self._seen.add((world.numbers, state.position))
        self.matched = max(self.matched, state.matched)
        found = self._check(state)
        if found is None:
            self._expand(state)
        return found

    def _check(self, state: _State) -> tuple[Property, Run] | None:
        world = state.world
        if world.numbers not in self.worlds:
            self.worlds.add(world.numbers)
            if self._checker.first(world) is not None:
                return self._confirm(self._prop, state)
            if self._no_raise is not None and deadlock_in(world) is not None:
                return self._confirm(self._no_raise, state)
        if self._prop.sort.is_of_runs and state.position == len(self._steps):
            self._whole_runs_left -= 1
            return self._confirm(self._prop, state)
        return None

    def _confirm(self, prop: Property | None, state: _State) -> tuple[Property, Run] | None:
        if prop is None:
            return None
        cycle = self._trace.cycle if prop is self._prop else None
        return confirmed(self._trace, prop, self._first, state.schedule(), cycle)

    def _expand(self, state: _State) -> None:
        def add(step: _Enabled | None, advance: int, cost: int, matched: int = 0) -> None:
            position, matched = state.position + advance, state.matched + matched
            self._push(_State(state, state.world, step, position, state.cost + cost, matched))

        at = state.position
        enabled = [(step, self._action(state.world, step[0])) for step in self._enabled(state)]
        if at < len(self._steps):
            for step, action in enabled:
                distance = self._matcher.distance(at, action)
                if distance and self._matcher.fits_another_better(at, action):
                    add(step, 1, distance + _INSERT)
                elif distance is not None:
                    add(step, 1, distance, matched=1)
            add(None, 1, _SKIP)
        if not self._trace.loose:
            others = [(step, action) for step, action in enabled if not is_ignored(step[2])]
            default = self._default(state, others)
            for step, _ in others:
                cost = _INSERT_FAULT if step[0].is_fault else _INSERT
                add(step, 0, _RUN_ON if step is default else cost)

    def _default(self, state: _State, enabled: list[tuple[_Enabled, Action]]) -> _Enabled | None:
        """Pick from `enabled` the step that continues the run if no saved step applies."""
        events: dict[tuple[str, str, str], _Enabled] = {}
        is_over = state.position == len(self._steps)
        for step, action in enabled:
            # A program lists its earliest event first, and its faults last.
            if not step[0].is_fault and not (is_over and action.position):
                events.setdefault((action.node, action.source, action.text), step)
        if not events or (len(events) > 1 and not is_over):
            return None
        # In rotation, so that a periodic timer starves nothing.
        return list(events.values())[state.cost // _RUN_ON % len(events)]

    def _action(self, world: World, choice: Choice) -> Action:
        is_event = choice.kind is Kind.FIRE and choice.node in self._programs
        return action_of(choice, world[choice.node].options if is_event else None)

    def _enabled(self, state: _State) -> list[_Enabled]:
        if not self._trace.loose:
            try:
                return list(state.world.enabled())
            except NoClock:
                pass  # Only the saved step says what the clock shows.
        return list(self._saved_step(state))

    def _saved_step(self, state: _State) -> Iterator[_Enabled]:
        """Yield the enabled choice that is, or most resembles, the trace's next step at `state`.

        This avoids computing all enabled choices. Nothing is yielded if none is similar.
        """
        if state.position < len(self._steps):
            wanted, latest = self._steps[state.position].choice, self._latest[state.position]
            found = find_with_extra_reads(state.world, wanted, latest)
            found = found or similar_choice(state.world, wanted)
            if found is not None:
                yield found


def confirmed(
    trace: Trace,
    prop: Property,
    world: World,
    schedule: Sequence[Choice],
    cycle: int | None,
    is_thorough: bool = False,
) -> tuple[Property, Run] | None:
    """Follow `schedule` from the initial `world` as any replay does, and check `prop` on it.

    With `cycle`, it is a liveness counterexample like `trace`, whose last so many steps repeat.
    `is_thorough` is as for `follow_stall`.
    Returns `prop` and the run if that confirms the violation, and otherwise None.
    """
    rules = rules_of_scenario(prop.scenario, RunKind.UNTIMED)
    if cycle is None:
        run = follow_under(rules.beyond_bound(), world, schedule, prop, skip_missing=True)
    elif trace.is_stuck or (not cycle and prop.liveness.is_synchronous):
        run = follow_stall(rules, world, schedule, prop, is_thorough)
    else:
        run = follow_lasso(rules, world, schedule, prop, min(cycle, len(schedule)), trace.hot)
    return None if run.wrong is None else (prop, run)


def violation_along(trace: Trace, prop: Property) -> Broken | None:
    """Return the violation to which the steps of `trace`, or the most similar ones, lead now.

    This costs no more than a few runs.
    """
    prop = in_steps_of(trace, prop)
    world = initial_world(prop.scenario, trace.start)
    rules = rules_of_scenario(prop.scenario, RunKind.UNTIMED)
    violated = prop
    run = follow_under(rules.beyond_bound(), world, trace.schedule, prop, skip_missing=True)
    if run.wrong is None:
        found = NearbySearch(trace, prop, world, any_failure=True).run(4 * len(trace.steps))
        if found is None:
            return None
        violated, run = found
    reason = reason_or_empty(run.wrong)
    return Broken(
        violated,
        reason,
        run.schedule,
        trace.start,
        within=constraint_of(run, prop),
        search_size=trace.search_size,
        run_kind=run.kind,
    )
