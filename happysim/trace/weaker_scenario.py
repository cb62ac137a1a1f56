"""Signs in a trace's own lines that its scenario has lost something that the bug needed."""

from __future__ import annotations

import re
from collections.abc import Iterator

from happysim.model.choice import Choice, Kind
from happysim.spec.scenario import Scenario
from happysim.trace.file.format import Trace
from happysim.trace.file.initial_state import fields_of
from happysim.trace.file.setup import settings_of
from happysim.worlds.world import World

_NUMBER = re.compile(r"-?[\d.]+")


def changed_numbers(trace: Trace, world: World) -> dict[str, str]:
    """Return the fields of the initial `world` that `trace` has with another number."""
    saved = dict(trace.first.changed)
    return {
        field.name: field.text
        for field in fields_of(world)
        if _NUMBER.fullmatch(field.text) and saved.get(field.name, field.text) != field.text
    }


def changed_settings(trace: Trace, scenario: Scenario, world: World) -> Iterator[str]:
    """Yield titles for the changed settings of `scenario`, for a `trace` without their digest."""
    settings = settings_of(scenario, world)
    for name, number in changed_numbers(trace, world).items():
        if number in settings:
            yield f"value for {name}"
    faults = world.tables.declared.faults
    choices = [] if trace.loose else [*filter(None, map(Choice.parse, trace.schedule))]
    crashed = {choice.node for choice in choices if choice.is_crash}
    drops = [choice for choice in choices if choice.kind is Kind.DROP]
    lossy = {name for choice in drops for name in (choice.source, choice.node)}
    for option, needed in ("crashable", crashed), ("droppable", lossy):
        allowed = getattr(faults, option)
        if allowed and needed.intersection(world.tables.names).difference(allowed):
            yield f"{option} nodes"
