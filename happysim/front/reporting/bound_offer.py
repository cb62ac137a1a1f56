"""Words the statement that gives a property the bound within which it was proved.

The bound goes on the property, after all others have been declared. On the scenario it would also
apply to other properties and arguments, for which nothing is known to end. A decorator would reach
those that `Property.over` derives. And `within=` lifts the budget of each.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from happysim.front.reporting.errors_as_text import short_path
from happysim.search.state_sets.quantity_names import joined, kinds_in
from happysim.spec.declarations.records import declaring_modules
from happysim.spec.property import Property


class _Variable(NamedTuple):
    """The `name` of a property among the `names` of the module in `file`."""

    name: str
    file: str
    names: Mapping[str, Any]


def is_one_of_cases(prop: Property) -> bool:
    """Return whether `prop` is a case of `parametrize`, whose bound the other cases would get."""
    return prop.scenario.arguments != _declared(prop).scenario.arguments


def offer_of(conditions: Mapping[Property, str]) -> str:
    """Say what to write so that each property is checked within its own of `conditions`."""
    sharing: dict[tuple[str, str], list[Property]] = {}
    for prop, condition in conditions.items():
        variable = _variable_of(prop)
        sharing.setdefault((condition, variable.file if variable else ""), []).append(prop)
    return "; ".join(_advice(group, condition) for (condition, _), group in sharing.items())


def _advice(properties: list[Property], condition: str) -> str:
    bound = f"bounded(within=lambda world: {condition})"
    variables = [*filter(None, map(_variable_of, properties))]
    if not variables:
        return f"check {bound}(prop) in place of the property `prop`"
    first, *others = variables
    text = f"write {bound}({first.name}) at the end of {short_path(Path(first.file))}"
    if others:
        text += f", and the same for {joined([f'`{other.name}`' for other in others])}"
    if imports := _missing_imports(properties[0], condition, first.names):
        text += f", and import {joined(imports)}"
    return text


def _missing_imports(prop: Property, condition: str, names: Mapping[str, Any]) -> list[str]:
    """Return what a module with `names` must import for `condition`."""
    classes = {base for kind in kinds_in(prop.scenario) for base in kind.__mro__}
    home = prop.scenario.function.__module__
    imports = {
        f"`{kind.__name__}` from {home}"
        for kind in classes
        if f"world.nodes({kind.__name__})" in condition and kind.__name__ not in names
    }
    return sorted(imports) + ([] if "bounded" in names else ["`bounded` from happysim"])


def _declared(prop: Property) -> Property:
    while prop.case_of is not None:
        prop = prop.case_of
    return prop


def _variable_of(prop: Property) -> _Variable | None:
    """Return the variable of `prop` in the module that has created it, or None if it has none."""
    declared = _declared(prop)
    for module, records in declaring_modules():
        if not any(record.original() is declared for record in records.made):
            continue
        file = getattr(module, "__file__", None)
        for name, value in vars(module).items():
            if value is declared and file:
                return _Variable(name, file, vars(module))
    return None
