"""The steps of each process on an unordered network that has all runs of the scenario's own.

A proof on such a network stands. A violation or a witness may need an order that the real one
forbids, so it counts only if it replays; see `link_order.py`.

`ordered()`: a message may overtake others, and a crash empties no link. Whatever the real network
loses is never delivered here. Nor is a message that its receiver ignores, because it blocks none.

`tcp()`: the same, and the connections are forgotten. Each step begins as if its process had an open
connection to every other, and one that has ended. Data comes on the first, so that no reply is
lost, and a notice on the second, so that its handler runs. The rules of `model/tcp/` then give a
notice to each end that a crash, a reset or a close could give one. A half-open connection only
delays that notice. This does not cover a handler that reads the numbers of connections.

Handlers that wait forget their connections too, so no answer is lost. Any of a node's calls to a
peer may have been on the connection that ends. So a step that can end one is taken once for each
way to put those calls on the connections.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import product
from math import prod

from happysim.model.tcp.connections import FIRST, Connection, End, Pair, Status
from happysim.model.tcp.notices import CLOSE_NOTICE, HALF_OPEN_NOTICE, RESET_NOTICE, is_notice
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.task_connections import TaskConnections
from happysim.worlds.tables.rows import NOWHERE, Effect
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The number of the connection that has ended.
_ENDED = FIRST + 1
# That of a connection which neither a notice nor a close ends.
_OTHER = FIRST - 1
# The most ways to put the calls of one local state on connections. Each costs a handler call.
_WAYS_MAX = 1024
_CONNECTIONS = Pair(
    (
        Connection(_ENDED, Status.RESET, here=End.OLD, there=End.GONE),
        Connection(FIRST, Status.OPEN, here=End.CURRENT, there=End.CURRENT),
    )
)


class UnorderedSteps:
    """The steps of `tables` as they are. All numbers are those of `tables`."""

    # Whether it has runs that the scenario's network forbids.
    is_weaker = False

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    def state(self, slot: int, state: int) -> int:
        """Return the local state that stands for the real `state` of process `slot`."""
        return state

    def messages(self, messages: Iterable[int]) -> list[int]:
        """Return the messages that stand for the real `messages`."""
        return list(messages)

    def own_effects(self, slot: int, state: int) -> tuple[list[Effect], list[Effect]]:
        """See `Tables.own_effects`."""
        return self._tables.own_effects(slot, state)

    def delivery_effects(self, slot: int, state: int, message: int) -> list[Effect]:
        """Return the effects of delivering `message`, except those that ignore it."""
        return self._tables.delivery_effects(slot, state, message)

    def hidden_crashes(self, slot: int, state: int, message: int, part: str) -> list[Effect]:
        """See `Tables.hidden_crashes`."""
        return self._tables.hidden_crashes(slot, state, message, part)


class OrderedSteps(UnorderedSteps):
    """The steps of `ordered()`, and of a `tcp()` on which no connection can end."""

    is_weaker = True

    def own_effects(self, slot: int, state: int) -> tuple[list[Effect], list[Effect]]:
        own, faults = self._tables.own_effects(slot, state)
        return own, [effect for effect in faults if not effect.choice.spared]

    def delivery_effects(self, slot: int, state: int, message: int) -> list[Effect]:
        effects = self._tables.delivery_effects(slot, state, message)
        return [effect for effect in effects if not effect.idle and not effect.choice.spared]


class TcpSteps(UnorderedSteps):
    """The steps of a `tcp()` whose local states hold connections."""

    is_weaker = True

    def __init__(self, tables: Tables) -> None:
        super().__init__(tables)
        self._pairs = [
            tuple([(peer, _CONNECTIONS) for peer in sorted(tables.names) if peer != name])
            for name in tables.names
        ]
        self._states: dict[tuple[int, int], int] = {}

    def state(self, slot: int, state: int) -> int:
        if (slot, state) not in self._states:
            value = self._tasks(slot, state).moved({})
            value = value._replace(network=self._pairs[slot] or None)
            self._states[slot, state] = self._tables.states[slot].number(value)
        return self._states[slot, state]

    def _tasks(self, slot: int, state: int) -> TaskConnections:
        tables = self._tables
        return TaskConnections(tables.processes[slot], tables.states[slot].values[state])

    def messages(self, messages: Iterable[int]) -> list[int]:
        envelopes = self._tables.envelopes
        found = []
        for number in messages:
            source, target, message, operation, _, _ = envelopes.values[number]
            if message == HALF_OPEN_NOTICE:
                continue
            connection = _ENDED if is_notice(message) else FIRST
            forms = [message]
            if message == CLOSE_NOTICE:
                # If its sender crashes, each connection that it has closed ends as by a reset.
                forms.append(RESET_NOTICE)
            for form in forms:
                plain = envelopes.sent(source, target, form, operation)
                found.append(envelopes.on_connection(plain, connection))
        return found

    def own_effects(self, slot: int, state: int) -> tuple[list[Effect], list[Effect]]:
        own: list[Effect] = []
        faults: list[Effect] = []
        for variant in self._variants(slot, state, NOWHERE):
            more_own, more_faults = self._tables.own_effects(slot, variant)
            own += self._weakened(slot, more_own)
            faults += self._weakened(slot, more_faults)
        return _distinct(own), _distinct(faults)

    def delivery_effects(self, slot: int, state: int, message: int) -> list[Effect]:
        effects: list[Effect] = []
        for variant in self._variants(slot, state, message):
            deliver = partial(self._tables.delivery_effects, slot, variant)
            effects += self._on_any_connection(slot, message, deliver)
        return _distinct(
            effect for effect in effects if effect.state != state or effect.own or effect.record
        )

    def hidden_crashes(self, slot: int, state: int, message: int, part: str) -> list[Effect]:
        effects: list[Effect] = []
        for variant in self._variants(slot, state, message):
            deliver = partial(self._tables.hidden_crashes, slot, variant, part=part)
            effects += self._on_any_connection(slot, message, deliver)
        return _distinct(effects)

    def _variants(self, slot: int, state: int, message: int) -> list[int]:
        """Return `state` with its tasks on the connections that its next step can distinguish.

        That step delivers `message`, or nothing if that is `NOWHERE`. Raises `Declined`.
        """
        tables = self._tables
        needs = tables.processes[slot].site.needs
        for_closes = [FIRST, _OTHER] if needs is not None and needs.open else [FIRST]
        # After a crash inside a handler, the history variables depend on whether it has answered.
        of_origins = [FIRST] if tables.pasts is None else [FIRST, _ENDED]
        lost_peer = None
        if message != NOWHERE and is_notice(tables.envelopes.values[message].message):
            lost_peer = tables.names[tables.envelopes.values[message].source]
        if lost_peer is None and for_closes == of_origins == [FIRST]:
            return [state]

        tasks = self._tasks(slot, state)
        requests = tasks.requests
        options = [
            [*for_closes, _ENDED] if request.callee == lost_peer else for_closes
            for request in requests
        ]
        if prod(map(len, options)) > _WAYS_MAX:
            raise Declined("too many calls of one node may fail with a connection")
        values = (
            tasks.moved(dict(zip(requests, numbers, strict=True)), number)
            for number, *numbers in product(of_origins, *options)
        )
        return list(dict.fromkeys(map(tables.states[slot].number, values)))

    def _on_any_connection(
        self, slot: int, message: int, deliver: Callable[[int], list[Effect]]
    ) -> list[Effect]:
        """Return the effects of `deliver(message)`, with the states that a lost reply adds.

        After a crash inside a handler, the history variables depend on which sends have left.
        """
        tables = self._tables
        effects = self._weakened(slot, deliver(message))
        if tables.pasts is None or message == NOWHERE:
            return effects
        envelope = tables.envelopes.values[message]
        if envelope.source == slot or is_notice(envelope.message):
            return effects
        if all(effect.raised or tables.receives(slot, effect.state) for effect in effects):
            return effects
        late = tables.envelopes.on_connection(message, _ENDED)
        return effects + self._weakened(slot, deliver(late))

    def _weakened(self, slot: int, effects: Sequence[Effect]) -> list[Effect]:
        """Return `effects` without their changes of connections. `own` has all their messages."""
        weakened = []
        for effect in effects:
            if effect.raised is not None:
                weakened.append(effect)
                continue
            sent = tuple(self.messages(self._tables.sent_by(effect)))
            after = self.state(slot, effect.state)
            weakened.append(effect._replace(state=after, own=sent, sends=()))
        return weakened


def _distinct(effects: Iterable[Effect]) -> list[Effect]:
    return list(dict.fromkeys(effects))


def steps_of(tables: Tables) -> UnorderedSteps:
    """Return the steps of `tables` on an unordered network."""
    if tables.tracks_connections:
        return TcpSteps(tables)
    if tables.network.kind == "ordered":
        return OrderedSteps(tables)
    return UnorderedSteps(tables)


def network_obstacle(tables: Tables, starts: Iterable[World]) -> str:
    """Return why `steps_of` does not cover the runs of `tables` from `starts`, or ""."""
    if tables.network.kind == "causal":
        return "the network is causal"
    if not tables.tracks_connections:
        return ""
    if any(process.site.numbered for process in tables.processes):
        return "a handler reads the numbers of connections"
    if any(map(_is_half_open, starts)):
        return "an initial state has a half-open connection"  # Its notice is not in flight.
    return ""


def _is_half_open(world: World) -> bool:
    return any(
        connection.status is Status.HALF_OPEN
        for slot, states in enumerate(world.tables.states)
        for _, pair in states.values[world.state_number(slot)].network or ()
        for connection in pair.connections
    )
