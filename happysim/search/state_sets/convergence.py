"""Proves `converges` from the combinations of local states, each with an empty network.

From any state, end the faults and deliver what is in flight. That is a run, on ordered links too,
and the combination that it reaches is checked here. A delivery that would set off a write is left
out, because a combination is checked without its messages anyway. So the proof also needs the
deliveries to end: see `why_messages_may_stay`. A bounded proof covers the states that get there
inside the bound.

A combination fails unless its continuation reaches an agreement. That may be harmless, as when the
missing update is in flight, so it counts only if it replays.

The check reads *whole local states*, and takes steps outside the bound. So it must not be used with
local states that are merged.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.kernel.state_sets.contract import FAILED, NONE, PASSED, Scope
from happysim.search.property_checker import RULED_OUT
from happysim.search.runs import work as prices
from happysim.search.state_sets.checks import ALL_FIELDS, Check
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.region import Region
from happysim.search.unreachable_states import raise_unless_of_user_code
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.convergence.agreement import EXACT, Agreement, Rounds, unless_given_up
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.prompt_run import PromptRun
from happysim.spec.convergence.repairs import Repairs
from happysim.spec.convergence.replicas import ABSENT, Point, Replicas
from happysim.spec.property import Property
from happysim.step.local_step import DOWN, FAILING, NodeState
from happysim.step.script_process import ScriptProcess

_ECHOES = "messages may cause each other forever, so the network need not become empty"
_HELD_BACK = "`assuming` may rule out a delivery, so the network need not become empty"
# The class of each state of a process that the check does not read.
_ANY = 1


class AgreementCheck(Check):
    """Fails for the combinations in `region` from which no lasting agreement is seen."""

    scope = Scope(states=True, steps=False)

    def __init__(self, region: Region, prop: Property) -> None:
        super().__init__(region, None)
        self.prop = prop
        graph = region.graph
        stopped = prop.divergence.stopped_in(graph.tables)
        self._repairs, self._agreement = _runs_for(graph, prop)
        self._bound = region
        self._stopped_clients = {
            slot
            for slot, kind, _ in stopped
            if kind == "client" and isinstance(graph.tables.processes[slot], ScriptProcess)
        }
        # The states that pass only within this bound.
        self._held: set[Point] = set()
        # The same replicas without their writes beyond the bound.
        self._inside = Agreement(self._agreement.replicas)
        self._held_inside: set[Point] = set()

    def class_of(self, slot: int, before: int, after: int) -> int:
        """See `SetModel.class_of`. The class of a state that it reads is that state."""
        graph = self._graph
        if before != NONE:
            return NONE
        if slot == graph.count or slot in self._stopped_clients:
            return _ANY
        state = graph.tables.states[slot].values[graph.number_in_tables(slot, after)]
        if isinstance(state, NodeState) and self._is_repaired_first(state):
            return NONE
        return after

    def fields_read(self, slot: int) -> int:
        return ALL_FIELDS

    def evaluate(self, classes: Sequence[int]) -> int:
        """See `SetModel.evaluate`."""
        graph = self._graph
        states = [
            ABSENT if slot in self._stopped_clients else graph.number_in_tables(slot, state)
            for slot, state in enumerate(classes[:-1])
        ]
        work_before = self._repairs.work
        try:
            with graph.tables.using_up(True):
                return PASSED if self._passes(Point(tuple(states))) else FAILED
        except BaseException as error:
            raise_unless_of_user_code(error)
            self.obstacle = f"in a state that may be unreachable, {error}"
            return FAILED
        finally:
            work = self._repairs.work - work_before
            graph.work += prices.SET_COMBINATION + work

    def is_outside(self, slot: int, state: int) -> bool:
        """Return whether the bound cuts the local `state`, which is a number of the tables."""
        if state == ABSENT:
            return False
        return self._bound.exit_of(slot, self._graph.state_of(slot, state)) is not None

    def _is_repaired_first(self, state: NodeState) -> bool:
        """Return whether `state` has a fault that can always end, and so needs no check."""
        if self._graph.tables.assumption is not None:  # It may rule out the end of the fault.
            return False
        faults = self._graph.tables.faults
        if state.status == DOWN:
            return bool((faults.restarts or 0) >= faults.crashes + faults.fills > 0)
        return state.status == FAILING or bool(state.full and (faults.frees or 0) >= faults.fills)

    def _passes(self, point: Point) -> bool:
        if self._agrees(point):
            return True
        finished = self._repairs.after_begun_writes(point)
        return finished is not None and self._agrees(finished)

    def _agrees(self, point: Point) -> bool:
        replicas = self._agreement.replicas
        if not _Proof(self, self._agreement, PromptRun(replicas, point), self._held).passes():
            return False
        if not replicas.has_written:
            return True
        # If a write beyond the bound counted as a repair, a small bound would prove most designs.
        run = PromptRun(replicas, point, is_barred=self.is_outside)
        return _Proof(self, self._inside, run, self._held_inside).passes()


def _runs_for(graph: LocalGraph, prop: Property) -> tuple[Repairs, Agreement]:
    """Return the results for `prop` that all bounds over `graph` share."""
    if prop not in graph.agreements:
        rule = ContinuationRule.of(graph.tables)
        repairs = Repairs(Replicas(rule, prop.divergence.subject, prop.divergence.updates))
        graph.agreements[prop] = repairs, repairs.agreement
    return graph.agreements[prop]


class _Proof(Rounds):
    """Looks for any run to an agreement, so it ends at the first state that is known to have one.

    Steady values without a cycle count only beyond the bound of `check`. Such states go to `held`.
    """

    def __init__(
        self, check: AgreementCheck, agreement: Agreement, run: PromptRun, held: set[Point]
    ) -> None:
        super().__init__(agreement, run, EXACT)
        self._check = check
        self._held = held
        self._visited: list[Point] = []

    def passes(self) -> bool:
        return self._known_pass() is not None or unless_given_up(self.outcome).answer.passes

    def take_round(self, is_shuffled: bool) -> Answer | None:
        for slot, event in self.run.next_round(is_shuffled):
            self.run.take_turn(slot, event)
            if answer := self._known_pass():
                return answer
        return None

    def accepts_steady_values(self) -> bool:
        return any(self._check.is_outside(*local) for local in enumerate(self.run.states))

    def cache_pass(self, answer: Answer) -> None:
        if answer is Answer.AGREES:
            self.agreement.passed.update(dict.fromkeys(self._visited, answer))
        else:
            self._held.update(self._visited)

    def _known_pass(self) -> Answer | None:
        point = self.run.point
        self._visited.append(point)
        return Answer.HELD if point in self._held else self.agreement.passed.get(point)


def why_messages_may_stay(region: Region, converging: Sequence[Property]) -> str:
    """Return why the deliveries that `converging` need may not end in `region`, or ""."""
    if not converging:
        return ""
    silent = [_runs_for(region.graph, prop)[0].steps.silent for prop in converging]
    if _may_echo_forever(region.graph, set.intersection(*silent)):
        return _ECHOES
    if region.graph.tables.assumption is None:
        return ""
    for slot, _, _, step in region.graph.deliveries():
        leaving = None if step.after == NONE or step.is_fault else region.exit_of(slot, step.after)
        if leaving is not None and leaving.reason == RULED_OUT:
            return _HELD_BACK
    return ""


def _may_echo_forever(graph: LocalGraph, silent: set[int]) -> bool:
    """Return whether the known steps of `graph` may allow an endless run of deliveries alone.

    In such a run, a delivery that recurs has its message sent by one that recurs. It also lies on a
    cycle of its receiver's states. This removes the deliveries that cannot, until none is left.
    The messages to the `silent` processes need not arrive.
    """
    left = [
        (slot, state, message, step)
        for slot, state, message, step in graph.deliveries()
        if slot not in silent
        if step.after != NONE and not step.is_fault and (step.sends or step.after != state)
    ]
    while True:
        sent = {message for *_, step in left for message in step.sends}
        entered = {(slot, step.after) for slot, state, _, step in left if step.after != state}
        kept = [
            (slot, state, message, step)
            for slot, state, message, step in left
            if message in sent and (step.after == state or (slot, state) in entered)
        ]
        if len(kept) == len(left):
            return bool(kept)
        left = kept
