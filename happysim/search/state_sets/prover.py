"""Runs the search under the user's bound or under growing ones, and gives verdicts and notes."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.kernel.state_sets.contract import Counts
from happysim.model.note import Note, info
from happysim.search.checked_search import CheckedSearch
from happysim.search.option_notes import symmetry_notes
from happysim.search.property_checker import bound
from happysim.search.state_sets.attempt import Attempt, Findings
from happysim.search.state_sets.chosen_bound import bounded_proof
from happysim.search.state_sets.covered import coverage_note, covered_faults
from happysim.search.state_sets.endless_growth import GreedyRun
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.modes import Modes, RegionSearch, declining_hangs
from happysim.search.state_sets.obstacles import obstacle_in, obstacle_of
from happysim.search.state_sets.region import NOT_PER_NODE, Declined, Region
from happysim.search.state_sets.sizes import Sizes
from happysim.search.state_sets.widening import next_bound
from happysim.spec.bounded_proof import BoundedProof
from happysim.spec.determinism.hidden_state import check_hidden_state
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import HANDLER_RAISED
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.spec.witness import is_companion

# The search of the widest bound gets this many turns for each of a narrower one.
_TURNS_OF_WIDEST = 3
_UNBOUNDED = (
    "it needs more time, unless something grows that it cannot bound: a string, a float, a timer's "
    "data, a client's calls, or a number that only messages carry"
)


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
        self._modes: Modes | None = None
        # The widest bound is the first.
        self._searches: list[RegionSearch] = []
        self._turns = 0
        self._is_outside = False
        self._graph: LocalGraph | None = None
        obstacle = obstacle_in(self)
        self._obstacles = {
            prop: obstacle or obstacle_of(prop, self.tables) for prop in self.properties
        }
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
                self._start()
            except Declined as declined:
                self._obstacles = dict.fromkeys(self.properties, str(declined))

    def _start(self) -> None:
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
        self._modes = Modes(self, self._names, graph, self._functions, self.findings)
        growth = None if self.bounds.has_size_bound else Growth.uniform(Sizes(graph), starts)
        wanted = [prop for prop in self._asked if not self._obstacles[prop]]
        self._searches.append(self._search_within(growth, wanted))

    def _search_within(self, growth: Growth | None, wanted: Sequence[Property]) -> RegionSearch:
        assert self._graph is not None
        assert self._modes is not None
        region = Region(self._graph, self._constraint, growth)
        watched = [prop for prop in self._functions if self._is_evidence(prop)]
        return RegionSearch(self._modes, region, wanted, watched)

    # -- searching -------------------------------------------------------------------------------

    @property
    def work(self) -> int:
        """The work so far."""
        return self._modes.work if self._modes else 0

    @property
    def _last(self) -> Counts:
        return self._modes.last_counts if self._modes else Counts()

    @property
    def is_active(self) -> bool:
        """Whether more work may decide a property."""
        return not self.is_full and any(search.is_active for search in self._searches)

    @property
    def is_full(self) -> bool:
        """Whether it has stored `max_worlds` boxes and local states."""
        return self.bounds.max_worlds is not None and self._size >= self.bounds.max_worlds

    @property
    def _size(self) -> int:
        stored = [search.stored for search in self._searches]
        return max(stored, default=0) + (self._graph.local_states if self._graph else 0)

    def checks_all(self, properties: Collection[Property]) -> bool:
        """Return whether one mode is still checking all of `properties`."""
        if self._modes is None or self.is_full or any(map(self.obstacle, properties)):
            return False
        return self._modes.can_check_all(properties)

    @property
    def has_cut(self) -> bool:
        """Whether its own bound has cut a state, so that only a later attempt can be a proof."""
        return bool(self.work_by_level) or any(search.has_cut for search in self._searches)

    @property
    def has_resend(self) -> bool:
        """Whether it has seen a step whose messages keep a search of single states from ending."""
        return self._graph is not None and self._graph.has_resend

    def seems_endless(self) -> bool:
        """Return whether the local states seem to have no end, within the state constraint."""
        assert self._graph is not None
        region = Region(self._graph, self._constraint, None)
        # Once a field is known to grow, a weaker sign is enough.
        run = GreedyRun(region, self.starts[self._names[0]], repeat=self.has_cut)
        try:
            with declining_hangs():
                return run.seems_endless()
        except Declined:
            return True

    def work_for_next_bound(self) -> float:
        """Estimate all its work until it has finished a wider bound than those that it has."""
        *earlier, last = self.work_by_level.values()
        if earlier:
            return last * last / earlier[-1]
        left = (search.estimated_work() - search.work for search in self._searches)
        return self.work + min(left, default=0)

    def stop_widening(self) -> None:
        """Free the states of its attempts. Do not call `advance` again."""
        self._searches.clear()

    def mark_decided(self, properties: Collection[Property]) -> None:
        """Stop looking for a run for `properties`, because one is known."""
        self.findings.decided.update(properties)
        for search in self._searches:
            search.close(properties)

    def _is_evidence(self, prop: Property) -> bool:
        """Return whether each attempt looks for a run for `prop` again, to test its own bound."""
        needs_run = prop.sort is Sort.REACHABLE or prop.must_break
        return needs_run and not self.bounds.has_size_bound

    def advance(self, work: float) -> Iterator[None]:
        """Search until all its work so far is at least `work`. Yield after each small part."""
        while self.work < work and self.is_active:
            search = self._next_search()
            attempt = search.take_turn()
            self.mark_decided(self.findings.verdicts)
            if attempt is not None and not self.is_full:
                self._conclude(search, attempt)
            yield
        check_hidden_state(self.scenario, self.tables)  # Before another search is misled.

    def _next_search(self) -> RegionSearch:
        """Drop the searches that a wider one has overtaken, and return the one whose turn it is."""
        kept: list[RegionSearch] = []
        for search in self._searches:
            if not search.may_be_whole:
                search.close([prop for wider in kept for prop in wider.wanted])
            if search.is_active:
                kept.append(search)
        self._searches = kept
        self._turns += 1
        if self._turns % (_TURNS_OF_WIDEST + 1):
            return kept[0]
        return kept[-1]

    def _conclude(self, search: RegionSearch, attempt: Attempt) -> None:
        """Record what the finished `attempt` of `search` has shown, and go on to a wider bound."""
        growth = search.region.growth
        cuts = attempt.constraint.cuts
        left = [e for e in self.properties if e in attempt.open or e.sort is Sort.NO_RAISE]
        left = [each for each in left if each not in self.findings.decided]
        if growth is None or not cuts:
            self._is_outside = attempt.constraint.has_cut or len(self._names) < len(self.starts)
            self.proved |= {each: self._verdict_without_run(each) for each in left}
            for other in self._searches:
                other.close(left)
            return
        proof = _Bounded(growth.level, bounded_proof(self.scenario, growth, cuts), attempt.open)
        for prop in left:
            if prop not in self._bounded or self._bounded[prop].level < growth.level:
                self._bounded[prop] = proof
        self.work_by_level.setdefault(growth.level, self.work)
        wanted = [prop for prop in search.wanted if prop in left]
        wider = self._search_within(next_bound(growth, cuts), wanted)
        self._searches.insert(self._searches.index(search), wider)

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
            assert self._graph is not None
            notes = coverage_note(self._graph), *unused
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
        if self._obstacles[prop] or self._modes is None:
            return self._obstacles[prop]
        return self._modes.obstacle(prop)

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
        with declining_hangs():
            region = Region(LocalGraph(search, [start]), constraint, None)
            return GreedyRun(region, start, repeat=False).longest_growth()
    except Declined:
        return 0


def _parts_of(function: MemoizedProperty) -> list[MemoizedProperty]:
    """Return the parts of a conjunction. Each reads fewer fields, and so has fewer combinations."""
    parts = getattr(function, "parts", None)
    return [function] if parts is None else [each for part in parts for each in _parts_of(part)]
