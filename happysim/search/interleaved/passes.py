"""The portfolio's breadth-first search, with the reductions that are sound and that pay.

It starts without partitions (`exhaustive/partitions.py`). Once it is large, it tries now and then
whether a search without dead messages (`exhaustive/dead_messages.py`) needs far fewer states for
the same depth, and if so becomes that search.

Both reductions rest on assumptions. If one is refuted, the kernel starts a new *pass* from the
initial states, which catches up with the last one before the search pauses again. So the caller
sees one search whose expanded states only grow, unless catching up takes many handler calls.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from dataclasses import replace
from itertools import takewhile

from happysim.kernel.contract import Exploration, Plan, Search
from happysim.sandbox.watchdog import interruptible
from happysim.search.exhaustive.dead_messages import ReducedModel, objection_to_reducing
from happysim.search.exhaustive.outlook import Frontier
from happysim.search.exhaustive.partitions import can_leave_out_partitions
from happysim.search.exhaustive.search import EXTERNAL_STOPS, Exhaustive
from happysim.search.property_checker import ReductionIsVisible
from happysim.search.runs.meter import Meter
from happysim.search.runs.sampler import marks
from happysim.spec.property import PropertyError, Sort

# Dropping dead messages saves states, not handler calls. So it is tried only with this many states
# for each call.
_STATES_PER_CALL = 16
# It pays if the same depth needs at most this part of the states. The gain grows with the depth.
_PART_LEFT = 1 / 2
# The growth of the search between two trials, and between two tests of the omitted messages.
_GROWTH = 4
# Such a test may make this many handler calls for each of the search's. It could need their square.
_CALLS_OF_TEST = 8
# A test, and a pass that catches up, may also make one call for this many states.
_STATES_PER_SPARE_CALL = 16
# There are at most this many trials, because each that fails is wasted.
_TRIALS_MAX = 4
# Dead messages are kept again if the repeated passes have cost this many times the search itself.
_REPEATS_MAX = 16


class Passes:
    """The `Search` of `plan` for the exhaustive `search`. Use it only inside its `searching`.

    It keeps dead messages at least until it has visited more than `head_start` states.

    Attributes:
        meter: The work of all passes.
        frontier: The history of the current pass.
        is_behind: Whether `advance` has returned early, because of its many handler calls.
    """

    def __init__(self, search: Exhaustive, plan: Plan, head_start: int) -> None:
        self._search, self._plan, self._head_start = search, plan, head_start
        self._deadline = time.perf_counter() + (plan.seconds or math.inf)
        self.meter = search.meter = Meter(len(search.tables.names))
        self.frontier = Frontier()
        self._pass: Search | None = None
        self._explored = Exploration()
        self._final: Exploration | None = None
        # The greatest depth of a pass that is known to have omitted no run.
        self._sure_depth = 0
        # The expanded states at which dead messages are next tried, or tested.
        self._next_test = 0
        self._trials_left = 0
        self.is_behind = False
        if _allows_reductions(search):
            search.set_reductions(can_leave_out_partitions(search), None)
            if _allows_dropping_messages(search, plan):
                self._trials_left = _TRIALS_MAX

    def advance(self, expanded: int | None = None) -> Exploration:
        """See `Search`."""
        assert expanded is not None
        calls_max = 2 * self.meter.calls + expanded // _STATES_PER_SPARE_CALL
        while True:
            try:
                current, pauses = self._current_pass(expanded)
                for pause in pauses:
                    self._record(current.advance(pause))
                    is_costly = self._search.reduced is not None and self.meter.calls > calls_max
                    self.is_behind = is_costly and pause < expanded
                    if _has_ended(self._explored) or self.is_behind:
                        break
            except ReductionIsVisible:
                self._start_over()
            except PropertyError:
                # A `quiescent` property may raise in a state that only seems to be quiescent.
                if self._search.reduced is None:
                    raise
                self._start_over()
            except MemoryError:
                self._pass = None  # A kernel that has raised cannot be finished.
                raise
            else:
                if not self._ends_pass(expanded):
                    return self._explored

    def stop(self) -> None:
        """End the search early, turn its findings into verdicts, and free its states."""
        with interruptible(math.inf):
            explored = self.finish()
            self._pass = None
            self._search.decide(explored, self._plan)
        self._final = replace(explored, path=Exploration().path)

    def finish(self) -> Exploration:
        """See `Search`."""
        if self._final is not None:
            return self._final
        if self._pass is None:
            self._discard_pass()
            return replace(self._explored, stopped="interrupt", depth=self._sure_depth)
        explored = self._pass.finish()
        if self._search.settled:
            return explored
        self._forget_unsure_findings()
        return replace(explored, stopped=explored.stopped or "interrupt", depth=self._sure_depth)

    def _current_pass(self, expanded: int) -> tuple[Search, list[int]]:
        """Return the current pass, or else a new one, and its pauses until so many are `expanded`.

        A new pass makes the earlier pauses too, because they fill the `frontier`.
        """
        self._search.settled = self._search.reduced is None
        done = self._explored.expanded
        if self._pass is None:
            self.frontier, done = Frontier(), 0
            self._pass = self._search.traversal(self._plan_from_now())
        earlier = takewhile(lambda each: each < expanded, pauses_of_search())
        return self._pass, [*(each for each in earlier if each > done), expanded]

    def _record(self, explored: Exploration) -> None:
        """Keep the counts of the current pass at a pause."""
        self._explored, meter = explored, self.meter
        if self._search.reduced is not None:
            meter.calls = max(meter.calls, self._search.reduced.calls)
        if explored.stopped is None:
            calls = meter.calls + meter.field_calls
            self.frontier.record(explored.expanded, explored.waiting, explored.depth, calls)

    def _plan_from_now(self) -> Plan:
        if self._plan.seconds is None:
            return self._plan
        return replace(self._plan, seconds=max(1e-9, self._deadline - time.perf_counter()))

    def _ends_pass(self, expanded: int) -> bool:
        """End the current pass if another must follow it, and return whether one must."""
        reduced = self._search.reduced
        if reduced is not None:
            return self._ends_reduced_pass(reduced, expanded)
        self._sure_depth = self._explored.depth
        reduced = self._trial() if self._is_trial_due() else None
        if reduced is None:
            return False
        self._keep_findings()
        self._search.set_reductions(self._search.hides_partitions, reduced)
        self._next_test = 0
        return True

    def _ends_reduced_pass(self, reduced: ReducedModel, expanded: int) -> bool:
        """Like `_ends_pass`. Test, if that is due, whether the omitted messages are dead."""
        search, explored = self._search, self._explored
        has_found = any(each not in search.decided for each in search.checker.findings)
        is_due = has_found or _has_ended(explored) or expanded >= self._next_test
        if explored.stopped in EXTERNAL_STOPS or not is_due:
            return False
        can_learn = self._can_learn(reduced)
        search.settled = can_learn and reduced.learn()
        if search.settled:
            self._sure_depth = max(self._sure_depth, explored.depth)
            self._next_test = _GROWTH * expanded
            # A kernel gives the path to a finding only after its pass has ended.
            if _has_ended(explored) or not has_found:
                return False
        else:
            has_forgotten = self._forget_unsure_findings()
            if explored.stopped == "worlds" or (explored.stopped == "done" and not has_forgotten):
                return False
        self._keep_findings()
        is_wasteful = self.meter.repeated_states > _REPEATS_MAX * max(explored.worlds, expanded)
        if is_wasteful or not can_learn:
            self._undo_one_reduction()
        return True

    def _can_learn(self, reduced: ReducedModel) -> bool:
        """Return whether testing the omitted messages costs no more than a few times the search."""
        states = self.meter.repeated_states + self._explored.worlds
        affordable = _CALLS_OF_TEST * self.meter.calls + states // _STATES_PER_SPARE_CALL
        return reduced.calls_to_learn() <= affordable

    def _keep_findings(self) -> None:
        """End the current pass, and turn its findings into verdicts."""
        assert self._pass is not None
        ended, self._pass = self._pass, None
        with interruptible(math.inf):
            self._explored = ended.finish()
            self._search.decide(self._explored, self._plan)
        self._discard_pass()

    def _start_over(self) -> None:
        """Replace a pass that has raised with one that omits less."""
        self._pass = None
        self._discard_pass()
        self._undo_one_reduction()

    def _discard_pass(self) -> None:
        """Count the work of a pass that has ended, and forget its states and its open findings."""
        search, explored = self._search, self._explored
        self.meter.repeated_states += explored.worlds
        self.meter.repeated_steps += explored.steps
        self._explored = replace(explored, path=Exploration().path)
        search.checker.reopen({each: search.checker.findings[each] for each in search.decided})

    def _forget_unsure_findings(self) -> bool:
        """Forget this pass's findings in quiescent states, and return whether there were any.

        An omitted message may enable a step in such a state.
        """
        findings, decided = self._search.checker.findings, self._search.decided
        unsure = [each for each in findings if each.sort is Sort.QUIESCENT and each not in decided]
        for each in unsure:
            del findings[each]
        return bool(unsure)

    def _undo_one_reduction(self) -> None:
        """Keep dead messages from now on or, if they are kept already, partitions too."""
        search = self._search
        search.set_reductions(search.hides_partitions and search.reduced is not None, None)
        self._trials_left = 0
        self.meter.restart()

    def _is_trial_due(self) -> bool:
        explored = self._explored
        return (
            self._trials_left > 0
            and not _has_ended(explored)
            and self._search.checker.is_local
            and explored.expanded >= self._next_test
            and explored.worlds > max(self._head_start, _STATES_PER_CALL * self.meter.calls)
            and not self.frontier.is_past_peak
        )

    def _trial(self) -> ReducedModel | None:
        """Search without dead messages to the last complete depth. Return its model if it pays."""
        search, explored = self._search, self._explored
        self._trials_left -= 1
        self._next_test = _GROWTH * explored.expanded
        reduced = ReducedModel(search.tables)
        checker, states_max = search.checker_of([]), math.ceil(_PART_LEFT * explored.expanded)
        for _ in range(_REPEATS_MAX):
            plan = replace(self._plan_from_now(), depth=explored.depth - 1, worlds=states_max)
            reduced.begin()
            starts = [reduced.numbers(each.numbers) for each in search.starts.values()]
            tried = search.kernel_for(plan).explore(search.as_model(reduced), starts, checker, plan)
            self.meter.repeated_states += tried.worlds
            self.meter.repeated_steps += tried.steps
            if tried.stopped == "interrupt":
                raise KeyboardInterrupt
            if tried.stopped is not None or not self._can_learn(reduced):
                return None
            if reduced.learn():
                return reduced
        return None


def pauses_of_search() -> Iterator[int]:
    """Yield the numbers of expanded states at which the search pauses: each a quarter more."""
    return marks(2, 1.25)


def _has_ended(explored: Exploration) -> bool:
    return not explored.waiting or explored.stopped is not None


def _allows_reductions(search: Exhaustive) -> bool:
    """Return whether `search` is one of untimed nodes, which needs only verdicts from its states.

    Coverage lists the faults that were injected, and a checkpoint must serve `bfs` too.
    """
    tables = search.tables
    is_plain = not (tables.has_programs or tables.declared.timing)
    return is_plain and not (search.bounds.coverage or search.checkpointed)


def _allows_dropping_messages(search: Exhaustive, plan: Plan) -> bool:
    """Return whether dropping dead messages is sound for `search`, and can save something."""
    tables = search.tables
    # On a causal network, each delivery advances a clock, so no message is dead.
    if tables.network.kind == "causal" or tables.externals or search.is_by_field(plan):
        return False
    if search.symmetry is not None or search.checker.converging:
        return False
    return objection_to_reducing(search.scenario, search.properties) is None
