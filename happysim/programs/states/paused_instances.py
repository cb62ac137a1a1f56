"""The paused instances of a program, which steps advance and properties read.

If a property's read used up the only instance, the next step would replay the whole run, and a
simulation would take quadratic time. But a read can change a program, as a lookup in a
`defaultdict` does. So an instance is reused only if its fingerprint is unchanged, and no proxy
points into it.

A change inside an object that cannot be hashed goes unnoticed. An instance with such an object
therefore computes no new steps once it was read. It only replays steps, to be read in later states.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.instance import Instance
from happysim.programs.states.instance_pool import InstancePool
from happysim.programs.states.local_state import LocalState, Move


class Mark(NamedTuple):
    """The fingerprint of an instance, which shows whether a property has changed it.

    `is_whole` is False if an object that cannot be hashed was left out.
    """

    fingerprint: Any
    is_whole: bool

    @classmethod
    def of(cls, name: str, fingerprinter: Fingerprinter, is_whole: bool = True) -> Mark:
        """Combine the fingerprint `name` with other state that a property's read can change.

        `is_whole` is False if the fingerprint leaves out an object that cannot be hashed.
        """
        loop = fingerprinter.instance.loop
        return cls(
            (name, fingerprinter.incidentals, loop.expected, len(loop.network.sent)), is_whole
        )


class PausedInstances:
    """The paused instances of one program, in three pools by how they may be reused.

    A pool serves any step, only reads of later states, or only reads of the current state. `mark`
    fingerprints an instance, or returns None if it cannot.
    """

    def __init__(self, small_max: int, most: int, mark: Callable[[Instance], Mark | None]) -> None:
        # The pools: reusable for any step; only for reads of later states; only for reads of their
        # current state.
        self.spare, self._trailing, self._fixed = map(InstancePool, (small_max, most, most))
        self._mark = mark

    def limit(self, most: int | None = None) -> None:
        """Cap every pool at the capacity for large states, or at `most` instances if fewer."""
        most = min(most or self._fixed.most, self._fixed.most)
        self.spare.most = self._trailing.most = self._fixed.most = most

    def nearest(
        self, local: LocalState, is_for_read: bool = False
    ) -> tuple[Instance | None, list[Move]]:
        """Remove the instance nearest to the state `local`; return it and the steps to replay.

        The instance is None if the caller has to start a new one. `is_for_read` means that it is
        only wanted for a property's read.
        """
        for pool in (self._trailing, self.spare) if is_for_read else (self.spare,):
            instance, path = pool.nearest(local)
            while instance is not None:
                if not instance.was_read or (
                    not instance.proxies and self._mark(instance) == instance.mark
                ):
                    instance.was_read = False
                    return instance, path
                self._fixed.keep(path[0].before if path else local, instance)
                instance, path = pool.nearest(local)
        return None, path

    def instance_at(self, local: LocalState) -> Instance | None:
        """Return the instance that a property has already read in the state `local`, or None."""
        if instance := self._fixed.take(local):
            self._fixed.keep(local, instance)
            return instance
        paused = (*self.spare.at(local), *self._trailing.at(local))
        return next((each for each in paused if each.was_read), None)

    def keep_for_read(self, local: LocalState, instance: Instance) -> None:
        """Store `instance`, which a property is about to read in the state `local`.

        If that state was read before, the instance is never advanced to another state.
        """
        may_go_on = local.is_up and local.may_pause and not local.was_read
        mark = instance.mark = (instance.mark or self._mark(instance)) if may_go_on else None
        local.was_read = instance.was_read = True
        pool = self._fixed if mark is None else self.spare if mark.is_whole else self._trailing
        pool.keep(local, instance)

    def close(self) -> None:
        for each in self.spare, self._trailing, self._fixed:
            each.close()
