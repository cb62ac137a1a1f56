"""`bounded`: the decorator that declares the strategy and the bounds of a search."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import replace
from types import FunctionType
from typing import Any, Never, TypeVar

from happysim.content.wrong_calls import explained_with
from happysim.errors import CallError, ScenarioError
from happysim.model.node import Node
from happysim.sandbox.function_marks import HANDLES
from happysim.spec.declarations.call_sites import applies_decorator, discards_result
from happysim.spec.declared_bounds import copy_with, overridden, record_declaration, stacked
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from happysim.spec.scenario import BOUNDS, Bounds
from happysim.worlds.world import World

_F = TypeVar("_F", bound=Callable[..., Any])


@explained_with(is_setup=True)
def bounded(  # noqa: PLR0913 - each is a keyword that a user sets alone
    *_positional: Never,
    by: Policy | None = None,
    max_depth: int | None = None,
    max_worlds: int | None = None,
    seconds: float | None = None,
    memory_mib: float | None = None,
    within: Callable[[World], bool] | None = None,
    unknown_passes: bool = False,
    assuming: Callable[[World], bool] | None = None,
) -> Callable[[_F], _F]:
    """Set a scenario's default search strategy and bounds, for all properties over it.

    Example::

        @bounded(within=lambda world: world["n1"].term <= 3)
        def cluster() -> World: ...

    Under pytest and the command, `by`, `max_depth`, `max_worlds` and `seconds` replace the default
    budget. If nothing is found, `max_depth` and `within` give a `Holds` verdict that names the
    bound. A limit that is reached, or a random strategy, gives `Unknown`.

    Several of these decorators all apply. On a property, it applies to that property alone. A call
    such as `bounded(max_depth=5)(cluster)` returns a copy in which the given options are replaced.

    Args:
        by: The search strategy, such as `bfs()` or `uniform()`. The default is `portfolio()`.
        max_depth: The depth bound. The initial state has depth 1.
        max_worlds: The budget of distinct states.
        seconds: The time budget. It also stops a handler or a property that never returns.
        memory_mib: The memory budget, in MiB.
        within: A state constraint. States for which it returns False are neither counted nor
            expanded. It limits only the proof: after a `Holds`, a sample of runs goes beyond it,
            and a failure there is `Broken`.
        unknown_passes: If True, an `Unknown` verdict does not fail a test, unless no state was
            visited.
        assuming: An assumption, such as that no live node is suspected. States for which it
            returns False are taken to be impossible: no search or sample enters one, and a
            violation there is not reported. Simulations cannot obey it, and say so in a note.
    """
    if _positional:
        raise CallError(
            "@bounded needs parentheses, and takes its options by keyword; write "
            "@bounded(within=lambda world: ...) or @bounded(max_depth=20)"
        )
    bounds = Bounds(
        max_depth, max_worlds, seconds, memory_mib, within, by, unknown_passes, assuming=assuming
    )

    def mark(target: Any) -> Any:
        _check_target(target)
        caller = sys._getframe(1)
        is_decorator = applies_decorator(caller)
        is_in_place = is_decorator or discards_result(caller)
        if isinstance(target, Property):
            prop = target if is_in_place else replace(target)
            prop.add_bounds(bounds)
            return prop
        combine = stacked if is_decorator else overridden
        inner = BOUNDS.of(target) or Bounds()
        if inner is BOUNDS.of(getattr(target, "__wrapped__", None)):
            inner = Bounds()  # `functools.wraps` has copied them from another scenario.
        merged = combine(inner, bounds)
        if isinstance(target, FunctionType) and not is_in_place:
            return copy_with(target, merged)  # Other properties may use the original.
        BOUNDS.put(target, merged)
        record_declaration(target, merged)
        return target

    return mark


def _check_target(target: object) -> None:
    if isinstance(target, staticmethod | classmethod):
        raise ScenarioError(f"put @bounded below @{type(target).__name__}, or it has no effect")
    if not callable(target):
        what = f"a {type(target).__name__}"
    elif isinstance(target, type) and issubclass(target, Node):
        what = f"the node class {target.__name__}"
    elif HANDLES.of(target):
        what = "a handler"
    else:
        return
    raise ScenarioError(
        f"@bounded has no effect on {what}; put it on the function that returns the World, or "
        "pass its options to check()"
    )
