"""`CounterGraph`: the steps of a scenario on counters and times."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from happysim.content.prng import Random
from happysim.kernel.state_sets.contract import NONE
from happysim.model.choice import Kind
from happysim.model.counters.forks import Unsupported
from happysim.model.counters.frozen import has_counter, is_blurred, without_numbers
from happysim.model.note import Note
from happysim.model.timer import DataTimer
from happysim.model.waiting.retries.named_calls import WAIT_TIMERS
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs import work as prices
from happysim.search.state_sets.counters.nodes import Counting, CountingNode, UnsupportedPast
from happysim.search.state_sets.counters.seeds import Observations
from happysim.search.state_sets.declined import Alarm, Declined
from happysim.search.state_sets.local_graph import Transition
from happysim.search.state_sets.modes import declining_hangs
from happysim.search.state_sets.retries.lowered_graph import LoweredGraph
from happysim.spec.property import Property, Sort
from happysim.step.local_step import NodeState
from happysim.worlds.tables.rows import Effect
from happysim.worlds.world import World

# The runs that look for seeds. Each delivers a message in so many of 100 steps, if there is one.
_DELIVERIES = (97, 90, 30, 60)
_STEPS_OF_RUN = 400
_WORK_OF_RUNS = prices.SECOND // 10
_ALARM = Alarm("it may need more than the order of each counter and one value")
_ALARM_OF_RAISE = Alarm("a handler may raise for some value of a counter or a clock")


class CounterGraph(LoweredGraph):
    """The graph of tables whose nodes are `CountingNode`s. If it `needs_seeds`, it makes runs.

    Attributes:
        counting: What those share.
        observations: The plain integers in its states.
        obstacle: Why the scenario has no such proof, whichever counters are tracked, or "".
    """

    merges_values = True

    def __init__(self, search: CheckedSearch, starts: Sequence[World], needs_seeds: bool) -> None:
        super().__init__(search, starts)
        self._nodes = {
            slot: process
            for slot, process in enumerate(self.tables.processes)
            if isinstance(process, CountingNode)
        }
        for node in self._nodes.values():
            node.take_over_observer()
        self.counting: Counting = self._nodes[min(self._nodes)].counting
        self.observations = Observations(self.counting.seeds)
        self.obstacle = ""
        self._rejection = ""
        self._is_in_run = False
        self._observed: set[tuple[int, int]] = set()
        # The local states in which a guard or a step without a message has forked.
        self._forking: set[tuple[int, int]] = set()
        self._blurred: dict[int, bool] = {}
        for slot, state in enumerate(self.first_states):
            self._observe(slot, self.number_in_tables(slot, state), NONE)
        if needs_seeds:
            self._is_in_run = True
            with declining_hangs():
                self._look_for_seed(starts[0])
            self._is_in_run = False

    def alarm(self, prop: Property) -> str:
        if prop.sort is not Sort.NO_RAISE:
            return _ALARM
        return Alarm(self._rejection) if self._rejection else _ALARM_OF_RAISE

    @property
    def has_own_doubt(self) -> bool:
        """Whether a step has met a doubt that no real one has. That step may be impossible."""
        notes = self.tables.envelopes.assumed.union(*(n.own_notes for n in self._nodes.values()))
        return any(isinstance(note, Note) and note.is_doubt for note in notes)

    def field_access(self, slot: int) -> None:
        """Return None, because equal fields may have different values."""

    def may_repeat(self, message: int) -> bool:
        """Return whether `message` stands for any number of messages."""
        if message not in self._blurred:
            self._blurred[message] = is_blurred(self._content(message))
        return self._blurred[message]

    def _content(self, message: int) -> Hashable:
        if message == NONE:
            return None
        content: Hashable = self.tables.envelopes.values[self.envelope(message)].message
        return content

    # -- steps -----------------------------------------------------------------------------------

    def _effects(self, slot: int, state: int, message: int) -> Sequence[Effect]:
        node = self._nodes.get(slot)
        if node is None:
            if has_counter(self._content(message)):
                raise self._rejected("a script gets a counter or a time")
            return super()._effects(slot, state, message)
        forks_before = node.forks
        work_before = self._work_of(node)
        try:
            effects = super()._effects(slot, state, message)
        except Unsupported as error:
            is_final = not isinstance(error, UnsupportedPast)
            raise self._rejected(str(error), is_final) from error
        finally:
            self.work += self._work_of(node) - work_before
        if message == NONE and node.forks > forks_before:
            self._forking.add((slot, state))
        for effect in effects:
            if effect.raised is None:
                self._observe(slot, effect.state, message)
            if self.shared.keeps_history and self._records_counter(effect):
                raise self._rejected("a counter or a time is in the clients' history")
        return effects

    def _work_of(self, node: CountingNode) -> int:
        """Return the work of `node` so far, beyond that of a call on real values for each step."""
        of_runs = prices.COUNTER_RUN * self._call_price * node.runs
        return of_runs + prices.COUNTER_COMPARISON * node.comparisons

    def _rejected(self, reason: str, is_final: bool = True) -> Declined:
        """Return the error for a step that has no meaning. It counts like one that raises.

        If it `is_final` and a run has met it, no finer lowering is tried.
        """
        if is_final and self._is_in_run:
            self.obstacle = reason
        self._rejection = reason
        return Declined(reason)

    def transitions(self, slot: int, state: int, message: int) -> list[Transition]:
        try:
            return super().transitions(slot, state, message)
        except Declined:
            failed = self._transitions[slot, state, message] = [Transition(NONE)]
            return failed

    def _records_counter(self, effect: Effect) -> bool:
        return has_counter(self.tables.record_batches.values[effect.record])

    def _observe(self, slot: int, number: int, message: int) -> None:
        if slot not in self._nodes or (slot, number) in self._observed:
            return
        self._observed.add((slot, number))
        self.work += prices.COUNTER_STATE
        fields = self.tables.states[slot].values[number].fields
        try:
            self.observations.add(slot, self._nodes[slot].kind, fields, self._content(message))
        except Declined as declined:
            self.obstacle = declined.reason

    # -- seeds -----------------------------------------------------------------------------------

    def _look_for_seed(self, start: World) -> None:
        """Make a few runs without faults, because they show a seed much sooner than a search."""
        random = Random(1, "seeds")
        for deliveries in _DELIVERIES:
            states = list(self.states_of(start))
            in_flight = self.messages_in(start)
            for _ in range(_STEPS_OF_RUN):
                message = NONE
                if in_flight and random.below(100) < deliveries:
                    message = in_flight.pop(random.below(len(in_flight)))
                self._take_any_step(states, message, in_flight, random)
                if self.obstacle or self.observations.has_clear_seed or self.work > _WORK_OF_RUNS:
                    return

    def _take_any_step(
        self, states: list[int], message: int, in_flight: list[int], random: Random
    ) -> None:
        self.work += prices.SET_STEPS
        slot = random.below(self.count) if message == NONE else self.target(message)
        steps = self.transitions(slot, states[slot], message)
        steps = [step for step in steps if step.after != NONE and not step.is_fault]
        if steps:
            step = random.choice(steps)
            states[slot] = step.after
            in_flight += step.sends

    # -- quiescent states ------------------------------------------------------------------------

    def is_idle(self, slot: int, state: int) -> bool:
        """Return False only if each real state that `state` stands for has a step."""
        if slot not in self._nodes:
            return super().is_idle(slot, state)
        node = self._node(slot, state)
        if node is not None and self._loaded(node):
            return False
        steps = self.transitions(slot, state, NONE)
        before = self.tables.states[slot].values[self.number_in_tables(slot, state)]
        # A timer with data may be gone, and a guard that has forked may be false.
        doubtful = {timer for timer in before.timers if _has_users_data(timer)}
        has_forked = (slot, state) in self._forking
        changes_all: dict[tuple[Kind, str], bool] = {}
        for step in steps:
            if step.effect is None or step.is_fault:
                continue
            choice = step.effect.choice
            if choice.what in doubtful or (has_forked and choice.kind is Kind.ACT):
                continue
            event = choice.kind, choice.what
            changes = self._surely_changes(slot, before, step)
            changes_all[event] = changes_all.get(event, True) and changes
        return not any(changes_all.values())

    def _surely_changes(self, slot: int, before: NodeState, step: Transition) -> bool:
        if step.after == NONE or step.sends:
            return True
        after = self.tables.states[slot].values[self.number_in_tables(slot, step.after)]
        return _known_part(after) != _known_part(before)


def _has_users_data(timer: str) -> bool:
    return type(timer) is DataTimer and timer.name not in WAIT_TIMERS


def _known_part(state: NodeState) -> Hashable:
    """Return a part of `state` that differs between two states only if their real ones do."""
    timers = [timer for timer in state.timers if type(timer) is not DataTimer]
    return state.status, without_numbers(state.fields, []), tuple(timers)
