"""The invariants of `server_lock`. They read the contenders only through two accessors."""

from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise, permutations
from operator import attrgetter
from typing import Any, NamedTuple

from happysim.content.wrong_names import misspelled
from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, make_property, shown
from happysim.invariants.subjects import Subjects
from happysim.programs.states.views.program_view import ProgramView
from happysim.spec.evidence import SOMETIMES, Sometimes
from happysim.spec.scenario import Scenario
from happysim.spec.witness import Witness
from happysim.worlds.past import Past
from happysim.worlds.world import World

TITLE, TIMER, NAMES = "suites.server_lock", "timer", ("c1", "c2", "c3")
_NEVER_GETS = "never gets a true value from acquire= or holds="
# The ratio of `difflib` from which a name looks misspelled, as "laeds" does beside "leads".
_LIKENESS = 0.8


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
        # The error of `holds`, which each later scenario would need a long run to show again.
        self._bad_accessor = ""
        held = Witness(self.was_held, "no contender ever held the lock", name="grants")
        replaced = Witness(self._was_replaced, "no dead holder was ever replaced", name="takeovers")
        handed_over = Witness(
            self._was_handed_over, "the lock was never handed over", name="handovers"
        )
        succeeded = Witness(self._was_succeeded, "no holder was ever replaced", name="takeovers")
        elected = Witness(self._has_outcome, held.lack, name=held.name)
        self.exclusive = Rule("mutual_exclusion", self.mutual_exclusion, held)
        self.unique = Rule("fencing_unique", self.fencing_unique, held)
        self.monotonic = Rule("fencing_monotonic", self.fencing_monotonic, held)
        self.recovers = Rule("never_stuck", self.never_stuck, held)
        self.replaces = Rule("never_stuck", self.never_stuck, replaced)
        self.succeeds = Rule("never_stuck", self._succeeds, succeeded)
        self.takes_turns = Rule("never_stuck", self._takes_turns, handed_over)
        self.elects = Rule("never_stuck", self._elects, elected)

    def stated(self, rule: Rule, scenario: Scenario) -> Any:
        """Return `rule` as a property over `scenario`, whose runs then count their handovers."""
        counted = SOMETIMES.of(scenario.function)
        if not any(sometimes.name == "handovers" for sometimes in counted):
            SOMETIMES.put(scenario.function, [Sometimes("handovers", self._has_held, 2), *counted])

        def function(world: World) -> bool | str:
            return rule.holds(world)

        function.__name__, function.__doc__ = rule.name, rule.holds.__doc__
        return make_property(function, scenario, {}, rule.witness, self._past)

    def raise_known_error(self) -> None:
        """Raise the error of `holds`, if an earlier scenario has shown one."""
        if self._bad_accessor:
            raise ScenarioError(self._bad_accessor)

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

    def was_held(self, world: World, first: int = 0) -> bool:
        """Return whether a contender has held the lock, not counting the `first` so many."""
        return any(self._has_held(world, each) for each in _contenders(world)[first:])

    def _was_replaced(self, world: World) -> bool:
        first, *others = _contenders(world)
        died_holding = _has_crashed(first) and self._past.of(world, first.name)[1]
        is_replaced = died_holding and any(map(self._is_holder, others))
        return is_replaced or self.never_stuck(world) is not True

    def _was_succeeded(self, world: World) -> bool:
        return (
            bool(_absent(world) and self.has_successor(world)) or self._succeeds(world) is not True
        )

    def _was_handed_over(self, world: World) -> bool:
        holders = [each for each in _contenders(world) if _count(each, "grants")]
        return len(holders) > 1 or self._takes_turns(world) is not True

    def _has_outcome(self, world: World) -> bool:
        return self.was_held(world) or self._elects(world) is not True

    def holders(self, world: World) -> list[str]:
        """Return the names of the contenders that hold the lock."""
        return [holder.name for holder in filter(self._is_holder, _contenders(world))]

    def releasing(self, world: World) -> Sequence[str]:
        """Return the name of the first contender, from the end of its hold up to its own end."""
        first = world[NAMES[0]]
        is_past_hold = self._has_held(world, first) and not self._is_holder(first)
        return NAMES[:1] if is_past_hold and not _has_finished(first) else ()

    def has_successor(self, world: World) -> bool:
        """Return whether the lock has had a second holder."""
        return sum(self._has_held(world, contender) for contender in _contenders(world)) > 1

    def hits_holder(self, world: World) -> bool:
        """Return whether the run's one fault comes in the timer's first span, and after a grant.

        The deadline of a successor is fixed. And a cut of a waiter could delay its grant beyond the
        lease, as a pause does.
        """
        if not all(self._has_held(world, world[name]) for name in _cut_off(world)):
            return False
        if not _count(world[TIMER], "passed"):
            return True
        left = world.faults_left
        return not (left["partitions"] or left["crashes"])

    def has_contenders(self, world: World) -> bool:
        """Return whether a contender still has a turn to take, or is about to start."""
        contenders = _contenders(world)
        is_busy = any(each.is_up and not _has_finished(each) for each in contenders)
        return is_busy or not any(map(_has_finished, contenders))

    def awaits_leader(self, world: World) -> bool:
        """Return whether the timer's first span still lasts, or no worker has held the lock yet."""
        if _count(world[TIMER], "passed") and self.was_held(world):
            return False
        return self.can_read_workers(world)

    def can_read_workers(self, world: World) -> bool:
        """Return True. Raise if the timer's first span has ended, and `holds` reads no worker."""
        passed = _count(world[TIMER], "passed")
        if passed and not self.was_held(world):
            self._check_holds(world, is_overdue=passed > 1)
        return True

    def _check_holds(self, world: World, *, is_overdue: bool) -> None:
        """Raise the error of `holds` if it can read no worker.

        A worker may set its attribute only once it has won. So unless a leader `is_overdue`, that
        takes a name that looks misspelled.
        """
        workers = [worker for worker in _contenders(world) if worker.is_up]
        if not workers or any(self._holds.has("holds", worker) for worker in workers):
            return
        try:
            self._holds.read("holds", workers[0])
        except ScenarioError as error:
            similar = _similar_name(error.__cause__)
            if similar or is_overdue:
                self._bad_accessor = (
                    f"{error}; did you mean {similar!r}?" if similar else str(error)
                )
                raise ScenarioError(self._bad_accessor) from error.__cause__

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
        holders = self.holders(world)
        if len(holders) > 1:
            holders = [name for name in holders if not _may_have_timed_out(world, name)]
        if len(holders) < 2:
            return True
        problem = f"{holders[0]} and {holders[1]} both hold the lock"
        for name in _cut_off(world):
            if name in holders:
                problem += f"; {name} is cut off, and needs a deadline within its lease"
        return problem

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
                if (
                    None not in (new, old)
                    and new < old
                    and not _may_have_timed_out(world, one.name)
                ):
                    return f"{one.name} got token {shown(new)} after {other.name} had {shown(old)}"
        return self.fencing_unique(world)

    def never_stuck(self, world: World) -> bool | str:
        """A holder that has died, or has lost a reply, does not block the others for ever."""
        waiting = [
            each for each in _contenders(world)[1:] if each.is_up and not _has_finished(each)
        ]
        if _count(world[TIMER], "passed") < 2 or not waiting or self.was_held(world, 1):
            return True
        servers = (each for each in world.nodes() if each.name not in NAMES)
        return _is_any_down(servers) or self._stuck(waiting[0], _NEVER_GETS)

    def _succeeds(self, world: World) -> bool | str:
        """A holder that is dead or cut off does not block the others for ever."""
        if _count(world[TIMER], "passed") < 2 or self.has_successor(world):
            return True
        absent = _absent(world)
        if not any(self._has_held(world, world[name]) for name in absent):
            return True
        others = [program for program in world.nodes() if program.name not in absent]
        if any(_has_tcp_deadline(server) for server in others if server.name not in NAMES):
            return True
        waiting = [other for other in others if other.name in NAMES and not _has_finished(other)]
        return not waiting or _is_any_down(others) or self._stuck(waiting[0], _NEVER_GETS)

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
        if _count(world[TIMER], "passed") < 2 or self.was_held(world):
            return True
        return _is_any_down(world.nodes()) or self._stuck(_contenders(world)[0], _NEVER_GETS)

    def _stuck(self, waiter: Any, problem: str) -> str:
        if waiter.is_up:
            self._holds.read("holds", waiter)  # Raises if the accessor is misspelled.
        advice = f"if that may take over {self.patience:g} s, raise patience="
        return f"{waiter.name} {problem}; {advice}"


def _similar_name(error: BaseException | None) -> str:
    """Return the existing attribute that is spelled almost like the one that `error` misses."""
    if not isinstance(error, AttributeError) or not error.name:
        return ""
    names = [name for name in dir(error.obj) if name != error.name]
    return misspelled(error.name, names, _LIKENESS)


def _count(program: Any, name: str) -> int:
    """Return the counter `name` of `program`. As an accessor it needs no swap of the globals."""
    return int(program.happysim_access((name, None), attrgetter(f"app.{name}")))


def _contenders(world: World) -> list[Any]:
    """Return the contenders by name, but with one that has crashed first."""
    found = [each for each in world.nodes() if each.name in NAMES]
    return sorted(found, key=_has_crashed, reverse=True)


def acquiring(world: World) -> Sequence[str]:
    """Return the name of the first contender, up to its first grant."""
    first = world[NAMES[0]]
    return NAMES[:1] if first.is_up and not _count(first, "grants") else ()


def _cut_off(world: World) -> list[str]:
    """Return the name of the contender that a partition has cut off, if any."""
    return [side[0] for side in world.happysim_sides() if len(side) == 1]


def _has_tcp_deadline(program: object) -> bool:
    return isinstance(program, ProgramView) and program.happysim_has_tcp_deadline()


def _may_have_timed_out(world: World, name: str) -> bool:
    """Return whether a cut may have made TCP end a connection of `name`, which is not emulated."""
    if not _has_tcp_deadline(world[name]) or world.faults_left["partitions"]:
        return False
    # Once the cut has healed, a state does not say whom it has hit.
    return name in (_cut_off(world) or NAMES)


def _absent(world: World) -> list[str]:
    """Return the names of the contenders that are cut off, or else of those that are down."""
    return _cut_off(world) or [down.name for down in filter(_has_crashed, _contenders(world))]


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
