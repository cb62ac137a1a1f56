"""The loop in which several ways to search take turns, for every kind of model.

The loop owns the limits, interrupts, findings, announcements and progress. A subclass lists its
participants and gives them their shares, in `turns`:

- nodes: `interleaved/interleaving.py`
- timed models: `timing/strategy.py`
- programs: `programs/rounds.py`
- liveness properties and monitors: `liveness/graph_search.py`
- CRDTs: `suites/crdts/strategy.py`

Shares are measured in work (`runs/work.py`), so no result depends on the machine.
"""

from __future__ import annotations

import math
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, NoReturn, Protocol

from happysim.errors import SearchRestart
from happysim.kernel.contract import Exploration
from happysim.kernel.memory import default_budget_mib, used_mib
from happysim.sandbox.watchdog import after_the_cap, interruptible, limit_reached
from happysim.search.checked_search import Announcements, CheckedSearch, Progress
from happysim.spec.budget import Decision, FinalBudget, Outlook, Reserve
from happysim.spec.exception_rule import note_work
from happysim.spec.missing_proof import Growing
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Verdict

if TYPE_CHECKING:
    from happysim.search.exhaustive.outlook import Frontier
    from happysim.search.state_sets.endless_growth import RunGrowth

# The seconds that a participant gets to pause after a limit, before the watchdog interrupts it.
_PATIENCE = 2.0
# The part of a cap that a search gets after it, to check the states that it has.
_LAST_CHECK_PART = 1 / 8
# The seconds between two reports of progress, and two readings of the memory.
_TICK_SECONDS = 0.01
# The part of the default budget after which a breadth-first search is seldom first to find a bug.
SMALL_PART = 1 / 64
# The part of the default budget for a long greedy run. That takes two counters to about 4,000,
# which is further than a breadth-first search gets with all of it.
_LONG_RUN_PART = 1 / 32
# The part for the other greedy runs and the fair run, which name what keeps growing. They are up to
# five, each with an eightieth of the default budget.
_ADVICE_PART = 1 / 16

# Searches, and yields whenever it can pause.
Turns = Generator[None, None, None]


class Participant(Protocol):
    """One way to search, which gets turns."""

    @property
    def found(self) -> Mapping[Property, Verdict]:
        """The verdicts on the properties that it has violated or reached."""

    @property
    def runs(self) -> int:
        """The number of its runs so far."""

    @property
    def budget_work(self) -> int:
        """What the default budget counts for it; see `runs/work.py`."""


class _Stopped(Exception):
    """A limit has ended the turns."""


class TurnLoop(ABC):
    """Lets participants take turns in the context `search`, until they end or reach a limit.

    Attributes:
        participants: Those that have joined so far.
        found: For each property that was violated or reached, the first verdict with such a run.
        decision: The last answer of the default budget, or `GO_ON` if there is none.
        stopped: The limit that has ended the turns, as a value of `Report.stopped`, or None.
        cleanup: Is closed after the last turn, to stop workers.
    """

    def __init__(self, search: CheckedSearch, progress: Progress | None) -> None:
        self.bounds = search.bounds
        self.progress = progress
        self.participants: list[Participant] = []
        self.found: dict[Property, Verdict] = {}
        self.decision = Decision.GO_ON
        self.stopped: str | None = None
        self.cleanup = ExitStack()
        self._context = search
        self._began = search.began
        self._memory_mib = self.bounds.memory_mib or default_budget_mib()
        self._announcements = Announcements(progress)
        self._next_tick = 0.0
        self._next_test = SMALL_PART

    # -- what a kind of model defines ------------------------------------------------------------

    @abstractmethod
    def turns(self) -> Turns:
        """Give each participant its share. At a limit, the generator is closed."""

    @abstractmethod
    def undecided(self) -> Collection[Property]:
        """Return the properties for which the turns go on."""

    @abstractmethod
    def counts(self) -> Exploration:
        """Return the states and steps so far."""

    @abstractmethod
    def conclude(self) -> Report:
        """Return the report, after the last turn."""

    def searching(self) -> AbstractContextManager[object]:
        """Return the context in which turns are taken."""
        return interruptible(_PATIENCE)

    def outlook(self) -> Outlook:
        """Return whether the turns will end with a proof."""
        return Outlook.UNCLEAR

    def frontiers(self) -> list[Frontier]:
        """Return the frontiers of the searches that may still give a proof."""
        return []

    def announceable(self) -> Collection[Property]:
        """Return the properties in `found` whose run is not about to be replaced by a shorter."""
        return self.found

    def early_verdicts(self, known: Collection[Property]) -> dict[Property, Verdict]:
        """Return the verdicts with a run so far, but for those on the `known` properties."""
        return {prop: self.found[prop] for prop in self.announceable() if prop not in known}

    def take_last_findings(self) -> None:  # noqa: B027 - optional
        """Look for violations in the work that is done already, unless Ctrl-C was pressed."""

    # -- the loop --------------------------------------------------------------------------------

    def report(self) -> Report:
        """Search, and return the report."""
        try:
            with self.searching(), self.cleanup:
                self._reserve_for_greedy_runs()
                with suppress(_Stopped), closing(self.turns()) as turns:
                    for _ in turns:
                        self.pause()
                self.take_last_findings()
        except KeyboardInterrupt:
            self.stopped = "interrupt"
            if limit_reached() == "budget":
                self._take_findings_after_cap()
        note_work(self.budget_work)
        return self.conclude()

    def _reserve_for_greedy_runs(self) -> None:
        budget = self.bounds.budget
        if budget is None or isinstance(budget, FinalBudget):
            return
        reserves = {
            "advice": Reserve(_ADVICE_PART, lambda _: self._will_name_growth()),
            "long run": Reserve(_LONG_RUN_PART, lambda _: self._has_made_long_run()),
        }
        for name, reserve in reserves.items():
            budget.reserves[name] = reserve
            self.cleanup.callback(budget.reserves.pop, name, None)

    def _has_made_long_run(self) -> bool:
        """Return whether the long greedy run has used all of its work."""
        return "long_growth" in vars(self) and not self.long_growth.may_be_finite

    def _will_name_growth(self) -> bool:
        """Return whether `_report_outlook` will make runs to name what keeps growing."""
        if self._context.tables.declared.timing is None:
            with suppress(SearchRestart):
                return self.growth.local_states > 0 and not self.growth.may_be_finite
        return False

    def _take_findings_after_cap(self) -> None:
        """Check the work that is done, because a search that the cap has cut may pass."""
        budget = self.bounds.budget
        if budget is None:  # The cap is that of an outer block.
            return
        seconds = _LAST_CHECK_PART * budget.cap_seconds
        with after_the_cap(seconds, if_cut="its last states were not checked"):
            self.take_findings()
            self.take_last_findings()

    def pause(self) -> None:
        """Take new findings, report progress, and end the turns if a limit is reached.

        A participant that cannot yield calls this itself.
        """
        self.take_findings()
        seconds = self.seconds
        is_tick = seconds >= self._next_tick
        if is_tick:
            self._next_tick = seconds + _TICK_SECONDS
            self.report_progress()
        if not self.undecided():
            return
        if seconds > (self.bounds.seconds or math.inf):
            self.stop("seconds")
        if is_tick and used_mib() > self._memory_mib:
            self.stop("memory")
        if self.ask_budget() is Decision.STOP:
            self.stop("budget")

    def report_progress(self) -> None:
        """Pass the counts so far to `progress`."""
        if self.progress is not None:
            self.progress(replace(self.counts(), runs=self.runs))

    def stop(self, cause: str | None) -> NoReturn:
        """End the turns because of `cause`, a value of `Report.stopped`."""
        self.stopped = cause
        raise _Stopped

    def take_findings(self) -> None:
        """Add the participants' new verdicts to `found`, and announce them."""
        for participant in self.participants:
            for prop, verdict in participant.found.items():
                self.found.setdefault(prop, verdict)
        if self.found:
            self._announcements.add(self.announceable(), self.found.__getitem__)

    def ask_budget(self) -> Decision:
        """Ask the default budget whether to go on, and return the new `decision`."""
        if (budget := self.bounds.budget) is not None:
            self.decision = budget.decide(self.budget_work, self.undecided, self._report_outlook)
        return self.decision

    def _report_outlook(self) -> Outlook:
        """Return the `outlook`, and record in the budget what stands in the way of a proof."""
        outlook = self.outlook()
        budget = self.bounds.budget
        if budget.wants_proof:
            return outlook
        # The greedy run ignores time, so it cannot be made if a handler reads its clock.
        is_timed = self._context.tables.declared.timing is not None
        if not (is_timed and outlook is Outlook.ENDLESS):
            with suppress(SearchRestart):  # Advice is not worth starting over with a history.
                budget.keeps_growing = self.keeps_growing()
                budget.growing = self._growing
        is_ending = outlook is Outlook.ENDING
        budget.is_near_end = is_ending and any(each.is_past_peak for each in self.frontiers())
        return outlook

    @cached_property
    def _growing(self) -> Growing:
        from happysim.search.state_sets import growing_parts  # noqa: PLC0415 - for a quick start

        if self.growth.may_be_finite:
            return Growing()
        return growing_parts.growing_in(self._context)

    def keeps_growing(self) -> bool | None:
        """Return whether a field seems to grow forever, or None if no run has shown either."""
        return self.growth.goes_on

    @cached_property
    def growth(self) -> RunGrowth:
        """How far the fields of the scenario's nodes grow."""
        return self._greedy_growth(None)

    @cached_property
    def long_growth(self) -> RunGrowth:
        """The same in a long run. It is costly, and needs a budget."""
        return self._greedy_growth(int(_LONG_RUN_PART * self.bounds.budget.limit))

    def _greedy_growth(self, long_work: int | None) -> RunGrowth:
        from happysim.search.state_sets import endless_growth  # noqa: PLC0415 - for a quick start

        return endless_growth.growth_of(self._context, long_work=long_work)

    def may_save_work(self) -> bool:
        """Return whether a sample will do, so that searches for a proof may give up early."""
        budget = self.bounds.budget
        if budget is None or self.bounds.has_size_bound or self.bounds.max_depth is not None:
            return False
        undecided = self.undecided()
        return bool(undecided) and budget.accepts_sample(undecided)

    def should_stop_states(self, work: int, is_endless: Callable[[], bool]) -> bool:
        """Return whether a search of states that has done `work` leaves the rest to the runs."""
        if not self.may_save_work():
            return False
        if self.bounds.budget.earlier_work:  # Its states have filled the memory before.
            return True
        if work < self._next_test * self.bounds.budget.limit:
            return False
        self._next_test *= 2  # `is_endless` is costly.
        return is_endless()

    def wants_runs(self) -> bool:
        """Return whether participants that can prove nothing still get turns."""
        return self.decision is Decision.GO_ON and bool(self.undecided())

    @property
    def budget_work(self) -> int:
        """What the default budget counts for all participants."""
        return work_of(self.participants)

    @property
    def runs(self) -> int:
        """The runs of all participants."""
        return sum(participant.runs for participant in self.participants)

    @property
    def seconds(self) -> float:
        """The wall-clock time since the search began."""
        return time.perf_counter() - self._began


def turn_of(parts: Iterator[None], is_wanted: Callable[[], bool]) -> Turns:
    """Do the `parts` of a participant's turn while they are wanted, and pause after each."""
    if not is_wanted():
        return
    for _ in parts:
        yield
        if not is_wanted():
            return


def work_of(participants: Sequence[Participant]) -> int:
    """Return what the default budget counts for `participants`."""
    return sum(participant.budget_work for participant in participants)
