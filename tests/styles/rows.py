"""The two ways to test a public name in both styles: a `Row`, or a test that `covers` it."""

from dataclasses import dataclass, field
from typing import Any

import pytest

from happysim import Property, Verdict, check

STYLES = ("plain", "calls")
in_both_styles = pytest.mark.parametrize("style", STYLES)


def covers(names):
    """Return a decorator which says that a test is the row of `names`, separated by spaces."""

    def mark(test):
        test.covered_names = names
        return test

    return mark


def warnings_of(verdict):
    return [note for note in verdict.notes if note.is_caveat]


@dataclass(frozen=True)
class Row:
    """Says how to check some public names in both styles.

    Attributes:
        names: The public names that the row tests, separated by spaces.
        prop: The property. Its scenario takes the argument `style`.
        reason: A regular expression for the reason of the violation.
        broken: The arguments of the scenario that make the design wrong.
        correct: Those that make it right, if the defaults do not.
        given: The arguments of both designs.
        fault: More arguments of both. The broken design must pass without them.
        how: The options of `check`.
        control: Options of `check` with which the broken design must pass.
        is_sampled: Whether the correct design passes without a proof.
        is_slow: Whether to keep the row out of `make test`.
    """

    names: str
    prop: Property
    reason: str
    broken: dict[str, Any] = field(default_factory=dict)
    correct: dict[str, Any] = field(default_factory=dict)
    given: dict[str, Any] = field(default_factory=dict)
    fault: dict[str, Any] = field(default_factory=dict)
    how: dict[str, Any] = field(default_factory=dict)
    control: dict[str, Any] | None = None
    is_sampled: bool = False
    is_slow: bool = False

    def over(self, style: str, arguments: dict[str, Any]) -> Property:
        return self.prop.over(self.prop.scenario, style=style, **{**self.given, **arguments})

    def of_broken(self, style: str) -> Verdict:
        return check(self.over(style, self.fault | self.broken), **self.how)

    def of_correct(self, style: str) -> Verdict:
        return check(self.over(style, self.fault | self.correct), **self.how)

    def of_broken_without_fault(self, style: str) -> Verdict:
        how = self.how if self.control is None else self.control
        return check(self.over(style, self.broken), **how)
