"""Signs in a trace's own lines that its scenario has lost something that the bug needed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator

from happysim.model.choice import Choice
from happysim.spec.scenario import Scenario
from happysim.trace.file.format import Trace
from happysim.trace.file.initial_state import checksum, fields_of
from happysim.trace.file.setup import settings_of
from happysim.worlds.world import World

_NUMBER = re.compile(r"-?[\d.]+")


def changed_numbers(trace: Trace, world: World) -> dict[str, str]:
    """Return the fields of the initial `world` that `trace` has with another number."""
    saved = dict(trace.first.changed)
    fields = fields_of(world)
    # The trace omits the fields that had their defaults. If those are all there, the rest are new.
    has_same_defaults = checksum(field for field in fields if field.is_default) == trace.defaults
    changed = {}
    for field in fields:
        if field.name in saved:
            is_changed = saved[field.name] != field.text
        else:
            is_changed = bool(trace.defaults) and not (field.is_default or has_same_defaults)
        if is_changed and _NUMBER.fullmatch(field.text):
            changed[field.name] = field.text
    return changed


def changed_settings(trace: Trace, scenario: Scenario, world: World) -> Iterator[str]:
    """Yield titles for the changed settings of `scenario`, for a `trace` without their digest."""
    settings = settings_of(scenario, world)
    for name, number in changed_numbers(trace, world).items():
        if number in settings:
            yield f"value for {name}"
    faults = world.tables.declared.faults
    choices = [] if trace.loose else [*filter(None, map(Choice.parse, trace.schedule))]
    for budget, count in Counter(name for choice in choices for name in choice.budgets).items():
        limit = getattr(faults, budget, None)
        if limit is not None and count > limit:
            yield f"budget of {budget}"
    crashed = {choice.node for choice in choices if choice.is_crash}
    drops = [choice for choice in choices if "drops" in choice.budgets]
    lossy = {name for choice in drops for name in (choice.source, choice.node)}
    for option, needed in ("crashable", crashed), ("droppable", lossy):
        allowed = getattr(faults, option)
        if allowed and needed.intersection(world.tables.names).difference(allowed):
            yield f"{option} nodes"
