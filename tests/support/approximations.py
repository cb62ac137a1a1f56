"""Searches programs, and reads the approximations off the verdict."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from happysim import World, bfs, check, quiescent
from happysim.model.note import FEWER_ORDERS, Note, NoteKind
from happysim.spec.verdict import without_doubts


def approximations_in(verdict: Any) -> set[str]:
    """Return the brief form of each approximation that the search of `verdict` has relied on."""
    gaps = verdict.of.scenario.tables.programs.notes.gaps
    notes = (*verdict.notes, *(gap for gap in gaps if isinstance(gap, Note)))
    return {
        note.brief
        for note in notes
        if note.kind is NoteKind.APPROXIMATION
        or note.detail == FEWER_ORDERS
        or note.brief.endswith((" ignored", " in INFO"))
    }


def as_emulated(verdict: Any) -> Any:
    """Return `verdict` without its doubts about approximations, for a test of the emulation."""
    doubts = getattr(verdict, "doubts", ())
    if all(doubt.kind is NoteKind.APPROXIMATION for doubt in doubts):
        return replace(without_doubts(verdict), notes=verdict.notes)
    return verdict


def is_complete(verdict: Any) -> bool:
    """Return whether the search has found no violation in any state, whatever it approximates."""
    verdict = as_emulated(verdict)
    if not verdict.unknown:
        return bool(verdict.holds)
    return verdict.is_sampled and not (
        verdict.doubts or verdict.of.scenario.tables.programs.has_large_draws
    )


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
    assert is_complete(verdict), verdict
    return found, approximations_in(verdict)
