"""What the engine of the current search does if a handler or a program raises.

By default it reports the first exception. `search/stages/past_exceptions.py` sets the other rules.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

from happysim.content.search_variables import search_variable
from happysim.spec.judging.skipped_failures import is_skipped
from happysim.spec.property import Property, Sort


@dataclass
class ExceptionRule:
    """The rule of one search.

    Attributes:
        ends_search: Whether an exception ends the search, because others follow it.
        ignores_all: Whether each exception only ends its run. A skipped one always does.
        has_ignored: Set once an exception has been ignored in this process.
        work: The work of the search, as a budget counts it, also if it has none.
    """

    ends_search: bool = False
    ignores_all: bool = False
    has_ignored: bool = False
    work: int = 0

    @contextmanager
    def in_force(self) -> Iterator[None]:
        """Make the engines obey this rule in a `with` block."""
        token = _RULE.set(self)
        try:
            yield
        finally:
            _RULE.reset(token)


_RULE: ContextVar[ExceptionRule | None] = search_variable("exception rule")


def note_work(work: int) -> None:
    """Record the `work` of an engine, by which the searches after an exception are limited."""
    if (rule := _RULE.get()) is not None:
        rule.work = max(rule.work, work)


def ends_at_exception() -> bool:
    """Return whether the search should end at an exception, even if it could go on."""
    rule = _RULE.get()
    return rule is not None and rule.ends_search


def is_ignored_exception(prop: Property, reason: str) -> bool:
    """Return whether the failure of `prop` with `reason` is an exception that only ends its run."""
    rule = _RULE.get()
    if rule is None or prop.sort is not Sort.NO_RAISE:
        return False
    is_ignored = rule.ignores_all or is_skipped(prop, reason)
    rule.has_ignored |= is_ignored
    return is_ignored
