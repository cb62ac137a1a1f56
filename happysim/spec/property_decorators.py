"""The functions that declare a `Property`: `always`, `reachable`, `eventually` and others."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.sandbox.annotations import signature
from happysim.spec.declarations.call_sites import caller_of, warn_if_dropped
from happysim.spec.identity.failed_check import reason_of_part
from happysim.spec.liveness.fairness import Liveness
from happysim.spec.property import (
    Answer,
    Property,
    PropertyError,
    Sort,
    check_property,
    shared_bounds,
)
from happysim.spec.property_marks import PARTS
from happysim.spec.scenario import BOUNDS, ScenarioLike, scenario_of
from happysim.spec.witness import WITNESSES, witnesses_of
from happysim.worlds.past import pasts_of
from happysim.worlds.world import World


def _decorator(
    sort: Sort, scenario: ScenarioLike, arguments: dict[str, Any]
) -> Callable[[Callable[..., Any]], Property]:
    liveness = Liveness()
    if sort.is_of_runs and (given := arguments.keys() & {"fair", "view"}):
        # A parameter of the scenario keeps its name.
        ours = given - signature(scenario_of(scenario).function).parameters.keys()
        liveness = Liveness.of(**{name: arguments.pop(name) for name in ours})
    made = scenario_of(scenario, arguments)
    # Only if the user calls the decorator: `no_deadlock` and others return a complete property.
    caller = caller_of(sys._getframe(1))
    warn_if_dropped(caller, "this declares no property; is an `@` missing?")

    def stated(function: Callable[..., Any]) -> Property:
        marks = getattr(function, "pytestmark", [])
        return Property(sort, made, function, pytestmark=[*marks], liveness=liveness)

    return stated


@explained
def always(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """Declare an invariant: `function(world)` must be true in every reachable state.

    Example::

        @always(cluster, size=3)
        def one_leader(world: World) -> bool:
            return sum(node.is_leader for node in world.nodes(Server)) <= 1

    See `Property` for what the function may return.

    Args:
        scenario: A function that returns the initial `World`, or a dict of several by name. A
            `World` or a `Scenario` works too.
        arguments: Keyword arguments for the scenario.
    """
    return _decorator(Sort.ALWAYS, scenario, arguments)


@explained
def step_always(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World, World], Answer]], Property]:
    """Declare an action property: `function(before, after)` must be true of every step.

    Args:
        scenario: The scenario, as for `always`.
        arguments: Keyword arguments for the scenario.
    """
    return _decorator(Sort.STEP_ALWAYS, scenario, arguments)


@explained
def reachable(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], bool | None]], Property]:
    """Declare that `function(world)` is true in at least one reachable state.

    Use it to show that invariants do not hold vacuously. If it holds, `Holds.schedule` is the
    witness. The function either returns a bool or uses assertions, where a failed assertion means
    "not this state". Mixing the two is an error.

    Args:
        scenario: The scenario, as for `always`.
        arguments: Keyword arguments for the scenario.
    """
    return _decorator(Sort.REACHABLE, scenario, arguments)


@explained
def quiescent(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """Declare that `function(world)` is true in every quiescent state, as for convergence.

    In a quiescent state, no message in flight would change anything, no timer is pending, no action
    is enabled and no client script is waiting. Faults may still be possible, and a crashed node
    need not have restarted, so check `NodeView.is_up` if that matters. A message that its receiver
    ignored counts as delivered. The function is also checked in each state in which a run has
    stopped for good, although a client waits or a lasting partition holds a message back.

    If no run without new faults leads from some state to a state that is checked, the verdict of a
    search is `Unknown`, unless the scenario has `allows=["endless-runs"]`.

    Args:
        scenario: The scenario, as for `always`.
        arguments: Keyword arguments for the scenario.
    """
    return _decorator(Sort.QUIESCENT, scenario, arguments)


@explained
def eventually(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """Declare a liveness property: `function(world)` must become true once faults stop.

    A search requires this of every fair run, from the initial state and again after each fault. The
    counterexample is a lasso, a run that ends too early, or one after which no timed run recovers.
    A simulation requires it during the fault-free period at the end of a run. A failed assertion
    means "not yet".

    Args:
        scenario: The scenario, as for `always`.
        arguments: Keyword arguments for the scenario, and the two below unless the scenario has
            parameters of these names.

    Keyword Args:
        fair: The fairness assumption of a search: `"weak"` (the default), `"strong"`, or a rule or
            list of rules. Use `eventual_synchrony` for a protocol with timeouts; the others are
            `weakly_fair`, `strongly_fair`, `unfair` and `patient`. The last rule that matches a
            step applies. By default, no fault, restart or heal has to happen.
        view: An abstraction function for a search, such as `by_rank("term")`. States with equal
            views count as one. The verdict names this assumption, and is `Unknown` if a test of it
            fails.
    """
    return _decorator(Sort.EVENTUALLY, scenario, arguments)


@explained
def monitor(scenario: ScenarioLike, **arguments: Any) -> Callable[[type], Property]:
    """Declare a stateful property (a runtime monitor), written as a class.

    Each run gets its own instance, constructed without arguments. Its `__call__(self, world, name)`
    is called for each process in the initial state, and then after each step with the name of the
    process that took it. It returns True, False or a failure message, like any `Property`.

    A search copies and compares the instance as part of the state, so the search ends only if the
    monitor has finitely many states.

    For liveness, add a method `is_hot(self)` that returns True or a message while the monitor is
    waiting for something. No fair run of a search may stay hot forever. A simulation only warns
    about it.

    mypy ignores class decorators. To use `Property.over` under mypy, write
    `prop = monitor(scenario)(MyMonitor)`.

    Args:
        scenario: The scenario, as for `always`.
        arguments: Keyword arguments for the scenario, and `fair` and `view` as for `eventually`.
    """
    made = _decorator(Sort.MONITOR, scenario, arguments)

    def watching(kind: type) -> Property:
        if not isinstance(kind, type):
            raise PropertyError(
                "@monitor(scenario) decorates a class with `__call__(self, world, name)`; "
                f"{getattr(kind, '__name__', kind)} is not a class, so try @always(scenario)"
            )
        return made(kind)

    return watching


@explained
def together(
    scenario: ScenarioLike, *props: Property, name: str = "", **arguments: Any
) -> Property:
    """Return the conjunction of several properties. A violation names the one that failed.

    Args:
        scenario: The scenario to check them over, in place of their own.
        props: The properties, in the order to check them. They must all be `always`, or all be
            `step_always`.
        name: The name of the new property.
        arguments: Keyword arguments for the scenario.

    Raises:
        PropertyError: If the scenario is missing, or the properties are not of one such kind.
    """
    if isinstance(scenario, Property):
        raise PropertyError(
            f"together({scenario.name}, ...): the first argument is a property; pass the scenario "
            "first, as in together(scenario, one, other)"
        )
    sorts = {each.sort if isinstance(each, Property) else None for each in props}
    if sorts not in ({Sort.ALWAYS}, {Sort.STEP_ALWAYS}):
        raise PropertyError(
            f"together(..., {', '.join(map(repr, props))}): pass the properties after the "
            "scenario; they must all be `always` or all be `step_always`"
        )

    def hold_together(*worlds: World) -> bool | str:
        for each in props:
            wrong = each.ask(each.function, *worlds)
            if wrong is not None:
                return reason_of_part(each.name, wrong)
        return True

    made = scenario_of(scenario, arguments)
    hold_together.__doc__ = f"Each of {', '.join(each.name for each in props)}."
    if bounds := shared_bounds(made, props):
        BOUNDS.put(hold_together, bounds)
    PARTS.put(hold_together, props)
    for past in (past for each in map(check_property, props) for past in pasts_of(each.function)):
        past.reader(hold_together)
    witnesses = tuple(witness for each in props for witness in witnesses_of(each.function))
    WITNESSES.put(hold_together, witnesses)
    hold_together.__module__ = made.function.__module__
    return Property(props[0].sort, made, hold_together, name)


@explained
def must_break(prop: Property | type) -> Property:
    """Return a copy of `prop` that is expected to be violated.

    Its test passes only if the verdict is `Broken`. Use it to show that a property catches a known
    bug: `must_break(prop.over(two_clients, server=NeverExpires))`.
    """
    return replace(check_property(prop), must_break=True)
