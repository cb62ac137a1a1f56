"""The state of `KeyValue`: a tuple of (key, value) pairs, sorted by the text of the keys."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from typing import Any

from happysim.content.freeze import element_text, freeze

Pairs = tuple[tuple[Any, Any], ...]
# A smaller state is scanned and sorted again, because symmetry reduction may have renamed its keys.
_BISECT_FROM = 64


def find(pairs: Pairs, key: Any, is_sorted: bool) -> int | None:
    """Return the index of the pair whose key has the value and the type of `key`, or None.

    If `is_sorted`, the pairs are known to be sorted by the text of their keys, and may be bisected.
    """
    low, high = 0, len(pairs)
    if is_sorted and high >= _BISECT_FROM:
        text = element_text(key)
        low = bisect_left(pairs, text, key=_text)
        high = low
        while high < len(pairs) and _text(pairs[high]) == text:
            high += 1
    wanted = freeze(key)
    return next((at for at in range(low, high) if freeze(pairs[at][0]) == wanted), None)


def replaced(pairs: Pairs, at: int | None, pair: tuple[Any, Any] | None, is_sorted: bool) -> Pairs:
    """Return `pairs` without the one at index `at`, and with `pair`. Either may be None.

    The result is sorted by the text of the keys. `is_sorted` says that `pairs` already is.
    """
    made = list(pairs)
    is_large = is_sorted and len(pairs) >= _BISECT_FROM
    if at is not None:
        del made[at]
    if pair is not None:
        if not is_large:
            at = len(made)
        elif at is None:
            at = bisect_right(made, _text(pair), key=_text)
        made.insert(at, pair)
    if not is_large and len(made) > 1:
        made.sort(key=_text)
    return tuple(made)


def _text(pair: tuple[Any, Any]) -> str:
    return element_text(pair[0])
