"""Repeats the steps of a run's programs, each program on one instance from start to end."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager

from happysim.programs.states.instance import BEGIN, Instance
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.replay import (
    Diverged,
    Recorded,
    happen,
    mark_threads,
    put_in_order,
    recorder,
    replay,
)
from happysim.programs.states.transition_cache import TransitionCache


class _Taken(list[Recorded]):
    """Forwards each step that one program takes to the list `shared`, which orders all programs."""

    def __init__(
        self, cache: TransitionCache, shared: list[tuple[TransitionCache, Recorded]]
    ) -> None:
        self.cache, self.shared = cache, shared

    def append(self, move: Recorded) -> None:
        self.shared.append((self.cache, move))


def moves_in(
    programs: Iterable[TransitionCache], take: Callable[[], object]
) -> list[tuple[TransitionCache, Recorded]]:
    """Call `take`, which takes one step of the world, and return the steps of `programs` in it.

    Each is returned with the cache of its program, in the order in which they were taken.
    """
    moves, programs = list[tuple[TransitionCache, Recorded]](), [*programs]
    for cache in programs:
        cache.taken = _Taken(cache, moves)
    try:
        take()
    finally:
        for cache in programs:
            cache.taken = None
    return moves


class Instances:
    """One running instance of each program, on which the steps of a counterexample are repeated.

    `on_thread` is called in each thread that an instance starts, and `on_instance` with each new
    instance. `latest` is the instance that has run last, and `error` is its exception, if any.
    """

    def __init__(
        self, on_thread: Callable[[], None], on_instance: Callable[[Instance], object] = id
    ) -> None:
        self.on_thread, self.on_instance = on_thread, on_instance
        self.latest: Instance | None = None
        self.error: Exception | None = None
        # Each instance with its current state, or with None if it cannot continue from there.
        self._instances: dict[TransitionCache, tuple[Instance, LocalState | None]] = {}

    def repeat(
        self, cache: TransitionCache, move: Recorded, observed: AbstractContextManager[object]
    ) -> None:
        """Run the recorded step `move` of the program of `cache`, inside the context `observed`.

        Raises `HappysimError` if the program behaves differently.
        """
        instance, local = self._instances.get(cache, (None, None))
        if instance is None or local is not move.before or move.step_input[0] == BEGIN:
            instance = self._rebuilt(cache, move)
        self.latest = instance
        self._instances[cache] = instance, move.after if move.continues else None
        with instance, observed:
            self.error = happen(instance, move.step_input, recorder(instance, move.answers))
            if type(self.error) is not type(move.error):
                raise Diverged(f"it raised {self.error!r} instead of {move.error!r}")
            if self.error is None:
                if len(instance.keys) != len(move.order):
                    raise Diverged("it waits for other events")
                mark_threads(instance, move.before, move.step_input, move.answers)
                put_in_order(instance, move)

    def _rebuilt(self, cache: TransitionCache, move: Recorded) -> Instance:
        self._close(cache)
        instance = Instance(cache.isolation)
        self._instances[cache] = instance, None
        prepare = instance.loop.threads.prepare
        assert prepare is not None

        def prepare_thread() -> None:
            prepare()
            self.on_thread()

        instance.loop.threads.prepare = prepare_thread
        self.on_instance(instance)
        if move.step_input[0] != BEGIN:
            with instance:
                replay(instance, move.before.first_path())
        return instance

    def _close(self, cache: TransitionCache) -> None:
        if cache in self._instances:
            self._instances.pop(cache)[0].discard()

    def close(self) -> None:
        """Discard all instances."""
        for cache in list(self._instances):
            self._close(cache)
