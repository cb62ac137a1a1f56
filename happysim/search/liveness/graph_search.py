"""Exhaustive search for a liveness property or a monitor, which checks the graph as it grows.

So it finds a cycle near the start even if the state space is infinite. A cycle in part of the graph
is a cycle in the whole graph; only `Holds` needs all of it.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from functools import cached_property
from itertools import starmap
from typing import Any, cast

from happysim.content.plain_text import count_of
from happysim.model.note import Note, assumption, doubt, sampled, unexplored, vacuous
from happysim.search.exhaustive.outlook import Frontier, outlook_of
from happysim.search.exhaustive.verdict import infinite_space_advice
from happysim.search.guided.guided_search import GuidedSearch
from happysim.search.interleaved.shares import Shares, Spent
from happysim.search.liveness.call_graph import CallGraphs
from happysim.search.liveness.explorer import PlainExplorer, explorer_of
from happysim.search.liveness.graph import ASKED, HOT, Path
from happysim.search.liveness.stuck_search import stuck_work
from happysim.search.liveness.temporal_search import TemporalSearch
from happysim.search.liveness.temporal_turns import RandomLassos, TemporalTurns
from happysim.search.liveness.walk import Walk
from happysim.search.runs import work as prices
from happysim.search.runs.sampler import HEAD_START, Sampler
from happysim.search.stages.option_notes import symmetry_notes
from happysim.search.turn_loop import Turns, turn_of
from happysim.spec import gate
from happysim.spec.budget import Decision, Outlook
from happysim.spec.evidence_rule import vacuity_doubt
from happysim.spec.policy import LivenessSearch
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import HANDLER_RAISED, NO_START, Stop
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Unknown, Verdict

# The states expanded between two checks of the limits.
_WORLDS_PER_TICK = 256
# The same for programs, whose steps are slower.
_PROGRAM_WORLDS_PER_TICK = 16
# The graph is checked at this many states, and then each time it has grown by this factor.
_FIRST_CHECK, _GROWTH = 1024, 4
# The search for dead states gets a turn each time the graph has grown by this factor.
_PROBE_GROWTH = 1.5
# Interleaved random runs get one step for this many states.
_WORLDS_PER_RANDOM_STEP = 64
# The extra steps of random runs if undeliverable messages can pile up. They are taken once early,
# and once before a bounded verdict.
_STEPS_FOR_PILES = 2000
# The last turn of the search for dead states is at least as long as after this many states.
_LAST_TURN = 2048
# The native library packs a state's number and one flag into 32 bits.
_WORLDS_MAX = 2**31 - 1

# The work of the graph without call numbers, for each unit of the main graph's.
_CALL_GRAPH_SHARE = 1 / 2
# If a bound ends the main graph, that one gets as many states, up to this many. They are slow.
_CALL_STATES_MAX = 20_000

_CUTS_CALLS = "the bound cuts any livelock whose calls stay open, so check without it too"
_TOO_COARSE = "the view is not a sound abstraction: it merges states that behave differently"


def guided_for(search: TemporalSearch, how: LivenessSearch) -> Any:
    """Return the `guided()` strategy of `how` if it can check the property of `search`, or None."""
    prop = search.prop
    # Fairness rules hold some timers back, and guided runs would ignore that.
    is_safety = not (prop.is_of_liveness or prop.liveness.rules or search.tables.has_programs)
    return how.monitors if is_safety else None


class GraphSearch(TemporalTurns):
    """Grows the state graph of `search`, and looks for a fair cycle in it at intervals.

    Random runs and the search for dead states take turns with it, if the strategy's `how` has them.
    A monitor also gets guided runs, with the share that they have for an invariant.
    """

    def __init__(self, search: TemporalSearch, how: LivenessSearch) -> None:
        super().__init__(search, how)
        self.space = search.space
        self.graph = search.graph
        self.exploration = search.exploration
        self.explorer = explorer_of(self.space, self.graph)
        # Maps each initial state of the graph to its index in `search.initial_states`.
        self.starts: dict[int, int] = {}
        for at, (_, state) in enumerate(search.initial_states):
            self.starts.setdefault(self.explorer.start(state), at)
        # The evidence that the view is unsound, if there is any.
        self.view_error = ""
        self._shares = Shares(search, HEAD_START, is_by_field=False)
        self._guided: GuidedSearch | None = None
        # Random runs look for distant cycles. Those that they close have timers, as a rule.
        self._has_random_runs = how.runs is not None and not self.space.is_synchronous
        self._frontier = Frontier()
        self._level_end = 0
        self._is_checked = False
        self._call_graphs: CallGraphs | None = None

    def turns(self) -> Turns:
        search = self.search
        done = self.exploration
        if not search.initial_states:
            self._is_checked = True
            return
        next_check = next_probe = _FIRST_CHECK
        while self.graph.expanded < self.graph.worlds and not (search.found or done.stopped):
            yield
            self._expand()
            if not done.waiting or search.found or done.stopped:
                continue
            if self.graph.expanded >= next_check:
                self._look_for_lasso()
                self._begin_call_graphs()
                yield from self._call_graph_turn(_FIRST_CHECK)
                yield from self._random_turn(next_check // _WORLDS_PER_RANDOM_STEP)
                if next_check == _FIRST_CHECK:
                    yield from self._turn_for_piles()
                next_check *= _GROWTH
            if self.graph.expanded >= next_probe and self.seeks_dead_states:
                yield from self._dead_states_turn(self.bounds, next_probe)
                next_probe = math.ceil(next_probe * _PROBE_GROWTH)
            yield from self._call_graph_turn(_FIRST_CHECK)
            if guided := guided_for(search, self.how):
                yield from self._guided_turn(guided)
            if self._samplers and self.should_stop_states(self._graph_work, self._is_endless):
                yield from self._turns_without_graph()
        if search.found and self.graph.expanded < self.graph.worlds:
            done.stopped = "done"
        self.take_last_findings()
        yield from self._last_call_graph_turn()
        if (done.outside or done.depth_limited) and not done.stopped:
            yield from self._turn_for_piles()
        if self.space.is_synchronous and self.seeks_dead_states:
            yield from self._finish_timed_runs()
        yield from self._check_view()

    def _is_endless(self) -> bool:
        """Return whether the graph is of no more use. For liveness, it also finds the cycles."""
        return self._guided is not None and self.outlook() is Outlook.ENDLESS

    def _turns_without_graph(self) -> Turns:
        """Give the rest of the budget to the best kind of run."""
        runs = self._samplers[-1]
        for _ in runs.advance(sys.maxsize):
            self.search.found |= runs.found
            self.search.note_size(runs.runs, Unit.RUNS)
            yield
            if not self.wants_runs():
                break
        self.exploration.stopped = "budget"

    def _expand(self) -> None:
        """Expand the next few states of the graph."""
        graph = self.graph
        done = self.exploration
        tables = self.search.tables
        if graph.expanded == self._level_end:
            self._level_end = graph.worlds
            done.depth += 1
        is_last = done.depth == self.bounds.max_depth
        room = 0 if is_last else min(self.bounds.max_worlds or _WORLDS_MAX, _WORLDS_MAX)
        per_tick = _PROGRAM_WORLDS_PER_TICK if tables.has_programs else _WORLDS_PER_TICK
        meter = self.explorer.meter
        charged = tables.surcharges.total
        self.explorer.expand(min(self._level_end, graph.expanded + per_tick), room)
        meter.surcharge += tables.surcharges.total - charged
        done.worlds = graph.worlds
        done.steps = graph.steps
        done.waiting = graph.worlds - graph.expanded
        done.outside |= self.explorer.outside
        done.depth_limited = self.explorer.full and is_last
        if self.explorer.full and not is_last:
            done.stopped = "worlds"
        self._frontier.record(graph.expanded, done.waiting, done.depth, meter.calls)
        self._note_single_steps()

    def _turn(self, sampler: Sampler, work: int) -> Turns:
        """Make runs of `sampler` until all of them have cost `work`."""
        yield
        for _ in turn_of(sampler.advance(work), self.wants_runs):
            self.search.note_size(sampler.runs, Unit.RUNS)
            yield
        if self.search.found:
            self.exploration.stopped = "done"

    def _dead_states_turn(self, bounds: Bounds, states: int) -> Turns:
        """Give the search for dead states its share of so many `states` within `bounds`."""
        tables = self.search.tables
        if tables.declared.timing is not None:  # The timed check has such a search of its own.
            bounds = replace(bounds, max_worlds=min(states, bounds.max_worlds or states))
        return self._turn(self.dead_states, stuck_work(tables, bounds, states))

    @cached_property
    def _random_runs(self) -> RandomLassos:
        runs = RandomLassos(self.search, self.how.runs)
        self.participants.append(runs)
        return runs

    def _random_turn(self, steps: int) -> Turns:
        if self._has_random_runs and not self.search.found:
            yield from self._turn(self._random_runs, self._random_runs.work + steps)

    def _turn_for_piles(self) -> Turns:
        """Let random runs look for endless retries to an unreachable node.

        Their messages pile up, so they form no cycle in the graph and leave every bound.
        """
        if self.space.has_piles and self.search.prop.is_of_liveness:
            yield from self._random_turn(_STEPS_FOR_PILES)

    def _local_states(self) -> Iterator[tuple[int, int]]:
        """Yield the slot and the number of each local state that the graph has expanded."""
        for slot, states in enumerate(self.explorer.meter.states):
            for state in states:
                yield slot, state

    def _has_stale_calls(self) -> bool:
        """Return whether some call of the graph has a number that is never used again."""
        calls = self.space.calls
        return calls is not None and any(starmap(calls.count_stale, self._local_states()))

    def _cuts_cycles_of_calls(self) -> bool:
        """Return whether the bound may end runs that repeat, but for the numbers of their calls."""
        done = self.exploration
        calls = self.space.calls
        if calls is None or not (done.outside or done.depth_limited):
            return False
        # Any other bound would have left the graph infinite, if it had such a cycle.
        reads = [read[1:] for read in self.space.inside.all_reads()]
        if done.outside and calls.counts_calls(reads):
            return True
        return done.depth_limited and self._has_stale_calls()

    def _begin_call_graphs(self) -> None:
        if self._call_graphs is None and self._has_stale_calls():
            self._call_graphs = CallGraphs(self.search)

    def _call_graph_turn(self, states: int) -> Turns:
        """Grow the graphs without call numbers to so many `states`, and to their share of work."""
        graphs = self._call_graphs
        if graphs is None:
            return

        def is_due() -> bool:
            # A graph that is near its end will decide the property by itself.
            share = 0 if self._frontier.is_past_peak else _CALL_GRAPH_SHARE
            is_behind = graphs.states < states or graphs.budget_work < share * self._graph_work
            return is_behind and self.wants_runs()

        yield from turn_of(graphs.grow(), is_due)
        if self.search.found:
            self.exploration.stopped = "done"

    def _last_call_graph_turn(self) -> Turns:
        """Give the graphs without call numbers as many states as a bound has left the main one."""
        stopped = self.exploration.stopped
        if stopped == "worlds" or (stopped is None and self._cuts_cycles_of_calls()):
            self._begin_call_graphs()
            yield from self._call_graph_turn(min(_CALL_STATES_MAX, self.graph.worlds))
            if self._call_graphs is not None:
                self._call_graphs.check()

    def _guided_turn(self, policy: Any) -> Turns:
        tables = self.search.tables
        graph = self.graph
        spent = Spent(prices.MONITOR_STEP * graph.steps, graph.expanded, graph.worlds)
        if not (self._shares.for_waiting_states(spent) and self.wants_runs()):
            return
        if (runs := self._guided) is None:
            tables.states_in_order = [range(len(each)) for each in tables.states]
            runs = self._guided = self.cleanup.enter_context(closing(policy.sampler(self.search)))
            self.participants.append(runs)
        parts = self._shares.turn_of_guided(runs, spent)
        yield from turn_of(parts, lambda: self.wants_runs() and not runs.found)
        # A young search goes on, because it may find a shortest schedule.
        if not self._shares.is_young(spent):
            self.search.found |= runs.found

    def _finish_timed_runs(self) -> Turns:
        """Give the search for dead states a last turn, if the graph has decided nothing."""
        search = self.search
        done = self.exploration
        if done.stopped == "worlds" or (done.stopped is None and search.has_untimely_cycle):
            for _ in range(self.how.planned.runs if self.how.planned else 0):
                yield
                if not search.found:
                    search.random_run(self.how.planned, needs_proof=True)
            bounds = replace(self.bounds, within=None, max_depth=None)
            yield from self._dead_states_turn(bounds, max(done.worlds, _LAST_TURN))

    def _check_view(self) -> Turns:
        """Look for states that the view has merged although they differ, before it gives a pass."""
        is_open = self.view_error or self.exploration.stopped or self.search.has_untimely_cycle
        if not self.space.view or self.search.found or is_open:
            return
        for step in self.explorer.differences():
            if step:
                self.view_error = f"{_TOO_COARSE}; they differ in `{step}`"
                return
            yield

    def take_last_findings(self) -> None:
        """Check the graph once more, after it has stopped growing."""
        if self._is_checked or self.search.found or self.found or self.stopped == "memory":
            return
        if self.stopped == "interrupt":  # `_expand` may have been cut short.
            self._note_single_steps()
        if not self.search.found:
            self._look_for_lasso()
        self._is_checked = True

    # -- the budget ------------------------------------------------------------------------------

    def ask_budget(self) -> Decision:
        # A complete graph without such a cycle is a proof, of which only a last check is left.
        if self.graph.expanded == self.graph.worlds and not self.search.has_untimely_cycle:
            self.decision = Decision.GO_ON
            return self.decision
        return super().ask_budget()

    @cached_property
    def _call_price(self) -> int:
        return prices.budget_of_call(self.search)

    @property
    def budget_work(self) -> int:
        of_runs = super().budget_work
        of_calls = 0 if self._call_graphs is None else self._call_graphs.budget_work
        return self._graph_work + of_calls + of_runs + self._saved_work(of_runs)

    def _saved_work(self, of_runs: int) -> int:
        """Return the part of the budget that is not spent, after the work `of_runs`.

        Runs find most dead states early, so after half a budget their work counts double.
        """
        if not (self.seeks_dead_states and self.may_save_work()):
            return 0
        half: int = self.bounds.budget.limit // 2
        return min(max(0, of_runs - half), half // 2)

    @property
    def _graph_work(self) -> int:
        tables = self.search.tables
        is_native = self.space.is_of_worlds and not tables.joint
        step = prices.BUDGET_GRAPH_STEP if is_native else prices.BUDGET_PLAIN_GRAPH_STEP
        meter = self.explorer.meter
        of_graph = int(step * self.graph.steps) + self._call_price * meter.calls + meter.surcharge
        if is_native:
            of_graph += prices.BUDGET_GRAPH_MOVE * self.explorer.listed_moves
        return of_graph + prices.budget_of_programs(tables)

    def frontiers(self) -> list[Frontier]:
        return [self._frontier]

    def outlook(self) -> Outlook:
        search = self.search
        if search.has_untimely_cycle or search.tables.gap:
            return Outlook.ENDLESS
        if search.tables.has_programs:
            return Outlook.ENDING if self._frontier.is_past_peak else Outlook.UNCLEAR
        # A view merges states, and a patient timer does not fire while its messages are in flight.
        if search.space.view or search.prop.liveness.has_patience:
            return self._frontier.outlook
        return outlook_of(self._frontier, search.scenario, search.bounds.within)

    # -- counterexamples -------------------------------------------------------------------------

    def _note_single_steps(self) -> None:
        """Record a violation of the monitor, or an exception in a handler, if there was one."""
        first_violation, raising = self.explorer.first_violation, self.explorer.raising
        if first_violation is not None and (found := self._walk_to(first_violation)):
            self.search.note_monitor_violation(*found, shortest=self.space.view is None)
        found = None if raising is None else self._walk_to(raising[0])
        if found and (offer := found[1].raising()):
            self.search.note_raise(*found, offer)

    def _look_for_lasso(self) -> None:
        found = self.graph.lasso(len(self.starts), self.space.asks_at_start)
        if found is None:
            return
        start, stem, cycle = found
        walked = self._walk(start, [*stem, *cycle])
        if walked is not None and (lasso := walked[1].lasso(len(cycle))):
            self.search.note_lasso(walked[0], lasso)
        elif walked and self.space.is_synchronous and walked[1].needs_timing(len(cycle)):
            self.search.has_untimely_cycle = True
            self.search.probe(walked[0], walked[1].schedule)
        else:
            assert self.space.view, "a lasso of the graph is none of the protocol"
            steps = count_of(len(cycle), "step")
            self.view_error = f"{_TOO_COARSE}; a cycle of {steps} does not really repeat fairly"

    def _walk_to(self, world: int) -> tuple[str, Walk] | None:
        path = self.graph.path(len(self.starts), world)
        return path and self._walk(*path)

    def _walk(self, start: int, path: Path) -> tuple[str, Walk] | None:
        """Replay the graph's `path` from `start`. Return that initial state's name and the run.

        Return None if it cannot be replayed, which shows that the user's `view` abstraction merges
        states that behave differently.
        """
        space, (name, first) = self.space, self.search.initial_states[self.starts[start]]
        walk = Walk(space.unbounded(), first)
        for world, place in path:
            if space.view is None:
                walk.take(walk.offers[-1][place])
                continue
            assert isinstance(self.explorer, PlainExplorer)
            state = self.explorer.states[world]
            offer = space.offers(state)[place]
            after = space.take(state, offer)
            if after is None or not walk.take_like(offer, space.key(after)):
                self.view_error = f"{_TOO_COARSE}; they differ in `{offer.choice}`"
                return None
        return name, walk

    # -- the report ------------------------------------------------------------------------------

    @property
    def _samplers(self) -> list[Sampler]:
        return cast("list[Sampler]", self.participants)

    def conclude(self) -> Report:
        search = self.search
        if not search.initial_states:
            return search.conclude(Unknown(search.prop, reason=NO_START))
        search.found = self.found | search.found
        self.exploration.stopped = self.stopped or self.exploration.stopped
        verdict = self.verdict()
        warnings = [*self.vacuous(verdict.holds), *self.doubts_about_bound(), *self.limitations]
        notes = symmetry_notes(search.scenario, self.bounds, "by the graph search")
        report = search.conclude(replace(verdict, notes=(*verdict.notes, *notes)), *warnings)
        if not report[search.prop].unknown:
            return report
        return replace(report, runs_beside_graph=self.reported_runs)

    def verdict(self) -> Verdict:
        """Return the verdict for the case that no counterexample was found."""
        prop, done = self.search.prop, self.exploration
        limits = [f"depth {self.search.bounds.max_depth}"] if done.depth_limited else []
        bounds = " and ".join([*limits, "the state constraint"] if done.outside else limits)
        if why := self._undecided(bounds):
            return Unknown(prop, reason=why)
        # Each assumption in full, and in brief.
        assumed = {}
        if prop.is_of_liveness or prop.liveness.rules:
            assumed[f"under {prop.liveness.fairness}"] = prop.liveness.fairness
        if self.space.view:
            assumed["assuming the view is a sound abstraction"] = "a sound view"
        if bounds and prop.is_of_liveness:
            text = "no fair cycle lies inside the bound; runs that leave it were not checked"
            assumed[text] = "runs stay inside the bound"
        if self._cuts_cycles_of_calls():
            assumed[_CUTS_CALLS] = "no livelock of calls, which the bound would cut"
        note = assumption("; ".join(assumed), "; ".join(assumed.values())) if assumed else ""
        covered = gate.Covered(
            scenario=self.search.scenario,
            tables=self.search.tables,
            evaluators=self.search.evaluators,
            has_start=bool(self.search.initial_states),
            has_raised=bool(self.search.found),
            bounds=bounds,
            assumed=note,
        )
        return gate.verdict_on(prop, covered)

    def _undecided(self, bounds: str) -> str:
        search, graph, stopped = self.search, self.graph, self.exploration.stopped
        if search.found:
            return HANDLER_RAISED
        if self.view_error:
            return self.view_error
        runs = f" and {count_of(search.runs, 'random run')}" if search.runs else ""
        samplers = self._samplers
        runs += "".join(f" and {each.summary}" for each in samplers if each.summary)
        runs += "".join(f"; {each.outlook}" for each in samplers if each.outlook)
        if stopped is not None:
            has_advice = not (bounds or stopped == "worlds" or self.space.is_synchronous)
            remedy = infinite_space_advice(search.prop.scenario, ", or view=") if has_advice else ""
            # The graph alone cannot show that a cluster is stuck.
            made = sum(each.runs for each in samplers) if self.space.is_synchronous else None
            after = f" after {count_of(graph.worlds, 'state')}{runs}"
            if stopped == "budget":
                depth = count_of(max(0, self.exploration.depth - 1), "step")
                after += f"; the graph has every run of up to {depth}"
            return Stop(stopped, "", after, remedy, made).reason
        if search.has_untimely_cycle:
            return sampled(
                f"no dead state was found in {count_of(graph.worlds, 'state')}{runs}; "
                "the goal can be missed only while timers fire or faults go on, and timed runs "
                "cannot prove that it is not"
            )
        if bounds and search.suspicion:
            return f"no fair cycle lies inside {bounds}, but a timed run did not recover"
        is_never_reached = graph.count(HOT) == graph.worlds and (
            self.space.asks_at_start or graph.count(ASKED)
        )
        if self.space.stays:
            is_never_reached = not graph.count(ASKED)
        return f"every run leaves {bounds} before it reaches the goal" if is_never_reached else ""

    def doubts_about_bound(self) -> list[Note]:
        """Return a doubt if `within` has kept the search for dead states from some timed runs."""
        search, name = self.search, self.search.prop.name
        is_cut = self.exploration.outside and search.bounds.has_size_bound
        if search.found or not (self.space.is_synchronous and is_cut):
            return []
        text = (
            f"{name} was not checked on timed runs that leave the state constraint, as those of a "
            "stuck cluster often do"
        )
        answer = "remove within=, which eventual_synchrony() does not need"
        return [doubt(unexplored(text, subject=name), answer, waiver=f"bounded-liveness:{name}")]

    def vacuous(self, is_proved: bool) -> list[Note]:
        """Return a note if the property never had to wait for its goal; see `never_waited`."""
        search, graph, done = self.search, self.graph, self.exploration
        seen = sum(mark for mark in (ASKED, HOT) if graph.count(mark))
        is_own = not is_of_suite(search.scenario)
        is_accepted = done.stopped == "worlds" and search.scenario.bounds.unknown_passes and is_own
        if is_accepted or (done.stopped == "budget" and (is_own or not self._samplers)):
            scope = f" in {count_of(graph.worlds, 'state')}"
            if self.reported_runs:
                scope += f" and {count_of(self.reported_runs, 'run')}"
            return search.never_waited(seen | search.marks_in_runs, scope)
        if done.stopped:
            return search.never_waited(ASKED | HOT, "")
        if self.space.stays and not search.found and graph.count(ASKED) == graph.worlds:
            name, lack = search.prop.name, "true in every state"
            note = vacuous(f"{name} is {lack}", lack, name)
            return [vacuity_doubt(note, search.prop, "use always") if is_proved else note]
        is_bounded = done.depth_limited or done.outside
        return search.never_waited(seen, " within the bounds" if is_bounded else "", is_proved)
