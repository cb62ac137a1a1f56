"""Finds the faults or the larger size with which a scenario would kill a surviving mutant.

One search has all further faults at once, and one all larger sizes. Its counterexample then shows
which of them matter: a change is needless if the shrunk run also violates the property without it.
`variations_of` and `first_remedy` each run in a child process.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from happysim.errors import HappysimError, ScheduleError
from happysim.front.commands.mutate.loading import substitute, take_path
from happysim.front.commands.mutate.searches import Limits, Violated, cpu_limit, search
from happysim.front.commands.mutate.trial import (
    Project,
    Search,
    groups_in,
    raise_if_violated,
    verdict_text,
)
from happysim.front.commands.mutate.variations import (
    Change,
    possible_changes,
    varied_properties,
    varied_worlds,
)
from happysim.search.explore import explore
from happysim.search.shrinking.shrink import shrink
from happysim.search.strategies.replay import replay
from happysim.spec.property import Property, Sort
from happysim.spec.verdict import Verdict

# A variation gets this part of the limits of its scenario, and so a fifth of a mutant's budget.
_PART = 1 / 3


@dataclass(frozen=True)
class Variation:
    """The `search` with `changes`, under which the unmutated code passes and runs these `lines`."""

    search: Search
    changes: tuple[Change, ...]
    lines: frozenset[int]

    @property
    def is_size(self) -> bool:
        """True if it is larger, and False if it has more faults."""
        return self.changes[0].kind.is_size


class Remedy(NamedTuple):
    """The `changes` of the `scenario` that lead to a violation, whose text is `verdict`.

    There are none if the scenario has that violation as it is.
    """

    scenario: str
    changes: tuple[Change, ...]
    verdict: str

    @property
    def advice(self) -> str:
        """What the user would add to the scenario."""
        return " and ".join(change.advice for change in self.changes)


class Variations(NamedTuple):
    """The `usable` variations of a search, and the violations of the `unmutated` code in others."""

    usable: list[Variation]
    unmutated: list[Remedy]


def variations_of(project: Project, source: str, original: Search, has_syncs: bool) -> Variations:
    """Return the variations of the `original` search for `source`, the unmutated file."""
    substitute(project.file, source, probes=True)
    properties = _properties_of(project, original)
    found = Variations([], [])
    if not properties:
        return found
    possible = possible_changes(properties[0].scenario, properties, has_syncs)
    for is_size in (False, True):
        changes = [change for change in possible if change.kind.is_size == is_size]
        while changes:
            take_path()
            try:
                lines = _search_varied(properties, changes, original.limits)
            except Violated as violated:
                remedy = _remedy_of(violated.verdict, properties, changes, original)
                found.unmutated.append(remedy)
                if not remedy.changes:
                    return Variations([], found.unmutated)
                changes.remove(remedy.changes[-1])
            except HappysimError:
                changes.pop()  # The scenario does not allow one of them.
            else:
                found.usable.append(Variation(original, tuple(changes), lines))
                break
    return found


def first_remedy(project: Project, source: str, variations: Sequence[Variation]) -> Remedy | None:
    """Return the changes with which the first of `variations` kills the mutant `source`, if any."""
    substitute(project.file, source, probes=True)
    for variation in variations:
        original, changes = variation.search, variation.changes
        properties = _properties_of(project, original)
        try:
            _search_varied(properties, changes, original.limits)
        except Violated as violated:
            return _remedy_of(violated.verdict, properties, changes, original)
    return None


def _properties_of(project: Project, original: Search) -> list[Property]:
    """Return the properties of the `original` search that can have a counterexample."""
    groups, _ = groups_in(project.targets)
    _, properties = groups[original.number]
    return [prop for prop in properties if prop.sort is not Sort.REACHABLE]


def _search_varied(
    properties: Sequence[Property], changes: Sequence[Change], limits: Limits
) -> frozenset[int]:
    """Check `properties` with `changes`, and return the lines that ran. Raises `Violated`."""
    varied = varied_properties(properties, changes)
    limits = limits._replace(budget=_PART * limits.budget, seconds=_PART * limits.seconds)
    with varied_worlds(changes):
        searched = search(varied[0].scenario, varied, limits)
    raise_if_violated(varied, searched.report)
    return frozenset(searched.behaviour.path.counts)


def _remedy_of(
    broken: Verdict, properties: Sequence[Property], changes: Sequence[Change], original: Search
) -> Remedy:
    """Return those of `changes` that the violation `broken` needs."""
    is_replayable = broken.cycle is None and not broken.of.scenario.loose
    if is_replayable:
        # A random run has needless faults. If it cannot be shrunk in time, they count as needed.
        with varied_worlds(changes), cpu_limit(original.limits.seconds):
            broken = shrink(broken, prove_worlds=0, quick=True)
        is_replayable = _replays(broken, properties, changes)
    needed = [*changes]
    for change in reversed(changes):
        others = [other for other in needed if other != change]
        if is_replayable:
            is_needless = _replays(broken, properties, others)
        else:
            is_needless = bool(others) and _is_violated(properties, others, original.limits)
        if is_needless:
            needed = others
    return Remedy(original.title, tuple(needed), verdict_text(broken))


def _replays(broken: Verdict, properties: Sequence[Property], changes: Sequence[Change]) -> bool:
    """Return whether the run of `broken` is possible with `changes`, and violates a property."""
    varied = varied_properties(properties, changes)
    with varied_worlds(changes), suppress(ScheduleError):
        report = explore(varied[0].scenario, *varied, by=replay(broken.schedule, broken.start))
        return any(verdict.broken for verdict in report.verdicts.values())
    return False


def _is_violated(properties: Sequence[Property], changes: Sequence[Change], limits: Limits) -> bool:
    try:
        _search_varied(properties, changes, limits)
    except Violated:
        return True
    return False
