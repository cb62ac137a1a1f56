"""The property checker: evaluates properties on states and steps, and keeps the first findings.

It converts the kernel's numbers to worlds for the properties, and their results to bits for the
kernel. A property that has been violated or reached is not evaluated again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from happysim.errors import SearchRestart
from happysim.kernel.contract import DONE, FOUND, LOCAL, OUTSIDE, Numbers
from happysim.model.program_node import RunPhase
from happysim.search.constrained_crashes import check_exclusion
from happysim.search.convergence.check import ConvergenceCheck
from happysim.search.evaluation_journal import JournaledProperty
from happysim.search.outside_bound import PROPERTY_RAISES, is_checked
from happysim.spec.constraint import parts_of
from happysim.spec.continuation_rule import checked_predicate
from happysim.spec.convergence.answers import Answers
from happysim.spec.exception_rule import ends_at_exception, is_ignored_exception
from happysim.spec.memoization.memoized_property import OF_STATES, MemoizedProperty
from happysim.spec.memoization.symmetric_property import SymmetricProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.worlds.program_forms import deadlock_in
from happysim.worlds.tables.rows import Move, Numbering
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World
from happysim.worlds.world_parts import IgnoredNotUsedUp

FALSE_AT_HORIZON = (
    "it was false when the horizon cut a run whose daemons were still active; raise program(..., "
    "horizon=), or use a client that waits for their work"
)
_FALSE_IN_CYCLE = (
    "it is false in some of the states that the daemons repeat forever, but may be true in others; "
    "use `eventually` or `always`"
)

# The parts of a world that include messages in flight.
_IN_FLIGHT = frozenset({"inbox", "all"})
# Those that include the partition, the cut links and the remaining fault budgets.
_FAULT_STATE = frozenset({"ledger", "all"})
# The results of `bound` for a state outside `within`, and for one that `assuming` rejects.
OUTSIDE_BOUND, RULED_OUT = "outside", "ruled out"
CachedProperty = MemoizedProperty | SymmetricProperty
STATE_SORTS = (Sort.ALWAYS, Sort.REACHABLE, Sort.LINEARIZABLE, Sort.CONSISTENT, Sort.ISOLATED)


class ReductionIsVisible(SearchRestart):
    """A result depends on the partitions or the dead messages that the search has left out."""


@dataclass(frozen=True)
class Finding:
    """A violation, or a witness of a `reachable` property, with the property's message `reason`.

    It is in the state that was visited as number `at`, or in a step from that state.
    """

    at: int
    reason: str
    # For a finding in a step: the state after it, or the move that raised.
    after: Numbers | None = None
    raising: tuple[int, Move] | None = None


class PropertyChecker:
    """Evaluates `properties` on the states and steps of a search, and keeps the first `findings`.

    It implements the kernel's `Checker`.
    """

    def __init__(
        self,
        tables: Tables,
        properties: Sequence[Property],
        within: Callable[[World], bool] | None,
        keeps_history: bool = True,
        local_only: bool = False,
        symmetric: bool = False,
        journaled: bool = False,
    ) -> None:
        self.tables, self.keeps_history = tables, keeps_history
        self.world_class = World
        # If the search omits some messages from states, no property may read messages.
        self._local_only = local_only
        # What the search omits unasked. A result that depends on it raises `ReductionIsVisible`.
        self.hides_partitions = self.hides_dead_messages = False
        # Whether all results so far have depended only on local states and the history.
        self.is_local = True
        # Whether one may have depended on the fault state. A checkpoint has earlier results.
        self.may_have_read_faults = journaled
        # With symmetry reduction, a property must give the same result throughout an orbit.
        self._symmetry = tables.symmetry if symmetric else None
        # For checkpoints: the properties that record their evaluations.
        self.journaled: list[JournaledProperty] = []
        self._cache_class = JournaledProperty if journaled else MemoizedProperty
        self.properties = list(properties)
        self.findings: dict[Property, Finding] = {}
        # The first violation of each property in a state outside `within`, or on a step to one.
        self.cut_off: dict[Property, Finding] = {}
        self.checks_cut_off = False
        self.raised_property = next((p for p in properties if p.sort is Sort.NO_RAISE), None)
        self._state_checks = self._checks_of(properties, *STATE_SORTS)
        for prop in properties:
            if prop.seeks_cycles(tables):
                cycles = self._register(MemoizedProperty(prop.name, prop.judge_cycles))
                self._state_checks.append((prop, cycles))
        self._step_checks = self._checks_of(properties, Sort.STEP_ALWAYS)
        self._has_outages = tables.loses_in_outages
        # A checkpoint does not save the undecided states, so it allows only the quiescent ones.
        continued = [] if journaled else diverging_in(properties, tables)
        self.converging = {prop: ConvergenceCheck(prop, tables) for prop in continued}
        # Runs turn this off, and call `divergences` for some of their states.
        self.continues_each_state = bool(continued)
        self.answers: Answers = Counter()
        ends = self._checks_of([p for p in properties if p not in continued], Sort.QUIESCENT)
        self._quiescent_checks = [each for each in ends if not each[0].is_of_deadlock]
        self._deadlock_checks = [each for each in ends if each[0].is_of_deadlock]
        self._within = (
            None if within is None else self._register(self._cache_class("within", bound(within)))
        )
        lists = self._state_checks, self._step_checks, self._quiescent_checks, self._deadlock_checks
        self._check_lists = [(undecided, tuple(undecided)) for undecided in lists]
        every = [each for undecided in lists for each in undecided]
        self._cached = [cached for _, cached in every]
        if self._within is not None:
            self._cached.append(self._within)
        self.judges_steps, self.judges_quiescence = bool(self._step_checks), bool(ends)
        self.judges_quiescence |= bool(tables.joint)
        # A kernel does not see that a world is terminal if a permanent partition or cut blocks it.
        self.may_stay_cut = tables.faults.may_stay_cut and any(not p.divergence for p, _ in ends)
        self.judges_bounds = within is not None
        self.quiescent_worlds = 0
        # The number of states in which nothing can happen, but a client awaits a response.
        self.waiting_worlds = 0
        # The number of states in which the horizon of daemons has cut a run.
        self.cut_worlds = 0
        # See `ProgramControl.unsettled`.
        self.unsettled = {} if tables.programs is None else tables.programs.unsettled
        # The parts that the last result read, as in `Evaluation`; and each part's number.
        self._read: list[tuple[tuple[Any, ...], ...]] = []
        self._parts = Numbering()
        self._parts_of: dict[tuple[Any, ...], tuple[int, ...] | None] = {}
        self._last_read: tuple[Any, ...] = ()
        self._last_parts: tuple[int, ...] | None = ()
        self._contents: list[Numbering] = []
        # Every search checks `no_handler_raises`. If the caller also asked for it, it is listed
        # twice.
        self._wants_no_raise = sum(p.sort is Sort.NO_RAISE for p in properties) > 1
        self._requested_count = len(properties) - (self.raised_property is not None)

    def _checks_of(
        self, properties: Sequence[Property], *sorts: Sort
    ) -> list[tuple[Property, CachedProperty]]:
        return [
            (each, self._register(self._cache_class.of(each)))
            for each in properties
            if each.sort in sorts
        ]

    def _register(self, cached: MemoizedProperty) -> CachedProperty:
        if isinstance(cached, JournaledProperty):
            self.journaled.append(cached)
        return cached if self._symmetry is None else SymmetricProperty(cached, self._symmetry)

    def reopen(self, findings: Mapping[Property, Finding]) -> None:
        """Reset the checker so that only `findings` count as found."""
        self.findings = dict(findings)
        self.quiescent_worlds = self.waiting_worlds = 0
        for undecided, every in self._check_lists:
            undecided[:] = [each for each in every if each[0] not in findings]

    def fork(self) -> PropertyChecker:
        """Return a checker without findings that shares this one's cached results."""
        other = copy(self)
        other._check_lists = [([], every) for _, every in self._check_lists]
        lists = [undecided for undecided, _ in other._check_lists]
        other._state_checks, other._step_checks = lists[:2]
        other._quiescent_checks, other._deadlock_checks = lists[2:]
        other._read, other.cut_off, other.checks_cut_off = [], {}, False
        other.hides_partitions = other.hides_dead_messages = False
        other.reopen({})
        return other

    def forget(self, sort: Sort) -> None:
        """Discard the violations and witnesses of one `sort` of property, such as `QUIESCENT`."""
        self.findings = {each: at for each, at in self.findings.items() if each.sort is not sort}

    @property
    def evaluations(self) -> int:
        """The number of calls of property functions, that is, of cache misses."""
        return sum(each.evaluations for each in self._cached)

    @property
    def last_reads(self) -> Sequence[tuple[tuple[Any, ...], ...]]:
        """For each property that held in the last check, the parts of the world that it read."""
        return self._read

    def check_stateless(self) -> None:
        """Evaluate some cached results again. Raise `PropertyError` if one has changed."""
        for each in self._cached:
            each.check_stateless()

    def open_checks(self) -> list[list[MemoizedProperty]]:
        """Return the undecided checks for the search of one-node models, in five lists.

        The lists are: the state constraint, the checks of states inside it and outside it, and
        those of steps to a state inside it and outside it. It must not be called with symmetry
        reduction.
        """

        def parts(undecided: Iterable[tuple[Property, Any]]) -> list[MemoizedProperty]:
            return [part for _, each in undecided for part in getattr(each, "parts", [each])]

        def cut_off(undecided: list[tuple[Property, CachedProperty]]) -> list[MemoizedProperty]:
            left = (
                each for each in undecided if self.checks_cut_off and each[0] not in self.cut_off
            )
            return parts(each for each in left if is_checked(each[0]))

        bound = [self._within] if isinstance(self._within, MemoizedProperty) else []
        worlds, steps = self._state_checks, self._step_checks
        return [bound, parts(worlds), cut_off(worlds), parts(steps), cut_off(steps)]

    def world_of(self, numbers: Numbers) -> World:
        """Return the `World` for `numbers`: each process, the fault state and the history."""
        history = numbers[-1] if self.keeps_history else -1
        return self.world_class(self.tables, numbers[:-2], numbers[-2], history)

    def world(self, index: int, numbers: Numbers) -> int:
        """See `Checker.world`."""
        world = self.world_of(numbers)
        self._read.clear()
        bits = LOCAL
        if self._within is not None:
            outside, local, reads = self._within(world)
            if not local:
                self._check_reads("the state constraint `within`", reads)
            self._read.append(reads)
            if outside is not None:
                local &= self._evaluate_cut_off(self._state_checks, index, outside, world)
                return OUTSIDE | (LOCAL if local else 0)
            bits &= local
        result = self._evaluate(self._state_checks, index, world) & (bits | DONE | FOUND)
        if self.continues_each_state and self.converging.keys() - self.findings:
            # Its result is the same with and without a partition, so a search may leave those out.
            self._check_reads("converges", ((0, "inbox", 0),))
            self._read.append(((0, "all"),))
            failures = self.divergences(world, self.answers, is_sample=False)
            result = result & ~LOCAL | self.add_findings(index, failures)
        if self.may_stay_cut and (checks := [*self._deadlock_checks, *self._quiescent_checks]):
            self._check_reads(checks[0][0].name, ())
            self._read.append(((0, "all"),))
            result &= ~LOCAL
            if world.partition or world.cut_links:
                result |= self._check_deadlocks(index, world) | self._check_blocked(index, world)
        return result

    def divergences(self, world: World, answers: Answers, is_sample: bool) -> dict[Property, str]:
        """Return the message of each open `converges` that `world` violates. Add to `answers`."""
        checks = self.open_convergence_checks()
        found = {check.prop: check.judge(world, answers, is_sample).wrong for check in checks}
        return {prop: wrong for prop, wrong in found.items() if wrong is not None}

    def open_convergence_checks(self) -> list[ConvergenceCheck]:
        """Return the check of each `converges` that has no finding yet."""
        return [check for prop, check in self.converging.items() if prop not in self.findings]

    def add_findings(self, index: int, failures: Mapping[Property, str]) -> int:
        """Record the result of `divergences` for the state `index`, and return the flags."""
        for prop, wrong in failures.items():
            self.findings[prop] = Finding(index, wrong)
        return FOUND | self._done() if failures else 0

    def _check_deadlocks(self, index: int, world: World) -> int:
        if not self._deadlock_checks or not world.is_terminal:
            return 0
        return self._evaluate(self._deadlock_checks, index, world) & (FOUND | DONE)

    def _check_blocked(self, index: int, world: World) -> int:
        """Check `quiescent` properties in `world` if it is terminal although something waits."""
        if not self._quiescent_checks or not world.is_terminal or world.is_quiescent:
            return 0
        checks = [each for each in self._quiescent_checks if each[0].applies_to(world)]
        return self._evaluate(checks, index, world) & (FOUND | DONE)

    def step(self, index: int, before: Numbers, after: Numbers) -> int:
        """See `Checker.step`."""
        worlds = [self.world_of(before), self.world_of(after)]
        self._read.clear()
        outside = None if self._within is None else self._within(worlds[1]).wrong
        if outside is None:
            result = self._evaluate(self._step_checks, index, *worlds, after=after)
            if result & FOUND and self.hides_partitions and before == after:
                raise ReductionIsVisible  # This step may stand for a partition.
        else:
            checks = self._step_checks
            is_local = self._evaluate_cut_off(checks, index, outside, *worlds, after=after)
            result = LOCAL if is_local else 0
            worlds = worlds[:1]
        if self._has_outages and (self.hides_dead_messages or not self.tables.uses_up):
            for which, world in enumerate(worlds):
                if not self._check_stuttering(which, world):
                    result &= ~LOCAL
        return result

    def _check_stuttering(self, which: int, world: World) -> bool:
        """Restart the search if a step property rejects a step that leaves `world` as it is.

        This search omits losses in an outage, which are such steps for a property that reads no
        messages. `which` is 0 for the state before a step, and 1 for the state after it. Return
        whether the result depends only on local states and the history.
        """
        is_local = True
        for prop, cached in self._step_checks:
            try:
                wrong, local, reads = cached(world, world)
            except PropertyError:
                wrong = PROPERTY_RAISES
            if wrong is None:
                if not local:
                    self._check_reads(prop.name, reads)
                is_local &= local
                self._read.append(_reads_of_one_state(which, reads))
            elif self.tables.uses_up and not self._local_only:
                raise ReductionIsVisible
            else:
                raise IgnoredNotUsedUp
        return is_local

    def _evaluate_cut_off(
        self,
        properties: list[tuple[Property, CachedProperty]],
        index: int,
        outside: str,
        *worlds: World,
        after: Numbers | None = None,
    ) -> bool:
        """Check `properties` on a state outside `within`, or on a step to such a state `after`.

        Violations go to `cut_off`, unless `outside`, the result of `bound`, says that an assumption
        rules the state out. Return whether the result depends only on local states and the history,
        so that a kernel may cache it by those.
        """
        is_local = True
        is_reported = self.checks_cut_off and outside == OUTSIDE_BOUND
        for prop, cached in properties:
            is_wanted = is_reported and prop not in self.cut_off and is_checked(prop)
            if not is_wanted and after is None:
                continue
            try:
                wrong, local, reads = cached(*worlds)
            except PropertyError:
                wrong = PROPERTY_RAISES
            else:
                if not local:
                    self._check_reads(prop.name, reads)
            if wrong is not None and is_wanted:
                self.cut_off[prop] = Finding(index, wrong, after)
            if wrong is None:
                is_local &= local
                self._read.append(reads)
            elif after is not None:
                # A kernel must not reuse this result for a similar step inside the bound.
                is_local = False
                self._read.append(((0, "all"), (1, "all")))
        return is_local

    def quiescent(self, index: int, numbers: Numbers) -> int:
        """See `Checker.quiescent`."""
        world = self.world_of(numbers)
        self._read.clear()
        result = self._check_deadlocks(index, world)
        prop = self.raised_property
        is_open = prop is not None and prop not in self.findings and not result & DONE
        why = deadlock_in(world) if self.tables.joint and is_open else None
        if prop is not None and why and not is_ignored_exception(prop, why):
            self.findings[prop] = Finding(index, why)
            result |= FOUND | self._done()
        phase = world.happysim_phase()
        if phase is RunPhase.CUT:
            self._without_unsettled(world, FALSE_AT_HORIZON)
            self.cut_worlds += 1
            return result
        if not world.is_quiescent:
            result |= self._check_blocked(index, world)
            self.waiting_worlds += 1
            return result
        checks = self._quiescent_checks
        if phase is RunPhase.REPEATED:
            checks = self._without_unsettled(world, _FALSE_IN_CYCLE)
        result |= self._evaluate(checks, index, world)
        # Count last: after an interrupt the state is checked again, but must count only once.
        self.quiescent_worlds += 1
        return result

    def _without_unsettled(
        self, world: World, reason: str
    ) -> list[tuple[Property, CachedProperty]]:
        """Return the `quiescent` checks that apply to `world`, whose daemons are still active.

        Each other property that is false there goes to `unsettled`, with this `reason`.
        """
        checks = []
        for prop, cached in self._quiescent_checks:
            if prop.applies_to(world):
                checks.append((prop, cached))
            elif prop not in self.unsettled and cached(world).wrong is not None:
                self.unsettled[prop] = reason
        return checks

    def raised(self, index: int, slot: int, move: Any) -> int:
        """See `Checker.raised`."""
        finding, result = Finding(index, move.raised.reason, raising=(slot, move)), 0
        if move.raised.is_deadlock and self._check_lists[-1][1]:
            result = FOUND if self._deadlock_checks else 0
            self.findings |= {prop: finding for prop, _ in self._deadlock_checks}
            self._deadlock_checks.clear()
            # If no other property is open, none needs to be marked as incompletely explored.
            if self._done():
                return result | DONE
        prop = self.raised_property
        if prop is None or prop in self.findings or is_ignored_exception(prop, finding.reason):
            return result
        self.findings[prop] = finding
        is_last = self._requested_count and is_decided(self.properties, self.findings, self.tables)
        return FOUND | (DONE if is_last else self._done())

    def reads(self) -> tuple[int, ...] | None:
        """See `Checker.reads`."""
        read = tuple(self._read)
        # These are usually the same objects as last time, so comparing is faster than hashing.
        if read == self._last_read:
            return self._last_parts
        known = self._parts_of.get(read, ())
        if known == ():
            keys = dict.fromkeys(key for reads in read for key in reads)
            whole = any(key[1] == "all" for key in keys)
            known = None if whole else tuple(map(self._parts.number, keys))
            self._parts_of[read] = known
        self._last_read, self._last_parts = read, known
        return known

    def place(self, part: int) -> int:
        """See `Checker.place`."""
        which, what, *of = self._parts.values[part]
        slots = len(self.tables.processes)
        rest = {"ledger": slots, "history": slots + 1}
        place = rest[what] if what in rest else of[0]
        if what in OF_STATES:
            place += slots + 2
        return int(which) * (2 * slots + 2) + int(place)

    def mark(self, part: int, number: int) -> int:
        """See `Checker.mark`."""
        _, *key = self._parts.values[part]
        while len(self._contents) <= part:
            self._contents.append(Numbering())
        if key[0] in OF_STATES:
            # Any cell with that local state will do.
            number = self.tables.kernel_view.cell_number(key[1], number, ())
        # Only the requested part of this dummy world is read.
        world = World(self.tables, (number,) * len(self.tables.processes), number, number)
        return self._contents[part].number(world.mark(key))

    def _evaluate(
        self,
        properties: list[tuple[Property, CachedProperty]],
        index: int,
        *worlds: World,
        after: Numbers | None = None,
    ) -> int:
        bits = LOCAL
        found = []
        for prop, cached in properties:
            wrong, local, reads = cached(*worlds)
            if not local:
                self._check_reads(prop.name, reads)
            if wrong is not None:
                self.findings[prop] = Finding(index, wrong, after)
                found.append((prop, cached))
            else:
                bits &= local
                self._read.append(reads)
        for prop, _ in found:
            for undecided, _ in self._check_lists:
                undecided[:] = [each for each in undecided if each[0] is not prop]
        return bits | (FOUND | self._done() if found else 0)

    def _check_reads(self, name: str, reads: tuple[tuple[Any, ...], ...]) -> None:
        """Raise if the property `name` read messages or fault budgets that this search simplifies.

        Call it only if `reads` goes beyond local states and the history. `IgnoredNotUsedUp` and
        `ReductionIsVisible` restart the search; `PropertyError` is for the user.
        """
        if self._local_only:
            raise PropertyError(
                f"{name} reads messages in flight or the remaining fault budget, but reduce=True "
                "removes messages from states; search without it, or let the property read "
                "only fields, timers and the history"
            )
        if self.tables.hides_messages and reads_messages(reads):
            raise IgnoredNotUsedUp
        self.is_local = False
        if self.hides_dead_messages:
            raise ReductionIsVisible
        lacks_partitions = self.hides_partitions or self.tables.fault_budgets.gap
        if lacks_partitions and any(what in _FAULT_STATE for _, what, *_ in reads):
            self.may_have_read_faults = True
            if self.hides_partitions:
                raise ReductionIsVisible

    def _done(self) -> int:
        """Return `DONE` if no property can still be violated or reached, and otherwise 0.

        Only the first exception in a handler is kept, and `no_handler_raises` alone does not keep a
        search going once the other properties are decided. A search without properties runs to its
        end.
        """
        found = len(self.findings) - (
            self.raised_property in self.findings and not self._wants_no_raise
        )
        return DONE if self._requested_count and found == self._requested_count else 0


def diverging_in(properties: Sequence[Property], tables: Tables) -> list[Property]:
    """Return the `converges` properties that can be checked in any state of `tables`."""
    found = [each for each in properties if each.sort is Sort.QUIESCENT and each.divergence]
    return [each for each in found if each.divergence.covers(tables)]


def reads_messages(reads: Iterable[tuple[Any, ...]]) -> bool:
    """Return whether the `reads` of an `Evaluation` include messages in flight."""
    return any(what in _IN_FLIGHT for _, what, *_ in reads)


@lru_cache(maxsize=1024)
def _reads_of_one_state(
    which: int, reads: tuple[tuple[Any, ...], ...]
) -> tuple[tuple[Any, ...], ...]:
    """Return the `reads` of an `Evaluation` whose arguments were both the state number `which`."""
    return tuple(dict.fromkeys((which, *key) for _, *key in reads))


def is_decided(properties: Sequence[Property], found: Collection[Property], tables: Tables) -> bool:
    """Return whether a search for `properties` can stop once those in `found` have a finding.

    Once a program has raised, the search goes on only for properties that are expected to break.
    The same holds for a handler, if another search follows for the other properties.
    """
    left = [each for each in properties if each not in found]
    has_raised = any(each.sort is Sort.NO_RAISE for each in found)
    if has_raised and (tables.has_programs or ends_at_exception()):
        return not any(each.must_break for each in left)
    return not left


def bound(constraint: Callable[[World], bool]) -> Callable[[World], str | None]:
    """Wrap a state `constraint` as a check that returns None inside it, and else a short reason.

    The check raises `PropertyError` if the user's function raises or does not return a bool.
    """
    within, assuming = parts_of(constraint)
    is_possible = None if assuming is None else checked_predicate("assuming", assuming)
    is_inside = None if within is None else checked_predicate("within", within)

    def check(world: World) -> str | None:
        if is_possible is not None and not is_possible(world):
            reason = RULED_OUT
        elif is_inside is not None and not is_inside(world):
            reason = OUTSIDE_BOUND
        else:
            return None
        check_exclusion(constraint, world)
        return reason

    return check
