"""Enumerates the choices inside one step, like `Host.choose` but without the cost of a `Host`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any, TypeVar

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.model.host import UNNAMED

_T = TypeVar("_T")


@lru_cache(maxsize=1 << 14, typed=True)
def text_of(option: Any) -> str:
    """Return the text of `option` in the name of a choice."""
    return describe(freeze(option))


class Branch:
    """One combination of the choices inside a step, for one execution of that step.

    The n-th call of `choose` takes the option with the index `picks[n]`, or the first option once
    `picks` is used up.
    """

    __slots__ = ("_counts", "_picks", "texts")

    def __init__(self, picks: list[int]) -> None:
        self._picks = picks
        self._counts: list[int] = []
        self.texts: list[str] = []

    def choose(self, options: Sequence[_T]) -> _T:
        if len(set(options)) < len(options):
            options = list({text_of(each): each for each in options}.values())
        if len(options) == 1:
            return options[0]
        at = len(self._counts)
        if at == len(self._picks):
            self._picks.append(0)
        self._counts.append(len(options))
        picked = options[self._picks[at]]
        self._record_choice(picked)
        return picked

    def _record_choice(self, option: object) -> None:
        if option != UNNAMED:
            self.texts.append(text_of(option))


def branches() -> Iterator[Branch]:
    """Yield a `Branch` for each combination of choices inside a step, depth-first.

    Run the step on each branch before taking the next, because that finds its options.
    """
    picks: list[int] = []
    while True:
        yield (branch := Branch(picks))
        while picks and picks[-1] + 1 == branch._counts[len(picks) - 1]:
            picks.pop()
        if not picks:
            return
        picks[-1] += 1
