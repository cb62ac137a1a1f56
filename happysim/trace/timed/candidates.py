"""Runs the shrinker's candidates, and decides whether they still show the violation."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from typing import Any

from happysim.errors import HandlerRaised, ProtocolError
from happysim.model.choice import Choice, Kind
from happysim.model.raised import is_deadlock
from happysim.search.schedule import follow_under, initial_world
from happysim.search.shrinking.same_failure import SameFailure
from happysim.sim.error_counterexample import noted_errors, record_last_step
from happysim.sim.liveness import unmet_after
from happysim.sim.overtime import reason_after_overtime
from happysim.sim.replay.fault_events import crashes_apart
from happysim.sim.replay.guide import Guide, Trip
from happysim.sim.replay.guided import GuidedSimulation, TooLong
from happysim.sim.runtime.event_queue import NS
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.run_rules import SIMULATED
from happysim.spec.suite import idle_in, with_idle
from happysim.spec.verdict import Broken, Course
from happysim.trace.timed.guided import guided_replay, steps_after, steps_allowed
from happysim.trace.timed.order_edits import sort_of
from happysim.trace.timed.ordered_run import Order, OrderedRun, Rules
from happysim.worlds.views.view import Message
from happysim.worlds.world import World

# With other timing the user's code may have another bug, which is not the one to show.
_OTHER_FAILURES = ProtocolError, PropertyError, HandlerRaised, TooLong
# Setting up a run costs about as much as this many steps.
_SETUP_STEPS = 20
# A step that is not recorded costs about this much less.
_UNRECORDED = 2
# Overtime counts as at most this many steps, so that a long one leaves effort for shrinking.
_OVERTIME_EFFORT = 2_000
# The parts of a failure message that vary with the run: values, and anything with a digit.
_VALUES = re.compile(r"'[^']*'|\"[^\"]*\"|\(.*\)|\[.*\]|\{.*\}|\S*\d\S*")


@dataclass(frozen=True)
class Failure:
    """A run that shows the violation, with the `order` and the `rules` that lead to it.

    `ends` are the next events of the faults in force. `later_steps` counts the steps from the end
    of `schedule` to the deadline of a liveness property. `work` is the effort of one such run.
    """

    order: Order
    rules: Rules
    schedule: tuple[Choice, ...]
    reason: str
    faults: int
    trips: tuple[Trip, ...]
    ends: tuple[Choice, ...]
    now: int
    work: int
    later_steps: int = 0
    # For `converges`: the messages that are still on their way.
    coming: tuple[Message, ...] = ()

    @property
    def cost(self) -> int:
        """The number of steps, where each fault, loss and duplicate counts twice."""
        return len(self.schedule) + self.faults


class Candidates:
    """Checks orders of steps for the violation of `broken`. `effort` counts the simulated steps."""

    def __init__(
        self, broken: Broken, world: World, course: Course, verdict_of: Callable[[Failure], Broken]
    ) -> None:
        self._broken, self._world, self._course = broken, world, course
        self._subjects = {idle_in(broken.of.scenario): (broken.of, world)}
        self.same_failure = SameFailure(broken)
        self._verdict_of = verdict_of
        self._words: set[str] | None = None
        self._errors = broken.of.scenario.errors or {}
        self.is_of_liveness = broken.of.sort is Sort.EVENTUALLY
        self.needs_quiescence = broken.of.sort is Sort.QUIESCENT or is_deadlock(broken.reason)
        self.effort = 0
        # The time up to which a stuck run must stay stuck.
        self.horizon = course.until
        # Whether a stuck run must stay so in overtime too, which is costly.
        self.gives_overtime = False
        # The sorts of steps that a run must have.
        self.required: frozenset[tuple[Kind, str]] = frozenset()

    def subject(self, idle: tuple[str, ...]) -> tuple[Property, World]:
        """Return the property and the initial state in which the clients `idle` do nothing."""
        if idle not in self._subjects:
            prop = self._broken.of
            prop = replace(prop, scenario=with_idle(prop.scenario, idle))
            self._subjects[idle] = prop, initial_world(prop.scenario, self._broken.start)
        return self._subjects[idle]

    def failure(self, order: Order, rules: Rules, cost_max: int) -> Failure | None:
        """Return the run of `order` if it fails like the original and costs at most `cost_max`."""
        self.effort += _SETUP_STEPS + len(order) // 4
        try:
            found = self._failure(order, rules, cost_max)
        except _OTHER_FAILURES:
            return None
        return found if found is not None and self._is_alike(found) else None

    def _failure(self, order: Order, rules: Rules, cost_max: int) -> Failure | None:
        (prop, world), is_error = self.subject(rules.idle), self._broken.reason in self._errors
        run = OrderedRun(world, order, rules, [prop], cost_max)
        expected = noted_errors(run) if is_error else ()
        try:
            reason = self._run(run)
        except expected:
            record_last_step(run)
            reason = ""
        finally:
            self.effort += run.work
        if (reason is None and not is_error) or run.steps + run.faults > cost_max:
            return None
        schedule = run.schedule
        if is_error:
            # A simulation detects some errors only periodically, and a search at once.
            followed = follow_under(SIMULATED, world, schedule, prop)
            schedule, reason = followed.schedule, followed.wrong
            if reason not in self._errors:
                return None
        if self.required and not self.required <= set(map(sort_of, schedule)):
            return None
        if not rules.faults.allow(crashes_apart(schedule)):
            return None
        order, trips, ends = run.order_of(schedule), tuple(run.trips()), run.ends()
        work = len(schedule) + run.work - run.steps
        found = Failure(
            order, rules, schedule, reason_or_empty(reason), run.faults, trips, ends, run.now, work
        )
        if prop.divergence:
            found = replace(found, coming=run.world.in_flight)
        return self._stuck(found) if self.is_of_liveness else found

    def _run(self, run: OrderedRun) -> str | None:
        """Make `run`, and return the property's message at its end, or None."""
        run.follow()
        prop = self._broken.of
        is_settled = prop.has_diverged(run.world) or prop.judge_cycles(run.world) is not None
        if self.is_of_liveness or (self.needs_quiescence and not is_settled):
            run.settle(self._course.until, self.needs_quiescence)
        if self.is_of_liveness:
            is_early = run.now <= self.horizon
            return self._broken.of.judge(run.world) if is_early else None  # type: ignore[arg-type]
        run.finish()
        return None if run.broken is None or run.now > self._course.until else run.broken[1]

    def _is_alike(self, found: Failure) -> bool:
        """Return whether `found` has the failure of the original run."""
        if not self.is_of_liveness:
            verdict = partial(self._verdict_of, found)
            return self.same_failure.accepts(found.reason, len(found.schedule), verdict)
        # Another missed goal is not reported, because that run may just be too slow. For the same
        # reason even a goal of ours, whose failures are of one kind, must keep its words.
        if not self.same_failure.matches(found.reason):
            return False
        goal = found.reason.partition("\n")[0].partition(";")[0]
        words = set(_VALUES.sub("", goal).split())
        if self._words is None:
            self._words = words
        return words == self._words

    def continuation(self, prefix: Failure) -> tuple[Choice, ...]:
        """Return the steps that follow the stuck run `prefix`, up to `horizon`."""
        course = replace(self._course, until=self.horizon)
        made = guided_replay(
            self._world, self._broken.of, self._guide(prefix), course, decides=False
        )
        self.effort += len(made.schedule)
        return steps_after(prefix.schedule, prefix.now, made)

    def _guide(self, prefix: Failure) -> Guide:
        slow_syncs = prefix.rules.faults.slow_syncs
        return Guide(prefix.schedule, prefix.trips, prefix.ends, None, slow_syncs, True)

    def confirmed(self, prefix: Failure) -> Failure | None:
        """Return the stuck run `prefix` if it is still stuck at the current `horizon`."""
        with suppress(*_OTHER_FAILURES):
            found = self._stuck(prefix)
            if found is not None and self.same_failure.matches(found.reason):
                return found
        return None

    def _stuck(self, prefix: Failure) -> Failure | None:
        """Return `prefix` with its reason if the goal stays unmet from its end to `horizon`.

        The run goes on as the replay of its trace does.
        """
        prop, until = self._broken.of, self.horizon
        calm = until if self._course.calm is None else self._course.calm
        guide = self._guide(prefix)
        run = _Continuation(self._world, guide, steps_max=steps_allowed(self._broken.schedule))
        try:
            run.run(prefix.now / NS)
            if run.steps_recorded > len(prefix.schedule) + _SETUP_STEPS:
                return None
            run.recorder = None
            if not prop.liveness.stays and not unmet_after(run, [prop], (calm - run.now) / NS):
                return None
            run.run(max(0, calm - run.now) / NS)
            unmet = unmet_after(run, [prop], (until - run.now) / NS)
        finally:
            self.effort += len(prefix.schedule) + run.later_steps // _UNRECORDED
        reason, steps = unmet[0][1] if unmet else None, run.later_steps
        if reason is not None and self.gives_overtime:
            run.lift_limit()
            reason = reason_after_overtime(run, prop, (until - calm) / NS, reason)
            self.effort += min(_OVERTIME_EFFORT, (run.later_steps - steps) // _UNRECORDED)
        return None if reason is None else replace(prefix, reason=reason, later_steps=steps)


class _Continuation(GuidedSimulation):
    """A guided replay that only counts its steps once its recorder is removed."""

    later_steps = 0

    @property
    def steps_recorded(self) -> int:
        return len(self.recorder or ())

    def lift_limit(self) -> None:
        """Let the run take any number of steps, because overtime has its own limit."""
        self._steps_max = inf

    def _after_step(self, kind: Any, process: Any, source: str, what: Any, operation: Any) -> None:
        if self.recorder is not None:
            super()._after_step(kind, process, source, what, operation)
            return
        self.later_steps += 1
        if self.later_steps > self._steps_max:
            raise TooLong(f"{self.later_steps:,} steps by {self.seconds} s")
