"""Chooses the free messages by trial, within a small bound whose proof is known.

Each kind in turn is made free. It stays free if the proof stands and has fewer boxes. A kind that
the protocol relies on, such as a vote, raises an alarm after a few boxes. Others add so many local
states that they do not pay.

A test can force any kinds with `Modes.use(FreeMode(...))`, and take its resets from `resets_for`.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Collection, Generator, Hashable, Iterator

from happysim.kernel.state_sets.contract import NONE
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.attempt import SLICE, Attempt
from happysim.search.state_sets.dead_fields import resets_for
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.free_messages import FreeMode, Refuted, kind_of
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.model import Mode
from happysim.search.state_sets.region import Region
from happysim.search.state_sets.sizes import Sizes
from happysim.spec.property import Property
from happysim.step.script_process import ScriptProcess

# A proof with fewer boxes says too little about a wider bound.
_BOXES_MIN = 100
# With fewer than this, it may not test the property, and a kind that the protocol relies on could
# pass. Then only refusals are tried, and the messages from and to clients.
_BOXES_FOR_ANY_KIND = 1000
# A kind is a refusal if this part of its sends answer a request that changes nothing.
_STALE_PART = 0.9
# A kind that has not paid is tried again on a proof with this many times the boxes.
_BOXES_FOR_RETRIAL = 20
# A kind must leave at most this part of the boxes.
_BOXES_LEFT_MAX = 0.9
# It may multiply the local steps by at most this factor, and add this many more.
_STEPS_GROWTH_MAX = 1.5
_FEW_STEPS = 500
# A trial may have the work of the known proof, which had to call the handlers, and at least this.
_WORK_MIN = SECOND // 20
# Trials get as much work as the other attempts, if their bound leaves out this part of the local
# states. Otherwise it may be nearly as costly as the whole, and they get the small share.
_PART_OUTSIDE_MIN = 1 / 4
_SMALL_SHARE = 1 / 16
# So they do after this much work. A new mode must then halve the boxes, because it starts over.
_CHEAP_WORK = 3 * SECOND // 2
_BOXES_LEFT_IF_LATE = 0.5

_NewAttempt = Callable[[Mode, Region, Collection[Property]], Attempt]


class Trials:
    """Tries kinds of message, in attempts that `new_attempt` makes.

    Attributes:
        chosen: The best mode that the trials have found, until its reader resets this.
        work: The work so far.
    """

    def __init__(self, new_attempt: _NewAttempt) -> None:
        self.chosen: FreeMode | None = None
        self.work = 0
        self._is_narrow = True
        self._new_attempt = new_attempt
        self._steps: Iterator[None] | None = None
        # The boxes of a proof on which each kind is tried next. None stands for the dead fields.
        self._boxes_needed: dict[Hashable, float] = {}

    @property
    def is_active(self) -> bool:
        """Whether trials are under way."""
        return self._steps is not None

    @property
    def share(self) -> float:
        """The work that is due to it now, for each unit of the other attempts'."""
        return 1 if self._is_narrow and self.work < _CHEAP_WORK else _SMALL_SHARE

    def take_turn(self) -> None:
        """Do a slice of work. Raises `Declined`, which ends these trials."""
        steps = self._steps
        assert steps is not None
        self._steps = None
        for _ in steps:
            self._steps = steps
            break

    def offer(self, proof: Attempt) -> None:
        """Begin trials within the bound of the finished attempt `proof`, if that is worth it."""
        if not self.is_active and proof.counts.stored >= _BOXES_MIN:
            self._steps = self._choose(proof)

    def begin_inside(self, attempt: Attempt) -> None:
        """Begin trials within a narrower bound than that of the unfinished `attempt`."""
        self._steps = self._choose_inside(attempt)

    def _choose_inside(self, whole: Attempt) -> Iterator[None]:
        """Choose within ever wider bounds, until one is large and has all kinds of `whole`."""
        graph = whole.mode.graph
        sizes = Sizes(graph)
        starts = [start.states for start in whole.starts]
        mode = Mode(graph, whole.mode.is_loose)
        level = 1
        while True:
            region = Region(graph, whole.region.constraint, Growth.uniform(sizes, starts, level))
            self._is_narrow = _part_outside(whole, region) >= _PART_OUTSIDE_MIN
            proof = self._new_attempt(mode, region, whole.invariants)
            try:
                while not proof.is_finished:
                    yield from self._take_slice(proof)
            except Refuted as refuted:
                mode = refuted.weaker
                continue
            if not proof.constraint.cuts:
                return
            mode = yield from self._choose(proof)
            if proof.counts.stored >= _BOXES_FOR_ANY_KIND and _kinds_in(proof) >= _kinds_in(whole):
                return
            level += max(1, level // 2)

    def _is_due(self, kind: Hashable, proof: Attempt) -> bool:
        """Return whether to try `kind` on `proof`. If so, its next trial needs a larger one."""
        if proof.counts.stored < self._boxes_needed.get(kind, _BOXES_MIN):
            return False
        self._boxes_needed[kind] = _BOXES_FOR_RETRIAL * proof.counts.stored
        return True

    def _choose(self, proof: Attempt) -> Generator[None, None, Mode]:
        """Return the best mode for the finished `proof`. If that is another, set `chosen`."""
        graph = proof.mode.graph
        is_loose = proof.mode.is_loose
        kinds = proof.mode.kinds if isinstance(proof.mode, FreeMode) else {}
        resets = proof.mode.resets if isinstance(proof.mode, FreeMode) else {}
        best = proof
        if not resets and self._is_due(None, proof):
            work_before = graph.work
            resets = resets_for(graph, proof.model.questions, proof.checks)
            self.work += graph.work - work_before
            if resets:
                mode = FreeMode(graph, is_loose, kinds, resets)
                best = (yield from self._try(mode, proof, best)) or best
        for kind in _candidates(proof):
            if kind in kinds or not self._is_due(kind, proof):
                continue
            more = {**kinds, kind: 1.0}
            # The impossible steps of a trial that fails must not make a field live.
            own_resets = {slot: reset.fork() for slot, reset in resets.items()}
            mode = FreeMode(graph, is_loose, more, own_resets)
            mode.learn_from(best.mode)
            trial = yield from self._try(mode, proof, best, kind)
            if trial is not None:
                more[kind] = best.counts.stored / trial.counts.stored
                kinds = more
                best = trial
        return best.mode

    def _boxes_left_max(self, kind: Hashable) -> float:
        """Return the part of the boxes that `kind`, or else the reset of fields, may leave."""
        if self.work >= _CHEAP_WORK:
            return _BOXES_LEFT_IF_LATE
        return 1 if kind is None else _BOXES_LEFT_MAX

    def _try(
        self, mode: FreeMode, proof: Attempt, best: Attempt, kind: Hashable = None
    ) -> Generator[None, None, Attempt | None]:
        """Repeat `proof` in `mode`, whose new `kind` is on trial. Return it if it beats `best`."""
        mode.sent(tuple(proof.model.messages))
        trial = self._new_attempt(mode, proof.region, proof.invariants)
        trial.end_at_any_alarm()
        work_max = self.work + max(_WORK_MIN, proof.own_work)
        steps_max = _STEPS_GROWTH_MAX * len(proof.model.questions) + _FEW_STEPS
        while not trial.is_finished:
            try:
                yield from self._take_slice(trial)
            except Declined:
                self._boxes_needed[kind] = math.inf  # A wider bound has the same alarm.
                return None
            boxes_max = self._boxes_left_max(kind) * best.counts.stored
            if trial.counts.stored > boxes_max or len(trial.model.questions) > steps_max:
                return None
            if self.work > work_max and not trial.is_finished:
                return None
        assert isinstance(trial.mode, FreeMode)
        self.chosen = trial.mode
        return trial

    def _take_slice(self, attempt: Attempt) -> Iterator[None]:
        work_before = attempt.own_work
        try:
            attempt.advance(SLICE)
        finally:
            self.work += attempt.own_work - work_before
        yield


def _part_outside(attempt: Attempt, region: Region) -> float:
    """Return the part of the local states of `attempt` that `region` cuts."""
    states = dict.fromkeys(question[:2] for question in attempt.model.questions)
    outside = [state for state in states if region.exit_of(*state)]
    return len(outside) / max(1, len(states))


def _kinds_in(attempt: Attempt) -> set[Hashable]:
    """Return the kinds of the messages that `attempt` has sent."""
    return {kind_of(attempt.mode.graph, message) for message in attempt.model.messages}


def _candidates(proof: Attempt) -> list[Hashable]:
    """Return the kinds to try after `proof`, first those that most often answer a stale request."""
    graph = proof.mode.graph
    questions = proof.model.questions
    states: Counter[int] = Counter()
    sends: Counter[int] = Counter()
    stale_replies: Counter[int] = Counter()
    for slot, state, message, _ in questions:
        states[slot] += message == NONE
        for transition in graph.transitions(slot, state, message):
            for sent in transition.sends:
                sends[sent] += 1
                stale_replies[sent] += message != NONE and transition.after == state
    by_kind: dict[Hashable, list[int]] = {}
    for message in proof.model.messages:
        by_kind.setdefault(kind_of(graph, message), []).append(message)
    order = {}
    for kind, messages in by_kind.items():
        stale = sum(stale_replies[message] for message in messages)
        # A free message is delivered in each local state of its receiver.
        steps = sum(states[graph.target(message)] for message in messages)
        if steps > len(questions) + _FEW_STEPS:
            continue
        is_refusal = stale >= _STALE_PART * sum(sends[message] for message in messages)
        is_harmless = is_refusal or all(_is_of_client(graph, message) for message in messages)
        if is_harmless or proof.counts.stored >= _BOXES_FOR_ANY_KIND:
            order[kind] = -stale, steps
    return sorted(order, key=order.__getitem__)


def _is_of_client(graph: LocalGraph, message: int) -> bool:
    ends = graph.source(message), graph.target(message)
    return any(isinstance(graph.tables.processes[slot], ScriptProcess) for slot in ends)
