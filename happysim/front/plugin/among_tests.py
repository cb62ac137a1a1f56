"""Collects the properties that a test module defines and that its own code does not use."""

from __future__ import annotations

import inspect
from dataclasses import dataclass, field
from types import ModuleType

import pytest

from happysim.errors import HappysimError
from happysim.front.discovery.module_names import ModuleNames, names_of
from happysim.front.discovery.property_files import check_has_scenario, is_imported, members_of
from happysim.front.plugin.property_items import PropertyFile, PropertyItem, items_of, wish_of
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.spec.property import Property


@dataclass
class _Seen:
    """What a session has found in test modules so far."""

    names: dict[str, ModuleNames] = field(default_factory=dict)
    # The id that each property has, or would have if it were not left to the tests.
    collected: dict[Property, str] = field(default_factory=dict)
    left: dict[Property, str] = field(default_factory=dict)


_SEEN = pytest.StashKey[_Seen]()


def items_in(
    parent: pytest.Module | pytest.Class, name: str, value: object
) -> list[PropertyItem] | None:
    """Return the items for the attribute `name` of a test module or class.

    Returns None if `value` holds no property, so that pytest collects it as usual.
    """
    if isinstance(parent, PropertyFile):
        return None
    module = parent.module
    try:
        check_has_scenario(name, value, module)
    except HappysimError as error:
        raise parent.CollectError(error_as_text(error)) from error
    found = [value] if isinstance(value, Property) else [*members_of(name, value, module)]
    if not found:
        return None
    seen = parent.config.stash.setdefault(_SEEN, _Seen())
    names = _names_in(module, seen)
    items: list[PropertyItem] = []
    for prop in found:
        if name in names.imported or is_imported(prop, module):
            continue
        title = name if prop is value else prop.name
        place, wish = f"{parent.nodeid}::{title}", wish_of(prop, parent)
        if wish is False or (wish is None and name.startswith("_")):
            continue
        if wish is None and names.uses(name, isinstance(parent, pytest.Class)):
            seen.left.setdefault(prop, place)
        elif prop not in seen.left and seen.collected.setdefault(prop, place) == place:
            prop.name = title
            items += items_of(prop, parent)
    return items


def left_to_tests(config: pytest.Config) -> list[str]:
    """Return the ids of the properties that were not collected because tests use them."""
    return [*config.stash.get(_SEEN, _Seen()).left.values()]


def _names_in(module: ModuleType, seen: _Seen) -> ModuleNames:
    file = str(module.__file__)
    if file not in seen.names:
        classes = (each for each in vars(module).values() if isinstance(each, type))
        variables = (each for holder in (module, *classes) for each in vars(holder).items())
        properties = {name for name, value in variables if isinstance(value, Property)}
        seen.names[file] = names_of(inspect.getsource(module), properties)
    return seen.names[file]
