"""The modes of the search, and the turns that their attempts take within one bound."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from happysim.kernel.state_sets.contract import TICKS, Counts
from happysim.sandbox.watchdog import AbandonedCall, abandoning_calls
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs import work as prices
from happysim.search.state_sets.attempt import SLICE, Attempt, Findings
from happysim.search.state_sets.declined import Alarm, Declined
from happysim.search.state_sets.free_messages import FreeMode, Refuted
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.model import Mode, repeats_all
from happysim.search.state_sets.region import Region
from happysim.search.state_sets.trials import Trials
from happysim.search.unreachable_states import CALL_SECONDS_MAX
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property

# The loose mode gets this many times the work of the exact one, because it usually ends first.
_LOOSE_SHARE = 3
# A mode with free messages gets the share of its plain mode, times the square of the factor by
# which it has saved boxes, because that factor grows with the bound. This is the most.
_FREE_SHARE_MAX = 16
# It saves boxes, but adds combinations to check. So it gets little if boxes take less than this
# part of its plain mode's work.
_KERNEL_PART_MIN = 1 / 6
_FREE_SHARE_MIN = 1 / 16
# Trials begin once the attempts within one bound have had this much work.
_WORK_BEFORE_TRIALS = prices.SECOND // 5


class Modes:
    """The plain `modes` of one graph, and what is known of them from all bounds so far.

    `starts` has the names of the initial states of `search`, and `functions` the memoized parts of
    each property. Violations and witnesses go to `findings`.

    Attributes:
        given_up: For each plain mode, why it cannot decide a property. The exact one is the last.
        free: The mode with free messages, once `trials` has found one that pays.
        work: The work of all attempts.
        last_counts: The counts of the attempt that had the last turn.
    """

    def __init__(
        self,
        search: CheckedSearch,
        starts: Sequence[str],
        modes: Sequence[Mode],
        functions: Mapping[Property, Sequence[MemoizedProperty]],
        findings: Findings,
    ) -> None:
        self._search = search
        self._starts = starts
        self._functions = functions
        self.findings = findings
        self.given_up: dict[Mode, dict[Property, str]] = {mode: {} for mode in modes}
        self.work = 0
        self.last_counts = Counts()
        self.trials = Trials(self.attempt)
        self.free: FreeMode | None = None
        self._given_up_if_free: dict[Property, str] = {}

    @property
    def current(self) -> list[Mode]:
        """The modes that take turns."""
        return [*self.given_up] if self.free is None else [*self.given_up, self.free]

    def given_up_by(self, mode: Mode) -> dict[Property, str]:
        """Return why `mode` cannot decide each property that it has given up."""
        return self.given_up.get(mode, self._given_up_if_free)

    def use(self, free: FreeMode) -> None:
        """Let `free` replace the mode with free messages."""
        self.free = free if free.kinds or free.resets else None
        self._given_up_if_free = {}
        for mode, given_up in self.given_up.items():
            if mode.is_loose == free.is_loose:
                self._given_up_if_free |= given_up

    def take_turn_of_trials(self) -> int:
        """Give a slice of work to the trials. Return how much they have used."""
        trials = self.trials
        work_before = trials.work
        # What stops a trial is no obstacle. A plain mode reports it, if it gets there.
        with suppress(Declined), declining_hangs():
            trials.take_turn()
        if trials.chosen is not None:
            self.use(trials.chosen)
            trials.chosen = None
        work = max(1, trials.work - work_before)
        self.work += work
        return work

    def obstacle(self, prop: Property) -> str:
        """Return why no mode can decide `prop`, or "" if one still may."""
        reasons = [given_up.get(prop, "") for given_up in self.given_up.values()]
        if not all(reasons):
            return ""
        # An alarm says more than the limit at which another mode has given up after it.
        return next((reason for reason in reasons if isinstance(reason, Alarm)), reasons[-1])

    def can_check_all(self, properties: Collection[Property]) -> bool:
        """Return whether one mode has given up none of `properties`."""
        return any(given_up.keys().isdisjoint(properties) for given_up in self.given_up.values())

    def attempt(self, mode: Mode, region: Region, properties: Collection[Property]) -> Attempt:
        """Return a new attempt to check `properties` in `mode` and inside `region`."""
        functions = {prop: parts for prop, parts in self._functions.items() if prop in properties}
        return Attempt(self._search, self._starts, mode.fork(), region, functions, self.findings)


class RegionSearch:
    """Checks the properties `wanted` inside `region`. The attempts of all `modes` take turns.

    It can go on after an attempt has finished, with the other modes and for what is still wanted.
    Several searches may be under way at once, and one may be dropped at any time.

    Attributes:
        wanted: The properties that have not been closed.
    """

    def __init__(
        self,
        modes: Modes,
        region: Region,
        wanted: Sequence[Property],
    ) -> None:
        self._modes = modes
        self.region = region
        self.wanted = list(wanted)
        self._attempts: dict[Mode, Attempt] = {}
        self._work: Counter[Mode] = Counter()
        self._trial_work = 0
        self._due_to_trials = 0.0
        self._needs_trials = region.growth is None
        self._finished: set[Mode] = set()

    @property
    def work(self) -> int:
        """The work of its attempts, and of the trials in its turns."""
        return self._work.total() + self._trial_work

    @property
    def is_active(self) -> bool:
        """Whether a mode that has not finished may decide a wanted property."""
        return any(map(self._wanted_by, self._modes.current))

    @property
    def attempts(self) -> list[Attempt]:
        """The unfinished attempts."""
        return [*self._attempts.values()]

    @property
    def stored(self) -> int:
        """The most boxes that an unfinished attempt has stored."""
        return max((attempt.counts.stored for attempt in self._attempts.values()), default=0)

    @property
    def has_cut(self) -> bool:
        """Whether the search's own bound has cut a state in an unfinished attempt."""
        return any(attempt.constraint.cuts for attempt in self._attempts.values())

    @property
    def may_be_whole(self) -> bool:
        """Whether the search's own bound has cut no state in some unfinished attempt."""
        return not all(attempt.constraint.cuts for attempt in self._attempts.values())

    def estimated_work(self) -> float:
        """Estimate `work` at the time when the next attempt finishes."""
        # The waiting sets must be expanded, and so must their successors, of which fewer are new.
        counts = [attempt.counts for attempt in self._attempts.values()]
        ratios = [1 + count.waiting / count.expanded for count in counts if count.expanded]
        ratio = min(ratios, default=1)
        return self.work * ratio * math.sqrt(ratio)

    def close(self, properties: Collection[Property]) -> None:
        """Stop looking for a run or a proof for `properties`."""
        self.wanted = [prop for prop in self.wanted if prop not in properties]
        for attempt in self._attempts.values():
            attempt.close(properties)

    def take_turn(self) -> Attempt | None:
        """Give a slice of work to the mode that is next. Return its attempt if that has finished.

        Call it only while it `is_active`.
        """
        modes = self._modes
        for replaced in self._attempts.keys() - modes.current:
            del self._attempts[replaced]
        if self._is_turn_of_trials():
            self._trial_work += modes.take_turn_of_trials()
            return None
        mode = min(filter(self._wanted_by, modes.current), key=self._weighted_work)
        try:
            with declining_hangs():
                self._take_slice(mode)
        except Refuted as refuted:
            modes.use(refuted.weaker)
            self._work[refuted.weaker] = self._work.pop(mode)
            return None
        except Declined as declined:
            modes.given_up_by(mode).update(dict.fromkeys(self._wanted_by(mode), declined.reason))
            self._attempts.pop(mode, None)
            return None
        if not self._attempts[mode].is_finished:
            return None
        self._finished.add(mode)
        attempt = self._attempts.pop(mode)
        mode.liveness = attempt.mode.liveness  # The next bound starts from what this has learned.
        if attempt.constraint.cuts and self.region.graph.has_real_runs:
            modes.trials.offer(attempt)
        return attempt

    def _is_turn_of_trials(self) -> bool:
        trials = self._modes.trials
        # A mode with free messages is corrected by its runs.
        if self._work.total() < _WORK_BEFORE_TRIALS or not self.region.graph.has_real_runs:
            return False
        if self._needs_trials and self._attempts:
            self._needs_trials = False
            trials.begin_inside(next(iter(self._attempts.values())))
        return trials.is_active and self._trial_work < self._due_to_trials

    def _wanted_by(self, mode: Mode) -> list[Property]:
        if mode in self._finished:
            return []
        return [prop for prop in self.wanted if prop not in self._modes.given_up_by(mode)]

    def _weighted_work(self, mode: Mode) -> float:
        share: float = _LOOSE_SHARE if mode.is_loose else 1
        if isinstance(mode, FreeMode):
            share *= self._factor_of(mode)
        return self._work[mode] / share

    def _factor_of(self, free: FreeMode) -> float:
        """Return the work of the mode `free` for each unit of its plain mode's."""
        for mode, attempt in self._attempts.items():
            is_plain = mode is not free and mode.is_loose == free.is_loose
            is_measured = is_plain and attempt.own_work >= prices.SECOND
            if is_measured and attempt.counts.ticks / TICKS < _KERNEL_PART_MIN * attempt.own_work:
                return _FREE_SHARE_MIN
        return min(_FREE_SHARE_MAX, free.gain**2)

    def _take_slice(self, mode: Mode) -> None:
        modes = self._modes
        if mode not in self._attempts:
            self._attempts[mode] = modes.attempt(mode, self.region, self._wanted_by(mode))
        attempt = self._attempts[mode]
        work_before = attempt.own_work
        try:
            attempt.advance(SLICE)
        finally:
            work = attempt.own_work - work_before
            self._work[mode] += work
            modes.work += work
            if self._needs_trials or modes.trials.is_active:
                self._due_to_trials += modes.trials.share * work
            modes.last_counts = attempt.counts
        modes.given_up_by(mode).update(attempt.undecidable)


def modes_of(graph: LocalGraph) -> list[Mode]:
    """Return the plain modes over `graph`. The exact one is the last."""
    exact = Mode(graph, is_loose=False)
    if repeats_all(graph.tables):
        return [exact]
    return [Mode(graph, is_loose=True), exact]


@contextmanager
def declining_hangs() -> Iterator[None]:
    """Raise `Declined` if a call of the user's code does not return."""
    try:
        with abandoning_calls(CALL_SECONDS_MAX):
            yield
    except AbandonedCall as call:
        raise Declined(f"{call} did not return, in a state that may be unreachable") from call
