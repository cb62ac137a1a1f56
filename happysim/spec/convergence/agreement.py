"""Continues a state by rounds, until the replicas agree for good or a dead state is reached."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import NamedTuple

from happysim.content.uncompared import uncompared_text, waiver_for_part
from happysim.errors import HappysimError, InternalError, NoClock
from happysim.model.choice import Choice
from happysim.spec.convergence.answers import Answer, Counted
from happysim.spec.convergence.closure import possible_after
from happysim.spec.convergence.prompt_run import GivenUp, PromptRun, Turn
from happysim.spec.convergence.prompt_states import prompt_states
from happysim.spec.convergence.replicas import AccessorError, Point, Replicas
from happysim.spec.convergence.timed_evidence import agrees_in_virtual_time, timed_answer
from happysim.worlds.world_parts import HistoryNotKept

# If no state repeats, values count as steady once they have not changed for this many rounds.
_STEADY_ROUNDS = 8
# The rounds that a counterexample shows of values that keep changing, if no state repeats.
_SHOWN_ROUNDS = 2
# A merge that concatenates makes values grow exponentially. So a run is given up once its size
# exceeds this many times that after its second round, plus the slack.
_GROWTH_MAX = 16
_GROWTH_SLACK = 2000


class Effort(NamedTuple):
    """The most `rounds` of a run, whether it then `tries_other_orders`, and if `HELD` will do.

    If it `ends_when_equal`, a run does not wait to see whether equal values stay.
    """

    rounds: int
    tries_other_orders: bool = False
    needs_proof: bool = False
    ends_when_equal: bool = False


# This one defines which states fail. A state that fails with another fails with it too.
USUAL = Effort(32, tries_other_orders=True)
HASTY = Effort(4)
BRIEF = USUAL._replace(ends_when_equal=True)
PATIENT = Effort(256)
EXACT = Effort(256, needs_proof=True)
# It goes on after steady values, to see a change that comes only once in many rounds.
WARY = Effort(96, needs_proof=True)


class Repair(NamedTuple):
    """The `turns` until the values were first equal, and the `changes` of a value on the way."""

    turns: int = 0
    changes: int = 0


class Outcome(NamedTuple):
    """The `answer` for a state. If that is `FAILS`, its `turns` lead to the dead state `end`.

    Attributes:
        is_steady: Whether the values stay as they are at `end`, in the run that was made.
        is_proved: Whether `end` is dead on any network, and not only on a prompt one.
        ruled_out: The steps that the assumption has kept from happening on the way there.
        why: For an undecided state, a reason that says more than that of its `answer`.
        waiver: The word of `allows=` that accepts it, if that is not the usual one.
        repair: With `WERE_EQUAL`, how much that took.
    """

    answer: Answer
    end: Point = Point(())
    turns: tuple[Turn, ...] = ()
    is_steady: bool = True
    is_proved: bool = True
    ruled_out: tuple[Choice, ...] = ()
    why: str = ""
    waiver: str = ""
    repair: Repair = Repair()

    def counted_for(self, name: str) -> Counted:
        """Return the key under which this is counted for the property `name`."""
        return Counted(name, self.answer, self.why or self.answer.value, self.waiver)


class _Mark(NamedTuple):
    """The `point` at the start of a round, with the counts of its `PromptRun` up to there."""

    point: Point
    steps: int
    turns: int
    draws: int
    changes: int
    writes: int


class Agreement:
    """Decides states of `replicas`, and caches the results. Call it inside `Tables.using_up(True)`.

    Attributes:
        lasting: The runs in which an agreement must also last, if they have further steps.
        passed: The answer for each state from which the rounds are known to reach an agreement.
    """

    def __init__(self, replicas: Replicas, lasting: Agreement | None = None) -> None:
        self.replicas = replicas
        self.lasting = lasting
        self._agrees_in_virtual_time = cache(partial(agrees_in_virtual_time, replicas))
        self.possible_after = cache(partial(possible_after, replicas))
        self.in_other_orders = cache(self._in_other_orders)
        self.passed: dict[Point, Answer] = {}
        self._outcomes: dict[tuple[Point, Effort], Outcome] = {}

    def outcome(self, point: Point, effort: Effort = USUAL) -> Outcome:
        """Deliver what is in flight at `point`, and continue from there. Raises `AccessorError`."""
        return unless_given_up(partial(self._outcome, point, effort))

    def drained(self, point: Point) -> Point:
        """Return `point` once its messages have arrived. Raises `GivenUp`."""
        if not point.flight:
            return point
        run = PromptRun(self.replicas, point)
        run.drain()
        return run.point

    def _outcome(self, point: Point, effort: Effort) -> Outcome:
        point = self.drained(point)
        known = self._outcomes.get((point, effort))
        if known is None:
            rounds = Rounds(self, PromptRun(self.replicas, point), effort)
            known = self._outcomes[point, effort] = unless_given_up(rounds.outcome)
        return known

    def after_repairs(self, point: Point, effort: Effort) -> Outcome:
        """Return a pass if the agreement that fewer steps reach at `point` lasts with these."""
        found = self.outcome(point, Effort(effort.rounds, needs_proof=effort.needs_proof))
        if found.answer is Answer.FAILS:
            return Outcome(Answer.UNDONE, point)
        if effort.needs_proof or not found.answer.needs_more_rounds:
            return found
        # Rounds also fire a timeout that each heartbeat resets.
        if effort.rounds >= USUAL.rounds and self._agrees_in_virtual_time(point):
            return Outcome(Answer.HELD)
        return Outcome(Answer.UNDONE, point, is_steady=found.answer is Answer.UNCLEAR)

    def _in_other_orders(self, point: Point) -> Outcome:
        """Return a pass if another run from `point` agrees, or `FAILS` if none seems to."""
        replicas = self.replicas
        reachable = prompt_states(replicas, point)
        doubtful = None
        for later in reachable or ():
            if replicas.are_equal(replicas.values(later.states)):
                found = self.outcome(later, Effort(USUAL.rounds))
                if found.answer.passes:
                    return found
                if found.answer in (Answer.UNDONE, Answer.UNCOMPARED):
                    doubtful = doubtful or found
        if doubtful is not None:
            return doubtful
        answer = timed_answer(replicas, point, is_exhausted=reachable is not None)
        if answer.passes and self.lasting is not None:
            found = self.lasting.after_repairs(point, USUAL)
            if not found.answer.passes:
                return found
        return Outcome(answer)

    def outcome_in_place(self, point: Point, effort: Effort = USUAL) -> Outcome:
        """Like `outcome`, but fail only if `point` itself is dead, and has the final values."""
        found = self.outcome(point, effort)
        if found.answer is not Answer.FAILS:
            return found
        values = self.replicas.values
        if found.is_steady and values(found.end.states) != values(point.states):
            return Outcome(Answer.NOT_YET)
        if not self.possible_after(point).may_be_equal:
            return found._replace(end=point, turns=(), is_proved=True)
        other = unless_given_up(partial(self.in_other_orders, point))
        if other.answer is Answer.FAILS:
            return found._replace(end=point, turns=(), is_proved=False)
        return other if other.answer.passes else Outcome(Answer.NOT_YET)


def unless_given_up(decide: Callable[[], Outcome]) -> Outcome:
    """Return the result of `decide`, or else the reason why its run could not go on."""
    try:
        return decide()
    except GivenUp as given_up:
        return Outcome(given_up.answer)
    except NoClock:
        return Outcome(Answer.READS_CLOCK)
    except HistoryNotKept:  # Only the assumption can have read it.
        return Outcome(Answer.READS_HISTORY)
    except (AccessorError, InternalError):
        raise
    except HappysimError:  # A search reports it, if it gets there within its bounds.
        return Outcome(Answer.RAISES)


class Rounds:
    """Extends `run` round by round, as far as `effort` allows, until it is decided."""

    def __init__(self, agreement: Agreement, run: PromptRun, effort: Effort) -> None:
        self.agreement = agreement
        self.run = run
        self._effort = effort
        self._marks: list[_Mark] = []
        self._last_visits: dict[Point, _Mark] = {}
        # Where the run first came back to a state without an agreement. It is shuffled from there.
        self._cycle: _Mark | None = None
        # The states from which a fair round without a draw has changed a value.
        self._unstable: set[Point] = set()
        self._was_held = False
        self._size_max = 0

    def outcome(self) -> Outcome:
        """Make the run, and return its result. Raises `GivenUp`."""
        run = self.run
        run.watch_values()
        for _ in range(self._effort.rounds):
            counts = len(run.schedule), len(run.turns), run.draws, run.changes, run.writes
            mark = _Mark(run.point, *counts)
            self._marks.append(mark)
            are_equal = self.agreement.replicas.are_equal(run.values)
            if self._ends_early():
                return Outcome(Answer.WERE_EQUAL, repair=Repair(len(run.turns), run.changes))
            if answer := self._cached_pass(mark, are_equal):
                self.cache_pass(answer)
                return Outcome(answer)
            if are_equal and (answer := self._pass_at(mark)):
                return self._confirmed(answer)
            if failure := self._proved_failure(mark, are_equal):
                return failure
            self._last_visits[mark.point] = mark
            self._check_growth()
            if answer := self.take_round(self._is_shuffled(are_equal)):
                self.cache_pass(answer)
                return Outcome(answer)
            if run.changes != mark.changes and run.draws == mark.draws:
                self._unstable.add(mark.point)
        return self._by_evidence()

    def take_round(self, is_shuffled: bool) -> Answer | None:
        """Take a round. A subclass may end it early, and return a pass."""
        run = self.run
        for slot, event in run.next_round(is_shuffled):
            run.take_turn(slot, event)
            if self._ends_early():
                break
        return None

    def accepts_steady_values(self) -> bool:
        """Return whether equal values that are steady pass, although no state has repeated."""
        return not self._effort.needs_proof

    def cache_pass(self, answer: Answer) -> None:
        """Cache `answer` for each start of a round from which any run would go the same way."""
        marks: Sequence[_Mark] = self._marks
        if answer is Answer.HELD and self.run.point not in self.agreement.passed:
            marks = marks[:-_STEADY_ROUNDS]
        for mark in marks:
            if mark.draws == self.run.draws:
                self.agreement.passed[mark.point] = answer

    @property
    def _is_steady(self) -> bool:
        marks = self._marks
        if len(marks) <= _STEADY_ROUNDS:
            return False
        return marks[-1 - _STEADY_ROUNDS].changes == self.run.changes

    def _is_shuffled(self, are_equal: bool) -> bool:
        """Return whether the next round is. Equal values get a fair one, unless that has failed."""
        if self._cycle is None:
            return False
        return not are_equal or self._marks[-1].point in self._unstable

    def _ends_early(self) -> bool:
        if not self._effort.ends_when_equal:
            return False
        replicas = self.agreement.replicas
        if any(map(replicas.is_of_cache, self.run.values)):
            return False  # A stale entry may be absent for a moment.
        return replicas.are_equal(self.run.values) and not replicas.uncompared(self.run.values)

    def _confirmed(self, answer: Answer) -> Outcome:
        """Return the pass `answer` if the present agreement is complete and lasts, or why not."""
        if part := self.agreement.replicas.uncompared(self.run.values):
            why = uncompared_text(part)
            return Outcome(Answer.UNCOMPARED, why=why, waiver=waiver_for_part(part))
        lasting = self.agreement.lasting
        if lasting is not None:
            effort = self._effort._replace(needs_proof=not self.accepts_steady_values())
            found = lasting.after_repairs(self.run.point, effort)
            if not found.answer.passes:
                return found
            if found.answer is Answer.HELD:
                answer = Answer.HELD
        self.cache_pass(answer)
        return Outcome(answer)

    def _cached_pass(self, mark: _Mark, are_equal: bool) -> Answer | None:
        # A shuffled run would go another way, and its result must not depend on the cache.
        # Nor must the `Repair` of a run that ends when the values are equal.
        if not (self._is_shuffled(are_equal) or self._effort.ends_when_equal):
            known = self.agreement.passed.get(mark.point)
            if known is Answer.AGREES or (known and not self._effort.needs_proof):
                return known
        return None

    def _pass_at(self, mark: _Mark) -> Answer | None:
        earlier = self._last_visits.get(mark.point)
        if earlier is not None and earlier.changes == mark.changes:
            # A cycle with draws may have avoided a change by luck.
            has_draws = earlier.draws != mark.draws
            if not (has_draws and self.agreement.possible_after(mark.point).may_change):
                return Answer.AGREES
        self._was_held |= self._is_steady
        if self._is_steady and self.accepts_steady_values():
            return Answer.HELD
        return None

    def _proved_failure(self, mark: _Mark, are_equal: bool) -> Outcome | None:
        earlier = self._last_visits.get(mark.point)
        if earlier is None:
            return None
        is_steady = earlier.changes == mark.changes
        is_first = self._cycle is None
        if (are_equal and is_steady) or not (is_first or self._is_last_round):
            return None
        self._cycle = self._cycle or earlier
        if self.agreement.possible_after(mark.point).may_be_equal:
            return None
        return self._failure(earlier, is_steady, is_proved=True)

    @property
    def _is_last_round(self) -> bool:
        return self._effort.tries_other_orders and len(self._marks) == self._effort.rounds

    def _by_evidence(self) -> Outcome:
        marks = self._marks
        is_steady = self._is_steady
        if self._was_held and marks[len(marks) // 2].changes != self.run.changes:
            return Outcome(Answer.UNDONE, self.run.point, is_steady=False)
        if not is_steady and self._may_be_writing():
            return Outcome(Answer.KEEPS_CHANGING)
        if not self._effort.tries_other_orders:
            return Outcome(Answer.UNCLEAR)
        if is_steady:
            end = next(mark for mark in marks if mark.changes == self.run.changes)
        else:
            earliest = self._cycle or marks[_SHOWN_ROUNDS]
            after_writes = (mark for mark in marks if mark.writes == self.run.writes)
            end = next(mark for mark in after_writes if mark.turns >= earliest.turns)
        found = self.agreement.in_other_orders(end.point)
        if found.answer is Answer.FAILS:
            return self._failure(end, is_steady, is_proved=False)
        return found

    def _may_be_writing(self) -> bool:
        """Return whether updates that `updates=` does not name may explain the latest changes."""
        replicas = self.agreement.replicas
        *earlier, last = self._marks
        if earlier[-_STEADY_ROUNDS:][0].writes != self.run.writes:
            return True
        if replicas.updates is not None:
            return False
        values = replicas.values(last.point.states)
        return all(replicas.values(mark.point.states) != values for mark in earlier)

    def _failure(self, end: _Mark, is_steady: bool, is_proved: bool) -> Outcome:
        turns = tuple(self.run.turns[: end.turns])
        return Outcome(
            Answer.FAILS, end.point, turns, is_steady, is_proved, tuple(self.run.ruled_out)
        )

    def _check_growth(self) -> None:
        if len(self._marks) <= 2:
            return
        surcharges = self.agreement.replicas.tables.surcharges
        states = enumerate(self.run.states)
        size = sum(surcharges.state_size(slot, state) for slot, state in states if state >= 0)
        # A string counts as one value, but its length shows in the text of a delivery.
        last_round = self.run.schedule[self._marks[-2].steps :]
        size += max((len(choice.what) for choice in last_round), default=0)
        if not self._size_max:
            self._size_max = _GROWTH_MAX * size + _GROWTH_SLACK
        elif size > self._size_max:
            raise GivenUp(Answer.KEEPS_CHANGING)
