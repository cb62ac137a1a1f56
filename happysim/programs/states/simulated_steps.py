"""The steps of a program in one simulation: one instance runs on, and no state is fingerprinted.

A fingerprint also reveals sets whose order depends on addresses, and weak references. Here a walk
over the program's objects looks for those, but only while the program is young or larger than
ever, and then ever more rarely.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable
from contextlib import suppress
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any
from weakref import WeakMethod, ref

from happysim.programs.errors import StartAgain
from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.heap.places import Items
from happysim.programs.heap.stable_hashes import unstable_in_sets
from happysim.programs.loop import Future, Task
from happysim.programs.scheduler import Scheduler
from happysim.programs.shims.files.virtual_disk import Disk
from happysim.programs.states.fingerprinter import FRAGILE, NOT_MISSED
from happysim.programs.states.instance import Instance
from happysim.programs.states.live_steps import LiveLocal, LiveSteps
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.replay import Step
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.views.program_view import ProgramView
from happysim.programs.threads.fingerprint import paused, read_stack
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.panics import exception_or_panic

# A simulation has no end, so the instances of all but this many are closed. A replay rebuilds them.
_RUNS_MAX = 3
# A program's objects are walked after each of its first steps. Shared objects in C are compared
# then too, and later after one step in as many.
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

    def down(self, disk: Disk) -> LocalState:
        """Return the state of the program while it is not running, with the files in `disk`."""
        if self._down.disk != disk:
            self._down = LiveLocal("down", self)
            self._down.disk = disk
        return self._down

    def step(self, local: LocalState, step_input: tuple[Any, ...], scheduler: Scheduler) -> Step:
        step, cache = super().step(local, step_input, scheduler), self._cache
        if step.after in self._instances and self._disturbs_a_loop(self._instances[step.after]):
            self.close_instances()
        cache.sending_steps += bool(step.sent)
        if step.sent and cache.sending_steps in _REPEATED:
            sandboxed(None, cache.encodings, step.after.first_path(), 0)
        return step

    def _disturbs_a_loop(self, instance: Instance) -> bool:
        """Return whether `instance` was iterating over a container when that was swapped out.

        An iterator holds a reference, so the search for one is repeated only for a new count.
        """
        held = [e.owner for e in instance.changed if type(e) is Items or not e.is_namespace]
        counts = {id(e): sys.getrefcount(e) for e in held if not issubclass(type(e), list)}
        if counts.items() <= self._cache.unlooped:
            return False
        found: Any = instance.call_inside(sandboxed, None, _objects_of, instance)
        loops = [
            e for e in found if type(e) in FRAGILE and counts.keys() & map(id, gc.get_referents(e))
        ]
        self._cache.unlooped.update(() if loops else counts.items())
        return not all(instance.call_inside(_has_kept_its_place, each) for each in loops)

    def _new_instance(self) -> Instance:
        runs = self._cache.simulated
        runs[:] = [*(each for each in runs if each is not self), self]
        while len(runs) > _RUNS_MAX:
            runs.pop(0).close_instances()
        made = super()._new_instance()
        made.clock_reader = self._now
        return made

    def _record(self, instance: Instance, *step: Any) -> Step:
        made = super()._record(instance, *step)
        self._has_changed = self._has_changed or not self._looks_alike(made.move.before, made.after)
        return made

    def _looks_alike(self, before: LocalState, after: LocalState) -> bool:
        """Return whether the program runs in both states, and each accessor gives equal values."""
        if not (_is_running(before) and _is_running(after)):
            return False
        try:
            return all(before.results[key] == after.results[key] for key in self.accessors)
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
        count = cache.live_count = cache.live_count + 1
        size = len(loop.tasks) + len(loop.threads.all) + len(loop.network.ends)
        if count <= _YOUNG_STEPS or size > cache.largest or not count & (count - 1):
            found = _objects_of(instance)
            # The collector must not clear weak references between steps, so their targets are kept
            # until the next. A program with an object that only they reach is walked every time.
            weak = [ref.__call__(each) for each in found if issubclass(type(each), ref)]
            instance.reads[ref] = weak = [e for e in weak if not issubclass(type(e), NOT_MISSED)]
            is_lost = {*map(id, weak)}.difference(map(id, found), cache.isolation.reachable.names)
            cache.largest = -1 if is_lost or cache.largest < 0 else max(size, cache.largest)
            if kinds := unstable_in_sets(found, cache.isolation.reachable.names):
                cache.isolation.stabilize(kinds)
                raise StartAgain
        return f"live {len(self.known)}"


def _is_running(local: LocalState) -> bool:
    return type(local) is LiveLocal and local.is_up and not local.is_done


def _objects_of(instance: Instance) -> list[Any]:
    """Return the objects that the run `instance` has made, and that it can still reach."""
    loop, old = instance.loop, instance.isolation.reachable.names
    found: list[Any] = [at.changes(held) for at, held in instance.isolation.changed().items()]
    found += loop.tasks, loop._ready, loop.pending
    with suppress(Opaque):
        found += [
            e for each in paused(loop.threads) for e in read_stack(each)[0] if id(e) not in old
        ]
    seen = set(map(id, found))
    for each in found:
        kind = type(each)
        if issubclass(kind, type | ModuleType | FrameType | CodeType):
            continue
        if str(kind.__module__).startswith("happysim.") and kind not in (Task, Future):
            continue
        for held in each.__closure__ or () if kind is FunctionType else gc.get_referents(each):
            if gc.is_tracked(held) and (address := id(held)) not in seen and address not in old:
                seen.add(address)
                found.append(held)
    return found


def _has_kept_its_place(iterator: Any) -> bool:
    """Return whether `iterator` is of a plain dict, from which no earlier key was deleted."""
    with suppress(RuntimeError):
        is_plain = type(iterator).__name__.startswith("dict_")
        return is_plain and len(iterator.__reduce__()[1][0]) == iterator.__length_hint__()
    return False
