"""Converts the `Report` of a search to plain JSON, and back.

A report refers to the user's scenario, properties, state constraint and node classes. Those are
stored as references, and come from the search of the session that reads them.
"""

from __future__ import annotations

import sys
from dataclasses import fields, replace
from typing import Any

from happysim.front.plugin.cache.json_values import JsonValues, NotConvertible, name_of_class
from happysim.runner.worker_searches import Search
from happysim.search.vacuity.absent_classes import classes_in
from happysim.spec.bounded_proof import BoundedProof
from happysim.spec.constraint import combined, parts_of
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.scenario import Scenario


class ReportValues(JsonValues):
    """The conversion of values that may contain a report of `search`."""

    def __init__(self, search: Search) -> None:
        self._scenario = search.scenario
        self._properties = [*search.properties, no_handler_raises(search.scenario)]
        self._constraint = search.limit("within"), search.limit("assuming")

    def split(self, value: Any) -> tuple[str, tuple[Any, ...]]:
        """See `JsonValues`."""
        if isinstance(value, Property):
            return "property", self._parts_of_property(value)
        if isinstance(value, Scenario):
            return "scenario", self._parts_of_scenario(value)
        if isinstance(value, BoundedProof):  # Its limits are not among its items.
            return "bounded proof", (value.limits, *value)
        if isinstance(value, type):
            return "class", (name_of_class(value),)
        if callable(value) and parts_of(value) == self._constraint:
            return "constraint", ()
        return super().split(value)

    def join(self, name: str, parts: tuple[Any, ...]) -> Any:
        """See `JsonValues`."""
        match name, parts:
            case "property", (place,):
                return self._properties[place]
            case "property", (place, scenario):
                prop = self._properties[place]
                return replace(prop, scenario=scenario, case_of=prop.case_of or prop)
            case "scenario", (changes, arguments, is_drawn):
                return self._scenario_with(changes, arguments, is_drawn)
            case "bounded proof", (limits, *items):
                return BoundedProof(*items).with_limits(limits)
            case "class", (class_name,):
                return self._class_named(class_name)
            case "constraint", ():
                return combined(*self._constraint)
        return super().join(name, parts)

    def _parts_of_property(self, prop: Property) -> tuple[Any, ...]:
        if prop in self._properties:
            return (self._properties.index(prop),)
        if prop.sort is Sort.NO_RAISE:  # Each search makes its own.
            return (-1,)
        for place, own in enumerate(self._properties):
            if own.function is prop.function and own.name == prop.name:
                return place, prop.scenario
        raise NotConvertible(f"its result is also about {prop.name}")

    def _parts_of_scenario(self, scenario: Scenario) -> tuple[Any, ...]:
        """Return how `scenario` differs from that of the search, as a simulation's does."""
        own = self._scenario
        changes = {}
        for field in fields(Scenario):
            value = getattr(scenario, field.name)
            # Each property adds the history variables that it needs.
            if field.name not in ("arguments", "pasts") and value != getattr(own, field.name):
                changes[field.name] = value
        given = dict(own.arguments)
        arguments = {
            name: value
            for name, value in scenario.arguments
            if name not in given or value is not given[name]
        }
        return changes, arguments, scenario.is_drawn

    def _scenario_with(
        self, changes: dict[str, Any], arguments: dict[str, Any], is_drawn: bool
    ) -> Scenario:
        scenario = replace(self._scenario, **changes)
        if arguments:
            merged = dict(scenario.arguments) | arguments
            scenario = replace(scenario, arguments=tuple(sorted(merged.items())))
        vars(scenario)["is_drawn"] = is_drawn
        return scenario

    def _class_named(self, name: str) -> type:
        module, _, attribute = name.partition(":")
        found = getattr(sys.modules.get(module), attribute, None)
        # The class of a node may be local, or have the name of the class that it connects.
        nodes = classes_in(self._scenario.afresh().worlds.values())
        bases = [base for kind in nodes for base in kind.__mro__]
        for kind in (*bases, found):
            if isinstance(kind, type) and name_of_class(kind) == name:
                return kind
        raise NotConvertible(f"the class {name} was not found")
