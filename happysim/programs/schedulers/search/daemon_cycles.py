"""Looks ahead from a state in which only daemons run, to see whether they repeat their states.

A count of steps makes all states differ. So a search first follows every run without faults, and
counts nothing if those reach few states. Of these states, a *cycle* is a bottom strongly connected
component: the daemons never leave it, in whatever order their events happen. A heartbeat that
repeats while a job's timer is still pending is therefore not a cycle.

Each answer depends only on the state, and not on what was searched before, so a replay agrees.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from happysim.content.reachability import reachable_from
from happysim.programs.horizon import Horizon, Progress

_STATES_MAX = 1000


class Successor(NamedTuple):
    """The `name` of the state after a step, and whether that step was a timer."""

    name: str
    is_timer: bool


# Returns the successors of a state, the default one first. It returns None if they depend on more
# than the state, such as the time, or cannot all be listed.
Expand = Callable[[str], Sequence[Successor] | None]


class DaemonCycles:
    """The graph of the states that `expand` has been asked about, and its cycles.

    `on_cycle` gets the names of the states of each new cycle.
    """

    def __init__(
        self, expand: Expand, on_cycle: Callable[[Sequence[str]], None], horizon: Horizon
    ) -> None:
        self._expand, self._on_cycle, self._horizon = expand, on_cycle, horizon
        self._successors: dict[str, Sequence[Successor] | None] = {}
        # By state: whether at most `_STATES_MAX` states follow it.
        self._is_small: dict[str, bool] = {}

    def is_finite(self, start: str, progress: Progress) -> bool:
        """Return whether few states follow `start`, which a run has reached with `progress`."""
        if not self._default_run_settles(start, progress):
            return False
        if start not in self._is_small:
            self._explore(start)
        return self._is_small[start]

    def _after(self, name: str) -> Sequence[Successor] | None:
        if name not in self._successors:
            self._successors[name] = self._expand(name)
        return self._successors[name]

    def _default_run_settles(self, name: str, progress: Progress) -> bool:
        """Return whether the run of default choices ends or repeats a state within the horizon.

        This rules out a growing counter at the cost of one run.
        """
        seen = set()
        while name not in seen:
            seen.add(name)
            successors = self._after(name)
            if not successors:
                return successors is not None
            name, is_timer = successors[0]
            progress = progress.after_step(is_timer)
            if progress.is_beyond(self._horizon):
                return False
        return True

    def _explore(self, start: str) -> None:
        """Decide whether few states follow `start`, and if so report their cycles."""
        graph: dict[str, list[str]] = {}
        queue, seen = [start], {start}
        for name in queue:
            successors = self._after(name)
            is_too_large = len(seen) > _STATES_MAX or self._is_small.get(name) is False
            if successors is None or is_too_large:
                self._is_small[start] = False
                return
            graph[name] = [successor.name for successor in successors]
            for successor in graph[name]:
                if successor not in seen:
                    seen.add(successor)
                    queue.append(successor)
        new = [name for name in queue if name not in self._is_small]
        for cycle in _cycles(graph, new):
            self._on_cycle(cycle)
        self._is_small |= dict.fromkeys(new, True)


def _cycles(graph: Mapping[str, Sequence[str]], among: Sequence[str]) -> Iterator[list[str]]:
    """Yield the bottom strongly connected components of `graph` that have a vertex `among` these.

    A vertex without successors is not one.
    """
    before = defaultdict(list)
    for name, successors in graph.items():
        for successor in successors:
            before[successor].append(name)
    decided: set[str] = set()
    for name in reversed(among):
        if name in decided:
            continue
        later, earlier = reachable_from([name], graph), reachable_from([name], before)
        if graph[name] and later <= earlier:
            yield sorted(later)
        decided |= earlier
