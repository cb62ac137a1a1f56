"""The portfolio's loop: a breadth-first search that takes turns with runs, and with a prover.

The search pauses whenever it has expanded a quarter more states. Every kernel pauses exactly there,
with the same counts and findings. Each sampler then gets the work that is due at those counts, and
so does the search over sets of local states.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import cached_property, partial

from happysim.kernel.contract import Exploration, Plan
from happysim.search.checked_search import Announcements, CheckedSearch
from happysim.search.exhaustive import EXTERNAL_STOPS, Exhaustive
from happysim.search.guided.episode import Limits
from happysim.search.guided.guided_search import GuidedSearch, Options
from happysim.search.interleaved.passes import Passes, pauses_of_search
from happysim.search.interleaved.proof_turns import ProofTurns
from happysim.search.interleaved.shares import Shares, Spent
from happysim.search.interleaved.unknown import with_coverage_text
from happysim.search.liveness.recovery_runs import RecoveryRuns
from happysim.search.liveness.stuck_search import stuck_work
from happysim.search.outlook import outlook_of
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.runs.sampler import ReportingSampler
from happysim.search.runs.work import RANDOM_CALL
from happysim.search.strategies.guided import Guided
from happysim.spec.budget import Budget, Decision, Outlook
from happysim.spec.liveness.recovery_search import RecoverySearch, recoveries_in
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.stop_reason import STOPPED
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict

_RUNS_PER_TICK = 16
# Once the search has used this part of the default budget, it also pauses to ask for more each time
# it has grown by the second part.
_SMALL_PART, _GROWTH_PER_DECISION = 1 / 64, 1 / 32
# A state costs this many others if `recovers` searches from it. So the search for dead states gets
# its first turn after only `_FEW` of them.
_RECOVERY_STATE, _FEW = 4, 64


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


class Interleaving:
    """The exhaustive `search` of `plan`, and the runs (`Sampler`s) that take turns with it.

    `policy` has the seed and the workers of the runs, and `head_start` is the portfolio's.
    """

    def __init__(self, search: Exhaustive, plan: Plan, policy: Guided, head_start: int) -> None:
        self.search, self.plan, self.seed, self.policy = search, plan, policy.seed, policy
        self.properties = search.properties[:-1]
        self.deadline = search.began + (search.bounds.seconds or math.inf)
        self.passes = Passes(search, plan, head_start)
        self.meter = self.passes.meter
        self.shares = Shares(search, head_start, search.is_by_field(plan))
        self.proofs = ProofTurns(search, search.is_by_field(plan))
        self.explored, self.spent = Exploration(), Spent()
        # Runs share the search's cache of evaluations, so its checker counts theirs too.
        self.evaluations = self.ticks = 0
        self.announcements = Announcements(search.progress)
        # The verdict of the first run that decided each property.
        self.sampled: dict[Property, Verdict] = {}
        self.is_decided = self.is_interrupted = False
        self.guided: GuidedSearch | None = None
        self.cleanup = ExitStack()
        self.budget: Budget | None = search.bounds.budget
        self.decision, self.search_work = Decision.GO_ON, 0

    @cached_property
    def entries(self) -> list[Entry]:
        """The searches that take turns, in order."""
        random = Entry(
            self.mixed_runs, lambda spent: RANDOM_CALL * self.shares.for_random_runs(spent)
        )
        if self.search.tables.has_programs:
            return [random]
        return [
            random,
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

    def visit(self) -> Exploration:
        """Alternate between the search and the samplers, and return the search's counts.

        It ends when the search does, when every property is decided, or at the default budget.
        """
        turns, checker = pauses_of_search(), self.search.checker
        next_turn = next(turns)
        with self.passes.started() as search:
            try:
                with self.cleanup:
                    while not (self.is_decided or self.decision is Decision.STOP):
                        before = checker.evaluations
                        explored = search.advance(self.next_pause(next_turn))
                        self.evaluations += checker.evaluations - before
                        if not self.goes_on_after(explored):
                            break
                        if explored.expanded >= next_turn:
                            self.give_turns()
                            next_turn = next(turns)
                        elif self.passes.is_behind:
                            self.give_turns()
                    if self.guided is not None and self.explored.stopped == "seconds":
                        self.take_late_runs(self.guided)
                    if self.explored.stopped == "worlds":
                        self.let_prove(self.proofs.take_last_turn(self.with_runs()))
            except KeyboardInterrupt:
                self.is_interrupted = True
            explored = search.finish()
        is_over_budget = self.decision is Decision.STOP and not self.is_interrupted
        return replace(explored, stopped="budget") if is_over_budget else explored

    def goes_on_after(self, explored: Exploration) -> bool:
        """Count the work of the search, which has paused at `explored`. Return False if it ends."""
        self.explored = explored
        self.spent = self.shares.spent(explored, self.meter, self.evaluations)
        if not explored.waiting or explored.stopped is not None:
            return False
        self.search_work = self.shares.budget_work(explored, self.meter, self.evaluations)
        self.ask_budget()
        return self.decision is not Decision.STOP

    def next_pause(self, expanded: int) -> int:
        """Return the expanded states at the next pause, on the way to so many `expanded`."""
        # Only by its own work, because the pauses must not depend on a clock.
        if self.budget is None or self.search_work < _SMALL_PART * self.budget.limit:
            return expanded
        return min(expanded, math.floor(self.explored.expanded * (1 + _GROWTH_PER_DECISION)) + 1)

    def ask_budget(self) -> None:
        """Update `decision`, if the search has the default budget."""
        if self.budget is not None and (self.undecided() or not self.properties):
            work = self.other_work
            work += self.proofs.counted_work(work, self.budget.limit)
            self.decision = self.budget.decide(work, self.undecided, self.outlook)

    @property
    def other_work(self) -> int:
        """What the default budget counts for the search and the runs, but not for the prover."""
        return self.search_work + sum(each.budget_work for each in self.samplers)

    def outlook(self) -> Outlook:
        assert self.budget is not None
        own = outlook_of(self.passes.frontier, self.search.scenario, self.search.bounds.within)
        return self.proofs.outlook(own, self.budget.used)

    def give_turns(self) -> None:
        for entry in self.entries:
            if (work := math.ceil(entry.work(self.spent))) > 0 and self.wants_runs():
                for _ in self.runs_of(self.started(entry), work):
                    self.announce()
                    self.tick()
                    self.ask_budget()
                    if self.proofs.is_overdue(self.other_work):
                        self.give_proof_turn()
                    if not self.wants_runs():
                        break
        self.announce()
        if self.shares.has_begun(self.spent):
            self.give_proof_turn()
        if self.only_sampled() and not self.proofs.proved:
            self.is_decided = not (self.undecided() or self.shares.is_young(self.spent))

    def give_proof_turn(self) -> None:
        self.let_prove(self.proofs.take_turn(self.spent, self.other_work, self.with_runs()))

    def let_prove(self, parts: Iterator[None]) -> None:
        """Let the prover do the `parts` of its turn, as long as they are of use."""
        if self.wants_proof():
            for _ in parts:
                self.announce()
                self.tick()
                self.ask_budget()
                if not self.wants_proof():
                    break
        if self.proofs.proved:
            self.is_decided = not self.undecided()

    def runs_of(self, sampler: ReportingSampler, work: int) -> Iterator[None]:
        guided = self.guided
        if guided is None or sampler is not guided:
            return sampler.advance(work)
        guided.other_work = self.spent.work
        guided.may_run_ahead = self.shares.is_far_from_end(self.spent)
        return guided.advance(self.shares.for_new_states(self.spent), at_least=work)

    def take_late_runs(self, guided: GuidedSearch) -> None:
        """Count the runs that workers had made in advance when the time ran out."""
        for _ in guided.run():
            self.announce()

    def wants_runs(self) -> bool:
        return self.decision is Decision.GO_ON and self.wants_proof()

    def wants_proof(self) -> bool:
        is_open = bool(self.undecided()) and not self.is_catching_up()
        is_open &= self.decision is not Decision.STOP
        return is_open and time.perf_counter() <= self.deadline

    def with_runs(self) -> set[Property]:
        """Return the properties that are violated or reached, `no_handler_raises` included."""
        return {*self.search.checker.findings, *self.sampled}

    def undecided(self) -> set[Property]:
        """Return the properties that no search has decided."""
        return set(self.properties).difference(self.with_runs(), self.proofs.proved)

    def only_sampled(self) -> list[Property]:
        """Return the properties that a run has decided but the search has not."""
        return [each for each in self.sampled if each not in self.search.checker.findings]

    def is_catching_up(self) -> bool:
        """Return whether the runs wait while the search looks for a shorter schedule."""
        return self.shares.is_young(self.spent) and bool(self.only_sampled())

    def announce(self) -> None:
        """Keep the runs' verdicts. Give them to `progress`, unless the search may do better."""
        for found in (*(each.found for each in self.samplers), self.proofs.found):
            if found:
                self.sampled = {**found, **self.sampled}
        if self.sampled and not self.shares.is_young(self.spent):
            self.announcements.add(self.only_sampled(), self.sampled.__getitem__)

    def tick(self) -> None:
        """Report the exhaustive search's counts now and then, while runs are made instead of it."""
        self.ticks += 1
        if self.search.progress is not None and self.ticks % _RUNS_PER_TICK == 0:
            runs = sum(sampler.runs for sampler in self.samplers)
            self.search.progress(replace(self.explored, runs=runs))

    # -- the samplers ----------------------------------------------------------------------------

    def started(self, entry: Entry) -> ReportingSampler:
        # From now on, local states are not numbered in the search's order.
        self.search.tables.states_in_order = self.meter.states
        entry.sampler = entry.sampler or entry.start()
        return entry.sampler

    def mixed_runs(self) -> MixedRuns:
        return MixedRuns(self.side_search(), self.seed)

    def guided_search(self) -> GuidedSearch:
        side = self.side_search()
        if self.search.symmetry is not None:
            # The search's checker evaluates every symmetric image, which needs whole states.
            side.checker = side.checker_of(side.properties)
        limits = Limits(steps=self.search.bounds.max_worlds or Limits().steps)
        options = Options(self.seed, None, limits, self.policy.workers, self.policy.executor)
        # A checkpoint replays the tables' steps in order, so guided runs must not add partial ones.
        guided = GuidedSearch(side, options, None if self.search.checkpointed else side.checker)
        self.guided = self.cleanup.enter_context(closing(guided))
        return guided

    def recovery_runs(self, prop: Property, recovery: RecoverySearch) -> RecoveryRuns:
        return RecoveryRuns(self.side_search(), prop, recovery, self.seed)

    def recovery_work(self, spent: Spent) -> int:
        states = _RECOVERY_STATE * spent.expanded if spent.expanded >= _FEW else 0
        return stuck_work(self.search.tables, self.search.bounds, states)

    def side_search(self) -> CheckedSearch:
        """Return a context for random runs: it shares the search's caches, but not its findings."""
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

    def joined(self, report: Report) -> Report:
        """Add the verdicts and counts of the runs and of the prover to the search's `report`."""
        if self.is_interrupted and report.stopped not in EXTERNAL_STOPS:
            report = report.stopped_by("interrupt")
        verdicts = {prop: self.verdict(report, prop) for prop in report.verdicts}
        finders = [each for each in self.samplers if each.found]
        if self.is_decided:
            report = finders[0].report() if finders else replace(report, stopped="done")
        runs = sum(each.runs for each in self.samplers)
        seconds = time.perf_counter() - self.search.began
        ran = {name: True for each in self.samplers for name, has in each.handlers.items() if has}
        report = replace(report, verdicts=verdicts, runs=runs, seconds=seconds, handlers=ran)
        return self.proofs.joined(report, self.is_decided)

    def verdict(self, report: Report, prop: Property) -> Verdict:
        """Return the verdict on `prop`, from the exhaustive search's `report` or from a run.

        If both have a schedule, the search's is preferred, because it is shortest.
        """
        verdict = report[prop]
        if self.is_decided and prop not in self.search.checker.findings:
            verdict = Unknown(prop, reason="the search ended when every other property was decided")
        if isinstance(verdict, Broken | Holds) and verdict.schedule is not None:
            return verdict
        if prop in self.sampled:
            return self.sampled[prop]
        is_cut_short = report.stopped in STOPPED and not self.is_decided
        if isinstance(verdict, Unknown) and is_cut_short:
            return with_coverage_text(verdict, report, self.search.bounds, self.samplers)
        return verdict
