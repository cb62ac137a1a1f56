"""Decides whether steps repeat fairly forever with new call numbers; see `renamed_calls.py`.

The fairness label of a message or a timer has the number of its call, which differs in each round.
So these steps get labels with the name of their call instead. Stale messages with one label are
interchangeable, and a run that takes the oldest starves none. A step that ends a call counts as
taking its messages, because they are stale from then on, and owed as such.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.search.liveness.graph import HELD, FairnessObligations
from happysim.search.liveness.product_space import Offer, ProductSpace, State
from happysim.search.liveness.renamed_calls import Call
from happysim.worlds.tables.rows import Move

# Such a cycle is also taken this many more times, as a test that shares no labels with the search.
ROUNDS = 8


class Step(NamedTuple):
    """An `offer` with the `label` that does not depend on the numbers of its `calls`.

    It also counts as taking the steps with the labels `paid`.
    """

    offer: Offer
    label: int
    calls: tuple[Call, ...]
    paid: tuple[int, ...] = ()


class CallCycles:
    """The keys and the steps of the states of `space`, up to the numbers of calls."""

    def __init__(self, space: ProductSpace) -> None:
        self._space = space
        assert space.calls is not None
        self.calls = space.calls

    def key(
        self, state: State, *, ignores_piles: bool = False, keeps_copies: bool = False
    ) -> Hashable:
        """Return a key that is equal for states that differ only in the numbers of calls."""
        of_world = self.calls.key(state.world, state.fresh, ignores_piles, keeps_copies)
        return of_world, state.memory and state.memory.content, self._space.marks(state)

    def cycle_key(self, state: State) -> Hashable:
        """Return the key by which a run notices that it has returned to `state`."""
        return self.key(state, ignores_piles=self._space.has_piles)

    def steps(self, state: State, offers: Sequence[Offer]) -> list[Step]:
        """Return a step for each of the `offers` of `state`."""
        names = self.calls.names(state.world)
        steps = [Step(offer, *self._label(offer.choice, offer.label, names)) for offer in offers]
        return [step._replace(paid=self._paid(step.offer, steps, names)) for step in steps]

    def _label(
        self, choice: Choice, label: int, names: dict[Call, int]
    ) -> tuple[int, tuple[Call, ...]]:
        shape = self.calls.of_step(choice)
        if shape is None or choice.crashing:
            return label, ()
        return self._space.labels.with_content(label, str(shape.renamed(names))), shape.calls

    def _paid(self, offer: Offer, steps: list[Step], names: dict[Call, int]) -> tuple[int, ...]:
        labels = self._space.labels
        paid = {self._label(timer, labels.of(timer), names)[0] for timer in offer.reset_timers}
        if isinstance(offer.move, Move) and offer.raised is None:
            tables = self._space.tables
            after = self.calls.of_state(offer.slot, tables.state(offer.slot, offer.move.cell))
            ended = {call for call in names if call.caller == tables.names[offer.slot]}
            ended.difference_update(call for call, _ in after.awaits)
            for step in steps:
                if step.offer.choice.kind is Kind.DELIVER and not ended.isdisjoint(step.calls):
                    paid.add(step.label)
        return tuple(sorted(paid))

    def renumbered(self, choice: Choice, offers: Sequence[Offer]) -> Offer | None:
        """Return the latest of `offers` that differs from `choice` only in the number of a call."""
        shape = self.calls.of_step(choice)
        if shape is None:
            return None
        alike = {}
        for offer in offers:
            if replace(offer.choice, what=choice.what) == choice:
                own = self.calls.of_step(offer.choice)
                if own is not None and own.rest == shape.rest:
                    alike[own.calls] = offer
        return alike[max(alike)] if alike else None

    def take_like(
        self, space: ProductSpace, state: State, label: int, key: Hashable
    ) -> tuple[Offer, State] | None:
        """Take the oldest step of `state` with `label` that leads to a state with that `cycle_key`.

        `space` has the constraint that applies. Return None if there is no such step.
        """
        steps = [step for step in self.steps(state, space.offers(state)) if step.label == label]
        for offer, *_ in sorted(steps, key=lambda step: step.calls):
            if offer.is_held or offer.raised is not None:
                continue
            after = space.take(state, offer)
            if after is not None and self.cycle_key(after) == key:
                return offer, after
        return None

    def can_repeat(self, states: Sequence[State], taken: Sequence[Offer]) -> bool:
        """Return whether the steps `taken` between `states` can repeat fairly forever.

        The first and the last state must have the same `cycle_key`.
        """
        obligations = FairnessObligations(self._space.labels.flags)
        labels = []
        for state, offer in zip(states, taken, strict=False):
            *steps, own = self.steps(state, [*self._space.offers(state), offer])
            obligations.visit([(HELD if step.offer.is_held else 0, step.label) for step in steps])
            obligations.taken.update([own.label, *own.paid])
            labels.append(own.label)
        if obligations.starved() or self._depends_on_numbers(states, taken):
            return False
        return self._repeats(states[-1], labels, [*map(self.cycle_key, states[1:])])

    def _depends_on_numbers(self, states: Sequence[State], taken: Sequence[Offer]) -> bool:
        """Return whether a later round may differ, because some code sees what the key hides."""
        if self.calls.may_read_numbers:
            return True
        has_piles = self.key(states[0]) != self.key(states[-1])
        if has_piles and any(offer.choice.is_fault for offer in taken):
            return True
        for state, reads in zip(states[1:], self._reads(states, taken), strict=True):
            if self.calls.shows_numbers(state.world) or self.calls.counts_calls(reads):
                return True
            if has_piles and any(read[0] in ("inbox", "all") for read in reads):
                return True
        return False

    def _reads(
        self, states: Sequence[State], taken: Sequence[Offer]
    ) -> Iterator[list[tuple[Any, ...]]]:
        """Yield what the property and the assumption read after each of the steps `taken`."""
        space = self._space.unbounded()
        for before, offer, after in zip(states, taken, states[1:], strict=False):
            reads = [read[1:] for read in space.inside(after.world).reads]
            if before.memory is None:
                reads += [read[1:] for read in space.good(after.world).reads]
            elif space.is_monitor:
                before.memory.after(after.world.watched(reads), [offer.choice.node])
            yield reads

    def _repeats(self, state: State, labels: list[int], keys: list[Hashable]) -> bool:
        """Return whether steps with `labels` and `keys` can be taken `ROUNDS` times from `state`.

        They cannot if they starve a message or a timer that outlasts these rounds.
        """
        space = self._space.unbounded()
        obligations = FairnessObligations(space.labels.flags)
        offered = []
        for _ in range(ROUNDS):
            offered.append(set[int]())
            for label, key in zip(labels, keys, strict=True):
                offers = space.offers(state)
                obligations.visit([(HELD if offer.is_held else 0, offer.label) for offer in offers])
                offered[-1].update(offer.label for offer in offers)
                found = self.take_like(space, state, label, key)
                if found is None:
                    return False
                step, state = found
                obligations.taken.update([step.label, *map(space.labels.of, step.reset_timers)])
        return not obligations.starved() & offered[0] & offered[-1]
