"""The search that ignores time, as one of those that take turns under a `Timing`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from typing import Any

from happysim.errors import DeterminismError, HappysimError
from happysim.kernel.contract import Exploration
from happysim.model.faults import unlimited
from happysim.model.note import Note, NoteKind, info
from happysim.search.checked_search import CheckedSearch
from happysim.search.exhaustive.outlook import Frontier
from happysim.search.liveness.stuck_search import has_timers
from happysim.search.runs import work as prices
from happysim.search.strategies.bfs import TOO_COARSE
from happysim.search.timing.searches import Search
from happysim.search.turn_loop import TurnLoop, Turns
from happysim.spec.budget import Outlook
from happysim.spec.evidence import counted_by
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.stop_reason import stop_in
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict

# Its first so many states are free, so that a small model needs no other search.
_FIRST_STATES = 2000
# If it can prove nothing, it gives up after this much work.
_WORK_WITHOUT_PROOF = prices.SECOND


class Untimed(Search):
    """The search by `policy` that ignores time, in a single turn.

    `impossible` has its verdicts whose schedules could not be given times, and `notes` those of
    its `Unknown` verdicts. If it `is_alone`, no other search could tell whether an error happens
    in time.
    """

    name, share = "the untimed search, and then given times", 1.5
    report: Report

    def __init__(self, search: CheckedSearch, policy: Any, is_alone: bool) -> None:
        super().__init__(search)
        self._policy = policy
        self._is_alone = is_alone
        self.impossible: dict[Property, Verdict] = {}
        self.vacuity: list[Note] = []
        self.notes: dict[Property, Sequence[Note]] = {}

    @property
    def depth_in_full(self) -> int:
        """See `Search`. An initial state has depth 1, and the deepest level is incomplete."""
        return max(0, self.explored.depth - 2)

    def advance(self, properties: list[Property]) -> None:
        """See `Search`."""
        bounds = replace(self._bounds(), budget=None)
        self._take(
            self._policy.explore(self.search.scenario, self._asked(properties), bounds, None)
        )

    def _asked(self, properties: list[Property]) -> list[Property]:
        return [prop for prop in properties if prop is not self.search.properties[-1]]

    def _bounds(self) -> Bounds:
        bounds = replace(self.search.bounds_left(), by=self._policy)
        return counted_by(None, bounds)  # Untimed runs may be impossible.

    def _take(self, report: Report) -> None:
        """End with the verdicts of `report`."""
        if report.stopped == "interrupt":
            raise KeyboardInterrupt
        self.report = report
        self.vacuity = [note for note in report.notes if note.kind is NoteKind.VACUOUS]
        self.is_over = True
        self.is_complete = report.complete
        depth = self.explored.depth if report.counts_sets else report.depth
        self.explored = Exploration(report.worlds, report.steps, depth, stopped=report.stopped)
        for prop, verdict in report.verdicts.items():
            self._note(prop, verdict)

    def _note(self, prop: Property, verdict: Verdict) -> None:
        if prop not in self.search.properties:
            prop = self.search.properties[-1]
        if prop in self.declined:
            return
        if isinstance(verdict, Broken | Holds) and verdict.schedule is not None:
            self._hits.append((prop, verdict.start, verdict.schedule))
            self.impossible[prop] = verdict
        elif why := self._why_no_proof(prop, verdict):
            self.declined[prop] = why
        elif verdict.unknown:
            self.notes[prop] = verdict.notes
            if self.is_over and not stop_in(verdict.reason) and self.report.stopped != "done":
                self.declined[prop] = verdict.reason
        else:
            note = info("this does not depend on the timing")
            self.proved[prop] = replace(verdict, of=prop, notes=(*verdict.notes, note))

    def _why_no_proof(self, prop: Property, verdict: Verdict) -> str:
        """Return why `prop` may fail in time even if it holds without, or "".

        Other properties hold in time because timed runs are untimed ones, and as fair.
        """
        tables, liveness = self.search.tables, prop.liveness
        declared, faults, names = tables.declared, tables.faults, tables.names
        may_find_more = not self.is_over and self.work < _WORK_WITHOUT_PROOF
        if verdict.broken or (verdict.unknown and may_find_more):
            return ""
        latencies = [declared.latency_ns(a, b) for a in names for b in names]
        is_bounded = any(high < unlimited for _, high in latencies)
        if any(recoveries_in(prop)) and (is_bounded or has_timers(tables)):
            return "time may rule out the runs by which it recovers"
        if prop.divergence and has_timers(tables):
            return "time may rule out the runs by which the replicas agree"
        if liveness.has_patience and any(low for low, _ in latencies):
            return "a patient timer does not wait for a message's minimum latency"
        if faults.pauses and prop.sort is Sort.EVENTUALLY and not (liveness.when or liveness.stays):
            return "the goal must be reached again after a pause"
        if not (prop.is_of_liveness or prop.sort is Sort.QUIESCENT) or declared.is_ordered:
            return ""
        has_outages = faults.crashes or faults.restarts or faults.fills or faults.blocks_links
        may_lose = (is_bounded and has_outages) or tables.may_lose_in_outages
        if may_lose and not (faults.drops == unlimited and declared.loses):
            return "a crash or a partition can outlast a message, and lose it"
        return ""

    def reject(self, prop: Property) -> None:
        """See `Search`."""
        self.declined[prop] = "it fails if time is ignored"
        self.is_over |= prop.sort is Sort.NO_RAISE

    def declines(self, error: HappysimError, is_about_time: bool) -> bool:
        """See `Search`. Any other error may be that of a state which time rules out."""
        if not super().declines(error, is_about_time):
            if isinstance(error, DeterminismError) or self._is_alone:
                return False
            self.is_over = True
        return True


class UntimedInTurns(Untimed):
    """The same for the default strategy, whose own loop of turns pauses for those of `check`."""

    def __init__(self, search: CheckedSearch, policy: Any, check: TurnLoop) -> None:
        alone = capabilities(policy).in_one_process
        super().__init__(search, alone() if alone else policy, is_alone=False)
        self._check = check
        self.loop: TurnLoop | None = None
        self._turns: Turns | None = None
        self._wanted: list[Property] = []
        self._budget_work = 0

    @property
    def budget_work(self) -> int:
        """See `Search`."""
        return self._budget_work

    def outlook(self) -> Outlook:
        """See `Search`."""
        if self.loop is None:
            return Outlook.UNCLEAR
        with self.loop.searching():
            return self.loop.outlook()

    def frontiers(self) -> list[Frontier]:
        """See `Search`."""
        return [] if self.loop is None else self.loop.frontiers()

    def advance(self, properties: list[Property]) -> None:
        """See `Search`. Once the check has stopped, this turn is its last."""
        self._wanted = self._asked(properties)
        # It starts again only after an error, which has declined a property.
        if self.loop is None or self._turns is None:
            self._turns = self._check.cleanup.enter_context(closing(self._turns_of_new_loop()))
        try:
            next(self._turns, None)
        except TOO_COARSE:
            if getattr(self._policy, "resume", None) is None:
                raise
            self._policy = replace(self._policy, resume=None)  # See `Bfs._started_over`.

    def _turns_of_new_loop(self) -> Turns:
        with self._policy.turn_loop(self.search.scenario, self._wanted, self._bounds()) as loop:
            self.loop = loop
            try:
                with loop.cleanup, closing(loop.turns()) as turns:
                    yield from self._turns_of(loop, turns)
                    with loop.searching():
                        loop.take_last_findings()
            finally:
                self.loop = None
            self._take(loop.conclude())

    def _turns_of(self, loop: TurnLoop, turns: Turns) -> Turns:
        earlier_work = self._budget_work
        known: set[Property] = set()
        while loop.stopped is None:
            # Its settings of the tables must not outlast its turn.
            with loop.searching():
                if next(turns, "ended") is not None:
                    return
                loop.take_findings()
                self._budget_work = earlier_work + loop.budget_work
            self.explored = replace(loop.counts(), stopped=None)
            if self.explored.worlds >= _FIRST_STATES or self._budget_work >= _WORK_WITHOUT_PROOF:
                self.work = max(self.work + 1, self._budget_work)
                verdicts = loop.early_verdicts(known)
                known.update(verdicts)
                for prop, verdict in ({p: Unknown(p) for p in self._wanted} | verdicts).items():
                    self._note(prop, verdict)
            yield
            loop.stopped = self._check.stopped
            if (left := loop.undecided()) and not any(prop in left for prop in self._wanted):
                loop.stopped = "done"
