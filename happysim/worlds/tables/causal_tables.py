"""Causal message ordering with matrix clocks, for the `causal()` network.

Source: Raynal, Schiper and Toueg, *The causal ordering abstraction and a simple way to implement
it*, Information Processing Letters 39(6), 1991.

Each process counts, for every link, the sends in its causal past, and the messages that it has
received from each sender. A message carries the sender's counts. It can be delivered once its
receiver has received as many messages on each link as the message knows of.

A step is one event, so a message also knows of those that the same step sends after it. That makes
`Host.broadcast` a causal broadcast. Messages of one step to one receiver arrive in order.

The clocks are part of local states and envelopes, and a message that must wait has no effects. So
a kernel treats the network as unordered. Handlers never see a clock: each runs once on the state
without it, and the clock is added to the result.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from happysim.errors import ProtocolError, ScenarioError
from happysim.model.choice import Choice
from happysim.model.faults import Faults
from happysim.model.network import CausalClock, Delivery, Inbox, Stamp
from happysim.model.program_node import is_program
from happysim.model.topology import Network
from happysim.step.local_step import Event
from happysim.step.process import NodeProcess, Process
from happysim.worlds.tables.rows import Cell, Effect, Envelope
from happysim.worlds.tables.tables import Tables

_INSTEAD = "or use network=ordered()"


class CausalTables(Tables):
    """The tables of worlds on a `causal()` network."""

    def __init__(
        self,
        processes: Sequence[Process],
        network: Delivery,
        faults: Faults,
        topology: Network | None = None,
        symmetric: tuple[tuple[str, ...], ...] = (),
    ) -> None:
        _check_supported(processes, faults, symmetric)
        super().__init__(processes, network, faults, topology, symmetric)
        size = len(processes)
        self._zero = CausalClock((0,) * size * size, (0,) * size)
        self._without_clocks: dict[tuple[object, ...], list[Effect]] = {}

    def effects_of(
        self, slot: int, state: int, event: Event, choice: Choice, cost: int
    ) -> list[Effect]:
        """See `LocalSteps.effects_of`. A delivery that must wait has no effects."""
        value = self.states[slot].values[state]
        clock = value.network or self._zero
        if event.stamp is not None:
            source = self.slot_of[event.source]
            if not _can_deliver(clock, event.stamp, source, slot):
                return []
            clock = _received(clock, event.stamp, source)
        plain = self.states[slot].number(value._replace(network=None))
        step = slot, plain, event._replace(stamp=None), choice, cost
        key = *step, self.has_all_crashes, self.constrained
        effects = self._without_clocks.get(key)
        if effects is None:
            effects = self._without_clocks[key] = super().effects_of(*step)
        return [each if each.raised else self._stamped(slot, each, clock) for each in effects]

    def _stamped(self, slot: int, effect: Effect, clock: CausalClock) -> Effect:
        """Return `effect` with the matrix `clock` added to its local state and to its messages.

        The clock is first advanced by the messages that process `slot` sends in `effect`.
        """
        batches = {slot: effect.own} | {to: self.batches.values[it] for to, it in effect.sends}
        row, counts = slot * len(self.names), list(clock.sent)
        for target, batch in batches.items():
            counts[row + target] += len(batch)
        sent = tuple(counts)
        stamped = {
            target: tuple(
                self._stamped_message(slot, each, Stamp(number, sent))
                for number, each in enumerate(batch, clock.sent[row + target] + 1)
            )
            for target, batch in batches.items()
        }
        after = CausalClock(sent, clock.received)
        states = self.states[slot]
        kept = None if after == self._zero else after
        value = states.values[effect.state]._replace(network=kept)
        sends = tuple((to, self.batches.number(stamped[to])) for to, _ in effect.sends)
        return effect._replace(state=states.number(value), own=stamped[slot], sends=sends)

    def _stamped_message(self, slot: int, number: int, stamp: Stamp) -> int:
        envelope: Envelope = self.envelopes.values[number]
        if envelope.source != slot:
            raise ProtocolError(
                f"{self.names[slot]} forges {envelope.text}, but a causal() network cannot order "
                f"a message with a false sender; remove the forgery, {_INSTEAD}"
            )
        return self.envelopes.stamped(number, stamp)

    def message_named(self, source: int, slot: int, text: str, inbox: Inbox) -> int:
        """See `Tables.message_named`. Of equal messages on a link, only the oldest can be next."""
        for number in self.network.heads(inbox):
            envelope: Envelope = self.envelopes.values[number]
            if (envelope.source, envelope.text) == (source, text):
                return number
        return super().message_named(source, slot, text, inbox)

    def network_facts(self, cells: Sequence[Cell]) -> Iterator[tuple[str, str]]:
        """Yield a label and a text for the matrix clock of each process and message in flight."""
        for slot, (name, cell) in enumerate(zip(self.names, cells, strict=True)):
            if clock := self.states[slot].values[cell.state].network:
                received = ", ".join(
                    f"{count} from {source}"
                    for source, count in zip(self.names, clock.received, strict=True)
                    if count
                )
                past = f"{self._sends_text(clock.sent)}; received {received or 'none'}"
                yield f"causal past of {name}", past
            for number in self.network.heads(cell.inbox):
                envelope: Any = self.envelopes.values[number]
                link = f"{self.names[envelope.source]} -> {name}"
                past = self._sends_text(envelope.stamp.sent)
                yield f"causal past of message {envelope.stamp.number} of {link}", past

    def _sends_text(self, sent: tuple[int, ...]) -> str:
        links = (f"{source} -> {target}" for source in self.names for target in self.names)
        pairs = zip(links, sent, strict=True)
        return ", ".join(f"{count} of {link}" for link, count in pairs if count)


def _can_deliver(clock: CausalClock, stamp: Stamp, source: int, target: int) -> bool:
    needed = list(stamp.sent[target :: len(clock.received)])
    needed[source] = stamp.number - 1
    return all(has >= needs for has, needs in zip(clock.received, needed, strict=True))


def _received(clock: CausalClock, stamp: Stamp, source: int) -> CausalClock:
    received = list(clock.received)
    received[source] += 1
    return CausalClock(tuple(map(max, clock.sent, stamp.sent)), tuple(received))


def _check_supported(
    processes: Sequence[Process], faults: Faults, symmetric: tuple[tuple[str, ...], ...]
) -> None:
    if faults.drops or faults.duplicates:
        raise ScenarioError(
            "a causal() network delivers each message exactly once; remove drops and duplicates "
            f"from Faults, {_INSTEAD}"
        )
    if symmetric:
        raise ScenarioError(
            "symmetry reduction cannot permute the clocks of a causal() network; remove "
            f"symmetric=, {_INSTEAD}"
        )
    for each in processes:
        if isinstance(each, NodeProcess) and (is_program(each.kind) or each.kind.happysim_external):
            raise ScenarioError(
                f"{each.name} is a program or an external node, and a causal() network connects "
                f"only nodes and client scripts; remove it, {_INSTEAD}"
            )
