"""Chooses the free messages by trial, within a small bound whose proof is known.

Each kind in turn is made free. It stays free if the proof stands and has fewer boxes. A kind that
the protocol relies on, such as a vote, raises an alarm after a few boxes. Others add so many local
states that they do not pay.

A test can force any kinds with `Modes.use(FreeMode(...))`, and take its resets from `resets_for`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Generator, Hashable, Iterator

from happysim.kernel.state_sets.contract import NONE
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.attempt import SLICE, Attempt
from happysim.search.state_sets.dead_fields import resets_for
from happysim.search.state_sets.free_messages import FreeMode, kind_of
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.model import Mode
from happysim.search.state_sets.region import Declined, Region
from happysim.search.state_sets.sizes import Sizes
from happysim.spec.property import Property

# A proof with fewer boxes says too little about a wider bound.
_BOXES_MIN = 300
# The other kinds are tried again on a proof that has this many times the boxes of the last trial.
_BOXES_FOR_RETRIAL = 10
# A kind must leave at most this part of the boxes.
_BOXES_LEFT_MAX = 0.9
# It may multiply the local steps by at most this factor, and add this many more.
_STEPS_GROWTH_MAX = 1.5
_FEW_STEPS = 500
# A trial may have the work of the known proof, which had to call the handlers, and at least this.
_WORK_MIN = SECOND // 20
# The work of trials for each unit of the other attempts', until a kind has paid and afterwards.
_SHARE = 1.0
_SHARE_AFTER_GAIN = 4.0
# The same while their bound may be as costly as the whole: it has cut nothing, or its proof has
# had this much work.
_SHARE_IN_DOUBT = 1 / 8
_SMALL_PROOF_WORK = 2 * SECOND

_NewAttempt = Callable[[Mode, Region, Collection[Property]], Attempt]


class Trials:
    """Tries kinds of message, in attempts that `new_attempt` makes.

    Attributes:
        chosen: The best mode that finished trials have found, until its reader resets this.
        share: The work that is due to it now, for each unit of the other attempts'.
        work: The work so far.
    """

    def __init__(self, new_attempt: _NewAttempt) -> None:
        self.chosen: FreeMode | None = None
        self.share = _SHARE
        self.work = 0
        self._new_attempt = new_attempt
        self._steps: Iterator[None] | None = None
        self._boxes_needed = _BOXES_MIN
        # The kinds that have raised an alarm, as they would within any wider bound.
        self._rejected: set[Hashable] = set()

    @property
    def is_active(self) -> bool:
        """Whether trials are under way."""
        return self._steps is not None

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
        if not self.is_active and proof.counts.stored >= self._boxes_needed:
            self.share = _SHARE
            self._steps = self._choose(proof)

    def begin_inside(self, attempt: Attempt) -> None:
        """Begin trials within a narrower bound than that of the unfinished `attempt`."""
        self._steps = self._choose_inside(attempt)

    def _choose_inside(self, whole: Attempt) -> Iterator[None]:
        """Choose at the first uniform bound in which all kinds of message of `whole` are sent."""
        graph = whole.mode.graph
        sizes = Sizes(graph)
        starts = [start.states for start in whole.starts]
        mode = Mode(graph, whole.mode.is_loose)
        level = 1
        while True:
            region = Region(graph, whole.region.constraint, Growth.uniform(sizes, starts, level))
            proof = self._new_attempt(mode, region, whole.invariants)
            while not proof.is_finished:
                yield from self._take_slice(proof)
                is_small = proof.constraint.cuts and proof.own_work < _SMALL_PROOF_WORK
                self.share = _SHARE if is_small else _SHARE_IN_DOUBT
            if not proof.constraint.cuts:
                return
            has_all_kinds = _kinds_in(proof) >= _kinds_in(whole)
            boxes_needed = _BOXES_MIN if has_all_kinds else _BOXES_FOR_RETRIAL * _BOXES_MIN
            if proof.counts.stored >= boxes_needed:
                yield from self._choose(proof)
                return
            mode = proof.mode
            level += max(1, level // 2)

    def _choose(self, proof: Attempt) -> Iterator[None]:
        """Set `chosen` to a mode that is better than that of the finished `proof`, if any is."""
        graph = proof.mode.graph
        is_loose = proof.mode.is_loose
        work_before = graph.work
        resets = resets_for(graph, proof.model.questions, proof.checks)
        self.work += graph.work - work_before
        kinds = dict(proof.mode.kinds) if isinstance(proof.mode, FreeMode) else {}
        best = proof
        if resets and not (isinstance(proof.mode, FreeMode) and proof.mode.resets):
            mode = FreeMode(graph, is_loose, kinds, resets)
            best = (yield from self._try(mode, proof, best.counts.stored)) or best
        for kind in _candidates(proof):
            if kind in kinds or kind in self._rejected:
                continue
            more = {**kinds, kind: 1.0}
            # The impossible steps of a trial that fails must not make a field live.
            own_resets = {slot: reset.fork() for slot, reset in resets.items()}
            mode = FreeMode(graph, is_loose, more, own_resets)
            mode.learn_from(best.mode)
            trial = yield from self._try(mode, proof, _BOXES_LEFT_MAX * best.counts.stored, kind)
            if trial is not None:
                more[kind] = best.counts.stored / trial.counts.stored
                kinds = more
                best = trial
                self.share = _SHARE_AFTER_GAIN
        self._boxes_needed = _BOXES_FOR_RETRIAL * best.counts.stored
        if best is not proof:
            assert isinstance(best.mode, FreeMode)
            self.chosen = best.mode

    def _try(
        self, mode: FreeMode, proof: Attempt, boxes_max: float, kind: Hashable = None
    ) -> Generator[None, None, Attempt | None]:
        """Repeat `proof` in `mode`, whose new `kind` is on trial. Return None if that fails."""
        mode.sent(tuple(proof.model.messages))
        trial = self._new_attempt(mode, proof.region, proof.invariants)
        trial.end_at_any_alarm()
        work_max = self.work + max(_WORK_MIN, proof.own_work)
        steps_max = _STEPS_GROWTH_MAX * len(proof.model.questions) + _FEW_STEPS
        while not trial.is_finished:
            try:
                yield from self._take_slice(trial)
            except Declined:
                self._rejected.add(kind)
                return None
            if trial.counts.stored > boxes_max or len(trial.model.questions) > steps_max:
                return None
            if self.work > work_max and not trial.is_finished:
                return None
        return trial

    def _take_slice(self, attempt: Attempt) -> Iterator[None]:
        work_before = attempt.own_work
        try:
            attempt.advance(SLICE)
        finally:
            self.work += attempt.own_work - work_before
        yield


def _kinds_in(attempt: Attempt) -> set[Hashable]:
    """Return the kinds of the messages that `attempt` has sent."""
    return {kind_of(attempt.mode.graph, message) for message in attempt.model.messages}


def _candidates(proof: Attempt) -> list[Hashable]:
    """Return the kinds to try after `proof`, first those that most often answer a stale request."""
    graph = proof.mode.graph
    questions = proof.model.questions
    states: Counter[int] = Counter()
    replies: Counter[int] = Counter()
    for slot, state, message, _ in questions:
        if message == NONE:
            states[slot] += 1
            continue
        for transition in graph.transitions(slot, state, message):
            if transition.after == state:
                replies.update(transition.sends)
    stale: Counter[Hashable] = Counter()
    # A free message is delivered in each local state of its receiver.
    steps: Counter[Hashable] = Counter()
    for message in proof.model.messages:
        kind = kind_of(graph, message)
        stale[kind] += replies[message]
        steps[kind] += states[graph.target(message)]
    affordable = [kind for kind in steps if steps[kind] <= len(questions) + _FEW_STEPS]
    return sorted(affordable, key=lambda kind: (-stale[kind], steps[kind]))
