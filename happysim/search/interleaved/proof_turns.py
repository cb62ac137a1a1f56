"""The portfolio's turns of the search over sets of local states (`search/state_sets/`)."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from happysim.search.exhaustive.search import Exhaustive
from happysim.search.interleaved.shares import Spent
from happysim.search.runs.work import PART_FOR_COUNTERS, SECOND
from happysim.search.state_sets.obstacles import obstacle_in, obstacle_note
from happysim.search.vacuity.reached import Reached
from happysim.spec.bounded_proof import no_proof
from happysim.spec.budget import SECONDS, Outlook
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Unknown, Verdict
from happysim.spec.witness import is_companion

if TYPE_CHECKING:
    from happysim.search.state_sets.endless_growth import RunGrowth
    from happysim.search.state_sets.provers import Provers

# Its work for each unit of the other searches', while it can at best prove a bound of its own. It
# starts at the first, because most bugs are found early, and rises as the budget is used.
_FIRST_SHARE_FOR_BOUNDS, _SHARE_FOR_BOUNDS = 0.05, 0.4
# The same if it may prove the whole scenario, and the breadth-first search is near its end or far.
_SHARE_MIN, _SHARE_MAX = 1 / 2, 4
# A small finite scenario needs a few bounds until one cuts nothing. If no other search can prove
# it, the first of those shares applies up to this much work.
_WORK_OF_SMALL_PROOF = SECOND // 10
# No other search can prove a design that retries forever, and most such proofs are small. So it
# gets this share up to this much work, although its first bounds cut something.
_SHARE_FOR_RETRIES = 2
_WORK_FOR_RETRIES = SECOND
# The proof for all values of the counters begins after this much work of the others, in which they
# find most bugs. Most such proofs then end within the second amount.
_WORK_BEFORE_COUNTERS = SECOND // 4
_FIRST_WORK_FOR_COUNTERS = SECOND // 3
# Its share after that, and its share while its sets are so costly that it is unlikely to end.
_SHARE_FOR_COUNTERS = 2
_SHARE_IF_COSTLY = 1 / 24
# Without `within`, the user may be after a bug. So that share then grows by one for this much work.
_WORK_PER_SHARE = SECOND
# After this part of the budget, it gives way to a breadth-first search that may end. With
# `within`, that is one which has fewer than so many waiting states for each expanded one.
_PART_OF_BUDGET, _WAITING_IF_FINITE = 1 / 2, 1
# It waits for no more work of the others than the larger of this, and this part of all of theirs.
_WAIT_MIN, _WAIT_PART = SECOND // 5, 1 / 8
# If `max_worlds` is at least the first and stops the other searches, this one may have the second
# work for each of those states in all, up to the third. A longer search has given it its share.
_STATES_MIN, _WORK_PER_STATE, _LAST_WORK_MAX = 10_000, 10, 2 * SECOND
# After so many budgets, a scenario whose fields still grow counts as endless.
_BUDGETS_TO_STOP_GROWING = 6
# Its share on ordered links is small, because a false alarm may end it at any time.
_SHARE_IF_ORDERED = 0.1
# With a bound of an endless model in hand, it stops at this part of a budget. A smaller budget than
# the default needs more for a useful bound.
_PART_FOR_ADVICE = 1 / 4
# A bound whose limits were all raised so often is wide enough, unless a wider one is cheap.
_RAISES_ENOUGH = 8
# An attempt that the budget ends is wasted. So one near its end gets this part of its work early.
_ADVANCE_PART = 1 / 3
# Its end is estimated again whenever the work has grown by this part.
_ADVANCE_STEP = 1 / 64
_NO_RUN = "no run has reached it"


class ProofTurns:
    """Gives work to the `Provers` beside the exhaustive `search`. It starts with its first turn.

    If `is_by_field`, the model is in one node, where the prover saves no states. `growth`
    returns how far its fields grow.
    """

    runs = 0

    def __init__(
        self, search: Exhaustive, is_by_field: bool, growth: Callable[[], RunGrowth]
    ) -> None:
        self._growth = growth
        self._search, self._is_by_field = search, is_by_field
        self._is_ordered = search.tables.network.kind == "ordered"
        self._provers: Provers | None = None
        # The total work that is due to it, and that of the other searches at its last turn.
        self._due, self._other_work = 0.0, 0
        # The total work of all searches when only checks for vacuity were left undecided.
        self._work_at_proof: int | None = None
        # Whether its share is saved, because no wider bound is worth it. None until decided.
        self._has_stopped: bool | None = None
        scenario = search.scenario
        is_sample_of_suite = is_of_suite(scenario) and scenario.bounds.unknown_passes
        # A checkpoint replays the tables' steps in order, so the prover must not add any.
        self._is_wanted = not (search.checkpointed or is_sample_of_suite)
        if search.bounds.budget is not None and search.bounds.budget.earlier_work:
            self._is_wanted = False  # It has had its turns before the memory was full.

    @cached_property
    def reached(self) -> Reached | None:
        """The record for the guided runs, with which the prover compares its bounds and proofs."""
        search = self._search
        if not self._is_wanted or obstacle_in(search):
            return None
        # Only a bound of the prover's own choice needs the second winners of the properties.
        return Reached(() if search.bounds.has_size_bound else search.properties, search.tables)

    @property
    def found(self) -> Mapping[Property, Verdict]:
        """The verdicts on the properties that it has violated or reached."""
        return self._provers.real.found if self._provers else {}

    @property
    def budget_work(self) -> int:
        """See `Participant`."""
        return self._provers.work + self._provers.work_on_counters if self._provers else 0

    @property
    def proved(self) -> Mapping[Property, Verdict]:
        """The verdicts on the properties that it has shown no run to violate or reach."""
        return self._provers.real.proved if self._provers else {}

    @property
    def _limit(self) -> float:
        budget = self._search.bounds.budget
        return float(budget.limit if budget else SECONDS * SECOND)

    @property
    def _seems_endless(self) -> bool:
        return not self._growth().may_be_finite

    # -- turns -----------------------------------------------------------------------------------

    def is_overdue(self, other_work: int) -> bool:
        """Return whether it should have a turn now, in the middle of a long one of the runs."""
        waited = other_work - self._other_work
        return self._is_wanted and waited >= max(_WAIT_MIN, _WAIT_PART * other_work)

    def take_turn(
        self, spent: Spent, other_work: int, spare: int, decided: Collection[Property]
    ) -> Iterator[None]:
        """Do its share of the `other_work`, in small parts. `spent` is of the exhaustive search.

        The other searches have a run for each of `decided`. If the exhaustive one has stopped,
        the prover may also use the work that this has left `spare`.
        """
        if self._is_wanted:
            provers = self._started(decided)
            work_since_last_turn = other_work - self._other_work
            self._due += self._share(provers, spent, other_work) * work_since_last_turn
            self._other_work = other_work
            yield from self._turn_of_counters(provers, other_work)
            if spare and self._has_stopped is None and not self._is_worth_widening(provers):
                self._has_stopped = self._seems_endless
            if self._has_had_its_part(provers):
                self._has_stopped = True
            if self._has_stopped:
                provers.stop_widening()
                self._give_up_witnesses(provers, other_work + provers.work)
                return
            due = self._due if self._is_ordered else self._due + spare
            if provers.has_resend and not self._is_ordered:
                due = max(due, min(_SHARE_MIN * other_work, _WORK_OF_SMALL_PROOF))
            if provers.may_prove_retries:
                due = max(due, min(_SHARE_FOR_RETRIES * other_work, _WORK_FOR_RETRIES))
            yield from provers.advance(due)
            while provers.is_active and self._is_about_to_finish(provers, due):
                yield from provers.advance(provers.work * (1 + _ADVANCE_STEP))
            self._give_up_witnesses(provers, other_work + provers.work)

    def _turn_of_counters(self, provers: Provers, other_work: int) -> Iterator[None]:
        if other_work < _WORK_BEFORE_COUNTERS:
            return
        budget = self._search.bounds.budget
        most = PART_FOR_COUNTERS * budget.limit if budget else math.inf
        least = max(_FIRST_WORK_FOR_COUNTERS, _SHARE_IF_COSTLY * other_work)
        due = min(_SHARE_FOR_COUNTERS * other_work, most)
        yield from provers.advance_counters(due, due_if_costly=least)

    def _has_had_its_part(self, provers: Provers) -> bool:
        """Return whether a wider bound would only be advice, and has taken enough from the runs."""
        bounds = self._search.bounds
        if bounds.budget is None or bounds.budget.wants_proof or bounds.budget.seconds < SECONDS:
            return False
        if provers.work + provers.work_on_counters < _PART_FOR_ADVICE * self._limit:
            return False
        return provers.leader.has_bounded_proof and self._seems_endless

    def _is_about_to_finish(self, provers: Provers, due: float) -> bool:
        """Return whether a little more than the work `due` is likely to finish a long attempt."""
        if not provers.leader.has_cut:
            return False
        early = _ADVANCE_PART * provers.leader.work_on_next_bound
        return provers.work_for_next_bound() < due + early

    def _is_worth_widening(self, provers: Provers) -> bool:
        """Return whether its next bound is needed, and is likely to be finished in the budget."""
        limit = self._limit
        # Its first share is for bugs, which it also finds in an attempt that it cannot finish.
        if provers.work < _FIRST_SHARE_FOR_BOUNDS * limit or not provers.leader.has_bounded_proof:
            return True
        if provers.work < _WORK_OF_SMALL_PROOF or provers.leader.lacks_evidence:
            return True
        if provers.leader.least_raises >= _RAISES_ENOUGH:
            return False
        share = _SHARE_IF_ORDERED if self._is_ordered else _SHARE_FOR_BOUNDS
        if self._seems_endless:  # Otherwise each bound leads towards `Holds`.
            share *= provers.leader.worth_of_next_bound()
        return provers.work_for_next_bound() <= share * limit

    def take_last_turn(self, decided: Collection[Property]) -> Iterator[None]:
        """Go on after `max_worlds` has stopped the other searches, which reach that much sooner."""
        states = self._search.bounds.max_worlds or 0
        is_sample = self._search.scenario.bounds.unknown_passes
        if self._is_wanted and states >= _STATES_MIN and not (is_sample or self._is_by_field):
            yield from self._started(decided).advance(min(_WORK_PER_STATE * states, _LAST_WORK_MAX))

    def _started(self, decided: Collection[Property]) -> Provers:
        if self._provers is None:
            # For a quick start.
            from happysim.search.state_sets.prover import Prover  # noqa: PLC0415
            from happysim.search.state_sets.provers import Provers  # noqa: PLC0415

            search = self._search
            if search.meter is not None:
                # From now on, local states are not numbered in the search's order.
                search.tables.states_in_order = search.meter.states
            bounds = replace(search.bounds, history=search.history, uses_up=search.uses_up)
            *properties, no_raise = search.properties
            real = Prover(search.scenario, properties, bounds, no_raise, self.reached)
            real.began = search.began
            real.misses = search.misses
            self._provers = Provers(real, self._growth)
        self._provers.mark_decided(decided)
        return self._provers

    def _share(self, provers: Provers, spent: Spent, other_work: int) -> float:
        bounds = self._search.bounds
        limit = self._limit
        for_bounds = min(_SHARE_FOR_BOUNDS, _FIRST_SHARE_FOR_BOUNDS + other_work / limit)
        if self._is_ordered and not (bounds.has_size_bound and provers.has_resend):
            return _SHARE_IF_ORDERED
        if self._is_ordered and other_work < limit:
            return _SHARE_MIN
        if provers.leader.has_cut or self._is_by_field:
            return for_bounds
        waiting = spent.visited / spent.expanded - 1  # See `Shares`.
        if provers.has_resend:
            share: float = _SHARE_MAX
        elif provers.work < _PART_OF_BUDGET * limit:
            share = max(_SHARE_MIN, min(_SHARE_MAX, _SHARE_MAX * waiting * waiting))
        elif bounds.has_size_bound:
            share = _SHARE_MIN if waiting < _WAITING_IF_FINITE else _SHARE_MAX
        else:
            return for_bounds
        if bounds.has_size_bound:
            return share
        return max(for_bounds, min(share, other_work / _WORK_PER_SHARE))

    def _give_up_witnesses(self, provers: Provers, work: int) -> None:
        """Stop looking for evidence against vacuity, if a proof has long waited only for that.

        An attempt has reached such evidence by a run that does not replay. The other searches get
        a whole budget to find a real one. After that it is missing, as it would be in a sample.
        """
        left = self._undecided(provers)
        if not (provers.real.proved and left and all(map(is_companion, left))):
            return
        has_all_values = any(getattr(each, "covers", "") for each in provers.real.proved.values())
        if has_all_values and self._search.bounds.budget is not None:
            return  # A witness may need a high count, so it gets the budgets of a sample.
        if self._work_at_proof is None:
            self._work_at_proof = work
        if work >= max(2 * self._work_at_proof, self._limit):
            provers.real.proved |= {witness: Unknown(witness, reason=_NO_RUN) for witness in left}

    def _undecided(self, provers: Provers) -> list[Property]:
        decided = provers.real.decided | provers.real.proved.keys()
        return [each for each in provers.real.properties[:-1] if each not in decided]

    def outlook(self, of_states: Outlook, budgets_used: float) -> Outlook:
        """Return the outlook of both searches, given that `of_states` of the exhaustive one."""
        provers = self._provers
        if of_states is not Outlook.ENDLESS or provers is None or self._has_stopped:
            return of_states
        if not provers.checks_all([e for e in self._undecided(provers) if not is_companion(e)]):
            return of_states
        keeps_cutting = provers.leader.has_cut and budgets_used >= _BUDGETS_TO_STOP_GROWING
        return of_states if keeps_cutting or self._seems_endless else Outlook.UNCLEAR

    # -- results ---------------------------------------------------------------------------------

    def joined(self, report: Report, is_decided: bool) -> Report:
        """Add its proofs and notes to `report`. `is_decided` says that no property is left."""
        provers = self._provers
        if provers is None or report.complete:
            return report
        verdicts = dict(report.verdicts)
        provers.mark_decided([prop for prop, each in verdicts.items() if each.broken])
        for prop in report.verdicts:
            if not verdicts[prop].unknown:
                continue
            if prop in provers.real.proved:
                verdicts[prop] = provers.real.proved[prop]
                continue
            on_bound = provers.notes_on(prop, report.verdicts)
            notes = [*verdicts[prop].notes, *on_bound]
            if obstacle := provers.obstacle(prop):
                note = obstacle_note(obstacle)
                if provers.real.has_tried(prop) and not on_bound:
                    note = no_proof(note.text, f"sets of states give none, because {obstacle}")
                notes.append(note)
            verdicts[prop] = replace(verdicts[prop], notes=(*notes,))
        if is_decided and provers.real.proved:
            own = provers.report(provers.explored(None), verdicts)
            ran = {name: True for name, has_run in own.handlers.items() if has_run}
            return replace(own, runs=report.runs, handlers={**report.handlers, **ran})
        provers.audit(is_interrupted=report.stopped == "interrupt")
        cut_off = provers.real.cut_off_notes(verdicts)
        warnings = (*report.warnings, *cut_off, *provers.real.warnings)
        return replace(report, verdicts=verdicts, warnings=warnings)
