"""The transition cache of a searched program, which can follow one run without hashing each state.

The heap of a program that uses a large library takes far longer to hash than a step takes. To
confirm, save, draw or replay one run, no states need to merge. So from its first large state on,
that run is taken as `UnhashedCache` does. A search that goes on from such a state hashes again.
"""

from __future__ import annotations

from typing import Any

from happysim.model.program_control import NeedsHashes
from happysim.programs.config import ProgramConfig
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.instance import Instance
from happysim.programs.states.local_state import LocalState, Move
from happysim.programs.states.recording_scheduler import Answer
from happysim.programs.states.replay import Recorded, catch_up
from happysim.programs.states.state_size import size_of_state
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.unhashed_cache import UnhashedCache
from happysim.sandbox.intercept import sandboxed

# In the unit of `size_of_state`. A smaller state is hashed, because the shrinker can then reuse it.
_LARGE = 20_000


class LargeStateCache(UnhashedCache):
    """The cached steps of the searched program `config`."""

    def __init__(self, config: ProgramConfig, renumbers: bool) -> None:
        super().__init__(config, renumbers)
        # For each state without a fingerprint: the size of the first large one on its path.
        self._unhashed: dict[LocalState, int] = {}
        # The states on the paths at whose ends `audit_reads` has found no change.
        self._audited: set[LocalState] = set()

    def _nearest(self, local: LocalState) -> tuple[Instance | None, list[Move]]:
        if local in self._unhashed:
            return super()._nearest(local)
        return TransitionCache._nearest(self, local)

    def _keep(self, local: LocalState, instance: Instance) -> None:
        if local in self._unhashed:
            super()._keep(local, instance)
        else:
            TransitionCache._keep(self, local, instance)

    def _check(self, local: LocalState) -> None:
        if local in self._unhashed:
            super()._check(local)
        else:
            TransitionCache._check(self, local)

    def instance_at(self, local: LocalState) -> Instance:
        """Return an instance in the state `local`, for a property to read."""
        if local in self._unhashed:
            return super().instance_at(local)
        return TransitionCache.instance_at(self, local)

    def _record(
        self,
        instance: Instance,
        before: LocalState,
        step_input: tuple[Any, ...],
        answers: list[Answer],
    ) -> tuple[Recorded, bool]:
        if not self.is_single_run:
            return TransitionCache._record(self, instance, before, step_input, answers)
        size = self._unhashed.get(before, 0)
        self.isolation.check(is_thorough=not size or self._steps_to_walk <= 0)
        fingerprinter = Fingerprinter(instance, self.renumbers)
        name = ""
        if self._is_worth_hashing(instance, before) and (not size or _has_ties(fingerprinter)):
            name = self._name(fingerprinter, before, step_input, answers)
            size = size or _size_if_large(fingerprinter)
        if not size:
            return self._store(fingerprinter, name, before, step_input, answers)
        move, is_kept = self._store_by_history(fingerprinter, before, step_input, answers)
        self._unhashed[move.after] = size
        self.unhashed_size = max(self.unhashed_size, size)
        return move, is_kept

    def audit_reads(self) -> None:
        """Raise `NeedsHashes` if an instance that properties have read differs from a new one."""
        latest_first = sorted(self._reading.items(), key=lambda item: -len(item[0].first_path()))
        for local, instance in latest_first:
            if local not in self._audited:
                if self._fingerprint(instance) != self._fingerprint(self._unread_at(local)):
                    raise NeedsHashes
                self._audited.update(move.after for move in local.first_path())

    def _fingerprint(self, instance: Instance) -> str:
        mark = sandboxed(None, self._mark, instance)
        if mark is None:
            raise NeedsHashes
        return str(mark.fingerprint[0])

    def _unread_at(self, local: LocalState) -> Instance:
        while (instance := self._stepping.at(local)) is None:
            instance = Instance(self.isolation)
            if catch_up(instance, local.first_path(), self.divergence):
                self._stepping.keep(local, instance)
        return instance


def _size_if_large(fingerprinter: Fingerprinter) -> int:
    """Return the size of the state that `fingerprinter` has hashed, or 0 if it is small."""
    if len(fingerprinter.encoding) < _LARGE:  # Each unit takes several bytes.
        return 0
    size = size_of_state(fingerprinter)
    return size if size >= _LARGE else 0


def _has_ties(fingerprinter: Fingerprinter) -> bool:
    """Return whether the texts of the next steps depend on the state's fingerprint.

    That orders equal events, and numbers a program's connections to itself.
    """
    ends = fingerprinter.instance.loop.network.ends
    return fingerprinter.has_equal_events or any(end.client == end.server for end in ends)
