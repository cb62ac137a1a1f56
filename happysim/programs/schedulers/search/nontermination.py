"""Nontermination check: finds states from which a program can never end, although timers fire."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from happysim.content.reachability import reachable_from
from happysim.model.note import Note, NoteKind
from happysim.programs.config import ProgramConfig


def nontermination_notes(
    configs: Sequence[ProgramConfig],
    known: Mapping[str, Any],
    steps: Iterable[tuple[str, str, str]],
) -> Iterator[str]:
    """Yield a note for each program, other than a server, that can never end from some state.

    `known` has the visited states by name. Each of `steps` is (state, choice, next state).
    """
    before, taken = defaultdict(list), defaultdict(set)
    for name, text, after in steps:
        before[after].append(name)
        taken[name].add(text)
    # Deadlocks are reported in the states that have no options. An untried option may lead to an
    # end.
    last = [n for n, each in known.items() if len(taken[n]) < max(1, len(each.options))]
    # A state from which the search goes on may lead to the end of every program.
    closed = known.keys() - reachable_from(last, before)
    if not closed:
        return
    for place, config in enumerate(configs):
        local_states = {
            name: each.state.programs[place] for name, each in known.items() if name in closed
        }
        may_end = reachable_from(
            [name for name, each in local_states.items() if not each.is_up], before
        )
        left = [each for name, each in local_states.items() if name not in may_end]
        if left and not (config.daemon or config.is_app or (configs[1:] and left[-1].ports)):
            tasks = "; ".join(left[-1].tasks)
            text = f"program {config.name} can never terminate from this state: {tasks}"
            yield Note(NoteKind.NEVER_ENDS, text)
