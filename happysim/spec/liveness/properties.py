"""Liveness properties other than `eventually`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.spec.failure_kinds import GOAL
from happysim.spec.liveness.fairness import Fair, Liveness, View
from happysim.spec.liveness.recovery_search import RECOVERY, RecoverySearch
from happysim.spec.liveness.unanswered import Unanswered
from happysim.spec.property import Answer, Property, PropertyError
from happysim.spec.property_decorators import always, eventually
from happysim.spec.scenario import ScenarioLike
from happysim.worlds.world import World


@explained
def leads_to(
    scenario: ScenarioLike,
    when: Callable[[World], bool],
    *,
    fair: Fair = "weak",
    view: View | None = None,
    **arguments: Any,
) -> Callable[[Callable[[World], Answer]], Property]:
    """Declare that whenever `when(world)` is true, `function(world)` is true then or later.

    This is the leads-to operator `P ~> Q` of TLA+. A search checks it on every fair run, and a
    simulation rejects it. For "infinitely often", use `when=lambda world: True`.

    Args:
        scenario: The scenario, as for `always`.
        when: The trigger, a predicate on a state.
        fair: The fairness assumption, as for `eventually`.
        view: An abstraction function, as for `eventually`.
        arguments: Keyword arguments for the scenario.
    """
    if not callable(when):
        raise PropertyError(
            f"leads_to(..., when={when!r}): give a function of a world, such as "
            "when=lambda world: world['a'].waiting"
        )
    liveness = replace(Liveness.of(fair, view), when=when, can_simulate=False)
    stated = eventually(scenario, **arguments)
    return lambda function: replace(stated(function), liveness=liveness)


@explained
def eventually_always(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """Declare convergence: from some state on, `function(world)` is true and stays true.

    This is `<>[]P` in TLA+. A search checks it on every fair run. The counterexample is a lasso
    whose cycle has a state in which the function is false, or a run that stops in such a state.
    Faults with an `unlimited` budget may go on forever, and so may be part of that cycle.

    A simulation requires the function throughout the second half of its fault-free period.

    Args:
        scenario: The scenario, as for `always`.
        arguments: Keyword arguments for the scenario, and `fair` and `view` as for `eventually`.
    """
    stated = eventually(scenario, **arguments)

    def staying(function: Callable[[World], Answer]) -> Property:
        prop = stated(function)
        prop.liveness = replace(prop.liveness, stays=True)
        return prop

    return staying


@explained
def every_call_is_answered(
    scenario: ScenarioLike,
    name: str = "",
    *,
    may_give_up: bool = False,
    fair: Fair = "weak",
    view: View | None = None,
    **arguments: Any,
) -> Property:
    """Return the liveness property that every call eventually gets a response.

    That covers the operations of clients, and each call of a node that has no `timeout=`. It leaves
    out the calls of a class with `client=False`, and those of a server to a node that is down or
    cut off.

    Args:
        scenario: The scenario, as for `always`.
        name: The name of the property.
        may_give_up: If True, a call that timed out, or whose client crashed, needs no response.
        fair: The fairness assumption, as for `eventually`.
        view: An abstraction function, as for `eventually`.
        arguments: Keyword arguments for the scenario.
    """

    unanswered = Unanswered(may_give_up)

    def answered(world: World) -> bool | str:
        """Every call eventually gets a response."""
        waits = unanswered.waits(world)
        return waits[0].text if waits else True

    answered.__name__ = name or "every_call_is_answered"
    answered.__module__ = getattr(scenario, "__module__", "")
    liveness = replace(Liveness.of(fair, view), when=unanswered.has_call, unanswered=unanswered)
    return replace(eventually(scenario, **arguments)(answered), liveness=liveness)


@explained
def recovers(
    scenario: ScenarioLike, *, calm_worlds: int = 2000, fair: Fair = (), **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """Declare that from every state, some fault-free run makes `function(world)` true.

    In such a run, nodes restart and partitions heal as far as their budgets allow, and no new fault
    occurs. The run may leave the bounds of the search, but obeys `assuming`. This is like `AG EF`
    in CTL and needs no fairness: it finds a lost token or a missing retry, but accepts a split
    vote. It needs a search, not a simulation.

    If there are too many such runs to try them all, a state is reported only if long runs in
    virtual time all fail too. If one of those cannot be completed, the verdict is `Unknown`. A
    state is not reported either if an exception ends one of its runs, or if it recovers only in a
    run that ignores the `Timing`. A sample warns of such states.

    Args:
        scenario: The scenario, as for `always`.
        calm_worlds: The most states to visit when looking for one such run.
        fair: `unfair("write")` keeps that action out of those runs, because users may stop, and
            `weakly_fair("gossip")` says that it never stops. `"c1 invoke"` names the calls of a
            script, and `"c1 call-in"` those of an `async` client. Without a rule, a recovery that
            needs an endless action is a doubt.
        arguments: Keyword arguments for the scenario.
    """
    if isinstance(calm_worlds, bool) or not isinstance(calm_worlds, int) or calm_worlds < 1:
        raise PropertyError(f"recovers(calm_worlds={calm_worlds!r}): give a whole number above 0")
    rules = Liveness.of(fair).rules
    for rule in rules:
        if rule.how not in ("unfair", "weakly_fair") or not rule.steps:
            raise PropertyError(
                f"recovers(fair={rule}): give unfair(...) or weakly_fair(...) with the name of an "
                "action; for any other fairness, use @eventually or @leads_to"
            )
    stated = always(scenario, **arguments)

    def recovering(function: Callable[[World], Answer]) -> Property:
        goal = replace(stated(function), is_condition=True)
        runs = RecoverySearch(goal, calm_worlds, rules=rules)

        @wraps(function)
        def gets_there(world: World) -> bool | str:
            return runs.judge(world)

        RECOVERY.put(gets_there, runs)
        GOAL.put(gets_there, function)
        return replace(stated(gets_there), liveness=Liveness(can_simulate=False))

    return recovering
