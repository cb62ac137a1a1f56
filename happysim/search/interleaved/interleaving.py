"""The portfolio for nodes: a breadth-first search that takes turns with runs, and with a prover.

The search pauses whenever it has expanded a quarter more states. Every kernel pauses exactly there,
with the same counts and findings. Each sampler then gets the work that is due at those counts, and
so does the search over sets of local states.

Under the default budget, a search that is known to be endless stops early. The others then get
their turns as if it had gone on. The budget counts only the work that is done.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, replace
from functools import cached_property, partial

from happysim.kernel.contract import Exploration, Plan
from happysim.kernel.memory import release_garbage
from happysim.model.note import Note, info
from happysim.search.checked_search import CheckedSearch
from happysim.search.exhaustive.outlook import Frontier, messages_pile_up, outlook_of
from happysim.search.exhaustive.search import EXTERNAL_STOPS, Exhaustive
from happysim.search.guided.episode import Limits
from happysim.search.guided.guided_search import GuidedSearch, Options
from happysim.search.interleaved.passes import Passes, pauses_of_search
from happysim.search.interleaved.proof_turns import ProofTurns
from happysim.search.interleaved.shares import Shares, Spent
from happysim.search.interleaved.unknown import joined_verdicts
from happysim.search.liveness.recovery_runs import RecoveryRuns
from happysim.search.liveness.stuck_search import stuck_work
from happysim.search.property_checker import is_decided
from happysim.search.runs.long_run import LongRun, work_of_long_run
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.runs.sampler import ReportingSampler
from happysim.search.runs.work import PROGRAM_STEP
from happysim.search.strategies.bfs import report_of
from happysim.search.strategies.guided import Guided
from happysim.search.turn_loop import SMALL_PART, TurnLoop, Turns, turn_of, work_of
from happysim.spec.budget import Outlook
from happysim.spec.liveness.recovery_search import RecoverySearch, recoveries_in
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Verdict

# Once the search has used a small part of the default budget, it also pauses to ask for more each
# time it has grown by this part.
_GROWTH_PER_DECISION = 1 / 32
# The part of the default budget that a deep search gets although it is endless. It finds bugs at
# high counts, which runs miss. Its states then take about 120 MiB.
_DEEP_PART = 1 / 8
# The least that the default budget counts for a unit of `Spent.work`. A search that has stopped
# leaves this much to the prover for each unit that it would have done.
_SPARE_PRICE = 1 / 4
# The bytes of a state, and of a cached handler call with its local state and its messages.
_STATE_BYTES = 32
_CALL_BYTES = 1024
# A search that may need no more bytes than this is not stopped for a field that seems endless. With
# the runs and the caches of properties, the whole process then takes several times as much.
_LITTLE_MEMORY = 128 << 20
# A state costs this many others if `recovers` searches from it. So the search for dead states gets
# its first turn after only `_FEW` of them.
_RECOVERY_STATE, _FEW = 4, 64

_STOPPED_FOR_MESSAGES = info("the breadth-first search stopped early, because messages pile up")
_STOPPED_FOR_FIELD = info("the breadth-first search stopped early, because a field grows too far")


@dataclass
class Entry:
    """One way to search beside the exhaustive search.

    Attributes:
        start: Creates the sampler. It is called at the first turn, which small searches never give.
        work: Returns the total work that is due to the sampler, in its own units.
        sampler: The sampler, or None before its first turn.
    """

    start: Callable[[], ReportingSampler]
    work: Callable[[Spent], float]
    sampler: ReportingSampler | None = None


class Interleaving(TurnLoop):
    """The exhaustive `search` of `plan`, and the runs and the prover that take turns with it.

    `policy` has the seed and the workers of the runs, and `head_start` is the portfolio's.
    """

    def __init__(self, search: Exhaustive, plan: Plan, policy: Guided, head_start: int) -> None:
        super().__init__(search, search.progress)
        self.search = search
        self.plan = plan
        self.policy = policy
        self.properties = search.properties[:-1]
        self.passes = Passes(search, plan, head_start)
        self.shares = Shares(search, head_start, search.is_by_field(plan))
        self.proofs = ProofTurns(search, search.is_by_field(plan), lambda: self.growth)
        self.participants.append(self.proofs)
        self.guided: GuidedSearch | None = None
        self.explored = Exploration()
        self.spent = Spent()
        # Those of the search alone. Its checker also counts those of the runs.
        self.evaluations = 0
        self.search_work = 0
        # What it would have done since it has stopped.
        self.spare_work = 0
        # Why it has stopped, if that is because it cannot end.
        self.stop_note: Note | None = None
        self.is_decided = False

    @cached_property
    def entries(self) -> list[Entry]:
        """The searches that take turns, in order."""
        if self.search.tables.has_programs:
            return [Entry(self.mixed_runs, self.mixed_work)]
        return [
            Entry(self.long_run, self.long_run_work),
            Entry(self.guided_search, self.shares.for_waiting_states),
            *(
                Entry(partial(self.recovery_runs, prop, each), self.recovery_work)
                for prop in self.properties
                for each in recoveries_in(prop)
            ),
        ]

    @property
    def samplers(self) -> list[ReportingSampler]:
        """The samplers that have had a turn."""
        return [each.sampler for each in self.entries if each.sampler is not None]

    def searching(self) -> AbstractContextManager[None]:
        return self.search.searching(self.plan)

    def turns(self) -> Turns:
        checker = self.search.checker
        pauses = pauses_of_search()
        next_turn = next(pauses)
        while not self.is_decided:
            before = checker.evaluations
            charged = checker.tables.surcharges.total
            explored = self.explored = self.passes.advance(self.next_pause(next_turn))
            self.passes.meter.surcharge += checker.tables.surcharges.total - charged
            self.evaluations += checker.evaluations - before
            self.spent = self.shares.spent(explored, self.passes.meter, self.evaluations)
            if not explored.waiting or explored.stopped is not None:
                break
            self.search_work = self.shares.budget_work(
                explored, self.passes.meter, self.evaluations
            )
            yield
            if explored.expanded >= next_turn:
                yield from self.turns_of_others()
                next_turn = next(pauses)
            elif self.passes.is_behind:
                yield from self.turns_of_others()
            is_grown = self.shares.has_begun(self.spent) and not self.shares.is_young(self.spent)
            if is_grown and self.should_stop_states(self.search_work, self.is_endless):
                yield from self.turns_without_search()
        if self.explored.stopped == "worlds":
            yield from self.proof_turn(self.proofs.take_last_turn(self.with_runs()))

    def is_endless(self) -> bool:
        """Return whether the search cannot end within the budget."""
        search = self.search
        frontier = self.passes.frontier
        if frontier.is_past_peak or search.checkpointed:
            return False
        if self.bounds.within and not search.checker.is_local:  # It may limit the messages.
            return False
        may_drop_piles = search.reduced is not None and frontier.outlook is Outlook.ENDING
        reached = self.passes.meter.states
        if not may_drop_piles and messages_pile_up(search.scenario, self.bounds.within, reached):
            self.stop_note = _STOPPED_FOR_MESSAGES
        elif self.needs_too_many_levels() or self.grows_forever():
            self.stop_note = _STOPPED_FOR_FIELD
        return self.stop_note is not None

    def needs_too_many_levels(self) -> bool:
        """Return whether a field grows for more levels than the search could afford."""
        # Further levels do not get smaller.
        levels = self.growth.longest - self.explored.depth
        work = levels * self.search_work * self.explored.waiting / self.explored.worlds
        return bool(work > self.bounds.budget.limit)

    def grows_forever(self) -> bool:
        """Return whether a field has no limit in sight, and the search has had its share."""
        frontier = self.passes.frontier
        if frontier.is_deep and self.search_work < _DEEP_PART * self.bounds.budget.limit:
            return False
        # A greedy run ignores the order of messages, and sees an assumption one node at a time.
        is_unordered = self.search.tables.network.kind in ("unordered", "duplicating")
        is_run_real = is_unordered and self.bounds.within is None
        if not (is_run_real or frontier.only_counts):
            return False
        if not (self.growth.goes_on and self.long_growth.goes_on):
            return False
        return self.least_memory() > _LITTLE_MEMORY

    def least_memory(self) -> int:
        """Estimate the bytes of a proof, if the field stops growing just after the long run."""
        explored = self.explored
        levels = max(0, self.long_growth.longest - explored.depth)
        states = explored.worlds + levels * explored.waiting
        return _STATE_BYTES * states + _CALL_BYTES * self.passes.meter.calls

    def keeps_growing(self) -> bool | None:
        # The greedy run may have met an early end, such as a finished job, that other runs avoid.
        is_outrun = self.explored.depth > self.growth.local_states
        if self.growth.may_be_finite and is_outrun and self.passes.frontier.only_counts:
            return None
        return self.growth.goes_on

    def turns_without_search(self) -> Turns:
        """Stop the search, and give the others the turns that they would have had beside it."""
        self.passes.stop()
        release_garbage()
        work_done = self.spent.work
        while self.undecided():
            grown = (math.ceil(count * (1 + _GROWTH_PER_DECISION)) for count in self.spent)
            self.spent = Spent(*grown)
            self.spare_work = math.ceil(_SPARE_PRICE * (self.spent.work - work_done))
            yield
            yield from self.turns_of_others()
        self.is_decided = True

    def next_pause(self, expanded: int) -> int:
        """Return the expanded states at the next pause, on the way to so many `expanded`."""
        budget = self.bounds.budget
        # Only by its own work, because the pauses must not depend on a clock.
        if budget is None or self.search_work < SMALL_PART * budget.limit:
            return expanded
        return min(expanded, math.floor(self.explored.expanded * (1 + _GROWTH_PER_DECISION)) + 1)

    def turns_of_others(self) -> Turns:
        """Give each sampler, and the prover, the work that is due at the search's counts."""
        for entry in self.entries:
            yield from self.turn_of_sampler(entry)
        if self.shares.has_begun(self.spent):
            yield from self.proof_turn(self.due_proof())
        if self.only_sampled() and not self.proofs.proved:
            self.is_decided = not (self.undecided() or self.shares.is_young(self.spent))

    def turn_of_sampler(self, entry: Entry) -> Turns:
        """Give `entry` its work. That may be the whole budget, so others can interrupt it."""
        work = math.ceil(entry.work(self.spent))
        if work <= 0 or not self.wants_runs():
            return
        first = self.entries[0]
        for _ in turn_of(self.runs_of(self.started(entry), work), self.wants_runs):
            yield
            if first.sampler is None:
                yield from self.turn_of_sampler(first)
            if self.proofs.is_overdue(self.other_work):
                yield from self.proof_turn(self.due_proof())

    def due_proof(self) -> Iterator[None]:
        return self.proofs.take_turn(self.spent, self.other_work, self.spare_work, self.with_runs())

    def proof_turn(self, parts: Iterator[None]) -> Turns:
        yield from turn_of(parts, self.wants_runs)
        if self.proofs.proved:
            self.is_decided = not self.undecided()

    def runs_of(self, sampler: ReportingSampler, work: int) -> Iterator[None]:
        if isinstance(sampler, GuidedSearch):
            return self.shares.turn_of_guided(sampler, self.spent)
        return sampler.advance(work)

    def take_last_findings(self) -> None:
        """Count the runs that workers had made in advance when the time ran out."""
        if self.guided is not None and "seconds" in (self.stopped, self.explored.stopped):
            for _ in self.guided.run():
                self.take_findings()

    def wants_runs(self) -> bool:
        # The others wait while a young search looks for a shorter schedule than theirs.
        if self.shares.is_young(self.spent) and self.only_sampled():
            return False
        return bool(self.undecided())

    def with_runs(self) -> set[Property]:
        """Return the properties that are violated or reached, `no_handler_raises` included."""
        return {*self.search.checker.findings, *self.found}

    def undecided(self) -> set[Property]:
        with_runs = self.with_runs()
        if is_decided(self.properties, with_runs, self.search.tables):
            return set()
        return set(self.properties).difference(with_runs, self.proofs.proved)

    def only_sampled(self) -> list[Property]:
        """Return the properties that a run has decided but the search has not."""
        return [prop for prop in self.found if prop not in self.search.checker.findings]

    def announceable(self) -> list[Property]:
        return [] if self.shares.is_young(self.spent) else self.only_sampled()

    def early_verdicts(self, known: Collection[Property]) -> dict[Property, Verdict]:
        verdicts = super().early_verdicts(known)
        for prop, finding in [*self.search.checker.findings.items()]:
            if prop not in known:
                verdicts[prop] = self.search.early_verdict(prop, finding, self.plan)
        return verdicts

    def report_progress(self) -> None:
        if self.runs or self.proofs.budget_work:  # Until then, the kernel's own reports suffice.
            super().report_progress()

    def counts(self) -> Exploration:
        return self.explored

    @property
    def budget_work(self) -> int:
        return self.search_work + work_of(self.participants)

    @property
    def other_work(self) -> int:
        """The work that paces the prover: that of the runs and the search, done or left spare."""
        return self.search_work + self.spare_work + work_of(self.samplers)

    def frontiers(self) -> list[Frontier]:
        return [self.passes.frontier]

    def outlook(self) -> Outlook:
        own = outlook_of(self.passes.frontier, self.search.scenario, self.bounds.within)
        if self.spare_work and own is not Outlook.ENDLESS:
            return Outlook.UNCLEAR
        return self.proofs.outlook(own, self.bounds.budget.used)

    # -- the samplers ----------------------------------------------------------------------------

    def started(self, entry: Entry) -> ReportingSampler:
        # From now on, local states are not numbered in the search's order.
        self.search.tables.states_in_order = self.passes.meter.states
        if entry.sampler is None:
            entry.sampler = entry.start()
            self.participants.append(entry.sampler)
        return entry.sampler

    def mixed_runs(self) -> MixedRuns:
        return MixedRuns(self.side_search(), self.policy.seed)

    def mixed_work(self, spent: Spent) -> int:
        return self.shares.for_waiting_states(spent) // PROGRAM_STEP

    def long_run(self) -> LongRun:
        return LongRun(self.side_search(), self.policy.seed)

    def long_run_work(self, spent: Spent) -> float:
        if self.search.tables.externals or self.bounds.max_depth is not None:
            return 0
        return work_of_long_run(self.other_work, self.bounds.budget)

    def guided_search(self) -> GuidedSearch:
        side = self.side_search()
        if self.search.symmetry is not None:
            # The search's checker evaluates every symmetric image, which needs whole states.
            side.checker = side.checker_of(side.properties)
        limits = Limits(steps=self.search.bounds.max_worlds or Limits().steps)
        options = Options(self.policy.seed, None, limits, self.policy.workers, self.policy.executor)
        options = replace(options, reached=self.proofs.reached)
        # A checkpoint replays the tables' steps in order, so guided runs must not add partial ones.
        guided = GuidedSearch(side, options, None if self.search.checkpointed else side.checker)
        self.guided = self.cleanup.enter_context(closing(guided))
        return guided

    def recovery_runs(self, prop: Property, recovery: RecoverySearch) -> RecoveryRuns:
        return RecoveryRuns(self.side_search(), prop, recovery, self.policy.seed)

    def recovery_work(self, spent: Spent) -> int:
        states = _RECOVERY_STATE * spent.expanded if spent.expanded >= _FEW else 0
        return stuck_work(self.search.tables, self.search.bounds, states)

    def side_search(self) -> CheckedSearch:
        """Return a context for runs: it shares the search's caches, but not its findings."""
        search = self.search
        bounds = replace(
            search.bounds, max_worlds=None, history=search.history, uses_up=search.uses_up
        )
        side = CheckedSearch(search.scenario, self.properties, bounds)
        side.began = search.began
        side.properties, side.checker = search.properties, search.checker.fork()
        side.needs_all_steps |= search.checkpointed
        return side

    # -- the report ------------------------------------------------------------------------------

    def conclude(self) -> Report:
        with self.searching():
            explored = self.passes.finish()
        if self.stopped not in (None, "interrupt"):
            explored = replace(explored, stopped=self.stopped)
        report = report_of(self.search, self.plan, explored)
        if self.is_decided:
            report = replace(report, stopped="done")
        elif self.stopped == "interrupt" and report.stopped not in EXTERNAL_STOPS:
            report = report.stopped_by("interrupt")
        verdicts = joined_verdicts(report, self.found, self.bounds, self.samplers, self.stop_note)
        finders = [sampler for sampler in self.samplers if sampler.found]
        if self.is_decided and finders:
            report = finders[0].report()
        ran = {name: True for each in self.samplers for name, has in each.handlers.items() if has}
        report = replace(
            report, verdicts=verdicts, runs=self.runs, seconds=self.seconds, handlers=ran
        )
        return self.proofs.joined(report, self.is_decided)
