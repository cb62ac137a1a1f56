"""Records and replays the scheduling decisions of a run of programs, so a shrinker can edit them.

A schedule names each step by a text that depends on all earlier steps. A `RunScript` only says
which *strand* (thread, task or connection) goes next, so it stays meaningful after a fault is
removed or steps are reordered.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import NamedTuple

from happysim.model.program_runs import Guide, Offer, OfferKind, PickKind


class Turn(NamedTuple):
    """One scheduling decision: the event `offer`, and the random `picks` inside its step."""

    offer: Offer | None
    picks: tuple[tuple[PickKind, int], ...] = ()


class RunScript(NamedTuple):
    """The scheduling decisions of a run of programs, from the initial state numbered `start`.

    `sample` selects the values of random draws that are too large to enumerate; see
    `ProgramControl`.
    """

    start: int
    sample: int
    turns: tuple[Turn, ...]


class ScriptRecorder:
    """A scheduler (`Guide`) that delegates to `guide`, and records its decisions in `turns`."""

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


class ScriptPlayer:
    """A scheduler (`Guide`) that replays `turns`: it takes the first remaining one that is enabled.

    If none is, it prefers an ordinary event, then recovery from a fault, then a timer, and then a
    fault.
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
                return max(fitting, key=lambda at: _likeness(offers[at], wanted))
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
    """Return the key by which a replay matches the event `offer` with a recorded one.

    A fault must be the same. A timer needs only the same line of code, because the tasks that wait
    there get other numbers if an earlier one is removed. Other events need only the same kind and
    thread, task or connection.
    """
    if offer.kind is OfferKind.TIMER:
        return offer.kind, offer.program, offer.site
    return offer.key if offer.kind is OfferKind.FAULT else (offer.kind, offer.strand)


def _likeness(offer: Offer, wanted: Offer) -> tuple[bool, bool, bool]:
    return offer.site == wanted.site, offer.strand == wanted.strand, offer.key == wanted.key
