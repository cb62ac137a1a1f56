"""Replays a run on new instances of its programs, to record their activity for diagrams."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from types import FrameType
from typing import Any

from happysim.content.overriding import overriding
from happysim.errors import HappysimError
from happysim.model.drawn import Drawn
from happysim.model.program_step import Activity, Cause, Observation, Slice
from happysim.programs.observing.actors import Actors
from happysim.programs.observing.instances import Instances, moves_in
from happysim.programs.observing.observer import Observer
from happysim.programs.states.instance import BEGIN, Instance
from happysim.programs.states.replay import Recorded
from happysim.programs.states.transition_cache import TransitionCache
from happysim.sandbox.cpython import profiling
from happysim.sandbox.debugger import PROMPT


@contextmanager
def observing(programs: Iterable[TransitionCache]) -> Iterator[Observation]:
    """Yield an `Observation`, which repeats steps of `programs` under a profiler.

    The programs' breakpoints are skipped meanwhile.
    """
    observation = _Observation([*programs])
    with overriding(PROMPT, "may_stop", lambda: False), closing(observation.instances):
        yield observation


class _Observation:
    def __init__(self, programs: list[TransitionCache]) -> None:
        self._programs = programs
        self.instances = Instances(partial(sys.setprofile, self._profile), self._attach)
        self._actors: dict[str, Actors] = {}
        self._starts = Counter[str]()
        self._observers: dict[str, Observer] = {}
        self._current: Observer | None = None
        self._slices: list[Slice] = []

    def step(self, take: Callable[[], object], reads_values: bool) -> Activity:
        causes: list[Cause | None] = []
        slices: list[Slice] = []
        draws: list[Drawn] = []
        for cache, move in moves_in(self._programs, take):
            name = cache.config.name
            if move.step_input[0] == BEGIN or name not in self._actors:
                self._actors[name] = Actors(name, self._starts[name], cache.config.ownership)
                self._starts[name] += 1
            with self._profiled():
                observed = self._observed(name, move, reads_values, causes)
                self.instances.repeat(cache, move, observed)
            if (failure := self._observers[name].failure) is not None:
                raise HappysimError(f"happysim could not observe it: {failure!r}") from failure
            slices += self._slices
            draws += self._observers[name].draws
        return Activity(next(iter(causes), None), tuple(slices), tuple(draws))

    def _attach(self, instance: Instance) -> None:
        name = instance.config.name
        self._current = self._observers[name] = Observer(instance, self._actors[name], self._slices)

    def _profile(self, frame: FrameType, event: str, argument: Any) -> None:
        if self._current is not None:
            self._current.profile(frame, event, argument)

    @contextmanager
    def _profiled(self) -> Iterator[None]:
        with profiling(self._profile):
            try:
                yield
            finally:
                self._current = None

    @contextmanager
    def _observed(
        self, name: str, move: Recorded, reads_values: bool, causes: list[Cause | None]
    ) -> Iterator[None]:
        """Record what the program `name` does during the recorded step `move`.

        Append to `causes` the task or thread that the step wakes, or None. With `reads_values`,
        also record changes of variables. This context is entered inside the program, after any
        replay that leads to `move`.
        """
        observer = self._current = self._observers[name]
        self._slices.clear()
        observer.draws.clear()
        with observer.guarded():
            observer.read_values(reads_values)
            causes.append(observer.cause(*move.step_input[:2]))
        yield
        with observer.guarded():
            observer.flush()
        self._current = None
