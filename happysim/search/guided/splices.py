"""Splices: the search for a context in which a late message does harm.

An *ending* is a trigger of one process and its steps up to a redelivery (`redeliveries.py`),
if those need no new step of another process. So it is still enabled after anything that the others
do, and its handler calls are cached. A *splice* pauses the process before its ending, makes random
bursts of the others, and tries the ending after each.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from happysim.search.guided.archive import cost_of
from happysim.search.guided.flooding import IdleSteps
from happysim.search.guided.model import DELIVERY, EVENT, Model
from happysim.search.guided.stepper import Move, Position
from happysim.worlds.tables.rows import NOWHERE

# The most steps of an ending, and the most endings of one class.
_ENDING_MAX, _KEPT = 8, 6
# The share of the runs that are splices. It is half that once each class has had `_HALF_LIFE`.
_SPLICE, _HALF_LIFE = 0.4, 100
# A splice has 2 to 6 bursts.
_BURSTS_MIN, _BURSTS_SPREAD = 2, 5
# Its bursts have this many more hops, because both the others and the ending must get far.
_MORE_HOPS = 4


class _Ending(NamedTuple):
    at: Position
    moves: list[Move]


@dataclass
class _Class:
    """The cheapest `endings` with the same kinds of trigger, of redelivery and of messages sent."""

    endings: list[_Ending] = field(default_factory=list)
    splices: int = 0


class Splices(IdleSteps):
    """Guided runs, some of which are splices."""

    def __init__(self, model: Model, seed: int, stream: str) -> None:
        super().__init__(model, seed, stream)
        self._classes: dict[tuple[int, ...], _Class] = {}

    def _client(self, move: Move) -> int | None:
        """Return the client whose request `move` delivers, if any."""
        source = self._stepper.messages[move.which].source if move.what == DELIVERY else None
        return None if source in self._setup.nodes else source

    def _kind(self, move: Move) -> int:
        if move.what == DELIVERY:
            return self._stepper.messages[move.which].kind
        return self._stepper.event(move.which).kind if move.what == EVENT else NOWHERE

    def _note_ending(self, slot: int, sent: tuple[int, ...]) -> None:
        """Keep the steps of `slot` since its last trigger, up to a redelivery that has `sent`."""
        stepper = self._stepper
        moves = stepper.moves()
        own = [at for at, each in enumerate(moves) if each.slot == slot]
        triggers = [
            at for at in own if moves[at].what != DELIVERY or self._client(moves[at]) is not None
        ]
        if not triggers:
            return
        ending, moves = [moves[at] for at in own if at >= triggers[-1]], moves[: triggers[-1]]
        kinds = sorted({stepper.messages[each].kind for each in sent})
        key, call = (*kinds, self._kind(ending[0]), self._kind(ending[-1])), self._client(ending[0])
        # A client's call moves with its request, so that it begins after what the others do.
        if calls := [at for at, each in enumerate(moves) if each[:2] == (call, EVENT)]:
            ending.insert(0, moves.pop(calls[-1]))
        if len(ending) > _ENDING_MAX:
            return
        now = stepper.rewind()
        for each in moves:
            stepper.redo(each)
        at, is_alone = stepper.at, all(stepper.redo(each) is not None for each in ending)
        stepper.at = now
        if is_alone:
            endings = self._classes.setdefault(key, _Class()).endings
            if all(each.at.states != at.states for each in endings):
                endings.append(_Ending(at, ending))
                endings.sort(key=lambda each: cost_of(each.at))
                del endings[_KEPT:]

    def _run(self) -> bool:
        chosen = min(self._classes.values(), key=lambda each: each.splices, default=None)
        if not chosen or not self._with_probability(
            _SPLICE * _HALF_LIFE / (_HALF_LIFE + chosen.splices)
        ):
            return super()._run()
        chosen.splices += 1
        drawn = self._draw()
        at, moves = chosen.endings[int(drawn * drawn * len(chosen.endings))]
        self._restart(at, at.flight, moves[-1].slot)
        self._more_hops = _MORE_HOPS
        for _ in range(_BURSTS_MIN + self._below(_BURSTS_SPREAD)):
            before, self._paused = self._stepper.at.states, (moves[-1].slot, moves[0].slot)
            if not self._is_over() and self._trigger():
                self._spread()
            self._paused = ()
            if not self._is_over() and self._stepper.at.states != before:
                self._try_ending(moves)
        self._more_hops = 0
        return True

    def _try_ending(self, moves: list[Move]) -> None:
        """Take `moves` and the steps that they cause, and then go back."""
        saved = self._stepper.at, self._waiting[:]
        self._begin(moves[-1].slot)
        for each in moves:
            self._route(self._stepper.redo(each) or (), 0)
        self._spread()
        self._drain()
        self._stepper.at, self._waiting = saved
