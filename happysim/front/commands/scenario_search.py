"""`ScenarioSearch`: one search of `happysim check`, with its place in the output."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from pathlib import Path

from happysim.front.policy_options import differs, policy_text
from happysim.front.reporting.failure_group import group_key
from happysim.runner.queued_search import QueuedSearch
from happysim.spec.property import Property


@dataclass(eq=False)
class ScenarioSearch(QueuedSearch):
    """The search with this `number` in the command, for properties in the file `path`."""

    number: int
    path: Path

    @property
    def title(self) -> str:
        """Its name in a progress line, with its file."""
        return f"{self.path.name}: {super().title}"

    @property
    def where(self) -> str:
        return f"{self.path}, {self.scenario}"

    @property
    def is_of_suite(self) -> bool:
        return self.search.is_of_suite

    @property
    def group(self) -> Hashable:
        """A key that the searches of one suite, or else of one scenario, share."""
        return group_key(self.properties[0], self.path)

    @property
    def suite(self) -> Hashable:
        """See `QueuedSearch`."""
        return self.group if self.is_of_suite else None

    def key_of(self, prop: Property) -> tuple[int, int]:
        """Return the sort key of `prop` in the output."""
        return self.number, self.place_of(prop)

    def policy_note(self, is_long: bool) -> str:
        """Return a line that names the search strategy if it `differs`, and else ""."""
        policy, then = self.search.policy, self.search.then
        if (
            policy is None
            or self.is_of_suite
            or not differs(policy, self.scenario.bounds.by, is_long)
        ):
            return ""
        text = f"{self.scenario}: by={policy_text(policy)}"
        if then is not None:
            text += f", then {policy_text(then)}, whose faults the first cannot inject"
        return text


def with_openings_first(searches: Sequence[ScenarioSearch]) -> list[ScenarioSearch]:
    """Return `searches` with the openings of all suites before the other scenarios of any.

    A suite's samples take no turns, so a shallow bug would otherwise wait for all earlier suites.
    """
    start = next((at for at, search in enumerate(searches) if search.is_of_suite), 0)

    def can_wait(search: ScenarioSearch) -> bool:
        return not getattr(search.scenario.bounds.by, "comes_first", False)

    return [*searches[:start], *sorted(searches[start:], key=can_wait)]
