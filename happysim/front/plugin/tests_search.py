"""`TestsSearch`: a search in the runner's queue, with the tests that share it."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

from happysim.front.plugin.cache.entries import Entries
from happysim.front.plugin.cache.searches import CachedSearch
from happysim.front.plugin.searched_tests import PropertyTest
from happysim.runner.queued_search import QueuedSearch
from happysim.spec.policy import capabilities
from happysim.spec.suite import invariant_of


@dataclass(eq=False)
class TestsSearch(QueuedSearch):
    """The search for the properties of the tests `items`. `entries` is the cache, if that is on."""

    __test__ = False

    items: list[PropertyTest]
    entries: Entries | None

    @property
    def title(self) -> str:
        """Its name in a progress line, with the file of its first test."""
        return f"{self.items[0].path.name}: {self.subject}"

    @property
    def subject(self) -> str:
        """Its name without the file."""
        return super().title

    @cached_property
    def suite(self) -> str | None:
        """See `QueuedSearch`. It is a text, so that the workers of xdist can exchange it."""
        if not self.search.is_of_suite:
            return None
        item = self.items[0]
        name = invariant_of(item.prop.name).rpartition(".")[0]
        return " ".join([f"{item.path}::{name}", *sorted(item.variant)])

    @property
    def may_never_end(self) -> bool:
        """Whether neither the default budget nor a limit is expected to end it."""
        if self.may_pass_as_sample and not self.turns:  # After a turn, it has overrun its budget.
            return False
        if any(map(self.search.limit, ("seconds", "max_worlds", "max_depth"))):
            return False
        can = capabilities(self.search.policy)
        return not (can.is_sampling or can.is_simulated or can.seconds_max)

    @cached_property
    def cached(self) -> CachedSearch | None:
        """Its entry in the cache. Each selection of a scenario's tests has its own."""
        if self.entries is None:
            return None
        name = "\n".join(sorted(item.nodeid for item in self.items))
        return CachedSearch(self.entries, name, self.search)
