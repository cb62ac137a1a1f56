"""The state constraint that engines obey: the bound `within` together with `assuming`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from happysim.sandbox.function_marks import FunctionMark
from happysim.worlds.world import World

Predicate = Callable[[World], bool]
# On a result of `both`: the conditions that it combines.
_CONDITIONS: FunctionMark[tuple[Predicate, ...]] = FunctionMark("happysim_conditions", default=())


@dataclass(frozen=True)
class Constraint:
    """Accepts the states that satisfy both `assuming` and, if there is one, the bound `within`.

    An engine gets it as `Bounds.within`, so it obeys an assumption without knowing of it.
    """

    within: Predicate | None
    assuming: Predicate

    def __call__(self, world: World) -> bool:
        return self.assuming(world) and (self.within is None or self.within(world))


def combined(within: Predicate | None, assuming: Predicate | None) -> Predicate | None:
    """Return one state constraint for `within` and `assuming`, or None if there is neither.

    If `within` is the constraint of an earlier search, it keeps the assumption of that search.
    """
    if assuming is None or isinstance(within, Constraint):
        return within
    return Constraint(within, assuming)


def both(first: Predicate | None, second: Predicate | None) -> Predicate | None:
    """Return the conjunction of two conditions on states. It is `first` if `second` adds none."""
    if first is None or second is None:
        return second if first is None else first
    known = _CONDITIONS.of(first) or (first,)
    new = [condition for condition in _CONDITIONS.of(second) or [second] if condition not in known]
    if not new:
        return first
    conditions = (*known, *new)

    def conjunction(world: World) -> bool:
        return first(world) and second(world)

    conjunction.__name__ = "_and_".join(getattr(part, "__name__", "?") for part in conditions)
    _CONDITIONS.put(conjunction, conditions)
    return conjunction


def parts_of(constraint: Predicate | None) -> tuple[Predicate | None, Predicate | None]:
    """Return the user's functions `within` and `assuming` that make up `constraint`."""
    if isinstance(constraint, Constraint):
        return constraint.within, constraint.assuming
    return constraint, None


def constraint_text(constraint: Predicate | None) -> str:
    """Return what the verdict of a solver calls `constraint`."""
    return "the state constraint" if isinstance(constraint, Constraint) else "the bound `within`"
