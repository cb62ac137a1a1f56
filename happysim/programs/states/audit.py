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

# The most steps by which an audit continues the two paths of a merge.
_TAIL_MAX = 24


def confirm(cache: TransitionCache, taken: Sequence[Recorded]) -> None:
    """Replay the steps `taken` by a counterexample on a new program instance, without the cache.

    Raises `WrongMerge` or `DeterminismError` if the program behaves differently.
    """
    for path in _split_at_restarts(taken):
        last = path[-1]
        first = last.after.first_path()
        if getattr(last, "error", None) is not None or first == path:
            cache.encodings(path, last=0)
            continue
        (encoding,) = cache.encodings(path)
        # A property has read the final state, and perhaps from another instance.
        if encoding is not None and hashed(encoding) != last.after.name:
            _compare(cache, first, path, 1)


def _split_at_restarts(taken: Sequence[Recorded]) -> Iterator[list[Move]]:
    """Split the steps `taken` by one program into paths that a new instance can each replay.

    A restart begins a new path. A step that does not follow from the previous one is dropped.
    """
    path: list[Move] = []
    continues = True
    for move in taken:
        if move.step_input[0] == BEGIN:
            yield from filter(None, [path])
            path = []
        elif not path:
            path = move.before.first_path()
        elif path[-1].after is not move.before or getattr(path[-1], "error", None) is not None:
            continue
        elif not continues:  # Python may give a set either order, so this is a real run too.
            yield path
            path = move.before.first_path()
        path.append(move)
        continues = move.continues
    yield from filter(None, [path])


def audit_merges(cache: TransitionCache) -> None:
    """Spot-check the states that were merged because two paths gave equal fingerprints.

    Replay both paths, each followed by the same further steps. Raises `WrongMerge` if the two runs
    differ.
    """
    while cache.merges:
        move = cache.merges.pop(0)
        if tail := _tail(move.after, len(cache.merges)):
            one, other = move.after.first_path(), [*move.before.first_path(), move]
            _compare(cache, [*one, *tail], [*other, *tail], len(tail))


def _tail(local: LocalState, turn: int) -> list[Move]:
    """Return a short path of cached steps from the state `local`. `turn` seeds which one."""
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


def _compare(cache: TransitionCache, one: list[Move], other: list[Move], last: int) -> None:
    """Replay the paths `one` and `other`, and raise if any of their final `last` states differ."""
    pairs = zip(cache.encodings(one, last), cache.encodings(other, last), strict=True)
    for at, (mine, theirs) in enumerate(pairs, len(one) - last + 1):
        if getattr(one[at - 1], "error", None) is not None or mine is None or theirs is None:
            return
        if mine != theirs:
            if cache.is_stable(one[:at], mine):
                raise cache.divergence(first_difference(mine, theirs))
            return
