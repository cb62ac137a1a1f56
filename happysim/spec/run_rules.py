"""`RunRules`: how a run was made, and so how to follow, shrink, validate and draw it.

A search states the rules of its runs, and `trace/file/rules.py` those of a saved one. Other code
takes them as an argument, because the steps do not show them: a timed run may have no steps, and no
step names a state constraint.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum

from happysim.spec.constraint import Predicate, combined, parts_of
from happysim.spec.scenario import Scenario
from happysim.worlds.world import World


class RunKind(Enum):
    """What decides the times of a run's steps."""

    # They have none. This includes a simulated run that was shrunk without its times.
    UNTIMED = "untimed"
    # The world's `Timing` allows them.
    TIMED = "timed"
    # A simulation takes the steps at these times.
    SIMULATED = "simulated"

    @property
    def has_times(self) -> bool:
        """True if each step has a time."""
        return self is not RunKind.UNTIMED


@dataclass(frozen=True)
class RunRules:
    """The rules that a run obeys, besides those of its world.

    Attributes:
        kind: Whether it is untimed, timed or simulated.
        constraint: True in each of its states: the bound `within` together with `assuming`.
        keeps_history: Whether its states include the clients' history.
    """

    kind: RunKind
    constraint: Predicate | None = None
    keeps_history: bool = True

    @property
    def assumption(self) -> Predicate | None:
        """The part of `constraint` that also holds beyond the bound `within`."""
        _, assuming = parts_of(self.constraint)
        return combined(None, assuming)

    def beyond_bound(self) -> RunRules:
        """Return the rules of a run that may leave `within`, but not `assuming`."""
        return replace(self, constraint=self.assumption)

    def unconstrained(self) -> RunRules:
        """Return the rules for repeating steps that need no check of the constraint."""
        return replace(self, constraint=None)

    def without_times(self) -> RunRules:
        """Return the rules of the same steps once their times are removed."""
        return replace(self, kind=RunKind.UNTIMED)


# The rules of each kind without a constraint.
UNTIMED = RunRules(RunKind.UNTIMED)
TIMED = RunRules(RunKind.TIMED)
SIMULATED = RunRules(RunKind.SIMULATED)


def rules_of_scenario(scenario: Scenario, kind: RunKind) -> RunRules:
    """Return the rules that `scenario` declares for a run of `kind`."""
    if scenario.loose:  # A simulation is bounded only by its duration.
        return RunRules(kind)
    return RunRules(kind, scenario.bounds.constraint)


def timed_kind(world: World, is_loose: bool) -> RunKind:
    """Return the kind of a run with times from `world`. `is_loose` is `Scenario.loose`."""
    if world.tables.declared.timing is None or is_loose:
        return RunKind.SIMULATED
    return RunKind.TIMED


def kind_of_given(steps: Sequence[object], world: World, is_loose: bool) -> RunKind:
    """Infer the kind of the run from `world` whose `steps` come from a file or from the user."""
    has_clocks = is_loose or world.tables.declared.timing is not None
    is_timed = _have_times(steps) if steps else has_clocks
    return timed_kind(world, is_loose) if is_timed else RunKind.UNTIMED


def fits(kind: RunKind, steps: Sequence[object]) -> bool:
    """Return whether `steps`, which the user may have replaced, can be a run of `kind`."""
    return not steps or kind.has_times == _have_times(steps)


def _have_times(steps: Sequence[object]) -> bool:
    return getattr(steps[0], "at", None) is not None
