"""The breadth-first search over boxes. It implements `contract.SetSearch`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from happysim.kernel.state_sets.account import Account, Overdue
from happysim.kernel.state_sets.boxes import Box, Boxes
from happysim.kernel.state_sets.combinations import Combinations
from happysim.kernel.state_sets.contract import (
    FINISHED,
    FOUND,
    NONE,
    PAUSED,
    Counts,
    Failure,
    Label,
    Prices,
    Scope,
    SetModel,
    Start,
)
from happysim.kernel.state_sets.cover import Cover
from happysim.kernel.state_sets.process import Closure, Transitions


class _Stored(NamedTuple):
    """A box, which the move `label` of process `slot` has reached from the box `parent`.

    An initial box has no label, and `parent` is the index of its start.
    """

    box: Box
    depth: int
    parent: int
    slot: int = -1
    label: Label | None = None


class StateSetSearch:
    """Visits the boxes of `model` from `starts`, and makes one check for each of `scopes`."""

    def __init__(
        self, model: SetModel, starts: Sequence[Start], scopes: Sequence[Scope], prices: Prices
    ) -> None:
        self._model, self._starts, self._account = model, starts, Account(model, prices)
        self._boxes = Boxes(len(starts[0].states), self._account)
        self._checks = [Combinations(*each, self._account) for each in enumerate(scopes)]
        self._has_step_checks = any(scope.steps for scope in scopes)
        self._failure = Failure(0, ())
        self.begin_pass()

    def begin_pass(self) -> None:
        """See `SetSearch`."""
        for process in self._boxes.processes:
            process.begin_pass()
        self._stored: list[_Stored] = []
        self._cover = Cover(self._boxes.processes)
        self._next_start = self._next_box = self._expanded = self._successors = 0

    def set_starts(self, starts: Sequence[Start]) -> None:
        """See `SetSearch`."""
        self._starts = starts

    def advance(self, work: int) -> int:
        """See `SetSearch`."""
        self._account.limit = work
        try:
            while self._next_start < len(self._starts) or self._next_box < len(self._stored):
                if self._account.work >= work:
                    return PAUSED
                if self._next_start < len(self._starts):
                    box = self._boxes.initial(self._starts[self._next_start])
                    self._visit(_Stored(box, 1, self._next_start))
                    self._next_start += 1
                elif self._expand(self._next_box):
                    self._next_box += 1
                else:
                    return FOUND
                self._account.end_expansion()
        except Overdue:
            return PAUSED
        return FINISHED

    def close_check(self, check: int) -> None:
        """See `SetSearch`."""
        self._checks = [each for each in self._checks if each.check != check]

    def counts(self) -> Counts:
        """See `SetSearch`."""
        stored = len(self._stored)
        return Counts(
            stored=stored,
            waiting=stored - self._next_box,
            expanded=self._expanded,
            successors=self._successors,
            depth=self._stored[-1].depth if stored else 0,
            ticks=self._account.ticks,
            most_copies=max(each.most_copies for each in self._boxes.processes),
        )

    def failure(self) -> Failure:
        """See `SetSearch`."""
        return self._failure

    def path(self) -> tuple[int, list[tuple[int, Label]]]:
        """See `SetSearch`."""
        moves, stored = [], self._stored[self._next_box]
        while stored.label is not None:
            moves.append((stored.slot, stored.label))
            stored = self._stored[stored.parent]
        return stored.parent, moves[::-1]

    def _visit(self, new: _Stored) -> None:
        if not self._cover.covers(new.box):
            self._account.ticks += self._account.prices.box
            self._cover.add(new.box)
            self._stored.append(new)

    def _expand(self, index: int) -> bool:
        """Check the box at `index`, and visit those that follow it. Return False if it fails."""
        box, depth = self._stored[index][:2]
        if self._cover.covers(box):
            return True  # A box that was stored later includes it.
        closures = [self._boxes.closure(box, slot) for slot in range(len(box.sets))]
        if (failure := self._failure_in(box, closures)) is not None:
            self._failure = failure
            return False
        for process, closure in zip(self._boxes.processes, closures, strict=True):
            for move in process.moves(closure):
                if (after := self._boxes.after(box, process.slot, move)) is not None:
                    self._successors += 1
                    self._visit(_Stored(after, depth + 1, index, process.slot, move.label))
        self._expanded += 1
        return True

    def _failure_in(self, box: Box, closures: list[Closure]) -> Failure | None:
        """Make the open checks on the states and steps of `box`. Return the first failure."""
        states = [each.states(box.sets[each.slot]) for each in self._boxes.processes]
        states.append(_only(NONE, box.shared))
        for check in self._checks:
            if check.scope.states and (classes := check.failing(states, box.crashes_left)):
                return Failure(check.check, classes)
        for process, closure in zip(self._boxes.processes, closures, strict=True):
            for change, is_exit, transitions in process.views(closure, self._has_step_checks):
                shared = self._model.changed(box.shared, change) if change else box.shared
                if shared == NONE:
                    continue
                parts = list(states)
                parts[process.slot], parts[-1] = transitions, _only(box.shared, shared)
                for check in self._checks:
                    applies = is_exit or check.scope.steps
                    if applies and (classes := check.failing(parts, box.crashes_left)):
                        return Failure(check.check, classes, process.slot, change, is_exit)
        return None


def _only(before: int, after: int) -> Transitions:
    return frozenset({((before, after), 0)})
