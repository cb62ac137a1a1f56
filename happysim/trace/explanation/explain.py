"""Tries the changes to a counterexample one by one, up to a limit on their work."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Protocol

from happysim.errors import HappysimError, InternalError
from happysim.model.choice import Choice
from happysim.search.liveness.lassos import in_space
from happysim.search.schedule import Run, initial_world
from happysim.spec.property import Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken
from happysim.step.call_limit import CallTooLong, can_limit_calls, limited
from happysim.trace.explanation.candidates import (
    Delays,
    deviations_of,
    faults_of,
    messages_of,
    repeats_of,
)
from happysim.trace.explanation.endings import LivenessEnding, SafetyEnding
from happysim.trace.explanation.replays import SearchedReplays
from happysim.trace.needs import Delay, Explanation, Fault, Message, Need, Schedule

# In cached steps. That is about a second of CPU time.
WORK_MAX = 30_000
# The limit would allow only a few replays of a longer run.
_STEPS_MAX = 1_000
# A changed run may reach a handler that never returns. It is ended after this CPU time.
_HANG_SECONDS = 10.0


class Replays(Protocol):
    """Replays one counterexample with changes."""

    @property
    def work(self) -> float:
        """The work so far, in cached steps. It does not depend on earlier searches."""

    def fails_unchanged(self) -> bool:
        """Return whether a replay without a change fails. If not, a pass would show nothing."""

    def passing_run(self, cause: Fault | Delay) -> Schedule | None:
        """Return the run without `cause`, if the scenario allows it and it passes."""


def explain(verdict: Broken, run: Run) -> Explanation:
    """Return what `run`, the counterexample of `verdict`, needs."""
    tables = run.world.tables
    may_hang = tables.call_seconds is not None
    is_long = len(run.schedule) > _STEPS_MAX
    is_costly = tables.has_programs or tables.externals or may_hang or is_long
    has_candidates = not is_costly and run.schedule and (faults_of(run) or messages_of(run))
    found = _replayed(verdict, run) if has_candidates else None
    found = found or Explanation(other_faults=tuple(faults_of(run)))
    other_faults = sorted([*found.other_faults, *deviations_of(run)])
    return replace(found, other_faults=tuple(other_faults))


def _replayed(verdict: Broken, run: Run) -> Explanation | None:
    world = initial_world(verdict.of.scenario, verdict.start)
    if verdict.rules.kind is RunKind.SIMULATED:
        from happysim.trace.explanation import simulated  # noqa: PLC0415 - seldom needed

        return _Trials(run, simulated.SimulatedReplays(verdict, run, world)).explanation()

    def explained(ending: SafetyEnding | LivenessEnding) -> Explanation | None:
        return _Trials(run, SearchedReplays(run, world, ending)).explanation()

    if verdict.cycle is not None:
        return in_space(
            verdict.of,
            world,
            verdict.rules.beyond_bound(),
            lambda space: explained(LivenessEnding(verdict, world, space)),
        )
    if verdict.of.sort is Sort.EVENTUALLY:  # Without its times, a simulated run has no deadline.
        return None
    with world.tables.using_up(True):
        return explained(SafetyEnding(verdict, world))


class _Trials:
    """Collects the needs of `run` that its `replays` confirm."""

    def __init__(self, run: Run, replays: Replays) -> None:
        self._run = run
        self._replays = replays
        self._passing_run = replays.passing_run
        if can_limit_calls():
            self._passing_run = limited(replays.passing_run, _HANG_SECONDS)
        self._messages = messages_of(run)
        self._lies = [run.schedule[fault.steps[0] - 1] for fault in deviations_of(run)]
        self._fixed_picks = self._lies
        if run.kind is RunKind.SIMULATED:  # A step that has moved in time picks at random.
            self._fixed_picks = [step for step in run.schedule if step.choosing]
        self._faults: list[Need] = []
        self._delays: dict[Message, Need] = {}
        self._is_cut_short = False

    def explanation(self) -> Explanation | None:
        try:
            if not self._replays.fails_unchanged():
                return None
        except InternalError:
            raise
        except HappysimError:  # The failure is an error in the model, which ends any replay.
            return None
        other_faults = [fault for fault in faults_of(self._run) if not self._try_fault(fault)]
        for repeat in repeats_of(self._run):
            self._try_fault(repeat)
        delays = Delays(self._run, self._messages)
        self._try_delays(delays.overtaken)
        self._try_delays(delays.unanswered)
        # Most races only decide who plays which part. They are the cause if nothing else is.
        if not (self._faults or self._delays or self._lies):
            self._try_delays(delays.outrun)
        in_order = sorted(self._delays.values(), key=lambda need: need.cause.steps[::-1])
        needs = (*self._faults, *in_order)
        return Explanation(needs, tuple(other_faults), True, self._is_cut_short)

    def _try_fault(self, fault: Fault) -> bool:
        need = self._first_need([fault])
        if need is not None:
            self._faults.append(need)
        return need is not None

    def _try_delays(self, delays_of: Callable[[Message], Iterable[Delay]]) -> None:
        for message in self._messages:
            if message not in self._delays and not self._is_cut_short:
                delays = (delay for delay in delays_of(message) if self._is_new(delay))
                need = self._first_need(delays)
                if need is not None:
                    self._delays[message] = need

    def _is_new(self, delay: Delay) -> bool:
        """Return False if a known need explains `delay`, or the timer that it is about."""
        if delay.of_reply and any(delay.before in e.cause.steps[1:] for e in self._delays.values()):
            return False
        return not any(message in self._delays for message in delay.ahead)

    def _first_need(self, causes: Iterable[Fault | Delay]) -> Need | None:
        for cause in causes:
            if self._is_cut_short or self._replays.work >= WORK_MAX:
                self._is_cut_short = True
                return None
            try:
                passing_run = self._passing_run(cause)
            except CallTooLong:
                self._is_cut_short = True
                return None
            except InternalError:
                raise
            except HappysimError:  # The changed run is impossible, or has another bug.
                continue
            if passing_run is not None and not self._changes_a_pick(passing_run):
                return Need(cause, passing_run)
        return None

    def _changes_a_pick(self, changed: Schedule) -> bool:
        """Return whether a lie or another pick differs in `changed`: that is a second change."""
        for fixed in self._fixed_picks:
            picks = {step.choosing for step in changed if _event_of(step) == _event_of(fixed)}
            if picks and fixed.choosing not in picks:
                return True
        return False


def _event_of(step: Choice) -> Choice:
    return Choice(step.kind, step.node, step.source, step.what)
