"""Shares the searches and the budget of a scenario among the traces that are replayed together."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any, TypeVar

from happysim.errors import HappysimError
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.suite import with_idle
from happysim.trace.file.format import Trace
from happysim.trace.file.hosted import is_hosted
from happysim.trace.file.resolve import resolve
from happysim.trace.file.storage import read

_T = TypeVar("_T")
# All traces of a scenario together get this many times the budget that a single one gets.
_BUDGETS = 1.5

Checked = Callable[[], Iterable[tuple[Property, Report]]]


class SharedSearch:
    """The context of the replays of the files `paths` in the project at `root`, on unchanged code.

    `checked` returns the properties that were searched on that code, each with its report.
    `share_max` is the largest part of a full budget that the search near one trace gets.
    """

    def __init__(
        self,
        root: Path,
        paths: Sequence[Path] = (),
        checked: Checked = tuple,
        share_max: float = 1.0,
    ) -> None:
        self._root, self._paths, self._checked = root, paths, checked
        self._share_max = share_max
        self._results: dict[Hashable, Any] = {}

    def siblings(self, trace: Trace, prop: Property) -> list[tuple[Trace, Property]]:
        """Return the traces of the scenario of `trace`, with their properties; at least `trace`.

        `prop` is its property. Traces that are meant to fail need no search, and are left out.
        """
        key = trace.loose, scenario_key(prop)
        alike = self.once(trace.scenario, lambda: self._resolved(trace.scenario)).get(key, [])
        return [(trace, prop), *alike] if all(each != trace for each, _ in alike) else alike

    def share(self, trace: Trace, prop: Property) -> float:
        """Return the part of a full budget that the search near `trace` gets."""
        return min(self._share_max, _BUDGETS / len(self.siblings(trace, prop)))

    def report_on(self, prop: Property) -> tuple[Property, Report] | None:
        """Return the property that `prop` is, or is a copy of, and the report of its check."""
        key = property_key(prop)
        named = (pair for pair in self._checked() if pair[0].name == prop.name)
        return next((each for each in named if property_key(each[0]) == key), None)

    def once(self, key: Hashable, make: Callable[[], _T]) -> _T:
        """Return `make()`, or its earlier result for the same `key`."""
        if key not in self._results:
            self._results[key] = make()
        result: _T = self._results[key]
        return result

    @cached_property
    def _traces(self) -> list[Trace]:
        found = []
        for path in self._paths:
            with suppress(HappysimError):  # Its own replay reports the error.
                found.append(read(path))
        return [each for each in found if not is_hosted(each)]

    def _resolved(self, scenario: str) -> dict[Hashable, list[tuple[Trace, Property]]]:
        found: dict[Hashable, list[tuple[Trace, Property]]] = {}
        for trace in (each for each in self._traces if each.scenario == scenario):
            with suppress(HappysimError):  # Likewise.
                if not (prop := resolve(trace, self._root)).must_break:
                    found.setdefault((trace.loose, scenario_key(prop)), []).append((trace, prop))
        return found


def scenario_key(prop: Property) -> Hashable:
    """Identify the scenario of `prop`, without the arguments that its simulations draw."""
    scenario = with_idle(prop.scenario, ())
    drawn = dict(getattr(scenario.bounds.by, "arguments", None) or ())
    return scenario.function, repr([each for each in scenario.arguments if each[0] not in drawn])


def property_key(prop: Property) -> Hashable:
    """Identify `prop` among the copies that replays make of it."""
    return prop.module, prop.name, prop.sort, scenario_key(prop)
