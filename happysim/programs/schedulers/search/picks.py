"""Picks, the nondeterministic choices inside one step: which are enumerated, and which sampled.

A random draw is enumerated while the step has few branches. Of any other draw, the first search
tries the least, the middle and the greatest value, and each later search (a sample) tries one
pseudo-random value. A replay takes the values from the text of its choice, so it needs no sample
number.

A narrowed search (one that takes only default outcomes) and a random run take one of the options
that the full search has, and name it alike. So each of their runs is a run of the full search.
"""

from __future__ import annotations

from ast import literal_eval
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from hashlib import shake_128
from typing import Any, Protocol, TypeVar

from happysim.model.program_runs import PickKind
from happysim.programs.schedulers.search.branches import text_of
from happysim.programs.schedulers.search.journal import Journal
from happysim.sandbox.virtual_system import FLOAT_OUTCOMES, OUTCOMES_MAX

_T = TypeVar("_T")
# The branches that the draws of one step may make in a sample.
_SAMPLE_BRANCHES_MAX = 8
# Code may rely on two draws from more outcomes than these to differ, so successive extremes are
# `_APART` from each other.
_UNIQUE_OUTCOMES, _APART = 1 << 32, 1 << 20
# The count of draws wraps around, so that a loop with jitter has finitely many states.
_PERIOD, _SAMPLE_PERIOD = 16, 64
# A streak of least or of greatest values lasts for this many draws of a step.
_STREAK_MAX = 64
_SEED = "seed "
# How a trace names the values that the first search tries for a large draw.
_NAMED = "least", "middle", "greatest"
# The picks of which a narrowed search takes only the usual outcome.
_NARROWED = PickKind.OVERLAP, PickKind.CLOCK, PickKind.VALUE


@dataclass
class Mode:
    """How the choices inside a step are made: enumerated, sampled, replayed or at random.

    A search is repeated with other values for random draws that are too large to enumerate.
    `sample` numbers those repetitions, and is 0 in the first search. In a replay, `given` is the
    text of the recorded choices.
    """

    sample: int = 0
    given: str | None = None
    # Whether only the default outcome of overlaps, clock readings and draws is taken, and the kinds
    # of pick for which that has left something out.
    is_narrowed: bool = False
    left_out: set[PickKind] = field(default_factory=set)
    # In a random walk: returns a random number below its argument. A fault is taken once in
    # `fault_rarity` choices.
    below: Callable[[int], int] | None = None
    fault_rarity: int = 1
    # In a guided random run, or its repetition in the search: decides and records each choice.
    journal: Journal | None = None


class Chooser(Protocol):
    """The part of a `Host` through which a step branches."""

    def choose(self, options: Sequence[_T]) -> _T: ...
    def _record_choice(self, option: object) -> None: ...


class Picks:
    """Makes the nondeterministic choices (picks) of one step through `host`, as `mode` says.

    `drawn` counts the random draws of each program in the whole run, and `drawer` is the index of
    the running program. With one count for all, a program's steps would depend on the draws of the
    others.
    """

    drawn: tuple[int, ...] = ()
    drawer = 0
    journal: Journal | None = None
    # Whether a pick was made; whether some outcomes were left out; and whether the first search had
    # to sample a small draw, because the step had too many branches.
    has_picked = is_partial = has_too_many = False
    _branches, _count = 1, 0

    def __init__(self, host: Chooser, mode: Mode) -> None:
        self._host, self._mode, self._sample = host, mode, mode.sample
        self.journal = mode.journal
        self._rest = None if mode.given is None else f"{mode.given}, "
        # The extremes that all draws of this step have taken so far.
        self._streaks: Sequence[str] = () if mode.sample else ("least", "greatest")

    @property
    def has_more_given(self) -> bool:
        """True if a trace is being replayed, and has recorded choices left for this step."""
        return self._rest not in (None, "", ", ")

    def event(self, options: Sequence[str], faults: int) -> str:
        """Choose the next event among `options`, the last `faults` of which inject a fault."""
        below = self._mode.below
        if len(options) == 1:
            return options[0]
        if self._rest is not None:
            return self._given(options)
        if below is None:
            return self._host.choose(options)
        if 0 < faults < len(options):
            options = options[:-faults] if below(self._mode.fault_rarity) else options[-faults:]
        return self._take(options[below(len(options))])

    def decided(self, option: str, count: int) -> str:
        """Return `option`, which a random run chose among `count`, and record it in the trace."""
        return option if count == 1 else self._take(option)

    def choose(self, options: Sequence[_T], kind: PickKind = PickKind.OTHER) -> _T:
        """Return one of `options`; a search tries each. The first option is the default.

        `kind` says what is being chosen, such as a fault or a clock reading.
        """
        if len(set(options)) == 1:
            return self._host.choose(options)
        self.has_picked = True
        return self._branch(options, kind, 0) if self._rest is None else self._given(options)

    def _branch(self, options: Sequence[_T], kind: PickKind, usual: int) -> _T:
        mode = self._mode
        if mode.is_narrowed and kind in _NARROWED:
            mode.left_out.add(kind)
        elif mode.journal is not None:
            usual = mode.journal.pick(self.drawer, kind, len(options))
        elif mode.below is not None:
            usual = mode.below(len(options))
        else:
            return self._host.choose(options)
        self.is_partial = True
        return self._take(options[usual])

    def _given(self, options: Sequence[_T]) -> _T:
        self.is_partial = True
        texts = {f"{text_of(each)}, ": each for each in options}
        wanted = max(filter(str(self._rest).startswith, texts), key=len, default=next(iter(texts)))
        return self._take(texts[wanted])

    def draw(self, outcomes: int, branches_max: int) -> int:
        """Return a random draw from `range(outcomes)`: enumerated if small, and else sampled."""
        self._count += 1
        self.has_picked = True
        most = _SAMPLE_BRANCHES_MAX if self._sample else branches_max
        named = dict(zip(_NAMED, (0, outcomes // 2, outcomes - 1), strict=True))
        options: Sequence[Any]
        if outcomes <= OUTCOMES_MAX and self._branches * outcomes <= most:
            options = range(outcomes)
        else:
            self.is_partial = True
            self.has_too_many |= outcomes <= OUTCOMES_MAX and not self._sample
            options = self._sampled_options(
                outcomes, named, not self._sample and self._branches * 3 <= most
            )
        self._branches *= len(options)
        if self._rest is None and options[1:]:
            pick = self._branch(options, PickKind.VALUE, len(options) // 2)
        elif self._rest is None:
            pick = self._take(options[0])
        else:
            self.is_partial = True
            pick = self._next_given()
            is_valid = pick in named or 0 <= _number(pick, outcomes) < outcomes
            pick = self._take(pick if is_valid else options[0])
        number = named[pick] if pick in named else _number(pick, outcomes)
        self._streaks = [each for each in self._streaks if named[each] == number]
        return number

    def seed(self) -> int:
        """Return a seed for a random generator: 0 in the first search, random in repeated ones."""
        self._count += 1
        self.has_picked = self.is_partial = True
        if self._rest is not None:
            digits = str(self._next_given()).partition(_SEED)[2]
            seed = int(digits) if digits.isdecimal() else 0
        else:
            seed = self._random(1 << 32) + 1 if self._sample else 0
        if seed:
            self._take(f"{_SEED}{seed}")
        return seed

    def _sampled_options(self, outcomes: int, named: dict[str, int], may_branch: bool) -> list[Any]:
        if not may_branch:
            if self._streaks and outcomes <= OUTCOMES_MAX and self._count <= _STREAK_MAX:
                return [named[self._streaks[0]]]
            return [_shown(self._random(outcomes), outcomes)]
        if outcomes <= _UNIQUE_OUTCOMES:
            return [*named]
        offset = self._serial(_PERIOD) * _APART
        values = offset, outcomes // 2 + offset, outcomes - 1 - offset
        return [_shown(each, outcomes) for each in values] if offset else [*named]

    def _random(self, outcomes: int) -> int:
        serial = self._serial(_SAMPLE_PERIOD if self._sample else _PERIOD)
        key = f"{self._sample} {serial} {self._count}".encode()
        return int.from_bytes(shake_128(key).digest(outcomes.bit_length() // 8 + 8)) % outcomes

    def _serial(self, period: int) -> int:
        """Count a random draw of the running program, and return a serial number for it.

        It differs from those of the last `period` draws of every program.
        """
        drawn, at = self.drawn, self.drawer
        self.drawn = (*drawn[:at], (drawn[at] + 1) % period, *drawn[at + 1 :])
        return drawn[at] * len(drawn) + at

    def _next_given(self) -> Any:
        """Peek at the next recorded choice of a replay: a number or a string, or else None."""
        try:
            pick = literal_eval(str(self._rest).partition(", ")[0])
        except (SyntaxError, ValueError):
            return None
        return pick if type(pick) in (int, float, str) else None

    def _take(self, pick: _T) -> _T:
        self._host._record_choice(pick)
        if self._rest is not None:
            self._rest = self._rest.removeprefix(f"{text_of(pick)}, ")
        return pick


def is_draw(pick: object) -> bool:
    """Return whether `pick`, as a trace has it, is the value of a random draw."""
    return type(pick) in (int, float) or pick in _NAMED


def _shown(number: int, outcomes: int) -> float:
    """Return how a trace shows the draw `number`: for `random.random()`, as the float itself."""
    return number / outcomes if outcomes == FLOAT_OUTCOMES else number


def _number(pick: Any, outcomes: int) -> int:
    """Return the draw that a trace shows as `pick`, or -1 if `pick` is not a draw."""
    if type(pick) is float and outcomes == FLOAT_OUTCOMES and 0 <= pick < 1:
        return int(pick * outcomes)
    return pick if type(pick) is int else -1
