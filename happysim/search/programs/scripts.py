"""The choices of a live run by strand, so that a shrinker can edit them and run them again.

A schedule names each step by a text that depends on all earlier steps. A script only says which
strand goes next, so it stays meaningful after a fault is removed or steps are reordered.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import NamedTuple

from happysim.model.program_runs import Guide, Offer, OfferKind, PickKind


class Turn(NamedTuple):
    """An offer that was taken, and the picks of its step."""

    offer: Offer | None
    picks: tuple[tuple[PickKind, int], ...] = ()


class Script(NamedTuple):
    """A run from the initial state numbered `start`. `sample` is as for `ProgramControl`."""

    start: int
    sample: int
    turns: tuple[Turn, ...]


class Scribe:
    """A `Guide` that writes down the `turns` of another one."""

    def __init__(self, guide: Guide) -> None:
        self._guide, self.turns = guide, [Turn(None)]

    def event(self, offers: Sequence[Offer]) -> int:
        at = self._guide.event(offers)
        self.turns.append(Turn(offers[at]))
        return at

    def pick(self, kind: PickKind, count: int, site: Hashable) -> int:
        picked, (offer, picks) = self._guide.pick(kind, count, site), self.turns[-1]
        self.turns[-1] = Turn(offer, (*picks, (kind, picked)))
        return picked


class Actor:
    """A `Guide` that takes the first of the remaining `turns` that is on offer.

    If none is, it takes the most ordinary offer.
    """

    def __init__(self, turns: Sequence[Turn]) -> None:
        self._turns, self._picks = [*turns[1:]], [*turns[0].picks]

    def event(self, offers: Sequence[Offer]) -> int:
        places: dict[Hashable, list[int]] = {}
        for at, each in enumerate(offers):
            places.setdefault(_role(each), []).append(at)
        for number, (wanted, picks) in enumerate(self._turns):
            if wanted is not None and (fitting := places.get(_role(wanted))):
                del self._turns[number]
                self._picks = [*picks]
                return next((at for at in fitting if offers[at].key == wanted.key), fitting[0])
        self._picks = []
        return min(range(len(offers)), key=lambda at: _USUAL_FIRST.index(offers[at].kind))

    def pick(self, kind: PickKind, count: int, site: Hashable) -> int:
        for at, (its_kind, picked) in enumerate(self._picks):
            if its_kind is kind:
                del self._picks[at]
                return min(picked, count - 1)
        return count // 2 if kind is PickKind.VALUE else 0


_USUAL_FIRST = OfferKind.EVENT, OfferKind.REPAIR, OfferKind.TIMER, OfferKind.FAULT


def _role(offer: Offer) -> Hashable:
    """Return the key that matches `offer`: exact for a fault, and by strand for other events."""
    return offer.key if offer.kind is OfferKind.FAULT else (offer.kind, offer.strand)
