"""Minimizes a non-linearizable history to a few calls that prove the violation.

An omitted call cannot just be dropped, or a read would fail because its write is missing. It
becomes *free*: it may take effect at any time, or never. A set of calls proves the violation if it
has no order, wherever the free calls are placed.

The history is cut after the first return that no order explains, and the set starts with that call.
While the set has an order, a call that does not fit that order is added. Then every call that is
not needed is freed again.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

from happysim.content.freeze import Frozen, freeze
from happysim.histories.calls.operations import TimedCall
from happysim.histories.check.free_calls import BudgetExceeded, FreeCalls
from happysim.spec.linearizability import Linearization, linearize
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.nondeterministic import Answered, NondeterministicObject, Subsets
from happysim.spec.objects import SequentialObject, as_object
from happysim.worlds.client_history.history import History

# Limits on the calls in a counterexample, and on the candidates tried for each added call.
_CALLS_MAX, _TRIED_MAX = 40, 500


class MinimalViolation(NamedTuple):
    """A small set of calls that proves non-linearizability, as indexes into the checked calls.

    `order` is their longest partial linearization, which may include other calls. `last` is the
    first call whose result no linearization explains. If minimizing ran out of budget,
    `is_smallest` is False and `calls` has all calls that began before `last` returned.
    """

    calls: tuple[int, ...]
    order: tuple[int, ...]
    last: int
    is_smallest: bool
    # The calls to mark as wrong, if that is not every call outside `order`.
    marked: tuple[int, ...] = ()


def minimize_violation(
    calls: Sequence[TimedCall],
    object: SequentialObject,
    found: Linearization,
    limits: Limits | None = None,
) -> MinimalViolation:
    """Return a few of `calls` that prove they are not linearizable for the model `object`.

    `found` is the failed result of `linearize` on all of them. Raises `LimitReached`.
    """
    object, limits = as_object(object), limits or Limits()
    numbers, cut = _shortest_failing_prefix(calls, object, found, limits)
    _, last = max((each.returned, at) for at, each in enumerate(cut) if each.returned is not None)
    if isinstance(object, NondeterministicObject):
        object = Subsets(object)
        for at, call in enumerate(cut):
            answered = Answered(call.operation, call.returned is not None, call.result)
            cut[at] = call._replace(operation=answered)
    free = FreeCalls(cut, object)
    try:
        held, order = _grow_until_failing(free, last, limits)
    except BudgetExceeded:
        return MinimalViolation(tuple(numbers), (), numbers[last], False)
    for at in sorted(held - {last}):
        with suppress(BudgetExceeded):
            holds, shorter = free.order(held - {at})
            if not holds:
                held, order = held - {at}, shorter
    # A call that has not returned need not take effect, so it is never the wrong one.
    wrong = [at for at in sorted(held) if at not in order and cut[at].returned is not None]
    return MinimalViolation(
        tuple(numbers[at] for at in sorted(held)),
        tuple(numbers[at] for at in order),
        numbers[last],
        True,
        tuple(numbers[at] for at in wrong),
    )


def _grow_until_failing(
    free: FreeCalls, last: int, limits: Limits
) -> tuple[set[int], tuple[int, ...]]:
    """Grow a set of calls, starting with index `last`, until it is not linearizable.

    Returns the set and its longest partial linearization. Raises `BudgetExceeded`.
    """
    held = {last}
    while len(held) < _CALLS_MAX:
        limits.check()
        holds, order = free.order(held)
        if not holds:
            return held, order
        held.add(_next_call_to_add(free, held, order))
    raise BudgetExceeded


def _next_call_to_add(free: FreeCalls, held: set[int], order: Sequence[int]) -> int:
    """Choose a call to add to the subset `held`, if possible one that rules out `order`.

    `order` is a linearization of that subset. Calls are indexes into `free.calls`.
    """
    for number, at in enumerate(order):
        for later in order[number + 1 :]:
            if free.is_before(later, at):
                return later if later not in held else at
    others = [at for at, call in enumerate(free.calls) if call.returned is not None]
    others = [at for at in others if at not in held and at not in order]
    others.sort(key=lambda at: free.calls[at].returned or 0, reverse=True)
    for at in others[:_TRIED_MAX]:
        if not free.can_join(at, order):
            return at
    if not others:
        raise BudgetExceeded
    return others[0]


# -- the first return that no order explains -------------------------------------------------------


def _shortest_failing_prefix(
    calls: Sequence[TimedCall], object: SequentialObject, found: Linearization, limits: Limits
) -> tuple[list[int], list[TimedCall]]:
    """Return the shortest non-linearizable prefix of the calls on one key of `object`.

    `found` is the failed result of `linearize` on all `calls`. The result is the indexes of those
    calls in `calls`, and the calls themselves.
    """
    numbers = _calls_on_failing_key(calls, object, found, limits)
    part = [calls[at] for at in numbers]
    returns = sorted(call.returned for call in part if call.returned is not None)

    def is_broken(number: int) -> bool:
        return _is_broken(_until(part, returns[number]), object, limits)

    guess = bisect_left(returns, _first_missing_return(part, found))
    end = returns[_galloping_search(is_broken, guess, len(returns) - 1)]
    return [at for at in numbers if calls[at].invoked <= end], _until(part, end)


def _calls_on_failing_key(
    calls: Sequence[TimedCall], object: SequentialObject, found: Linearization, limits: Limits
) -> list[int]:
    parts: dict[Frozen, list[int]] = {}
    for at, call in enumerate(calls):
        parts.setdefault(freeze(object.key(call.operation)), []).append(at)
    if found.order:
        return parts[freeze(object.key(found.order[0].operation))]
    # No call was linearized, so `found` does not show which key fails. Check each key.
    return next(
        part
        for part in parts.values()
        if len(parts) == 1 or _is_broken([calls[at] for at in part], object, limits)
    )


def _is_broken(calls: Sequence[TimedCall], object: SequentialObject, limits: Limits) -> bool:
    limits.check()
    history = History.timed(calls)
    found = linearize(history, object, seconds=limits.seconds_left, memory_mib=limits.memory_mib)
    if found.unknown:
        raise LimitReached
    return found.broken


def _until(calls: Sequence[TimedCall], end: int) -> list[TimedCall]:
    """Return the history `calls` as it was at time `end`. Calls that return later stay open."""
    return [
        call if call.returned is None or call.returned <= end else call._replace(returned=None)
        for call in calls
        if call.invoked <= end
    ]


def _first_missing_return(calls: Sequence[TimedCall], found: Linearization) -> int:
    """Return the earliest return time of the `calls` that the failed check `found` did not place.

    The violation is often at that return, so the search for the shortest failing prefix starts
    there.
    """
    placed = Counter(call.client for call in found.order)
    left = []
    for call in sorted(calls, key=lambda call: call.invoked):
        placed[call.client] -= 1
        if placed[call.client] < 0 and call.returned is not None:
            left.append(call.returned)
    return min(left)


def _galloping_search(holds: Callable[[int], bool], guess: int, last: int) -> int:
    """Return the least n in [0, `last`] with `holds(n)`, by galloping search from `guess`.

    `holds` must be monotonic, and true for `last`.
    """
    low, high, step = -1, last, 1
    if guess < last and holds(guess):
        high = guess
        while high - step > low and holds(high - step):
            high, step = high - step, 16 * step
        low = max(low, high - step)
    elif guess < last:
        low = guess
        while low + step < high and not holds(low + step):
            low, step = low + step, 16 * step
        high = min(high, low + step)
    return bisect_left(range(high), True, low + 1, high, key=holds)
