"""Collects the properties that a test module defines and that its own code does not use."""

from __future__ import annotations

import inspect
from dataclasses import dataclass, field
from types import ModuleType
from unittest import TestCase

import pytest

from happysim.errors import HappysimError
from happysim.front.discovery.module_names import ModuleNames, attributes_read_by, names_of
from happysim.front.discovery.property_files import (
    check_has_scenario,
    is_imported,
    members_of,
    named,
)
from happysim.front.plugin.property_items import (
    PropertyFile,
    PropertyItem,
    collect_mark_of,
    is_test_class,
    items_of,
)
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.spec.declarations.discovery import unnamed_in
from happysim.spec.property import Property


@dataclass
class _Seen:
    """The properties that a pytest session has found in test modules so far."""

    names: dict[str, ModuleNames] = field(default_factory=dict)
    # The test id of each collected property, and of each that was left out because tests use it.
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
    value = _unwrapped(value)
    try:
        check_has_scenario(name, value, module)
    except HappysimError as error:
        raise parent.CollectError(error_as_text(error)) from error
    seen = parent.config.stash.setdefault(_SEEN, _Seen())
    if not isinstance(value, type):
        found = [value] if isinstance(value, Property) else [*members_of(name, value, module)]
    elif issubclass(value, TestCase):
        _check_test_case(value, parent, _names_in(module, seen))
        return None
    elif parent.istestclass(value, name) or is_test_class(value, parent):
        return None  # pytest looks into it, or into the test classes derived from it.
    else:
        public = {key: _unwrapped(each) for key, each in vars(value).items() if key[0] != "_"}
        found = [*members_of(name, public, module)]
    if not found:
        return None
    items: list[PropertyItem] = []
    for prop in found:
        title = name if prop is value else prop.name
        place, collect = f"{parent.nodeid}::{title}", collect_mark_of(prop, parent)
        if collect is None and (prop is value or prop.is_in_suite) and parent.funcnamefilter(name):
            collect = True  # It is named like a test.
        is_foreign = is_imported(prop, module) or name in _names_in(module, seen).imported
        if collect is False or (collect is None and (is_foreign or name.startswith("_"))):
            continue
        if collect is None and _is_used(name, _names_in(module, seen), parent.cls):
            seen.left.setdefault(prop, place)
        elif (collect or prop not in seen.left) and seen.collected.setdefault(prop, place) == place:
            prop.name = title
            items += items_of(prop, parent)
    return items


def unnamed_items(parent: pytest.Module) -> list[PropertyItem]:
    """Return the test items for the properties of the module `parent` that have no variable."""
    seen, items = parent.config.stash.setdefault(_SEEN, _Seen()), list[PropertyItem]()
    for each in unnamed_in(parent.obj):
        if each.holder is not None and each.holder is vars(parent.obj).get(each.variable):
            continue
        if each.holder is not None and is_test_class(each.holder, parent):
            continue
        prop = named(each)
        collect = collect_mark_of(prop, parent)
        names = _names_in(parent.obj, seen)
        is_used = each.is_held and names.uses(each.variable)
        if collect is None and is_used and not parent.funcnamefilter(each.variable):
            seen.left.setdefault(prop, f"{parent.nodeid}::{each.name}")
        elif collect is not False:
            items += items_of(prop, parent)
    return items


def _unwrapped(value: object) -> object:
    return value.__func__ if isinstance(value, staticmethod) else value


def _is_used(name: str, names: ModuleNames, kind: type | None) -> bool:
    """Return whether the tests of a module, whose code reads `names`, use the variable `name`.

    It is an attribute of the test class `kind`, or a global if `kind` is None.
    """
    if kind is None:
        return names.uses(name)
    return names.uses(name, in_class=True) or name in attributes_read_by(kind)


def _check_test_case(kind: type, parent: pytest.Collector, names: ModuleNames) -> None:
    """Raise `CollectError` for a property that a `unittest.TestCase` has and does not use."""
    for name, value in vars(kind).items():
        if isinstance(value, Property) and collect_mark_of(value, parent) is not False:
            if name[0] == "_" or (not name.startswith("test") and _is_used(name, names, kind)):
                continue
            raise parent.CollectError(
                f"{kind.__name__}.{name}: pytest cannot collect a property from a "
                "unittest.TestCase; move it to the module, or to a plain class Test..."
            )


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
