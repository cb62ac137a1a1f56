"""Guided runs under a `Timing`: those of `adversary.py`, restarted from rarely seen states.

They use the archive of `search/guided/`, with coarse abstractions of their own. The *shape* of a
node is its flags, its timers and the order of the numbers that the properties read.

* The shapes of all nodes, and those of two.
* Two timers on different nodes that end at about the same time. The later one may be a lease that
  barely outlasts the other side's timeout, so a run from there isolates its node.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import islice
from math import inf
from typing import Any

from happysim.content.random_streams import floats
from happysim.model.choice import Choice, Kind
from happysim.model.timer import name_of
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided.archive import Archive, Share
from happysim.search.guided.checker import GuidedChecker
from happysim.search.guided.model import Model
from happysim.search.guided.stepper import Position, Stepper
from happysim.search.guided.values import Numbers
from happysim.search.liveness.labels import Labels
from happysim.search.run_checker import moves_a_process
from happysim.search.runs.work import CHECK, TIMED_STEP, call_work
from happysim.search.stages.coverage import handlers_run
from happysim.search.timing.adversary import Adversary, AdversaryState
from happysim.search.timing.plans import Follower, Manner, plan_of
from happysim.search.timing.steps import RESUME, Clocks, Moment, Steps, has_unbounded_link
from happysim.search.vacuity.observed_runs import ObservedRuns, faults_of, is_observed
from happysim.spec.coverage.goals import node_classes
from happysim.spec.evidence import STRIDE, Seen
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import RunKind, RunRules
from happysim.step.local_step import NodeState
from happysim.worlds.tables.rows import NOWHERE

# The probability that a run begins at an initial state, with new clocks.
_FROM_START = 0.08
# The least and the most steps of a run. Unless it is one of the long ones, it has a tenth of those.
_STEPS_MIN, _STEPS_MAX, _LONG = 15, 300, 0.1
# The probability that a run from any archived state isolates a node, and the steps of such a run.
_ISOLATES, _ISOLATION_STEPS = 0.12, 100
# The archive's families, with their shares.
_RACES, _SHAPES, _PAIRS = range(3)
_SHARES = {_RACES: Share(40), _SHAPES: Share(15), _PAIRS: Share(25)}
# A call that changes nothing costs this part of what it does in an untimed run, where few are made.
_IDLE_CALL = 0.1
# The steps of an episode, whose memory is bounded by them: of the first, and the most.
_EPISODE_MIN, _EPISODE_MAX = 10_000, 100_000


@dataclass(slots=True)
class _Position(Position):
    """A position whose `flight` is a `Moment`. Its length counts only the steps of new kinds."""

    size: int = 0

    @property
    def length(self) -> int:
        return self.size


class GuidedRuns:
    """An endless, deterministic series of guided runs that check the properties of `search`.

    `hits` has the name of the initial state and the schedule for each that was violated or reached.
    `work` estimates their cost; see `search/runs/work.py`. `last` has the last run's initial state,
    its `Steps` and its new states.
    """

    def __init__(self, search: CheckedSearch, seed: int) -> None:
        self._search = search
        self._seed = seed
        self.hits: dict[Property, tuple[str, tuple[Choice, ...]]] = {}
        self.runs = self.steps = self.work = self.depth = self._episodes = 0
        self._episode: _Episode | None = None
        self.handlers: set[str] = set()

    def run(self, properties: Sequence[Property]) -> None:
        """Make the next run, and check `properties`, the last of which is `no_handler_raises`."""
        episode = self._episode
        steps_max = min(_EPISODE_MAX, _EPISODE_MIN << self._episodes // 2)
        if (
            episode is None
            or episode.steps >= steps_max
            or {*episode.asked} - {*properties, *self.hits}
        ):
            self._episodes += 1
            draw = floats(self._seed, f"timed episode {self._episodes}")
            episode = self._episode = _Episode(self._search, properties, draw, self._episodes)
        steps, work = episode.steps, episode.work
        surcharges = episode.tables.surcharges
        charged = surcharges.total
        evaluations = surcharges.evaluations
        try:
            episode.run()
        except BaseException:
            self._episode = None
            raise
        self.runs, self.steps = self.runs + 1, self.steps + max(1, episode.steps - steps)
        surcharges.add_checks(episode.steps - steps, evaluations)
        self.work += TIMED_STEP + episode.work - work + surcharges.total - charged
        if answers := episode.convergence.new_answers():
            self._search.checker.answers.update(answers)
        self.depth = max(self.depth, episode.depth)
        self.hits, self.last = episode.hits | self.hits, episode.last
        # Listing the titles is slow, so it is done only after another handler has run.
        if (count := episode.count_handlers()) > episode.handlers_listed:
            episode.handlers_listed = count
            self.handlers |= {title for title, ran in handlers_run(episode.tables).items() if ran}

    @property
    def seen(self) -> Seen | None:
        """What happened in the last run, if that is observed."""
        observed, (_, steps, moments) = self._episode and self._episode.observed, self.last
        if not (steps and moments):
            return None
        if not is_observed(self.runs):
            # Faults are cheap to see, and a warning says that no run has injected one.
            return None if observed else faults_of(taken.choice for taken in moments[-1].steps())
        if not observed:
            return faults_of(steps.schedule_of(moments[-1]))
        states: list[Sequence[int]] = [each.states for each in moments[::-STRIDE]]
        return observed.seen(states, moments[-1].history, steps.schedule_of(moments[-1]))

    def forget(self, prop: Property) -> None:
        """Look for another schedule for `prop`."""
        del self.hits[prop]
        self._episode = None


class _Episode:
    """Runs that share one archive. Unless its `number` is 1, it has its own cache of steps."""

    def __init__(
        self, given: CheckedSearch, asked: Sequence[Property], draw: Any, number: int
    ) -> None:
        has_own_tables = number > 1 and not given.bounds.coverage
        scenario = given.scenario.with_new_tables() if has_own_tables else given.scenario
        search = CheckedSearch(scenario, asked[:-1], given.bounds)
        self.observed = ObservedRuns.of(search)
        self.asked, self._draw, self._names = asked, draw, [*search.starts]
        self.tables, self._checker = search.tables, search.checker_of(asked)
        model = Model([*search.starts.values()], GuidedChecker(self._checker, None, {}), False)
        self.convergence = model.checker.convergence
        self._stepper, self._archive = Stepper(model), Archive(draw)
        # A message that is lost for free stays in flight, so the run would never be quiescent.
        self._checks_ends = any(each.sort is Sort.QUIESCENT for each in asked)
        fair = [Labels(self.tables, each) for each in given.properties if each.is_of_liveness]
        self.last: tuple[str, Steps | None, list[Moment]] = "", None, []
        # Nor does an outage outlast a message whose latency has no bound.
        needs_losses = self._checks_ends or (bool(fair) and has_unbounded_link(self.tables))
        loses = needs_losses and self.tables.may_lose_in_outages
        self._adversaries = [
            Adversary(Steps(world, self._checks_ends or bool(fair), search.history), draw, loses)
            for world in search.starts.values()
        ]
        if fair:
            for each in self._adversaries:
                each.steps.fairness = fair[0]
        # By the `start` of a position: the index of its initial state.
        self._indexes = model.start_indexes
        self._call_work = call_work(search)
        self._shapes, self._shape = Numbers(), cache(self._shape_of)
        self._saved: AdversaryState | None = None
        self.hits: dict[Property, tuple[str, tuple[Choice, ...]]] = {}
        self.steps = self.depth = self.handlers_listed = 0
        for prop, (start, _) in model.found.items():
            self.hits[prop] = self._names[start], ()

    @property
    def work(self) -> int:
        calls = sum(each.steps.calls for each in self._adversaries)
        checks = CHECK * self._stepper.checks
        return TIMED_STEP * self.steps + self._call_work * calls + checks

    def count_handlers(self) -> int:
        """Return a number that grows whenever some node runs a handler for the first time."""
        return sum(process.handlers_run_count for _, process in node_classes(self.tables))

    def run(self) -> None:
        stepper, draw, size = self._stepper, self._draw, self._archive.size
        borrowed: Any = None if draw() < _FROM_START else self._archive.borrow()
        if borrowed is not None:
            stepper.at, inherited = borrowed[1]
        elif stepper.starts:
            first, inherited = stepper.starts[int(draw() * len(stepper.starts))], None
            adversary = self._adversaries[self._indexes[first.start]]
            moment = adversary.steps.first(adversary.clocks())
            stepper.learn(moment)
            stepper.at = self._position(moment, first, 0)
        else:
            return
        index = self._indexes[stepper.at.start]
        self.last = self._names[index], self._adversaries[index].steps, []
        adversary, start = self._adversaries[index], stepper.at.flight
        assert isinstance(start, Moment)
        left = _STEPS_MAX if draw() < _LONG else _STEPS_MAX // 10
        until, least = start.now + adversary.duration() * (1 + 2 * draw()), left - _STEPS_MIN
        if inherited is not None and inherited.holder == NOWHERE and draw() < _ISOLATES:
            inherited = inherited._replace(holder=adversary.involved(start))
        if inherited is not None and inherited.holder != NOWHERE:
            start = self._with_clocks(adversary, adversary.clocks(inherited.holder))
            inherited = AdversaryState({}, {}, holder=inherited.holder)
            ends = [last for _, last in start.timers[inherited.holder].values() if last < inf]
            left, least, until = _ISOLATION_STEPS, _ISOLATION_STEPS, max([until, *ends])
        for moment in adversary.run(start, inherited):
            self.steps, left = self.steps + 1, left - 1
            self.depth = max(self.depth, moment.depth)
            if not self._check(moment, adversary) or not left:
                break
            is_starving = any(name in moment.timers[slot] for slot, name in adversary.state.starved)
            if moment.now > until and left < least and not is_starving:
                break
        if borrowed is not None:
            self._archive.release(borrowed[0], self._archive.size > size)

    def _with_clocks(self, adversary: Adversary, clocks: Clocks) -> Moment:
        """Go to the state that the steps to the current one lead to with other `clocks`."""
        at: Any = self._stepper.at
        if clocks != at.flight.clocks:
            rules = RunRules(RunKind.TIMED, keeps_history=adversary.steps.keeps_history)
            follower = Follower(adversary.steps.world, self.asked[-1], rules)
            follower.steps = adversary.steps
            first = follower.first(clocks)
            again = follower.follow(first, plan_of(at.flight), Manner(True, True))
            points = [first, *islice(again, 2 * at.flight.depth)]
            self.steps += len(points)
            self._go_along(at.start, [each.moment for each in points])
        return self._stepper.at.flight  # type: ignore[return-value]

    def _go_along(self, start: int, path: list[Moment]) -> None:
        """Check the states `path` of a run from the initial state `start`, but archive none."""
        adversary = self._adversaries[self._indexes[start]]
        for first in self._stepper.starts:
            if first.start == start:
                self._stepper.learn(path[0])
                self._stepper.at = self._position(path[0], first, 0)
                for each in path[1:]:
                    last = self._stepper.at
                    if not self._check(each, adversary, is_new=False):
                        self._stepper.at = last
                        break

    def _position(self, moment: Moment, before: Position, size: int) -> _Position:
        flight: Any = moment
        return _Position(
            moment.states,
            flight,
            moment.fault_state,
            moment.history,
            before.start,
            before.memory,
            faults=moment.faults,
            has_crashed=before.has_crashed or bool(moment.path and moment.path.choice.is_crash),
            idle_calls=before.idle_calls,
            size=size,
        )

    def _check(self, moment: Moment, adversary: Adversary, is_new: bool = True) -> bool:
        """Check `moment`, and archive it if it `is_new`. Return whether the run can go on."""
        stepper, before, steps = self._stepper, self._stepper.at, adversary.steps
        assert moment.path is not None
        choice = moment.path.choice
        slot = steps.tables.slot_of.get(choice.node, NOWHERE)
        if moment.raised is not None:
            stepper.checker.check_raise(slot, moment.raised)
            self._note_hits(moment, steps, before.start)
            return False
        stepper.at = self._position(moment, before, moment.depth)
        if choice.kind in (Kind.DROP, Kind.DUPLICATE):
            slot = NOWHERE
        is_call = choice.source and steps.is_script[steps.tables.slot_of[choice.source]]
        if is_call and moment.states == before.states:
            stepper.at.idle_calls += _IDLE_CALL
        is_step = choice.kind not in (Kind.PAUSE, Kind.RESUME)
        moved = slot if moves_a_process(choice) else NOWHERE
        is_inside = not is_step or stepper.admit(before, moved, is_step=not moment.is_ignored)
        is_idle = self._checks_ends and not any(moment.timers)
        if is_inside and is_idle and all(each.has_come for each in steps.coming(moment)):
            stepper.check_end()
        if len(self._checker.findings) > len(self.hits):
            self._note_hits(moment, steps, before.start)
        if is_inside:
            self.last[2].append(moment)
            if is_new and slot != NOWHERE:
                self._observe(before, moment, slot, adversary)
        return is_inside

    def _note_hits(self, moment: Moment, steps: Steps, start: int) -> None:
        for prop in self._checker.findings:
            if prop not in self.hits:
                self.hits[prop] = self._names[self._indexes[start]], steps.schedule_of(moment)

    def _observe(self, before: Position, moment: Moment, slot: int, adversary: Adversary) -> None:
        self._saved, self._adversary = None, adversary
        old: Any = before.flight
        if moment.timers[slot] is not old.timers[slot] and slot in adversary.steps.nodes:
            self._observe_races(moment, slot, old.timers[slot])
        if moment.states[slot] == before.states[slot] and moment.faults == before.faults:
            return
        old_shape = self._shape(slot, before.states[slot])
        if self._shape(slot, moment.states[slot]) != old_shape or moment.faults != before.faults:
            self._observe_shapes(moment, slot)

    def _observe_shapes(self, moment: Moment, slot: int) -> None:
        steps, has_crashed = self._adversary.steps, self._stepper.at.has_crashed
        shapes = [
            (*self._shape(each, state), RESUME in moment.timers[each])
            for each, state in enumerate(moment.states)
        ]
        self._offer(_SHAPES, (*sorted(shapes[each] for each in steps.nodes), has_crashed))
        for other in steps.nodes:
            if other != slot:
                self._offer(_PAIRS, (shapes[slot], shapes[other]))

    def _shape_of(self, slot: int, state: int) -> tuple[int, int]:
        """Return the shape of a local state: a number for its fields, and one for its timers."""
        value = self.tables.states[slot].values[state]
        if not isinstance(value, NodeState):
            return slot, self._shapes[min(len(value.answers), 8), value.waiting]
        local, values = self._stepper.local(slot, state), self._stepper.model.values
        flags, numbers = [], [0]
        for part in local.parts:
            for column in part.columns.values():
                each = values.numbers.by_number[column.value]
                is_flag = type(each) is str or (isinstance(each, tuple) and each[:1] == (bool,))
                flags.append(
                    values.shape(column.sort, column.value).template if is_flag else each is None
                )
        read: Any = local.key
        numbers += [size for each in read[1:] if (size := values.measure(each)) is not None]
        ranks = map(sorted({*numbers}).index, numbers)
        timers = frozenset(map(name_of, value.timers))
        return self._shapes[value.status, *flags, *ranks], self._shapes[timers]

    def _observe_races(self, moment: Moment, slot: int, old: Mapping[str, Any]) -> None:
        """Offer the races of each timer that node `slot` has set, so that it is not in `old`."""
        nodes, timers = self._adversary.steps.nodes, moment.timers
        for name, (first, last) in timers[slot].items():
            near = (first - moment.now) // 8
            if old.get(name) == (first, last):
                continue
            for other in nodes:
                if other == slot:
                    continue
                for theirs, (_, late) in timers[other].items():
                    if abs(late - first) <= near and name_of(name) != name_of(theirs):
                        count = sum(timers[e].get(name, (inf,))[0] <= late + near for e in nodes)
                        self._offer(_RACES, (name_of(name), name_of(theirs), count), holder=other)

    def _offer(self, family: int, key: Hashable, holder: int = NOWHERE) -> None:
        """Offer the current state. A run from it isolates the node `holder`, if there is one."""
        at = self._stepper.at

        def save() -> Any:
            return at, self._adversary_state()._replace(holder=holder)

        self._archive.offer(family, _SHARES[family], key, at, save)

    def _adversary_state(self) -> AdversaryState:
        """Return a copy of the adversary's state, with only the times of pending steps."""
        if self._saved is None:
            state = self._adversary.state
            moment: Any = self._stepper.at.flight
            pending = {*(each[:4] for each in moment.flights)}
            times = {
                key: at
                for key, at in state.times.items()
                if at >= moment.now and (type(key[0]) is str or key in pending)
            }
            self._saved = AdversaryState(state.trouble, times, state.starved)
        return self._saved
