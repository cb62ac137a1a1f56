"""Searches programs, and reads the approximations off the verdict."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim import World, bfs, check, quiescent
from happysim.model.note import NoteKind


def approximations_in(verdict: Any) -> set[str]:
    """Return the brief form of each approximation that `verdict` names."""
    return {each.brief for each in verdict.notes if each.kind is NoteKind.APPROXIMATION}


def searched(
    *processes: Any,
    read: Callable[[World], Any] = lambda world: world["ann"].result,
    **options: Any,
) -> tuple[list[Any], set[str]]:
    """Search a world. Return what `read` gives in its final states, and the approximations."""
    found = []

    @quiescent(lambda: World.of(*processes, **options))
    def ends(world: World) -> bool:
        if (result := read(world)) not in found:
            found.append(result)
        return True

    verdict = check(ends, by=bfs(), max_worlds=5000)
    assert verdict.holds, verdict
    return found, approximations_in(verdict)
