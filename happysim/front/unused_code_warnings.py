"""Drops a warning about an unused handler or node class if another scenario uses it.

A model often has an action or a class of nodes that only some of its scenarios use.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property

from happysim.model.node import Node
from happysim.model.note import Note, NoteKind, as_notes
from happysim.model.program_node import is_program
from happysim.sandbox.cpython import names_in
from happysim.sandbox.reachable_code import ReachableCode
from happysim.search.explore import explore
from happysim.search.strategies.bfs import bfs
from happysim.search.vacuity.absent_classes import classes_asked_for, classes_in
from happysim.search.vacuity.idle_handlers import Idle
from happysim.search.vacuity.notes import Absent
from happysim.spec import gate
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.suite import is_of_suite
from happysim.trace.file.record import own_arguments

# How far a scenario is searched to see which handlers run, if its own report does not say.
_STATES_MAX = 2000


class UnusedCodeWarnings:
    """Drops a warning about unused code if another scenario of `properties` uses that code."""

    def __init__(self, properties: Iterable[Property]) -> None:
        self._scenarios: dict[str, _ScenarioUsage] = {}
        for prop in properties:
            if not is_of_suite(prop.scenario):
                other = self._scenarios.setdefault(
                    _key(prop.scenario), _ScenarioUsage(prop.scenario)
                )
                other.properties.append(prop)

    def applied(self, report: Report) -> Report:
        """Record which handlers ran in `report`, and return it without the false alarms.

        Those are its warnings about unused code that another scenario may use.
        """
        own = self._scenarios.get(_key(report.scenario))
        if own is not None:
            own.note(report)
        others = [each for each in self._scenarios.values() if each is not own]
        warnings = as_notes(report.warnings, NoteKind.WARNING)
        kept = [n for n in warnings if not any(each.refutes(n, report.scenario) for each in others)]
        if len(kept) == len(warnings):
            return report
        return gate.decided(replace(report, warnings=tuple(kept)))


def _key(scenario: Scenario) -> str:
    # The values of fixtures are added only once a test of the scenario runs.
    return f"{id(scenario.function)}: {replace(scenario, arguments=own_arguments(scenario))}"


class _ScenarioUsage:
    """One scenario of the check, and what is known about the handlers that run in it."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.properties: list[Property] = []
        # By handler: whether it runs, as far as the reports on this scenario say.
        self._runs: dict[str, bool] = {}

    def note(self, report: Report) -> None:
        details = (getattr(note, "detail", None) for note in report.warnings)
        idle = (name for each in details if isinstance(each, Idle) for name in each.handlers)
        ran = {name: True for name, has_run in report.handlers.items() if has_run}
        self._runs = dict.fromkeys(idle, False) | self._runs | ran

    def refutes(self, note: Note, of: Scenario) -> bool:
        """Return whether this scenario may use the handler or class that `note` warns is unused.

        `of` is the scenario that has the warning.
        """
        detail = note.detail
        if isinstance(detail, Absent):
            asked = (group for prop in self.properties for group in classes_asked_for(prop))
            return any(detail.kind in group for group in asked) and self._may_have(detail.kind)
        if not isinstance(detail, Idle):
            return False
        if all(name in self._runs for name in detail.handlers):
            return any(self._runs[name] for name in detail.handlers)
        is_near = self.scenario.function.__module__ == of.function.__module__
        if not ((is_near or self._names(detail.owner)) and self._may_have(detail.owner)):
            return False
        probe = self._probe
        return probe is None or any(probe.handlers.get(name) for name in detail.handlers)

    def _names(self, kind: type) -> bool:
        """Return whether the scenario's code or arguments name the class `kind` or a subclass."""
        family = [kind]
        for each in family:
            family += type.__subclasses__(each)
        arguments = [value for _, value in self.scenario.arguments]
        functions = ReachableCode([self.scenario.function, *arguments]).functions
        names = {name for each in functions for name in names_in(each.__code__)}
        return any(e.__name__ in names or any(e is value for value in arguments) for e in family)

    def _may_have(self, kind: type) -> bool:
        return self._classes is None or any(issubclass(each, kind) for each in self._classes)

    @cached_property
    def _classes(self) -> list[type[Node]] | None:
        try:
            return classes_in(self.scenario.afresh().worlds.values())
        except Exception:  # It may need a fixture. Its own search reports a real error.
            return None

    @cached_property
    def _probe(self) -> Report | None:
        """The report of a short exhaustive search of the scenario; None if there can be none."""
        if self._classes is None or capabilities(self.scenario.bounds.by).is_simulated:
            return None
        if any(is_program(kind) or kind.happysim_external for kind in self._classes):
            return None
        try:
            report = explore(self.scenario.afresh(), by=bfs(), max_worlds=_STATES_MAX)
        except Exception:  # As above.
            return None
        return report if report.complete else None
