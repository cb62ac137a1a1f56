"""Shrinks a simulated run by delta debugging of its *order*: its steps without their times.

Each candidate order is simulated (`ordered_run.py`), so the result is a run with times that the
scenario's delays and faults allow. The edits remove faults, processes, clients' operations, classes
of messages, stretches of steps, loops and idle time. The untimed shrinker proposes an order too.
In a suite, needless clients are silenced first (`suites/idle_clients.py`). Programs also get
simpler random draws (`draw_edits.py`), and a scheduler that delays nothing (`Pace`).

Candidates are tried in a fixed order and kept only if they are no longer, and the effort is counted
in steps, of which a large adopted object gets fewer. So shrinking terminates and is deterministic.
Only the last pass may add a few steps to a long run, in exchange for a fault.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import product
from math import inf

from happysim.content.garbage_collection import no_collection
from happysim.content.plain_text import count_of
from happysim.errors import HappysimError
from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.draws import PACE, Pace, draws_in
from happysim.model.external_control import children_stopped
from happysim.model.note import info
from happysim.model.program_node import is_program
from happysim.model.timing import Timing
from happysim.sandbox.intercept import patched
from happysim.search.runs.call_cost import simulated_step_cost
from happysim.search.schedule import follow_under, initial_world
from happysim.search.shrinking.deadline import TOO_COSTLY, Deadline, survives_memory_error
from happysim.search.shrinking.other_failures import with_other_failures
from happysim.search.shrinking.shrink import shrink, shrink_untimed
from happysim.search.validation import first_valid
from happysim.sim.lost_messages import losses
from happysim.sim.overtime import has_overtime
from happysim.sim.replay.fault_events import crashes_apart
from happysim.sim.runtime.event_queue import seconds_text
from happysim.spec.property import Sort
from happysim.spec.run_rules import SIMULATED, RunKind
from happysim.spec.suite import idle_in, is_of_suite, optional_clients
from happysim.spec.verdict import Broken, Verdict
from happysim.trace.timed import draw_edits
from happysim.trace.timed import order_edits as edits
from happysim.trace.timed.candidates import Candidates, Failure
from happysim.trace.timed.fault_episodes import episodes_of
from happysim.trace.timed.fault_limits import FaultLimits
from happysim.trace.timed.guided import arrivals_of, course_of
from happysim.trace.timed.link_limits import Links
from happysim.trace.timed.ordered_run import Order, Rules, Step, order_of

# The steps that all candidates together may take: a minimum, and a multiple of the run's length.
_EFFORT_MIN, _EFFORT_PER_STEP = 40_000, 3
# Shrinking of nodes that is not quick gets this many times as much.
_PATIENT_FACTOR = 4
# That minimum for the programs of a suite. A step of a published server takes about 5 ms.
_SERVERS_EFFORT_MIN = 4_000
# They stop earlier after so many steps without a gain, and so many runs.
_PATIENCE, _PATIENCE_RUNS = 8_000, 20
# Then so many steps are spent on cutting loops out of a run, if it has at most that many.
_LOOPS_EFFORT, _LOOPS_STEPS_MAX = 4_000, 200
# And so many on lowering the draws of its programs.
_DRAWS_EFFORT = 2_000
# For the first two, a step of programs under a timing counts as so many.
_PROGRAM_STEP = 16
# Quick shrinking of programs stops after so many steps without a gain, and so many runs.
_QUICK_PATIENCE, _QUICK_RUNS = 300, 6
# That many runs for the programs of a suite, where most edits of a pass fail.
_SERVERS_QUICK_RUNS = 14
# Quick shrinking needs the effort for so many candidates, which is about two for each pass.
_CANDIDATES_MIN = 32
# An adopted object is large if its step costs as much as this many ordinary ones.
_LARGE = 4
# The untimed shrinker proposes an order for a run of so many steps, and replays at most that many.
_PROPOSES_FOR, _PROPOSAL_EFFORT = range(12, 150), 20_000
# After the faults of a stuck run, so many steps are searched for their effect.
_EFFECT_STEPS = 40
# A pass runs again ahead of later ones once the cost has fallen by this part.
_GAIN = 0.25
# An edit is not tried if it removes less than one in so many steps.
_SHARE_MIN = 40
# At first, the calls and the packets of programs are removed in at most so many stretches.
_COARSE = 6
# A stuck candidate is first simulated for one part in so many of the fault-free period.
_SHORTCUT = 10
# So many runs are spent on the faults of a run that stays long.
_LAST_RUNS = 4

Progress = Callable[[tuple[Choice, ...]], None]


@patched()
@children_stopped()
@survives_memory_error
def shrink_in_time(
    broken: Verdict,
    *,
    progress: Progress | None = None,
    seconds: float | None = None,
    quick: bool = False,
) -> Broken:
    """Shrink the counterexample of a simulation to a shorter run that is possible in virtual time.

    Faults, steps of needless processes and idle time are removed. Timers, sleeps and messages get
    other delays from their ranges, and clients call when their scripts say. Faults of `randomly`
    are moved and shortened, while faults of `at` and user-defined faults keep their times. If the
    run cannot be repeated, it is returned as it is, with a note that says why.

    The counterexample to a liveness property ends at its cause. A note says that the goal then
    stays unmet until the deadline, and a replay goes on to that deadline.

    Args:
        broken: The verdict to shrink.
        progress: Called with each better schedule.
        seconds: A wall-clock limit. If it is reached, the result is the best run so far, and its
            `notes` say so.
        quick: Do less work, as `happysim check` and pytest do. A long run of programs or of large
            adopted objects, whose steps are slow, may then stay as it is, with a note.

    Raises:
        ValueError: If the verdict is not `Broken`.
    """
    if not isinstance(broken, Broken):
        raise ValueError(f"{broken!r} is not broken, so there is nothing to shrink")
    if broken.rules.kind is RunKind.TIMED:
        return shrink(broken, progress=progress, seconds=seconds, quick=quick)
    deadline = Deadline(seconds, quick)
    errors = broken.of.scenario.errors or {}
    if broken.reason in errors:
        # The live run may have noticed it some steps later.
        world = initial_world(broken.of.scenario, broken.start)
        run = follow_under(broken.rules, world, broken.schedule or (), broken.of)
        if run.wrong is not None and run.wrong in errors:
            broken = replace(broken, schedule=run.schedule, reason=run.wrong)
    if not broken.schedule:
        return broken
    with no_collection(broken.of.scenario.tables.has_programs):
        shrinker = _Shrinker(broken, progress, deadline)
        shrunk = first_valid(shrinker.run(), broken)
        return deadline.noted(with_other_failures(shrunk, shrinker.candidates.same_failure))


def _has_other_draws(one: Failure, other: Failure) -> bool:
    values = [[e.draw for e in draw_edits.draws_of(run.order)] for run in (one, other)]
    return values[0] != values[1]


class _Shrinker:
    """Shrinks the simulated counterexample `broken`. `best` is the cheapest failing run so far."""

    best: Failure

    def __init__(self, broken: Broken, progress: Progress | None, deadline: Deadline) -> None:
        self.broken, self.progress, self.deadline = broken, progress, deadline
        self.world = initial_world(broken.of.scenario, broken.start)
        self.course = broken.course or course_of(broken.schedule)
        self.schedule = crashes_apart(broken.schedule)
        self.faults = FaultLimits(broken, self.schedule, self.course)
        self.candidates = Candidates(broken, self.world, self.course, self.verdict)
        network = sum(each.kind in (Kind.DROP, Kind.DUPLICATE) for each in self.schedule)
        self.first_cost = len(broken.schedule) + len(episodes_of(self.schedule)) + network
        # Shrinking ends at the effort `patience`, unless the cost falls to `cost_wanted` by then.
        self.patience = self.quick_patience = self.cost_wanted = inf
        # A candidate may cost `slack` more than the best run if it has fewer faults.
        self.slack, self.has_proposed, self.idle = 0, False, idle_in(broken.of.scenario)
        self.has_programs = bool(self.world.tables.declared.programs)
        nodes = {node.name: node.kind for node in self.world.tables.nodes}
        self.programs = [name for name, kind in nodes.items() if is_program(kind)]
        self.scripts = [name for name in self.world.tables.names if name not in nodes]
        self.size_cost = simulated_step_cost(self.world)
        self.step_cost = _PROGRAM_STEP if self.has_programs else self.size_cost
        is_of_servers = self.programs and is_of_suite(broken.of.scenario)
        is_costly = is_of_servers and not self.candidates.is_of_liveness
        self.effort_min = _SERVERS_EFFORT_MIN if is_costly else _EFFORT_MIN
        if deadline.is_quick:
            self.effort_min //= self.size_cost
        elif not self.programs:
            self.effort_min = max(_EFFORT_MIN, _PATIENT_FACTOR * _EFFORT_MIN // self.size_cost)
        self.quick_runs = _SERVERS_QUICK_RUNS if is_costly else _QUICK_RUNS
        self.effort_max = self.effort_min + _EFFORT_PER_STEP * len(self.schedule)
        self.tried: set[tuple[object, ...]] = set()

    def run(self) -> Broken:
        if not self.faults.are_known:
            return self.unshrunk("it has a slow disk, and not exactly one SlowDisk gives its speed")
        if self.deadline.is_quick and self.affords_few_candidates():
            return replace(self.broken, notes=(*self.broken.notes, TOO_COSTLY))
        first = next(filter(None, self.repetitions()), None)
        if first is None:
            why = "its failure did not recur when its steps were simulated again"
            if self.candidates.is_of_liveness:
                why += "; it may stay stuck only through further losses or unlucky timers"
            return self.broken if self.deadline.has_passed() else self.unshrunk(why)
        self.keep(first)
        if self.candidates.is_of_liveness:
            self.shrink_stuck(self.shrink)
            self.shrink_stuck(self.show_the_effect)
            if has_overtime(self.course, self.broken.of) and not self.confirm_in_overtime(first):
                return self.unshrunk("its shorter runs only need more time to reach the goal")
        else:
            self.shrink()
            self.trade_faults_for_steps()
        # A run without steps has no times, so it would not be replayed as a simulation.
        best = self.best if self.best.schedule else first
        is_better = best.cost < self.first_cost or (self.slack and best.faults < first.faults)
        is_better = is_better or (best.cost == self.first_cost and _has_other_draws(best, first))
        return self.verdict(best) if best.schedule and is_better else self.broken

    def affords_few_candidates(self) -> bool:
        """Return whether the run is long, and its steps are too slow for shrinking to gain much.

        That is so for large objects, and for programs whose steps are merged already. Merging them
        takes one candidate and gains much. Most other edits fail.
        """
        if self.effort_max >= _CANDIDATES_MIN * len(self.schedule):
            return False
        if not self.programs:
            return self.size_cost >= _LARGE
        draws = (draw for choice in self.schedule for draw in draws_in(choice.drawing))
        return any(draw.site == PACE.site and draw.value == Pace.MERGED for draw in draws)

    def unshrunk(self, why: str) -> Broken:
        note = info(f"this run was not shrunk, because {why}")
        return replace(self.broken, notes=(*self.broken.notes, note))

    def shrink(self) -> None:
        self.run_passes()
        while self.remove_loops() or self.lower_draws():
            self.run_passes()

    def trade_faults_for_steps(self) -> None:
        """Remove the needless faults of a run that stays long, even if it gets a little longer.

        A node that is paused or down takes no steps, so such a fault can lower the cost.
        """
        if (steps := len(self.best.schedule)) > _LOOPS_STEPS_MAX:
            self.patience = self.effort_max = self.candidates.effort + _LAST_RUNS * steps
            self.slack, self.tried = steps // _SHARE_MIN, set()
            self.remove_faults(is_loss=False)

    def run_passes(self) -> None:
        """Run the passes until none gains anything. One that did not is left out for a while."""
        whole = (
            partial(self.remove_faults, is_loss=False),
            partial(self.remove_groups, edits.processes),
        )
        first: tuple[Callable[[], None], ...] = self.remove_the_middle, *whole
        if self.programs and not self.candidates.is_of_liveness:
            # Few runs of programs are affordable, so whole faults, clients and calls go first.
            first = (
                self.set_paces,
                partial(self.remove_parts, partial(edits.clients, names=self.scripts)),
                partial(self.remove_faults, is_loss=False),
                partial(self.remove_parts, partial(edits.calls, names=self.scripts), _COARSE),
                partial(self.remove_parts, partial(edits.deliveries, names=self.programs), _COARSE),
                self.push_draws,
                self.remove_the_middle,
                partial(self.remove_parts, partial(edits.calls, names=self.scripts)),
                partial(self.remove_parts, partial(edits.deliveries, names=self.programs)),
                partial(self.remove_groups, edits.processes),
            )
        passes: list[Callable[[], None]] = [
            self.silence_clients,
            *first,
            partial(self.remove_groups, edits.sorts),
            self.remove_clock_starts,
            self.follow_proposal,
            partial(self.edit_stretches, edits.cut, is_coarse=True),
            partial(self.remove_faults, is_loss=True),
            partial(self.edit_stretches, edits.hurried, is_coarse=True),
            partial(self.remove_groups, edits.operations),
            partial(self.edit_stretches, edits.cut, is_coarse=False),
            partial(self.edit_stretches, edits.hurried, is_coarse=False),
            self.remove_draws,
        ]
        # The cost at which each pass was last started.
        costs = [inf] * len(passes)
        while self.best.cost and self.may_go_on():
            gains = [1 - self.best.cost / each for each in costs]
            if not any(gains):
                return
            at = next(
                (at for at, gain in enumerate(gains) if gain > _GAIN), gains.index(max(gains))
            )
            costs[at] = self.best.cost
            passes[at]()

    def shrink_stuck(self, shrink: Callable[[], None]) -> None:
        """Call `shrink` with candidates that stop early in the fault-free period, to save steps.

        If the result does recover before the deadline, call it again without that shortcut.
        """
        candidates, first, until = self.candidates, self.best, self.course.until
        start = max(first.now, until if self.course.calm is None else self.course.calm)
        if not self.broken.of.liveness.stays:
            candidates.horizon = start + (until - start) // _SHORTCUT
        progress, self.progress = self.progress, None
        shrink()
        candidates.horizon, self.progress, self.cost_wanted = until, progress, inf
        confirmed = first if self.best is first else candidates.confirmed(self.best)
        self.keep(confirmed or first)
        if confirmed is None:
            self.effort_max, self.tried = candidates.effort + self.effort_min // 2, set()
            shrink()

    def confirm_in_overtime(self, first: Failure) -> bool:
        """Return whether a run was kept that stays stuck in overtime, as a replay demands.

        If the best run recovers there, shrink `first` again, and give overtime to each candidate.
        """
        self.candidates.gives_overtime = True
        if confirmed := self.candidates.confirmed(self.best):
            self.best = confirmed
        elif self.best is not first and (confirmed := self.candidates.confirmed(first)):
            self.effort_max, self.tried = self.candidates.effort + self.effort_min // 2, set()
            self.cost_wanted, self.candidates.required = inf, frozenset()
            self.keep(confirmed)
            self.shrink()
        return confirmed is not None

    def show_the_effect(self) -> None:
        """Extend a stuck run over the next steps that are of a new sort, such as a rejection.

        If the run has no fault, the cause is among those steps, however late they come.
        """
        best = self.best
        later = self.candidates.continuation(best)[: _EFFECT_STEPS if best.faults else None]
        seen, size = set(map(edits.sort_of, best.schedule)), 0
        for count, choice in enumerate(later, 1):
            if edits.sort_of(choice) not in seen:
                seen.add(edits.sort_of(choice))
                size = count
        if not size:
            return
        order = [*best.order, *order_of(later[:size], keeps_drops=False, now=best.now)]
        self.candidates.required = frozenset(
            seen - set(map(edits.sort_of, best.schedule)) - {(Kind.INVOKE, "")}
        )
        if found := self.candidates.failure(order, best.rules, self.first_cost - 1):
            self.effort_max, self.tried = self.candidates.effort + self.effort_min // 4, set()
            self.cost_wanted = inf
            self.keep(found)
            self.shrink()

    def repetitions(self) -> Iterator[Failure | None]:
        """Yield attempts to repeat the failure, first with the rules that suit it best."""
        kind, is_of_liveness = self.world.tables.network.kind, self.candidates.is_of_liveness
        order = order_of(self.schedule, keeps_drops=kind == "unordered")
        # A duplicating network records no losses.
        drops = inf if kind == "duplicating" else sum(e.kind is Kind.DROP for e in self.schedule)
        starts = tuple(filter(is_clock_start, self.schedule))
        for keeps_ties, has_tails in product((False, True), repeat=2):
            links = Links(self.broken, self.world, self.course, has_tails)
            # Losses that the order does not name would stand in for those that are removed from it.
            loses_freely = not is_of_liveness or kind != "unordered"
            rules = Rules(links, self.faults, drops, loses_freely, starts, self.idle)
            rules = replace(rules, keeps_ties=keeps_ties)
            for each in self.prefixes(order) if is_of_liveness else [order]:
                if self.may_go_on():
                    yield self.candidates.failure(each, rules, 2 * self.first_cost)

    def prefixes(self, order: Order) -> Iterator[Order]:
        """Yield ever longer starts of the `order` of a stuck run, which may end at its cause.

        They leave at least half of the fault-free period, in which a fair run must stay stuck.
        """
        calm = self.course.until if self.course.calm is None else self.course.calm
        times = [each.choice.at or 0 for each in order]
        faulty, most = (
            sum(at <= end for at in times) for end in (calm, (calm + self.course.until) // 2)
        )
        size = 8
        while size < most:
            yield order[:size]
            size = faulty if size < faulty < 3 * size else 3 * size
        yield order[:most]

    # -- edits -----------------------------------------------------------------------------------

    def silence_clients(self) -> None:
        """Silence each optional client of a suite that the violation does not need."""
        is_safety = not (self.candidates.is_of_liveness or self.candidates.needs_quiescence)
        if not is_safety:
            return
        for name in optional_clients(self.broken.of.scenario):
            order, rules = self.best.order, self.best.rules
            if steps := [each for each, _ in order if name in edits.processes(each)]:
                idle = tuple(sorted({*rules.idle, name}))
                self.attempt(edits.without(order, steps), replace(rules, idle=idle))

    def set_paces(self) -> None:
        """Let all programs run without delays, or else each one that the violation allows.

        The others keep their delays, and only take one step for each instant.
        """
        scenario = self.broken.of.scenario
        # A property of steps, or of earlier states, must see the states in between.
        sees_steps = self.broken.of.sort in (Sort.STEP_ALWAYS, Sort.MONITOR) or scenario.pasts
        pace = Pace.PROMPT if sees_steps and not is_of_suite(scenario) else Pace.MERGED
        if self.attempt_pace(pace, self.programs):
            return
        if pace is Pace.MERGED:
            delayed = [name for name in self.programs if name not in dict(self.best.rules.paces)]
            self.attempt_pace(Pace.RANDOM_MERGED, delayed, gain=1)
        for name in self.programs:
            self.attempt_pace(pace, [name])

    def attempt_pace(self, pace: Pace, programs: Collection[str], gain: int = 0) -> bool:
        """Try the best run with `pace` for the `programs`."""
        order, rules = self.best.order, self.best.rules
        paces = dict(rules.paces)
        changed = [name for name in programs if paces.get(name) is not pace]
        paces.update(dict.fromkeys(changed, pace))
        if pace is not Pace.PROMPT:
            order = edits.merged(order, changed)
        return self.attempt(order, replace(rules, paces=tuple(sorted(paces.items()))), gain)

    def push_draws(self) -> None:
        """Give all draws of each function their least values, or their greatest, to save steps."""
        for purpose in draw_edits.purposes(self.best.order):
            for is_greatest in (False, True):
                order = draw_edits.at_extreme(self.best.order, purpose, is_greatest)
                if self.attempt(order, gain=1):
                    break

    def remove_draws(self) -> None:
        """Delete stretches of draws, such as those of a request that was planned in advance."""
        size = len(draw_edits.draws_of(self.best.order)) // 2
        while size and self.may_go_on():
            orders = draw_edits.deletions(self.best.order, size)
            if not any(self.attempt(order, gain=1) for order in orders):
                size = size // 2 if size > 4 else size - 1

    def lower_draws(self) -> bool:
        """Lower each draw by a binary search, and return whether that saved steps.

        Simpler values are a gain too, so this has its own patience.
        """
        before, number = self.best.cost, 0
        if len(self.best.order) > _LOOPS_STEPS_MAX or not draw_edits.simplifiable(self.best.order):
            return False
        self.patience = self.candidates.effort + _DRAWS_EFFORT
        self.quick_patience = self.candidates.effort + _DRAWS_EFFORT // 2
        least = 0
        while (draws := draw_edits.simplifiable(self.best.order))[number:] and self.may_go_on():
            value = draw_edits.simpler_value(self.best.order, draws[number], least)
            if value is None:
                number, least = number + 1, 0
            elif not self.attempt(draw_edits.with_values(self.best.order, {draws[number]: value})):
                least = value + 1
        return self.best.cost < before

    def remove_the_middle(self) -> None:
        order = self.best.order
        if self.candidates.is_of_liveness:
            low, high = 0, len(order)
            while high - low > 1 + high // 16:
                middle = (low + high) // 2
                low, high = (low, middle) if self.attempt(order[:middle]) else (middle, high)
        cost = inf
        while self.best.cost < 0.9 * cost:
            cost = self.best.cost
            any(self.attempt(e) and self.best.cost < cost for e in edits.long_cuts(self.best.order))

    def remove_faults(self, is_loss: bool) -> None:
        """Remove the faults, or else the losses, that are not needed, by delta debugging."""
        size = len(self.best.order)
        while size:
            at, size = 0, min(size, len(self.removable(is_loss)))
            while size and (left := self.removable(is_loss))[at:] and self.may_go_on():
                order = edits.without(self.best.order, left[at : at + size])
                rules = self.best.rules
                self.attempt(order, replace(rules, loses_freely=rules.loses_freely and not is_loss))
                self.best = replace(self.best, rules=rules)
                if len(self.removable(is_loss)) >= len(left):
                    at += size
            size //= 2

    def remove_parts(self, parts_of: Callable[[Order], edits.Parts], most: float = inf) -> None:
        """Remove the needless parts that `parts_of` lists, in at `most` so many stretches."""
        total = size = len(parts_of(self.best.order))
        while size and size * most >= total:
            start = 0
            while (parts := parts_of(self.best.order))[start:] and self.may_go_on():
                steps = [choice for part in parts[start : start + size] for choice in part]
                if not self.attempt(edits.without(self.best.order, steps), gain=1):
                    start += size
            size = (size + 1) // 2 if size > 1 else 0

    def remove_clock_starts(self) -> None:
        """Make each clock exact, if the timing allows that and the run still fails."""
        least, most = (self.world.tables.declared.timing or Timing()).offsets
        if least <= 0 <= (most or 0):
            for start in self.best.rules.clock_starts:
                left = tuple(each for each in self.best.rules.clock_starts if each is not start)
                self.attempt(self.best.order, replace(self.best.rules, clock_starts=left))

    def removable(self, is_loss: bool) -> list[Choice]:
        choices = [each.choice for each in self.best.order]
        if is_loss:
            return [each for each in choices if each.kind is Kind.DROP]
        return [each for each in choices if (e := self.faults.event_of(each)) and e.is_start]

    def remove_groups(self, groups_of: Callable[[Choice], Collection[Hashable]]) -> None:
        """Try to remove all steps of each group that `groups_of` names, the largest first."""
        sizes = Counter(group for choice, _ in self.best.order for group in groups_of(choice))
        for group, size in sorted(sizes.items(), key=lambda each: (-each[1], repr(each[0]))):
            if size * _SHARE_MIN >= len(self.best.order):
                members = [each for each, _ in self.best.order if group in groups_of(each)]
                self.attempt(edits.without(self.best.order, members))

    def edit_stretches(self, edit: Callable[[Order, int, int], Order], is_coarse: bool) -> None:
        """Try `edit` on ever shorter stretches of steps: long ones if `is_coarse`, else short."""
        middle = len(self.best.order) // 12
        size = len(self.best.order) if is_coarse else min(middle, 3)
        while size > (middle if is_coarse else 0):
            stop = len(self.best.order)
            while stop > 0:
                self.attempt(edit(self.best.order, max(0, stop - size), stop))
                stop = min(stop - size, len(self.best.order))
            size = size // 2 if size > 4 else size - 1

    def remove_loops(self) -> bool:
        """Cut out whole rounds of periodic steps, and return whether that gained anything.

        A narrow race survives few other cuts, so this has its own patience.
        """
        before, cost = self.best.cost, inf
        end = self.candidates.effort + _LOOPS_EFFORT // self.step_cost
        self.patience = self.quick_patience = end
        while self.best.cost < cost and len(self.best.order) <= _LOOPS_STEPS_MAX:
            order, cost = self.best.order, self.best.cost
            for start, stop in edits.loops(order):
                if self.best.cost < cost or self.candidates.effort >= end or not self.may_go_on():
                    break
                self.attempt(edits.cut(order, start, stop))
        return self.best.cost < before

    def follow_proposal(self) -> None:
        """Try the order to which the untimed shrinker reduces the best run."""
        best = self.best
        if self.candidates.is_of_liveness or any(each.reading for each in best.schedule):
            return
        if self.has_proposed or len(best.schedule) not in _PROPOSES_FOR or not self.may_go_on():
            return
        self.has_proposed = True
        prop = self.candidates.subject(best.rules.idle)[0]
        # A property may read what an untimed run skips, such as the time or a cut.
        with suppress(HappysimError, ValueError):
            untimed = shrink_untimed(
                replace(self.broken, of=prop, schedule=best.schedule, reason=best.reason),
                Deadline(self.deadline.seconds_left),
                prove_worlds=1,
                effort_max=_PROPOSAL_EFFORT,
            )
            faults = [each.choice for each in best.order if each.choice.kind in FAULT_KINDS]
            order = []
            for choice, _ in order_of(crashes_apart(untimed.schedule), keeps_drops=False):
                like = (e for e in faults if (e.kind, e.node) == (choice.kind, choice.node))
                fault = next(like, choice)
                faults = [each for each in faults if each is not fault]
                order.append(Step(fault))
            self.attempt(order)

    # -- one candidate ---------------------------------------------------------------------------

    def may_go_on(self) -> bool:
        if self.has_programs and self.deadline.is_futile(
            self.candidates.effort, self.quick_patience
        ):
            return False
        effort = self.candidates.effort
        if effort >= self.patience or self.deadline.is_spent(effort, self.effort_max):
            return False
        return not self.deadline.has_passed()

    def attempt(self, order: Order, rules: Rules | None = None, gain: int = 0) -> bool:
        """Simulate `order`, keep its run if it fails and saves `gain`, and return whether so."""
        best, rules = self.best, rules or self.best.rules
        if not self.may_go_on() or (order, rules) == (best.order, best.rules):
            return False
        if rules.loses_freely:
            # A message that is not lost at once may still be in flight at the end.
            order = [each for each in order if each.choice.kind is not Kind.DROP]
        key = rules.loses_freely, rules.clock_starts, rules.idle, rules.paces, *order
        if key in self.tried:
            return False
        self.tried.add(key)
        found = self.candidates.failure(order, rules, best.cost + self.slack - gain)
        if found is None or (found.cost > best.cost and found.faults >= best.faults):
            return False
        self.keep(found)
        return True

    def keep(self, found: Failure) -> None:
        self.best = found
        if found.cost <= self.cost_wanted:
            self.cost_wanted = found.cost * (1 - 1 / _SHARE_MIN)
            now, steps = self.candidates.effort + found.later_steps, found.work
            self.patience = now + _PATIENCE // self.step_cost + _PATIENCE_RUNS * steps
            self.quick_patience = now + _QUICK_PATIENCE + self.quick_runs * steps
        # A schedule alone does not say which clients are idle.
        if self.progress and found.cost < self.first_cost and found.rules.idle == self.idle:
            self.progress(found.schedule)

    def verdict(self, best: Failure) -> Broken:
        schedule, notes = best.schedule, self.broken.notes
        prop, world = self.candidates.subject(best.rules.idle)
        if self.candidates.needs_quiescence:
            schedule = (*schedule, *losses(self.world, schedule, best.now, best.coming))
        if self.candidates.is_of_liveness:
            last, deadline = seconds_text(best.now), seconds_text(self.course.until)
            stays = (
                f"nothing improves after step {len(schedule)}, at {last} s: the goal is still "
                f"unmet at the deadline of {deadline} s, {count_of(best.later_steps, 'step')} later"
            )
            notes = (*notes, info(stays))
        arrivals = arrivals_of(follow_under(SIMULATED, world, schedule, prop), best.trips)
        course = replace(self.course, ends=best.ends, arrivals=arrivals)
        return replace(
            self.broken,
            of=prop,
            schedule=schedule,
            reason=best.reason,
            course=course,
            notes=notes,
            run_kind=RunKind.SIMULATED,
        )
