"""Names quantities in words, by the classes that declare them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence

from happysim.model.node import Node, own_fields
from happysim.search.state_sets.sizes import OPEN_CALLS, RUNS, Quantity, is_of_waits
from happysim.spec.bounded_proof import ITEMS, VALUES
from happysim.spec.scenario import Scenario

# The classes of these modules, such as the base of a connected object, mean nothing to the user.
_ENGINE = "happysim.model."


def joined(words: Sequence[str]) -> str:
    """Return `words` as in "a, b and c"."""
    *others, last = words
    return f"{', '.join(others)} and {last}" if others else last


def kinds_in(scenario: Scenario) -> set[type[Node]]:
    """Return the classes of the nodes, and those that they may be upgraded to."""
    return {later.kind for each in scenario.tables.nodes for later in each.versions}


def is_of_open_calls(quantity: Quantity) -> bool:
    """Return whether `quantity` is the number of open calls, and not a field with that name."""
    return quantity.path[0] == OPEN_CALLS and OPEN_CALLS not in own_fields(quantity.kind)


def classes_with(quantity: Quantity) -> list[type[Node]]:
    """Return the class of `quantity` and its bases that have it too. The first has declared it."""
    bases = [base for base in quantity.kind.__mro__[1:] if issubclass(base, Node)]
    bases = [base for base in bases if not base.__module__.startswith(_ENGINE)]
    return [*(base for base in reversed(bases) if _has(base, quantity)), quantity.kind]


def _has(base: type[Node], quantity: Quantity) -> bool:
    method, _, field = quantity.path[0].rpartition(".")
    if method:
        return hasattr(base, method)
    if is_of_open_calls(quantity):
        return base.happysim_routines is not None
    return field in base.happysim_fields


def exact_classes(scenario: Scenario, quantity: Quantity) -> list[type[Node]]:
    """Return those `classes_with` the `quantity` that no other kind of node in `scenario` has."""
    others = kinds_in(scenario) - {quantity.kind}
    classes = classes_with(quantity)
    return [base for base in classes if not any(issubclass(other, base) for other in others)]


def owner_of(scenario: Scenario, quantity: Quantity) -> str:
    """Name the nodes of `quantity`, and no others: "Server", or "plain Server"."""
    exact = exact_classes(scenario, quantity)
    return exact[0].__name__ if exact else f"plain {quantity.kind.__name__}"


def name_of(scenario: Scenario, quantity: Quantity) -> str:
    """Name `quantity` for a limit, which applies only to the nodes of its own class."""
    owner = owner_of(scenario, quantity)
    if not exact_classes(scenario, quantity):
        owner = f"a {owner}"
    if is_of_waits(quantity):
        return _name_of_waits(quantity, owner)
    return _fields_of(scenario, [_path_text(quantity)], owner)


def growth_text(scenario: Scenario, quantities: Collection[Quantity]) -> str:
    """Say that all `quantities` keep growing, or return "" if there are none."""
    fields: defaultdict[str, list[str]] = defaultdict(list)
    waits = []
    for quantity in _outermost(quantities):
        owner = classes_with(quantity)[0].__name__
        if is_of_waits(quantity):
            waits.append(_name_of_waits(quantity, owner))
        elif _path_text(quantity) not in fields[owner]:
            fields[owner].append(_path_text(quantity))
    groups = [_fields_of(scenario, names, owner) for owner, names in fields.items()]
    groups += dict.fromkeys(waits)
    if not groups:
        return ""
    has_list = any(len(names) > 1 for names in fields.values())
    is_plural = has_list or len(groups) > 1 or any(map(counts_calls, quantities))
    subject = ", and ".join(groups) if has_list else joined(groups)
    return f"{subject} {'keep' if is_plural else 'keeps'} growing"


def counts_calls(quantity: Quantity) -> bool:
    """Return whether `quantity` is a number of open calls or of runs that wait."""
    return is_of_open_calls(quantity) or quantity.path[-1].endswith(RUNS)


def _outermost(quantities: Collection[Quantity]) -> list[Quantity]:
    """Sort `quantities`, and leave out those inside another, as the terms in a log are."""
    kept: list[Quantity] = []
    for quantity in sorted(quantities, key=Quantity.sort_key):
        paths = (outer.path for outer in kept if outer.kind is quantity.kind)
        if not any(map(quantity.is_within, paths)):
            kept.append(quantity)
    return kept


def _path_text(quantity: Quantity) -> str:
    root, *steps = quantity.path
    inner = "".join("[...]" if step in (ITEMS, VALUES) else f".{step}" for step in steps)
    return f"`{root.rpartition('.')[2]}{inner}`"


def _fields_of(scenario: Scenario, names: Sequence[str], owner: str) -> str:
    return joined(names) if len(kinds_in(scenario)) == 1 else f"{joined(names)} of {owner}"


def _name_of_waits(quantity: Quantity, owner: str) -> str:
    method, _, local = quantity.path[0].rpartition(".")
    if local == RUNS:
        return f"the waiting runs of {owner}.{method}"
    if not method:
        return f"the open calls of {owner}"
    return f"local {_path_text(quantity)} of {owner}.{method}"
