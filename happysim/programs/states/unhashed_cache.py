"""The transition cache of a simulated program, which names each state by its input history.

The states of a simulation include its time, so no search merges them, and a trace holds no
fingerprint. To confirm, save or draw a run, one instance therefore runs on, as in the simulation,
and its heap is not hashed.

A property's read can change a program, as a lookup in a `defaultdict` does. So that instance is
never read. Properties read another one that repeats its steps, which also checks their determinism.
"""

from __future__ import annotations

from typing import Any
from weakref import ref

from happysim.model.program_control import RunsDiffer
from happysim.programs.config import ProgramConfig
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.instance import Instance
from happysim.programs.states.live_steps import LiveLocal
from happysim.programs.states.local_state import LocalState, Move
from happysim.programs.states.recording_scheduler import Answer
from happysim.programs.states.replay import Recorded, by_history, catch_up
from happysim.programs.states.run_objects import RunWalks
from happysim.programs.states.transition_cache import TransitionCache

# Enough for a property that compares two states, beside the first and the last state of a run.
_INSTANCES_MAX = 4
# The limit on those into which a proxy still points, and on all their threads.
_HELD_MAX = 500
_THREADS_MAX = 1200
# A replay has one run in which to notice an unstable set. So it also walks so many objects a step.
_OBJECTS_PER_STEP = 50


class UnhashedCache(TransitionCache):
    """The cached steps of the simulated program `config`."""

    def __init__(self, config: ProgramConfig, renumbers: bool = False) -> None:
        super().__init__(config, renumbers)
        self._stepping = _PathInstances(self.walks)
        self._reading = _PathInstances(self.walks)
        self._steps_to_walk = 0

    def _nearest(self, local: LocalState) -> tuple[Instance | None, list[Move]]:
        return self._stepping.take_nearest(local)

    def _keep(self, local: LocalState, instance: Instance) -> None:
        self._stepping.keep(local, instance)

    def _record(
        self,
        instance: Instance,
        before: LocalState,
        step_input: tuple[Any, ...],
        answers: list[Answer],
    ) -> tuple[Recorded, bool]:
        # The simulation has compared the shared objects in C, so that is seldom done here.
        self.isolation.check(is_thorough=self._steps_to_walk <= 0 and not self.live_count)
        fingerprinter = Fingerprinter(instance, self.renumbers)
        return self._store_by_history(fingerprinter, before, step_input, answers)

    def _store_by_history(
        self,
        fingerprinter: Fingerprinter,
        before: LocalState,
        step_input: tuple[Any, ...],
        answers: list[Answer],
    ) -> tuple[Recorded, bool]:
        """Finish `_record` with a new state that is named by its inputs."""
        instance = fingerprinter.instance
        self.has_threads |= bool(instance.loop.threads.all)
        self._steps_to_walk -= 1
        # If a simulation has run this program, the replay only continues its rarer walks.
        is_due = self._steps_to_walk < 0 and not self.live_count
        if size := self.walks.after_step(instance, self.live_count + len(self.known), is_due):
            self._steps_to_walk = size // _OBJECTS_PER_STEP
        after = LocalState(by_history(before, step_input, answers))
        move = self._move(fingerprinter, before, after, step_input, answers)
        fingerprinter.fill(after, None if instance.has_turned else before.tasks)
        after.incoming.append(move)
        self.known[after.name] = after
        return move, after.is_up

    def _check(self, local: LocalState) -> None:
        if not self.live_count:  # Otherwise this run is itself the repeat of a simulation.
            self.encodings(local.first_path(), last=0)

    def instance_at(self, local: LocalState) -> Instance:
        """Return an instance in the state `local`, for a property to read."""
        if type(local) is LiveLocal:
            return local.run.instance_at(local)
        while (instance := self._reading.at(local)) is None:
            earlier, path = self._reading.take_nearest(local)
            instance = earlier or Instance(self.isolation)
            try:
                if catch_up(instance, path, self.divergence):
                    self._reading.keep(local, instance)
            except RunsDiffer:
                if earlier is None:  # Otherwise a read may have changed it.
                    raise
        return instance

    def close(self) -> None:
        """Close all live instances."""
        self._stepping.close()
        self._reading.close()
        super().close()


class _PathInstances:
    """A few paused instances, by their states. Each state has only one path to it."""

    def __init__(self, walks: RunWalks) -> None:
        self._walks = walks
        self._instances: dict[LocalState, Instance] = {}

    def at(self, local: LocalState) -> Instance | None:
        """Return the instance in the state `local`, or None."""
        return self._instances.get(local)

    def items(self) -> list[tuple[LocalState, Instance]]:
        """Return each state with its instance."""
        return list(self._instances.items())

    def take_nearest(self, local: LocalState) -> tuple[Instance | None, list[Move]]:
        """Remove the last instance on the path to `local`; return it and the steps to replay.

        The instance is None if the caller has to start a new one.
        """
        path: list[Move] = []
        while local.incoming:
            instance = self._instances.get(local)
            if instance is not None and not _is_held(instance):
                del self._instances[local]
                if not self._walks.has_disturbed_loop(instance):
                    return instance, path[::-1]
                instance.discard()
            path.append(local.incoming[0])
            local = path[-1].before
        return None, path[::-1]

    def keep(self, local: LocalState, instance: Instance) -> None:
        """Store `instance`, which is in the state `local`, and close the oldest of too many."""
        self._instances[local] = instance
        free = [state for state, kept in self._instances.items() if not _is_held(kept)]
        for state in free[:-_INSTANCES_MAX]:
            self._instances.pop(state).discard()
        most = min(_HELD_MAX, 1 + _THREADS_MAX // max(1, len(instance.loop.threads.all)))
        for state in list(self._instances)[:-most]:
            self._instances.pop(state).discard()

    def close(self) -> None:
        while self._instances:
            self._instances.popitem()[1].discard()


def _is_held(instance: Instance) -> bool:
    """Return whether a property may still read `instance` in its present state."""
    if instance.loop.is_entered:
        return True
    # Cached reads hold proxies too. The key `ref` is that of `keep_weak_targets`.
    instance.reads = {ref: instance.reads[ref]} if ref in instance.reads else {}
    return bool(instance.proxies)
