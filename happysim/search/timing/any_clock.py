"""The proof for any readings of the clocks, as one of the searches under a `Timing`.

It proves a design whose safety does not rest on time, such as a lease with fencing tokens.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from happysim.model.note import Note
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.work import PART_FOR_COUNTERS, SECOND
from happysim.search.stages.coverage import handlers_run
from happysim.search.state_sets.covered import covered_faults
from happysim.search.timing.searches import READS_CLOCK, Search
from happysim.spec import gate
from happysim.spec.budget import SECONDS
from happysim.spec.missing_proof import no_proof_for_all_values
from happysim.spec.property import Property, Sort
from happysim.spec.witness import expects_run

if TYPE_CHECKING:
    from happysim.search.state_sets.ladder import Ladder
    from happysim.search.state_sets.prover import Prover

# The runs have this much work to themselves, in which they find most bugs.
_WORK_BEFORE = SECOND // 4
# Its share, and its share while its sets are so costly that it is unlikely to end.
_SHARE = 8.0
_SHARE_IF_COSTLY = 1 / 4


class AnyClock(Search):
    """Takes over from the search `untimed`, if that has ended because a handler reads its clock.

    It waits for the first work of `runs`.
    """

    name = "the proof for any clock"
    share = _SHARE

    def __init__(self, untimed: Search, runs: Sequence[Search]) -> None:
        super().__init__(untimed.search)
        self._untimed = untimed
        self._runs = runs
        self._ladder: Ladder | None = None
        bounds = self.search.bounds
        limit = bounds.budget.limit if bounds.budget else SECONDS * SECOND
        self._work_max = PART_FOR_COUNTERS * limit if runs else float("inf")
        self.is_over = bounds.within is not None

    def can_check(self, properties: Sequence[Property]) -> bool:
        """See `Search`."""
        going = [runs for runs in self._runs if runs.can_check(properties)]
        if going and sum(runs.work for runs in going) < _WORK_BEFORE:
            return False
        return super().can_check(self._suited(properties))

    def _suited(self, properties: Sequence[Property]) -> list[Property]:
        # Time may bring a run to rest where untimed steps go on.
        return [
            prop
            for prop in properties
            if self._untimed.declined.get(prop) == READS_CLOCK
            if prop.sort in (Sort.ALWAYS, Sort.STEP_ALWAYS, Sort.NO_RAISE)
            if not expects_run(prop)
        ]

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        if self._ladder is None:
            self._ladder = self._new_ladder(self._suited(properties))
        ladder = self._ladder
        ladder.current.mark_decided(set(ladder.current.properties).difference(properties))
        if ladder.is_active:
            with self.search.setting_uses_up():
                ladder.take_turn()
        self.work = max(self.work + 1, ladder.work)
        self.share = _SHARE_IF_COSTLY if ladder.is_costly else _SHARE
        self.is_over = not ladder.is_active or self.work > self._work_max
        for prover in ladder.searches:
            self._take_proofs(prover)

    def notes_on(self, prop: Property) -> tuple[Note, ...]:
        """Return the note that says why it has not proved `prop`, if it has tried."""
        if self._ladder is None or not self._suited([prop]):
            return ()
        return (no_proof_for_all_values(self._ladder.obstacle(prop), "clocks"),)

    def _new_ladder(self, properties: list[Property]) -> Ladder:
        # For a quick start.
        from happysim.search.state_sets.counters import lowering  # noqa: PLC0415
        from happysim.search.state_sets.ladder import Ladder  # noqa: PLC0415
        from happysim.search.state_sets.prover import Prover  # noqa: PLC0415

        search = self.search
        no_raise = search.properties[-1]
        asked = [prop for prop in properties if prop is not no_raise]
        bounds = replace(search.bounds, history=search.history)
        real = Prover(search.scenario, asked, bounds, no_raise)
        witness = CheckedSearch(lowering.with_drawn_clocks(search.scenario), [], bounds)
        return Ladder(real, lowering.Counters(), witness)

    def _take_proofs(self, prover: Prover) -> None:
        self.warnings += [note for note in prover.warnings if note not in self.warnings]
        new = [prop for prop in prover.proved if prop not in self.proved]
        if not new:
            return
        notes = gate.notes_on_steps(prover.tables)
        for prop in new:
            verdict = prover.proved[prop]
            self.proved[prop] = replace(verdict, notes=(*verdict.notes, *notes))
        self.is_complete = True
        self.explored = prover.explored(None)
        self.handlers |= {name for name, ran in handlers_run(prover.tables).items() if ran}
        self.search.unseen_faults = tuple(covered_faults(prover.graph))
