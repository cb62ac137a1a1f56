"""Finds the property of a trace whose name is only a position, such as `rising[0]`.

An edit of the list or loop moves its items. So the header `setup` has a digest of the item
(`item_digest.py`). A trace without one, as from an earlier release, may be of any item.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from types import ModuleType
from typing import NamedTuple

from happysim.spec.declarations.discovery import unnamed_in
from happysim.spec.property import NO_RAISE, Property
from happysim.spec.suite import invariant_of, members_in
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.item_digest import item_digest, suite_digest

# The part of the header `setup` that holds the digest.
ITEM = "item"
_INDEX = re.compile(r"\[\d+\]")
# `discovery.py` appends a number to the later properties that a loop gives one name.
_REPEAT = re.compile(r"-\d+(?=\](?:\.|$))")


class Item(NamedTuple):
    """A property whose name depends on the order of a list or a loop.

    Attributes:
        family: What its `name` has in common with those that it can swap places with.
        suite: The name of its suite, if it is a member of one.
    """

    name: str
    family: str
    prop: Property
    suite: str = ""

    @property
    def digest(self) -> str:
        """Its digest in a trace."""
        return suite_digest(self.suite) if self.suite else item_digest(self.prop)


def digest_for(name: str) -> str:
    """Return the digest of the property `module:name`, or "" unless its name is a position."""
    module_name, _, name = name.partition(":")
    module = sys.modules.get(module_name)
    if module is None or ("[" not in name and _may_declare_more(module)):
        return ""
    return next((item.digest for item in _items_in(module) if item.name == name), "")


def items_for(trace: Trace, module: ModuleType) -> list[Item]:
    """Return the items of `module` that `trace` may be of, with the one that it names first.

    Return none if its name is not a position. Raises `TraceError` if no item has its digest.
    """
    name = trace.prop.partition(":")[2]
    if "[" not in name and _may_declare_more(module):
        return []
    families = _INDEX.sub("[]", name), _REPEAT.sub("", name), name.partition("[")[0]
    scenario = trace.scenario.partition(":")[2]
    items = [item for item in _items_in(module) if item.family in families]
    items = [item for item in items if item.prop.scenario.name.partition(":")[2] == scenario]
    items.sort(key=lambda item: item.name != name)
    if ITEM not in trace.setup or not items:
        return items
    if alike := [item for item in items if item.digest == trace.setup[ITEM]]:
        return alike
    raise TraceError(
        f"{trace.where('property')}: the property that was {name} when the trace was saved has "
        f"been removed or changed; {how_to_confirm(items[0])}"
    )


def how_to_confirm(item: Item) -> str:
    """Return the advice for a trace that may be of `item`."""
    return f"if it is now {item.name}, write `{ITEM} {item.digest}` into the trace's line `setup:`"


def no_raise_beside(member: str) -> str:
    """Return the name of `no_handler_raises` for the scenario of the suite's property `member`.

    `no_handler_raises` is the implicit property that no handler raises an exception.
    """
    invariant = invariant_of(member)
    return f"{invariant.rpartition('.')[0]}.{NO_RAISE}{member.removeprefix(invariant)}"


def _items_in(module: ModuleType) -> Iterator[Item]:
    """Yield the properties of `module` whose names depend on the order of a list or a loop."""
    for variable, value in list(vars(module).items()):
        for name, prop, suite in members_in(variable, value):
            if _INDEX.match(name, len(variable)):
                suite_name = "" if suite is None else suite.name
                yield from _items_of(name, _INDEX.sub("[]", name), prop, suite_name)
    reassigned: dict[str, Property] = {}
    for found in unnamed_in(module):
        last = vars(module).get(found.variable)
        if issubclass(type(last), Property) and found.name.startswith(f"{found.variable}["):
            reassigned[found.variable] = vars(module)[found.variable]
            yield Item(found.name, found.variable, found.prop)
        elif _INDEX.search(found.name):
            yield Item(found.name, _INDEX.sub("[]", found.name), found.prop)
        elif found.holder is None and not found.is_in_suite:
            yield Item(found.name, _REPEAT.sub("", found.name), found.prop)
    for variable, prop in reassigned.items():  # It holds the last item of a loop.
        yield Item(variable, variable, prop)


def _may_declare_more(module: ModuleType) -> bool:
    """Return whether `module` is still running, so that `unnamed_in` must not cache its result."""
    return module.__name__ == "__main__" or getattr(module.__spec__, "_initializing", False)


def _items_of(name: str, family: str, prop: Property, suite: str) -> Iterator[Item]:
    yield Item(name, family, prop, suite)
    if suite:
        yield Item(no_raise_beside(name), no_raise_beside(family), prop, suite)
