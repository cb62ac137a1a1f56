"""A pool of paused program instances, and the shortest replay from one of them to a given state.

Computing a step moves an instance to the next state, even if that state is known. On average a
state is entered as often as it is left, so an instance is usually a few steps from the wanted
state.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.programs.states.instance import Instance
from happysim.programs.states.local_state import LocalState, Move
from happysim.sandbox.patching import PATCHES

# At most this many predecessors of a state are searched for an instance.
_LOOKED_AT_MAX = 40


class InstancePool:
    """A pool of at most `most` paused instances, which closes the oldest first.

    It closes all at the end of a check. Closing one swaps its globals in, so later that would take
    the globals of a newer thread back to this time.
    """

    def __init__(self, most: int) -> None:
        self.most = most
        self._states: dict[Instance, LocalState] = {}
        self._runs: dict[LocalState, list[Instance]] = {}
        self._closes_at_end = False

    def keep(self, local: LocalState, instance: Instance) -> None:
        if not self._closes_at_end and PATCHES.is_checking:
            self._closes_at_end = True
            PATCHES.at_end.append(self._end_check)
        instance.is_pooled = True
        # No call comes between the two, because Ctrl-C could interrupt it.
        self._runs[local], self._states[instance] = [*self._runs.get(local, ()), instance], local
        self.close(self.most)

    def take(self, local: LocalState) -> Instance | None:
        """Remove and return an instance that is in the state `local`, or None."""
        runs = self._runs.get(local)
        if runs is None:
            return None
        if len(runs) == 1:
            del self._runs[local]
        del self._states[runs[0]]
        return runs.pop(0)

    def at(self, local: LocalState) -> Sequence[Instance]:
        """Return the paused instances that are in the state `local`, without removing them."""
        return self._runs.get(local, ())

    def nearest(self, local: LocalState) -> tuple[Instance | None, list[Move]]:
        """Remove the instance nearest to the state `local`; return it and the steps to replay.

        If none is near, return None and the path from the program's start.
        """
        if instance := self.take(local):
            return instance, []
        onward: dict[LocalState, Move] = {}
        waiting, runs = [local], self._runs
        for state in waiting:
            for move in state.incoming:
                before = move.before
                if before in runs:
                    path = [move]
                    while path[-1].after is not local:
                        path.append(onward[path[-1].after])
                    return self.take(before), path
                if before not in onward and len(waiting) < _LOOKED_AT_MAX:
                    onward[before] = move
                    waiting.append(before)
        return None, local.first_path()

    def _end_check(self) -> None:
        self._closes_at_end = False
        self.close()

    def close(self, but: int = 0) -> None:
        while len(self._states) > but:
            oldest = self.take(next(iter(self._states.values())))
            assert oldest is not None
            oldest.discard()
