"""Totals: the last line of `check`, `replay`, `try` and of the pytest summary."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterable


class Outcome(enum.Enum):
    """The category in which a property, trace or trial is counted. The value is its label."""

    PASSED = "passed"
    FAILED = "failed"
    INCONCLUSIVE = "inconclusive"
    ALLOWED = "allowed"
    XFAILED = "failed as expected"
    XPASSED = "passed unexpectedly"
    SKIPPED = "skipped"
    SAMPLED = "sampled, no violation"

    @property
    def is_pass(self) -> bool:
        """Whether it passes on its own merits. Only -v prints the notes of such a verdict."""
        return self in (Outcome.PASSED, Outcome.SAMPLED, Outcome.ALLOWED)

    @property
    def color(self) -> str:
        """The style in which such a verdict is printed."""
        if self in (Outcome.PASSED, Outcome.SAMPLED):
            return "green"
        return "red" if self is Outcome.FAILED else "yellow"


class PassKind(enum.StrEnum):
    """What a verdict that counts as `Outcome.PASSED` has shown. The value is its label."""

    PROVED = "proved"
    BOUNDED = "proved within a bound"
    REACHED = "reached"
    CAUGHT = "caught"


def passes_text(kinds: Iterable[PassKind]) -> str:
    """Count the passes of each of `kinds`, as in "2 proved, 1 reached"."""
    counts = Counter(kinds)
    parts = [f"{counts[kind]} {kind}" for kind in PassKind if counts[kind]]
    return ", ".join(parts) or f"0 {PassKind.PROVED}"


def totals(outcomes: Iterable[Outcome], *more: str, passes: str = "") -> str:
    """Return the counts of `outcomes` in one line, followed by the nonempty texts in `more`.

    An inconclusive result that its scenario accepts (`ALLOWED`) is counted as inconclusive, and
    again in parentheses. `passes`, if given, replaces "N passed".
    """
    counts = Counter(outcomes)
    allowed = counts[Outcome.ALLOWED]
    counts[Outcome.INCONCLUSIVE] += allowed

    texts = {outcome: f"{counts[outcome]} {outcome.value}" for outcome in Outcome}
    if passes:
        texts[Outcome.PASSED] = passes

    def said(*some: Outcome) -> str:
        return ", ".join(texts[outcome] for outcome in some)

    main = [Outcome.PASSED, Outcome.FAILED, Outcome.INCONCLUSIVE]
    is_green = (
        counts.total() and not counts[Outcome.FAILED] and counts[Outcome.INCONCLUSIVE] == allowed
    )
    if is_green and not counts[Outcome.PASSED]:  # "0 passed" would read as a failure.
        main = [outcome for outcome in main if counts[outcome]]
    line = said(*main)
    line += f" ({said(Outcome.ALLOWED)})" if allowed else ""
    marked = [each for each in (Outcome.XFAILED, Outcome.XPASSED, Outcome.SKIPPED) if counts[each]]
    line = ", ".join(filter(None, (line, said(*marked))))
    sampled = said(Outcome.SAMPLED) if counts[Outcome.SAMPLED] else ""
    return "; ".join(filter(None, (line, sampled, *more)))
