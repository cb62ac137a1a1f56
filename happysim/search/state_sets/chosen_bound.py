"""Describes the bound that the search has chosen, in words and as code for `within=`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from happysim.content.plain_text import count_of
from happysim.model.note import Note
from happysim.search.state_sets.bound_evidence import is_essential
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.quantity_names import (
    exact_classes,
    is_of_open_calls,
    joined,
    name_of,
    owner_of,
)
from happysim.search.state_sets.sizes import COLLECTION, ENUM, INTEGER, MAPPING, RUNS, Quantity
from happysim.search.vacuity.facts import Lack, Rivalry
from happysim.spec.bounded_proof import ITEMS, VALUES, BoundedProof, Limit, no_proof
from happysim.spec.scenario import Scenario


def bounded_proof(scenario: Scenario, growth: Growth, cuts: Iterable[Quantity]) -> BoundedProof:
    """Describe a proof within `growth`, in which only the quantities `cuts` were cut."""
    ordered = sorted(cuts, key=Quantity.sort_key)
    proof = BoundedProof(
        text=joined([_in_words(scenario, growth, each) for each in ordered]),
        condition=" and ".join(_as_code(scenario, growth, each) for each in ordered),
    )
    limits = (limit for quantity in ordered for limit in _as_data(scenario, growth, quantity))
    proof = proof.with_limits(tuple(limits))
    single = (quantity for quantity in ordered if not growth.grows_twice(quantity))
    proof.single_steps = tuple(dict.fromkeys(name_of(scenario, quantity) for quantity in single))
    return proof


def notes_on_bound(
    scenario: Scenario, proof: BoundedProof, lacks: Sequence[Lack], finite: Mapping[Quantity, int]
) -> tuple[Note, ...]:
    """Return the notes on `proof`.

    They rule out the hint if it `lacks` evidence, stops short of the sizes of `finite` fields, or
    lets a field grow only once. Most bugs need a second term, attempt or entry.
    """
    if finite:
        reached = " and ".join(_reached_text(scenario, *item) for item in finite.items())
        proof = proof.changed(text=f"{proof.text}, but runs take {reached}")
        why = "as within=, that bound would cut a field that seems to stop growing by itself"
        return proof.note, no_proof(why, "")
    if proof.single_steps and not lacks:
        lack = f"{joined(proof.single_steps)} cannot grow twice"
        proof = proof.changed(text=f"{proof.text}, but {lack} within that bound")
        why = "as within=, that bound would leave out a second attempt or a second leader"
        return proof.note, no_proof(why, "")
    if not lacks:
        return (proof.note,)
    # The rivalries of a contest all say the same, so one is enough.
    rivalries = [lack for lack in lacks if isinstance(lack.fact, Rivalry)]
    missing = " and ".join(lack.text for lack in lacks if lack not in rivalries[1:])
    if any(map(is_essential, lacks)):
        start = f"proved only for a bound that is too small ({proof.text}), in which "
        return (no_proof(start + missing, start + lacks[0].text),)
    proof = proof.changed(text=f"{proof.text}, but {missing} within that bound")
    return proof.note, no_proof("as within=, that bound would leave a handler untested", "")


def _reached_text(scenario: Scenario, quantity: Quantity, size: int) -> str:
    reached = count_of(size, "item") if quantity.is_length else f"{size:,}"
    return f"{name_of(scenario, quantity)} to {reached}"


def _as_data(scenario: Scenario, growth: Growth, quantity: Quantity) -> Iterator[Limit]:
    """Yield the limit of `quantity` for each node that has its class for good."""
    kind, path, is_length = quantity
    forms = (form for depth in range(len(path)) for form in growth.sizes.forms[kind, path[:depth]])
    named_tuples = {(form.__name__, form._fields) for form in forms if hasattr(form, "_fields")}
    for node in scenario.tables.nodes:
        if all(version.kind is kind for version in node.versions):
            yield Limit(
                str(node.name),
                path,
                name_of(scenario, quantity),
                growth.limit(quantity),
                is_length,
                is_signed=quantity in growth.sizes.negative,
                named_tuples=tuple(sorted(named_tuples)),
            )


def _in_words(scenario: Scenario, growth: Growth, quantity: Quantity) -> str:
    subject = f"every {name_of(scenario, quantity)}"
    limit = growth.limit(quantity)
    method, _, field = quantity.path[0].rpartition(".")
    node = f"every {owner_of(scenario, quantity)}"
    if field == RUNS:
        return f"{node} has at most {count_of(limit, 'waiting run')} of `{method}`"
    if is_of_open_calls(quantity):
        return f"{node} has at most {count_of(limit, 'open call')}"
    if quantity.is_length:
        return f"{subject} has at most {count_of(limit, 'item')}"
    if quantity in growth.sizes.negative:
        return f"{subject} is between -{limit:,} and {limit:,}"
    return f"{subject} is at most {limit:,}"


def _as_code(scenario: Scenario, growth: Growth, quantity: Quantity) -> str:
    """Return a condition on `world` that limits `quantity`, and skips values of other types."""
    kind, path, forms = quantity.kind, quantity.path, growth.sizes.forms
    clauses, value = [f"for each in {_nodes(scenario, quantity)}"], f"each.{path[0]}"
    method, _, local = path[0].rpartition(".")
    if local == RUNS:
        value = f"len(each.waiting_in({method!r}))"
    elif method:
        clauses.append(f"for run in each.waiting_in({method!r}) if hasattr(run, {local!r})")
        value = f"run.{local}"
    # A value of another type may pass a test: text has items, and a tuple has an `index`.
    is_mixed = False
    for depth, step in enumerate(path[1:], 1):
        is_mixed |= len(forms[kind, path[:depth]]) > 1
        if is_mixed:
            clauses.append(f"if {_test_for(value, step)}")
        if step in (ITEMS, VALUES):
            item = "item" if value.startswith(("each", "run")) else f"item{depth}"
            clauses.append(f"for {item} in {value}{'.values()' if step == VALUES else ''}")
            value = item
        else:
            value = f"{value}.{step}"
    if quantity.is_length:
        if is_mixed or not forms[kind, path] <= {MAPPING, COLLECTION}:
            clauses.append(f"if hasattr({value}, '__len__') and not isinstance({value}, str)")
        size = f"len({value})"
    else:
        if is_mixed or forms[kind, path] != {INTEGER}:
            clauses.append(f"if isinstance({value}, int)")
        if ENUM in forms[kind, path]:  # An `IntEnum` is not measured.
            clauses.append(f"and not hasattr({value}, 'name')")
        size = f"abs({value})" if quantity in growth.sizes.negative else value
    return f"all({size} <= {growth.limit(quantity)} {' '.join(clauses)})"


def _test_for(value: str, step: str) -> str:
    """Return code that tests whether the `step` of a path can be taken from `value`."""
    if step == ITEMS:
        return f"hasattr({value}, '__iter__')"
    return f"hasattr({value}, {'values' if step == VALUES else step!r})"


def _nodes(scenario: Scenario, quantity: Quantity) -> str:
    """Return code for the nodes of `quantity`, which works in the module of `scenario`."""
    names: dict[str, Any] = getattr(scenario.function, "__globals__", {})
    for base in exact_classes(scenario, quantity):
        if names.get(base.__name__) is base:
            return f"world.nodes({base.__name__})"
    kind = quantity.kind
    nodes = scenario.tables.nodes
    if any(each.upgrades for each in nodes):
        return f"world.nodes() if each.__class__.__name__ == {kind.__name__!r}"
    if all(each.kind is kind for each in nodes):
        return "world.nodes()"
    return f"[{', '.join(f'world[{each.name!r}]' for each in nodes if each.kind is kind)}]"
