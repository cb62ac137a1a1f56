"""Fairness: which endless runs count. A search may put a step off for ever; a real system does not.

By default each delivery, timer, action, start and request is weakly fair, and no fault or end of a
fault has to happen. Rules change that for the steps that they name; the last that fits decides.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from happysim.errors import ScenarioError
from happysim.worlds.world import World

View = Callable[[World], Hashable]
Strength = Literal["weak", "strong"]


@dataclass(frozen=True)
class Fairness:
    """One rule for `fair=`; see `weakly_fair`, `strongly_fair`, `unfair` and `patient`."""

    how: Literal["weakly_fair", "strongly_fair", "unfair", "patient"]
    steps: tuple[str, ...]
    awaits: tuple[str, ...] | None = None

    def __str__(self) -> str:
        awaits = [] if self.awaits is None else [f"awaits=[{', '.join(self.awaits)}]"]
        return f"{self.how}({', '.join([*map(repr, self.steps), *awaits])})"


# What `fair=` accepts.
Fair = Strength | Fairness | Sequence[Strength | Fairness]


@dataclass(frozen=True)
class Liveness:
    """What a search needs to know of a property of runs, besides its function.

    The function is owed from each world in which `when` is true; without one, from the first world
    and after each fault. Without `in_time` nothing but a search of worlds can judge it.
    """

    rules: tuple[Fairness, ...] = ()
    view: View | None = None
    when: Callable[[World], Any] | None = None
    in_time: bool = True

    @classmethod
    def of(cls, fair: Any = "weak", view: Any = None) -> Liveness:
        """From what a user wrote. Raises `ScenarioError` for anything else."""
        if view is not None and not callable(view):
            raise ScenarioError(
                f"view={view!r}: give a function of a world, such as by_rank('ballot')"
            )
        rules = fair if isinstance(fair, list | tuple) else [fair]
        made = tuple(map(_rule, rules))
        return cls(made[1:] if made[:1] == (weakly_fair(),) else made, view)

    @property
    def fairness(self) -> str:
        """The rules, as a verdict names them."""
        is_strong = self.rules[:1] == (strongly_fair(),)
        first = "strong fairness" if is_strong else "weak fairness"
        return ", ".join([first, *map(str, self.rules[is_strong:])])


def _rule(rule: object) -> Fairness:
    if isinstance(rule, Fairness):
        return rule
    if rule in ("weak", "strong"):
        return weakly_fair() if rule == "weak" else strongly_fair()
    raise ScenarioError(
        f"fair={rule!r}: write 'weak', 'strong', or a list of rules such as "
        "[strongly_fair('deliver'), unfair('give_up'), patient('retry')]"
    )


def _names(steps: Iterable[object]) -> tuple[str, ...]:
    names = []
    for step in steps:
        if not isinstance(step, str | type):
            raise ScenarioError(
                f"{step!r:.60} names no step; write the name of a timer, an action or a node, "
                "or a class of messages"
            )
        names.append(step if isinstance(step, str) else step.__name__)
    return tuple(names)


def weakly_fair(*steps: str | type) -> Fairness:
    """Each of these steps that stays possible is taken in the end: `weakly_fair("restart")`.

    Steps are named by a timer, an action, a class of messages, or a kind of choice ("deliver",
    "restart", "heal"); by one of these after a node ("n1 retry"); or by a node alone, for all that
    it does. Without any it is all steps but faults and their ends.
    """
    return Fairness("weakly_fair", _names(steps))


def strongly_fair(*steps: str | type) -> Fairness:
    """Each of these steps that is possible again and again is taken again and again.

    `strongly_fair("deliver")`: of a message that is sent for ever, a link does not lose every copy.
    Steps are named as for `weakly_fair`. A timer that is named fires even if handlers keep setting
    it anew; under any other rule that puts it off.
    """
    return Fairness("strongly_fair", _names(steps))


def unfair(*steps: str | type) -> Fairness:
    """These steps may be taken, and need never be. They are named as for `weakly_fair`."""
    return Fairness("unfair", _names(steps))


def patient(*timers: str, awaits: Iterable[str | type] | type | None = None) -> Fairness:
    """These timers, or all, are slower than messages: one fires only where none can be delivered.

    So no two of them expire at once either. `awaits=[Vote]` assumes less, one round trip: the timer
    waits only for what its own node has sent, and for messages of these classes to that node.
    """
    if isinstance(awaits, str | type):
        awaits = [awaits]
    return Fairness("patient", _names(timers), None if awaits is None else _names(awaits))
