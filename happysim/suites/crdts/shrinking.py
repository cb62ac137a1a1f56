"""Shrinks a failing execution of a CRDT to the fewest updates, and then the fewest deliveries.

Deleting steps is not enough, because later updates choose among other options then. So a random
walk follows, which also changes choices, replicas and sources, and accepts any execution that fails
and is no larger.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from itertools import islice, permutations

from happysim.suites.crdts.executions import Draws, Step

# Returns the part of some steps that fails, or None if they pass.
Test = Callable[[list[Step]], list[Step] | None]
_RENAMINGS_MAX, _UPDATES_COUNTED = 120, 8


def edited(
    steps: Sequence[Step], changes: Mapping[Step, Step | None], is_state_based: bool
) -> list[Step]:
    """Return a copy of `steps` with the `changes`: a new form of a step, or None to delete it.

    The delivery of a deleted operation is deleted too. That of a state gets the state before it.
    """
    copies: dict[Step, Step | None] = {}
    latest: dict[int, Step] = {}
    result = []
    for step in steps:
        form = changes.get(step, step)
        source = None if form is None or form.source is None else copies.get(form.source)
        if form is None or (form.source is not None and source is None):
            copies[step] = latest.get(step.replica) if is_state_based else None
            continue
        copy = Step(form.replica, form.draw, form.update, source)
        copies[step] = latest[copy.replica] = copy
        result.append(copy)
    return result


def only(steps: Sequence[Step], kept: Collection[Step], is_state_based: bool) -> list[Step]:
    """Return a copy of `steps` with only those that are `kept`."""
    return edited(steps, dict.fromkeys(set(steps).difference(kept)), is_state_based)


def replicas_in(steps: Sequence[Step]) -> list[int]:
    """Return the replicas that take `steps`, in order."""
    return sorted({step.replica for step in steps})


def updates_in(steps: Sequence[Step]) -> int:
    """Return the number of updates among `steps`."""
    return sum(step.source is None for step in steps)


def _size(steps: Sequence[Step]) -> tuple[int, int, int]:
    return updates_in(steps), len(steps), max(step.replica for step in steps)


class Shrinker:
    """Shrinks the failing `steps`. Only an execution that fails `test` replaces them."""

    def __init__(self, steps: list[Step], test: Test, is_state_based: bool) -> None:
        self.best, self._test, self._is_state_based = steps, test, is_state_based
        self._draws = Draws(0)

    def shrunk(self, patience: int) -> list[Step]:
        """Return the smallest execution found.

        It gives up after `patience` trials without a gain for each of its first few updates.
        """
        self._delete()
        trials = 0
        while trials < patience * min(updates_in(self.best), _UPDATES_COUNTED):
            size = _size(self.best)
            # A change that keeps the failure may prepare a deletion, or make up for one.
            candidate = self._changed(self.best)
            if candidate and self._draws.unit() < 0.5:
                deleted = {self._draws.choice(candidate): None}
                candidate = edited(candidate, deleted, self._is_state_based)
            trials += 1
            if self._try(candidate) and _size(self.best) < size:
                self._delete()
                trials = 0
        self._rename()
        return self.best

    def _try(self, candidate: list[Step]) -> bool:
        failing = self._test(candidate) if candidate else None
        if failing is None or _size(failing) > _size(self.best):
            return False
        self.best = failing
        return True

    def _delete(self) -> None:
        """Delete ever shorter runs of steps, until no single step can be deleted."""
        length = max(1, len(self.best) // 2)
        while length:
            before, start = len(self.best), 0
            while start < len(self.best):
                deleted = dict.fromkeys(self.best[start : start + length])
                if not self._try(edited(self.best, deleted, self._is_state_based)):
                    start += length
            if length > 1 or len(self.best) == before:
                length //= 2

    def _rename(self) -> None:
        """Give the steps to the first replicas, if they still fail there."""
        used = replicas_in(self.best)
        if used[-1] < len(used):
            return
        for names in islice(permutations(range(len(used))), _RENAMINGS_MAX):
            if self._try(self._renamed(self.best, dict(zip(used, names, strict=True)))):
                return

    def _renamed(self, steps: list[Step], names: Mapping[int, int]) -> list[Step]:
        changes = {e: replace(e, replica=names[e.replica]) for e in steps if e.replica in names}
        return edited(steps, changes, self._is_state_based)

    def _changed(self, steps: list[Step]) -> list[Step]:
        """Return `steps` with one random change."""
        draws = self._draws
        at, kind = draws.below(len(steps)), draws.unit()
        step, other = steps[at], draws.choice(steps)
        if kind < 0.05:
            return self._renamed(steps, {step.replica: other.replica})
        if kind < 0.1:
            return self._renamed(steps, {step.replica: other.replica, other.replica: step.replica})
        if kind < 0.3:
            moved = [*steps[:at], *steps[at + 1 :]]
            moved.insert(draws.below(len(steps)), step)
            return edited(moved, {}, self._is_state_based)
        if kind < 0.5:
            form = replace(step, replica=other.replica)
        elif step.source is None:
            form = replace(step, draw=draws.unit(), update=other.update)
        else:
            form = replace(step, source=steps[draws.below(at)])
        return edited(steps, {step: form}, self._is_state_based)
