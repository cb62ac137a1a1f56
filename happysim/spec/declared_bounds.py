"""Combines the options of several `@bounded`, so that none of them is lost."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import wraps
from types import CodeType, FunctionType
from typing import Any

from happysim.errors import ScenarioError
from happysim.spec.constraint import Predicate, both
from happysim.spec.scenario import BOUNDS, Bounds, Scenario

_LIMITS = ("max_depth", "max_worlds", "seconds", "memory_mib")
_OPTIONS = ("by", *_LIMITS, "within", "assuming", "unknown_passes")
# The names of the options of each function that has `@bounded`, by its file and code. Code objects
# of different files may be equal.
_DECLARED: dict[tuple[str, CodeType], list[str]] = {}


def _given(bounds: Bounds) -> dict[str, Any]:
    """Return the arguments of `bounded` that `bounds` has, by name."""
    default = Bounds()
    options = {name: getattr(bounds, name) for name in _OPTIONS}
    return {name: value for name, value in options.items() if value is not getattr(default, name)}


def overridden(inner: Bounds, outer: Bounds) -> Bounds:
    """Return `inner` with the options that `outer` has in place of its own."""
    return replace(inner, **_given(outer))


def _narrowed(inner: Bounds, outer: Bounds) -> Bounds:
    """Like `overridden`, but the conditions on states of both apply."""
    return replace(
        overridden(inner, outer),
        within=both(inner.within, outer.within),
        assuming=both(inner.assuming, outer.assuming),
    )


def stacked(inner: Bounds, outer: Bounds) -> Bounds:
    """Return bounds that obey both `inner` and `outer`, or raise `ScenarioError`."""
    in_both = _given(inner).keys() & _given(outer).keys()
    if "by" in in_both and inner.by != outer.by:
        raise ScenarioError("two @bounded on one function give different by=; remove one of them")
    limits = in_both.intersection(_LIMITS)
    least = {name: min(getattr(inner, name), getattr(outer, name)) for name in limits}
    return replace(_narrowed(inner, outer), **least)


def under(scenario: Scenario, bounds: Bounds | None) -> Scenario:
    """Return `scenario` for a property that has `bounds` of its own. This is idempotent."""
    if bounds is None:
        return scenario
    merged = _narrowed(scenario.bounds, bounds)
    if merged == scenario.bounds:
        return scenario
    return replace(scenario, function=copy_with(scenario.function, merged))


def with_assumption(scenario: Scenario, assumption: Predicate | None) -> Scenario:
    """Return `scenario` with `assumption` in place of its own."""
    if scenario.loose or scenario.bounds.assuming is assumption:
        return scenario
    bounds = replace(scenario.bounds, assuming=assumption)
    return replace(scenario, function=copy_with(scenario.function, bounds))


def copy_with(function: Callable[..., Any], bounds: Bounds) -> Callable[..., Any]:
    """Return a copy of a scenario's `function` that has `bounds`."""
    copy: Callable[..., Any]
    if isinstance(function, FunctionType):
        # Not a wrapper, because traces and the cache of passes inspect the function's code.
        copy = FunctionType(function.__code__, function.__globals__, closure=function.__closure__)
        for name in ("module", "name", "qualname", "doc", "defaults", "kwdefaults"):
            setattr(copy, f"__{name}__", getattr(function, f"__{name}__"))
        vars(copy).update(vars(function))
    else:
        copy = wraps(function)(lambda **arguments: function(**arguments))  # noqa: PLW0108
    BOUNDS.put(copy, bounds)
    return copy


def record_declaration(function: Callable[..., Any], bounds: Bounds) -> None:
    """Record that `function` has `bounds`, for `lost_options`."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    if code is not None:
        names = [name for name in _given(bounds) if name != "unknown_passes"]
        _DECLARED[code.co_filename, code] = names


def lost_options(scenario: Scenario, bounds: Bounds) -> Iterator[tuple[str, str]]:
    """Yield the options of the functions that `scenario` calls which a search in `bounds` lacks.

    Each comes with the name of its function. A scenario with a `@bounded` of its own has chosen
    its strategy and limits, so it can only lose an assumption.
    """
    own = getattr(inspect.unwrap(scenario.function), "__code__", None)
    in_force = _given(bounds)
    for code in scenario.builders:
        for name in _DECLARED.get((code.co_filename, code), ()):
            is_replaced = name != "assuming" and BOUNDS.is_on(scenario.function)
            if code is not own and name not in in_force and not is_replaced:
                yield name, code.co_name
