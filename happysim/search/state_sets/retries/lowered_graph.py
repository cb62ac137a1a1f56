"""The steps of a scenario in the lowering for retries, and the crowds that they show."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.kernel.state_sets.contract import NONE
from happysim.model.client_role import has_lanes
from happysim.model.waiting.calls import Answer, NodeCall
from happysim.model.waiting.retries.crowds import member_in
from happysim.model.waiting.retries.named_calls import accepts
from happysim.model.waiting.retries.rules import Ghost, Naming, RetryRules, name_of_call
from happysim.model.waiting.retries.runs import Place, alone, must_stay, place_of, runs_in
from happysim.model.waiting.tasks import Calling
from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.declined import Alarm
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.step.local_step import UP
from happysim.step.process import NodeProcess
from happysim.worlds.tables.renumber import renumber, with_lowering
from happysim.worlds.tables.rows import FREE, Effect
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# So many like runs that cannot form a crowd are taken to pile up forever.
_PILE = 3
_ALARM = Alarm("it may depend on which attempt of a call an answer or a request belongs to")
_ALARM_OF_RAISE = Alarm("a handler may raise if a retry gets the answer to an earlier attempt")


def lowered_scenario(
    scenario: Scenario,
    naming: Naming,
    places: Collection[Place],
    convert: Callable[[NodeProcess], NodeProcess] | None = None,
) -> Scenario:
    """Return `scenario` with new tables, which have that `naming`, and crowds at `places`.

    `convert` is as for `with_lowering`.
    """
    first_calls: dict[Hashable, int] = {}
    for start in scenario.worlds.values():
        first_calls.update(_calls_in_flight(start))
    rules = RetryRules(naming, places, first_calls)
    return in_tables(scenario, with_lowering(scenario.tables, rules, convert))


def in_tables(scenario: Scenario, tables: Tables) -> Scenario:
    """Return a copy of `scenario` whose initial states are in these other `tables`."""
    made = replace(scenario)
    vars(made)["worlds"] = {name: renumber(each, tables) for name, each in scenario.worlds.items()}
    return made


def _calls_in_flight(world: World) -> Iterator[tuple[Hashable, int]]:
    """Yield the name and the number of each call of a node whose requests are in flight."""
    tables = world.tables
    requests: defaultdict[tuple[str, int], list[tuple[str, Frozen]]] = defaultdict(list)
    for number in tables.in_flight(world.cells):
        envelope = tables.envelopes.values[number]
        call = envelope.operation
        if type(call) is NodeCall and call.is_open:
            request = tables.names[envelope.target], envelope.message
            requests[call.client, call.number].append(request)
    for (caller, number), sent in requests.items():
        yield name_of_call(caller, sent), number


class WaitingNode:
    """The local `state` of a node of the class `kind`, whose handlers wait."""

    def __init__(self, kind: Any, state: Any) -> None:
        self.kind = kind
        self.state = state

    @classmethod
    def of(cls, tables: Tables, slot: int, number: int) -> WaitingNode | None:
        """Return the local state `number` of process `slot`, unless none of its handlers waits."""
        process = tables.processes[slot]
        if not isinstance(process, NodeProcess):
            return None
        state = tables.states[slot].values[number]
        kind = process.at(state).kind
        return None if kind.happysim_routines is None else cls(kind, state)

    def frozen(self, field: str) -> Frozen:
        """Return the frozen value of `field`."""
        value: Frozen = self.state.fields[self.kind.happysim_fields.index(field)]
        return value

    def value(self, field: str) -> Any:
        """Return the value of `field`."""
        return thaw(self.frozen(field))

    def with_field(self, field: str, value: Frozen) -> WaitingNode:
        """Return this state with the frozen `value` in `field`."""
        fields = list(self.state.fields)
        fields[self.kind.happysim_fields.index(field)] = value
        return WaitingNode(self.kind, self.state._replace(fields=tuple(fields)))


class LoweredGraph(LocalGraph):
    """The graph of a `lowered_scenario`. It loads the members of crowds for their answers.

    A state with a loaded member has only those answers as its steps.

    Attributes:
        twins: The places without a crowd at which a node has had two identical runs. Only the
            states that a kernel has expanded count, because others may be unreachable.
    """

    has_real_runs = False

    def __init__(self, search: CheckedSearch, starts: Sequence[World]) -> None:
        self.lowering: RetryRules = search.tables.nodes[0].site.lowering
        self.twins: set[Place] = set()
        self._examined: set[tuple[type, Frozen]] = set()
        self._ghosts: dict[Frozen, Ghost] = {}
        self._calls: dict[int, list[Calling]] = {}
        self._answers: dict[int, Answer | None] = {}
        super().__init__(search, starts)

    def alarm(self, prop: Property) -> str:
        return _ALARM_OF_RAISE if prop.sort is Sort.NO_RAISE else _ALARM

    def is_idle(self, slot: int, state: int) -> bool:
        node = self._node(slot, state)
        return (node is None or not self._loaded(node)) and super().is_idle(slot, state)

    def _effects(self, slot: int, state: int, message: int) -> Sequence[Effect]:
        node = self._node(slot, state)
        if node is None:
            return super()._effects(slot, state, message)
        loaded = self._loaded(node)
        if loaded and (message == NONE or not self._is_for_member(loaded, message)):
            return []
        effects = super()._effects(slot, state, message)
        if message == NONE:
            self._look_for_twins(node)
        elif self.tables.receives(slot, self.number_in_tables(slot, state)):
            return [*effects, *self._loads(slot, node, message)]
        return effects

    def _node(self, slot: int, state: int) -> WaitingNode | None:
        return WaitingNode.of(self.tables, slot, self.number_in_tables(slot, state))

    def _ghost(self, node: WaitingNode) -> Ghost:
        numbers = node.frozen("call_numbers")
        if numbers not in self._ghosts:
            self._ghosts[numbers] = Ghost.of(thaw(numbers))
        return self._ghosts[numbers]

    def _loaded(self, node: WaitingNode) -> int:
        """Return the member that `node` has loaded, or 0. A node that has stopped has none."""
        return self._ghost(node).loaded if node.state.status == UP else 0

    def _answer(self, message: int) -> Answer | None:
        if message not in self._answers:
            value = thaw(self.tables.envelopes.values[self.envelope(message)].message)
            self._answers[message] = value if type(value) is Answer else None
        return self._answers[message]

    def _calls_of(self, run: int) -> list[Calling]:
        if run not in self._calls:
            waits = [task.wait for task in self.lowering.run(run)]
            self._calls[run] = [wait for wait in waits if type(wait) is Calling]
        return self._calls[run]

    def _is_for_member(self, run: int, message: int) -> bool:
        answer = self._answer(message)
        sender = self.tables.names[self.source(message)]
        return answer is not None and any(
            accepts(call, sender, answer) for call in self._calls_of(run)
        )

    def _loads(self, slot: int, node: WaitingNode, message: int) -> Iterator[Effect]:
        """Yield the step that loads `message`, if that is a member which waits for an answer."""
        answer = self._answer(message)
        member = None if answer is None else member_in(answer)
        if member is None:
            return
        run, restarts = member
        if self.lowering.is_alive(member, node.kind, self._ghost(node)) and self._calls_of(run):
            loaded = node.with_field("call_numbers", freeze(Ghost(restarts, run).numbers))
            _, choice = self.tables.arrival(self.envelope(message))
            state = self.tables.states[slot].number(loaded.state)
            yield Effect(state, (), (), 0, FREE, choice, None, idle=False)

    def _look_for_twins(self, node: WaitingNode) -> None:
        key = node.kind, node.frozen("awaiting")
        if key in self._examined:
            return
        self._examined.add(key)
        runs = runs_in(node.value("awaiting"))
        if len(runs) < 2:
            return
        alike: Counter[tuple[Place, Frozen]] = Counter()
        for run in runs:
            place = place_of(run, node.kind)
            if run[0].is_packed:
                why = "their locals have aliases"
                content = freeze(run[0].origin)
            else:
                why = self._why_no_crowds(node.kind)
                content = freeze(alone(run))
            alike[place, content] += 1
            if alike[place, content] > 1 and not (why or must_stay(run)):
                self.twins.add(place)
            if alike[place, content] == _PILE and why:
                method = node.kind.happysim_routines.names[run[0].frames[0].routine]
                self.lowering.obstacle = (
                    f"waiting runs of {node.kind.__name__}.{method} pile up, and {why}"
                )

    def _why_no_crowds(self, kind: type) -> str:
        if self.tables.tracks_connections:
            return "on tcp() one notice may fail the calls of all of them"
        if has_lanes(kind):
            return "each may have an operation in the history"
        return ""
