"""The steps of a program in one simulation: one instance runs on, and no state is fingerprinted."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar
from weakref import WeakMethod

from happysim.programs.packets import LETTER
from happysim.programs.scheduler import Scheduler
from happysim.programs.shims.files.virtual_disk import Disk
from happysim.programs.states.instance import Instance
from happysim.programs.states.lingering import LINGERING
from happysim.programs.states.live_steps import LiveLocal, LiveSteps
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.replay import Step
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.views.program_view import ProgramView
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.panics import exception_or_panic

_T = TypeVar("_T")
# A simulation has no end, so the instances of all but this many are closed. A replay rebuilds them.
_RUNS_MAX = 3
# Shared objects in C are compared after each of so many steps, and later after one in as many.
_YOUNG_STEPS = 32
# Determinism check: the run is replayed after these of a program's steps that send something.
_REPEATED = frozenset({1, 2, 3, 4, 8, 32})


class SimulatedSteps(LiveSteps):
    """Takes the steps of the program of `cache` in one simulation, whose clock is `now`."""

    _cache: TransitionCache

    def __init__(self, cache: TransitionCache, now: Callable[[], int] | None = None) -> None:
        super().__init__(cache, stabilizes=False, shows_tasks=False)
        self.known, self._now = {}, None if now is None else WeakMethod(now)
        self._down = LiveLocal("down", self)
        self._has_changed = False
        # The states before and after the steps since the last `_pause`, or None.
        self._first: Any = None
        self._last: Any = None

    def down(self, disk: Disk) -> LocalState:
        """Return the state of the program while it is not running, with the files in `disk`."""
        if self._down.disk != disk:
            self._down = LiveLocal("down", self)
            self._down.disk = disk
        return self._down

    def in_series(self, take_steps: Callable[..., _T], *args: Any) -> _T:
        """Return `take_steps(*args)`, between whose steps the program stays swapped in."""
        try:
            self._lingers = True
            result = take_steps(*args)
            self._pause()
        except BaseException:  # Not `finally`, because Ctrl-C or a budget may interrupt `_pause`.
            sandboxed(None, LINGERING.end)
            for instance in self._instances.values():
                instance.lingers = False
            self._pause()
            raise
        finally:
            self._lingers = False
        return result

    def step(self, local: LocalState, step_input: tuple[Any, ...], scheduler: Scheduler) -> Step:
        if LINGERING.run is None and self._last is not None:  # Another run has come between.
            self._pause()
        step = super().step(local, step_input, scheduler)
        self._first = self._first or local
        self._last = step.after
        if step.sent:
            cache = self._cache
            cache.sending_steps += 1
            if cache.sending_steps in _REPEATED:
                sandboxed(None, cache.encodings, step.after.first_path(), 0)
        # Histories and messages to nodes hold the user's objects, whose code may run next.
        has_letter = step.sent and any(packet.kind == LETTER for packet in step.sent)
        if has_letter or step.records or not self._lingers:
            self._pause()
        return step

    def _pause(self) -> None:
        """Evaluate the accessors after the latest step, and swap the program out."""
        first = self._first
        last = self._last
        self._first = self._last = None
        instance = self._instances.get(last)
        if instance is not None:
            instance.lingers = False
            if LINGERING.run is instance:
                sandboxed(None, instance.call_inside, self._evaluate_accessors, last, instance)
        if first is not None and not self._has_changed:
            self._has_changed = not self._looks_alike(first, last)
        if instance is not None and self._cache.walks.has_disturbed_loop(instance):
            self.close_instances()

    def _new_instance(self) -> Instance:
        runs = self._cache.simulated
        runs[:] = [*(each for each in runs if each is not self), self]
        while len(runs) > _RUNS_MAX:
            runs.pop(0).close_instances()
        made = super()._new_instance()
        made.clock_reader = self._now
        return made

    def _looks_alike(self, before: LiveLocal, after: LiveLocal) -> bool:
        """Return whether the program runs in both states, and each accessor gives equal values."""
        if not (_is_running(before) and _is_running(after)):
            return False
        lacking = before.lacking & after.lacking
        try:
            return all(
                key in lacking or before.results[key] == after.results[key]
                for key in self.accessors
            )
        except exception_or_panic():  # An accessor has raised, or its values cannot be compared.
            return False

    def accessed(self, local: LocalState) -> ProgramView | None:
        """Return a view of `local` for accessors, or None if `take_change` does not cover it."""
        is_covered = _is_running(local) and not self._cache.config.is_app
        return ProgramView(self._cache, local) if is_covered else None

    def take_change(self) -> bool:
        """Return whether an accessor may give another value than at the last call.

        If so, all that depends on one must read it again, because the others are then dropped.
        """
        has_changed, self._has_changed = self._has_changed, False
        if has_changed:
            self.accessors.clear()
        return has_changed

    def _is_audited(self) -> bool:
        return self._cache.live_count < _YOUNG_STEPS or not self._cache.live_count % _YOUNG_STEPS

    def _name(self, instance: Instance) -> str:
        cache, loop = self._cache, instance.loop
        cache.has_threads |= bool(loop.threads.all)
        cache.live_count += 1
        cache.walks.after_step(instance, cache.live_count)
        return f"live {len(self.known)}"


def _is_running(local: LocalState) -> bool:
    return type(local) is LiveLocal and local.is_up and not local.is_done
