"""Exhaustive search: the code that breadth-first and depth-first search share."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, Literal, get_args

from happysim.content.garbage_collection import rare_collection
from happysim.content.plain_text import count_of
from happysim.errors import ScenarioError
from happysim.kernel import reference
from happysim.kernel.contract import OUTSIDE, Exploration, Numbers, Plan, Search
from happysim.kernel.memory import default_budget_mib
from happysim.kernel.switch import kernel_for
from happysim.model.choice import Choice
from happysim.model.note import Note
from happysim.model.program_node import RunPhase
from happysim.sandbox.watchdog import interruptible
from happysim.search import outside_bound
from happysim.search.by_field.search import OneNodeSearch, covers, is_in_one_node
from happysim.search.checked_search import CheckedSearch, Progress
from happysim.search.exhaustive.dead_messages import ReducedModel, objection_to_reducing
from happysim.search.exhaustive.dict_order import dict_order_hint
from happysim.search.exhaustive.kernel_path import choices_along, enabled_raising_choice
from happysim.search.exhaustive.nontermination import endless_cycle, may_repeat
from happysim.search.exhaustive.partitions import UNUSED_BUDGETS, WithoutPartitions, left_out_text
from happysim.search.exhaustive.traversal import Traversal
from happysim.search.exhaustive.verdict import verdicts_without_finding
from happysim.search.property_checker import Finding, PropertyChecker, diverging_in
from happysim.search.runs.meter import Meter, MeteredTables
from happysim.search.stages.option_notes import ignored, symmetry_notes
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Verdict, found_after
from happysim.worlds.world import World

# The ways to store a visited state; see `bfs`.
Memory = Literal["exact", "fingerprint", "fingerprint without traces"]

# The seconds that a kernel gets to stop by itself at a limit, before the watchdog interrupts it.
_PATIENCE = 1.0
# After a limit has stopped it, a search tests its dead messages only if that takes so few calls.
_CALLS_AFTER_STOP = 20_000
# The allocations between garbage collections. The tables only grow, and collecting at the usual
# rate would take a third of a short search.
OBJECTS_PER_COLLECTION = 200_000

# These faults may affect only dead messages, and then a search without those does not see them.
_OF_MESSAGES = ("drops", "duplicates")

# Causes of a stop that depend on the machine or the user. No further work follows them.
EXTERNAL_STOPS = ("seconds", "memory", "disk full", "disk", "interrupt")


def check_storage(policy: str, memory: Memory, reduce: bool) -> None:
    """Raise `ScenarioError` if `memory=` or `reduce=` of the strategy `policy` is invalid."""
    if memory not in get_args(Memory):
        known = ", ".join(map(repr, get_args(Memory)))
        raise ScenarioError(f"{policy}(memory={memory!r}): write one of {known}")
    if not isinstance(reduce, bool):
        raise ScenarioError(f"{policy}(reduce={reduce!r}): write True or False")


class Exhaustive(CheckedSearch):
    """A search that visits every reachable state, in the order that a `Plan` gives.

    With `reduce`, messages that can never have an effect are removed from states. Raises
    `ScenarioError` or `PropertyError` if that would be unsound.
    """

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Progress | None,
        memory: Memory,
        reduce: bool,
        checkpointed: bool = False,
    ) -> None:
        super().__init__(scenario, properties, bounds)
        self.progress, self.memory, self.checkpointed = progress, memory, checkpointed
        # Notes for every verdict.
        self._notes: list[Note] = []
        self.reduced = self._reduced_model() if reduce else None
        self._must_reduce = self.reduced is not None
        self.hides_partitions = False
        if self._must_reduce:
            self.unseen_faults = _OF_MESSAGES
        # Symmetry reduction is not combined with dead-message elimination.
        uses_symmetry = bounds.symmetry and self.reduced is None
        self.symmetry = self.tables.symmetry if uses_symmetry else None
        # With `reduce`: whether all omitted messages are known to be dead, and the total number of
        # states in all passes.
        self.settled, self.worlds_in_all = True, 0
        # The verdicts of earlier passes, whose state indexes are no longer valid.
        self.decided: dict[Property, Verdict] = {}
        self._announced: set[Property] = set()
        self._plan: Plan | None = None
        # If it is set, it counts the handler calls of the main search.
        self.meter: Meter | None = None

    def checker_of(self, properties: Sequence[Property]) -> PropertyChecker:
        checker = self._checker_within(properties, self.bounds.within)
        checker.checks_cut_off = True
        return checker

    def _checker_within(
        self, properties: Sequence[Property], within: Callable[[World], bool] | None
    ) -> PropertyChecker:
        return PropertyChecker(
            self.tables,
            properties,
            within,
            self.history,
            local_only=self._must_reduce,
            symmetric=self.symmetry is not None,
            journaled=self.checkpointed,
        )

    def _reduced_model(self) -> ReducedModel | None:
        """Return the model for `reduce=True`, or None if that is ignored. Raises if unsound."""
        if self.tables.joint:
            self._notes.append(ignored("reduce", "for programs beside nodes"))
            return None
        if objection := objection_to_reducing(self.scenario, self.properties):
            raise objection
        if diverging := diverging_in(self.properties, self.tables):
            why = f"because {diverging[0].name} needs all messages in flight"
            self._notes.append(ignored("reduce", why))
            return None
        checks_steps = any(prop.sort is Sort.STEP_ALWAYS for prop in self.properties)
        # A search that has started again for such a property has `all_crashes`.
        if checks_steps and self.bounds.all_crashes and self.tables.loses_in_outages:
            why = "because a step property may see the loss of a dead message in an outage"
            self._notes.append(ignored("reduce", why))
            return None
        self._notes += symmetry_notes(self.scenario, self.bounds, "with reduce=True")
        return ReducedModel(self.tables)

    def set_reductions(self, hides_partitions: bool, reduced: ReducedModel | None) -> None:
        """Choose what the next pass omits: partitions, and with `reduced` dead messages.

        That pass raises `ReductionIsVisible` if a property can see the difference.
        """
        self.hides_partitions, self.reduced = hides_partitions, reduced
        self.settled = reduced is None
        self.checker.hides_partitions = hides_partitions
        self.checker.hides_dead_messages = reduced is not None
        self.unseen_faults = UNUSED_BUDGETS if hides_partitions else ()
        if reduced is not None:
            self.unseen_faults += _OF_MESSAGES

    def plan(self, *, depth_first: bool = False) -> Plan:
        """Return the `Plan` for searching the whole scenario within its bounds."""
        bounds = self.bounds
        return Plan(
            depth_first,
            self.tables.faults.blocks_links,
            self.history,
            bounds.max_depth,
            bounds.max_worlds,
            bounds.seconds,
            bounds.memory_mib or default_budget_mib(),
            fingerprints=self.memory != "exact",
            traces=self.memory != "fingerprint without traces",
            symmetric=self.symmetry is not None,
        )

    def verdicts(
        self, exploration: Exploration, plan: Plan, is_shortest: bool
    ) -> dict[Property, Verdict]:
        """Return the verdict on each property after `exploration`, the result of `plan`.

        Set `is_shortest` if the search finds shortest paths.
        """
        self._plan = plan
        found = self.decided | self._verdicts_found(exploration, plan, is_shortest)
        rest = [prop for prop in self.properties if prop not in found]
        found |= verdicts_without_finding(
            self, rest, exploration, lambda: self.endless_cycle, lambda: self.may_repeat
        )
        verdicts: dict[Property, Verdict] = {}
        for prop in self.properties:
            verdict = found[prop]
            verdicts[prop] = replace(verdict, notes=(*verdict.notes, *self._notes))
        return verdicts

    def decide(self, exploration: Exploration, plan: Plan) -> None:
        """Add the findings of a pass to `decided`. `exploration` is the result of its `plan`.

        The pass must have reached each state by a shortest path, at least if it is `settled`.
        """
        self.decided |= self._verdicts_found(exploration, plan, is_shortest=self.settled)

    def _verdicts_found(
        self, exploration: Exploration, plan: Plan, is_shortest: bool
    ) -> dict[Property, Verdict]:
        """Return the verdicts on the findings that are not yet `decided`."""
        # An interrupt may come after a state is checked but before it is stored.
        found = {
            prop: finding
            for prop, finding in self.checker.findings.items()
            if finding.at < exploration.worlds and prop not in self.decided
        }
        if found and not plan.traces:
            last = max(finding.at for finding in found.values())
            exploration.path = self.visit_again(plan, last).path
        return {
            prop: self.verdict_found(prop, finding, exploration, plan, is_shortest)
            for prop, finding in found.items()
        }

    def visit(self, plan: Plan) -> Exploration:
        """Run the search `plan` to its end, and return its counts.

        With `reduce`, repeat it until no message that it omitted could have had an effect. If a
        limit stops that, the violations found are real but may not be shortest. Findings in
        quiescent states are then discarded, because an omitted message may enable a step there.
        """
        began, found, attempt = time.perf_counter(), dict(self.checker.findings), plan
        while True:
            try:
                with self.start(attempt) as search:
                    search.advance()
                    explored = search.finish()
            except PropertyError:
                # A `quiescent` property may raise in a state that only seems to be quiescent.
                if self.reduced is None or self.reduced.learn():
                    raise
                self.checker.reopen(found)
                continue
            if self.reduced is None:
                return explored
            self.worlds_in_all += explored.worlds
            is_late = explored.stopped in EXTERNAL_STOPS
            can_learn = not is_late or self.reduced.calls_to_learn() <= _CALLS_AFTER_STOP
            self.settled = can_learn and self.reduced.learn()
            if self.settled:
                return explored
            if is_late:
                self.checker.forget(Sort.QUIESCENT)
                return explored
            self.checker.reopen(found)
            left = plan.seconds and max(1e-9, plan.seconds - (time.perf_counter() - began))
            attempt = replace(plan, seconds=left)

    @contextmanager
    def start(self, plan: Plan) -> Iterator[Search]:
        """Start one pass over the states, to be advanced and finished inside the context.

        Random runs that share this search's cached steps belong inside it too, so that their steps
        are checked for symmetry and the watchdog ends them. With `reduce` one pass may not suffice;
        use `visit`.
        """
        with self.searching(plan):
            yield self.traversal(plan)

    def traversal(self, plan: Plan) -> Search:
        """Start one pass over the states. Call it inside `searching`."""
        progress = self._announcing_progress(plan)

        def start_kernel(attempt: Plan) -> Search:
            if self.reduced is not None:
                self.reduced.begin()
            return self._start_on(self.kernel_for(attempt), self.checker, progress, attempt)

        return Traversal(start_kernel, plan, self.checker, self._has_whole_orbits)

    def _announcing_progress(self, plan: Plan) -> Progress | None:
        """Return the progress callback, which also passes new verdicts to `progress.found`.

        A kernel gives paths only after it has ended. So each early verdict needs a second search up
        to its state. Together, those second searches never take longer than the main one has so
        far.
        """
        progress, announce = self.progress, getattr(self.progress, "found", None)
        if progress is None or announce is None:
            return progress
        noticed: dict[Property, float] = {}
        began, spent = time.perf_counter(), 0.0

        def verdict(prop: Property, finding: Finding) -> Verdict:
            nonlocal spent
            asked = time.perf_counter()
            made = self.early_verdict(prop, finding, plan)
            spent += time.perf_counter() - asked
            return made

        def report_progress(explored: Exploration) -> None:
            progress(explored)
            for prop, finding in [*self.checker.findings.items()]:
                lasted = time.perf_counter() - began
                took = noticed.setdefault(prop, lasted)
                # Without dead messages, a finding may not last until the end of its pass.
                is_visited = self.reduced is None and finding.at < explored.worlds
                is_due = prop in self.decided or (is_visited and spent + took <= lasted)
                if is_due and prop not in self._announced:
                    self._announced.add(prop)
                    announce(prop, partial(verdict, prop, finding))

        return report_progress

    def early_verdict(self, prop: Property, finding: Finding, plan: Plan) -> Verdict:
        """Return the verdict on a `finding` of the search `plan`, which has not ended yet."""
        if prop in self.decided:
            return self.decided[prop]
        again = replace(plan, checkpointer=None, resume=None, disk=None)
        visited = self.visit_again(again, finding.at)
        return self.verdict_found(prop, finding, visited, plan, not plan.depth_first)

    @contextmanager
    def searching(self, plan: Plan, patience: float = _PATIENCE) -> Iterator[None]:
        """Set up the transition tables, the garbage collector and the watchdog for running `plan`.

        Once its time or memory runs out, the search has `patience` seconds to stop by itself.
        """
        with (
            rare_collection(OBJECTS_PER_COLLECTION),
            self.setting_uses_up(),
            self.tables.checking_symmetry(plan.symmetric),
            interruptible(patience),
        ):
            yield

    def _start_on(
        self, kernel: Any, checker: PropertyChecker, progress: Progress | None, plan: Plan
    ) -> Search:
        meter, starts = self.meter if checker is self.checker else None, self._initial()
        model: Any = self.tables if self.reduced is None else self.reduced
        if meter is not None and self.reduced is None:
            model = MeteredTables(model, meter)
        model = self.as_model(model)
        start: Callable[..., Search] = partial(kernel.start, model, starts, checker)
        if self.is_by_field(plan) and kernel is kernel_for(plan):
            return OneNodeSearch(start, starts, checker, plan, progress, meter or Meter())
        return start(plan, progress)

    def as_model(self, model: Any) -> Any:
        """Return the kernel's `model`, without partitions if this search leaves them out."""
        if not self.hides_partitions:
            return model
        return WithoutPartitions(model, stutters=self.checker.judges_steps)

    def is_by_field(self, plan: Plan) -> bool:
        """Return whether `plan`, once large, runs on the kernel for one-node models."""
        needs_tables = self.needs_all_steps or self.checkpointed or self.reduced is not None
        return not needs_tables and covers(plan) and is_in_one_node(self.tables)

    def _initial(self) -> list[Numbers]:
        """Return the initial states as tuples of numbers, less any messages that `reduce` omits."""
        return [self.reduced_state(world.numbers) for world in self.starts.values()]

    def _has_whole_orbits(self) -> bool:
        """Return whether the set of initial states is closed under permuting symmetric nodes."""
        return self.symmetry is None or self.symmetry.is_closed(self._initial())

    def kernel_for(self, plan: Plan) -> Any:
        """Return the kernel that runs `plan`."""
        return reference if self.tables.joint else kernel_for(plan)

    def reduced_state(self, numbers: Numbers) -> Numbers:
        """Return the world `numbers` without the messages that `reduce=True` omits, if any."""
        return numbers if self.reduced is None else self.reduced.numbers(numbers)

    def visit_again(self, plan: Plan, last: int) -> Exploration:
        """Repeat the search of `plan` up to the state at index `last`, and record the paths."""
        again = replace(plan, traces=True, worlds=last + 1, seconds=None, memory_mib=None)
        with self.searching(again, patience=math.inf):
            search = self._start_on(self.kernel_for(again), self.checker_of([]), None, again)
            search.advance()
            visited = search.finish()
        if visited.stopped == "interrupt":
            raise KeyboardInterrupt  # It has no path yet, and Ctrl-C was meant for the caller too.
        return visited

    def verdict_found(
        self,
        prop: Property,
        finding: Finding,
        exploration: Exploration,
        plan: Plan,
        is_shortest: bool,
    ) -> Verdict:
        """Return the verdict on a property that was violated or reached."""
        start, schedule = self._schedule_to(finding, exploration)
        verdict = self.verdict(prop, finding, schedule, start, shortest=is_shortest)
        if plan.depth_first and not is_shortest:
            return found_after(verdict, finding.at + 1, Unit.STATES)
        return found_after(verdict, len(schedule), Unit.LEVELS)

    def _schedule_to(
        self, finding: Finding, exploration: Exploration
    ) -> tuple[str, tuple[Choice, ...]]:
        """Return the name of an initial state, and the steps from there to `finding`."""
        path = exploration.path(finding.at)
        if finding.after is not None:
            path.append(finding.after)
        end = None if self.history else -1
        start, world = next(
            (name, world)
            for name, world in self.starts.items()
            if self.reduced_state(world.numbers)[:end] == path[0][:end]
        )
        schedule = choices_along(world, path, self.history, self.reduced_state)
        if finding.raising is not None:
            end_of_path = world.after(*schedule)
            schedule.append(enabled_raising_choice(end_of_path, finding.raising[1].choice))
        return start, tuple(schedule)

    def report(
        self,
        exploration: Exploration,
        verdicts: Mapping[Property, Verdict],
        warnings: Sequence[str] = (),
    ) -> Report:
        errors = outside_bound.PROPERTY_RAISES, *(self.scenario.errors or ())
        cut_offs = [
            outside_bound.violation_note(prop, *self._path_to_cut_off(prop, finding, exploration))
            for prop, finding in self.checker.cut_off.items()
            if not verdicts[prop].broken and finding.reason not in errors
        ]
        report = super().report(exploration, verdicts, (*warnings, *cut_offs))
        has_hint = exploration.complete and not is_of_suite(report.scenario)
        hint = dict_order_hint(self.tables) if has_hint else None
        return report if hint is None else replace(report, held_fixed=(*report.held_fixed, hint))

    def _path_to_cut_off(
        self, prop: Property, finding: Finding, exploration: Exploration
    ) -> tuple[str, tuple[Choice, ...] | None]:
        """Search again for the path to `finding`, a violation of `prop` outside `within`.

        Return the name of its initial state and its steps, or ("", None) if it is not found again
        or the search cannot be repeated, as after Ctrl-C or with a full memory.
        """
        can_repeat = exploration.stopped == "seconds" or exploration.stopped not in EXTERNAL_STOPS
        if not (can_repeat and self._plan and self.bounds.within):
            return "", None
        if finding.after is None:
            prop, within = outside_bound.widened_search(prop, self.bounds.within)
            checker = self._checker_within([prop], within)
        else:
            checker = self.checker_of([prop])
        plan = replace(self._plan, traces=True, checkpointer=None, resume=None)
        plan = replace(plan, worlds=exploration.worlds + 1, seconds=None)
        with self.searching(plan, patience=math.inf):
            # In this process, even if the first search ran on workers.
            search = self._start_on(Exhaustive.kernel_for(self, plan), checker, None, plan)
            search.advance()
            again = search.finish()
        found = (checker.findings | checker.cut_off).get(prop)
        if found is None or found.at >= again.worlds:
            return "", None
        return self._schedule_to(found, again)

    @cached_property
    def may_repeat(self) -> bool:
        """False if the steps of this complete search show that no run can repeat its states."""
        return may_repeat(self.tables, self.history, self.symmetry)

    @cached_property
    def endless_cycle(self) -> Sequence[Choice]:
        """The steps of a cycle that a run can repeat forever, if a short search finds one."""
        if not self.may_repeat:
            return ()
        model = self.as_model(self.reduced or self.tables)
        checker = self.checker_of([])
        starts = self._initial()
        misses = self.tables.misses

        def is_outside(numbers: Numbers) -> bool:
            # A run in which only daemons repeat their states counts as ended.
            if checker.world_of(numbers).happysim_phase() is RunPhase.FINITE:
                return True
            return bool(checker.world(0, numbers) & OUTSIDE)

        with self.setting_uses_up():
            found = endless_cycle(model, starts, self.history, is_outside)
        self.misses += self.tables.misses - misses  # do not count these calls for the search
        return found

    def reduction_text(self, exploration: Exploration) -> str:
        partitions = left_out_text(self.tables.faults) if self.hides_partitions else ""
        return ", ".join(filter(None, [self._merged_states_text(exploration), partitions]))

    def _merged_states_text(self, exploration: Exploration) -> str:
        if self.symmetry is not None:
            full = "" if exploration.in_full is None else f" of {exploration.in_full:,}"
            return (
                f"up to symmetry of {self.symmetry}: {count_of(exploration.worlds, 'state')}{full}"
            )
        if self.reduced is None:
            return ""
        text = f"without dead messages: {count_of(exploration.worlds, 'state')}"
        if self.reduced.searches == 1 or not self._must_reduce:
            return text
        return f"{text} ({self.worlds_in_all:,} in {self.reduced.searches} searches)"
