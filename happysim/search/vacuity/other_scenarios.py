"""What the other scenarios of a file use, because a model's code need not run in each of them.

They are read from the file, so no verdict depends on which properties were selected.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache

from happysim.model.node import Node
from happysim.model.program_node import is_program
from happysim.search.vacuity.absent_classes import classes_asked_for, classes_in
from happysim.spec.declarations.records import records_of
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.suite import is_of_suite

# Searches a scenario exhaustively, up to a number of states.
Search = Callable[[Scenario, int], Report]

# How far a scenario is searched to see which handlers run. A larger one may run them all.
_STATES_MAX = 2000


@dataclass(frozen=True)
class _Key:
    """Stands for all copies of a scenario, whatever their bounds and fixtures."""

    function: object
    text: str
    scenario: Scenario = field(compare=False)

    @classmethod
    def of(cls, scenario: Scenario) -> _Key:
        own = replace(scenario, arguments=scenario.own_arguments)
        return cls(scenario.function, str(own), scenario)


class OtherScenarios:
    """The other scenarios in the files that declare `scenario` and its `properties`."""

    def __init__(self, scenario: Scenario, properties: Sequence[Property]) -> None:
        self._properties: dict[_Key, list[Property]] = {}
        modules = [scenario.function.__module__, *(prop.module for prop in properties)]
        for module in dict.fromkeys(modules):
            for prop in _declared_in(module):
                self._properties.setdefault(_Key.of(prop.scenario), []).append(prop)
        self._properties.pop(_Key.of(scenario), None)

    def may_read(self, kind: type[Node]) -> bool:
        """Return whether one may have nodes of the class `kind`, and a property that reads them."""
        for key, properties in self._properties.items():
            groups = (group for prop in properties for group in classes_asked_for(prop))
            if any(kind in group for group in groups) and _may_have(key, kind):
                return True
        return False

    def may_run(self, owner: type, handlers: Sequence[str], search: Search) -> bool:
        """Return whether one may run some of these `handlers` of the class `owner`."""
        for key in self._properties:
            if _may_have(key, owner):
                run = _handlers_run(key, search)
                if run is None or not run.isdisjoint(handlers):
                    return True
        return False


def _declared_in(name: str) -> Iterator[Property]:
    module = sys.modules.get(name)
    if module is None:
        return
    values = list(vars(module).values())
    if records := records_of(module):
        values += [record.twin for record in records.made]
    for value in values:
        if issubclass(type(value), Property) and not is_of_suite(value.scenario):
            yield value


def _may_have(key: _Key, kind: type) -> bool:
    classes = _classes(key)
    return classes is None or any(issubclass(each, kind) for each in classes)


@lru_cache(maxsize=256)
def _classes(key: _Key) -> list[type[Node]] | None:
    """Return the classes of the scenario's nodes, or None if it cannot be built here."""
    try:
        return classes_in(key.scenario.afresh().worlds.values())
    except Exception:  # It may need a fixture. Its own search reports a real error.
        return None


@lru_cache(maxsize=256)
def _handlers_run(key: _Key, search: Search) -> frozenset[str] | None:
    """Return the handlers that run in the scenario, or None if a short search cannot show that."""
    classes = _classes(key)
    if classes is None or capabilities(key.scenario.bounds.by).is_simulated:
        return None
    if any(is_program(kind) or kind.happysim_external for kind in classes):
        return None
    try:
        report = search(key.scenario.afresh(), _STATES_MAX)
    except Exception:  # As above.
        return None
    if report.stopped == "interrupt":
        raise KeyboardInterrupt
    if not report.complete:
        return None
    return frozenset(name for name, has_run in report.handlers.items() if has_run)
