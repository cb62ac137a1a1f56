"""Finds single runs that show the contest of an invariant, such as a second leader.

In a correct design only one value wins, so no state shows that two competed. Nor do two runs in
which different values win: one leader with a choice of values has those. A run shows it by who
takes part. Two nodes run a handler that leads to a win, or two send its message, or each wins.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from happysim.model.choice import Choice, Kind
from happysim.model.timer import is_wake
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.search.vacuity.facts import Rivalry, handler_of
from happysim.spec.evidence_rule import Handler
from happysim.spec.witness import Contest
from happysim.worlds.tables.rows import NOWHERE, Cell
from happysim.worlds.world import World

# A node, by its slot, has a part in a rivalry. For a contest, that is about one prize.
_Part = tuple[Rivalry, object, int]


class Rivalries:
    """Finds the rivalries in the runs of one episode, which begin like `start`."""

    def __init__(self, start: World, contests: Sequence[Contest]) -> None:
        self._start = start
        self._held = [contest for contest in contests if contest.is_won_in_turns]
        # For each step that no run has taken: its handler, process, next state and sender.
        self._untaken: dict[int, tuple[Handler, int, int, int]] = {}
        # The parts of the other steps, as indexes in `_parts`.
        self._taken: dict[int, int] = {}
        self._parts: dict[tuple[_Part, ...], int] = {}
        self._wins: dict[tuple[int, int], list[_Part]] = {}
        self._depths: dict[Rivalry, int] = {}

    def add_step(self, number: int, handler: Handler, slot: int, after: int, envelope: int) -> None:
        """Note that step `number` runs `handler` on process `slot`, and leads to state `after`."""
        envelopes = self._start.tables.envelopes.values
        sender = NOWHERE if envelope == NOWHERE else envelopes[envelope].source
        self._untaken[number] = handler, slot, after, sender

    def new_in(self, steps: list[int], may_read: bool) -> list[tuple[Rivalry, int]]:
        """Return each rivalry that `steps` show sooner than earlier runs, and after how many.

        The accessors of contests are called only if it `may_read`.
        """
        for number in sorted(self._untaken.keys() & steps):
            parts = self._parts_of(*self._untaken.pop(number), may_read)
            self._taken[number] = self._parts.setdefault(parts, len(self._parts))
        kinds = [*map(self._taken.get, steps)]
        all_parts = list(self._parts)
        firsts: dict[tuple[Rivalry, object], int] = {}
        found = []
        for kind in dict.fromkeys(kinds):
            for rivalry, prize, slot in () if kind is None else all_parts[kind]:
                if firsts.setdefault((rivalry, prize), slot) == slot:
                    continue
                depth = kinds.index(kind) + 1
                if depth < self._depths.get(rivalry, len(steps) + 1):
                    self._depths[rivalry] = depth
                    found.append((rivalry, depth))
        return found

    def _parts_of(
        self, handler: Handler, slot: int, after: int, sender: int, may_read: bool
    ) -> tuple[_Part, ...]:
        parts: list[_Part] = [(Rivalry(handler), None, slot)]
        if sender != NOWHERE:
            parts.append((Rivalry(handler, is_of_senders=True), None, sender))
        if self._held and may_read:
            parts += self._wins_in(slot, after)
        return tuple(parts)

    def _wins_in(self, slot: int, state: int) -> list[_Part]:
        """Return the prizes that process `slot` holds in its local `state`."""
        if (slot, state) not in self._wins:
            tables = self._start.tables
            cells = [*self._start.cells]
            cells[slot] = tables.cells[slot].number(Cell(state, ()))
            world = World(tables, tuple(cells), self._start.ledger, -1)
            wins = self._wins[slot, state] = []
            for contest in self._held:
                for prize, winner in without_randomness(contest.winners)(world):
                    if winner == tables.names[slot]:
                        wins.append((Rivalry(contest), prize, slot))
        return self._wins[slot, state]


def causes_of_last_step(run: Sequence[World], schedule: Sequence[Choice]) -> list[Handler]:
    """Return the handlers along the chain of messages that leads to the last step of `run`."""
    tables = run[0].tables
    handlers = []
    index: int | None = len(schedule) - 1
    while index is not None and index >= 0:
        choice = schedule[index]
        slot = tables.slot_of.get(choice.node)
        if slot is None:
            break
        envelope = NOWHERE
        if choice.kind is Kind.DELIVER:
            envelope = tables.envelopes.with_text(tables.slot_of[choice.source], slot, choice.what)
            if envelope == NOWHERE:
                break
        if handler := handler_of(tables, slot, run[index].state_number(slot), envelope, choice):
            handlers.append(handler)
        index = _cause_of(index, run, schedule)
    return handlers


def _cause_of(index: int, run: Sequence[World], schedule: Sequence[Choice]) -> int | None:
    """Return the step that has sent the message of step `index`, or has woken its handler."""
    choice = schedule[index]
    if choice.kind is Kind.FIRE and is_wake(choice.what):
        return _latest(index, lambda earlier: schedule[earlier].node == choice.node)
    if choice.kind is not Kind.DELIVER:
        return None
    tables = run[0].tables
    slot = tables.slot_of[choice.node]
    route = tables.slot_of[choice.source], choice.what

    def is_absent_before(earlier: int) -> bool:
        inbox = tables.cells[slot].values[run[earlier].cells[slot]].inbox
        waiting = [tables.envelopes.values[number] for number, _ in tables.network.waiting(inbox)]
        return all((envelope.source, envelope.text) != route for envelope in waiting)

    return _latest(index, is_absent_before)


def _latest(index: int, is_wanted: Callable[[int], bool]) -> int | None:
    return next(filter(is_wanted, reversed(range(index))), None)
