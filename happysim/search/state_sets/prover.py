"""Runs the search under the user's bound or under growing ones, and gives verdicts and notes."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple, final

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.kernel.state_sets.contract import Counts
from happysim.model.note import Note, info
from happysim.search.checked_search import CheckedSearch
from happysim.search.property_checker import bound
from happysim.search.runs.work import SECOND
from happysim.search.stages.option_notes import symmetry_notes
from happysim.search.state_sets.attempt import Attempt, Findings
from happysim.search.state_sets.bound_evidence import BoundEvidence, Limits
from happysim.search.state_sets.chosen_bound import bounded_proof, notes_on_bound
from happysim.search.state_sets.confirmation import UNCONFIRMED, disagreement
from happysim.search.state_sets.covered import coverage_note, covered_faults
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.idle import (
    NEVER_QUIESCENT,
    is_checked_when_idle,
    reaches_quiescence,
)
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.lowering import Lowering
from happysim.search.state_sets.modes import Modes, RegionSearch
from happysim.search.state_sets.obstacles import obstacle_in
from happysim.search.state_sets.region import NOT_PER_NODE, Region
from happysim.search.state_sets.run_sizes import exceeded
from happysim.search.state_sets.sizes import Quantity, is_of_calls, is_of_waits
from happysim.search.state_sets.widening import Widening
from happysim.search.vacuity.reached import Reached
from happysim.spec import gate
from happysim.spec.bounded_proof import BoundedProof, no_proof
from happysim.spec.determinism.hidden_state import check_hidden_state
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict
from happysim.spec.witness import is_companion

# The search of the widest bound gets this many turns for each of a narrower one.
_TURNS_OF_WIDEST = 3
# Runs are measured only after about as much work as that costs. A small proof needs none.
_WORK_BEFORE_EVIDENCE = SECOND // 12
# While evidence is missing, samples get at most this much work, and this part of all work.
_WORK_FOR_SAMPLES = SECOND // 3
_PART_FOR_SAMPLES = 1 / 8
# The sample inside the last bound is longer, because the verdict names the evidence that it misses.
_WORK_OF_LAST_SAMPLE = SECOND // 2
# An integer that is still cut at this limit may be a counter.
_HIGH_LIMIT = 3
_REAL_STEPS = Lowering()
_UNFINISHED = "even the smallest bound takes longer"
_UNBOUNDED = (
    "it needs more time, unless something grows that it cannot bound: a string, a float, a timer's "
    "data, a client's calls, or a number that only messages carry"
)


class _Bounded(NamedTuple):
    """A `proof`, and the `limits` of the quantities that its bound has cut."""

    proof: BoundedProof
    limits: Limits


@final
class Prover(CheckedSearch):
    """The search over the sets of local states of one `lowering`. `take_turn` gives it work.

    If it runs beside another search, `no_raise` is the `no_handler_raises` of that one, and
    `reached` records its guided runs. A lowering with other steps than the user's needs `real`, a
    search of the user's, which makes all runs.

    Attributes:
        found: The verdict on each property that it has violated or reached first.
        decided: The properties that have a run, from this search or another.
        proved: The verdict on each property for which a finished search has found no run.
        warnings: The note that a run has left a proof, if one has; see `confirmation.py`.
    """

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        no_raise: Property | None = None,
        reached: Reached | None = None,
        *,
        lowering: Lowering = _REAL_STEPS,
        real: CheckedSearch | None = None,
    ) -> None:
        super().__init__(lowering.scenario_of(scenario), properties, bounds)
        self.lowering = lowering
        self.reached = reached or Reached(properties)
        self._real = real or self
        self.properties[-1] = no_raise or self.properties[-1]
        self.findings = Findings()
        self.proved: dict[Property, Verdict] = {}
        self.found: dict[Property, Verdict] = {}
        self.decided: set[Property] = set()
        self.warnings: tuple[Note, ...] = ()
        self._bounded: dict[Property, _Bounded] = {}
        self._modes: Modes | None = None
        # The widest bound is the first.
        self._widenings: list[Widening] = []
        self._turns = 0
        self._work_at_start = 0
        # The work, with that of the guided runs, when it last confirmed a bounded proof.
        self._work_at_confirmation = 0
        self._is_outside = False
        self._graph: LocalGraph | None = None
        obstacle = obstacle_in(self)
        self._obstacles = {
            prop: obstacle or lowering.obstacle_of(prop, self.tables) for prop in self.properties
        }
        self._constraint = bounds.within and MemoizedProperty("within", bound(bounds.within))
        self._functions = {
            prop: lowering.parts_of(prop, self.tables)
            for prop in properties
            if not self._obstacles[prop] and prop.sort is not Sort.NO_RAISE
        }
        # The last one is only asked for if there is no other.
        self._asked = [*properties] or self.properties
        if not all(self._obstacles[each] or is_companion(each) for each in self._asked):
            try:
                self._start()
            except Declined as declined:
                self._obstacles = dict.fromkeys(self.properties, declined.reason)

    def lowered(
        self,
        properties: Collection[Property],
        lowering: Lowering,
        real: CheckedSearch | None = None,
    ) -> Prover:
        """Return a prover of some of its `properties` in `lowering`. It decides none by a run.

        The runs of its second witness are those of `real`, by default its own.
        """
        no_raise = self.properties[-1]
        prover = Prover(
            self.scenario,
            [*properties],
            self.bounds,
            no_raise,
            self.reached,
            lowering=lowering,
            real=real or self,
        )
        prover.began = self.began
        return prover

    def _start(self) -> None:
        constraint = self._constraint
        self._names = [*self.starts]
        if constraint is not None:
            self._names = [e for e in self._names if constraint(self.starts[e]).wrong is None]
        if not self._names:
            raise Declined("no initial state satisfies the state constraint")
        worlds = [self.starts[each] for each in self._names]
        graph = self._graph = self.lowering.graph_of(self, worlds)
        self._work_at_start = graph.work
        starts = [graph.states_of(each) for each in worlds]
        region = Region(graph, constraint, None)
        if any(region.exit_of(*each) for states in starts for each in enumerate(states)):
            raise Declined(NOT_PER_NODE)
        modes = self.lowering.modes_of(graph)
        self._modes = Modes(self, self._names, modes, self._functions, self.findings)
        growth = None if self.bounds.has_size_bound else self.lowering.first_bound(graph, worlds)
        wanted = self.wanted
        self._evidence = BoundEvidence(self._real, graph, self.reached)
        search = self._search_within(growth, wanted)
        self._widenings.append(Widening(search, wanted, self._search_within))

    @property
    def has_started(self) -> bool:
        """Whether the scenario and one of the properties are of a kind that it can prove."""
        return self._modes is not None

    @property
    def graph(self) -> LocalGraph:
        """Its steps. It has them if it `has_started`."""
        assert self._graph is not None
        return self._graph

    @property
    def wanted(self) -> list[Property]:
        """The properties that it was asked for and has tried, and that have no verdict yet."""
        done = self.decided | self.proved.keys()
        return [prop for prop in self._asked if prop not in done and self.has_tried(prop)]

    def _search_within(self, growth: Growth | None, wanted: Sequence[Property]) -> RegionSearch:
        assert self._modes is not None
        region = Region(self.graph, self._constraint, growth)
        goals = [goal for prop in wanted for goal in self._goals_beyond(prop)]
        return RegionSearch(self._modes, region, [*wanted, *dict.fromkeys(goals)])

    def _goals_beyond(self, prop: Property) -> list[Property]:
        """Return the reached goals and witnesses that have no run inside the proof of `prop`."""
        if prop not in self._bounded:
            return []
        limits = self._bounded[prop].limits
        goals = (goal for goal in self._functions if goal in self.decided and _needs_run(goal))
        return [goal for goal in goals if not self._evidence.is_inside(goal, limits)]

    # -- searching -------------------------------------------------------------------------------

    @property
    def work(self) -> int:
        """The work so far."""
        return self._work_at_start + (self._modes.work + self._evidence.work if self._modes else 0)

    @property
    def _searches(self) -> list[RegionSearch]:
        return [search for widening in self._widenings for search in widening.searches]

    @property
    def _last(self) -> Counts:
        return self._modes.last_counts if self._modes else Counts()

    @property
    def is_active(self) -> bool:
        """Whether more work may decide a property."""
        return not self.is_full and any(widening.is_active for widening in self._widenings)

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
        return bool(self._bounded) or any(search.has_cut for search in self._searches)

    @property
    def has_resend(self) -> bool:
        """Whether it has seen a step whose messages keep a search of single states from ending."""
        return self._graph is not None and self._graph.has_resend

    @property
    def has_bounded_proof(self) -> bool:
        """Whether it has finished a bound of its own."""
        return bool(self._bounded)

    @property
    def has_only_cut_counters(self) -> bool:
        """Whether a finished bound has cut no container, but an integer at a high value."""
        limits = [pair for bounded in self._bounded.values() for pair in bounded.limits.items()]
        of_data = {quantity: size for quantity, size in limits if not is_of_calls(quantity)}
        if any(quantity.is_length for quantity in of_data):
            return False
        return any(size >= self._high_limit(quantity) for quantity, size in of_data.items())

    def _high_limit(self, quantity: Quantity) -> int:
        """Return the limit at which a cut shows that `quantity` grows further than it seemed to."""
        ceiling = self._evidence.ceilings.get(quantity)
        return _HIGH_LIMIT if ceiling is None else max(_HIGH_LIMIT, ceiling.size)

    @property
    def lacks_evidence(self) -> bool:
        """Whether the bound of an undecided property is known to lack evidence."""
        wanted = (prop for widening in self._widenings for prop in widening.wanted)
        bounded = (prop for prop in wanted if prop in self._bounded)
        return any(self._evidence.lacks(prop, self._bounded[prop].limits) for prop in bounded)

    @property
    def least_raises(self) -> int:
        """How often it has raised each limit of its widest bound, at least."""
        return max((widening.least_raises for widening in self._widenings), default=0)

    @property
    def work_on_next_bound(self) -> int:
        """The work of its longest search that is under way."""
        searches = (search for widening in self._widenings for search in widening.searches)
        return max((search.work for search in searches), default=0)

    @property
    def work_left(self) -> float:
        """An estimate of its further work until it has finished a wider bound than it has."""
        return self._widenings[0].work_left() if self._widenings else 0

    def worth_of_next_bound(self) -> float:
        """See `Widening.worth`."""
        return self._widenings[0].worth() if self._widenings else 1

    def stop_widening(self) -> None:
        """Free the states of its attempts. Do not call `advance` again."""
        self._widenings.clear()

    def mark_decided(self, properties: Collection[Property]) -> None:
        """Stop looking for a run for `properties`, because one is known."""
        new = [prop for prop in properties if prop not in self.decided]
        self.decided.update(new)
        # A later attempt may look for a goal again, to test its own bound.
        self.findings.decided.update(prop for prop in new if not _needs_run(prop))
        self._close(new)

    def _close(self, properties: Collection[Property]) -> None:
        if properties:
            for widening in self._widenings:
                widening.close(properties)

    def take_proofs_of(self, other: Prover) -> bool:
        """Take over the new proofs and the warnings of `other`. Return whether it had a proof."""
        self.warnings = self.warnings or other.warnings
        done = self.decided | self.proved.keys()
        new = {prop: verdict for prop, verdict in other.proved.items() if prop not in done}
        self.proved |= new
        self._close(new)
        return bool(new)

    def reject_hidden_state(self) -> None:
        """Raise an error if a handler has changed hidden state, before another search is misled."""
        check_hidden_state(self.scenario, self.tables)

    def take_turn(self) -> None:
        """Search for a short while. Call it only while it `is_active`."""
        widening = self._next_widening()
        finished = widening.take_turn()
        self._take_findings(widening.search)
        attempts = widening.search.attempts if finished is None else [finished]
        for prop, why in self.lowering.obstacles_in(self.graph, attempts):
            self._give_up(self.properties if prop is None else [prop], why)
        if finished is not None and not self.is_full:
            self._conclude(widening, finished)
        self._close([prop for prop in widening.wanted if self.obstacle(prop)])

    def _give_up(self, properties: Collection[Property], why: str) -> None:
        self._obstacles |= dict.fromkeys(properties, why)
        self._close(properties)

    def _next_widening(self) -> Widening:
        """Drop the searches that a wider one has overtaken, and return the one whose turn it is."""
        kept: list[Widening] = []
        for widening in self._widenings:
            if kept and not widening.search.may_be_whole:
                widening.close([prop for wider in kept for prop in wider.wanted])
            if widening.is_active:
                kept.append(widening)
        self._widenings = kept
        self._turns += 1
        if self._turns % (_TURNS_OF_WIDEST + 1):
            return kept[0]
        return kept[-1]

    def _take_findings(self, search: RegionSearch) -> None:
        """Move the verdicts of the last turn, which was of `search`, to `found`."""
        verdicts = self.findings.verdicts
        for prop, verdict in verdicts.items():
            if prop not in self.decided:
                self.found[prop] = verdict
            if _needs_run(prop) and search.region.growth is not None:
                self._evidence.add_run(prop, verdict)
                self.findings.decided.discard(prop)
                search.close([prop])
        self.mark_decided(verdicts)
        verdicts.clear()

    def _conclude(self, widening: Widening, attempt: Attempt) -> None:
        """Record what the finished `attempt` has shown, and let `widening` go on from there."""
        growth = widening.search.region.growth
        cuts = attempt.constraint.cuts
        left = [e for e in self.properties if e in attempt.open or e.sort is Sort.NO_RAISE]
        left = [each for each in left if each not in self.decided and not self._obstacles[each]]
        if not left and self._obstacles[self.properties[-1]]:
            return
        if growth is None or not cuts:
            if not self._confirm(attempt, {}):
                return
            left = self._with_evidence_of_rest(left)
            self._is_outside = attempt.constraint.has_cut or len(self._names) < len(self.starts)
            self.proved |= self._verdicts_without_run(left)
            self._close(left)
            return
        limits = growth.limits(sorted(cuts, key=Quantity.sort_key))
        if not self._confirm(attempt, limits):
            return
        bounded = _Bounded(bounded_proof(self.scenario, growth, cuts), limits)
        for prop in left:
            if not exceeded(self._bounded.get(prop, bounded).limits, bounded.limits):
                self._bounded[prop] = bounded
        self._widen(widening, left, cuts, bounded.limits)

    def _with_evidence_of_rest(self, properties: Sequence[Property]) -> list[Property]:
        """Return `properties`, but give up those of quiescent states if no run reaches one."""
        of_rest = [prop for prop in properties if is_checked_when_idle(prop)]
        is_known = any(prop.sort is Sort.QUIESCENT for prop in self.decided)
        if of_rest and not (is_known or reaches_quiescence(self._real)):
            self._give_up(of_rest, NEVER_QUIESCENT)
        return [prop for prop in properties if not self._obstacles[prop]]

    def _confirm(self, attempt: Attempt, limits: Limits) -> bool:
        """Return whether real runs within `limits` stay inside the finished `attempt`.

        If they do not, none of its proofs can be trusted, so it withdraws them and gives up.
        """
        if self.has_raised:  # Then it proves nothing.
            return True
        work = self.work + self.reached.work
        if limits:  # Its bounds share one part of the work.
            work -= self._work_at_confirmation
            self._work_at_confirmation += work
        extent = self.lowering.extent_of(attempt, self._real.tables)
        warning = disagreement(self._real, extent, limits, self.reached, work)
        if warning is None:
            return True
        self.warnings = (warning,)
        self._obstacles = dict.fromkeys(self.properties, UNCONFIRMED)
        self.proved.clear()
        self._bounded.clear()
        self.stop_widening()
        return False

    def _widen(
        self, widening: Widening, proved: Collection[Property], cuts: Limits, limits: Limits
    ) -> None:
        """Go on to a wider bound with the properties that are `proved` within `limits`."""
        # A witness goes along with the invariants.
        main = [prop for prop in widening.wanted if not is_companion(prop)] or widening.wanted
        if not any(prop in proved for prop in main):
            return
        # The other modes stay at this bound if they may still show more there.
        behind = Widening(widening.search, widening.wanted, self._search_within)
        self._widenings.insert(self._widenings.index(widening) + 1, behind)
        widening.wanted = [prop for prop in widening.wanted if prop in proved or prop not in main]
        evidence = self._evidence
        if self.work >= _WORK_BEFORE_EVIDENCE:
            self._update_evidence()
        work_max = _WORK_FOR_SAMPLES + _PART_FOR_SAMPLES * self.work
        widening.widen(cuts, evidence.needed(widening.wanted, limits, work_max), evidence.ceilings)

    def _update_evidence(self) -> None:
        """Find out what runs reach without a bound, and let later attempts look for it too."""
        for companion in self._evidence.update():
            self._functions[companion] = self.lowering.parts_of(companion, self.tables)
            self.decided.add(companion)

    # -- results ---------------------------------------------------------------------------------

    @property
    def has_raised(self) -> bool:
        """Whether a handler is known to raise, which leaves the states after that unexplored."""
        return any(each.sort is Sort.NO_RAISE for each in self.decided)

    def _verdicts_without_run(self, properties: Sequence[Property]) -> dict[Property, Verdict]:
        lowered = self.lowering.notes_on_proof(self.tables)
        unused = symmetry_notes(self.scenario, self.bounds, "by the search over sets of states")
        covered = gate.Covered(
            scenario=self.scenario,
            tables=self.tables,
            evaluators=self.evaluators,
            has_start=bool(self._names),
            has_raised=self.has_raised,
            subsumes=gate.Subsumes.LOSSES,
            bounds="the state constraint" if self._is_outside else "",
            reduction=self.reduction_text(self.explored(None)),
            covers=self.lowering.covered_text(self.tables),
            notes=(coverage_note(self.graph), *unused, *lowered),
        )
        return gate.verdicts_on(properties, covered)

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

    def can_offer_bound(self, prop: Property) -> bool:
        """Return whether it has a bound for `prop` that does not limit the calls."""
        bounded = self._bounded.get(prop)
        return bounded is not None and not any(map(is_of_waits, bounded.limits))

    def has_tried(self, prop: Property) -> bool:
        """Return whether `prop` and its scenario are of a kind that it can prove."""
        return not self._obstacles[prop]

    def notes_on(self, prop: Property, verdicts: Mapping[Property, Verdict]) -> tuple[Note, ...]:
        """Return the bound under which the undecided `prop` was proved, or why there is none.

        A bound is offered only if it contains the evidence that runs have reached without it,
        those of `verdicts` included.
        """
        if self.has_raised or prop.sort in (Sort.REACHABLE, Sort.NO_RAISE):
            return ()
        if is_companion(prop) or (self.obstacle(prop) and prop not in self._bounded):
            return ()
        if prop not in self._bounded:
            text = f"the search over sets of local states had no proof after {self.size_text}"
            if self.bounds.has_size_bound:
                return (info(text),)
            return (no_proof(f"{text}; {_UNBOUNDED}", _UNFINISHED),)
        proof, limits = self._bounded[prop]
        self._update_evidence()
        goals = [goal for goal in verdicts if _needs_run(goal) and not verdicts[goal].unknown]
        for goal in goals:
            if not self._evidence.is_inside(goal, limits):
                self._evidence.add_run(goal, verdicts[goal])
        self._evidence.sample_within(limits, self._bounded, _WORK_OF_LAST_SAMPLE)
        names = [goal.name for goal in self._goals_beyond(prop) if not is_companion(goal)]
        lacks = self._evidence.lacks(prop, limits)
        finite = {} if lacks else self._evidence.finite_sizes_above(limits)
        notes = notes_on_bound(self.scenario, proof.changed(beyond=(*names,)), lacks, finite)
        return (*notes, *self.reached.notes)

    def cut_off_notes(self, verdicts: Mapping[Property, Verdict]) -> list[Note]:
        """Return the notes on violations just outside `within`, unless `verdicts` has one."""
        return [note for prop, note in self.findings.cut_off.items() if not verdicts[prop].broken]

    @property
    def evaluators(self) -> list[gate.Evaluator]:
        """See `CheckedSearch`."""
        evaluators = super().evaluators
        for parts in self._functions.values():
            evaluators += parts
        if self._constraint:
            evaluators.append(self._constraint)
        return evaluators

    def report(
        self,
        exploration: Exploration,
        verdicts: Mapping[Property, Verdict],
        warnings: Sequence[str] = (),
    ) -> Report:
        if self._graph is not None:
            self.unseen_faults = (*covered_faults(self._graph),)
        cut_off = self.cut_off_notes(verdicts)
        report = super().report(exploration, verdicts, (*warnings, *cut_off, *self.warnings))
        evaluations = sum(part.evaluations for parts in self._functions.values() for part in parts)
        return replace(report, evaluations=evaluations)


def _needs_run(prop: Property) -> bool:
    """Return whether `prop` passes only if some run decides it."""
    return prop.sort is Sort.REACHABLE or prop.must_break
