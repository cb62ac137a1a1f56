"""Runs the attempts of both modes in turns, under growing bounds, and gives their verdicts."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.kernel.state_sets.contract import Counts
from happysim.model.note import Note, info
from happysim.sandbox.watchdog import AbandonedCall, abandoning_calls
from happysim.search.checked_search import CheckedSearch
from happysim.search.option_notes import symmetry_notes
from happysim.search.property_checker import bound
from happysim.search.runs import work as prices
from happysim.search.state_sets.attempt import Attempt, Findings
from happysim.search.state_sets.chosen_bound import bounded_proof
from happysim.search.state_sets.covered import coverage_note, covered_faults
from happysim.search.state_sets.endless_growth import GreedyRun
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.model import Mode, repeats_all
from happysim.search.state_sets.obstacles import obstacle_in, obstacle_of
from happysim.search.state_sets.region import NOT_PER_NODE, Declined, Region
from happysim.search.state_sets.sizes import Sizes
from happysim.search.unreachable_states import CALL_SECONDS_MAX
from happysim.spec.bounded_proof import BoundedProof
from happysim.spec.determinism.hidden_state import check_hidden_state
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import HANDLER_RAISED
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.spec.witness import is_companion

# The work between two looks at the limits, and at which mode is next.
_SLICE = prices.SECOND // 100
# The loose mode gets this many times the work of the exact one, because it usually ends first.
_LOOSE_SHARE = 3
# The level of the search's own bound rises by one, or by one for each so many that it has.
_LEVELS_PER_STEP = 3
_UNBOUNDED = (
    "it needs more time, unless something grows that it cannot bound: a string, a float, a timer's "
    "data, a client's calls, or a number that only messages carry"
)


@dataclass
class _Series:
    """The attempts of one `mode`, each within a wider bound than the last.

    Attributes:
        growth: The bound of the current or next attempt, or None if the user has given one.
        attempt: The current one, or None between two.
        work: The work of all.
        given_up: Why this mode cannot decide a property.
    """

    mode: Mode
    growth: Growth | None
    attempt: Attempt | None = None
    work: int = 0
    given_up: dict[Property, str] = field(default_factory=dict)


class _Bounded(NamedTuple):
    """A `proof` within the bound of this `level`, and the properties that nothing decided there."""

    level: int
    proof: BoundedProof
    open: Collection[Property]


class Prover(CheckedSearch):
    """The search over sets of local states. `advance` gives it work.

    If it runs beside another search, `no_raise` is the `no_handler_raises` of that one.

    Attributes:
        findings: The violations and witnesses.
        proved: The verdict on each property for which a finished search has found no run.
        work_by_level: For each level of its own bound, all its work until that was finished.
    """

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        no_raise: Property | None = None,
    ) -> None:
        super().__init__(scenario, properties, bounds)
        self.properties[-1] = no_raise or self.properties[-1]
        self.findings = Findings()
        self.proved: dict[Property, Verdict] = {}
        self.work_by_level: dict[int, int] = {}
        self._bounded: dict[Property, _Bounded] = {}
        self._series: list[_Series] = []
        self._last = Counts()
        self._is_outside = False
        self._graph: LocalGraph | None = None
        obstacle = obstacle_in(self)
        self._obstacles = {prop: obstacle or obstacle_of(prop) for prop in self.properties}
        self._constraint = bounds.within and MemoizedProperty("within", bound(bounds.within))
        self._functions = {
            prop: _parts_of(MemoizedProperty.of(prop))
            for prop in properties
            if not self._obstacles[prop] and prop.sort is not Sort.NO_RAISE
        }
        # The last one is only asked for if there is no other.
        self._asked = [*properties] or self.properties
        if not all(self._obstacles[each] or is_companion(each) for each in self._asked):
            try:
                self._start_series()
            except Declined as declined:
                self._obstacles = dict.fromkeys(self.properties, str(declined))

    def _start_series(self) -> None:
        constraint = self._constraint
        self._names = [*self.starts]
        if constraint is not None:
            self._names = [e for e in self._names if constraint(self.starts[e]).wrong is None]
        if not self._names:
            raise Declined("no initial state satisfies the state constraint")
        worlds = [self.starts[each] for each in self._names]
        graph = self._graph = LocalGraph(self, worlds)
        starts = [graph.states_of(each) for each in worlds]
        region = Region(graph, constraint, None)
        if any(region.exit_of(*each) for states in starts for each in enumerate(states)):
            raise Declined(NOT_PER_NODE)
        growth = None if self.bounds.has_size_bound else Growth.first(Sizes(graph), starts)
        for is_loose in (False,) if repeats_all(self.tables) else (True, False):
            own = growth and replace(growth, allowed={})
            self._series.append(_Series(Mode(graph, is_loose), own))

    # -- searching -------------------------------------------------------------------------------

    @property
    def work(self) -> int:
        """The work so far."""
        return sum(each.work for each in self._series)

    @property
    def is_active(self) -> bool:
        """Whether more work may decide a property."""
        return not self.is_full and any(map(self._wanted_by, self._series))

    @property
    def is_full(self) -> bool:
        """Whether it has stored `max_worlds` boxes and local states."""
        return self.bounds.max_worlds is not None and self._size >= self.bounds.max_worlds

    @property
    def _size(self) -> int:
        stored = [each.attempt.counts.stored for each in self._series if each.attempt]
        return max(stored, default=0) + (self._graph.local_states if self._graph else 0)

    def checks_all(self, properties: Collection[Property]) -> bool:
        """Return whether one mode is still checking all of `properties`."""
        wanted = (set(self._wanted_by(each)) for each in self._series)
        return not self.is_full and any(each.issuperset(properties) for each in wanted)

    @property
    def has_cut(self) -> bool:
        """Whether its own bound has cut a state, so that only a later attempt can be a proof."""
        has_widened = any(each.growth and each.growth.level for each in self._series)
        return has_widened or any(e.attempt and e.attempt.constraint.cuts for e in self._series)

    @property
    def has_resend(self) -> bool:
        """Whether it has seen a step whose messages keep a search of single states from ending."""
        return self._graph is not None and self._graph.has_resend

    def seems_endless(self) -> bool:
        """Return whether the local states seem to have no end, within the state constraint."""
        region = Region(self._series[0].mode.graph, self._constraint, None)
        # Once a field is known to grow, a weaker sign is enough.
        run = GreedyRun(region, self.starts[self._names[0]], repeat=self.has_cut)
        try:
            with _declining_hangs():
                return run.seems_endless()
        except Declined:
            return True

    def work_for_next_bound(self) -> float:
        """Estimate all its work until it has finished a wider bound than those that it has."""
        *earlier, last = self.work_by_level.values()
        if earlier:
            return last * last / earlier[-1]
        # The waiting sets must be expanded, and so must their successors.
        estimates = (
            attempt.work * (attempt.counts.stored / max(1, attempt.counts.expanded)) ** 2
            for series in self._series
            if (attempt := series.attempt) and attempt.work > last
        )
        return min(estimates, default=last)

    def stop_widening(self) -> None:
        """Free the states of its attempts. Do not call `advance` again."""
        for series in self._series:
            series.attempt = None

    def _wanted_by(self, series: _Series) -> list[Property]:
        return [
            each
            for each in self._asked
            if not (self._obstacles[each] or each in series.given_up or each in self.proved)
            if each not in self.findings.decided
        ]

    def mark_decided(self, properties: Collection[Property]) -> None:
        """Stop looking for a run for `properties`, because one is known."""
        self.findings.decided.update(properties)
        for attempt in (each.attempt for each in self._series if each.attempt):
            attempt.close([each for each in properties if not self._is_evidence(each)])

    def _is_evidence(self, prop: Property) -> bool:
        """Return whether each attempt looks for a run for `prop` again, to test its own bound."""
        needs_run = prop.sort is Sort.REACHABLE or prop.must_break
        return needs_run and not self.bounds.has_size_bound

    def advance(self, work: float) -> Iterator[None]:
        """Search until all its work so far is at least `work`. Yield after each small part."""
        while self.work < work and self.is_active:
            wanted = filter(self._wanted_by, self._series)
            series = min(wanted, key=lambda e: e.work * (1 if e.mode.is_loose else _LOOSE_SHARE))
            try:
                with _declining_hangs():
                    self._take_slice(series)
            except Declined as declined:
                series.given_up |= dict.fromkeys(self._wanted_by(series), str(declined))
                series.attempt = None
            self.mark_decided(self.findings.verdicts)
            yield
        check_hidden_state(self.scenario, self.tables)  # Before another search is misled.

    def _take_slice(self, series: _Series) -> None:
        attempt = series.attempt = series.attempt or self._next_attempt(series)
        work_before = attempt.work
        try:
            attempt.advance(_SLICE)
        finally:
            self._last = attempt.counts
            series.work += max(1, attempt.work - work_before)
        series.given_up |= attempt.undecidable
        if attempt.is_finished and not self.is_full:
            self._conclude(series, attempt)

    def _next_attempt(self, series: _Series) -> Attempt:
        wanted = self._wanted_by(series)
        functions = {
            prop: parts
            for prop, parts in self._functions.items()
            if prop in wanted or (self._is_evidence(prop) and prop in self.findings.decided)
        }
        region = Region(series.mode.graph, self._constraint, series.growth)
        return Attempt(self, self._names, series.mode, region, functions, self.findings)

    def _conclude(self, own: _Series, attempt: Attempt) -> None:
        """Record what the finished `attempt` of `own` has shown, and move on to a wider bound."""
        growth, cuts = attempt.region.growth, attempt.constraint.cuts
        left = [e for e in self.properties if e in attempt.open or e.sort is Sort.NO_RAISE]
        left = [each for each in left if each not in self.findings.decided]
        if growth is None or not cuts:
            self._is_outside = attempt.constraint.has_cut or len(self._names) < len(self.starts)
            self.proved |= {each: self._verdict_without_run(each) for each in left}
            own.attempt = None
            return
        proof = _Bounded(growth.level, bounded_proof(self.scenario, growth, cuts), attempt.open)
        for prop in left:
            if prop not in self._bounded or self._bounded[prop].level < growth.level:
                self._bounded[prop] = proof
        self.work_by_level.setdefault(growth.level, self.work)
        wider = growth.raised(cuts, max(1, growth.level // _LEVELS_PER_STEP))
        for series in self._series:
            if series is own or self._is_overtaken(series, attempt):
                series.attempt, series.growth = None, replace(wider, allowed={**wider.allowed})

    def _is_overtaken(self, series: _Series, finished: Attempt) -> bool:
        """Return whether the attempt of `series` can show no more than the `finished` one has."""
        assert series.growth is not None
        assert finished.region.growth is not None
        may_be_whole = series.attempt is not None and not series.attempt.constraint.cuts
        is_covered = finished.open.keys() >= set(self._wanted_by(series))
        is_behind = series.growth.level <= finished.region.growth.level
        return is_covered and is_behind and not may_be_whole

    # -- results ---------------------------------------------------------------------------------

    @property
    def has_raised(self) -> bool:
        """Whether a handler is known to raise, which leaves the states after that unexplored."""
        return any(each.sort is Sort.NO_RAISE for each in self.findings.decided)

    def _verdict_without_run(self, prop: Property) -> Verdict:
        if self.has_raised:
            return Unknown(prop, reason=HANDLER_RAISED)
        bounds = "the state constraint" if self._is_outside else ""
        if prop.sort is not Sort.REACHABLE:
            reduction = self.reduction_text(self.explored(None))
            unused = symmetry_notes(self.scenario, self.bounds, "by the search over sets of states")
            notes = coverage_note(self._series[0].mode.graph), *unused
            return Holds(prop, bounds=bounds, reduction=reduction, notes=notes)
        if bounds:
            return Unknown(prop, reason=f"not reached within {bounds}")
        return Broken(prop, reason="no reachable state satisfies it")

    def reduction_text(self, exploration: Exploration) -> str:
        return f"in {count_of(exploration.worlds, 'set')} of states" if exploration.complete else ""

    def explored(self, stopped: str | None) -> Exploration:
        """Return the counts of the last attempt, for a search that was `stopped` or has ended."""
        counts, steps = self._last, self._graph.steps if self._graph else 0
        return Exploration(
            worlds=min(counts.stored, self.bounds.max_worlds or counts.stored),
            steps=counts.successors + steps,
            depth=counts.depth,
            waiting=counts.waiting,
            outside=self._is_outside,
            stopped=stopped,
            counts_sets=True,
        )

    @property
    def size_text(self) -> str:
        """What it has stored, in words."""
        local_states = count_of(self._graph.local_states if self._graph else 0, "local state")
        return f"{count_of(self._last.stored, 'set')} of states and {local_states}"

    def obstacle(self, prop: Property) -> str:
        """Return why `prop` cannot be decided, or "" if it still may be."""
        reasons = [each.given_up.get(prop, "") for each in self._series]
        return self._obstacles[prop] or (reasons[-1] if all(reasons) and reasons else "")

    def notes_on(self, prop: Property, verdicts: Mapping[Property, Verdict]) -> tuple[Note, ...]:
        """Return the bound under which the undecided `prop` was proved, or why there is none.

        A bound does not count if a witness for `prop` that `verdicts` has reached is outside it.
        """
        if self.has_raised or self.obstacle(prop) or prop.sort in (Sort.REACHABLE, Sort.NO_RAISE):
            return ()
        bounded = self._bounded.get(prop)
        if bounded is None:
            text = f"the search over sets of local states had no proof after {self.size_text}"
            return (info(text if self.bounds.has_size_bound else f"{text}; {_UNBOUNDED}"),)
        beyond = [e for e in bounded.open if self._is_evidence(e) and not verdicts[e].unknown]
        if any(is_companion(each) and each.name == prop.name for each in beyond):
            return (info(f"it has nothing to check while {bounded.proof.text}"),)
        names = [each.name for each in beyond if not is_companion(each)]
        return (bounded.proof._replace(beyond=(*names,)).note,)

    def cut_off_warnings(self, verdicts: Mapping[Property, Verdict]) -> list[Note]:
        """Return the warnings of violations just outside `within`, unless `verdicts` has one."""
        return [note for prop, note in self.findings.cut_off.items() if not verdicts[prop].broken]

    def check_stateless(self) -> None:
        """Raise `PropertyError` if a property has another result for the same state now."""
        for parts in (*self._functions.values(), [self._constraint] if self._constraint else []):
            for part in parts:
                part.check_stateless()

    def report(
        self,
        exploration: Exploration,
        verdicts: Mapping[Property, Verdict],
        warnings: Sequence[str] = (),
    ) -> Report:
        if self._graph is not None:
            self.unseen_faults = (*covered_faults(self._graph),)
        if exploration.stopped != "interrupt":
            self.check_stateless()
        cut_off = self.cut_off_warnings(verdicts)
        report = super().report(exploration, verdicts, (*warnings, *cut_off))
        evaluations = sum(part.evaluations for parts in self._functions.values() for part in parts)
        return replace(report, evaluations=evaluations)


def longest_growth(search: CheckedSearch) -> int:
    """Return the most steps in which one field grows, in a run of `search` that heads for growth.

    It is a guess, for which any network is taken to be unordered.
    """
    tables = search.tables
    if tables.has_programs or tables.externals or search.bounds.coverage:
        return 0
    # Its steps may be impossible, so they must not count as coverage.
    search = CheckedSearch(search.scenario.with_new_tables(), [], search.bounds)
    start = next(iter(search.starts.values()))
    within = search.bounds.within
    constraint = within and MemoizedProperty("within", bound(within))
    try:
        with _declining_hangs():
            region = Region(LocalGraph(search, [start]), constraint, None)
            return GreedyRun(region, start, repeat=False).longest_growth()
    except Declined:
        return 0


@contextmanager
def _declining_hangs() -> Iterator[None]:
    try:
        with abandoning_calls(CALL_SECONDS_MAX):
            yield
    except AbandonedCall as call:
        raise Declined(f"{call} did not return, in a state that may be unreachable") from call


def _parts_of(function: MemoizedProperty) -> list[MemoizedProperty]:
    """Return the parts of a conjunction. Each reads fewer fields, and so has fewer combinations."""
    parts = getattr(function, "parts", None)
    return [function] if parts is None else [each for part in parts for each in _parts_of(part)]
