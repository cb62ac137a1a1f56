"""Nontermination check: finds states from which a program can never end, although timers fire.

The graph of a search shows such a state at no cost, but only after the search. A failure must
belong to a step, so that it can be shrunk and replayed. So the search is then repeated with a
`LookAhead` after each step; see `search/programs/endless_runs.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from happysim.content.reachability import reachable_from
from happysim.errors import HappysimError
from happysim.model.note import Note, NoteKind, doubt
from happysim.model.raised import Livelock
from happysim.programs.config import ProgramConfig
from happysim.programs.errors import Stuck
from happysim.programs.schedulers.search.global_state import Visited
from happysim.sandbox import error_marks

# A program counts as able to end if more states than this follow.
_STATES_MAX = 1000
_ANSWER = "if it is meant to run forever, pass daemon=True"


def nontermination_notes(
    configs: Sequence[ProgramConfig],
    known: Mapping[str, Visited],
    steps: Iterable[tuple[str, str, str]],
) -> Iterator[Note]:
    """Yield a doubt for each program that must end, but can never do so from some state.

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
        ends = [name for name in closed if not _must_end(config, known[name], place)]
        may_end = reachable_from(ends, before)
        endless = closed - may_end
        if visited := next((known[name] for name in reversed([*known]) if name in endless), None):
            tasks = "; ".join(visited.state.programs[place].tasks)
            text = f"program {config.name} can never terminate from this state: {tasks}"
            yield doubt(Note(NoteKind.NEVER_ENDS, text), _ANSWER)


def _must_end(config: ProgramConfig, visited: Visited, place: int) -> bool:
    """Return whether the program at `place` has yet to end, by the steps of programs alone."""
    programs = visited.state.programs
    if config.daemon or config.is_app or not programs[place].is_up:
        return False
    if config.others and any(local.awaits or local.reads or local.ports for local in programs):
        return False  # A node or a script may send what it waits for.
    is_server = len(programs) > 1 and programs[place].ports
    return not is_server


class LookAhead:
    """Decides for one state whether a program can still end, without a new fault.

    `expand` returns the successors of a state, or None if it cannot list them. Each answer depends
    only on the state, and not on what was searched before, so a replay agrees.
    """

    def __init__(
        self,
        configs: Sequence[ProgramConfig],
        expand: Callable[[Visited], list[Visited] | None],
    ) -> None:
        self._configs = configs
        self._expand = expand
        self._successors: dict[str, list[Visited] | None] = {}

    def raise_if_endless(self, visited: Visited) -> None:
        """Raise `Stuck` if some program can never terminate from the state `visited`."""
        for place, config in enumerate(self._configs):
            if (later := self._endless_state(visited, place)) is not None:
                error = Stuck("; ".join(later.state.programs[place].tasks))
                text = Livelock(f"keeps running, but can never terminate; {_ANSWER}")
                error.args = (f"it {text}",)
                error_marks.WAITS.put(error, text)
                error_marks.WHERE.put(error, f"program {config.name}")
                raise error

    def _endless_state(self, start: Visited, place: int) -> Visited | None:
        """Return a late state after `start`, or None if the program at `place` may end."""
        visited = start
        stack = [start]
        seen = {start.name}
        while stack:
            visited = stack.pop()
            if len(seen) > _STATES_MAX or not _must_end(self._configs[place], visited, place):
                return None
            successors = self._after(visited)
            if not successors:  # A deadlock or an exception is reported where it happens.
                return None
            for successor in successors:
                if successor.name not in seen:
                    seen.add(successor.name)
                    stack.append(successor)
        return visited

    def _after(self, visited: Visited) -> list[Visited] | None:
        if visited.name not in self._successors:
            try:
                self._successors[visited.name] = self._expand(visited)
            except Exception as error:
                if isinstance(error, HappysimError) or not error_marks.PLACE.is_on(error):
                    raise
                self._successors[visited.name] = None
        return self._successors[visited.name]
