"""The instances that properties look at, and when a step may use one again.

If a look took the only instance away, the next step would replay the whole run, and a simulation
would take quadratic time. But a look can change a program, as a lookup in a `defaultdict` does. So
an instance goes on only if its fingerprint is still the same, and no proxy points into it.

A change inside an object that cannot be hashed does not show. An instance with one therefore never
computes a step again, and only moves on to be looked at in later states.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.instance import Instance
from happysim.programs.states.instance_pool import InstancePool
from happysim.programs.states.local_state import LocalState, Move


class Mark(NamedTuple):
    """The fingerprint of an instance. It `is_whole` unless an object was left out."""

    fingerprint: Any
    is_whole: bool

    @classmethod
    def of(cls, name: str, fingerprinter: Fingerprinter, is_whole: bool = True) -> Mark:
        """Return the mark for the fingerprint `name`, with what a look could change beside it."""
        loop = fingerprinter.instance.loop
        return cls(
            (name, fingerprinter.incidentals, loop.expected, len(loop.network.sent)), is_whole
        )


class PausedInstances:
    """The paused instances of one program. `mark` returns None if it cannot fingerprint one."""

    def __init__(self, small_max: int, most: int, mark: Callable[[Instance], Mark | None]) -> None:
        # For any use; for later looks only; and those that stay where they are.
        self.spare, self._trailing, self._fixed = map(InstancePool, (small_max, most, most))
        self._mark = mark

    def limit(self, most: int | None = None) -> None:
        """Keep no more than `most` in each pool, and in any case no more than of large ones."""
        most = min(most or self._fixed.most, self._fixed.most)
        self.spare.most = self._trailing.most = self._fixed.most = most

    def nearest(
        self, local: LocalState, is_for_look: bool = False
    ) -> tuple[Instance | None, list[Move]]:
        """Take an instance, or None for a new one, with the moves that bring it to `local`."""
        for pool in (self._trailing, self.spare) if is_for_look else (self.spare,):
            instance, path = pool.nearest(local)
            while instance is not None:
                if not instance.was_shown or (
                    not instance.proxies and self._mark(instance) == instance.mark
                ):
                    instance.was_shown = False
                    return instance, path
                self._fixed.keep(path[0].before if path else local, instance)
                instance, path = pool.nearest(local)
        return None, path

    def shown(self, local: LocalState) -> Instance | None:
        """Return the instance that was already looked at in `local`, if it is still there."""
        if instance := self._fixed.take(local):
            self._fixed.keep(local, instance)
            return instance
        paused = (*self.spare.at(local), *self._trailing.at(local))
        return next((each for each in paused if each.was_shown), None)

    def show(self, local: LocalState, instance: Instance) -> None:
        """Keep `instance` for a look at `local`. A state that is needed twice keeps it for good."""
        may_go_on = local.is_up and local.may_pause and not local.was_shown
        mark = instance.mark = (instance.mark or self._mark(instance)) if may_go_on else None
        local.was_shown = instance.was_shown = True
        pool = self._fixed if mark is None else self.spare if mark.is_whole else self._trailing
        pool.keep(local, instance)

    def close(self) -> None:
        for each in self.spare, self._trailing, self._fixed:
            each.close()
