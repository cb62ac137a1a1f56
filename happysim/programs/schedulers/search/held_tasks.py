"""Finds the failed tasks that a daemon holds forever, in the graph of a search."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping

from happysim.content.reachability import reachable_from
from happysim.model.note import Note
from happysim.model.program_node import RunPhase
from happysim.programs.schedulers.search.global_state import Visited


def held_task_notes(
    known: Mapping[str, Visited],
    steps: Iterable[tuple[str, str, str]],
    cycle_of: Callable[[str], list[Visited]],
) -> Iterator[Note]:
    """Yield the doubt about each failed task that, from some state on, no run reads.

    `known` has the visited states by name. Each of `steps` is (state, choice, next state).
    `cycle_of` returns the states that the daemons repeat after the last state of a run.
    """
    doubts = {note for visited in known.values() for note in _held_in(visited)}
    if not doubts:
        return
    before, taken = defaultdict(list), defaultdict(set)
    for name, text, after in steps:
        before[after].append(name)
        taken[name].add(text)

    def may_read(name: str, note: Note) -> bool:
        visited = known[name]
        if visited.state.daemons.phase is RunPhase.REPEATED:
            return any(note not in _held_in(later) for later in cycle_of(name))
        # An untried option may read it, and so may a step beyond the horizon.
        return note not in _held_in(visited) or len(taken[name]) < max(1, len(visited.options))

    for note in sorted(doubts):
        if known.keys() - reachable_from([name for name in known if may_read(name, note)], before):
            yield note


def _held_in(visited: Visited) -> list[Note]:
    return [note for local in visited.state.programs for note in local.held]
