"""The picks inside one step of a search: which are enumerated, and which are sampled.

A draw is enumerated while the step has few branches. Of any other, the first search tries the
least, the middle and the greatest value, and each later sample tries one pseudo-random value. A
replay takes the values from the text of its choice, so it needs no sample number.
"""

from __future__ import annotations

from ast import literal_eval
from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import shake_128
from typing import Any, TypeVar

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.model.host import Host
from happysim.sandbox.virtual import FLOAT_OUTCOMES, OUTCOMES_MAX

_T = TypeVar("_T")
# The branches that the draws of one step may make: in the first search, and in a sample.
BRANCHES_MAX, _SAMPLE_BRANCHES_MAX = 1024, 8
# Code may rely on two draws from more outcomes than these to differ, so successive extremes are
# `_APART` from each other.
_UNIQUE_OUTCOMES, _APART = 1 << 32, 1 << 20
# The count of draws wraps around, so that a loop with jitter has finitely many states.
_PERIOD, _SAMPLE_PERIOD = 16, 64
# A streak of least or of greatest values goes on for so many draws of a step.
_STREAK_MAX = 64
_SEED = "seed "


@dataclass
class Mode:
    """`sample` is 0 in the first search. `given` is the text of the picks that a replay wants."""

    sample: int = 0
    given: str | None = None


class Picks:
    """Makes the picks of one step through `host`. `drawn` counts the draws of the whole run."""

    def __init__(self, host: Host, mode: Mode) -> None:
        self._host, self._sample, self.drawn = host, mode.sample, 0
        self._rest = None if mode.given is None else f"{mode.given}, "
        self._branches, self._count = 1, 0
        # The extremes that all draws of this step have taken so far.
        self._streaks = [] if mode.sample else ["least", "greatest"]
        # Whether some outcomes were left out, and whether a small draw of the first search was.
        self.has_sampled = self.has_too_many = False

    def choose(self, options: Sequence[_T]) -> _T:
        """Branch on `options`."""
        if self._rest is None or len(set(options)) == 1:
            return self._host.choose(options)
        texts = {f"{describe(freeze(each))}, ": each for each in options}
        wanted = max(filter(self._rest.startswith, texts), key=len, default=next(iter(texts)))
        return self._take(texts[wanted])

    def draw(self, outcomes: int) -> int:
        """Return a number in `range(outcomes)`."""
        self._count += 1
        most = _SAMPLE_BRANCHES_MAX if self._sample else BRANCHES_MAX
        named = {"least": 0, "middle": outcomes // 2, "greatest": outcomes - 1}
        options: Sequence[Any]
        if outcomes <= OUTCOMES_MAX and self._branches * outcomes <= most:
            options = range(outcomes)
        else:
            self.has_sampled = True
            self.has_too_many |= outcomes <= OUTCOMES_MAX and not self._sample
            options = self._some(outcomes, named, not self._sample and self._branches * 3 <= most)
        self._branches *= len(options)
        if self._rest is None:
            pick = self._host.choose(options) if options[1:] else self._take(options[0])
        else:
            pick = self._next_given()
            is_valid = pick in named or 0 <= _number(pick, outcomes) < outcomes
            pick = self._take(pick if is_valid else options[0])
        number = named[pick] if pick in named else _number(pick, outcomes)
        self._streaks = [each for each in self._streaks if named[each] == number]
        return number

    def seed(self) -> int:
        """Return a seed for many draws; see `Scheduler.seed`."""
        self._count += 1
        self.has_sampled = True
        if self._rest is not None:
            digits = str(self._next_given()).partition(_SEED)[2]
            seed = int(digits) if digits.isdecimal() else 0
        else:
            seed = self._random(1 << 32) + 1 if self._sample else 0
        if seed:
            self._take(f"{_SEED}{seed}")
        return seed

    def _some(self, outcomes: int, named: dict[str, int], may_branch: bool) -> list[Any]:
        if not may_branch:
            if self._streaks and outcomes <= OUTCOMES_MAX and self._count <= _STREAK_MAX:
                return [named[self._streaks[0]]]
            return [_shown(self._random(outcomes), outcomes)]
        if outcomes <= _UNIQUE_OUTCOMES:
            return [*named]
        offset, self.drawn = self.drawn * _APART, (self.drawn + 1) % _PERIOD
        values = offset, outcomes // 2 + offset, outcomes - 1 - offset
        return [_shown(each, outcomes) for each in values] if offset else [*named]

    def _random(self, outcomes: int) -> int:
        key = f"{self._sample} {self.drawn} {self._count}".encode()
        self.drawn = (self.drawn + 1) % (_SAMPLE_PERIOD if self._sample else _PERIOD)
        return int.from_bytes(shake_128(key).digest(outcomes.bit_length() // 8 + 8)) % outcomes

    def _next_given(self) -> Any:
        """Return the next pick of a replay if it is a number or a word, or else None."""
        try:
            pick = literal_eval(str(self._rest).partition(", ")[0])
        except (SyntaxError, ValueError):
            return None
        return pick if type(pick) in (int, float, str) else None

    def _take(self, pick: _T) -> _T:
        self._host._record_choice(pick)
        if self._rest is not None:
            self._rest = self._rest.removeprefix(f"{describe(freeze(pick))}, ")
        return pick


def _shown(number: int, outcomes: int) -> float:
    """Return the pick for `number`: for `random.random()`, the float that the program gets."""
    return number / outcomes if outcomes == FLOAT_OUTCOMES else number


def _number(pick: Any, outcomes: int) -> int:
    """Invert `_shown`. Return -1 for any other pick."""
    if type(pick) is float and outcomes == FLOAT_OUTCOMES and 0 <= pick < 1:
        return int(pick * outcomes)
    return pick if type(pick) is int else -1
