"""The default budget: the work that a search gets if the user has not limited it.

An engine counts its work (`search/runs/work.py`), and calls `Budget.decide` between small turns.
All rules for stopping and going on are in that method, so they are the same for every engine.
A search goes on after its budget only if a sample would not pass. It ends early if other work
follows it; see `Reserve`.
If a turn outlasts the cap on time, the watchdog ends it; see `Budget.hard_cap`.
"""

from __future__ import annotations

import enum
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from happysim.kernel import reference
from happysim.kernel.switch import kernel
from happysim.sandbox.cap import WALL_CLOCK_SHARE, Cap
from happysim.spec.missing_proof import Growing, MissingProof
from happysim.spec.property import Property, Sort
from happysim.spec.verdict import Verdict
from happysim.spec.witness import is_companion, is_required

# The default budget, in nominal CPU seconds, and the work of one such second.
SECONDS, SECOND = 20.0, 1_000_000
# The reference kernel takes about this many times as long for the same work.
_REFERENCE_SLOWDOWN = 5
# The most budgets of a search that lacks required evidence.
BUDGETS_FOR_EVIDENCE = 4
# A budget is also used up after this many times its nominal CPU time, but not before the least.
CAP_FACTOR = 3
_CAP_SECONDS_MIN = 30.0
# The same for a search after the first. Its factor is larger, so that slow steps seldom reach it.
_FOLLOW_UP_CAP_FACTOR = 6
_FOLLOW_UP_CAP_SECONDS_MIN = 5.0
# A turn gets this part of a cap more to end by itself, before the watchdog interrupts it.
_CAP_GRACE = 1 / 16
# The part of a cap that a search gets, however long the saved runs before it have taken.
SEARCH_CAPS_MIN = 1 / 5
# A search that the watchdog ends has stalled if its last turn took more than this part of a cap,
_STALLED_TURN = 1 / 2
# and if it has done less than this part of a budget's work.
_STALLED_WORK = 1 / 8
# The work between two readings of the clocks, which are slow while they are intercepted.
_WORK_PER_READING = SECOND // 500


def default_seconds() -> float:
    """Return the default budget, which takes about the same time on either kernel."""
    return SECONDS / _slowdown()


def cap_seconds_of(seconds: float) -> float:
    """Return the CPU seconds at which a budget of so many nominal `seconds` is capped."""
    return max(_CAP_SECONDS_MIN, CAP_FACTOR * seconds * _slowdown())


def _slowdown() -> int:
    return _REFERENCE_SLOWDOWN if kernel() is reference else 1


class Outlook(enum.Enum):
    """Whether the search of states will end with a proof, from the best outlook to the worst."""

    ENDING = "ending"
    UNCLEAR = "unclear"
    # It has infinitely many states, or it cannot prove the properties.
    ENDLESS = "endless"


class Decision(enum.Enum):
    """What an engine does next."""

    GO_ON = "go on"
    STOP = "stop"


class Awaited(enum.Enum):
    """The reason for which a search goes on after its budget."""

    RUN = "run"
    PROOF = "proof"
    EVIDENCE = "evidence"


class Overrun(NamedTuple):
    """A search goes on after its budget, for what is `awaited` of the properties with `names`."""

    awaited: Awaited
    names: tuple[str, ...]


class Reserve(NamedTuple):
    """The `part` of a budget that its search leaves to work that follows it.

    `is_needed` gets the undecided properties, and is asked once, when the search gets that far.
    """

    part: float
    is_needed: Callable[[Sequence[Property]], bool]


class BudgetSample(NamedTuple):
    """The `Note.detail` on an `Unknown` verdict that passes as sampled, within the default budget.

    Attributes:
        work: The work of its search, in nominal microseconds.
        faults: The names of the faults that were injected.
        may_be_finite: Whether there is a sign that a larger budget might give a proof.
        is_capped: Whether the cap on time, or the memory, has cut the search.
        missing_proof: Why there is no proof, and what to do.
    """

    work: int
    faults: tuple[str, ...]
    may_be_finite: bool
    is_capped: bool
    missing_proof: MissingProof | None = None


def budget_sample_of(verdict: Verdict) -> BudgetSample | None:
    """Return the details of `verdict` if it is a sample within the default budget."""
    details = (note.detail for note in verdict.notes if verdict.unknown)
    return next((each for each in details if isinstance(each, BudgetSample)), None)


@dataclass(eq=False)
class Budget:
    """The budget of one search, and its account of that search.

    Attributes:
        seconds: Its size, in nominal CPU seconds.
        wants_proof: Whether only a search that is known to be endless is stopped.
        must_yield: Whether a search that would go on stops instead, because others are waiting.
        on_overrun: Is called once for each reason to go on.
        on_pause: Is called often between two turns of the engine, when other work may be done.
        replay_seconds: The time of the saved runs that were replayed first. It counts for the cap.
        work: The work so far.
        outlook: The last one that the engine has given.
        keeps_growing: Whether a field seems to grow forever, or None if no run has shown that. It
            may only have a high limit, so this alone stops no search.
        growing: The parts of the state that seem to grow forever.
        is_near_end: Whether the frontier of the search has passed its peak.
        overrun: Why the search has last gone on.
        is_capped: Whether the cap on time has stopped the search, and not its work.
        is_by_wall_clock: Whether the wall-clock time has used more of that cap than the CPU time.
        has_yielded: Whether it has stopped only because of `must_yield`.
        earlier_work: The work of searches that have filled the memory, and that this one continues.
        faults: The names of the faults in the runs whose steps are not cached in the tables.
        notes: The assumptions of those runs.
        reserves: What may follow the search, by its name.
        hard_cap: When the watchdog ends a search that has not come to ask `decide`.
    """

    seconds: float = SECONDS
    wants_proof: bool = False
    must_yield: bool = False
    on_overrun: Callable[[Overrun], None] | None = None
    on_pause: Callable[[], None] | None = None
    replay_seconds: float = 0.0
    work: int = field(default=0, init=False)
    outlook: Outlook = field(default=Outlook.UNCLEAR, init=False)
    keeps_growing: bool | None = field(default=None, init=False)
    growing: Growing = field(default=Growing(), init=False)
    is_near_end: bool = field(default=False, init=False)
    overrun: Overrun | None = field(default=None, init=False)
    is_capped: bool = field(default=False, init=False)
    is_by_wall_clock: bool = field(default=False, init=False)
    has_yielded: bool = field(default=False, init=False)
    earlier_work: int = field(default=0, init=False)
    faults: set[str] = field(default_factory=set, init=False)
    notes: set[str] = field(default_factory=set, init=False)
    reserves: dict[str, Reserve] = field(default_factory=dict, init=False)
    hard_cap: Cap = field(default_factory=Cap, init=False)

    def __post_init__(self) -> None:
        self.begin()

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle as None, because a worker only makes runs, and the search counts their work."""
        return type(None), ()

    def begin(self, properties: Iterable[Property] = ()) -> None:
        """Start to count the work of a search of `properties`."""
        self.limit = max(1, round(self.seconds * SECOND) - self.earlier_work)
        self.cap_seconds = cap_seconds_of(self.seconds)
        replayed = min(self.replay_seconds, (1 - SEARCH_CAPS_MIN) * self.cap_seconds)
        self._replay_caps = replayed / self.cap_seconds
        self.hard_cap.restart(replayed)
        self._allow_first_cap(properties)
        self._time_used = self._replay_caps
        self._next_reading = 0
        self._next_outlook = 1
        self._has_reserved = False
        self.work, self.outlook, self._is_stopped = 0, Outlook.UNCLEAR, False

    @property
    def cap_wall_seconds(self) -> float:
        """The wall-clock time that uses up a budget, however little CPU time it had."""
        return self.cap_seconds / WALL_CLOCK_SHARE

    @property
    def used(self) -> float:
        """How many budgets the search has had so far."""
        return max(self.work / self.limit, self._time_used)

    @property
    def work_left(self) -> int:
        """The most work of the next turn: the rest of the budget, or after that all work so far."""
        if self.work < self._unreserved_work:
            return self._unreserved_work - self.work
        if self.work < self.limit:
            return self.limit - self.work
        return self.work

    @property
    def _unreserved_work(self) -> int:
        """The work after which the reserves are asked whether they are needed."""
        if self._has_reserved or self.wants_proof:
            return self.limit
        return round(self.limit * (1 - sum(reserve.part for reserve in self.reserves.values())))

    def is_out_of_time(self) -> bool:
        """Return whether the current turn has reached the cap on time, or a multiple of it."""
        return self.hard_cap.used / self.cap_seconds >= math.floor(self._time_used) + 1

    def decide(
        self, work: int, undecided: Callable[[], Iterable[Property]], outlook: Callable[[], Outlook]
    ) -> Decision:
        """Return what a search does next that has done `work` in all.

        `undecided` returns its properties without a verdict. `outlook` may be costly, because it is
        called only at the end of each budget.
        """
        if self._is_stopped:
            return Decision.STOP
        self._count(work)
        if not (self._has_reserved or self.wants_proof) and work >= self._unreserved_work:
            self._reserve([*undecided()])
        if self.used < 1:
            if self._awaits_run:
                self._allow_first_cap(undecided())
            return Decision.GO_ON
        decision = self._after_budget([*undecided()], outlook)
        self._is_stopped = decision is Decision.STOP
        return decision

    def stop_at_cap(self) -> None:
        """Record that the watchdog has ended the search at `hard_cap`."""
        cpu, wall = self.hard_cap.readings()
        self.is_by_wall_clock = wall > cpu
        self.is_capped = True
        self._is_stopped = True

    def has_stalled(self) -> bool:
        """Return whether one turn has taken most of the time, so that too little was explored."""
        last_turn = self.hard_cap.used / self.cap_seconds - self._time_used
        is_long = last_turn > _STALLED_TURN * (1 - self._replay_caps)
        return is_long and self.work < _STALLED_WORK * self.limit

    def _reserve(self, undecided: list[Property]) -> None:
        """Take the reserves that are needed from `limit`."""
        self._has_reserved = True
        needed = [reserve for reserve in self.reserves.values() if reserve.is_needed(undecided)]
        self.limit = max(1, round(self.limit * (1 - sum(reserve.part for reserve in needed))))

    def _allow_first_cap(self, undecided: Iterable[Property]) -> None:
        self._awaits_run = any(map(_needs_run, undecided))
        self._allow(math.inf if self._awaits_run or self.wants_proof else 1)

    def _allow(self, caps: float) -> None:
        """Let the watchdog end the search after so many `caps`."""
        self.hard_cap.seconds = (caps + _CAP_GRACE) * self.cap_seconds

    def accepts_sample(self, undecided: Iterable[Property]) -> bool:
        """Return whether the `undecided` properties pass if no search finds anything."""
        lacks_run = any(_needs_run(prop) or is_required(prop) for prop in undecided)
        return not (self.wants_proof or lacks_run)

    def _after_budget(self, properties: list[Property], outlook: Callable[[], Outlook]) -> Decision:
        used = self.used
        if sought := [each for each in properties if _needs_run(each)]:
            return self._go_on(Awaited.RUN, sought, math.inf)
        if used >= self._next_outlook:
            self.outlook, self._next_outlook = outlook(), math.floor(used) + 1
        if self.wants_proof and self.outlook is not Outlook.ENDLESS:
            return self._go_on(Awaited.PROOF, properties, math.inf)
        untested = [each for each in properties if is_required(each)]
        if untested and not self.wants_proof and used < BUDGETS_FOR_EVIDENCE:
            return self._go_on(Awaited.EVIDENCE, untested, BUDGETS_FOR_EVIDENCE)
        self.is_capped = self._time_used > self.work / self.limit
        return Decision.STOP

    def _count(self, work: int) -> None:
        self.work = work
        if work >= self._next_reading:
            self._next_reading = work + _WORK_PER_READING
            cpu, wall = self.hard_cap.readings()
            self._time_used = max(cpu, wall) / self.cap_seconds
            self.is_by_wall_clock = wall > cpu
            if self.on_pause is not None:
                self.on_pause()

    def _report_overrun(self, awaited: Awaited, properties: Iterable[Property]) -> None:
        """Call `on_overrun`, unless the search has last gone on for the same reason."""
        if self.overrun is None or self.overrun.awaited is not awaited:
            names = (*sorted({each.name for each in properties}),)
            self.overrun = Overrun(awaited, names)
            if self.on_overrun is not None:
                self.on_overrun(self.overrun)

    def _go_on(self, awaited: Awaited, properties: list[Property], budgets: float) -> Decision:
        """Go on for what is `awaited` of `properties`, for at most so many `budgets` in all."""
        if self.must_yield:
            self.has_yielded = True
            return Decision.STOP
        self._allow(budgets)
        self._report_overrun(awaited, properties)
        return Decision.GO_ON


@dataclass(eq=False)
class FinalBudget(Budget):
    """A small budget after which a search never goes on.

    It is also used up after `cpu_seconds`. Its `cap_seconds` stays longer, because that is also how
    long one handler may take.
    """

    cpu_seconds: float = math.inf

    @property
    def used(self) -> float:
        """See `Budget.used`."""
        if self.cpu_seconds == math.inf:
            return super().used
        return max(super().used, self._time_used * self.cap_seconds / self.cpu_seconds)

    def _allow(self, caps: float) -> None:
        allowed = min(self.cap_seconds, self.cpu_seconds)
        self.hard_cap.seconds = allowed + _CAP_GRACE * self.cap_seconds

    def _after_budget(self, properties: list[Property], outlook: Callable[[], Outlook]) -> Decision:
        return Decision.STOP


def follow_up_budget(seconds: float, on_pause: Callable[[], None] | None = None) -> FinalBudget:
    """Return a budget of `seconds` for a search after the first, with a cap in proportion."""
    cpu_seconds = max(_FOLLOW_UP_CAP_SECONDS_MIN, _FOLLOW_UP_CAP_FACTOR * seconds)
    return FinalBudget(seconds, on_pause=on_pause, cpu_seconds=cpu_seconds)


def _needs_run(prop: Property) -> bool:
    """Return whether `prop` passes only with a run: a counterexample, or a witness."""
    return prop.must_break or (prop.sort is Sort.REACHABLE and not is_companion(prop))
