"""Fairness: rules out infinite runs that postpone a step forever, as no real system does.

By default each delivery, timer, action, start and request is weakly fair, and no fault or end of a
fault has to happen. Rules change that for the steps that they name; the last matching rule wins.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

from happysim.errors import ScenarioError
from happysim.model.actions import action_name
from happysim.model.choice import Choice, Kind
from happysim.model.timer import BEGIN, is_named
from happysim.spec.liveness.unanswered import Unanswered
from happysim.worlds.world import World

View = Callable[[World], Hashable]
Strength = Literal["weak", "strong"]


@dataclass(frozen=True)
class Fairness:
    """A rule for `fair=`. See `eventual_synchrony`, `weakly_fair` and the other functions here."""

    how: Literal["eventual_synchrony", "weakly_fair", "strongly_fair", "unfair", "patient"]
    steps: tuple[str, ...]
    awaits: tuple[str, ...] | None = None

    def __str__(self) -> str:
        awaits = [] if self.awaits is None else [f"awaits=[{', '.join(self.awaits)}]"]
        return f"{self.how}({', '.join([*map(repr, self.steps), *awaits])})"


class Duty(NamedTuple):
    """What the fairness rules demand of one timer or action.

    If it `is_owed`, it must not stay enabled forever. If it `is_strong`, it must happen if it is
    enabled again and again. If it `is_patient`, it must wait for the messages in flight.
    """

    is_owed: bool = True
    is_strong: bool = False
    is_patient: bool = False


# The values that `fair=` accepts.
Fair = Strength | Fairness | Sequence[Strength | Fairness]


@dataclass(frozen=True)
class Liveness:
    """The options of a liveness property or monitor, besides its function.

    The function must eventually be true after each state in which `when` is true. Without `when`,
    that applies to the initial state and to each fault. With `stays`, it must be true from some
    state on. If `can_simulate` is false, only a state search can check it. If several waits may
    overlap, each of which must end, `unanswered` lists them.
    """

    rules: tuple[Fairness, ...] = ()
    view: View | None = None
    when: Callable[[World], Any] | None = None
    can_simulate: bool = True
    stays: bool = False
    unanswered: Unanswered | None = None

    @classmethod
    def of(cls, fair: Any = "weak", view: Any = None) -> Liveness:
        """Parse the arguments `fair` and `view`. Raises `ScenarioError` if one is invalid."""
        if view is not None and not callable(view):
            raise ScenarioError(
                f"view={view!r}: give a function of a world, such as by_rank('ballot')"
            )
        rules = fair if isinstance(fair, list | tuple) else [fair]
        made = tuple(map(_rule, rules))
        return cls(made[1:] if made[:1] == (weakly_fair(),) else made, view)

    @property
    def is_synchronous(self) -> bool:
        """Whether `eventual_synchrony` is among the rules."""
        return eventual_synchrony() in self.rules

    @property
    def has_patience(self) -> bool:
        """Whether a `patient` rule is among them."""
        return any(rule.how == "patient" for rule in self.rules)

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
        "[strongly_fair('deliver'), unfair('give_up'), patient('retry')]; for a protocol with "
        "timeouts, write fair=eventual_synchrony()"
    )


def _names(steps: Iterable[object]) -> tuple[str, ...]:
    names = []
    for step in steps:
        if not isinstance(step, str | type):
            raise ScenarioError(
                f"{step!r:.60} does not name a step; write the name of a timer, an action or a "
                "node, or a message class"
            )
        names.append(step if isinstance(step, str) else step.__name__)
    return tuple(names)


def user_step_name(step: Choice) -> str:
    """Return the name of `step` in a rule if it is an action or begins a client's call, or ""."""
    if step.kind is Kind.ACT:
        return action_name(step.what)
    if step.kind is Kind.INVOKE:
        return step.kind.value
    return BEGIN if step.kind is Kind.FIRE and is_named(step.what, [BEGIN]) else ""


def eventual_synchrony() -> Fairness:
    """Return the fairness rule for protocols with timeouts: from some point on, all is timely.

    Before that point, steps come in any order and faults happen as the budgets allow. After it:

    - No new fault happens.
    - Nodes restart, partitions heal, links mend and disks get space, as far as the budgets allow.
      If they allow only some of that, the goal must be reached whichever faults end.
    - Timers keep the delays that `Host.set_timer` gave them, and messages are much quicker. A timer
      without `seconds=` may be shorter or longer than any other.

    This is partial synchrony (Dwork, Lynch and Stockmeyer, JACM 1988). Timed runs are sampled, so
    the verdict is `Holds` only if the goal is reached however early the timers fire.
    """
    return Fairness("eventual_synchrony", ())


def weakly_fair(*steps: str | type) -> Fairness:
    """Return a weak fairness rule: a step that stays enabled is eventually taken.

    This is the default for deliveries, timers, actions, starts and client requests. Use
    `weakly_fair("restart", "heal")` to assume that faults end too, as long as their budgets last.
    An action with `over=` is fair for each value, but `Host.choose` is never assumed to be fair. An
    outcome of an action that changes nothing does not count as taking it, as in TLA+.

    Args:
        steps: The steps that the rule applies to. Each is a timer, an action, a message class, a
            kind of choice (`"deliver"`, `"restart"`, `"heal"`, `"mend"`), one of these at a node
            (`"n1 retry"`), or a node. `"enter(0)"` is one value of a constant `over=`. A script's
            timeout is the timer `"timeout"`. An `async def` method stands for its sleeps, timeouts
            and resends, unless it is an action or a remote method; `"sleep-in 'ask'"` always does
            for that kind of them. An unknown name is an error. The default is all steps except
            faults and their ends.
    """
    return Fairness("weakly_fair", _names(steps))


def strongly_fair(*steps: str | type) -> Fairness:
    """Return a strong fairness rule: a step that is enabled infinitely often is taken.

    With `strongly_fair("deliver")`, a link cannot lose every copy of a message that is resent
    forever. A timer that is named here fires even if handlers keep resetting it, which postpones it
    under any other rule.

    Args:
        steps: The steps that the rule applies to, as for `weakly_fair`.
    """
    return Fairness("strongly_fair", _names(steps))


def unfair(*steps: str | type) -> Fairness:
    """Return a rule that `steps`, named as for `weakly_fair`, never have to be taken."""
    return Fairness("unfair", _names(steps))


def patient(*timers: str, awaits: Iterable[str | type] | type | None = None) -> Fairness:
    """Return a rule that timers are slower than messages, so they never fire prematurely.

    Such a timer fires only if no message can be delivered. This also rules out two of them expiring
    at once. Most protocols with timeouts need this assumption to make progress.

    Args:
        timers: The names of the timers, or of the `async def` methods whose sleeps, timeouts and
            resends are meant. The default is all timers.
        awaits: Message classes, as in `awaits=[Vote]`, for the weaker assumption of one round trip.
            The timer then waits only for the messages that its own node has sent, and for messages
            of these classes to that node.
    """
    if isinstance(awaits, str | type):
        awaits = [awaits]
    return Fairness("patient", _names(timers), None if awaits is None else _names(awaits))
