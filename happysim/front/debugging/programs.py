"""Repeats the steps of a run's programs, each program on one instance from start to end."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from happysim.model.choice import Choice
from happysim.programs.states.instance import BEGIN, Running
from happysim.programs.states.local_state import Local
from happysim.programs.states.replay import (
    Diverged,
    Recorded,
    happen,
    mark_threads,
    put_in_order,
    recorder,
    replay,
)
from happysim.programs.states.transition_cache import States
from happysim.step.local_step import Event
from happysim.worlds.lookup import find_uncached
from happysim.worlds.world import World


class _Taken(list[Recorded]):
    """Collects the moves of one program in a list that all programs share, to keep their order."""

    def __init__(self, states: States, shared: list[tuple[States, Recorded]]) -> None:
        self.states, self.shared = states, shared

    def append(self, move: Recorded) -> None:
        self.shared.append((self.states, move))


def moves_of(world: World, choice: Choice, event: Event) -> list[tuple[States, Recorded]]:
    """Return what the programs do if `choice` is taken in `world`."""
    tables: Any = world.tables
    slot, moves = tables.slot_of[choice.node], list[tuple[States, Recorded]]()
    for states in tables.programs.states.values():
        states.taken = _Taken(states, moves)
    try:
        if slot in tables.joint:
            find_uncached(world, choice)
        else:
            with tables.programs.following(choice.choosing):
                state = tables.states[slot].values[world.state_number(slot)]
                tables.processes[slot].run(state, event)
    finally:
        for states in tables.programs.states.values():
            states.taken = None
    return moves


class Instances:
    """One running instance of each program. `on_thread` is called in each thread that they start.

    `latest` is the instance that has run last, and `error` what it has raised.
    """

    def __init__(self, on_thread: Callable[[], None]) -> None:
        self.on_thread = on_thread
        self.latest: Running | None = None
        self.error: Exception | None = None
        # With the state that it is in, or None if it cannot go on from there.
        self._running: dict[States, tuple[Running, Local | None]] = {}

    def repeat(
        self, states: States, move: Recorded, observed: AbstractContextManager[object]
    ) -> None:
        """Make `move` inside `observed`. Raises `HappysimError` if the program diverges."""
        running, local = self._running.get(states, (None, None))
        if running is None or local is not move.before or move.happened[0] == BEGIN:
            running = self._rebuilt(states, move)
        self.latest = running
        self._running[states] = running, move.after if move.continues else None
        with observed, running:
            self.error = happen(running, move.happened, recorder(running, move.answers))
            if type(self.error) is not type(move.error):
                raise Diverged(f"it raised {self.error!r} instead of {move.error!r}")
            if self.error is None:
                if len(running.keys) != len(move.order):
                    raise Diverged("it waits for other events")
                mark_threads(running, move.before, move.happened, move.answers)
                put_in_order(running, move)

    def _rebuilt(self, states: States, move: Recorded) -> Running:
        self._close(states)
        running = Running(states.isolation)
        self._running[states] = running, None
        prepare = running.loop.threads.prepare
        assert prepare is not None

        def prepare_thread() -> None:
            prepare()
            self.on_thread()

        running.loop.threads.prepare = prepare_thread
        if move.happened[0] != BEGIN:
            with running:
                replay(running, move.before.first_way())
        return running

    def _close(self, states: States) -> None:
        if states in self._running:
            with self._running.pop(states)[0] as running:
                running.close()

    def close(self) -> None:
        """Discard all instances."""
        for states in list(self._running):
            self._close(states)
