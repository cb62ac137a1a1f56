"""Applies the rule of `programs/horizon.py` to the states in which only daemons are left."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import Protocol

from happysim.errors import HappysimError
from happysim.model.program_node import RunPhase
from happysim.programs.config import ProgramConfig
from happysim.programs.horizon import Progress
from happysim.programs.schedulers.search.branches import branches
from happysim.programs.schedulers.search.daemon_cycles import DaemonCycles, Successor
from happysim.programs.schedulers.search.daemon_phase import DaemonPhase
from happysim.programs.schedulers.search.global_state import GlobalState, Visited
from happysim.programs.schedulers.search.option import Option
from happysim.programs.schedulers.search.picks import Mode, Picks
from happysim.programs.schedulers.search.timeline import EPOCH
from happysim.programs.schedulers.search.transition import Transition
from happysim.sandbox import error_marks

REPEATS = "the daemons only repeat their states"


class _Search(Protocol):
    """The part of `ProgramSearch` that `DaemonRule` needs."""

    known: dict[str, Visited]

    def store(self, transition: Transition) -> Visited: ...
    def try_option(self, state: GlobalState, option: Option, picks: Picks) -> Transition: ...
    def looking_ahead(self) -> AbstractContextManager[None]: ...


class DaemonRule:
    """Decides for `search` whether a run goes on, ends or is cut. `config` is any program's.

    `cycles` has, for each state in which a run may end by repeating, all states of its cycle.
    """

    def __init__(self, search: _Search, config: ProgramConfig) -> None:
        self._search, self._config = search, config
        self._graph = DaemonCycles(self._successors, self._offer_end, config.horizon)
        self.cycles: dict[str, Sequence[str]] = {}

    def visit(self, transition: Transition) -> Visited:
        """Return the state after `transition`, in which all programs but daemons have ended."""
        if self._ends_if_idle(transition):
            return self._search.store(transition)
        before = transition.daemons
        if before.phase is RunPhase.FINITE and not transition.is_disturbed:
            return self._search.store(transition)
        progress = Progress()
        if before.phase is RunPhase.COUNTED:
            progress = before.progress.after_step(transition.has_fired_timer)
        if self._is_at_horizon(transition, progress):
            transition.cut_at_horizon()
            # A random run compares no states, so it says nothing about the runs of the search.
            if not transition.is_live:
                self._config.notes.assumptions.add(self._config.horizon.note())
            return self._search.store(transition)
        if not transition.is_live and _is_worth_a_look(before.phase, progress):
            transition.daemons = DaemonPhase(RunPhase.FINITE, messages=before.messages)
            visited = self._search.store(transition)
            if self._graph.is_finite(visited.name, progress):
                return self._search.known[visited.name]
        transition.daemons = DaemonPhase(RunPhase.COUNTED, progress, before.messages)
        return self._search.store(transition)

    def _ends_if_idle(self, transition: Transition) -> bool:
        """End the run if nothing is left to do, and no node could change that. Return whether."""
        if self._config.others or not transition.is_idle:
            return False
        for local in transition.programs.values():
            if local.deadlock is not None:
                raise local.deadlock.with_traceback(None)
        transition.end()
        return True

    def _is_at_horizon(self, transition: Transition, progress: Progress) -> bool:
        horizon = self._config.horizon
        if transition.daemons.messages > horizon.timers:
            return True
        if transition.is_idle:
            return False
        is_timer_next = progress.timers >= horizon.timers and transition.may_fire_timer
        return progress.after_step(is_timer_next).is_beyond(horizon)

    def _successors(self, name: str) -> list[Successor] | None:
        """See `daemon_cycles.Expand`."""
        visited = self._search.known[name]
        # These states leave out the time, which a program might read after a fault or a message.
        if EPOCH in visited.state.timeline.events and (visited.faults or self._config.others):
            return None
        options = list(visited.options.values())
        without_faults = options[: len(options) - visited.faults]
        with self._search.looking_ahead():
            return _unless_raised(lambda: self._take_all(visited.state, without_faults))

    def _take_all(self, state: GlobalState, options: list[Option]) -> list[Successor] | None:
        successors = []
        for option in options:
            for branch in branches():
                transition = self._search.try_option(state, option, Picks(branch, Mode()))
                if transition.picks.is_partial or transition.records or transition.is_open:
                    return None
                self._ends_if_idle(transition)
                after = self._search.store(transition)
                successors.append(Successor(after.name, transition.has_fired_timer))
        return successors

    def _offer_end(self, cycle: Sequence[str]) -> None:
        """Let a run end in the states of `cycle` in which the fewest things are under way."""
        known = self._search.known
        activity = {name: _activity(known[name].state) for name in cycle}
        least = min(activity.values())
        for name in cycle:
            if activity[name] == least:
                end = Option(REPEATS, Transition.repeat, (self._config.daemons[0], name))
                known[name] = known[name]._replace(options={REPEATS: end, **known[name].options})
                self.cycles[name] = cycle


def _is_worth_a_look(before: RunPhase, progress: Progress) -> bool:
    """Return whether to look for cycles: at first, and then after 1, 2, 4 ... timers.

    A later look succeeds if too many states, or a reading of the clock, were only on the way.
    """
    if before is not RunPhase.COUNTED:
        return True
    return not progress.steps and progress.timers.bit_count() == 1


def _activity(state: GlobalState) -> tuple[bool, int]:
    """Return whether a program of `state` is busy, and how many events are due without a timer."""
    is_busy = any(local.is_busy for local in state.programs)
    return is_busy, sum(not event.is_timed for event in state.timeline.events if event.owner)


def _unless_raised(steps: Callable[[], list[Successor] | None]) -> list[Successor] | None:
    """Return the result of `steps`, or None if a program raises, which the search then reports."""
    try:
        return steps()
    except Exception as error:
        if isinstance(error, HappysimError) or not error_marks.PLACE.is_on(error):
            raise
        return None
