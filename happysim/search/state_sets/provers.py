"""`Provers`: lets the prover of the real steps take turns with those of other lowerings."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from functools import cache, cached_property, partial

from happysim.kernel.contract import Exploration
from happysim.model.note import Note
from happysim.search.runs.work import SECOND
from happysim.search.stages.coverage import handlers_run
from happysim.search.state_sets.endless_growth import RunGrowth, growth_of
from happysim.search.state_sets.ladder import Ladder
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.retries.differences import difference_in
from happysim.spec.missing_proof import UnprovedRetries, no_proof_for_all_values
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.verdict import Verdict
from happysim.spec.witness import expects_run

# The real steps have this much work to themselves, in which a small finite scenario is proved.
_HEAD_START = SECOND // 20
# The work on retries for each unit of that on the real steps. Those keep a part, because only they
# show bugs. The second share applies if a greedy run has run out of new states.
_SHARE = 4
_SHARE_IF_FINITE = 1 / 8
# The same for counters, if no other search runs.
_SHARE_OF_COUNTERS = 8


class Provers:
    """The prover `real`, a `Ladder` for any number of retries, and one for all values of counters.

    The last one has an account of its own, so it takes no work from the others.

    `growth` returns how the fields and the calls of the scenario grow, if the caller knows that.

    Attributes:
        real: It also collects the verdicts and the warnings of the others.
    """

    def __init__(self, real: Prover, growth: Callable[[], RunGrowth] | None = None) -> None:
        self.real = real
        self._growth = growth or cache(partial(growth_of, real))
        self._has_waits = real.tables.has_waiting_handlers
        self._retries: Ladder | None = None
        self._counters: Ladder | None = None
        # The search of a ladder that has given the last proof.
        self._with_proof: Prover | None = None
        self._has_stopped = False

    @property
    def _lowered(self) -> list[Prover]:
        ladders = filter(None, (self._retries, self._counters))
        return [search for ladder in ladders for search in ladder.searches]

    @cached_property
    def _difference(self) -> str:
        return difference_in(self.real.tables)

    @cached_property
    def _share(self) -> float:
        return _SHARE_IF_FINITE if self._growth().may_be_finite else _SHARE

    def _can_climb(self, ladder: Ladder | None) -> bool:
        """Return whether `ladder`, which is None until it begins, can still prove a property."""
        real = self.real
        if not real.has_started or real.is_full or real.has_raised or real.warnings:
            return False
        if ladder is not None:
            return ladder.is_active
        return not (all(map(expects_run, real.wanted)) or self._difference)

    @property
    def _can_try_retries(self) -> bool:
        return self._has_waits and not self._has_stopped and self._can_climb(self._retries)

    @property
    def may_prove_counters(self) -> bool:
        """Whether more work may give a proof for all values. It makes a greedy run to find out."""
        if self.real.bounds.within is not None or not self._can_climb(self._counters):
            return False
        if self._counters is not None or self._growth().only_counts:
            return True
        # A greedy run may come to an early end, such as a finished job.
        return self.leader.has_only_cut_counters

    @property
    def may_prove_retries(self) -> bool:
        """Whether most of its work is for a proof for any number of retries."""
        return self._can_try_retries and self._share == _SHARE

    @property
    def leader(self) -> Prover:
        """The search that gets most of the work, and so decides how much that is worth."""
        if self._retries is not None and self.may_prove_retries:
            return self._retries.current
        return self.real

    # -- searching -------------------------------------------------------------------------------

    @property
    def work(self) -> int:
        """The work so far, without `work_on_counters`."""
        return self.real.work + (self._retries.work if self._retries else 0)

    @property
    def work_on_counters(self) -> int:
        """The work so far on a proof for all values."""
        return self._counters.work if self._counters else 0

    @property
    def is_active(self) -> bool:
        """Whether `advance` may still decide a property."""
        return self.real.is_active or self._can_try_retries

    def advance(self, work: float) -> Iterator[None]:
        """Search until all its work so far is at least `work`. Yield after each small part."""
        while self.work < work and self.is_active:
            self._take_turn()
            yield
        self.real.reject_hidden_state()

    def advance_counters(self, due: float, due_if_costly: float = math.inf) -> Iterator[None]:
        """Like `advance`, for the proof for all values; see `Ladder.is_costly`."""
        while self.work_on_counters < due and self.may_prove_counters:
            ladder = self._counters
            if ladder is not None and ladder.is_costly and ladder.work >= due_if_costly:
                break
            if self._counters is None:
                from happysim.search.state_sets.counters.lowering import Counters  # noqa: PLC0415

                self._counters = Ladder(self.real, Counters())
            self._climb(self._counters)
            yield
        self.real.reject_hidden_state()

    def advance_all(self) -> Iterator[None]:
        """Let `advance` and `advance_counters` take turns until neither can go on."""
        while self.is_active or self.may_prove_counters:
            yield from self.advance(self.work + _HEAD_START)
            if self.real.has_cut or not self.is_active:
                due = _SHARE_OF_COUNTERS * self.work if self.is_active else math.inf
                yield from self.advance_counters(due)

    def _take_turn(self) -> None:
        if not self._is_turn_of_retries():
            self.real.take_turn()
            # A ladder might never reach a bug that the real steps have shown.
            self.mark_decided(self.real.decided)
            return
        if self._retries is None:
            # Only a model with handlers that wait may import their scheduler.
            from happysim.search.state_sets.retries.lowering import Retries  # noqa: PLC0415

            self._retries = Ladder(self.real, Retries())
        self._climb(self._retries)

    def _is_turn_of_retries(self) -> bool:
        real = self.real
        if not self._can_try_retries:
            return False
        if not real.is_active:
            return True
        return real.work >= _HEAD_START and self.work - real.work < self._share * real.work

    def _climb(self, ladder: Ladder) -> None:
        if ladder.is_active:
            ladder.take_turn()
        for search in ladder.searches:
            if self.real.take_proofs_of(search):
                self._with_proof = search

    def mark_decided(self, properties: Collection[Property]) -> None:
        """See `Prover`."""
        for search in self.real, *self._lowered:
            search.mark_decided(properties)

    def stop_widening(self) -> None:
        """See `Prover`."""
        self._has_stopped = True
        self.real.stop_widening()
        if self._retries is not None:
            self._retries.current.stop_widening()

    # -- for the shares of work ------------------------------------------------------------------

    def checks_all(self, properties: Collection[Property]) -> bool:
        """Return whether the real steps or the `leader` are still checked for all `properties`."""
        if self.real.checks_all(properties):
            return True
        leader = self.leader
        return set(properties) <= set(leader.properties) and leader.checks_all(properties)

    @property
    def has_resend(self) -> bool:
        """See `Prover`."""
        return self.real.has_resend or self.leader.has_resend

    def work_for_next_bound(self) -> float:
        """Estimate all its work until the `leader` has finished a wider bound."""
        return self.work + self.leader.work_left

    # -- results ---------------------------------------------------------------------------------

    def obstacle(self, prop: Property) -> str:
        """Return why `prop` cannot be decided, or "" if it still may be."""
        own = self.real.obstacle(prop)
        if own and self._can_try_retries and self.real.has_tried(prop) and not expects_run(prop):
            return own if self._retries is not None and self._retries.obstacle(prop) else ""
        return own

    def notes_on(self, prop: Property, verdicts: Mapping[Property, Verdict]) -> tuple[Note, ...]:
        """See `Prover`."""
        notes = self._notes_on_bound(prop, verdicts)
        if self._counters is None or self.real.has_raised:
            return notes
        if expects_run(prop) or prop.divergence or prop.sort is Sort.NO_RAISE:
            return notes
        return (*notes, no_proof_for_all_values(self._counters.obstacle(prop)))

    def _notes_on_bound(
        self, prop: Property, verdicts: Mapping[Property, Verdict]
    ) -> tuple[Note, ...]:
        # A bound for retries is the better one, because it does not limit the calls.
        with_bound = [search for search in self._lowered if search.can_offer_bound(prop)]
        if with_bound:
            return (*with_bound[-1].notes_on(prop, verdicts), UnprovedRetries("").note)
        notes = self.real.notes_on(prop, verdicts)
        if not self._has_waits or self.real.has_raised or expects_run(prop):
            return notes
        if self.obstacle(prop) and not notes:
            return notes
        if self._retries is None and not self._difference:
            return notes
        obstacle = self._retries.obstacle(prop) if self._retries else self._difference
        return (*notes, UnprovedRetries(obstacle).note)

    def audit(self, *, is_interrupted: bool = False) -> None:
        """See `CheckedSearch`."""
        for search in self.real, *self._lowered:
            search.audit(is_interrupted=is_interrupted)

    def explored(self, stopped: str | None) -> Exploration:
        """Return the counts of the last proof, or else those of the real steps."""
        return (self._with_proof or self.real).explored(stopped)

    def report(self, exploration: Exploration, verdicts: Mapping[Property, Verdict]) -> Report:
        """See `CheckedSearch`."""
        real = self.real
        report = real.report(exploration, verdicts)
        for search in self._lowered:
            search.audit(is_interrupted=exploration.stopped == "interrupt")
        if self._with_proof is None:
            return report
        # Only its tables have all handlers, faults and answers that a run can have.
        warnings = (*real.cut_off_notes(verdicts), *real.warnings)
        lowered = self._with_proof.report(exploration, verdicts, warnings)
        return replace(
            report,
            warnings=lowered.warnings,
            held_fixed=tuple(dict.fromkeys((*report.held_fixed, *lowered.held_fixed))),
            handlers=handlers_run(self._with_proof.tables),
        )
