"""Shares out the cap on time among the phases that follow a search.

A counterexample is saved, shrunk, explained and drawn. Each phase counts its work, so it repeats on
any machine, but no count sees how slow the user's code is. So a search and these phases together
get one and a half caps. Each phase may take half of what is left, which leaves time for the next.

The replays of saved runs are on the same account, and the search gets what they leave of its cap.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from happysim.sandbox.cap import Cap
from happysim.sandbox.watchdog import capped
from happysim.spec.budget import SEARCH_CAPS_MIN, cap_seconds_of
from happysim.spec.scenario import Scenario

# All of these are in caps. The sum that is shared out leaves room for the least shares.
_TOTAL = 1.35
# The most that counts of a search, which may have gone on for several budgets.
_SEARCH_MAX = 1.1
# What a replay leaves for the search after it, which may overrun its least part of a cap.
_SEARCH_RESERVE = SEARCH_CAPS_MIN + 0.1
# The least share, so that a quick phase ends even after many slow ones.
_SHARE_MIN = 1 / 30


@dataclass
class _Account:
    """The seconds that were spent on a scenario whose nominal `budget` this is."""

    budget: float
    # Counts the time of the search while that is running.
    search: Cap | None
    replayed: float = 0.0
    searched: float = 0.0
    spent: float = 0.0

    def searched_so_far(self) -> float:
        """Return the seconds of the search, without those of the phases in the middle of it."""
        if self.search is None:
            return self.searched
        return max(0.0, self.search.used - self.spent)


class TimeShares:
    """Keeps an account for each scenario. One that was not searched with a budget has no cap."""

    def __init__(self) -> None:
        self._accounts: dict[Hashable, _Account] = {}

    @contextmanager
    def searching(
        self, scenario: Scenario, budget: float | None, counts: bool = True, replayed: float = 0.0
    ) -> Iterator[None]:
        """Open a new account for `scenario`, which the block searches with the nominal `budget`.

        `replayed` are the seconds of its saved runs. Unless that time and the block's `counts`, the
        later phases get all of it. That is for a search with limits of its own.
        """
        if budget is None:
            self._accounts.pop(scenario.function, None)
            yield
            return
        account = _Account(budget, Cap(), replayed) if counts else _Account(budget, None)
        self._accounts[scenario.function] = account
        try:
            yield
        finally:
            account.searched = account.searched_so_far()
            account.search = None

    @contextmanager
    def phase(
        self, scenario: Scenario | None, seconds_max: float = math.inf, is_replay: bool = False
    ) -> Iterator[Cap]:
        """Yield the cap of one phase for `scenario`, and raise `CutShort` from the block at it.

        If it `is_replay` and the search is still to come, it leaves time for that.
        """
        account = None if scenario is None else self._accounts.get(scenario.function)
        if scenario is None or account is None:
            yield Cap()
            return
        searched = account.searched_so_far()
        whole = cap_seconds_of(account.budget)
        used = account.replayed + min(searched, _SEARCH_MAX * whole) + account.spent
        left = _TOTAL * whole - used
        if is_replay and account.search is not None:
            left -= _SEARCH_RESERVE * whole
        cap = Cap(min(seconds_max, max(left / 2, _SHARE_MIN * whole)))
        try:
            with capped(cap):
                yield cap
        finally:
            account.spent += cap.used
