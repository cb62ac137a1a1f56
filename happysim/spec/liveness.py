"""Properties that something happens in the end, beside `eventually`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import Any

from happysim.spec.calm_runs import CalmRuns
from happysim.spec.fairness import Fair, Liveness, View
from happysim.spec.property import Answer, Property, PropertyError, always, eventually
from happysim.spec.scenario import ScenarioLike
from happysim.worlds.world import World


def leads_to(
    scenario: ScenarioLike,
    when: Callable[[World], bool],
    *,
    fair: Fair = "weak",
    view: View | None = None,
    **arguments: Any,
) -> Callable[[Callable[[World], Answer]], Property]:
    """`@leads_to(scenario, when=...)`: whenever `when(world)`, the function is true then or later.

    On every fair run of a search; `fair` and `view` are those of `eventually`.
    """
    if not callable(when):
        raise PropertyError(
            f"leads_to(..., when={when!r}): give a function of a world, such as "
            "when=lambda world: world['a'].waiting"
        )
    liveness = replace(Liveness.of(fair, view), when=when, in_time=False)
    stated = eventually(scenario, **arguments)
    return lambda function: replace(stated(function), liveness=liveness)


def every_call_is_answered(
    scenario: ScenarioLike,
    name: str = "",
    *,
    may_give_up: bool = False,
    fair: Fair = "weak",
    view: View | None = None,
    **arguments: Any,
) -> Property:
    """No call of a client stays open for ever: `answered = every_call_is_answered(two_clients)`.

    A call that timed out, or whose client crashed, was not answered; with `may_give_up` it need not
    be. `fair` and `view` are those of `eventually`.
    """

    def answered(world: World) -> bool | str:
        """Every call of a client is answered in the end."""
        history = world.history
        for lane in history.open:
            client, given_up, _ = lane.partition("~")
            if not (given_up and may_give_up):
                did = "gave up waiting for" if given_up else "waits for"
                return f"{client} {did} an answer to {history.of(lane)[-1].operation!r}"
        return True

    answered.__name__ = name or "every_call_is_answered"
    answered.__module__ = getattr(scenario, "__module__", "")
    # A history only grows, so within a cycle it is the same call that is open all the time.
    liveness = replace(Liveness.of(fair, view), when=lambda world: bool(world.history.open))
    return replace(eventually(scenario, **arguments)(answered), liveness=liveness)


def recovers(
    scenario: ScenarioLike, *, calm_worlds: int = 2000, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """`@recovers(scenario)`: from every world some calm run leads to where the function is true.

    In a calm run nodes restart and partitions heal, as far as their budgets go, and no fault
    begins. It may leave the bounds of the search; `calm_worlds` worlds are looked at to find one.
    This asks for no fairness: it finds what is lost for good, and not what bad luck can put off.
    """
    if isinstance(calm_worlds, bool) or not isinstance(calm_worlds, int) or calm_worlds < 1:
        raise PropertyError(f"recovers(calm_worlds={calm_worlds!r}): give a whole number above 0")
    stated = always(scenario, **arguments)

    def recovering(function: Callable[[World], Answer]) -> Property:
        runs = CalmRuns(stated(function), calm_worlds)

        @wraps(function)
        def gets_there(world: World) -> bool | str:
            return runs.judge(world)

        return replace(stated(gets_there), liveness=Liveness(in_time=False))

    return recovering
