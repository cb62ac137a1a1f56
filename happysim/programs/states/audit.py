"""Audits of the transition cache: a run through cached steps is repeated on one new instance.

Cached steps come from many instances, which were merged because their fingerprints were equal. If a
fingerprint misses something, the cache holds runs that cannot happen, and lacks some that can.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from happysim.programs.heap.difference import first_difference
from happysim.programs.heap.fingerprint import hashed
from happysim.programs.states.instance import BEGIN
from happysim.programs.states.local_state import LocalState, Move
from happysim.programs.states.replay import Recorded, Step
from happysim.programs.states.transition_cache import TransitionCache

# How far both paths are continued.
_TAIL_MAX = 24


def confirm(states: TransitionCache, taken: Sequence[Recorded]) -> None:
    """Replay the moves of a counterexample. Raises `WrongMerge` or `DeterminismError`."""
    for way in _lives(taken):
        last = way[-1]
        if getattr(last, "error", None) is not None:
            states.encodings(way, last=0)
            continue
        (encoding,) = states.encodings(way)
        first = last.after.first_way()
        # A property has read the final state, and perhaps from another instance.
        if encoding is not None and hashed(encoding) != last.after.name and first != way:
            _compare(states, first, way, 1)


def _lives(taken: Sequence[Recorded]) -> Iterator[list[Move]]:
    """Split `taken` at restarts, and drop the moves that do not continue the run."""
    way: list[Move] = []
    continues = True
    for move in taken:
        if move.happened[0] == BEGIN:
            yield from filter(None, [way])
            way = []
        elif not way:
            way = move.before.first_way()
        elif way[-1].after is not move.before or getattr(way[-1], "error", None) is not None:
            continue
        elif not continues:  # Python may give a set either order, so this is a real run too.
            yield way
            way = move.before.first_way()
        way.append(move)
        continues = move.continues
    yield from filter(None, [way])


def audit_merges(states: TransitionCache) -> None:
    """Continue each sampled merge by both of its paths. Raises `WrongMerge` if they differ."""
    while states.merges:
        move = states.merges.pop(0)
        if tail := _tail(move.after, len(states.merges)):
            one, other = move.after.first_way(), [*move.before.first_way(), move]
            _compare(states, [*one, *tail], [*other, *tail], len(tail))


def _tail(local: LocalState, turn: int) -> list[Move]:
    """Return a path of cached steps from `local`. Each `turn` takes other branches."""
    tail: list[Move] = []
    while len(tail) < _TAIL_MAX:
        moves = [each for each in _moves(local.steps) if all(each is not old for old in tail)]
        if not moves:
            break
        turn, at = divmod(turn, len(moves))
        tail.append(moves[at])
        if moves[at].error is not None or not moves[at].continues:
            break
        local = moves[at].after
    return tail


def _moves(branches: dict[Any, Any]) -> Iterator[Recorded]:
    waiting = list(branches.values())
    for each in waiting:
        if type(each) is Step:
            yield each.move
        else:
            waiting += each.by_answer.values()


def _compare(states: TransitionCache, one: list[Move], other: list[Move], last: int) -> None:
    """Replay two paths whose `last` states should be equal."""
    pairs = zip(states.encodings(one, last), states.encodings(other, last), strict=True)
    for at, (mine, theirs) in enumerate(pairs, len(one) - last + 1):
        if getattr(one[at - 1], "error", None) is not None or mine is None or theirs is None:
            return
        if mine != theirs:
            if states.is_stable(one[:at], mine):
                raise states.divergence(first_difference(mine, theirs))
            return
