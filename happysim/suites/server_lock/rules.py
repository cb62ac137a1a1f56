"""The invariants of `server_lock`. They read the contenders only through two accessors."""

from collections.abc import Callable, Iterable
from itertools import pairwise, permutations
from operator import attrgetter
from typing import Any, NamedTuple

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, make_property, shown
from happysim.invariants.subjects import Subjects
from happysim.spec.evidence import SOMETIMES, Sometimes
from happysim.spec.scenario import Scenario
from happysim.spec.witness import Witness
from happysim.worlds.past import Past
from happysim.worlds.world import World

TITLE, TIMER, NAMES = "suites.server_lock", "timer", ("c1", "c2", "c3")
_NEVER_GETS = "never gets a true value from acquire= or holds="


class Rule(NamedTuple):
    """An invariant with the `name` of its members. Scenarios differ in how they check progress."""

    name: str
    holds: Callable[[World], bool | str]
    witness: Witness

    def searched(self) -> "Rule":
        """Return it for a search, which may run out of states before any run has got far."""
        return self._replace(witness=self.witness._replace(is_inferred=True))


class Rules:
    """The invariants over contenders for which `holds` says whether they hold the lock, or lead."""

    def __init__(self, holds: Accessor, token: Accessor | None, patience: float) -> None:
        self._holds, self.patience = Subjects(TITLE, None, holds=holds), patience
        self._token = token and Subjects(TITLE, None, token=token)
        # The tokens that a contender has held, oldest first, with None for a hold without one. And
        # whether it held the lock when it last ran.
        self._past = Past[Any](((), False), self._updated, name=TITLE, programs=True)
        self.has_token = bool(token)
        held = Witness(self._was_held, "no contender ever held the lock", name="grants")
        replaced = Witness(self._was_replaced, "no dead holder was ever replaced", name="takeovers")
        handed_over = Witness(
            self._was_handed_over, "the lock was never handed over", name="handovers"
        )
        elected = Witness(self._has_outcome, held.lack, name=held.name)
        self.exclusive = Rule("mutual_exclusion", self.mutual_exclusion, held)
        self.unique = Rule("fencing_unique", self.fencing_unique, held)
        self.monotonic = Rule("fencing_monotonic", self.fencing_monotonic, held)
        self.recovers = Rule("never_stuck", self.never_stuck, held)
        self.replaces = Rule("never_stuck", self.never_stuck, replaced)
        self.takes_turns = Rule("never_stuck", self._takes_turns, handed_over)
        self.elects = Rule("never_stuck", self._elects, elected)

    def stated(self, rule: Rule, scenario: Scenario) -> Any:
        """Return `rule` as a property over `scenario`, whose runs then count their handovers."""
        counted = SOMETIMES.of(scenario.function)
        if not any(sometimes.name == "handovers" for sometimes in counted):
            SOMETIMES.put(scenario.function, [Sometimes("handovers", self._has_held, 2), *counted])
        function = lambda world: rule.holds(world)  # noqa: E731, PLW0108 - methods take no attributes
        function.__name__, function.__doc__ = rule.name, rule.holds.__doc__
        return make_property(function, scenario, {}, rule.witness, self._past)

    def _is_holder(self, each: Any) -> bool:
        if each.name not in NAMES or not each.is_up:
            return False
        return bool(self._holds.is_up(each, if_ended=False) and self._holds.read("holds", each))

    def _token_of(self, holder: Any) -> Any:
        token = self._token.read("token", holder) if self._token else None
        if isinstance(token, bool) or not isinstance(token, int | float | tuple | None):
            raise ScenarioError(f"{TITLE}: token= gave {shown(token)}; give a number or a tuple")
        return token

    def _updated(self, past: Any, each: Any) -> Any:
        if not self._is_holder(each):
            return past[0], past[1] and not each.is_up
        held, token = past[0], self._token_of(each)
        return held if held[-1:] == (token,) else (*held, token), True

    def _tokens(self, world: World, name: str) -> list[Any]:
        return [each for each in self._past.of(world, name)[0] if each is not None]

    def _has_held(self, world: World, each: Any) -> bool:
        return each.name in NAMES and bool(self._past.of(world, each.name)[0])

    def _was_held(self, world: World, first: int = 0) -> bool:
        return any(self._has_held(world, each) for each in _contenders(world)[first:])

    def _was_replaced(self, world: World) -> bool:
        first, *others = _contenders(world)
        died_holding = _has_crashed(first) and self._past.of(world, first.name)[1]
        is_replaced = died_holding and any(map(self._is_holder, others))
        return is_replaced or self.never_stuck(world) is not True

    def _was_handed_over(self, world: World) -> bool:
        holders = [each for each in _contenders(world) if _count(each, "grants")]
        return len(holders) > 1 or self._takes_turns(world) is not True

    def _has_outcome(self, world: World) -> bool:
        return self._was_held(world) or self._elects(world) is not True

    def first_holds(self, world: World) -> bool:
        """Return whether the first contender holds the lock."""
        return self._is_holder(world[NAMES[0]])

    def has_contenders(self, world: World) -> bool:
        """Return whether a contender still has a turn to take, or is about to start."""
        contenders = _contenders(world)
        is_busy = any(each.is_up and not _has_finished(each) for each in contenders)
        return is_busy or not any(map(_has_finished, contenders))

    def awaits_leader(self, world: World) -> bool:
        """Return whether the timer's first span still lasts, or no worker has held the lock yet."""
        return not (_count(world[TIMER], "passed") and self._was_held(world))

    def is_worth_running(self, world: World) -> bool:
        """Return whether a run of workers may still show that a dead one blocks the others.

        A worker can crash at any time, but the deadline is fixed. So it must have crashed when the
        timer's first span ends. If it did not hold the lock then, a run ends once another does.
        """
        first, *others = _contenders(world)
        is_open = self._past.of(world, first.name)[1] or not any(map(self._is_holder, others))
        return not _count(world[TIMER], "passed") or (_has_crashed(first) and is_open)

    def mutual_exclusion(self, world: World) -> bool | str:
        """No two contenders hold the lock at the same time."""
        holders = [each.name for each in _contenders(world) if self._is_holder(each)]
        return len(holders) < 2 or f"{holders[0]} and {holders[1]} both hold the lock"

    def fencing_unique(self, world: World) -> bool | str:
        """No two contenders get the same token, and the tokens of each one grow."""
        for one, other in permutations([each.name for each in _contenders(world)], 2):
            for old, new in pairwise(own := self._tokens(world, one)):
                if new < old:
                    return f"{one} got token {shown(new)} after token {shown(old)}"
            for token in filter(self._tokens(world, other).__contains__, own):
                return f"{one} and {other} both got token {shown(token)}"
        return True

    def fencing_monotonic(self, world: World) -> bool | str:
        """The holder's token is higher than each token that a former holder has had."""
        for one, other in permutations(_contenders(world), 2):
            if self._is_holder(one) and not self._is_holder(other):
                new, old = self._token_of(one), max(self._tokens(world, other.name), default=None)
                if None not in (new, old) and new < old:
                    return f"{one.name} got token {shown(new)} after {other.name} had {shown(old)}"
        return self.fencing_unique(world)

    def never_stuck(self, world: World) -> bool | str:
        """A holder that has died, or has lost a reply, does not block the others for ever."""
        waiting = [
            each for each in _contenders(world)[1:] if each.is_up and not _has_finished(each)
        ]
        if _count(world[TIMER], "passed") < 2 or not waiting or self._was_held(world, 1):
            return True
        servers = (each for each in world.nodes() if each.name not in NAMES)
        return _is_any_down(servers) or self._stuck(waiting[0], _NEVER_GETS)

    def _takes_turns(self, world: World) -> bool | str:
        """Without faults, the lock is taken again after each release, until nobody wants it."""
        contenders = _contenders(world)
        waiting = [each for each in contenders if not _has_finished(each)]
        # The timer's first span is empty, and each later one allows for one more grant.
        passed = _count(world[TIMER], "passed")
        if (
            passed < 2
            or not waiting
            or sum(_count(each, "grants") for each in contenders) >= passed
        ):
            return True
        problem = "is stuck in acquire= or release=, without any fault"
        return _is_any_down(world.nodes()) or self._stuck(waiting[0], problem)

    def _elects(self, world: World) -> bool | str:
        """Without faults, some worker gets the lock."""
        if _count(world[TIMER], "passed") < 2 or self._was_held(world):
            return True
        return _is_any_down(world.nodes()) or self._stuck(_contenders(world)[0], _NEVER_GETS)

    def _stuck(self, waiter: Any, problem: str) -> str:
        if waiter.is_up:
            self._holds.read("holds", waiter)  # Raises if the accessor is misspelled.
        advice = f"if that may take over {self.patience:g} s, raise patience="
        return f"{waiter.name} {problem}; {advice}"


def _count(program: Any, name: str) -> int:
    """Return the counter `name` of `program`. As an accessor it needs no swap of the globals."""
    return int(program.happysim_access((name, None), attrgetter(f"app.{name}")))


def _contenders(world: World) -> list[Any]:
    """Return the contenders by name, but with one that has crashed first."""
    found = [each for each in world.nodes() if each.name in NAMES]
    return sorted(found, key=_has_crashed, reverse=True)


def _has_finished(contender: Any) -> bool:
    if contender.is_done or not contender.is_up:
        return bool(contender.is_done)
    return bool(contender.happysim_access(("lingers", None), _lingers))


def _lingers(contender: Any) -> bool:
    return getattr(contender.app, "lingers", False)  # A worker does not say.


def _is_any_down(programs: Iterable[Any]) -> bool:
    """Return whether an exception has ended one of `programs`, which no fault of the suite hits.

    That is reported by itself, and excuses any lack of progress.
    """
    return any(map(_has_crashed, programs))


def _has_crashed(contender: Any) -> bool:
    return not (contender.is_up or contender.is_done)
