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
    """Collects the moves of one program in a list that all programs share, to keep their order."""

    def __init__(
        self, states: TransitionCache, shared: list[tuple[TransitionCache, Recorded]]
    ) -> None:
        self.states, self.shared = states, shared

    def append(self, move: Recorded) -> None:
        self.shared.append((self.states, move))


def moves_in(
    programs: Iterable[TransitionCache], take: Callable[[], object]
) -> list[tuple[TransitionCache, Recorded]]:
    """Return what `programs` do while `take` takes a step."""
    moves, programs = list[tuple[TransitionCache, Recorded]](), [*programs]
    for states in programs:
        states.taken = _Taken(states, moves)
    try:
        take()
    finally:
        for states in programs:
            states.taken = None
    return moves


class Instances:
    """One running instance of each program.

    `on_thread` is called in each thread that they start, and `on_instance` with each new instance.
    `latest` is the instance that has run last, and `error` what it has raised.
    """

    def __init__(
        self, on_thread: Callable[[], None], on_instance: Callable[[Instance], object] = id
    ) -> None:
        self.on_thread, self.on_instance = on_thread, on_instance
        self.latest: Instance | None = None
        self.error: Exception | None = None
        # With the state that it is in, or None if it cannot go on from there.
        self._running: dict[TransitionCache, tuple[Instance, LocalState | None]] = {}

    def repeat(
        self, states: TransitionCache, move: Recorded, observed: AbstractContextManager[object]
    ) -> None:
        """Make `move` inside `observed`. Raises `HappysimError` if the program diverges."""
        running, local = self._running.get(states, (None, None))
        if running is None or local is not move.before or move.happened[0] == BEGIN:
            running = self._rebuilt(states, move)
        self.latest = running
        self._running[states] = running, move.after if move.continues else None
        with running, observed:
            self.error = happen(running, move.happened, recorder(running, move.answers))
            if type(self.error) is not type(move.error):
                raise Diverged(f"it raised {self.error!r} instead of {move.error!r}")
            if self.error is None:
                if len(running.keys) != len(move.order):
                    raise Diverged("it waits for other events")
                mark_threads(running, move.before, move.happened, move.answers)
                put_in_order(running, move)

    def _rebuilt(self, states: TransitionCache, move: Recorded) -> Instance:
        self._close(states)
        running = Instance(states.isolation)
        self._running[states] = running, None
        prepare = running.loop.threads.prepare
        assert prepare is not None

        def prepare_thread() -> None:
            prepare()
            self.on_thread()

        running.loop.threads.prepare = prepare_thread
        self.on_instance(running)
        if move.happened[0] != BEGIN:
            with running:
                replay(running, move.before.first_way())
        return running

    def _close(self, states: TransitionCache) -> None:
        if states in self._running:
            with self._running.pop(states)[0] as running:
                running.close()

    def close(self) -> None:
        """Discard all instances."""
        for states in list(self._running):
            self._close(states)
